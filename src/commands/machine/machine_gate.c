/* The gate of a partition: one row that each command looks at before any other.
 *
 *   u32 transactions that hold locks | u32 decisions kept, and three flags
 *   | if that has the bit HAS_HISTORIES: u32 length | histories (machine_history.h)
 *   | if it has HAS_SEALS: u32 length | m x (u32 keyspace | u32 incarnation that it is sealed for)
 *   | n x (u32 keyspace | u32 lowest incarnation that is open)
 *
 * There is none while all of it is nothing: then a command pays for one look.
 *
 * A command that names a newer incarnation than the gate closes the older ones, even if whoever
 * flushed the keyspace died before he told all groups. So in each partition all that is done in one
 * incarnation precedes all that is done in the next.
 *
 * A transaction that holds locks then may still commit. Its writes go nowhere, but a history must
 * show them before the flush. So the gate DRAINS until no transaction is left: it admits no further
 * locks, and no writes that have events, and readers of the history do not pass the flush.
 *
 * A SEAL refuses older incarnations too, but can be lifted (machine_reshard.h). It ends when they
 * are closed. */
#include "base/codec.h"
#include "base/planted.h"
#include "machine/machine_history.h"
#include "machine/machine_private.h"
#include "machine/machine_txn.h"

#define HEAD_BYTES    (4 + 4)
#define CLOSED_BYTES  (4 + 4)
#define HAS_HISTORIES (1u << 31)
#define DRAINS        (1u << 30)
#define HAS_SEALS     (1u << 29)

struct key machine_gate_key(const struct group *g, uint8_t bytes[2])
{
    bytes_put_be16(bytes, (uint16_t)group_id(g));
    return group_key(g, ROW_KEYSPACE_CLOSED, slice_make(bytes, 2));
}

struct key machine_gate_key_of(const struct shard *s, uint16_t place, uint8_t bytes[2])
{
    struct key key = {slice_make(bytes, 2), .keyspace = ROW_KEYSPACE_CLOSED, .partition = place};
    bytes_put_be16(bytes, place);
    key.hash = key_hash(s->node->hash_seed, key.keyspace, key.bytes);
    return key;
}

void machine_gate_decode(struct slice value, struct machine_gate *ret_gate)
{
    *ret_gate = (struct machine_gate){0};
    if (value.len < HEAD_BYTES)
        return;
    uint32_t decisions = bytes_get_u32(value.data + 4);
    struct slice rest = slice_make(value.data + HEAD_BYTES, value.len - HEAD_BYTES);
    ret_gate->txns = bytes_get_u32(value.data);
    ret_gate->decisions = decisions & ~(HAS_HISTORIES | DRAINS | HAS_SEALS);
    ret_gate->drains = (decisions & DRAINS) != 0;
    if (unlikely(decisions & HAS_HISTORIES))
        take_sized(&rest, &ret_gate->histories);
    if (unlikely(decisions & HAS_SEALS))
        take_sized(&rest, &ret_gate->seals);
    ret_gate->closed = slice_make(rest.data, rest.len - rest.len % CLOSED_BYTES);
}

void machine_gate_encode(struct buffer *out, const struct machine_gate *gate)
{
    buffer_append_u32(out, gate->txns);
    buffer_append_u32(out, gate->decisions | (gate->histories.len > 0 ? HAS_HISTORIES : 0) |
                               (gate->drains ? DRAINS : 0) | (gate->seals.len > 0 ? HAS_SEALS : 0));
    if (gate->histories.len > 0)
        buffer_append_sized(out, gate->histories);
    if (gate->seals.len > 0)
        buffer_append_sized(out, gate->seals);
    buffer_append_slice(out, gate->closed);
}

void machine_gate_get(struct group_apply *apply, struct machine_gate *ret_gate)
{
    uint8_t bytes[2];
    struct record row;
    struct key key = machine_gate_key(apply->group, bytes);
    *ret_gate = (struct machine_gate){0};
    if (unlikely(group_get(apply, &key, &row) == 0))
        machine_gate_decode(row.value, ret_gate);
}

