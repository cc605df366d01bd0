#include "command/upkeep/victims.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "cluster/view/cluster_view.h"
#include "command/pubsub/notices.h"
#include "machine/machine_writes.h"

#define MEMORY_BYTES_MAX (512u << 10)
#define BATCH_KEYS       32
#define WAIT_US          5000000

struct victim {
    struct list_node link;
    struct victims *all;
    struct group_proposal proposal;
    struct engine_row_weight weight;
    uint64_t since_us;
    uint64_t version; /* of the keyspaces and their limits */
    unsigned at;
    struct key key;
    uint8_t name[];
};

bool victims_may_go(const struct weighed *w)
{
    const struct cluster_view *view = w->shard->view;
    if (w->front->pause_until_us != 0 || w->front->draining ||
        node_keyspace(w->shard->node, w->db) != w->incarnation)
        return false;
    if (!cluster_view_clustered(view))
        return true;
    const struct cluster_keyspace *k = cluster_view_db(view, w->db);
    return k != NULL && k->incarnation == w->incarnation && k->next == 0 &&
           size_limit_evicts(k->limit) && view->trust != CLUSTER_STARTING;
}

static void victim_free(struct victim *v)
{
    v->all->bytes -= v->weight.bytes;
    v->all->memory_bytes -= sizeof(*v) + v->key.bytes.len;
    list_remove(&v->link);
    free(v);
}

static void victim_cancel(struct victim *v)
{
    group_cancel(&v->proposal);
    victim_free(v);
}

/* The event leaves at once, ahead of those of later writes to the key. */
static void announce(const struct victim *v, uint64_t turn)
{
    struct victims *all = v->all;
    const struct shard *s = all->of->shard;
    all->evicted++;
    metrics_add(&s->node->metrics[s->id].evicted_keys, 1);
    if (s->notices == NULL)
        return;
    all->notices.classes = s->notices->classes;
    notices_event(&all->notices, EVENT_EVICTED, &v->key);
    notices_send(all->of->front, &all->notices, turn);
}

/* --- on a standalone node --- */

static void delete_alone(struct victim *v)
{
    const struct weighed *w = v->all->of;
    const struct key header = key_for_header(&v->key);
    struct shard *s = w->shard;
    struct record record;
    if (shard_may_write(s, v->key.bytes.len) == 0 &&
        engine_look(s->engine, &header, &record) == 0 && record_live(&record, s->now_ms) &&
        (record.stamp == v->weight.stamp || PLANTED(evict_ignores_stamp))) {
        call_touch(&(struct call){.node = s->node, .shard = s, .front = w->front}, &v->key);
        shard_delete(s, &v->key);
        announce(v, s->turn);
    }
    victim_free(v);
}

/* --- in a cluster --- */

static void on_applied(struct group_proposal *p, int st, struct slice result)
{
    struct victim *v = container_of(p, struct victim, proposal);
    if (st == 0 && result.len > 0 && result.data[0] == MACHINE_DONE)
        announce(v, 0);
    victim_free(v);
}

static void encode(const struct victim *v, struct buffer *out)
{
    const struct weighed *w = v->all->of;
    const struct cluster_keyspace *k = cluster_view_db(w->shard->view, w->db);
    struct machine_spaces spaces; /* only the named database is read */
    spaces.keyspace[w->db] = k->id;
    spaces.incarnation[w->db] = w->incarnation;
    spaces.home[w->db] = k->home;
    spaces.ttl_ms[w->db] = 0;
    const struct machine_head head = {.op = MACHINE_ROWS,
                                      .version = 2,
                                      .value_bytes_max = MACHINE_VALUE_BYTES,
                                      .bulk_bytes_max = MACHINE_BULK_BYTES,
                                      .dbs = UINT64_C(1) << w->db,
                                      .spaces = &spaces,
                                      .conditions = !PLANTED(evict_ignores_stamp)};
    const struct machine_condition unchanged = {
        .db = w->db, .key = v->key.bytes, .stamp = v->weight.stamp};
    buffer_clear(out);
    machine_write_head(out, &head);
    size_t rows_at = out->len;
    buffer_append_u32(out, 0);
    machine_write_row(out, v->key.bytes, false, &(struct record){.flags = RECORD_TOMBSTONE}, NULL);
    bytes_put_u32(out->data + rows_at, (uint32_t)(out->len - rows_at - 4));
    buffer_append_u32(out, 0); /* no numbered requests */
    if (head.conditions > 0)
        machine_write_condition(out, &unchanged);
}

