/* The page of the ring (cluster_page.h): which node leads each part of it, and each node's share of
 * the replicas. */
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "base/plural.h"
#include "cli/cluster_page.h"
#include "client/fields.h"
#include "client/layout.h"

#define BAR_COLUMNS     40
#define BAR_COLUMNS_MIN 8
#define RING_COLUMNS    64
#define RING_ROWS_MAX   4
#define SLOTS           16384
#define LETTERS         "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

static char letter_of(const struct resp_reply *status, const char *id)
{
    for (size_t i = 0; i < fields_count(status, "members"); i++) {
        if (strcmp(fields_text(fields_item(status, "members", i), "id"), id) == 0)
            return i < strlen(LETTERS) ? LETTERS[i] : '?';
    }
    return '.';
}

/* The slot map names a node even for leaderless partitions, so a node that leads nothing gets
 * '.'. */
static char leader_letter(const struct resp_reply *status, const char *id)
{
    for (size_t i = 0; i < fields_count(status, "members"); i++) {
        const struct resp_reply *member = fields_item(status, "members", i);
        if (strcmp(fields_text(member, "id"), id) == 0 && fields_int(member, "leads", 0) == 0)
            return '.';
    }
    return letter_of(status, id);
}

/* Draws one cell per partition, in up to four rows. Beyond that, partitions share cells. */
static void append_strip(const struct resp_reply *status, const struct resp_reply *slots,
                         struct buffer *out)
{
    int64_t all = fields_int(fields_get(status, "partitions"), "count", 0);
    int64_t partitions = fields_int(fields_get(status, "partitions"), "in_slots", 0);
    int64_t cells =
        partitions < RING_COLUMNS * RING_ROWS_MAX ? partitions : RING_COLUMNS * RING_ROWS_MAX;
    char strip[RING_COLUMNS * RING_ROWS_MAX];
    bool leaderless =
        fields_int(fields_get(status, "partitions"), "slots_led", 1) == 0; /* MODE quorum */
    buffer_printf(out, "  slot  %s, a letter a partition%s\n",
                  leaderless ? "node with the first replica (no leaders)" : "leader",
                  partitions == all ? "" : " of databases 0 to 15");
    if (cells <= 0)
        return;
    memset(strip, '.', sizeof(strip));
    for (size_t i = 0; i < slots->count; i++) {
        const struct resp_reply *range = &slots->items[i];
        if (range->count < 3 || range->items[2].count < 3 || range->items[2].items[2].data == NULL)
            continue;
        const char *id = (const char *)range->items[2].items[2].data;
        char letter = leaderless ? letter_of(status, id) : leader_letter(status, id);
        for (int64_t cell = 0; cell < cells; cell++) {
            int64_t slot = cell * (SLOTS / cells);
            if (slot >= range->items[0].integer && slot <= range->items[1].integer)
                strip[cell] = letter;
        }
    }
    for (int64_t at = 0; at < cells; at += RING_COLUMNS) {
        int64_t in_row = cells - at < RING_COLUMNS ? cells - at : RING_COLUMNS;
        buffer_printf(out, "%6" PRId64 "  %.*s\n", at * (SLOTS / cells), (int)in_row, strip + at);
    }
}

/* Appends the text that follows a member's bar. */
static void append_share(const struct resp_reply *m, int64_t all, struct buffer *out)
{
    int64_t share = all == 0 ? 0 : fields_int(m, "replicas", 0) * 1000 / all;
    int64_t ideal = fields_int(m, "ideal_permille", 0);
    buffer_printf(out,
                  " %3" PRId64 ".%" PRId64 " %% of %" PRId64 ".%" PRId64 " %%  %" PRId64
                  " %s, leads %" PRId64,
                  share / 10, share % 10, ideal / 10, ideal % 10,
                  COUNTED(fields_int(m, "replicas", 0), "replica", "replicas"),
                  fields_int(m, "leads", 0));
    if (strcmp(fields_text(m, "reach"), "alive") != 0) {
        buffer_append_str(out, ", ");
        layout_clean(out, fields_text(m, "reach"));
    }
}

