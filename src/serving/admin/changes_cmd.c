/* The arguments of CHANGES BEGIN and CHANGES READ. */
#include <stdio.h>

#include "admin/changes_private.h"
#include "base/mem.h"
#include "call/handlers.h"

#define COUNT_MAX     100000
#define BLOCK_MS_MAX  (INT64_MAX / 4000) /* a longer BLOCK means no limit */
#define FROM_AHEAD_MS 60000              /* how far FROM may be in the future, for clock skew */

static bool parse_from(struct call *c, int i, struct reading *x)
{
    int64_t ms = 0;
    x->mode = call_arg_is(c, i, "now")      ? HISTORY_FROM_NOW
              : call_arg_is(c, i, "oldest") ? HISTORY_FROM_OLDEST
                                            : HISTORY_FROM_TIME;
    bool sound = x->mode != HISTORY_FROM_TIME ||
                 call_arg_range(c, i, 0, INT64_MAX,
                                "ERR FROM is NOW, OLDEST, or a Unix time in milliseconds", &ms);
    x->from_ms = (uint64_t)ms;
    if (!sound || x->from_ms <= front_wall_ms(c->front) + FROM_AHEAD_MS)
        return sound;
    reply_error(c, "ERR FROM is in the future: it is a Unix time in milliseconds");
    return false;
}

static bool parse_filter(struct call *c, int i, struct changes_cursor *cursor)
{
    bool key = call_arg_is(c, i - 1, "key");
    unsigned most = key ? KEY_BYTES_MAX : CHANGES_PREFIX_BYTES_MAX;
    if (call_arg(c, i).len > most) {
        reply_error(c, "ERR a %s has %u bytes at most", key ? "KEY" : "PREFIX", most);
        return false;
    }
    cursor->filter = key ? HISTORY_KEY : HISTORY_PREFIX;
    buffer_append_slice(&cursor->text, call_arg(c, i));
    return true;
}

/* i: the index of PART's first number in argv, or 0 without PART. */
static bool choose_partitions(struct call *c, int i, struct changes_cursor *cursor)
{
    const struct machine_spaces *spaces = spaces_of(c->front);
    uint16_t home = spaces != NULL ? spaces->home[c->db] : node_home(c->node, c->db);
    unsigned first = 0, count = c->node->partitions;
    int64_t part = 0, parts = 1;
    char error[120];
    if (home != SLOT_NO_HOME || cursor->filter == HISTORY_KEY) {
        first = slot_partition_in(slot_of(buffer_slice(&cursor->text)), home, count);
        count = 1;
    }
    snprintf(error, sizeof(error),
             "ERR PART i n needs 0 <= i < n, and n at most %u, the number of "
             "partitions to be read",
             count);
    if (i != 0 && (!call_arg_range(c, i + 1, 1, count, error, &parts) ||
                   !call_arg_range(c, i, 0, parts - 1, error, &part)))
        return false;
    cursor->first = (uint16_t)(first + part * count / parts);
    cursor->count = (uint16_t)(first + (part + 1) * count / parts - cursor->first);
    cursor->positions = mem_zalloc(cursor->count * sizeof(*cursor->positions));
    return true;
}

static bool parse_begin(struct call *c, struct reading *x)
{
    int part = 0;
    for (int i = 2; i < c->argc; i += 2) {
        bool more = i + 1 < c->argc, sound = true;
        if (more && x->mode == HISTORY_EVENTS && call_arg_is(c, i, "from")) {
            sound = parse_from(c, i + 1, x);
        } else if (more && x->cursor.filter == HISTORY_ALL &&
                   (call_arg_is(c, i, "key") || call_arg_is(c, i, "prefix"))) {
            sound = parse_filter(c, i + 1, &x->cursor);
        } else if (i + 2 < c->argc && part == 0 && call_arg_is(c, i, "part")) {
            part = ++i;
        } else {
            reply_syntax_error(c);
            sound = false;
        }
        if (!sound)
            return false;
    }
    x->mode = x->mode == HISTORY_EVENTS ? HISTORY_FROM_NOW : x->mode;
    return changes_may_read(c) && choose_partitions(c, part, &x->cursor);
}

void cmd_changes_begin(struct call *c)
{
    struct reading *x = changes_create(c);
    bool sound = parse_begin(c, x);
    x->cursor.history = history_of(c->shard, c->db).id;
    if (sound && x->cursor.history == 0 && size_limit_evicts(c->node->keyspaces.limit[c->db]))
        reply_error(
            c, "NOHISTORY this keyspace keeps no history: its POLICY evicts, so it can't have one");
    else if (sound && x->cursor.history == 0)
        reply_error(c, "NOHISTORY this keyspace keeps no history: KEYSPACE ALTER name HISTORY "
                       "seconds starts one");
    changes_run(x, sound && x->cursor.history != 0);
}

static bool parse_read(struct call *c, struct reading *x)
{
    int64_t count = 0, ms = -1;
    for (int i = 3; i < c->argc; i += 2) {
        bool more = i + 1 < c->argc, sound = false;
        if (more && count == 0 && call_arg_is(c, i, "count"))
            sound = call_arg_range(c, i + 1, 1, COUNT_MAX, "ERR COUNT is 1 to 100000", &count);
        else if (more && ms < 0 && call_arg_is(c, i, "block"))
            sound = call_arg_range(c, i + 1, 0, INT64_MAX,
                                   "ERR BLOCK is a number of milliseconds, 0 for no limit", &ms);
        else
            reply_syntax_error(c);
        if (!sound)
            return false;
    }
    x->count = count != 0 ? (uint64_t)count : CHANGES_COUNT_DEFAULT;
    if (ms >= 0)
        x->until_us = ms == 0 || ms > BLOCK_MS_MAX ? UINT64_MAX : x->begin_us + (uint64_t)ms * 1000;
    if (changes_cursor_decode(call_arg(c, 2), c->node->partitions, &x->cursor))
        return true;
    reply_error(c, "ERR this is not a cursor: pass it exactly as CHANGES returned it");
    return false;
}

void cmd_changes_read(struct call *c)
{
    struct reading *x = changes_create(c);
    changes_run(x, parse_read(c, x) && changes_admit_poller(x));
}

void cmd_changes_help(struct call *c)
{
    reply_help(c);
}
