/* Implements struct replica_ops (replica/replica.h) on a shard. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/status.h"
#include "group/quorum_private.h"
#include "node/config.h"
#include "node/shares.h"
#include "replica/siblings.h"

#define LINK_PART      32 /* of the machine */
#define PAGE_BYTES_MIN (16u << 10)

/* A pending read of a row from disk. */
struct fetch {
    struct cold_rows rows;
    struct quorum *q;
    struct list_node link; /* in quorums.fetched, if the row was in memory after all */
    struct replica_fetch *fetch;
};

/* --- rows --- */

struct key quorum_key(const struct quorum *q, const struct key *key)
{
    struct key k = *key;
    k.partition = (uint16_t)q->place;
    if (k.hash == 0)
        k.hash = key_hash(quorum_shard(q)->node->hash_seed, k.keyspace, k.bytes);
    return k;
}

static int on_get(void *ctx, const struct key *key, enum replica_access how,
                  struct record *ret_record)
{
    struct quorum *q = ctx;
    struct key k = quorum_key(q, key);
    struct engine *e = quorum_shard(q)->engine;
    if (how == REPLICA_PEEKS)
        return engine_peek(e, &k, ret_record);
    return how == REPLICA_READS ? engine_get(e, &k, ret_record) : engine_look(e, &k, ret_record);
}

/* Returns the highest stamp that a correct clock can have issued by now. A higher one comes from a
 * wrong clock, and its record may be of any age. So a flush deletes that record if the node learns
 * of the flush before the flush's stamp has passed. */
static uint64_t given_by_now(const struct quorum *q)
{
    const struct node *node = quorum_shard(q)->node;
    const struct settings *settings = __atomic_load_n(&node->settings, __ATOMIC_ACQUIRE);
    uint64_t now_ms = groups_stamp_ms(q->of);
    return now_ms == 0 ? UINT64_MAX : hlc_stamp(now_ms + (uint64_t)settings->max_clock_skew, 0);
}

/* Returns the latest flush that a record with this stamp survives. */
static uint32_t outlived_by(const struct quorum *q, uint64_t stamp)
{
    uint64_t given = given_by_now(q);
    return q->of->options.of->flushed(quorum_shard(q), q->place, stamp < given ? stamp : given);
}

/* Checks whether local records survive a newly learned flush. It runs before any further put, so a
 * node that learns of the flush in time needs no scan. Neither does a node that was down, unless
 * another keyspace of the layer is written meanwhile. */
static void flushes_look(struct quorum *q)
{
    const struct groups_cluster *of = q->of->options.of;
    const struct shard *s = quorum_shard(q);
    if (of == NULL || of->spaces == NULL)
        return;
    uint32_t spaces = of->spaces(s);
    if (likely(spaces == q->spaces))
        return;
    q->spaces = spaces;
    q->moved.gone = 0;
    q->flushed = of->flushed(s, q->place, UINT64_MAX);
    q->outlived = outlived_by(q, q->highest);
    /* Records that arrived before their incarnation was known only have to move for a later
     * flush. */
    uint32_t later = outlived_by(q, q->ahead.highest);
    if (later > q->ahead.first && later > q->outlived)
        q->outlived = later;
    q->highest = q->ahead.highest > q->highest ? q->ahead.highest : q->highest;
    q->ahead.highest = 0;
    q->ahead.first = UINT32_MAX;
}

static void highest_note(struct quorum *q, uint32_t keyspace, uint64_t stamp)
{
    if (keyspace >= ROW_KEYSPACE_OWN_FIRST)
        return;
    bool ahead = keyspace > q->spaces;
    uint64_t *highest = ahead ? &q->ahead.highest : &q->highest;
    *highest = stamp > *highest ? stamp : *highest;
    if (ahead && keyspace < q->ahead.first)
        q->ahead.first = keyspace;
}

