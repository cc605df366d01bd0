/* Locks, intents and decisions of a partition (machine_txn.h).
 *
 * Rows of keyspace ROW_KEYSPACE_LOCKS; their keys begin with the partition, because rows in memory
 * are found without it:
 *
 *   be16 partition | 'L' | be32 incarnation | key
 *       u64 node | u64 stamp | u16 shard | u16 home
 *   be16 partition | 'T' | u64 node | u64 stamp | u16 shard
 *       u16 home | u32 n | n x (u32 keyspace | u32 incarnation | u8 flags | u32 length | key
 *                               | [u64 expire_ms | u32 length | value])
 *   be16 partition | 'D' | u64 node | u64 stamp | u16 shard
 *       u8 commits | u64 time | u16 n | n x u16 partition
 *
 * An abort's decision expires when the transaction could not be committed any more; a commit's
 * stays until FORGET. The gate counts the first and the commits.
 *
 * Invariant: a key is locked by one transaction, and a transaction that has a row T has all its
 * keys here locked. The nodes in that row have no locks of their own. */
#include <string.h>

#include "base/hlc.h"
#include "base/planted.h"
#include "call/history_notes.h"
#include "machine/machine_history.h"
#include "machine/machine_step.h"
#include "node/sizes.h"
#include "store/engine_tally.h"

#define NAME_KEPT 200 /* of a longer key, followed by hashes of all of it */

bool machine_lock_is(unsigned op)
{
    return (op >= MACHINE_LOCK && op <= MACHINE_FORGET) || op == MACHINE_LOCK_MORE;
}

/* --- rows' keys --- */

struct key machine_lock_key(const struct group *g, const struct key *key,
                            uint8_t bytes[MACHINE_LOCK_NAME_BYTES])
{
    size_t kept = key->bytes.len <= NAME_KEPT + 16 ? key->bytes.len : NAME_KEPT;
    bytes_put_be16(bytes, (uint16_t)group_id(g));
    bytes[2] = MACHINE_ROW_LOCK;
    bytes_put_be32(bytes + 3, key->keyspace);
    if (kept > 0)
        memcpy(bytes + 7, key->bytes.data, kept);
    if (kept < key->bytes.len) {
        /* The same on all nodes, so not with their seed. Two keys of one name wait for each other
         * without need. */
        bytes_put_u64(bytes + 7 + kept, hash_bytes(1, key->bytes.data, key->bytes.len));
        bytes_put_u64(bytes + 7 + kept + 8, hash_bytes(2, key->bytes.data, key->bytes.len));
        kept += 16;
    }
    return group_key(g, ROW_KEYSPACE_LOCKS, slice_make(bytes, 7 + kept));
}

#define TXN_NAME_BYTES (3 + MACHINE_TXN_NAME_BYTES)

static struct key txn_key(const struct group *g, enum machine_row_kind kind,
                          const struct machine_txn *t, uint8_t bytes[TXN_NAME_BYTES])
{
    bytes_put_be16(bytes, (uint16_t)group_id(g));
    bytes[2] = (uint8_t)kind;
    bytes_put_u64(bytes + 3, t->node);
    bytes_put_u64(bytes + 11, t->stamp);
    bytes_put_u16(bytes + 19, t->shard);
    return group_key(g, ROW_KEYSPACE_LOCKS, slice_make(bytes, TXN_NAME_BYTES));
}

static int row_get(struct group_apply *apply, enum machine_row_kind kind,
                   const struct machine_txn *t, struct record *ret_record)
{
    uint8_t bytes[TXN_NAME_BYTES];
    struct key key = txn_key(apply->group, kind, t, bytes);
    return group_get(apply, &key, ret_record);
}

/* --- who has locked it --- */

static void write_holder(struct buffer *out, struct slice row)
{
    buffer_append_u8(out, MACHINE_LOCKED);
    buffer_append_slice(out, row);
}

