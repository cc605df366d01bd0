#include "cli/cluster_page.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/plural.h"
#include "client/fields.h"
#include "client/layout.h"

#define BAR_COLUMNS     40
#define BAR_COLUMNS_MIN 8
#define MOVES_COLUMNS   40
#define SENT_COLUMNS    10
#define RING_COLUMNS    64
#define RING_ROWS_MAX   4
#define SLOTS           16384
#define LETTERS         "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

/* --- members --- */

/* Numbers in names by their value: n2 before n10. */
static int compare_members(const void *left, const void *right)
{
    return strverscmp(fields_text(left, "name"), fields_text(right, "name"));
}

void cluster_page_sort(struct resp_reply *status)
{
    const struct resp_reply *members = fields_get(status, "members");
    if (members != NULL && members->count > 1)
        qsort(members->items, members->count, sizeof(members->items[0]), compare_members);
}

/* Who is dead leads nothing; servers of before said whom they knew last. */
static int64_t leads(const struct resp_reply *member)
{
    return strcmp(fields_text(member, "reach"), "dead") == 0 ? 0 : fields_int(member, "leads", 0);
}

/* --- status --- */

static void append_health(const struct resp_reply *status, struct buffer *out)
{
    buffer_append_str(out, "health      ");
    layout_clean(out, fields_text(status, "health"));
    for (size_t i = 0; i < fields_count(status, "reasons"); i++) {
        const struct resp_reply *reason = fields_item(status, "reasons", i);
        buffer_append_str(out, i == 0 ? ": " : "            ");
        layout_clean(out, reason->data == NULL ? "" : (const char *)reason->data);
        buffer_append_str(out, i + 1 < fields_count(status, "reasons") ? "\n" : "");
    }
    buffer_append_str(out, "\n");
}

static void append_log(const struct resp_reply *status, struct buffer *out)
{
    const char *leader = fields_text(status, "log_leader");
    bool first = true;
    buffer_append_str(out, "log         ");
    if (leader[0] == '\0') {
        buffer_append_str(out, "no leader is known");
    } else {
        buffer_append_str(out, "led by ");
        layout_clean(out, leader);
    }
    buffer_append_str(out, "; voters:");
    for (size_t i = 0; i < fields_count(status, "members"); i++) {
        const struct resp_reply *m = fields_item(status, "members", i);
        if (fields_int(m, "votes", 0) == 0)
            continue;
        buffer_append_str(out, first ? " " : ", ");
        layout_clean(out, fields_text(m, "name"));
        first = false;
    }
    buffer_append_str(out, "\n");
}

/* "2 replicas each", or "1 to 3 replicas" where keyspaces have their own numbers. */
static void append_replicas(const struct resp_reply *partitions, struct buffer *out)
{
    int64_t wanted = fields_int(partitions, "replicas_wanted", 0);
    int64_t least = fields_int(partitions, "replicas_least", wanted);
    int64_t most = fields_int(partitions, "replicas_most", wanted);
    if (least == most)
        buffer_printf(out, "%" PRId64 " %s each", COUNTED(most, "replica", "replicas"));
    else
        buffer_printf(out, "%" PRId64 " to %" PRId64 " replicas", least, most);
}

static void append_partitions(const struct resp_reply *status, struct buffer *out)
{
    const struct resp_reply *p = fields_get(status, "partitions");
    buffer_printf(out, "partitions  %" PRId64 ", with ", fields_int(p, "count", 0));
    append_replicas(p, out);
    static const struct {
        const char *field, *text;
    } counts[] = {{"moving", "moving"},
                  {"under_replicated", "with fewer live replicas"},
                  {"without_majority", "without a majority"},
                  {"without_leader", "without a leader"},
                  {"unreached", "unreachable from here"},
                  {"lacking", "with a replica that lacks writes"},
                  {"differing", "with replicas that differ"}};
    for (size_t i = 0; i < ARRAY_SIZE(counts); i++) {
        int64_t count = fields_int(p, counts[i].field, 0);
        if (count > 0)
            buffer_printf(out, "; %" PRId64 " %s", count, counts[i].text);
    }
    buffer_append_str(out, "\n");
}