static uint32_t on_flushed(void *ctx, uint32_t *ret_outlived)
{
    struct quorum *q = ctx;
    flushes_look(q);
    *ret_outlived = q->outlived;
    return q->flushed;
}

static uint32_t on_outlived(void *ctx, uint32_t keyspace, uint64_t stamp)
{
    struct quorum *q = ctx;
    const struct groups_cluster *of = q->of->options.of;
    const struct shard *s = quorum_shard(q);
    if (of == NULL || of->outlived == NULL)
        return 0;
    flushes_look(q);
    if (q->moved.gone != keyspace) { /* cached, as rows are sorted by keyspace */
        q->moved.gone = keyspace;
        q->moved.now = of->outlived(s, q->place, keyspace, &q->moved.stamp);
    }
    bool stands = q->moved.now != 0 && stamp > q->moved.stamp && given_by_now(q) > q->moved.stamp &&
                  !of->dropped(s, q->moved.now);
    return stands ? q->moved.now : 0;
}

/* Admits moved rows like deletes (quorums_message()): writes that free space may use the disk's
 * reserve. */
static bool on_room(void *ctx, uint64_t bytes)
{
    struct quorum *q = ctx;
    return groups_room(q->of, bytes) && shard_pressure_status(quorum_shard(q)) == 0;
}

static uint32_t on_page_bytes(void *ctx)
{
    const struct node *node = quorum_shard(ctx)->node;
    uint64_t bytes = shares_limit(node, SHARE_QUORUM_PAGES) / node->partitions;
    bytes = bytes > PAGE_BYTES_MIN ? bytes : PAGE_BYTES_MIN;
    return bytes < REPLICA_PAGE_BYTES ? (uint32_t)bytes : REPLICA_PAGE_BYTES;
}

static void count_siblings(struct shard *s, struct slice packed)
{
    struct sibling first, second;
    if (siblings_take(&packed, &first) && siblings_take(&packed, &second))
        metrics_add(&s->node->metrics[s->id].siblings_stored, 1);
}

static void on_put(void *ctx, const struct key *key, const struct record *record)
{
    struct quorum *q = ctx;
    struct key k = quorum_key(q, key);
    q->keep = true;
    flushes_look(q);
    highest_note(q, k.keyspace, record->stamp);
    if (unlikely(k.keyspace == ROW_KEYSPACE_LOST))
        quorum_lost_put(q, &k, record);
    if (unlikely(siblings_record(record)))
        count_siblings(quorum_shard(q), record->value);
    shard_put_record(quorum_shard(q), &k, record);
    quorum_first_put(q, record);
}

struct key quorum_state_key(const struct quorum *q, uint8_t bytes[QUORUM_STATE_KEY_BYTES])
{
    bytes_put_u16(bytes, (uint16_t)q->place); /* without this, all places would share one row */
    struct slice name = slice_make(bytes, QUORUM_STATE_KEY_BYTES);
    return (struct key){.bytes = name,
                        .hash =
                            key_hash(quorum_shard(q)->node->hash_seed, ROW_KEYSPACE_REPLICA, name),
                        .keyspace = ROW_KEYSPACE_REPLICA,
                        .partition = (uint16_t)q->place};
}

/* Stores the state as a row. Its prefix is the number of this put, which shows what the state
 * covers. */
static void on_keep(void *ctx, struct slice state)
{
    struct quorum *q = ctx;
    struct shard *s = quorum_shard(q);
    uint8_t bytes[QUORUM_STATE_KEY_BYTES];
    struct key key = quorum_state_key(q, bytes);
    BUFFER_AUTO struct buffer value = {0};
    buffer_append_u64(&value, engine_partition(s->engine, (uint16_t)q->place)->index + 1);
    buffer_append_slice(&value, state);
    /* A restart recovers the clock from this record's stamp. */
    struct record record = {.value = buffer_slice(&value),
                            .actor = NODE_ACTOR_GROUP,
                            .counter = s->quorum_clock.last >= q->frozen ? QUORUM_STATE_BOUND : 0,
                            .stamp = s->quorum_clock.last};
    q->keep = false;
    shard_put_record(s, &key, &record);
}