/* At apply. A lock's row that prepare() did not ask for and that is not in memory is not there:
 * before the entry the gate said that nothing was locked. */
static bool lock_held(struct group_apply *apply, const struct key *key, struct slice *ret_row)
{
    uint8_t bytes[MACHINE_LOCK_NAME_BYTES];
    struct record row;
    struct key lock = machine_lock_key(apply->group, key, bytes);
    if (likely(group_look(apply->group, &lock, &row) != 0))
        return false;
    *ret_row = row.value;
    return true;
}

struct holder {
    struct group_apply *apply; /* or */
    struct group *group;
    struct slice row;
    bool held, cold;
};

static void holder_of(void *ctx, const struct key *key)
{
    struct holder *h = ctx;
    if (!h->held)
        h->held = lock_held(h->apply, key, &h->row);
}

bool machine_locked(struct machine *m, struct group_apply *apply, const struct machine_opened *o,
                    struct buffer *out)
{
    struct holder h = {.apply = apply};
    machine_each_need(m, apply->group, o, holder_of, &h);
    if (h.held)
        write_holder(out, h.row);
    return h.held;
}

static void look_holder(void *ctx, const struct key *key)
{
    struct holder *h = ctx;
    uint8_t bytes[MACHINE_LOCK_NAME_BYTES];
    struct record row;
    if (h->held)
        return;
    struct key lock = machine_lock_key(h->group, key, bytes);
    int st = group_look(h->group, &lock, &row);
    h->cold |= st == ST_COLD;
    h->held = st == 0;
    if (st == 0)
        h->row = row.value;
}

static void look_step(struct machine *m, struct holder *h, const struct machine_opened *o)
{
    struct step s;
    if (!step_open(o, &s) || !step_sound(m, h->group, o, &s))
        return;
    struct reader r = s.rest;
    step_skip_conditions(o, &r);
    for (uint32_t n = 0; n < o->commands; n++) {
        struct lock_key k;
        CHECK(step_next_key(&r, o, &k)); /* step_sound() has seen it */
        struct key key = step_data_key(m, h->group, k.incarnation, k.key);
        if (!step_is_node(&k))
            look_holder(h, &key);
    }
}

enum machine_outcome machine_look_locks(struct machine *m, struct group *g,
                                        const struct machine_opened *o, struct buffer *out)
{
    struct holder h = {.group = g};
    if (o->op == MACHINE_LOCK)
        look_step(m, &h, o);
    else
        machine_each_need(m, g, o, look_holder, &h);
    if (h.held && out != NULL)
        buffer_append_slice(out, h.row);
    return h.held ? MACHINE_LOCKED : h.cold ? MACHINE_COLD : MACHINE_DONE;
}

enum machine_outcome machine_holder(struct machine *m, struct group *g, struct slice command,
                                    struct machine_txn *ret_holder)
{
    BUFFER_AUTO struct buffer row = {0};
    struct machine_gate gate;
    struct machine_opened o;
    if (machine_gate_look(g, &gate) != 0)
        return MACHINE_COLD;
    if (likely(gate.txns == 0) || !machine_bytes_open(command, &o) ||
        (o.op != MACHINE_RUN && o.op != MACHINE_EXEC && o.op != MACHINE_LOCK))
        return MACHINE_DONE;
    if (unlikely(machine_gate_holds_back(&gate, &o))) {
        *ret_holder = (struct machine_txn){0};
        return MACHINE_LOCKED;
    }
    enum machine_outcome outcome = machine_look_locks(m, g, &o, &row);
    if (outcome == MACHINE_LOCKED && !machine_txn_holder(buffer_slice(&row), ret_holder))
        return MACHINE_DONE;
    return outcome;
}

int machine_txn_look(struct group *g, const struct machine_txn *txn)
{
    uint8_t bytes[TXN_NAME_BYTES];
    struct record row;
    struct key key = txn_key(g, MACHINE_ROW_TXN, txn, bytes);
    return group_look(g, &key, &row);
}

/* --- nodes for the coordinator --- */

