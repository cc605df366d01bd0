/* The status page for a terminal. cluster_page_ring.c and cluster_page_moves.c draw the others. */
#include "cli/cluster_page.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/plural.h"
#include "cli/status_numbers.h"
#include "client/fields.h"
#include "client/layout.h"

#define RECOVERY_LINES_MAX 6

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

/* --- status --- */

static void add_health(const struct resp_reply *status, struct status_lines *lines)
{
    struct buffer *out = status_lines_add(lines, "health", STATUS_ESSENTIAL);
    layout_clean(out, fields_text(status, "health"));
    for (size_t i = 0; i < fields_count(status, "reasons"); i++) {
        const struct resp_reply *reason = fields_item(status, "reasons", i);
        if (i == 0)
            buffer_append_str(out, ": ");
        else
            out = status_lines_add(lines, "", STATUS_REASON);
        layout_clean(out, reason->data == NULL ? "" : (const char *)reason->data);
    }
}

static void append_log(const struct resp_reply *status, struct buffer *out)
{
    const char *leader = fields_text(status, "log_leader");
    bool first = true;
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
}

/* "2 replicas each", or "1 to 3 replicas" where keyspaces have their own numbers. */
void cluster_page_replicas(const struct resp_reply *partitions, struct buffer *out)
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
    buffer_printf(out, "%" PRId64 ", with ", fields_int(p, "count", 0));
    cluster_page_replicas(p, out);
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
    if (t->grouped)
        layout_bytes(&cell, f->memory_bytes);
    else
        buffer_printf(&cell, "%" PRIu64 " MiB", f->memory_bytes >> 20);
    table_cell(t, 15, &cell);
    table_text(t, 16, f->version);
}