/* Milliseconds with two decimals; -: none. */
static void table_took(struct table *t, unsigned column, int64_t us)
{
    BUFFER_AUTO struct buffer cell = {0};
    if (us < 0)
        buffer_append_str(&cell, "-");
    else
        buffer_printf(&cell, "%" PRId64 ".%02" PRId64, us / 1000, us % 1000 / 10);
    table_cell(t, column, &cell);
}

static void add_figures(struct table *t, const struct cluster_figures *f)
{
    BUFFER_AUTO struct buffer cell = {0};
    if (f == NULL || !f->known) {
        for (unsigned column = 10; column < TABLE_COLUMNS_MAX; column++)
            table_text(t, column, "-");
        return;
    }
    table_number(t, 10, f->requests);
    table_number(t, 11, f->requests_per_s);
    table_took(t, 12, f->read_us);
    table_took(t, 13, f->write_us);
    if (f->hit_permille >= 0)
        buffer_printf(&cell, "%" PRId64 ".%" PRId64 " %%", f->hit_permille / 10,
                      f->hit_permille % 10);
    else
        buffer_append_str(&cell, "-");
    table_cell(t, 14, &cell);
    buffer_clear(&cell);
    buffer_printf(&cell, "%" PRIu64 " MiB", f->memory_bytes >> 20);
    table_cell(t, 15, &cell);
    table_text(t, 16, f->version);
}

static void add_member(struct table *t, const struct resp_reply *m, const struct cluster_figures *f)
{
    BUFFER_AUTO struct buffer cell = {0};
    const char *state = fields_text(m, "state"), *reach = fields_text(m, "reach");
    bool myself = fields_int(m, "myself", 0) != 0;
    table_text(t, 0, myself ? "*" : "");
    table_text(t, 1, fields_text(m, "name"));
    table_text(t, 2, fields_text(m, "address"));
    table_text(t, 3, fields_text(m, "zone")[0] == '\0' ? "-" : fields_text(m, "zone"));
    layout_clean(&cell, state);
    if (strcmp(reach, "alive") != 0) {
        buffer_append_str(&cell, ", ");
        layout_clean(&cell, reach);
    }
    if (fields_int(m, "draining", 0) != 0)
        buffer_append_str(&cell, ", draining");
    if (fields_int(m, "disk_short", 0) != 0)
        buffer_append_str(&cell, ", disk full");
    if (fields_int(m, "disk_hung", 0) != 0)
        buffer_append_str(&cell, ", disk hangs");
    if (fields_int(m, "unwritable", 0) != 0)
        buffer_append_str(&cell, ", store damaged");
    if (fields_int(m, "parted", 0) != 0)
        buffer_append_str(&cell, ", no link");
    table_cell(t, 4, &cell);
    buffer_clear(&cell);
    if (myself)
        buffer_append_str(&cell, "-");
    else
        layout_ago(&cell, fields_int(m, "heard_ms_ago", -1));
    table_cell(t, 5, &cell);
    table_number(t, 6, fields_int(m, "replicas", 0));
    table_number(t, 7, leads(m));
    buffer_clear(&cell);
    layout_bytes(&cell, (uint64_t)fields_int(m, "bytes", 0));
    table_cell(t, 8, &cell);
    buffer_clear(&cell);
    if (fields_int(m, "disk_used_bytes", -1) < 0) /* an older server does not say it */
        buffer_append_str(&cell, "-");
    else
        layout_bytes(&cell, (uint64_t)fields_int(m, "disk_used_bytes", 0));
    table_cell(t, 9, &cell);
    add_figures(t, f);
}

/* "CLUSTER REMOVE n3" as the user of the client types it. */
static void append_command(const char *command, const char *torc, struct buffer *out)
{
    size_t words = strcspn(command, " ");
    words += command[words] == ' ' ? 1 + strcspn(command + words + 1, " ") : 0;
    layout_clean(out, torc);
    for (size_t i = 0; command[i] != '\0'; i++) {
        char one[2] = {i < words ? (char)tolower((unsigned char)command[i]) : command[i], '\0'};
        layout_clean(out, one);
    }
}

static void append_step(const char *text, const char *command, const char *torc, struct buffer *out)
{
    layout_clean(out, text);
    if (command[0] != '\0') { /* a line of its own, to be copied */
        buffer_append_str(out, ":\n              ");
        append_command(command, torc, out);
    }
    buffer_append_str(out, "\n");
}

