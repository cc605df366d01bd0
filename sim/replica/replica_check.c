/* CHECKS, by failure name:
 *
 *   dot      one dot names two different records
 *   order    of two writes to a key at one replica, the earlier one wins
 *   has      fewer replicas have a write than its reply says
 *   missed   INCR or EXPIRE at QUORUM treats a promised value as absent
 *   later    of two sequential writes acknowledged at QUORUM, the earlier one wins
 *   read     a read at QUORUM misses a promised write
 *   session  a read misses a write that its client has seen before
 *   early    a replica shows a write that is not durable yet
 *   refused  a write was refused, but took effect
 *   synced   with fsync always, a power cut lost a write that was acknowledged or shown
 *   floor    the floor for purging tombstones has passed a write that only some owners have
 *   below    a replica first receives a write that is already below its floor
 *   seen     a replica counts a write as seen, but holds neither it nor one that supersedes it
 *   lost     at the end a promised write is missing, or a deleted value is back
 *   twice    a counter exceeds the sum of its increments */
#include "sim/replica/replica_check.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

#define DELETED   UINT64_MAX /* `content` of a base that is a deletion */
#define KNOWN_MIN 1024u      /* initial size of the hash table; a power of two */

enum part { PART_BASE = 1, PART_SUM, PART_EXPIRY, PART_WRITE };

struct known { /* a part of a record, as it was first seen */
    uint64_t actor, counter, stamp;
    uint64_t content;
    uint32_t key;
    uint32_t part; /* enum part; 0: free slot */
};

struct ended {
    struct meaning_dot by; /* records of earlier bases are not promised any more */
    bool lost;             /* a power cut has ended all promises of the key */
};

struct deletion { /* ends the promises older than `by` when the floor reaches `at` */
    uint64_t at;
    struct meaning_dot by;
};

struct written {
    unsigned key;
    const struct meaning *record;
};

struct replica_check {
    struct world *world;
    struct arena *arena;
    bool always;
    uint64_t floor;
    const struct meaning *promised[CHECK_KEYS_MAX];
    struct ended *ended[CHECK_KEYS_MAX];
    unsigned ended_count[CHECK_KEYS_MAX];
    struct deletion *deletes[CHECK_KEYS_MAX]; /* those that the floor has not reached yet */
    unsigned deletes_count[CHECK_KEYS_MAX];
    struct known *known;
    unsigned known_count, known_mask;
    struct written *writes;
    unsigned writes_count;
};

struct replica_check *check_new(struct world *w, struct arena *a, bool always)
{
    struct replica_check *c = mem_zalloc(sizeof(*c));
    c->world = w;
    c->arena = a;
    c->always = always;
    c->known_mask = KNOWN_MIN - 1;
    c->known = mem_zalloc(KNOWN_MIN * sizeof(*c->known));
    return c;
}

void check_free(struct replica_check *c)
{
    for (unsigned k = 0; k < CHECK_KEYS_MAX; k++) {
        free(c->ended[k]);
        free(c->deletes[k]);
    }
    free(c->known);
    free(c->writes);
    free(c);
}

/* Appends to an array that grows by doubling. */
#define PUSH(array, count, value)                                                                \
    do {                                                                                         \
        if (((count) & ((count)-1)) == 0)                                                        \
            (array) = mem_realloc((array), ((count) == 0 ? 1 : 2 * (count)) * sizeof(*(array))); \
        (array)[(count)++] = (value);                                                            \
    } while (0)

/* --- what is promised --- */

/* Returns true if `e` ends the promise of `m`. A record based on a deletion below the floor counts
 * as having no base, so the expiry of a record without a base ends it, too. */
static bool ends(const struct replica_check *c, const struct ended *e, const struct meaning *m)
{
    bool on_nothing = m->deleted && m->base.stamp <= c->floor;
    return meaning_compare(&m->base, &e->by) < 0 || (on_nothing && e->by.stamp == 0);
}

/* Returns what is still promised of `m`, or NULL. Applies ended[key] from index `since` on. */
static const struct meaning *alive(const struct replica_check *c, unsigned key,
                                   const struct meaning *m, unsigned since)
{
    for (unsigned i = since; m != NULL && i < c->ended_count[key]; i++) {
        const struct ended *e = &c->ended[key][i];
        if (e->lost || ends(c, e, m))
            return NULL;
    }
    return meaning_settle(c->arena, m, c->floor);
}