/* The result ends before the first cold node. If that is the first one, all that are cold are
 * fetched. So each read gets further, even if the nodes don't fit the cache together. */
enum machine_outcome machine_read_nodes(struct machine *m, struct group *g,
                                        const struct machine_opened *o, struct buffer *out)
{
    uint8_t bytes[TXN_NAME_BYTES];
    struct record record;
    struct step s;
    if (!step_open(o, &s) || !step_sound(m, g, o, &s) || o->conditions != 0 || o->commands == 0 ||
        o->commands > MACHINE_NODES_MAX)
        return MACHINE_BAD;
    struct key key = txn_key(g, MACHINE_ROW_TXN, &s.txn, bytes);
    int st = group_look(g, &key, &record);
    if (st == ST_COLD)
        cold_keys_add(&m->cold, &key);
    else if (st != 0 && !PLANTED(txn_nodes_unlocked))
        return MACHINE_GONE; /* others may have changed the tree since */
    size_t begin = out->len;
    for (uint32_t n = 0; n < o->commands && out->len - begin < MACHINE_NODES_BYTES; n++) {
        struct lock_key k;
        CHECK(step_next_key(&s.rest, o, &k)); /* step_sound() has seen it */
        if (!step_is_node(&k))
            return MACHINE_BAD;
        key = step_row_key(m, g, &k);
        st = group_look_read(g, &key, &record);
        if (st == ST_COLD && out->len > begin)
            break;
        if (st == ST_COLD)
            cold_keys_add(&m->cold, &key);
        else if (m->cold.count == 0)
            step_write_record(out, &k, st == 0 ? &record : NULL);
    }
    return out->len > begin ? MACHINE_DONE : MACHINE_COLD;
}

/* --- applying --- */

static void need_txn(struct group_apply *apply, enum machine_row_kind kind,
                     const struct machine_txn *t)
{
    uint8_t bytes[TXN_NAME_BYTES];
    struct key key = txn_key(apply->group, kind, t, bytes);
    group_need(apply, &key);
}

static bool row_open(struct slice row, struct reader *ret_keys, uint32_t *ret_count)
{
    struct reader r = {.left = row};
    reader_u16(&r);
    *ret_count = reader_u32(&r);
    *ret_keys = r;
    return !r.failed;
}

static bool has_event(const struct lock_key *k)
{
    return (k->flags & (MACHINE_KEY_PUT | MACHINE_KEY_DELETE)) != 0 && !step_is_node(k);
}

static void need_old(struct machine *m, struct group_apply *apply, const struct lock_key *k,
                     bool events)
{
    if (!has_event(k) || !(events || engine_weighs(m->shard->engine, k->incarnation)))
        return;
    struct key key = step_row_key(m, apply->group, k);
    key.header_only = true; /* for history_note(), and for the tally */
    group_need(apply, &key);
}

/* The keys that the step may write: its own, and those of row T. If that row is made in the same
 * entry, they are the keys of an earlier step there. */
static void need_written(struct machine *m, struct group_apply *apply,
                         const struct machine_opened *o, const struct step *s, bool events)
{
    uint8_t bytes[TXN_NAME_BYTES];
    struct key name = txn_key(apply->group, MACHINE_ROW_TXN, &s->txn, bytes);
    struct reader r = s->rest;
    struct record row;
    struct lock_key k;
    uint32_t count = 0;
    step_skip_conditions(o, &r);
    for (uint32_t n = 0; n < o->commands && step_next_key(&r, o, &k); n++)
        need_old(m, apply, &k, events);
    if ((o->op == MACHINE_COMMIT || o->op == MACHINE_RESOLVE) &&
        group_look(apply->group, &name, &row) == 0)
        CHECK(row_open(row.value, &r, &count)); /* written here */
    for (; count > 0 && step_next_row_key(&r, &k); count--)
        need_old(m, apply, &k, events);
}

