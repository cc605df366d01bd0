#include "cluster/view/cluster_backups.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/number.h"
#include "base/utc.h"

#define LATE_MS 300000 /* an archive is overdue after two intervals plus this */

static const struct {
    enum node_backups_report report;
    const char *word;
} table[NODE_BACKUPS_VALUES] = {
#define X(report, NAME, word) {NODE_BACKUPS_##report, word},
    NODE_BACKUPS_TABLE(X)
#undef X
};

/* --- texts --- */

const char *cluster_backups_name(enum node_backups_report report)
{
    static const char *const names[NODE_BACKUPS_REPORTS] = {
        [NODE_BACKUPS_MADE] = "backup.made",         [NODE_BACKUPS_VERIFIED] = "backup.verified",
        [NODE_BACKUPS_FAILED] = "backup.failed",     [NODE_BACKUPS_UNSOUND] = "backup.unsound",
        [NODE_BACKUPS_ARCHIVED] = "backup.archived", [NODE_BACKUPS_MARKED] = "backup.marked",
        [NODE_BACKUPS_RESTORE] = "backup.restore",
    };
    return names[report];
}

void cluster_backups_format(const struct node_backups *b, enum node_backups_report report,
                            char to[CLUSTER_BACKUPS_TEXT_BYTES])
{
    size_t len = 0;
    to[0] = '\0';
    for (unsigned i = 0; i < NODE_BACKUPS_VALUES; i++)
        if (table[i].report == report && b->values[i] != 0)
            len += (size_t)snprintf(to + len, CLUSTER_BACKUPS_TEXT_BYTES - len, "%s%s=%" PRIu64,
                                    len > 0 ? " " : "", table[i].word, b->values[i]);
    CHECK(len < CLUSTER_BACKUPS_TEXT_BYTES); /* fits even if every value has 20 digits */
}

static uint64_t value_of(struct slice text, const char *word)
{
    size_t len = strlen(word);
    uint64_t value = 0;
    for (struct slice next = slice_word(&text); next.len > 0; next = slice_word(&text))
        if (next.len > len && memcmp(next.data, word, len) == 0 && next.data[len] == '=' &&
            number_parse_u64(slice_make(next.data + len + 1, next.len - len - 1), &value) == 0)
            return value;
    return 0;
}

void cluster_backups_keep(struct node *node, enum node_backups_report report, struct slice text)
{
    for (unsigned i = 0; i < NODE_BACKUPS_VALUES; i++)
        if (table[i].report == report)
            __atomic_store_n(&node->backups.values[i], value_of(text, table[i].word),
                             __ATOMIC_RELAXED);
}

/* --- queries --- */

struct node_backups cluster_backups(const struct node *node, const struct cluster_view *view)
{
    struct node_backups b;
    for (unsigned i = 0; i < NODE_BACKUPS_VALUES; i++)
        b.values[i] = __atomic_load_n(&node->backups.values[i], __ATOMIC_RELAXED);
    for (unsigned r = 0; r < NODE_BACKUPS_REPORTS && view != NULL && view->state != NULL; r++) {
        const char *text = cluster_state_setting(view->state, cluster_backups_name(r));
        for (unsigned i = 0; i < NODE_BACKUPS_VALUES && text != NULL; i++)
            if (table[i].report == r)
                b.values[i] = value_of(slice_str(text), table[i].word);
    }
    return b;
}

bool cluster_backups_has(const struct node_backups *b, uint64_t moment_ms)
{
    bool has = moment_ms == b->values[NODE_BACKUPS_MOMENT_MS];
    for (unsigned i = NODE_BACKUPS_BEFORE_1; i <= NODE_BACKUPS_BEFORE_4; i++)
        has |= moment_ms == b->values[i];
    return has && moment_ms != 0;
}

bool cluster_backups_failed(const struct node_backups *b)
{
    return b->values[NODE_BACKUPS_FAILED_MS] > b->values[NODE_BACKUPS_TOLD_MS];
}

bool cluster_backups_unsound(const struct node_backups *b)
{
    return b->values[NODE_BACKUPS_UNSOUND_MS] > b->values[NODE_BACKUPS_CHECKED_MS];
}

bool cluster_backups_restoring(const struct node_backups *b)
{
    return b->values[NODE_BACKUPS_RESTORE_MS] != 0;
}

uint64_t cluster_backups_point_ms(const struct node_backups *b)
{
    uint64_t archived_ms = b->values[NODE_BACKUPS_ARCHIVED_MS];
    uint64_t marked_ms = b->values[NODE_BACKUPS_MARKED_MS];
    return archived_ms > marked_ms ? archived_ms : marked_ms;
}