int machine_gate_look(struct group *g, struct machine_gate *ret_gate)
{
    uint8_t bytes[2];
    struct record row;
    struct key key = machine_gate_key(g, bytes);
    int st = group_look(g, &key, &row);
    *ret_gate = (struct machine_gate){0};
    if (unlikely(st == 0))
        machine_gate_decode(row.value, ret_gate);
    return st == ST_COLD ? ST_COLD : 0;
}

void machine_gate_put(struct group_apply *apply, const struct machine_gate *gate)
{
    BUFFER_AUTO struct buffer fresh = {0};
    uint8_t bytes[2];
    struct key key = machine_gate_key(apply->group, bytes);
    machine_gate_encode(&fresh, gate);
    if (gate->txns == 0 && gate->decisions == 0 && fresh.len == HEAD_BYTES)
        group_delete(apply, &key);
    else
        group_put(apply, &key, buffer_slice(&fresh), 0);
}

void machine_gate_count(struct group_apply *apply, int txns, int decisions)
{
    struct machine_gate gate;
    machine_gate_get(apply, &gate);
    CHECK((int64_t)gate.txns + txns >= 0);
    CHECK((int64_t)gate.decisions + decisions >= 0);
    gate.txns += (uint32_t)txns;
    gate.decisions += (uint32_t)decisions;
    gate.drains &= gate.txns > 0;
    machine_gate_put(apply, &gate);
}

/* --- what is closed --- */

static uint32_t closed_below(struct slice closed, uint32_t keyspace)
{
    for (; closed.len >= CLOSED_BYTES; closed.data += CLOSED_BYTES, closed.len -= CLOSED_BYTES)
        if (bytes_get_u32(closed.data) == keyspace)
            return bytes_get_u32(closed.data + 4);
    return 0;
}

uint32_t machine_gate_opened(const struct machine_gate *gate, uint32_t keyspace)
{
    return closed_below(gate->closed, keyspace);
}

uint32_t machine_gate_sealed(const struct machine_gate *gate, uint32_t keyspace)
{
    return closed_below(gate->seals, keyspace);
}

/* Appends the seals that still refuse something, except that of keyspace `without`. */
static void seals_keep(struct buffer *out, const struct machine_gate *gate, uint32_t without)
{
    for (size_t at = 0; at + CLOSED_BYTES <= gate->seals.len; at += CLOSED_BYTES) {
        const uint8_t *seal = gate->seals.data + at;
        uint32_t keyspace = bytes_get_u32(seal);
        if (keyspace != without && bytes_get_u32(seal + 4) > closed_below(gate->closed, keyspace))
            buffer_append(out, seal, CLOSED_BYTES);
    }
}

void machine_gate_seal(struct group_apply *apply, uint32_t keyspace, uint32_t next)
{
    BUFFER_AUTO struct buffer seals = {0};
    struct machine_gate gate;
    machine_gate_get(apply, &gate);
    seals_keep(&seals, &gate, keyspace);
    if (next != 0) {
        buffer_append_u32(&seals, keyspace);
        buffer_append_u32(&seals, next);
    }
    gate.seals = buffer_slice(&seals);
    machine_gate_put(apply, &gate);
}

bool machine_gate_open_one(const struct machine_gate *gate, uint32_t keyspace, uint32_t incarnation)
{
    return incarnation >= closed_below(gate->closed, keyspace) &&
           incarnation >= closed_below(gate->seals, keyspace);
}

bool machine_gate_open(const struct machine_gate *gate, const struct machine_opened *o)
{
    if (likely(gate->closed.len == 0 && gate->seals.len == 0) || PLANTED(machine_flushed_taken))
        return true;
    for (uint64_t left = o->dbs; left != 0; left &= left - 1) {
        unsigned db = (unsigned)__builtin_ctzll(left);
        if (!machine_gate_open_one(gate, o->spaces.keyspace[db], o->spaces.incarnation[db]))
            return false;
    }
    return true;
}