void machine_lock_prepare(struct machine *m, struct group_apply *apply,
                          const struct machine_opened *o, bool events)
{
    struct machine_gate gate;
    struct step s;
    if (!step_open(o, &s))
        return;
    if (o->op != MACHINE_RESOLVE) /* it brings the decision */
        need_txn(apply, MACHINE_ROW_DECISION, &s.txn);
    need_txn(apply, MACHINE_ROW_TXN, &s.txn);
    if (unlikely(events || sizes_measured(m->shard->node)) && step_sound(m, apply->group, o, &s))
        need_written(m, apply, o, &s, events);
    if (!machine_op_locks(o->op) || !step_sound(m, apply->group, o, &s))
        return;
    bool locks = machine_gate_look(apply->group, &gate) != 0 || gate.txns > 0;
    struct reader r = s.rest;
    for (unsigned n = 0; n < o->conditions; n++) {
        struct machine_condition c;
        CHECK(machine_next_condition(&r, &c));
        struct key key = step_data_key(m, apply->group, o->spaces.incarnation[c.db], c.key);
        key.header_only = true;
        group_need(apply, &key);
    }
    for (uint32_t n = 0; n < o->commands; n++) {
        struct lock_key k;
        uint8_t bytes[MACHINE_LOCK_NAME_BYTES];
        CHECK(step_next_key(&r, o, &k));
        struct key key = step_data_key(m, apply->group, k.incarnation, k.key);
        key.header_only = (k.flags & MACHINE_KEY_BARE) != 0;
        if (k.flags & MACHINE_KEY_WANTED)
            group_need(apply, &key);
        if (locks && !step_is_node(&k)) {
            struct key lock = machine_lock_key(apply->group, &key, bytes);
            group_need(apply, &lock);
        }
    }
}

unsigned machine_lock_guess(const struct group *g, const struct machine_opened *o,
                            uint64_t ret_hashes[GROUP_GUESSES_MAX - 1])
{
    uint8_t bytes[MACHINE_LOCK_NAME_BYTES];
    struct lock_key k;
    struct step s;
    unsigned count = 0;
    if (!step_open(o, &s))
        return 0;
    ret_hashes[count++] = txn_key(g, MACHINE_ROW_TXN, &s.txn, bytes).hash;
    if (o->op != MACHINE_RESOLVE)
        ret_hashes[count++] = txn_key(g, MACHINE_ROW_DECISION, &s.txn, bytes).hash;
    if (machine_op_locks(o->op) && o->conditions == 0 && step_next_key(&s.rest, o, &k)) {
        const struct key key = {.bytes = k.key, .keyspace = k.incarnation};
        ret_hashes[count++] = machine_lock_key(g, &key, bytes).hash;
    }
    return count;
}

static bool too_late(const struct group_apply *apply, const struct machine_txn *t)
{
    return apply->now_ms > hlc_wall_ms(t->stamp) + MACHINE_TXN_LIFE_MS;
}

/* The step's keys follow those of the row `before`, which may be empty. */
static void txn_row_put(struct group_apply *apply, const struct machine_opened *o,
                        const struct step *s, struct slice before, struct reader keys)
{
    BUFFER_AUTO struct buffer row = {0};
    uint8_t bytes[TXN_NAME_BYTES];
    struct key key = txn_key(apply->group, MACHINE_ROW_TXN, &s->txn, bytes);
    struct reader kept = {0};
    uint32_t count = 0;
    if (before.len > 0 && !PLANTED(txn_first_locks_forgotten))
        CHECK(row_open(before, &kept, &count)); /* written here */
    buffer_append_u16(&row, s->txn.home);
    buffer_append_u32(&row, count + o->commands);
    buffer_append_slice(&row, kept.left);
    for (uint32_t n = 0; n < o->commands; n++) {
        struct lock_key k;
        CHECK(step_next_key(&keys, o, &k));
        buffer_append_u32(&row, k.keyspace);
        buffer_append_u32(&row, k.incarnation);
        buffer_append_u8(&row, k.flags);
        buffer_append_u32(&row, (uint32_t)k.key.len);
        buffer_append_slice(&row, k.key);
        if (!(k.flags & MACHINE_KEY_PUT))
            continue;
        buffer_append_u64(&row, k.expire_ms);
        buffer_append_u32(&row, (uint32_t)k.value.len);
        buffer_append_slice(&row, k.value);
    }
    group_put(apply, &key, buffer_slice(&row), 0);
}

