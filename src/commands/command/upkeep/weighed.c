#include "command/upkeep/weighed.h"

#include "cluster/view/cluster_view.h"
#include "group/groups.h"
#include "store/engine_page.h"
#include "types/head.h"

#define PAGE_DEAD_ROWS 4096

bool weighed_open(struct front *f, unsigned db, struct weighed *ret_weighed)
{
    const struct node *node = f->node;
    const struct cluster_view *view = f->shard->view;
    uint16_t home = node_home(node, db);
    unsigned first = home != SLOT_NO_HOME ? slot_home_partition(home) : 0;
    if (!node_space_there(node, db))
        return false;
    if (cluster_view_clustered(view)) {
        const struct cluster_keyspace *k = cluster_view_db(view, db);
        if (k == NULL || k->incarnation != node_keyspace(node, db))
            return false;
        first = slot_place(k->layer, first, node->partitions);
        if (cluster_view_quorum(view, first))
            return false;
    }
    unsigned end = first + (home != SLOT_NO_HOME ? 1 : node->partitions);
    while (node_shard_index(node, (uint16_t)first) != f->shard->id)
        first++;
    *ret_weighed = (struct weighed){.front = f,
                                    .shard = f->shard,
                                    .db = db,
                                    .incarnation = node_keyspace(node, db),
                                    .first = first,
                                    .count = (end + node->shards - 1 - first) / node->shards};
    return true;
}

struct group *weighed_group(const struct weighed *w, unsigned i)
{
    struct groups *gs = w->shard->node->groups[w->shard->id];
    return gs != NULL ? groups_find(gs, weighed_place(w, i)) : NULL;
}

bool weighed_holds(const struct weighed *w, unsigned i)
{
    const struct group *g = weighed_group(w, i);
    struct group_status status;
    if (g == NULL)
        return !cluster_view_clustered(w->shard->view);
    group_status(g, &status);
    return status.state == GROUP_RUNNING && !status.installing &&
           !engine_partition(w->shard->engine, weighed_place(w, i))->unknown;
}

bool weighed_leads(const struct weighed *w, unsigned i)
{
    const struct group *g = weighed_group(w, i);
    return cluster_view_clustered(w->shard->view) ? g != NULL && group_settled(g) : g == NULL;
}

struct weight_total weighed_evictable(const struct weighed *w, const struct weight_sum *sum)
{
    const struct size_limit limit = w->shard->node->keyspaces.limit[w->db];
    if (sum == NULL || !size_limit_evicts(limit))
        return (struct weight_total){0};
    if (size_limit_is_volatile(limit))
        return sum->expiring;
    return (struct weight_total){sum->lasting.keys + sum->expiring.keys,
                                 sum->lasting.bytes + sum->expiring.bytes};
}

uint64_t weighed_head(struct slice key, struct slice value)
{
    struct head head;
    if (head_is_etcd(value))
        return 0;
    bool has_nodes = head_object(value) != NULL && head_decode(value, &head) == 0;
    return engine_key_weight(key, value.len + (has_nodes ? head_node_bytes(&head) : 0));
}

void weighed_walk_scan(const struct weighed *w, struct weighed_walk *walk, uint64_t rows)
{
    walk->scan = (struct engine_scan){
        .keyspace = w->incarnation,
        .partition = weighed_place(w, walk->at),
        .start = buffer_slice(&walk->after),
        .has_start = walk->begun,
        .start_exclusive = true,
        .upkeep = true,
        .limit_rows = rows,
        .limit_bytes = UINT64_MAX,
        .now_ms = w->shard->now_ms,
        .weigh_head = weighed_head,
        .judge_ms = walk->scan.judge_ms,
        .done = walk->scan.done,
    };
    walk->waits = true;
    engine_scan_page(w->shard->engine, &walk->scan, PAGE_DEAD_ROWS);
}

bool weighed_walk_on(struct weighed_walk *walk, uint64_t rows)
{
    bool more = walk->scan.more || rows < walk->scan.row_count;
    if (rows > 0) {
        buffer_clear(&walk->after);
        buffer_append_slice(&walk->after, walk->scan.rows[rows - 1].key);
    }
    walk->begun = more && (walk->begun || rows > 0);
    engine_scan_free(&walk->scan);
    return more;
}

void weighed_walk_done(struct weighed_walk *walk)
{
    engine_scan_free(&walk->scan);
    buffer_free(&walk->after);
}