void cluster_page_next(const struct resp_reply *status, const char *torc, struct buffer *out)
{
    for (size_t i = 0; i < fields_count(status, "next"); i++) {
        const struct resp_reply *step = fields_item(status, "next", i);
        buffer_append_str(out, i == 0 ? "next        " : "            ");
        append_step(fields_text(step, "text"), fields_text(step, "command"), torc, out);
    }
}

static void append_warnings(const struct resp_reply *status, const char *torc, struct buffer *out)
{
    for (size_t i = 0; i < fields_count(status, "warnings"); i++) {
        const struct resp_reply *warning = fields_item(status, "warnings", i);
        buffer_append_str(out, "at risk     ");
        layout_clean(out, fields_text(warning, "text"));
        buffer_append_str(out, "\n            ");
        append_step(fields_text(warning, "remedy"), fields_text(warning, "command"), torc, out);
    }
}

static bool is_member(const struct resp_reply *status)
{
    return strcmp(fields_text(status, "self"), "?") != 0;
}

void cluster_page_seen_by(const struct resp_reply *status, struct buffer *out)
{
    buffer_append_str(out, "as ");
    if (is_member(status))
        layout_clean(out, fields_text(status, "self"));
    else
        buffer_append_str(out, "this node, which is not a member,");
    buffer_append_str(out, " sees it");
}

/* Nothing where the server does not say it, or knows it only of the past. */
static void append_may_fail(const struct resp_reply *status, struct buffer *out)
{
    size_t count = fields_count(status, "may_fail"), all = fields_count(status, "members");
    if (fields_get(status, "may_fail") == NULL || !is_member(status))
        return;
    buffer_append_str(out, "tolerates   ");
    if (count == 0)
        buffer_append_str(out,
                          "no node failure now: losing any node would leave something unserved");
    else if (count == all)
        buffer_append_str(out, "the failure of any one node");
    for (size_t i = 0; count < all && i < count; i++) {
        const struct resp_reply *name = fields_item(status, "may_fail", i);
        buffer_append_str(out, i == 0 ? "the failure of " : i + 1 == count ? " or " : ", ");
        layout_clean(out, name->data == NULL ? "" : (const char *)name->data);
    }
    buffer_append_str(out, count > 0 && count < all ? ", but of no other node\n" : "\n");
}

/* Older servers say nothing of it. */
static void append_says(const struct resp_reply *of, const char *head, const char *field,
                        struct buffer *out)
{
    const char *says = fields_text(of, field);
    if (*says == '\0')
        return;
    buffer_append_str(out, head);
    layout_clean(out, says);
    buffer_append_str(out, "\n");
}

void cluster_page_status(const struct resp_reply *status, const struct cluster_figures *figures,
                         const char *torc, unsigned width, struct buffer *out)
{
    static const char *const heads[TABLE_COLUMNS_MAX] = {
        "",         "node",       "address",     "zone",         "state",
        "seen",     "replicas",   "leads",       "data",         "disk",
        "requests", "requests/s", "read p99 ms", "write p99 ms", "from memory",
        "memory",   "version"};
    struct table t = {.columns = TABLE_COLUMNS_MAX, .numbers = 1023u << 6, .keep = 2};
    const char *id = fields_text(status, "cluster");
    while (*id == '0')
        id++;
    buffer_append_str(out, "cluster     ");
    layout_clean(out, id);
    buffer_printf(out, ", epoch %" PRId64 ", ", fields_int(status, "epoch", 0));
    cluster_page_seen_by(status, out);
    buffer_append_str(out, "\n");
    append_health(status, out);
    cluster_page_next(status, torc, out);
    append_warnings(status, torc, out);
    append_may_fail(status, out);
    append_log(status, out);
    append_partitions(status, out);
    append_says(status, "conflicts   ", "conflicts_say", out);
    append_says(status, "builds      ", "builds_say", out);
    append_says(fields_get(status, "backup"), "backup      ", "says", out);
    append_says(fields_get(status, "backup"), "points      ", "points_say", out);
    append_says(fields_get(status, "tls"), "certificate ", "certificate_says", out);
    append_says(fields_get(status, "tls"), "plain links ", "plain_says", out);
    buffer_append_str(out, "\n");
    for (unsigned i = 0; i < TABLE_COLUMNS_MAX; i++)
        table_text(&t, i, heads[i]);
    for (size_t i = 0; i < fields_count(status, "members"); i++)
        add_member(&t, fields_item(status, "members", i), figures == NULL ? NULL : &figures[i]);
    table_print(&t, width, out);
}