static void lock_result(struct machine *m, struct group_apply *apply,
                        const struct machine_opened *o, struct reader keys, struct buffer *out)
{
    BUFFER_AUTO struct buffer stamps = {0};
    buffer_append_u8(out, MACHINE_DONE);
    buffer_append_u64(out, apply->stamp);
    for (uint32_t n = 0; n < o->commands; n++) {
        struct lock_key k;
        struct record record;
        CHECK(step_next_key(&keys, o, &k));
        if (!(k.flags & MACHINE_KEY_WANTED))
            continue;
        struct key key = step_row_key(m, apply->group, &k);
        key.header_only = (k.flags & MACHINE_KEY_BARE) != 0;
        int st = group_get_read(apply, &key, &record);
        if (st == 0)
            engine_note_use(m->shard->engine, &key);
        step_write_record(out, &k, st == 0 ? &record : NULL);
        buffer_append_u64(&stamps, machine_version_of(st, &record));
    }
    buffer_append_slice(out, buffer_slice(&stamps));
}

/* true: another transaction has locked one of the keys, and the result that says so is appended. */
static bool others_hold(struct machine *m, struct group_apply *apply,
                        const struct machine_opened *o, const struct step *s, struct reader keys,
                        struct buffer *out)
{
    for (uint32_t n = 0; n < o->commands; n++) {
        struct lock_key k;
        struct machine_txn holder;
        struct slice row;
        CHECK(step_next_key(&keys, o, &k));
        struct key key = step_row_key(m, apply->group, &k);
        if (step_is_node(&k) || !lock_held(apply, &key, &row) ||
            (machine_txn_holder(row, &holder) && machine_txn_same(&holder, &s->txn)))
            continue;
        write_holder(out, row);
        return true;
    }
    return false;
}

static void locks_put(struct machine *m, struct group_apply *apply, const struct machine_opened *o,
                      const struct step *s, struct reader keys)
{
    uint8_t name[MACHINE_LOCK_NAME_BYTES], holder[MACHINE_TXN_NAME_BYTES + 2];
    bytes_put_u64(holder, s->txn.node);
    bytes_put_u64(holder + 8, s->txn.stamp);
    bytes_put_u16(holder + 16, s->txn.shard);
    bytes_put_u16(holder + 18, s->txn.home);
    for (uint32_t n = 0; n < o->commands && !PLANTED(txn_lock_not_taken); n++) {
        struct lock_key k;
        CHECK(step_next_key(&keys, o, &k));
        if (step_is_node(&k))
            continue;
        struct key key = step_row_key(m, apply->group, &k);
        struct key lock = machine_lock_key(apply->group, &key, name);
        group_put(apply, &lock, slice_make(holder, sizeof(holder)), 0);
    }
}

