/* Applies the commands of a committed entry, on every replica: prepare() names the rows that a
 * command needs, apply_bytes() runs it. machine_private.h lists the other parts. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "call/history_notes.h"
#include "machine/machine_history.h"
#include "machine/machine_peek.h"
#include "machine/machine_private.h"
#include "machine/machine_reshard.h"
#include "machine/machine_writes.h"
#include "machine/sweep_step.h"

/* The same, of what machine_each_need() has seen in this call. */
static void next_seen(struct machine *m, const struct group *g, const struct machine_opened *o,
                      struct reader *r, struct machine_item *ret_item)
{
    if (m->last.at == r->left.data) {
        *ret_item = m->last.item;
        r->left = m->last.rest;
    } else {
        CHECK(machine_next_item(m, g, o, r, ret_item));
    }
}

static struct machine *machine_of(struct group_machine *base)
{
    return container_of(base, struct machine, base);
}

struct needs {
    struct group_apply *apply;
    bool locks; /* something is locked: who holds them, too */
};

static void need_with_lock(void *ctx, const struct key *key)
{
    struct needs *needs = ctx;
    uint8_t bytes[MACHINE_LOCK_NAME_BYTES];
    group_need(needs->apply, key);
    if (likely(!needs->locks))
        return;
    struct key lock = machine_lock_key(needs->apply->group, key, bytes);
    group_need(needs->apply, &lock);
}

void machine_need_keys(struct machine *m, struct group_apply *apply, const struct machine_opened *o)
{
    struct machine_gate gate;
    struct needs needs = {apply, machine_gate_look(apply->group, &gate) != 0 || gate.txns > 0};
    machine_each_need(m, apply->group, o, need_with_lock, &needs);
}

static void prepare(struct group_machine *base, struct group_apply *apply, struct slice command)
{
    struct machine *m = machine_of(base);
    struct machine_opened *o = &m->opened;
    m->prepared = NULL;
    if (!machine_bytes_reopen(command, o) || o->op == MACHINE_TICK)
        return;
    bool runs = o->op == MACHINE_RUN || o->op == MACHINE_EXEC;
    int st = runs ? machine_gate_look(apply->group, &m->gate) : ST_COLD;
    bool events = unlikely(st != 0 || m->gate.histories.len > 0) && machine_history_need(m, apply);
    if (unlikely(o->request.number > 0 || o->op == MACHINE_SESSIONS))
        machine_request_prepare(apply, &o->request);
    if (machine_lock_is(o->op))
        machine_lock_prepare(m, apply, o, events);
    else if (o->op == MACHINE_HISTORY || o->op == MACHINE_EXPIRED)
        machine_history_prepare(m, apply, o);
    else if (o->op == MACHINE_ROWS)
        machine_writes_prepare(m, apply, o);
    else if (o->op == MACHINE_SWEEP)
        sweep_step_prepare(m->shard, apply, o);
    else if (machine_reshard_is(o->op))
        machine_reshard_prepare(apply, o);
    struct needs needs = {apply, st != 0 || m->gate.txns > 0};
    bool sound = runs && machine_each_need(m, apply->group, o, need_with_lock, &needs);
    if (sound && st == 0) /* else the gate may have come since it was looked at */
        m->prepared = command.data;
}

/* The gate, and the first argument of the first command, which is nearly always its key. */
static unsigned guess(struct group_machine *base, const struct group *g, struct slice command,
                      uint64_t ret_hashes[GROUP_GUESSES_MAX])
{
    struct machine *m = machine_of(base);
    struct machine_opened *o = &m->opened;
    uint8_t bytes[2];
    m->prepared = NULL;
    if (!machine_bytes_reopen(command, o))
        return 0;
    ret_hashes[0] = machine_gate_key(g, bytes).hash;
    if (machine_lock_is(o->op))
        return 1 + machine_lock_guess(g, o, ret_hashes + 1);
    unsigned db = reader_u8(&o->rest);
    reader_u32(&o->rest);
    reader_bytes(&o->rest);
    struct slice key = reader_bytes(&o->rest);
    if (o->op != MACHINE_RUN || o->rest.failed || db >= NODE_SPACES)
        return 1;
    ret_hashes[1] = group_key(g, o->spaces.incarnation[db], key).hash;
    return 2;
}