static void fetch_end(struct fetch *f, int st)
{
    struct replica_fetch *fetch = f->fetch;
    struct quorum *q = f->q;
    list_remove(&f->link);
    free(f);
    fetch->impl = NULL;
    fetch->done(fetch, st);
    quorum_busy(q);
}

static void on_fetched(struct cold_rows *rows, int st)
{
    fetch_end(container_of(rows, struct fetch, rows), st);
}

static void on_fetch(void *ctx, const struct key *key, struct replica_fetch *fetch)
{
    struct quorum *q = ctx;
    struct key k = quorum_key(q, key);
    struct fetch *f = mem_zalloc(sizeof(*f));
    f->q = q;
    f->fetch = fetch;
    f->rows.done = on_fetched;
    list_node_init(&f->link);
    fetch->impl = f;
    if (!cold_rows_ask(&f->rows, quorum_shard(q)->engine, &k)) {
        list_push_back(&q->of->quorums->fetched, &f->link);
        quorum_busy(q);
    }
}

static void on_fetch_cancel(void *ctx, struct replica_fetch *fetch)
{
    struct quorum *q = ctx;
    struct fetch *f = fetch->impl;
    if (f == NULL)
        return;
    cold_rows_cancel(&f->rows, quorum_shard(q)->engine);
    list_remove(&f->link);
    free(f);
    fetch->impl = NULL;
}

void quorum_fetched(struct quorums *qs)
{
    for (struct list_node *node; (node = list_first(&qs->fetched)) != NULL;)
        fetch_end(list_entry(node, struct fetch, link), 0);
}

static uint64_t on_freezes(void *ctx)
{
    return engine_freezes(quorum_shard(ctx)->engine);
}

static void on_purge(void *ctx, uint64_t stamp)
{
    struct quorum *q = ctx;
    engine_keep_deleted(quorum_shard(q)->engine, (uint16_t)q->place, stamp);
}

static enum replica_space on_space(void *ctx, uint32_t keyspace)
{
    const struct quorum *q = ctx;
    const struct groups_cluster *of = q->of->options.of;
    const struct shard *s = quorum_shard(q);
    if (of == NULL || of->dropped == NULL)
        return REPLICA_SPACE_THERE;
    if (of->dropped(s, keyspace))
        return REPLICA_SPACE_GONE;
    return of->heard(s, keyspace) ? REPLICA_SPACE_THERE : REPLICA_SPACE_NEW;
}

/* --- time --- */

static uint64_t on_stamp(void *ctx)
{
    struct quorum *q = ctx;
    return hlc_now(&quorum_shard(q)->quorum_clock, groups_stamp_ms(q->of));
}

static int on_merge(void *ctx, uint64_t stamp)
{
    struct quorum *q = ctx;
    struct shard *s = quorum_shard(q);
    if (stamp > s->quorum_clock.last && unlikely(groups_stamp_ms(q->of) == 0) &&
        !groups_clock_any(q->of))
        return ST_AGAIN; /* no other node is in contact, so the stamp is from the local clock */
    int st = hlc_merge(&s->quorum_clock, stamp, s->wall_ms, quorum_skew_ms(s->node));
    if (unlikely(st == ST_AGAIN))
        node_stamp_want(s->node, stamp);
    return st;
}

static uint64_t on_now_ms(void *ctx)
{
    return groups_now_ms(((struct quorum *)ctx)->of);
}

static uint64_t on_now_us(void *ctx)
{
    return quorum_shard(ctx)->now_us;
}

static uint64_t on_random(void *ctx)
{
    struct env *env = quorum_shard(ctx)->env;
    return env->ops->random(env);
}

/* --- messages --- */