/* LOCK needs the transaction to have no row here, and LOCK_MORE to have one. */
static void apply_lock(struct machine *m, struct group_apply *apply, const struct machine_opened *o,
                       const struct step *s, struct buffer *out)
{
    struct machine_gate gate;
    struct record row;
    struct reader conditions = s->rest, keys = s->rest;
    bool more = o->op == MACHINE_LOCK_MORE;
    step_skip_conditions(o, &keys);
    machine_gate_get(apply, &gate);
    if (too_late(apply, &s->txn)) {
        buffer_append_u8(out, MACHINE_GONE);
        buffer_append_u64(out, apply->stamp);
        return;
    }
    if (row_get(apply, MACHINE_ROW_DECISION, &s->txn, &row) == 0 ||
        (row_get(apply, MACHINE_ROW_TXN, &s->txn, &row) == 0) != more) {
        buffer_append_u8(out, MACHINE_GONE);
        return;
    }
    struct slice before = more ? row.value : slice_make(NULL, 0);
    if (before.len + keys.left.len > MACHINE_TXN_BYTES_MAX) {
        machine_result_bad(out);
        return;
    }
    if (!machine_gate_open(&gate, o)) {
        buffer_append_u8(out, MACHINE_STALE);
        return;
    }
    machine_gate_follow(apply, &gate, o);
    if (unlikely(machine_gate_holds_back(&gate, o))) {
        machine_result_held_back(out);
        return;
    }
    if (gate.txns > 0 && others_hold(m, apply, o, s, keys, out))
        return;
    txn_row_put(apply, o, s, before, keys);
    locks_put(m, apply, o, s, keys);
    if (!more)
        machine_gate_count(apply, 1, 0);
    /* Replicas may see conditions differently where a keyspace is being flushed (machine.h): only
     * what is answered depends on them. */
    if (machine_conditions_hold(m, apply, o, &conditions))
        lock_result(m, apply, o, keys, out);
    else
        buffer_append_u8(out, MACHINE_BROKEN);
}

/* Writes of a row T, or of a step's own keys. Those of incarnations closed since only get their
 * events, through `flushed`. Some replicas have dropped the old rows, so the key counts as having
 * existed. */
static void write_key(struct machine *m, struct history_writer *flushed,
                      const struct machine_gate *gate, const struct lock_key *k)
{
    struct group_apply *apply = flushed->apply;
    struct key key = step_row_key(m, apply->group, k);
    const struct record record =
        record_make(k->value, k->expire_ms, (k->flags & MACHINE_KEY_TYPED) != 0);
    const struct history history = machine_history_find(gate, k->keyspace);
    if (!machine_gate_open_one(gate, k->keyspace, k->incarnation)) {
        struct history_change change = {.key = key, .existed = true, .record = record};
        if (!(k->flags & MACHINE_KEY_PUT))
            change.record = (struct record){.flags = RECORD_TOMBSTONE};
        if (gate->drains && history.id != 0 && has_event(k) && !PLANTED(history_flushed_silent))
            history_change_add(flushed, &history, &change);
        return;
    }
    if (unlikely(history.id != 0) && has_event(k) &&
        !(PLANTED(history_resolve_silent) && m->opened.op == MACHINE_RESOLVE))
        history_note(m->shard, apply, &history, &key);
    if (k->flags & MACHINE_KEY_PUT)
        group_write(apply, &key, &record);
    else if (k->flags & MACHINE_KEY_DELETE)
        group_delete(apply, &key);
}

/* Ends what the transaction has here; `writes`: its own, as row T has them. */
static void release(struct machine *m, struct group_apply *apply, const struct machine_txn *t,
                    struct slice row, bool writes)
{
    struct history_writer flushed = history_writer(m->shard, apply);
    struct machine_gate gate;
    struct reader r;
    uint32_t count;
    uint8_t bytes[TXN_NAME_BYTES], name[MACHINE_LOCK_NAME_BYTES];
    CHECK(row_open(row, &r, &count)); /* written here */
    machine_gate_get(apply, &gate);
    for (uint32_t n = 0; n < count; n++) {
        struct lock_key k;
        CHECK(step_next_row_key(&r, &k));
        if (writes)
            write_key(m, &flushed, &gate, &k);
        if (step_is_node(&k))
            continue;
        struct key key = step_row_key(m, apply->group, &k);
        struct key lock = machine_lock_key(apply->group, &key, name);
        if (!PLANTED(txn_lock_not_taken))
            group_delete(apply, &lock);
    }
    history_writer_end(&flushed);
    struct key key = txn_key(apply->group, MACHINE_ROW_TXN, t, bytes);
    group_delete(apply, &key);
    machine_gate_count(apply, -1, 0);
}

