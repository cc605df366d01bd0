/* The pages about moves of replicas (cluster_page.h): those that are under way, and those that a
 * planned change would cause. */
#include <inttypes.h>

#include "base/plural.h"
#include "cli/cluster_page.h"
#include "client/fields.h"
#include "client/layout.h"

#define MOVES_COLUMNS 40
#define SENT_COLUMNS  10

/* Appends a paragraph if moves of CLUSTER MOVES or CLUSTER PLAN wait for a dead node. */
static void append_waiting(const struct resp_reply *reply, struct buffer *out)
{
    int64_t waiting = fields_int(reply, "waiting", 0);
    if (waiting <= 0)
        return;
    buffer_printf(out, "%" PRId64 " %s, because ", COUNTED(waiting, "move waits", "moves wait"));
    layout_clean(out, fields_text(reply, "waiting_for"));
    buffer_append_str(out, ".\nStart each node that is down, or replace or remove it.\n\n");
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

/* Appends a move's progress bar, or nothing if the progress is unknown. */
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
        if (fields_int(moves, "arriving", 0) > 0)
            buffer_append_str(out, "a new node is about to join\n");
        return;
    }
    if (most > 0)
        append_done(out, left, most < left ? left : most);
    buffer_printf(out, "%" PRId64 " under way, %" PRId64 " to come\n\n",
                  fields_int(moves, "under_way", 0), fields_int(moves, "to_come", 0));
    append_waiting(moves, out);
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

/* Appends the transfer rate and the minimum duration. */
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

/* `obstacle`: why the cluster accepts no change now. Empty if it does. */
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
    append_waiting(plan, out);
    append_fates(plan, width, out);
    append_obstacle(fields_text(plan, "obstacle"), out);
}