uint64_t quorum_node_of(const struct quorum *q, uint64_t replica)
{
    const struct ring_set *sets[] = {&q->row.owners, &q->row.other};
    for (unsigned s = 0; s < 2; s++)
        for (unsigned i = 0; i < sets[s]->count; i++)
            if (sets[s]->list[i].id == replica)
                return sets[s]->list[i].node;
    return 0;
}

static uint64_t on_node(void *ctx, uint64_t replica)
{
    return quorum_node_of(ctx, replica);
}

/* Records are sent again until they are answered, so their copies would pile up on a slow link. */
static bool overfills_link(const struct shard *s, uint64_t node, const struct raft_message *m)
{
    if (likely(groups_payload_bytes(m) <= BUDGET_SMALL_BYTES))
        return false;
    uint64_t most = metrics_read(&s->node->large.machine_bytes) / LINK_PART;
    return most != 0 && env_backlog(s->env, node).bytes > most;
}

static void on_send(void *ctx, const struct raft_message *message)
{
    struct quorum *q = ctx;
    uint64_t node = quorum_node_of(q, message->to);
    if (node != 0 && !overfills_link(quorum_shard(q), node, message))
        groups_send(q->of, node, message);
}

bool quorum_clock_refuses(const struct quorum *q, uint64_t node)
{
    return groups_clock_behind(q->of, node, quorum_skew_ms(quorum_shard(q)->node));
}

static bool on_there(void *ctx, uint64_t replica)
{
    struct quorum *q = ctx;
    struct shard *s = quorum_shard(q);
    const struct groups_cluster *of = q->of->options.of;
    uint64_t node = quorum_node_of(q, replica);
    if (quorum_clock_refuses(q, node))
        return false;
    if (s->env->ops->link != NULL && s->env->ops->link(s->env, node) == 0)
        return false;
    return of == NULL || of->there(s, node);
}

uint64_t quorum_missing(struct quorum *q, unsigned n)
{
    const struct ring_set *sets[] = {&q->row.owners, &q->row.other};
    for (unsigned s = 0; s < 2; s++) {
        for (unsigned i = 0; i < sets[s]->count; i++) {
            const struct ring_replica *r = &sets[s]->list[i];
            bool twice = s == 1 && ring_set_has_node(sets[0], r->node);
            if (r->id != q->id && !twice && !on_there(q, r->id) && n-- == 0)
                return r->node;
        }
    }
    return 0;
}

static bool on_slow(void *ctx, uint64_t replica)
{
    struct quorum *q = ctx;
    const struct groups_cluster *of = q->of->options.of;
    return of != NULL && of->slow(quorum_shard(q), quorum_node_of(q, replica));
}

static bool on_gone(void *ctx, uint64_t replica)
{
    struct quorum *q = ctx;
    const struct groups_cluster *of = q->of->options.of;
    return of != NULL && of->gone != NULL && of->gone(quorum_shard(q), quorum_node_of(q, replica));
}

/* --- the table of operations --- */

const struct replica_ops quorum_ops = {
    .get = on_get,
    .put = on_put,
    .space = on_space,
    .flushed = on_flushed,
    .outlived = on_outlived,
    .room = on_room,
    .page_bytes = on_page_bytes,
    .fetch = on_fetch,
    .fetch_cancel = on_fetch_cancel,
    .later = quorum_later,
    .freezes = on_freezes,
    .keep = on_keep,
    .purge = on_purge,
    .stamp = on_stamp,
    .now_ms = on_now_ms,
    .now_us = on_now_us,
    .random = on_random,
    .merge = on_merge,
    .before = quorum_before,
    .send = on_send,
    .there = on_there,
    .slow = on_slow,
    .lost = quorum_lost_keep_ms,
    .node = on_node,
    .gone = on_gone,
    .pace_us = quorum_pace_us,
    .gives = quorum_gives,
    .walk = quorum_walk,
    .walk_end = quorum_walk_end,
    .compared = quorum_compared,
};