static void decide(struct group_apply *apply, const struct step *s, bool commits)
{
    BUFFER_AUTO struct buffer row = {0};
    uint8_t bytes[TXN_NAME_BYTES];
    struct key key = txn_key(apply->group, MACHINE_ROW_DECISION, &s->txn, bytes);
    uint64_t end_ms = hlc_wall_ms(s->txn.stamp) + 2 * MACHINE_TXN_LIFE_MS;
    buffer_append_u8(&row, commits);
    buffer_append_u64(&row, s->time);
    buffer_append_u16(&row, (uint16_t)(s->partitions.len / 2));
    buffer_append_slice(&row, s->partitions);
    if (commits)
        machine_gate_count(apply, 0, 1);
    else if (end_ms <= apply->now_ms)
        return;
    group_put(apply, &key, buffer_slice(&row), commits ? 0 : end_ms);
}

static bool row_commits(const struct record *row)
{
    return row->value.len > 0 && row->value.data[0] != 0;
}

static void apply_commit(struct machine *m, struct group_apply *apply,
                         const struct machine_opened *o, const struct step *s, struct buffer *out)
{
    struct record row;
    if (row_get(apply, MACHINE_ROW_DECISION, &s->txn, &row) == 0) {
        buffer_append_u8(out, row_commits(&row) ? MACHINE_DONE : MACHINE_GONE);
        return;
    }
    const struct machine_request *q = &o->request;
    if (q->number > 0) {
        BUFFER_AUTO struct buffer said = {0};
        enum machine_verdict verdict = machine_request_judge(apply, q, q->hash, &said);
        if (verdict == MACHINE_TWICE)
            buffer_append_u8(out, MACHINE_SAID);
        buffer_append_slice(out, buffer_slice(&said));
        if (verdict != MACHINE_FRESH)
            return;
    }
    if (too_late(apply, &s->txn) || row_get(apply, MACHINE_ROW_TXN, &s->txn, &row) != 0) {
        buffer_append_u8(out, MACHINE_GONE);
        return;
    }
    struct history_writer flushed = history_writer(m->shard, apply);
    struct reader keys = s->rest;
    struct machine_gate gate;
    machine_gate_get(apply, &gate);
    step_skip_conditions(o, &keys);
    for (uint32_t n = 0; n < o->commands; n++) {
        struct lock_key k;
        CHECK(step_next_key(&keys, o, &k));
        write_key(m, &flushed, &gate, &k);
    }
    history_writer_end(&flushed);
    release(m, apply, &s->txn, row.value, o->commands == 0);
    decide(apply, s, true);
    if (q->number > 0)
        machine_request_keep(apply, q, q->hash, q->result, q->result_long);
    buffer_append_u8(out, MACHINE_DONE);
}

static void apply_push(struct machine *m, struct group_apply *apply, const struct step *s,
                       struct buffer *out)
{
    struct record row;
    bool decided = row_get(apply, MACHINE_ROW_DECISION, &s->txn, &row) == 0;
    bool commits = decided && row_commits(&row) && !PLANTED(txn_push_aborts);
    if (!decided) {
        if (row_get(apply, MACHINE_ROW_TXN, &s->txn, &row) == 0)
            release(m, apply, &s->txn, row.value, false);
        decide(apply, s, false);
    }
    buffer_append_u8(out, MACHINE_DONE);
    buffer_append_u8(out, commits);
}

static void apply_resolve(struct machine *m, struct group_apply *apply, const struct step *s,
                          struct buffer *out)
{
    struct record row;
    bool held = row_get(apply, MACHINE_ROW_TXN, &s->txn, &row) == 0;
    if (held)
        release(m, apply, &s->txn, row.value, (s->flags & MACHINE_TXN_COMMITS) != 0);
    buffer_append_u8(out, MACHINE_DONE);
    buffer_append_u8(out, held);
}