/* --- ring --- */

static char letter_of(const struct resp_reply *status, const char *id)
{
    for (size_t i = 0; i < fields_count(status, "members"); i++) {
        if (strcmp(fields_text(fields_item(status, "members", i), "id"), id) == 0)
            return i < strlen(LETTERS) ? LETTERS[i] : '?';
    }
    return '.';
}

/* Databases 0 to 15 are of MODE quorum. Servers of before don't say it: there nobody leads, and no
 * partition lacks a leader. */
static bool needs_no_leader(const struct resp_reply *status)
{
    int64_t led = fields_int(fields_get(status, "partitions"), "slots_led", -1);
    if (led >= 0)
        return led == 0;
    led = 0;
    for (size_t i = 0; i < fields_count(status, "members"); i++)
        led += leads(fields_item(status, "members", i));
    return led == 0 && fields_int(fields_get(status, "partitions"), "without_leader", -1) == 0;
}

/* Clients are sent to somebody where nobody leads, too: who leads nothing is no leader. */
static char leader_letter(const struct resp_reply *status, const char *id)
{
    for (size_t i = 0; i < fields_count(status, "members"); i++) {
        const struct resp_reply *member = fields_item(status, "members", i);
        if (strcmp(fields_text(member, "id"), id) == 0 && leads(member) == 0 &&
            fields_get(member, "leads") != NULL)
            return '.';
    }
    return letter_of(status, id);
}