static bool covers(const struct replica_check *c, unsigned key, const struct meaning *m,
                   struct check_mark mark)
{
    const struct meaning *wanted = alive(c, key, mark.promised, mark.ended);
    return wanted == NULL || meaning_covers(c->arena, m, wanted, c->floor);
}

struct check_mark check_mark(const struct replica_check *c, unsigned key)
{
    return (struct check_mark){.promised = c->promised[key], .ended = c->ended_count[key]};
}

static void promise(struct replica_check *c, unsigned key, const struct meaning *m)
{
    c->promised[key] = meaning_merge(c->arena, c->promised[key], m, c->floor);
}

static void fail(struct replica_check *c, const char *check, unsigned key, const char *what,
                 const struct meaning *is, const struct meaning *wanted)
{
    BUFFER_AUTO struct buffer text = {0};
    meaning_print(&text, is);
    buffer_append_str(&text, ", promised ");
    meaning_print(&text, wanted);
    world_fail(c->world, check, "%s, key %u: %.*s", what, key, (int)text.len,
               (const char *)text.data);
}

/* --- dots --- */

static struct known *find(const struct replica_check *c, const struct known *k)
{
    uint64_t hash = (k->actor * 31 + k->counter) * UINT64_C(0x9e3779b97f4a7c15) + k->part;
    unsigned at = (unsigned)(hash >> 32) & c->known_mask;
    while (c->known[at].part != 0 &&
           (c->known[at].actor != k->actor || c->known[at].counter != k->counter ||
            c->known[at].part != k->part))
        at = (at + 1) & c->known_mask;
    return &c->known[at];
}

static void grow(struct replica_check *c)
{
    struct known *old = c->known;
    unsigned slots = c->known_mask + 1;
    c->known_mask = 2 * slots - 1;
    c->known = mem_zalloc(2 * slots * sizeof(*c->known));
    for (unsigned i = 0; i < slots; i++) {
        if (old[i].part != 0)
            *find(c, &old[i]) = old[i];
    }
    free(old);
}

/* Returns true if the part is new. Fails the run if its dot already names different content. */
static bool first_seen(struct replica_check *c, unsigned key, enum part part, uint64_t actor,
                       uint64_t counter, uint64_t stamp, uint64_t content)
{
    struct known k = {.actor = actor, .counter = counter, .stamp = stamp, .part = part, .key = key};
    struct known *slot = find(c, &k);
    k.content = content;
    if (slot->part == PART_BASE && stamp > slot->stamp && content == DELETED)
        return false; /* an expired record becomes a DEL with the same dot */
    if (slot->part != 0) {
        if (slot->key != key || slot->content != content || slot->stamp != stamp)
            world_fail(c->world, "dot", "%" PRIu64 ".%" PRIu64 " names two records", actor,
                       counter);
        return false;
    }
    *slot = k;
    if (2 * ++c->known_count > c->known_mask)
        grow(c);
    return true;
}

/* Values of one writer to a key only grow (sim/replica/replica_clients.c). */
static void check_order(struct replica_check *c, unsigned key, const struct meaning *m)
{
    for (unsigned i = c->writes_count; i-- > 0;) {
        const struct meaning *before = c->writes[i].record;
        if (c->writes[i].key != key || before->base.actor != m->base.actor || before->deleted)
            continue;
        if (before->number / CHECK_SET_MIN > m->number / CHECK_SET_MIN)
            fail(c, "order", key, "a later write is overtaken", m, before);
        return;
    }
}

/* Records a pending deletion if the record is a delete, is based on one, or will expire. */
static void note_deletion(struct replica_check *c, unsigned key, const struct meaning *m)
{
    struct deletion d = {.at = m->base.stamp, .by = m->base};
    if (m->deleted && d.at > c->floor)
        PUSH(c->deletes[key], c->deletes_count[key], d);
    if (m->expire_ms == 0)
        return;
    d.at = meaning_over(m);
    d.by.counter++; /* so that the expiring record's own promise ends, too */
    PUSH(c->deletes[key], c->deletes_count[key], d);
}

