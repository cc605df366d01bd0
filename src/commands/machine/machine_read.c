/* Reads of a replicated partition. They run on the group's current rows, and add no log entry. */
#include "base/planted.h"
#include "machine/machine_peek.h"
#include "machine/machine_private.h"
#include "machine/machine_reshard.h"

static enum machine_outcome read_versions(struct machine *m, struct group *g,
                                          const struct machine_opened *o, struct buffer *out)
{
    struct reader r = o->rest;
    for (unsigned n = 0; n < o->conditions; n++) {
        struct machine_condition condition;
        struct record record;
        struct key key;
        if (!machine_next_condition(&r, &condition) ||
            !machine_key_in(m, g, o, condition.db, condition.key, &key))
            return MACHINE_BAD;
        key.header_only = true;
        int st = group_look(g, &key, &record);
        if (st == ST_COLD)
            return MACHINE_COLD;
        bool over = st == 0 && record_expiry(&record) != 0 && record.expire_ms <= group_now_ms(g);
        if (st == ST_AGAIN || over)
            return MACHINE_LATE;
        buffer_append_u64(out, 0);
        buffer_append_u64(out, machine_version_of(st, &record));
    }
    return MACHINE_DONE;
}

static enum machine_outcome read_command(struct machine *m, struct group *g,
                                         const struct machine_opened *o, bool local, uint64_t seed,
                                         struct buffer *out)
{
    struct prng random;
    struct reader r = o->rest;
    struct machine_item item;
    struct call call;
    struct call_place place = {
        .ops = &machine_place_ops,
        .group = g,
        .value_bytes_max = o->value_bytes_max,
        .bulk_bytes_max = o->bulk_bytes_max,
        .spaces = &o->spaces,
        .scratch = &m->scratch,
        .notices = m->shard->notices,
        .asked_ms = m->asked_ms,
        .no_touch = m->no_touch,
        .local = local,
    };
    size_t noted = notices_mark(place.notices);
    if (o->conditions != 0 || o->commands != 1 || !machine_next_item(m, g, o, &r, &item) ||
        r.left.len != 0 || (item.command->flags & CMD_WRITE))
        return MACHINE_BAD;
    if (unlikely(item.command->flags & CMD_NODES)) {
        random = prng_make(seed);
        place.random = &random;
    }
    m->reply.version = o->version;
    struct reply_mark mark = reply_mark(&m->reply);
    machine_run_item(m, &place, &item, group_now_ms(g), &call);
    m->read_ns = place.spent_ns;
    if (call.status != 0 || place.odd) {
        reply_truncate(&m->reply, mark);
        notices_cut(place.notices, noted);
        if (place.late)
            return MACHINE_LATE;
        return place.odd ? MACHINE_BAD : MACHINE_COLD;
    }
    machine_reply_move(m, out);
    return MACHINE_DONE;
}

/* Checks that the keyspaces may be read, and that no key of the command is locked. */
static enum machine_outcome read_gate(struct machine *m, struct group *g,
                                      const struct machine_opened *o, bool local,
                                      struct buffer *locked)
{
    struct machine_gate gate;
    if (machine_gate_look(g, &gate) == ST_COLD)
        return MACHINE_COLD;
    if (PLANTED(reshard_seal_admits_reads))
        gate.seals.len = 0;
    if (!machine_gate_open(&gate, o))
        return MACHINE_STALE;
    if (local)
        return MACHINE_DONE;
    if (unlikely(machine_gate_news(&gate, o)))
        return MACHINE_NEW;
    if (likely(gate.txns == 0) || o->op == MACHINE_NODES || o->op == MACHINE_PEEK ||
        PLANTED(txn_read_ignores_locks))
        return MACHINE_DONE;
    return machine_look_locks(m, g, o, locked);
}

enum machine_outcome machine_read(struct machine *m, struct group *g, struct slice command,
                                  bool local, uint64_t seed, struct buffer *result)
{
    BUFFER_AUTO struct buffer locked = {0};
    struct machine_opened o;
    size_t at = result->len;
    enum machine_outcome outcome = MACHINE_BAD;
    bool sound = machine_bytes_open(command, &o);
    cold_keys_clear(&m->cold);
    if (sound && o.op == MACHINE_INDEX) {
        buffer_append_u8(result, MACHINE_DONE);
        buffer_append_u64(result, group_applied(g));
        return MACHINE_DONE;
    }
    if (sound)
        outcome = o.op == MACHINE_FILLED ? MACHINE_DONE : read_gate(m, g, &o, local, &locked);
    buffer_append_u8(result, MACHINE_DONE);
    if (outcome == MACHINE_DONE && o.op == MACHINE_VERSIONS)
        outcome = read_versions(m, g, &o, result);
    else if (outcome == MACHINE_DONE && o.op == MACHINE_RUN)
        outcome = read_command(m, g, &o, local, seed, result);
    else if (outcome == MACHINE_DONE && o.op == MACHINE_RECALL)
        outcome = machine_request_recall(m, g, &o.request, result);
    else if (outcome == MACHINE_DONE && o.op == MACHINE_PEEK)
        outcome = machine_peek(m, g, &o, &locked, result);
    else if (outcome == MACHINE_DONE && o.op == MACHINE_NODES)
        outcome = machine_read_nodes(m, g, &o, result);
    else if (outcome == MACHINE_DONE && o.op == MACHINE_FILLED)
        outcome = machine_reshard_read(g, &o, result);
    else if (outcome == MACHINE_DONE && o.op != MACHINE_WAIT && o.op != MACHINE_CHANGES)
        outcome = MACHINE_BAD; /* the caller handles MACHINE_WAIT and MACHINE_CHANGES */
    if (outcome == MACHINE_DONE)
        return outcome;
    result->len = at;
    if (outcome == MACHINE_BAD) {
        machine_result_bad(result);
    } else {
        buffer_append_u8(result, (uint8_t)outcome);
        buffer_append_slice(result, buffer_slice(&locked));
    }
    return outcome;
}

bool machine_reads_nodes(struct machine *m, const struct group *g, struct slice command)
{
    struct machine_opened o;
    return machine_bytes_open(command, &o) && o.op == MACHINE_RUN && machine_is_sound(m, g, &o) &&
           m->way != MACHINE_BY_ENTRY;
}

struct rows {
    const struct group *group;
    void (*row)(void *ctx, const struct key *key);
    void *ctx;
};

static void row_with_lock(void *ctx, const struct key *key)
{
    struct rows *rows = ctx;
    uint8_t bytes[MACHINE_LOCK_NAME_BYTES];
    struct key lock = machine_lock_key(rows->group, key, bytes);
    rows->row(rows->ctx, key);
    rows->row(rows->ctx, &lock);
}

void machine_each_row(struct machine *m, struct group *g, struct slice command,
                      void (*row)(void *ctx, const struct key *key), void *ctx)
{
    struct machine_opened o;
    struct machine_gate gate;
    uint8_t bytes[2];
    struct key key = machine_gate_key(g, bytes);
    struct rows rows = {g, row, ctx};
    bool locks = machine_gate_look(g, &gate) == 0 && gate.txns > 0;
    row(ctx, &key);
    if (machine_bytes_open(command, &o) &&
        (o.op == MACHINE_RUN || o.op == MACHINE_VERSIONS || o.op == MACHINE_WAIT))
        machine_each_need(m, g, &o, locks ? row_with_lock : row, locks ? (void *)&rows : ctx);
    struct key met;
    for (size_t at = 0; cold_keys_next(&m->cold, &at, &met);)
        row(ctx, &met);
    cold_keys_clear(&m->cold);
}