/* Whether the incarnation is a newer one than was heard of. The first of a keyspace is not above
 * its id, and has none before it. */
static bool is_news(const struct machine_gate *gate, uint32_t keyspace, uint32_t incarnation)
{
    return incarnation > keyspace && incarnation > closed_below(gate->closed, keyspace);
}

bool machine_gate_news(const struct machine_gate *gate, const struct machine_opened *o)
{
    for (uint64_t left = o->dbs; left != 0; left &= left - 1) {
        unsigned db = (unsigned)__builtin_ctzll(left);
        if (is_news(gate, o->spaces.keyspace[db], o->spaces.incarnation[db]))
            return true;
    }
    return false;
}

bool machine_gate_holds_back(const struct machine_gate *gate, const struct machine_opened *o)
{
    if (likely(gate->txns == 0 || gate->histories.len == 0) || !machine_gate_open(gate, o))
        return false;
    if ((o->dbs & machine_history_dbs(gate)) != 0)
        return gate->drains || machine_gate_news(gate, o);
    return gate->drains && machine_op_locks(o->op);
}

void machine_result_held_back(struct buffer *out)
{
    static const uint8_t no_holder[MACHINE_TXN_NAME_BYTES + 2];
    buffer_append_u8(out, MACHINE_LOCKED);
    buffer_append(out, no_holder, sizeof(no_holder));
}

void machine_gate_follow(struct group_apply *apply, struct machine_gate *gate,
                         const struct machine_opened *o)
{
    if (likely(!machine_gate_news(gate, o)))
        return;
    machine_gate_close(apply, o);
    machine_gate_get(apply, gate);
}

enum machine_outcome machine_open(struct group *g, uint32_t keyspace, uint32_t incarnation)
{
    struct machine_gate gate;
    if (machine_gate_look(g, &gate) == ST_COLD)
        return MACHINE_COLD;
    if (PLANTED(reshard_seal_admits_reads))
        gate.seals.len = 0;
    if (!machine_gate_open_one(&gate, keyspace, incarnation))
        return MACHINE_STALE;
    if (unlikely(is_news(&gate, keyspace, incarnation)))
        return MACHINE_NEW;
    return gate.txns > 0 && !PLANTED(txn_read_ignores_locks) ? MACHINE_LOCKED : MACHINE_DONE;
}

bool machine_each_nth(const struct group *g, unsigned n)
{
    struct group_status status;
    group_status(g, &status);
    return status.id % n == 0;
}

void machine_gate_close(struct group_apply *apply, const struct machine_opened *o)
{
    BUFFER_AUTO struct buffer fresh = {0}, seals = {0};
    struct machine_gate gate;
    if (PLANTED(scrub_flush_unheard) && machine_each_nth(apply->group, 3))
        return;
    machine_gate_get(apply, &gate);
    buffer_append_slice(&fresh, gate.closed);
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        uint32_t keyspace = o->spaces.keyspace[db], below = o->spaces.incarnation[db];
        if (!(o->dbs >> db & 1) || below <= closed_below(gate.closed, keyspace))
            continue;
        gate.drains |= gate.txns > 0 && machine_history_find(&gate, keyspace).id != 0;
        size_t at = 0;
        while (at < fresh.len && bytes_get_u32(fresh.data + at) != keyspace)
            at += CLOSED_BYTES;
        if (at == fresh.len) {
            buffer_append_u32(&fresh, keyspace);
            buffer_append_u32(&fresh, below);
        }
        bytes_put_u32(fresh.data + at + 4, below);
    }
    gate.closed = buffer_slice(&fresh);
    seals_keep(&seals, &gate, 0);
    gate.seals = buffer_slice(&seals);
    if (fresh.len > 0)
        machine_gate_put(apply, &gate);
}