bool machine_conditions_hold(struct machine *m, struct group_apply *apply,
                             const struct machine_opened *o, struct reader *r)
{
    for (unsigned n = 0; n < o->conditions; n++) {
        struct machine_condition condition;
        struct record record;
        struct key key;
        CHECK(machine_next_condition(r, &condition)); /* machine_each_need() has seen it */
        CHECK(machine_key_in(m, apply->group, o, condition.db, condition.key, &key));
        key.header_only = true;
        if (machine_version_of(group_get(apply, &key, &record), &record) != condition.stamp &&
            !PLANTED(machine_watch_ignored))
            return false;
    }
    return true;
}

static bool is_told(const struct machine_opened *o)
{
    struct reader r = o->rest;
    struct machine_condition first;
    return o->conditions > 0 && machine_next_condition(&r, &first) && first.counter == MACHINE_TOLD;
}

static void apply_items(struct machine *m, struct group_apply *apply,
                        const struct machine_opened *o, const struct history *history,
                        struct reader *r, struct buffer *out)
{
    struct call_place place = {
        .ops = &machine_place_ops,
        .group = apply->group,
        .apply = apply,
        .value_bytes_max = o->value_bytes_max,
        .bulk_bytes_max = o->bulk_bytes_max,
        .spaces = &o->spaces,
        .scratch = &m->scratch,
        .history = history->id != 0 ? history : NULL,
    };
    if (unlikely(m->shard->notices != NULL) && group_applies_own(apply) && !is_told(o))
        place.notices = m->shard->notices;
    m->reply.version = o->version;
    buffer_append_u8(out, MACHINE_DONE);
    for (uint32_t n = 0; n < o->commands; n++) {
        struct machine_item item;
        struct call call;
        next_seen(m, apply->group, o, r, &item);
        machine_run_item(m, &place, &item, apply->now_ms, &call);
        if (place.odd) { /* nothing was written: it reads before it writes */
            machine_reply_drop(m);
            reply_write_error(&m->reply, slice_str("ERR the database is not one of the entry's"));
            place.odd = false;
        }
        size_t at = out->len;
        if (o->op == MACHINE_EXEC)
            buffer_append_u32(out, 0);
        machine_reply_move(m, out);
        if (o->op == MACHINE_EXEC)
            bytes_put_u32(out->data + at, (uint32_t)(out->len - at - 4));
    }
    if (unlikely(history->id != 0)) /* else many small APPENDs to a long value would fill memory */
        history_commit(m->shard, apply, o->rest.left.len + HISTORY_DERIVED_BYTES);
}

bool machine_admitted(struct machine *m, struct group_apply *apply, const struct machine_opened *o,
                      struct machine_gate *gate, struct buffer *out)
{
    if (!machine_gate_open(gate, o)) {
        buffer_append_u8(out, MACHINE_STALE);
        return false;
    }
    machine_gate_follow(apply, gate, o);
    if (likely(gate->txns == 0))
        return true;
    if (!machine_gate_holds_back(gate, o))
        return !machine_locked(m, apply, o, out);
    machine_result_held_back(out);
    return false;
}

struct typed_keys {
    struct group_apply *apply;
    bool found;
};

static void look_typed(void *ctx, const struct key *key)
{
    struct typed_keys *typed = ctx;
    struct record record;
    typed->found |= group_get(typed->apply, key, &record) == 0 && record_typed(&record);
}

/* Nothing in an entry makes a collection, so it is enough to look before its first command. */
static bool names_typed_key(struct machine *m, struct group_apply *apply,
                            const struct machine_opened *o)
{
    struct typed_keys typed = {.apply = apply};
    const struct call_key *keys = (const struct call_key *)(const void *)m->keys.data;
    if (m->last.at != o->rest.left.data) /* else its only command has just been decoded */
        machine_each_need(m, apply->group, o, look_typed, &typed);
    else
        for (size_t k = 0; k < m->keys.len / sizeof(*keys); k++)
            look_typed(&typed, &keys[k].key);
    return typed.found;
}

