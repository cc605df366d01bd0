#include "cli/reply_tables.h"

#include <string.h>

#include "base/check.h"
#include "cli/cluster_losses.h"
#include "cli/keyspace_table.h"
#include "cli/screen.h"
#include "client/fields.h"
#include "client/layout.h"

static void append_links(const struct resp_reply *links, struct buffer *out)
{
    static const char *const heads[] = {"node", "state", "link from here", "id"};
    static const char *const fields[] = {"name", "reach", "link", "node"};
    struct table t = {.columns = ARRAY_SIZE(heads), .keep = 1};
    for (unsigned c = 0; c < t.columns; c++)
        table_text(&t, c, heads[c]);
    for (size_t row = 0; row < links->count; row++) {
        const struct resp_reply *link = &links->items[row];
        /* A link counts as broken only while its peer is alive. */
        bool is_alive = strcmp(fields_text(link, "reach"), "alive") == 0;
        for (unsigned c = 0; c < t.columns; c++) {
            bool is_moot = !is_alive && strcmp(fields[c], "link") == 0;
            table_text(&t, c, is_moot ? "-" : fields_text(link, fields[c]));
        }
    }
    table_print(&t, screen_width(), out);
}

bool reply_tables_print(struct client *client, size_t argc, const struct slice *argv,
                        const struct resp_reply *reply)
{
    BUFFER_AUTO struct buffer page = {0};
    if (argc < 2 || !slice_is_word(argv[0], "cluster") || screen_width() == 0)
        return keyspace_table_print(client, argc, argv, reply);
    if (slice_is_word(argv[1], "acceptloss") && fields_get(reply, "lost") != NULL)
        cluster_losses_listing(reply, screen_width(), &page);
    else if (slice_is_word(argv[argc - 1], "links") && reply->count > 0 &&
             fields_get(&reply->items[0], "reach") != NULL) /* Redis has other fields */
        append_links(reply, &page);
    else
        return false;
    screen_print(&page);
    return true;
}
