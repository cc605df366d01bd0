/* WATCH of keys that were not there, in a cluster.
 *
 * Such a key has no version: when it came and is gone again, EXEC's entry finds what was watched.
 * But a client that saw it meanwhile writes from a value that is no more. So each answer that the
 * session gets about the key is held against what the command's handler answers where nothing is.
 * If it is another, the watch is broken, whatever becomes of the key.
 *
 * Where an answer is about other keys, too, only what can't be theirs counts: a transaction must
 * not be refused time and again because of keys that nobody watches. AT LOCAL does not count: what
 * it shows may be from before the WATCH. */
#include "base/number.h"
#include "command/atomic/watch.h"
#include "machine/machine_item.h"
#include "relay/relay_private.h"
#include "route/txn/txn_overlay.h"

/* Whether the command answers that where none of its keys is, and leaves none there. */
static bool says_nothing(const struct session *s, struct slice command, struct slice answer)
{
    const struct reach *r = s->front->reach;
    BUFFER_AUTO struct buffer expected = {0};
    struct txn_overlay o;
    struct record record;
    const struct call here = {.node = s->shard->node, .shard = s->shard};
    const struct call_counts counts = call_counts(&here);
    bool same = txn_overlay_open(&o, r->front, r->machine, &r->spaces, command);
    for (unsigned i = 0; i < txn_overlay_count(&o); i++)
        txn_overlay_know(&o, txn_overlay_row(&o, i), &(struct record){.flags = RECORD_TOMBSTONE});
    same = same && txn_overlay_run(&o, s->shard->now_ms, &expected) &&
           slice_equal(buffer_slice(&expected), answer);
    for (unsigned i = 0; i < txn_overlay_count(&o); i++)
        same &= !txn_overlay_written(&o, txn_overlay_row(&o, i), &record) ||
                (record.flags & RECORD_TOMBSTONE);
    txn_overlay_free(&o);
    call_counts_undo(&here, counts);
    return same;
}

/* MGET's have an element for each key. */
static void look_elements(struct session *s, const struct machine_item *item, struct slice answer)
{
    relay_take_simple(&answer); /* their number */
    for (int i = 1; i < item->argc; i++) {
        struct slice element = relay_take_simple(&answer);
        if (element.len > 1 && element.data[0] == '$' && element.data[1] != '-')
            watch_seen(s, item->db, item->argv[i]);
    }
}

void watch_answered(struct session *s, struct slice command, struct slice answer)
{
    struct machine *m = s->front->reach->machine;
    struct machine_opened o;
    struct machine_item item;
    if (!machine_bytes_open(command, &o) || o.op != MACHINE_RUN ||
        !machine_next_item(m, NULL, &o, &o.rest, &item) || (item.command->flags & CMD_SCRIPT))
        return;
    enum command_does does = item.command->does;
    struct slice absent = {0};
    int64_t others = 0, number = 0;
    command_foreach_key (k, item.command, item.argv, item.argc) {
        if (watch_is_absent(s, item.db, item.argv[k.at]))
            absent = item.argv[k.at];
        else
            others++;
        if (does == DO_bitop) /* the other keys show only in what it makes */
            break;
    }
    if (absent.data == NULL || (others > 0 && machine_way_of(item.command) == MACHINE_BY_LANE))
        return;
    if (does == DO_mget) {
        look_elements(s, &item, answer);
        return;
    }
    if (answer.len > 3 && answer.data[0] == ':')
        number_parse_i64(slice_make(answer.data + 1, answer.len - 3), &number);
    bool seen;
    if (does == DO_exists || does == DO_touch || does == DO_del)
        seen = number > others;
    else if (does == DO_msetnx && others > 0)
        seen = number != 0;
    else
        seen = !says_nothing(s, command, answer);
    if (seen)
        watch_seen(s, item.db, absent); /* one is enough */
}