void check_record(struct replica_check *c, unsigned key, const struct meaning *m)
{
    bool own_base = meaning_compare(&m->base, &m->last) == 0;
    int64_t base = m->number;
    for (unsigned i = 0; i < m->count; i++) {
        const struct meaning_sum *s = &m->sums[i];
        first_seen(c, key, PART_SUM, s->actor, s->counter, 0, (uint64_t)s->sum);
        base -= s->sum;
    }
    if (m->expires)
        first_seen(c, key, PART_EXPIRY, m->expiry.actor, m->expiry.counter, m->expiry.stamp,
                   m->expire_ms);
    if (m->base.counter != 0)
        first_seen(c, key, PART_BASE, m->base.actor, m->base.counter, m->base.stamp,
                   m->deleted ? DELETED : (uint64_t)base);
    if (!first_seen(c, key, PART_WRITE, m->last.actor, m->last.counter, m->last.stamp, 0))
        return;
    note_deletion(c, key, m);
    if (own_base && !m->deleted && m->number >= CHECK_SET_MIN)
        check_order(c, key, m);
    struct written w = {.key = key, .record = m};
    PUSH(c->writes, c->writes_count, w);
}

/* Returns true if a deletion below the floor has superseded the record. */
static bool purged(const struct replica_check *c, unsigned key, const struct meaning *m)
{
    for (unsigned i = 0; i < c->ended_count[key]; i++) {
        const struct ended *e = &c->ended[key][i];
        if (!e->lost && ends(c, e, m))
            return true;
    }
    return false;
}

void check_seen(struct replica_check *c, unsigned replica, const struct dots *seen,
                const struct meaning *const *rows, unsigned keys)
{
    for (unsigned i = 0; i < c->writes_count; i++) {
        const struct written *w = &c->writes[i];
        struct dot dot = {w->record->last.actor, w->record->last.counter};
        if (w->key >= keys || !dots_has(seen, dot))
            continue;
        if (!purged(c, w->key, w->record) &&
            !meaning_covers(c->arena, rows[w->key], w->record, c->floor)) {
            world_note(c->world, replica, "the write with too much in `seen`:");
            fail(c, "seen", w->key, "seen, but neither held nor beaten", rows[w->key], w->record);
        }
    }
}

/* --- answers --- */

void check_wrote(struct replica_check *c, const struct check_answer *a)
{
    struct check_mark now = {.promised = a->record, .ended = c->ended_count[a->key]};
    unsigned has = 0;
    if (alive(c, a->key, a->record, a->mark.ended) == NULL)
        return; /* while the write was in flight, a deletion superseded it and was purged */
    for (unsigned i = 0; i < a->count; i++)
        has += !a->sure[i] || covers(c, a->key, a->rows[i], now);
    if (has < a->has) {
        fail(c, "has", a->key, "fewer replicas have a write than its answer says", a->record,
             a->record);
        return;
    }
    if (!a->quorum)
        return;
    const struct meaning *before = alive(c, a->key, a->mark.promised, a->mark.ended);
    const struct meaning *m = meaning_settle(c->arena, a->record, c->floor);
    if (before != NULL && m != NULL && meaning_compare(&m->base, &before->base) < 0)
        fail(c, "later", a->key, "an earlier write wins", m, before);
    promise(c, a->key, a->record);
}

void check_built(struct replica_check *c, unsigned key, const struct meaning *m,
                 struct check_mark mark, uint64_t now_ms)
{
    const struct meaning *before = alive(c, key, mark.promised, mark.ended);
    if (before == NULL || (before->deleted && before->count == 0) ||
        (before->expire_ms != 0 && before->expire_ms <= now_ms) ||
        (m != NULL && meaning_compare(&m->base, &m->last) == 0))
        return; /* in the last case the command was batched with a SET or DEL */
    for (unsigned i = 0; i < c->writes_count; i++) {
        const struct meaning *other = c->writes[i].record;
        int order = meaning_compare(&other->base, &before->base);
        bool over = other->expire_ms != 0 && other->expire_ms <= now_ms;
        if (c->writes[i].key == key && other != m && (order > 0 || (order == 0 && over)))
            return; /* the value may have been deleted, replaced or expired meanwhile */
    }
    if (m == NULL || meaning_compare(&m->base, &before->base) != 0)
        fail(c, "missed", key, "a live value is taken for gone", m, before);
}

