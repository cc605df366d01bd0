#include "cli/reply_tables.h"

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
    for (size_t row = 0; row <= links->count; row++)
        for (unsigned c = 0; c < t.columns; c++)
            table_text(&t, c, row == 0 ? heads[c] : fields_text(&links->items[row - 1], fields[c]));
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