uint64_t cluster_backups_due_ms(const struct node_backups *b)
{
    uint64_t every_ms = b->values[NODE_BACKUPS_EVERY_MS];
    if (every_ms != 0 && b->values[NODE_BACKUPS_BROKEN_MS] != 0)
        return b->values[NODE_BACKUPS_BROKEN_MS] - 1; /* overdue from that moment on */
    return every_ms == 0 ? 0 : b->values[NODE_BACKUPS_ARCHIVED_MS] + 2 * every_ms + LATE_MS;
}

/* --- status text --- */

static void say_ago(uint64_t then_ms, uint64_t wall_ms, struct buffer *out)
{
    uint64_t min = wall_ms > then_ms ? (wall_ms - then_ms) / 60000 : 0;
    if (min < 120)
        buffer_printf(out, "%" PRIu64 " min ago", min);
    else if (min < 48 * 60)
        buffer_printf(out, "%" PRIu64 " h ago", min / 60);
    else
        buffer_printf(out, "%" PRIu64 " days ago", min / 1440);
}

static void say_number(uint64_t number, struct buffer *out) /* groups digits: "1 100 560" */
{
    if (number < 1000) {
        buffer_printf(out, "%" PRIu64, number);
        return;
    }
    say_number(number / 1000, out);
    buffer_printf(out, " %03" PRIu64, number % 1000);
}

static void say_made(const struct node_backups *b, uint64_t wall_ms, struct buffer *out)
{
    const uint64_t *v = b->values;
    char moment[UTC_BYTES], size[NUMBER_SIZE_TEXT_BYTES];
    utc_text(v[NODE_BACKUPS_MOMENT_MS], moment);
    say_ago(v[NODE_BACKUPS_MOMENT_MS], wall_ms, out);
    buffer_printf(out, " (%.*s UTC), ", UTC_MINUTES_CHARS, moment);
    say_number(v[NODE_BACKUPS_KEYS], out);
    buffer_printf(
        out, " key%s, %s; writes waited for %.1f ms; ", v[NODE_BACKUPS_KEYS] == 1 ? "" : "s",
        number_format_size(size, v[NODE_BACKUPS_BYTES]), (double)v[NODE_BACKUPS_STILL_US] / 1000);
    if (v[NODE_BACKUPS_VERIFIED_MS] == v[NODE_BACKUPS_MOMENT_MS]) {
        buffer_append_str(out, "test-restored");
    } else if (v[NODE_BACKUPS_VERIFIED_MS] == 0) {
        buffer_append_str(out, "never test-restored");
    } else {
        buffer_append_str(out, "the last test-restored one was made ");
        say_ago(v[NODE_BACKUPS_VERIFIED_MS], wall_ms, out);
    }
}

void cluster_backups_say(const struct node_backups *b, uint64_t wall_ms, struct buffer *out)
{
    bool made = b->values[NODE_BACKUPS_MOMENT_MS] != 0, failed = cluster_backups_failed(b);
    if (failed) {
        buffer_append_str(out, "FAILED ");
        say_ago(b->values[NODE_BACKUPS_FAILED_MS], wall_ms, out);
        buffer_append_str(out, made ? "; the last good one: " : "; there is none yet");
    }
    if (made)
        say_made(b, wall_ms, out);
    else if (!failed)
        buffer_append_str(out, "none yet");
    if (cluster_backups_unsound(b)) {
        buffer_append_str(out, "; `torc backup verify` FAILED ");
        say_ago(b->values[NODE_BACKUPS_UNSOUND_MS], wall_ms, out);
    }
}

void cluster_backups_say_points(const struct node_backups *b, uint64_t wall_ms, struct buffer *out)
{
    uint64_t point_ms = cluster_backups_point_ms(b), due_ms = cluster_backups_due_ms(b);
    char moment[UTC_BYTES];
    if (point_ms == 0)
        return;
    utc_text(point_ms, moment);
    bool broken = b->values[NODE_BACKUPS_BROKEN_MS] != 0;
    buffer_append_str(out, due_ms == 0 ? "not archived; the last one "
                           : broken ? "`torc backup archive` STOPPED with an error; the last one "
                           : due_ms < wall_ms ? "`torc backup archive` STOPPED; the last one "
                                              : "archived until ");
    say_ago(point_ms, wall_ms, out);
    buffer_printf(out, " (%.*s UTC)", UTC_MINUTES_CHARS, moment);
}
