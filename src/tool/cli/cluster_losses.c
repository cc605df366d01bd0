#include "cli/cluster_losses.h"

#include <string.h>

#include "base/plural.h"
#include "client/fields.h"
#include "client/layout.h"

static const char *text_at(const struct resp_reply *map, const char *name, size_t i)
{
    const struct resp_reply *item = fields_item(map, name, i);
    return item != NULL && item->data != NULL ? (const char *)item->data : "";
}

static void append_names(const struct resp_reply *map, const char *name, struct buffer *out)
{
    for (size_t i = 0; i < fields_count(map, name); i++) {
        buffer_append_str(out, i > 0 ? " " : "");
        layout_clean(out, text_at(map, name, i));
    }
}

static bool is_alike(const struct resp_reply *a, const struct resp_reply *b)
{
    return strcmp(text_at(a, "keyspaces", 0), text_at(b, "keyspaces", 0)) == 0 &&
           strcmp(fields_text(a, "may_lose"), fields_text(b, "may_lose")) == 0;
}

/* Counts the partitions that are like the one at index `at`. Returns 0 unless that is the first of
 * them. */
static size_t count_alike(const struct resp_reply *listing, size_t at)
{
    const struct resp_reply *partition = fields_item(listing, "partitions", at);
    size_t count = 0;
    for (size_t i = 0; i < fields_count(listing, "partitions"); i++) {
        if (!is_alike(partition, fields_item(listing, "partitions", i)))
            continue;
        if (i < at)
            return 0;
        count++;
    }
    return count;
}

static void append_table(const struct resp_reply *listing, unsigned width, struct buffer *out)
{
    struct table t = {.columns = 3, .numbers = 1, .keep = 1};
    table_text(&t, 0, "partitions");
    table_text(&t, 1, "may lose");
    table_text(&t, 2, "keyspaces");
    for (size_t i = 0; i < fields_count(listing, "partitions"); i++) {
        BUFFER_AUTO struct buffer keyspaces = {0};
        const struct resp_reply *partition = fields_item(listing, "partitions", i);
        size_t count = count_alike(listing, i);
        if (count == 0)
            continue;
        append_names(partition, "keyspaces", &keyspaces);
        table_number(&t, 0, (int64_t)count);
        table_text(&t, 1, fields_text(partition, "may_lose"));
        table_cell(&t, 2, &keyspaces);
    }
    table_print(&t, width, out);
}

static void append_next(const struct resp_reply *listing, struct buffer *out)
{
    buffer_append_str(out, "next        ");
    layout_clean(out, fields_text(listing, "next"));
    buffer_append_str(out, "\n");
}

void cluster_losses_page(const struct resp_reply *listing, unsigned width, struct buffer *out)
{
    if (fields_count(listing, "nodes") == 0) {
        buffer_append_str(out, "No node is lost, so no partition needs a rebuild.\n");
        return;
    }
    buffer_append_str(out, "Nothing was changed. Without ");
    append_names(listing, "nodes", out);
    buffer_printf(out, ", %zu %s no majority.\n\n",
                  COUNTED(fields_count(listing, "partitions"), "partition has", "partitions have"));
    if (fields_count(listing, "partitions") > 0) {
        append_table(listing, width, out);
        buffer_append_str(out, "\n");
    }
    append_next(listing, out);
}

void cluster_losses_listing(const struct resp_reply *listing, unsigned width, struct buffer *out)
{
    static const char *const heads[] = {"partition", "keyspace", "slots", "was on"};
    struct table t = {.columns = 4, .numbers = 1, .keep = 1};
    size_t count = fields_count(listing, "partitions");
    for (unsigned c = 0; c < t.columns && count > 0; c++)
        table_text(&t, c, heads[c]);
    for (size_t i = 0; i < count; i++) {
        BUFFER_AUTO struct buffer owners = {0};
        const struct resp_reply *partition = fields_item(listing, "partitions", i);
        append_names(partition, "owners", &owners);
        table_number(&t, 0, fields_int(partition, "partition", 0));
        table_text(&t, 1, fields_text(partition, "keyspace"));
        table_text(&t, 2, fields_text(partition, "slots"));
        table_cell(&t, 3, &owners);
    }
    table_print(&t, width, out);
    buffer_printf(out, "%slost        %zu %s\n", count > 0 ? "\n" : "",
                  COUNTED(count, "partition", "partitions"));
    append_next(listing, out);
}