void check_shown(struct replica_check *c, unsigned key, const struct meaning *m,
                 struct check_mark mark)
{
    if (!covers(c, key, m, mark))
        fail(c, "read", key, "a read shows less than was promised", m, mark.promised);
    if (m != NULL && alive(c, key, m, mark.ended) != NULL)
        promise(c, key, m);
}

void check_saw(const struct replica_check *c, unsigned key, const struct meaning *m,
               struct check_mark *saw)
{
    const struct meaning *before = alive(c, key, saw->promised, saw->ended);
    saw->promised = meaning_merge(c->arena, before, m, c->floor);
    saw->ended = c->ended_count[key];
}

void check_session(struct replica_check *c, unsigned key, const struct meaning *m,
                   struct check_mark saw)
{
    if (!covers(c, key, m, saw))
        fail(c, "session", key, "a read shows less than its client was shown", m, saw.promised);
}

void check_held(struct replica_check *c, unsigned key, const struct meaning *m,
                const struct meaning *row)
{
    if (!meaning_covers(c->arena, row, m, c->floor))
        fail(c, "early", key, "shown before it is durable", row, m);
}

void check_refused(struct replica_check *c, unsigned key, int64_t value)
{
    for (unsigned i = 0; i < c->writes_count; i++) {
        const struct meaning *m = c->writes[i].record;
        if (c->writes[i].key == key && !m->deleted &&
            m->number / CHECK_SET_MIN * CHECK_SET_MIN == value)
            fail(c, "refused", key, "refused, and written all the same", m, NULL);
    }
}

/* --- what ends promises --- */

static void end_promises(struct replica_check *c, unsigned key, struct ended by)
{
    unsigned since = c->ended_count[key];
    PUSH(c->ended[key], c->ended_count[key], by);
    c->promised[key] = alive(c, key, c->promised[key], since);
}

void check_power_cut(struct replica_check *c, unsigned key, const struct meaning *left)
{
    if (covers(c, key, left, check_mark(c, key)))
        return;
    if (c->always)
        fail(c, "synced", key, "a power cut lost what was synced", left, c->promised[key]);
    world_mark(c->world, "lost_by_power_cut");
    end_promises(c, key, (struct ended){.lost = true});
}

void check_floor(struct replica_check *c, uint64_t floor)
{
    if (floor <= c->floor)
        return;
    c->floor = floor;
    for (unsigned key = 0; key < CHECK_KEYS_MAX; key++) {
        unsigned left = 0;
        for (unsigned i = 0; i < c->deletes_count[key]; i++) {
            struct deletion d = c->deletes[key][i];
            if (d.at <= floor)
                end_promises(c, key, (struct ended){.by = d.by});
            else
                c->deletes[key][left++] = d;
        }
        c->deletes_count[key] = left;
        c->promised[key] = meaning_settle(c->arena, c->promised[key], floor);
    }
}

/* A write that no owner has seen was lost with its coordinator, and is ignored. */
void check_below(struct replica_check *c, const struct dots *const *seen, unsigned owners)
{
    for (unsigned i = 0; i < c->writes_count; i++) {
        const struct meaning *m = c->writes[i].record;
        struct dot dot = {m->last.actor, m->last.counter};
        unsigned has = 0;
        for (unsigned o = 0; o < owners && m->last.stamp <= c->floor; o++)
            has += dots_has(seen[o], dot);
        if (has > 0 && has < owners)
            fail(c, "floor", c->writes[i].key, "an owner lacks what is below the floor", m, m);
    }
}

void check_new_to(struct replica_check *c, unsigned replica, const struct meaning *m,
                  uint64_t floor)
{
    if (m->last.stamp <= floor)
        world_fail(c->world, "below",
                   "replica %u hears of %" PRIu64 ".%" PRIu64 " first when it is below its floor",
                   replica, m->last.actor, m->last.counter);
}

void check_end(struct replica_check *c, unsigned key, const struct meaning *m, int64_t added)
{
    int64_t sums = 0;
    if (!covers(c, key, m, check_mark(c, key)))
        fail(c, "lost", key, "lost, or back from the dead", m, c->promised[key]);
    for (unsigned i = 0; m != NULL && i < m->count; i++)
        sums += m->sums[i].sum;
    if (sums > added)
        world_fail(c->world, "twice", "key %u has %" PRId64 " of %" PRId64 " added", key, sums,
                   added);
}