static void propose(struct victim *v, struct group *g)
{
    encode(v, &v->all->command);
    if (group_propose(g, &v->proposal, buffer_slice(&v->all->command)) != 0)
        victim_free(v);
}

/* --- all of them --- */

static bool is_still_due(const struct victim *v)
{
    const struct weighed *w = v->all->of;
    return v->version == node_keyspaces_version(w->shard->node) && victims_may_go(w) &&
           weighed_leads(w, v->at);
}

static void move_to(struct list_head *list, struct victim *v)
{
    list_remove(&v->link);
    list_push_back(list, &v->link);
}

static void victim_delete(struct victim *v)
{
    const struct weighed *w = v->all->of;
    struct group *g = weighed_group(w, v->at);
    v->since_us = w->shard->now_us;
    move_to(&v->all->pending, v);
    if (g != NULL)
        propose(v, g);
    else
        delete_alone(v);
}

static bool is_cold(const struct victim *v)
{
    const struct key header = key_for_header(&v->key);
    struct record record;
    return engine_peek(v->all->of->shard->engine, &header, &record) == ST_COLD;
}

static void on_loaded(struct cold_rows *headers, int st)
{
    struct victims *all = container_of(headers, struct victims, headers);
    list_foreach_safe (node, spare, &all->loading) {
        struct victim *v = list_entry(node, struct victim, link);
        if (is_still_due(v) && (st == 0 || !is_cold(v)))
            victim_delete(v);
        else
            victim_free(v);
    }
}

bool victims_can_load(const struct victims *all)
{
    return !list_empty(&all->cold) && all->headers.left == 0;
}

void victims_load(struct victims *all)
{
    CHECK(list_empty(&all->loading));
    for (unsigned n = 0; n < BATCH_KEYS && !list_empty(&all->cold); n++) {
        struct victim *v = list_entry(list_first(&all->cold), struct victim, link);
        const struct key header = key_for_header(&v->key);
        move_to(&all->loading, v);
        if (is_still_due(v))
            cold_rows_ask(&all->headers, all->of->shard->engine, &header);
    }
    if (all->headers.left == 0)
        on_loaded(&all->headers, 0);
}

void victims_add(struct victims *all, unsigned i, struct slice key, struct engine_row_weight weight)
{
    const struct weighed *w = all->of;
    if (!victims_may_go(w))
        return;
    if (node_disk_short(w->shard->node))
        node_ask_reserve(w->shard->node);
    struct victim *v = mem_alloc(sizeof(*v) + key.len);
    *v = (struct victim){.all = all,
                         .proposal.done = on_applied,
                         .weight = weight,
                         .since_us = w->shard->now_us,
                         .version = node_keyspaces_version(w->shard->node),
                         .at = i,
                         .key = {.bytes = slice_make(v->name, key.len),
                                 .hash = key_hash(w->shard->node->hash_seed, w->incarnation, key),
                                 .keyspace = w->incarnation,
                                 .partition = weighed_place(w, i)}};
    if (key.len > 0)
        memcpy(v->name, key.data, key.len);
    list_node_init(&v->proposal.link);
    list_push_back(&all->cold, &v->link);
    all->bytes += weight.bytes;
    all->memory_bytes += sizeof(*v) + key.len;
    if (!is_cold(v))
        victim_delete(v);
}

bool victims_are_many(const struct victims *all)
{
    return all->memory_bytes > MEMORY_BYTES_MAX;
}

static void cancel_until(struct list_head *list, uint64_t now_us)
{
    list_foreach_safe (node, spare, list) {
        struct victim *v = list_entry(node, struct victim, link);
        if (now_us < v->since_us + WAIT_US)
            break;
        victim_cancel(v);
    }
}

void victims_spare_cold(struct victims *all)
{
    cancel_until(&all->cold, UINT64_MAX);
}

void victims_give_up(struct victims *all)
{
    cancel_until(&all->cold, all->of->shard->now_us);
    cancel_until(&all->pending, all->of->shard->now_us);
}

void victims_init(struct victims *all, const struct weighed *w)
{
    *all = (struct victims){.of = w, .headers.done = on_loaded};
    list_init(&all->cold);
    list_init(&all->loading);
    list_init(&all->pending);
}

void victims_done(struct victims *all)
{
    cold_rows_cancel(&all->headers, all->of->shard->engine);
    victims_spare_cold(all);
    cancel_until(&all->loading, UINT64_MAX);
    cancel_until(&all->pending, UINT64_MAX);
    buffer_free(&all->command);
    notices_free(&all->notices);
}