/* Returns whether the member is alive, and has no trouble. */
static bool add_member(struct table *t, const struct resp_reply *m, const struct cluster_figures *f)
{
    BUFFER_AUTO struct buffer cell = {0};
    const char *state = fields_text(m, "state"), *reach = fields_text(m, "reach");
    bool myself = fields_int(m, "myself", 0) != 0;
    table_text(t, 0, myself ? "*" : "");
    table_text(t, 1, fields_text(m, "name"));
    table_text(t, 2, fields_text(m, "address"));
    table_text(t, 3, fields_text(m, "zone")[0] == '\0' ? "-" : fields_text(m, "zone"));
    if (strcmp(state, "active") != 0) {
        layout_clean(&cell, state);
        buffer_append_str(&cell, ", ");
    }
    layout_clean(&cell, reach);
    if (fields_int(m, "draining", 0) != 0)
        buffer_append_str(&cell, ", draining");
    if (fields_int(m, "slow", 0) != 0)
        buffer_append_str(&cell, ", slow");
    if (fields_int(m, "disk_short", 0) != 0)
        buffer_append_str(&cell, ", disk full");
    if (fields_int(m, "disk_hung", 0) != 0)
        buffer_append_str(&cell, ", disk does not answer");
    if (fields_int(m, "unwritable", 0) != 0)
        buffer_append_str(&cell, ", store damaged");
    if (fields_int(m, "parted", 0) != 0)
        buffer_append_str(&cell, ", no link");
    table_cell(t, 4, &cell);
    bool is_healthy = slice_equal(buffer_slice(&cell), slice_str("alive"));
    buffer_clear(&cell);
    if (myself)
        buffer_append_str(&cell, "-");
    else
        layout_ago(&cell, fields_int(m, "heard_ms_ago", -1));
    table_cell(t, 5, &cell);
    table_number(t, 6, fields_int(m, "replicas", 0));
    table_number(t, 7, fields_int(m, "leads", 0));
    buffer_clear(&cell);
    layout_bytes(&cell, (uint64_t)fields_int(m, "bytes", 0));
    table_cell(t, 8, &cell);
    buffer_clear(&cell);
    if (fields_int(m, "disk_used_bytes", -1) < 0) /* the node has not reported it */
        buffer_append_str(&cell, "-");
    else
        layout_bytes(&cell, (uint64_t)fields_int(m, "disk_used_bytes", 0));
    table_cell(t, 9, &cell);
    add_figures(t, f);
    return is_healthy;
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

static void add_step(const char *label, enum status_rank rank, const char *text,
                     const char *command, const char *torc, struct status_lines *lines)
{
    struct buffer *out = status_lines_add(lines, label, rank);
    layout_clean(out, text);
    if (command[0] == '\0')
        return;
    buffer_append_str(out, ":");
    out = status_lines_add(lines, "", rank); /* a line of its own, to be copied */
    buffer_append_str(out, "  ");
    append_command(command, torc, out);
}

static void add_replacement(const char *label, const char *node, const char *torc,
                            struct status_lines *lines)
{
    BUFFER_AUTO struct buffer text = {0}, command = {0};
    buffer_printf(&text, "start node %s again, or let a new node join and replace it%c", node, 0);
    buffer_printf(&command, "CLUSTER REPLACE %s NEW-NODE%c", node, 0);
    add_step(label, STATUS_ADVICE, (char *)text.data, (char *)command.data, torc, lines);
}

void cluster_page_next(const struct resp_reply *status, const char *torc, unsigned width,
                       struct status_lines *lines)
{
    for (size_t i = 0; i < fields_count(status, "next"); i++) {
        const struct resp_reply *step = fields_item(status, "next", i);
        const char *label = i == 0 ? "next" : "", *text = fields_text(step, "text");
        if (width > 0 && strstr(text, "or remove it if") != NULL) {
            add_replacement(label, fields_text(step, "node"), torc, lines);
            label = "";
            text = "or remove it if it is gone for good, and no node takes its place";
        }
        add_step(label, STATUS_ADVICE, text, fields_text(step, "command"), torc, lines);
    }
}

static void add_warnings(const struct resp_reply *status, const char *label, const char *field,
                         const char *torc, struct status_lines *lines)
{
    for (size_t i = 0; i < fields_count(status, field); i++) {
        const struct resp_reply *warning = fields_item(status, field, i);
        layout_clean(status_lines_add(lines, label, STATUS_REASON), fields_text(warning, "text"));
        add_step("", STATUS_REASON, fields_text(warning, "remedy"), fields_text(warning, "command"),
                 torc, lines);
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

/* Nothing at a node that is no member, which knows it only of the past. */
static void add_may_fail(const struct resp_reply *status, struct status_lines *lines)
{
    size_t count = fields_count(status, "may_fail"), all = fields_count(status, "members");
    if (!is_member(status))
        return;
    struct buffer *out = status_lines_add(lines, "tolerates", STATUS_DETAIL);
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
    buffer_append_str(out, count > 0 && count < all ? ", but of no other node" : "");
}

/* A sentence of the server, if it has one. */
static void add_says(const struct resp_reply *of, const char *label, const char *field,
                     struct status_lines *lines)
{
    if (fields_text(of, field)[0] != '\0')
        layout_clean(status_lines_add(lines, label, STATUS_DETAIL), fields_text(of, field));
}

/* The same for a sentence with amounts, which a terminal gets in its own format. */
static void add_amounts(const struct resp_reply *of, const char *label, const char *field,
                        unsigned width, struct status_lines *lines)
{
    BUFFER_AUTO struct buffer says = {0};
    layout_clean(&says, fields_text(of, field));
    buffer_append_u8(&says, '\0');
    if (width > 0 && says.len > 1)
        status_numbers_append((char *)says.data, status_lines_add(lines, label, STATUS_DETAIL));
    else
        add_says(of, label, field, lines);
}

static void add_recovery(const struct resp_reply *status, unsigned width,
                         struct status_lines *lines)
{
    size_t count = fields_count(status, "recovery");
    for (size_t i = 0; i < count && i < RECOVERY_LINES_MAX; i++)
        add_amounts(fields_item(status, "recovery", i), i == 0 ? "recovery" : "", "text", width,
                    lines);
    if (count > RECOVERY_LINES_MAX)
        buffer_printf(status_lines_add(lines, "", STATUS_DETAIL), "and %zu more: see --json",
                      count - RECOVERY_LINES_MAX);
}

static void add_history(const struct cluster_figures *figures, size_t count,
                        struct status_lines *lines)
{
    uint64_t most = 0;
    for (size_t i = 0; figures != NULL && i < count; i++)
        most = figures[i].history_bytes > most ? figures[i].history_bytes : most;
    if (most > 0)
        buffer_printf(status_lines_add(lines, "history", STATUS_DETAIL),
                      "up to %.1f MiB of changes on a node", (double)most / (1 << 20));
}

/* "0.6.0 on n1, n2; 0.5.0 on n3". Returns false, and adds nothing, unless versions differ. */
static bool add_versions(const struct resp_reply *status, const struct cluster_figures *figures,
                         struct status_lines *lines)
{
    BUFFER_AUTO struct buffer line = {0};
    size_t count = figures != NULL ? fields_count(status, "members") : 0, versions = 0;
    for (size_t i = 0; i < count; i++) {
        for (size_t k = 0; k < count && figures[i].known; k++) {
            if (strcmp(figures[k].version, figures[i].version) != 0)
                continue;
            if (k < i) /* this version is listed already */
                break;
            if (k == i) {
                buffer_append_str(&line, versions++ > 0 ? "; " : "");
                layout_clean(&line, figures[i].version);
            }
            buffer_append_str(&line, k == i ? " on " : ", ");
            layout_clean(&line, fields_text(fields_item(status, "members", k), "name"));
        }
    }
    if (versions > 1)
        buffer_append_slice(status_lines_add(lines, "builds", STATUS_DETAIL), buffer_slice(&line));
    return versions > 1;
}

/* Hides the least useful columns until the table fits. */
static void narrow(struct table *t, const char *const *heads, unsigned width)
{
    static const char *const order[] = {
        "requests",     "from memory", "seen", "disk",       "replicas", "zone",    "read p99 ms",
        "write p99 ms", "memory",      "data", "requests/s", "leads",    "version", "address"};
    for (size_t i = 0; i < ARRAY_SIZE(order) && !table_fits(t, width); i++)
        for (unsigned column = 0; column < t->columns; column++)
            if (strcmp(heads[column], order[i]) == 0)
                t->hidden |= 1u << column;
}

static void add_members(const struct resp_reply *status, const struct cluster_figures *figures,
                        unsigned width, struct status_lines *lines)
{
    static const char *const heads[TABLE_COLUMNS_MAX] = {
        "",         "node",       "address",     "zone",         "state",
        "seen",     "replicas",   "leads",       "data",         "disk",
        "requests", "requests/s", "read p99 ms", "write p99 ms", "from memory",
        "memory",   "version"};
    struct table t = {
        .columns = TABLE_COLUMNS_MAX, .numbers = 1023u << 6, .keep = 2, .grouped = width > 0};
    /* Each part of a table that goes on below has an empty line, the heads, and the members. */
    size_t count = fields_count(status, "members"), rows = 2 + count;
    MEM_AUTO bool *is_healthy = mem_zalloc(rows);
    BUFFER_AUTO struct buffer text = {0};
    for (unsigned i = 0; i < TABLE_COLUMNS_MAX; i++)
        table_text(&t, i, heads[i]);
    for (size_t i = 0; i < count; i++)
        is_healthy[2 + i] =
            add_member(&t, fields_item(status, "members", i), figures == NULL ? NULL : &figures[i]);
    narrow(&t, heads, width);
    buffer_append_str(&text, "\n");
    table_print(&t, width, &text);
    buffer_append_u8(&text, '\0');
    char *rest = (char *)text.data;
    for (size_t row = 0; *rest != '\0'; row++) {
        enum status_rank rank = is_healthy[row % rows] ? STATUS_HEALTHY_NODE : STATUS_ESSENTIAL;
        buffer_append_str(status_lines_add(lines, NULL, rank), strsep(&rest, "\n"));
    }
}

static void append_identity(const struct resp_reply *status, struct buffer *out)
{
    const char *id = fields_text(status, "cluster");
    layout_clean(out, id + strspn(id, "0"));
    buffer_printf(out, ", epoch %" PRId64 ", ", fields_int(status, "epoch", 0));
    cluster_page_seen_by(status, out);
}

void cluster_page_status(const struct resp_reply *status, const struct cluster_figures *figures,
                         const char *torc, unsigned width, struct status_lines *lines)
{
    append_identity(status, status_lines_add(lines, "cluster", STATUS_DETAIL));
    add_health(status, lines);
    cluster_page_next(status, torc, width, lines);
    add_warnings(status, "at risk", "warnings", torc, lines);
    add_warnings(status, "refused", "refused", torc, lines);
    add_may_fail(status, lines);
    append_log(status, status_lines_add(lines, "log", STATUS_DETAIL));
    append_partitions(status, status_lines_add(lines, "partitions", STATUS_DETAIL));
    add_recovery(status, width, lines);
    add_history(figures, fields_count(status, "members"), lines);
    add_says(status, "redis-mode", "redis_mode_says", lines);
    if (width > 0 && fields_get(status, "leaders_say") != NULL)
        add_says(status, "leaders", "leaders_say", lines);
    else
        add_says(status, "homes", "homes_say", lines);
    add_says(status, "spreading", "spreading_says", lines);
    add_amounts(status, "limits", "limits_say", width, lines);
    add_says(status, "eviction", "eviction_says", lines);
    add_amounts(status, "conflicts", "conflicts_say", width, lines);
    if (width == 0 || !add_versions(status, figures, lines))
        add_says(status, "builds", "builds_say", lines);
    add_amounts(fields_get(status, "backup"), "backup", "says", width, lines);
    add_says(fields_get(status, "backup"), "points", "points_say", lines);
    add_says(fields_get(status, "tls"), "certificate", "certificate_says", lines);
    add_says(fields_get(status, "tls"), "plain links", "plain_says", lines);
    add_members(status, figures, width, lines);
}