/* Of RUN and EXEC, which make sense. prepared: nothing happened since prepare(). */
static void apply_sound(struct machine *m, struct group_apply *apply,
                        const struct machine_opened *o, bool prepared, struct buffer *out)
{
    struct reader r = o->rest;
    struct machine_gate gate = m->gate;
    uint64_t hash = 0;
    size_t at = out->len;
    if (unlikely(o->request.number > 0)) {
        hash = machine_request_hash(o);
        if (machine_request_judge(apply, &o->request, hash, out) != MACHINE_FRESH)
            return;
    }
    if (!prepared || o->request.number > 0)
        machine_gate_get(apply, &gate);
    if (!machine_admitted(m, apply, o, &gate, out))
        return;
    if (unlikely(m->way == MACHINE_BY_ENTRY_ON_STRINGS) && names_typed_key(m, apply, o)) {
        buffer_append_u8(out, MACHINE_TYPED);
        return;
    }
    struct history history = {0};
    unsigned db = (unsigned)__builtin_ctzll(o->dbs);
    if (unlikely(gate.histories.len > 0) &&
        !(PLANTED(history_switch_from_view) && history_of(m->shard, db).id == 0))
        history = machine_history_find(&gate, o->spaces.keyspace[db]);
    /* A lane's batch from before the history has merged the writes of its requests. */
    if (!machine_conditions_hold(m, apply, o, &r) || (unlikely(history.id != 0) && is_told(o)))
        buffer_append_u8(out, MACHINE_BROKEN);
    else if (PLANTED(script_half_applied) && is_told(o) && machine_each_nth(apply->group, 2))
        buffer_append_u8(out, MACHINE_DONE);
    else
        apply_items(m, apply, o, &history, &r, out);
    if (unlikely(o->request.number > 0))
        machine_request_keep(apply, &o->request, hash, slice_make(out->data + at, out->len - at),
                             false);
}

static void apply_bytes(struct group_machine *base, struct group_apply *apply, struct slice command,
                        struct buffer *out)
{
    struct machine *m = machine_of(base);
    struct machine_opened *o = &m->opened;
    bool prepared = m->prepared == command.data;
    m->prepared = NULL;
    if (!prepared && !machine_bytes_reopen(command, o)) {
        machine_result_bad(out);
        return;
    }
    if (o->op == MACHINE_CLOSE || o->op == MACHINE_TICK || o->op == MACHINE_SESSIONS) {
        if (o->op == MACHINE_CLOSE)
            machine_gate_close(apply, o);
        else if (o->op == MACHINE_SESSIONS)
            machine_request_end(apply, reader_u64(&o->rest));
        buffer_append_u8(out, MACHINE_DONE);
        return;
    }
    if (machine_lock_is(o->op)) {
        machine_lock_apply(m, apply, o, out);
        history_commit(m->shard, apply, HISTORY_VALUES_BYTES);
        return;
    }
    if (o->op == MACHINE_HISTORY || o->op == MACHINE_EXPIRED) {
        machine_history_apply(m, apply, o, out);
        return;
    }
    if (o->op == MACHINE_ROWS) {
        machine_writes_apply(m, apply, o, out);
        return;
    }
    if (o->op == MACHINE_SWEEP) {
        sweep_step_apply(m->shard, apply, o, out);
        return;
    }
    if (machine_reshard_is(o->op)) {
        machine_reshard_apply(apply, o, out);
        return;
    }
    bool writes = (o->op == MACHINE_RUN || o->op == MACHINE_EXEC) && !o->lane;
    bool one = __builtin_popcountll(o->dbs) == 1; /* incarnation: machine.h says why */
    if (writes && one && (prepared || machine_is_sound(m, apply->group, o)) &&
        m->way != MACHINE_BY_LANE)
        apply_sound(m, apply, o, prepared, out);
    else
        machine_result_bad(out);
}

/* --- the outside --- */

int machine_create(struct shard *shard, struct machine **ret_machine)
{
    struct machine *m = mem_zalloc(sizeof(*m));
    m->base = (struct group_machine){
        .prepare = prepare,
        .apply = apply_bytes,
        .guess = guess,
    };
    m->shard = shard;
    reply_init(&m->reply);
    *ret_machine = m;
    return 0;
}

void machine_free(struct machine *m)
{
    if (m == NULL)
        return;
    machine_peek_free(m);
    reply_free(&m->reply);
    buffer_free(&m->scratch);
    buffer_free(&m->argv);
    buffer_free(&m->keys);
    cold_keys_clear(&m->cold);
    free(m);
}

struct group_machine *machine_group(struct machine *m)
{
    return &m->base;
}