/* One cell a partition, up to four rows of them; else each stands for as many as there must be. */
static void append_strip(const struct resp_reply *status, const struct resp_reply *slots,
                         struct buffer *out)
{
    int64_t all = fields_int(fields_get(status, "partitions"), "count", 0);
    int64_t partitions = fields_int(fields_get(status, "partitions"), "in_slots", all);
    int64_t cells =
        partitions < RING_COLUMNS * RING_ROWS_MAX ? partitions : RING_COLUMNS * RING_ROWS_MAX;
    char strip[RING_COLUMNS * RING_ROWS_MAX];
    bool leaderless = needs_no_leader(status);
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

/* What stands behind the bar of a member. */
static void append_share(const struct resp_reply *m, int64_t all, struct buffer *out)
{
    int64_t share = all == 0 ? 0 : fields_int(m, "replicas", 0) * 1000 / all;
    int64_t ideal = fields_int(m, "ideal_permille", 0);
    buffer_printf(out,
                  " %3" PRId64 ".%" PRId64 " %% of %" PRId64 ".%" PRId64 " %%  %" PRId64
                  " %s, leads %" PRId64,
                  share / 10, share % 10, ideal / 10, ideal % 10,
                  COUNTED(fields_int(m, "replicas", 0), "replica", "replicas"), leads(m));
    if (strcmp(fields_text(m, "reach"), "alive") != 0) {
        buffer_append_str(out, ", ");
        layout_clean(out, fields_text(m, "reach"));
    }
}

/* How long bars may be beside names and shares. */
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
    for (size_t i = 0; i < count; i++) { /* by zone, and as they come within */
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
    append_replicas(p, out);
    buffer_printf(out, ", over %zu %s\n\n", COUNTED(count, "node", "nodes"));
    append_strip(status, slots, out);
    append_shares(status, order, count, width, out);
}

/* --- moves --- */

uint64_t cluster_page_left(const struct resp_reply *moves)
{
    int64_t left = fields_int(moves, "under_way", 0) + fields_int(moves, "to_come", 0);
    return left < 0 ? 0 : (uint64_t)left;
}

static void append_names(struct buffer *out, const struct resp_reply *move, const char *name)
{
    for (size_t i = 0; i < fields_count(move, name); i++) {
        const struct resp_reply *item = fields_item(move, name, i);
        buffer_append_str(out, i == 0 ? "" : ", ");
        layout_clean(out, item->data == NULL ? "" : (const char *)item->data);
    }
    if (fields_count(move, name) == 0)
        buffer_append_str(out, "-");
}

/* How far the rows of a move are on their way: nothing where that is not known. */
static void append_sent(struct buffer *out, const struct resp_reply *move)
{
    int64_t sent = fields_int(move, "bytes_sent", -1), total = fields_int(move, "bytes_total", -1);
    if (sent < 0 || total < sent)
        return;
    buffer_append_u8(out, '[');
    for (int64_t i = 0; i < SENT_COLUMNS; i++)
        buffer_append_u8(out, total > 0 && i < sent / ((total - 1) / SENT_COLUMNS + 1) ? '=' : ' ');
    buffer_append_str(out, "] ");
    layout_bytes(out, (uint64_t)sent);
    buffer_append_str(out, " of ");
    layout_bytes(out, (uint64_t)total);
    buffer_append_str(out, ", ");
    int64_t rate = fields_int(move, "bytes_per_s", 0);
    layout_bytes(out, rate < 0 ? 0 : (uint64_t)rate);
    buffer_append_str(out, "/s");
}

static void append_done(struct buffer *out, uint64_t left, uint64_t most)
{
    uint64_t done = most - left;
    buffer_append_u8(out, '[');
    for (uint64_t i = 0; i < MOVES_COLUMNS; i++)
        buffer_append_u8(out, i < done * MOVES_COLUMNS / most ? '=' : ' ');
    buffer_printf(out, "] %3" PRIu64 " %%  ", done * 100 / most);
}

void cluster_page_moves(const struct resp_reply *moves, uint64_t most, unsigned width,
                        struct buffer *out)
{
    uint64_t left = cluster_page_left(moves);
    if (left == 0) {
        buffer_append_str(out, "nothing moves\n");
        return;
    }
    if (most > 0)
        append_done(out, left, most < left ? left : most);
    buffer_printf(out, "%" PRId64 " under way, %" PRId64 " to come\n\n",
                  fields_int(moves, "under_way", 0), fields_int(moves, "to_come", 0));
    bool waits = false;
    for (size_t i = 0; i < fields_count(moves, "moves"); i++)
        waits = waits || fields_text(fields_item(moves, "moves", i), "waits_for")[0] != '\0';
    struct table t = {.columns = waits ? 8 : 7, .numbers = 1u | 1u << 5, .keep = 1};
    static const char *const heads[] = {"partition", "stage",  "from", "to",
                                        "leader",    "behind", "sent", "waits, because"};
    for (unsigned i = 0; i < t.columns; i++)
        table_text(&t, i, heads[i]);
    for (size_t i = 0; i < fields_count(moves, "moves"); i++) {
        const struct resp_reply *m = fields_item(moves, "moves", i);
        BUFFER_AUTO struct buffer cell = {0};
        table_number(&t, 0, fields_int(m, "partition", -1));
        table_text(&t, 1, fields_text(m, "stage"));
        append_names(&cell, m, "from");
        table_cell(&t, 2, &cell);
        buffer_clear(&cell);
        append_names(&cell, m, "to");
        table_cell(&t, 3, &cell);
        table_text(&t, 4, fields_text(m, "leader"));
        int64_t behind = fields_int(m, "entries_behind", -1);
        if (behind < 0)
            table_text(&t, 5, "?");
        else
            table_number(&t, 5, behind);
        buffer_clear(&cell);
        append_sent(&cell, m);
        table_cell(&t, 6, &cell);
        if (waits)
            table_text(&t, 7, fields_text(m, "waits_for"));
    }
    table_print(&t, width, out);
}

/* --- plan --- */

static void append_flows(const struct resp_reply *plan, unsigned width, struct buffer *out)
{
    struct table t = {.columns = 6, .numbers = 3u << 4};
    for (size_t i = 0; i < fields_count(plan, "flows"); i++) {
        const struct resp_reply *flow = fields_item(plan, "flows", i);
        const char *from = fields_text(flow, "from");
        table_text(&t, 0, "  from");
        table_text(&t, 1, from[0] == '\0' ? "(no live replica)" : from);
        table_text(&t, 2, "to");
        table_text(&t, 3, fields_text(flow, "to"));
        table_number(&t, 4, fields_int(flow, "partitions", 0));
        BUFFER_AUTO struct buffer cell = {0};
        layout_bytes(&cell, (uint64_t)fields_int(flow, "bytes", 0));
        table_cell(&t, 5, &cell);
    }
    table_print(&t, width, out);
}

/* At what rate, and how long that takes at least. */
static void append_pace(const struct resp_reply *plan, struct buffer *out)
{
    int64_t rate = fields_int(plan, "bytes_per_s", 0), seconds = fields_int(plan, "seconds", 0);
    if (rate <= 0) {
        buffer_append_str(out, "\n");
        return;
    }
    buffer_append_str(out, "; at ");
    layout_bytes(out, (uint64_t)rate);
    buffer_append_str(out, "/s of each node that is about ");
    if (seconds < 120)
        buffer_printf(out, "%" PRId64 " s\n", seconds);
    else if (seconds < 7200)
        buffer_printf(out, "%" PRId64 " min\n", seconds / 60);
    else
        buffer_printf(out, "%" PRId64 " h\n", seconds / 3600);
}

static const char *fatal(const struct resp_reply *m, const char *node, const char *zone)
{
    return fields_int(m, node, 0)   ? "its failure stops some"
           : fields_int(m, zone, 0) ? "its zone's failure stops some"
                                    : "survivable";
}

static void append_fates(const struct resp_reply *plan, unsigned width, struct buffer *out)
{
    struct table t = {.columns = 6, .numbers = 3u << 2};
    static const char *const heads[] = {"node",  "zone",   "replicas",
                                        "after", "before", "afterwards"};
    for (unsigned i = 0; i < 6; i++)
        table_text(&t, i, heads[i]);
    for (size_t i = 0; i < fields_count(plan, "members"); i++) {
        const struct resp_reply *m = fields_item(plan, "members", i);
        table_text(&t, 0, fields_text(m, "name"));
        table_text(&t, 1, fields_text(m, "zone")[0] == '\0' ? "-" : fields_text(m, "zone"));
        table_number(&t, 2, fields_int(m, "replicas_before", 0));
        table_number(&t, 3, fields_int(m, "replicas_after", 0));
        table_text(&t, 4, fatal(m, "fatal_before", "zone_fatal_before"));
        table_text(&t, 5, fatal(m, "fatal_after", "zone_fatal_after"));
    }
    table_print(&t, width, out);
}

/* `obstacle`: why the cluster takes no change now; empty where it does, and from older servers. */
static void append_obstacle(const char *obstacle, struct buffer *out)
{
    buffer_append_str(out, "\nNothing was changed");
    if (obstacle[0] != '\0') {
        buffer_append_str(out, ", and nothing can be at present: ");
        layout_clean(out, obstacle);
    }
    buffer_append_str(out, ".\n");
}

void cluster_page_plan(const struct resp_reply *plan, const char *change, unsigned width,
                       struct buffer *out)
{
    buffer_append_str(out, "plan for ");
    layout_clean(out, change);
    buffer_printf(out, ": %" PRId64 " %s, %" PRId64 " %s copied, about ",
                  COUNTED(fields_int(plan, "moves", 0), "partition moves", "partitions move"),
                  COUNTED(fields_int(plan, "replicas_copied", 0), "replica is", "replicas are"));
    layout_bytes(out, (uint64_t)fields_int(plan, "bytes", 0));
    append_pace(plan, out);
    append_flows(plan, width, out);
    buffer_printf(out,
                  "\nsimultaneous node failures tolerated: %" PRId64 " now, %" PRId64
                  " meanwhile, %" PRId64 " afterwards\n",
                  fields_int(plan, "survives_before", 0), fields_int(plan, "survives_meanwhile", 0),
                  fields_int(plan, "survives_after", 0));
    if (fields_int(plan, "lost_before", 0) > 0)
        buffer_printf(out, "without a majority now: %" PRId64 " %s; afterwards %" PRId64 "\n",
                      COUNTED(fields_int(plan, "lost_before", 0), "partition", "partitions"),
                      fields_int(plan, "lost_after", 0));
    if (fields_int(plan, "under_replicated_after", 0) > 0)
        buffer_printf(
            out, "with fewer replicas than wanted afterwards: %" PRId64 " %s\n",
            COUNTED(fields_int(plan, "under_replicated_after", 0), "partition", "partitions"));
    buffer_append_str(out, "\n");
    append_fates(plan, width, out);
    append_obstacle(fields_text(plan, "obstacle"), out);
}
