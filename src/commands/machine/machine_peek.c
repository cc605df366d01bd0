#include "machine/machine_peek.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "machine/machine_step.h"
#include "store/engine_tally.h"
#include "types/head.h"

#define SLOTS           16384
#define SHORT_BYTES_MAX (1u << 20)

/* Puts are numbered. A number that has wrapped around can only look too recent. */
struct machine_puts {
    struct shard_watcher watcher;
    uint64_t salt; /* tells this table from those of other nodes and earlier runs */
    uint32_t count;
    struct put_slot {
        uint32_t tag, last; /* the last put: the high half of its key's hash, and its number */
        uint32_t other;     /* the number of the last put with another tag */
    } slots[SLOTS];
};

static void on_put(struct shard_watcher *watcher, const struct key *key)
{
    struct machine_puts *p = container_of(watcher, struct machine_puts, watcher);
    struct put_slot *slot = &p->slots[key->hash % SLOTS];
    if (key->keyspace >= ROW_KEYSPACE_OWN_FIRST || PLANTED(atomic_puts_uncounted))
        return;
    if (slot->tag != key->hash >> 32)
        slot->other = slot->last;
    slot->tag = (uint32_t)(key->hash >> 32);
    slot->last = ++p->count;
}

static bool may_be_put_since(const struct machine_puts *p, const struct key *key, uint32_t count)
{
    const struct put_slot *slot = &p->slots[key->hash % SLOTS];
    uint32_t last = slot->tag == key->hash >> 32 ? slot->last : slot->other;
    return p->count - last < p->count - count;
}

void machine_peek_free(struct machine *m)
{
    if (m->puts != NULL)
        shard_unwatch(m->shard, &m->puts->watcher);
    free(m->puts);
}

/* A snapshot brings rows without puts, but never within a term that this replica leads. */
static uint64_t absent_version(struct machine *m, const struct group_status *status,
                               const struct key *key, uint32_t since)
{
    if (m->puts == NULL) {
        m->puts = mem_zalloc(sizeof(*m->puts));
        m->puts->watcher.put = on_put;
        m->puts->salt = m->shard->env->ops->random(m->shard->env);
        shard_watch(m->shard, &m->puts->watcher);
    }
    const uint64_t words[] = {status->id, status->raft.term, may_be_put_since(m->puts, key, since)};
    return hash_bytes(m->puts->salt, words, sizeof(words));
}

/* A cold lock counts as free, and is added to m->cold. */
static bool is_locked(struct machine *m, struct group *g, const struct key *key,
                      struct buffer *holder)
{
    uint8_t bytes[MACHINE_LOCK_NAME_BYTES];
    struct key lock = machine_lock_key(g, key, bytes);
    struct record row;
    int st = group_look(g, &lock, &row);
    if (st == ST_COLD)
        cold_keys_add(&m->cold, &lock);
    else if (st == 0)
        buffer_append_slice(holder, row.value);
    return st == 0;
}

enum machine_outcome machine_peek(struct machine *m, struct group *g,
                                  const struct machine_opened *o, struct buffer *locked,
                                  struct buffer *out)
{
    struct group_status status;
    struct machine_gate gate;
    struct step s;
    if (!step_open(o, &s) || !step_sound(m, g, o, &s) || o->conditions != 0)
        return MACHINE_BAD;
    if (machine_gate_look(g, &gate) != 0)
        return MACHINE_COLD;
    group_status(g, &status);
    uint64_t version = 0;
    uint32_t count = m->puts != NULL ? m->puts->count : 0;
    size_t version_at = out->len;
    buffer_append_u64(out, 0);
    buffer_append_u32(out, count);
    buffer_append_u64(out, status.applied_stamp);
    for (uint32_t n = 0; n < o->commands; n++) {
        struct lock_key k;
        struct record record;
        CHECK(step_next_key(&s.rest, o, &k)); /* step_sound() has seen it */
        if (step_is_node(&k))
            return MACHINE_BAD;
        struct key key = step_row_key(m, g, &k);
        if (gate.txns > 0 && !PLANTED(atomic_locks_ignored) && is_locked(m, g, &key, locked))
            return MACHINE_LOCKED;
        bool wanted = (k.flags & MACHINE_KEY_WANTED) != 0;
        int st = wanted ? group_look_read(g, &key, &record) : group_look(g, &key, &record);
        if (st == ST_AGAIN || (st == 0 && !record_live(&record, group_now_ms(g))))
            return MACHINE_LATE;
        if (st == 0 && record_typed(&record) && head_has_expired(record.value, group_now_ms(g)) &&
            !head_has_expired(record.value, hlc_wall_ms(status.applied_stamp)))
            return MACHINE_LATE;
        if (st == 0 && wanted)
            engine_note_use(m->shard->engine, &key);
        if (st == ST_COLD)
            cold_keys_add(&m->cold, &key);
        if (m->cold.count > 0)
            continue;
        uint32_t since = wanted ? count : (uint32_t)s.time;
        uint8_t word[8];
        bytes_put_u64(word, st == 0 ? record.stamp : absent_version(m, &status, &key, since));
        version = hash_bytes(version, word, sizeof(word));
        if (wanted && st == 0 && (s.flags & MACHINE_TXN_SHORT) && !(k.flags & MACHINE_KEY_BARE) &&
            out->len - version_at + record.value.len > SHORT_BYTES_MAX)
            return MACHINE_BAD;
        if (wanted)
            step_write_record(out, &k, st == 0 ? &record : NULL);
    }
    bytes_put_u64(out->data + version_at, version);
    return m->cold.count > 0 ? MACHINE_COLD : MACHINE_DONE;
}
