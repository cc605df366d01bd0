#include "cli/keyspace_table.h"

#include <inttypes.h>

#include "base/check.h"
#include "base/number.h"
#include "cli/screen.h"
#include "client/fields.h"
#include "client/layout.h"

#define DATABASES 16

static const struct column {
    const char *field;
    enum { TEXT, NUMBER, SECONDS, BYTES, FLAG } kind;
} columns[] = {{"name", TEXT},   {"db", NUMBER},       {"mode", TEXT},     {"replicas", NUMBER},
               {"read", NUMBER}, {"write", NUMBER},    {"siblings", FLAG}, {"partitions", NUMBER},
               {"ttl", SECONDS}, {"history", SECONDS}, {"atomic", FLAG},   {"maxsize", BYTES},
               {"policy", TEXT}, {"spreading", TEXT}};

/* Appends nothing for an option that is not set. */
static void append_value(const struct resp_reply *keyspace, struct column c, struct buffer *out)
{
    static const int64_t unit_s[] = {86400, 3600, 60, 1};
    int64_t value = fields_int(keyspace, c.field, 0);
    if (c.kind == TEXT || value == 0) {
        layout_clean(out, fields_text(keyspace, c.field));
    } else if (c.kind == SECONDS) {
        size_t unit = 0;
        while (unit + 1 < ARRAY_SIZE(unit_s) && value % unit_s[unit] != 0)
            unit++;
        buffer_printf(out, "%" PRId64 "%c", value / unit_s[unit], "dhms"[unit]);
    } else if (c.kind == BYTES) {
        layout_bytes(out, (uint64_t)value);
    } else if (c.kind == FLAG) {
        buffer_append_str(out, "yes");
    } else {
        buffer_printf(out, "%" PRId64, value);
    }
}

static bool share_a_row(const struct resp_reply *a, const struct resp_reply *b)
{
    uint64_t db, next;
    bool same = number_parse_u64(slice_str(fields_text(a, "name")), &db) == 0 &&
                number_parse_u64(slice_str(fields_text(b, "name")), &next) == 0 && next == db + 1 &&
                next < DATABASES;
    for (const struct column *c = columns + 1; same && c < columns + ARRAY_SIZE(columns); c++)
        same = fields_int(a, c->field, 0) == fields_int(b, c->field, 0) &&
               strcmp(fields_text(a, c->field), fields_text(b, c->field)) == 0;
    return same;
}

static void append_table(const struct resp_reply *list, struct buffer *out)
{
    struct table t = {.columns = ARRAY_SIZE(columns), .keep = 1, .hidden = ~1U};
    for (unsigned c = 0; c < ARRAY_SIZE(columns); c++)
        table_text(&t, c, columns[c].field);
    for (size_t first = 0, last = 0; first < list->count; first = ++last) {
        while (last + 1 < list->count && share_a_row(&list->items[last], &list->items[last + 1]))
            last++;
        for (unsigned c = 0; c < ARRAY_SIZE(columns); c++) {
            BUFFER_AUTO struct buffer cell = {0};
            append_value(&list->items[first], columns[c], &cell);
            if (c == 0 && last > first)
                buffer_printf(&cell, " to %s", fields_text(&list->items[last], "name"));
            if (cell.len > 0)
                t.hidden &= ~(1U << c);
            else
                buffer_append_str(&cell, strcmp(columns[c].field, "partitions") == 0 ? "all" : "-");
            table_cell(&t, c, &cell);
        }
    }
    table_print(&t, screen_width(), out);
}

bool keyspace_table_print(struct client *client, size_t argc, const struct slice *argv,
                          const struct resp_reply *reply)
{
    struct failure ignored;
    REPLY_AUTO struct resp_reply list = {0};
    BUFFER_AUTO struct buffer page = {0};
    if (argc != 2 || !slice_is_word(argv[0], "keyspace") || !slice_is_word(argv[1], "list") ||
        reply->type != RESP_REPLY_ARRAY || screen_width() == 0 ||
        client_call_words(client, &ignored, &list, 3,
                          (const char *[]){"KEYSPACE", "LIST", "DETAILS"}) < 0 ||
        list.type != RESP_REPLY_ARRAY)
        return false;
    append_table(&list, &page);
    screen_print(&page);
    return true;
}
