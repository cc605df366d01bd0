#include "call/history_notes.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "call/call.h"
#include "store/cold_keys.h"
#include "store/engine_tally.h"
#include "store/overlay.h"

#define KEY_LOG_BYTES (3 * SHARD_WRITE_BYTES) /* log overhead of one key's history rows */

/* Each record in `keys` holds the key's state before the command: a tombstone, or its expiry. The
 * record's `actor` is reused for the history's id, and `counter` for the retention. */
struct notes {
    struct shard_notes base;
    struct overlay *keys;
    uint64_t log_bytes; /* upper bound on the log size of the history rows, without values */
};

static struct notes *notes_of(const struct shard *s)
{
    return container_of(s->notes, struct notes, base);
}

static void notes_free(struct shard_notes *base)
{
    struct notes *n = container_of(base, struct notes, base);
    overlay_free(n->keys);
    free(n);
}

static void commit_alone(struct shard *s)
{
    history_commit(s, NULL, HISTORY_VALUES_BYTES);
}

void history_note(struct shard *s, struct group_apply *apply, const struct history *h,
                  const struct key *key)
{
    if (unlikely(s->notes == NULL)) {
        struct notes *fresh = mem_alloc(sizeof(*fresh));
        *fresh = (struct notes){.base = {.commit = commit_alone, .free = notes_free},
                                .keys = overlay_create()};
        s->notes = &fresh->base;
    }
    const struct history_writer w = history_writer(s, apply);
    struct notes *n = notes_of(s);
    struct record old;
    if (overlay_get(n->keys, key, &old))
        return;
    const struct key header = key_for_header(key);
    int st = history_get(&w, &header, &old); /* an unreadable key counts as existing */
    const struct record note = {.actor = h->id,
                                .counter = h->seconds,
                                .expire_ms = st == 0 ? record_expiry(&old) : 0,
                                .flags = st == ST_NOTFOUND ? RECORD_TOMBSTONE : 0};
    overlay_put(n->keys, key, &note);
    n->log_bytes += 2 * key->bytes.len + KEY_LOG_BYTES;
    n->base.pending = true;
}

void history_commit(struct shard *s, struct group_apply *apply, uint64_t values_bytes)
{
    if (s->notes == NULL || !s->notes->pending)
        return;
    struct history_writer w = history_writer(s, apply);
    struct notes *n = notes_of(s);
    struct history_change c;
    struct record note;
    bool fits = apply != NULL || n->log_bytes + HISTORY_VALUES_BYTES <= SHARD_EVENTS_BYTES_MAX;
    w.values_left = values_bytes < w.values_left ? values_bytes : w.values_left;
    for (size_t at = 0; overlay_next(n->keys, &at, &c.key, &note);) {
        const struct history h = {.id = (uint32_t)note.actor, .seconds = (uint32_t)note.counter};
        struct engine *e = node_shard(s->node, node_shard_index(s->node, c.key.partition))->engine;
        c.existed = !(note.flags & RECORD_TOMBSTONE);
        c.old_expire_ms = note.expire_ms;
        int st = engine_peek(e, &c.key, &c.record);
        CHECK(st != ST_COLD); /* the key was written in this turn */
        if (st != 0)
            c.record = (struct record){.flags = RECORD_TOMBSTONE};
        if (fits)
            history_change_add(&w, &h, &c);
        else
            history_break(&w, &h, &c.key);
    }
    history_writer_end(&w);
    overlay_clear(n->keys);
    n->log_bytes = 0;
    n->base.pending = false;
}

/* --- on a standalone node --- */

/* Returns the history of the key's keyspace, with id 0 if there is none. */
static struct history history_of_key(const struct shard *s, const struct key *key)
{
    const struct node_keyspaces *map = &s->node->keyspaces;
    for (uint64_t left = map->histories; left != 0; left &= left - 1) {
        unsigned db = (unsigned)__builtin_ctzll(left);
        if (map->id[db] == key->keyspace)
            return (struct history){.id = map->history[db], .seconds = map->history_seconds[db]};
    }
    return (struct history){0};
}

void history_write_alone(struct shard *s, const struct key *key, const struct record *record)
{
    const struct history h = history_of_key(s, key);
    bool atomic = h.id != 0 && !PLANTED(history_event_own_record);
    if (h.id != 0)
        history_note(s, NULL, &h, key);
    if (atomic)
        shard_atomic_begin(s);
    if (record_live(record, s->now_ms))
        shard_write(s, key, record);
    else
        shard_delete(s, key);
    if (atomic)
        shard_atomic_end(s);
    else if (PLANTED(history_event_own_record))
        commit_alone(s);
}

bool history_covers(const struct shard *s, const struct key *key)
{
    return history_of_key(s, key).id != 0;
}

bool history_resident(struct call *c, const struct key *key)
{
    const struct history h = history_of_key(c->shard, key);
    struct engine *e = node_shard(c->node, node_shard_index(c->node, key->partition))->engine;
    if (c->cold == NULL || (h.id == 0 && !engine_weighs(e, key->keyspace)))
        return true;
    uint8_t name[HISTORY_NAME_BYTES];
    struct key rows[2] = {call_key_needed(c, key)};
    size_t count = 1;
    if (h.id != 0)
        rows[count++] = history_head_key(c->shard, h.id, key->partition, name);
    bool resident = true;
    for (size_t i = 0; i < count; i++) {
        struct record record;
        if (engine_look(e, &rows[i], &record) != ST_COLD)
            continue;
        c->found_more |= cold_keys_add(c->cold, &rows[i]);
        resident = false;
    }
    return resident;
}