static void apply_forget(struct group_apply *apply, const struct step *s, struct buffer *out)
{
    uint8_t bytes[TXN_NAME_BYTES];
    struct record row;
    buffer_append_u8(out, MACHINE_DONE);
    if (row_get(apply, MACHINE_ROW_DECISION, &s->txn, &row) != 0 || !row_commits(&row))
        return;
    struct key key = txn_key(apply->group, MACHINE_ROW_DECISION, &s->txn, bytes);
    group_delete(apply, &key);
    machine_gate_count(apply, 0, -1);
}

void machine_lock_apply(struct machine *m, struct group_apply *apply,
                        const struct machine_opened *o, struct buffer *out)
{
    struct step s;
    struct record row;
    if (!step_open(o, &s) || !step_sound(m, apply->group, o, &s)) {
        machine_result_bad(out);
        return;
    }
    struct reader keys = s.rest;
    switch ((enum machine_op)o->op) {
    case MACHINE_LOCK:
    case MACHINE_LOCK_MORE:
        apply_lock(m, apply, o, &s, out);
        return;
    case MACHINE_INTENT:
        step_skip_conditions(o, &keys);
        if (row_get(apply, MACHINE_ROW_TXN, &s.txn, &row) == 0) {
            txn_row_put(apply, o, &s, slice_make(NULL, 0), keys);
            buffer_append_u8(out, MACHINE_DONE);
        } else {
            buffer_append_u8(out, MACHINE_GONE);
        }
        return;
    case MACHINE_COMMIT:
        apply_commit(m, apply, o, &s, out);
        return;
    case MACHINE_PUSH:
        apply_push(m, apply, &s, out);
        return;
    case MACHINE_RESOLVE:
        apply_resolve(m, apply, &s, out);
        return;
    default:
        apply_forget(apply, &s, out);
        return;
    }
}

/* --- rows, for those who look after them --- */

void machine_row_range(uint16_t partition, enum machine_row_kind kind, uint8_t start[3],
                       uint8_t end[3])
{
    bytes_put_be16(start, partition);
    bytes_put_be16(end, partition);
    start[2] = (uint8_t)kind;
    end[2] = (uint8_t)(kind + 1);
}

bool machine_row_txn(struct slice key, struct slice value, struct machine_txn *ret_txn)
{
    if (key.len != TXN_NAME_BYTES || value.len < 2)
        return false;
    *ret_txn = (struct machine_txn){
        .node = bytes_get_u64(key.data + 3),
        .stamp = bytes_get_u64(key.data + 11),
        .shard = bytes_get_u16(key.data + 19),
        .home =
            key.data[2] == MACHINE_ROW_TXN ? bytes_get_u16(value.data) : bytes_get_be16(key.data),
    };
    return true;
}

bool machine_row_decision(struct slice value, uint64_t *ret_time, struct slice *ret_partitions)
{
    struct reader r = {.left = value};
    bool commits = reader_u8(&r) != 0;
    *ret_time = reader_u64(&r);
    reader_u16(&r);
    *ret_partitions = slice_make(r.left.data, r.left.len - r.left.len % 2);
    return commits && !r.failed;
}

bool machine_row_writes(struct slice value,
                        void (*write)(void *ctx, const struct machine_row_write *w), void *ctx)
{
    struct reader r;
    uint32_t count;
    struct lock_key k;
    if (!row_open(value, &r, &count))
        return false;
    for (; count > 0; count--) {
        if (!step_next_row_key(&r, &k))
            return false;
        const struct machine_row_write w = {
            .incarnation = k.incarnation,
            .deletes = !(k.flags & MACHINE_KEY_PUT),
            .typed = (k.flags & MACHINE_KEY_TYPED) != 0,
            .node = step_is_node(&k),
            .key = k.key,
            .value = k.value,
            .expire_ms = k.expire_ms,
        };
        if (k.flags & (MACHINE_KEY_PUT | MACHINE_KEY_DELETE))
            write(ctx, &w);
    }
    return true;
}