/* Returns the width that names and shares leave for the bars. */
static int64_t bar_columns(const struct resp_reply *status, int64_t all, int names, unsigned width)
{
    int64_t most = 0;
    for (size_t i = 0; i < fields_count(status, "members"); i++) {
        BUFFER_AUTO struct buffer text = {0};
        append_share(fields_item(status, "members", i), all, &text);
        most = (int64_t)text.len > most ? (int64_t)text.len : most;
    }
    int64_t left = (int64_t)width - most - names - 8;
    return width == 0 || left > BAR_COLUMNS ? BAR_COLUMNS
           : left < BAR_COLUMNS_MIN         ? BAR_COLUMNS_MIN
                                            : left;
}

static void append_bar(struct buffer *out, int64_t columns, int64_t share, int64_t ideal,
                       int64_t whole)
{
    int64_t full = whole == 0 ? 0 : share * columns / whole;
    int64_t mark = whole == 0 ? 0 : ideal * columns / whole;
    mark = mark >= columns ? columns - 1 : mark;
    buffer_append_u8(out, '[');
    for (int64_t i = 0; i < columns; i++)
        buffer_append_u8(out, i == mark ? '|' : i < full ? '=' : ' ');
    buffer_append_u8(out, ']');
}

/* Members in the order of their zones, as sorted by the caller. */
static void append_shares(const struct resp_reply *status, const size_t *order, size_t count,
                          unsigned columns, struct buffer *out)
{
    int64_t all = 0, whole = 1;
    int width = 4;
    for (size_t i = 0; i < count; i++)
        all += fields_int(fields_item(status, "members", i), "replicas", 0);
    for (size_t i = 0; i < count; i++) {
        const struct resp_reply *m = fields_item(status, "members", i);
        int64_t share = all == 0 ? 0 : fields_int(m, "replicas", 0) * 1000 / all;
        int64_t ideal = fields_int(m, "ideal_permille", 0);
        int len = (int)strlen(fields_text(m, "name"));
        whole = share > whole ? share : ideal > whole ? ideal : whole;
        width = len > width ? len : width;
    }
    whole += whole / 4;
    int64_t bar = bar_columns(status, all, width, columns);
    const char *zone = NULL;
    for (size_t i = 0; i < count; i++) {
        const struct resp_reply *m = fields_item(status, "members", order[i]);
        int64_t share = all == 0 ? 0 : fields_int(m, "replicas", 0) * 1000 / all;
        int64_t ideal = fields_int(m, "ideal_permille", 0);
        if (zone == NULL || strcmp(zone, fields_text(m, "zone")) != 0) {
            zone = fields_text(m, "zone");
            buffer_append_str(out, "\nzone ");
            layout_clean(out, zone[0] == '\0' ? "-" : zone);
            buffer_append_str(out, "\n");
        }
        BUFFER_AUTO struct buffer name = {0};
        layout_clean(&name, fields_text(m, "name"));
        buffer_printf(out, "  %c  %.*s%*s ", letter_of(status, fields_text(m, "id")), (int)name.len,
                      (const char *)name.data, width - (int)name.len, "");
        append_bar(out, bar, share, ideal, whole);
        append_share(m, all, out);
        buffer_append_str(out, "\n");
    }
}

void cluster_page_ring(const struct resp_reply *status, const struct resp_reply *slots,
                       unsigned width, struct buffer *out)
{
    size_t count = fields_count(status, "members");
    const struct resp_reply *p = fields_get(status, "partitions");
    MEM_AUTO size_t *order = mem_alloc((count + 1) * sizeof(*order));
    for (size_t i = 0; i < count; i++) { /* stable insertion sort by zone */
        size_t at = i;
        const char *zone = fields_text(fields_item(status, "members", i), "zone");
        for (; at > 0; at--) {
            if (strcmp(fields_text(fields_item(status, "members", order[at - 1]), "zone"), zone) <=
                0)
                break;
            order[at] = order[at - 1];
        }
        order[at] = i;
    }
    buffer_printf(out, "%" PRId64 " %s, with ",
                  COUNTED(fields_int(p, "count", 0), "partition", "partitions"));
    cluster_page_replicas(p, out);
    buffer_printf(out, ", over %zu %s\n\n", COUNTED(count, "node", "nodes"));
    append_strip(status, slots, out);
    append_shares(status, order, count, width, out);
}
