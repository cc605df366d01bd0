/* KEYSPACE LIST and INFO, from the map of a standalone node or from the view of the cluster. */
#include "admin/cluster_change.h"
#include "admin/keyspace_args.h"
#include "call/handlers.h"
#include "cluster/state/cluster_numbers.h"
#include "cluster/state/cluster_reshard.h"
#include "cluster/status/cluster_reshard_report.h"
#include "command/admin.h"
#include "command/pending.h"
#include "node/hits.h"
#include "node/sizes.h"

struct info {
    const char *name;
    uint64_t id, incarnation, ttl_ms;
    unsigned db, wanted, possible;
    struct size_limit limit;
    uint32_t history_s;
    uint16_t home, number;
    bool atomic;
    struct cluster_numbers numbers;           /* numbers.replicas is 0 for a strong keyspace */
    const struct cluster_keyspace *spreading; /* NULL: it has no attempt to spread on record */
};

static const char *mode_of(const struct info *info)
{
    return info->numbers.replicas != 0 ? "quorum" : "strong";
}

static struct info of_node(const struct node *node, unsigned db, char number[4])
{
    const struct node_keyspaces *k = &node->keyspaces;
    return (struct info){.name = node_space_name(node, db, number),
                         .id = db < NODE_DBS ? CLUSTER_KEYSPACE_ZERO + db : k->born[db],
                         .incarnation = k->id[db],
                         .ttl_ms = k->ttl_ms[db],
                         .home = k->home[db],
                         .number = k->number[db],
                         .history_s = k->history_seconds[db],
                         .db = db,
                         .limit = k->limit[db],
                         .wanted = 1,
                         .possible = 1};
}

static struct info of_cluster(const struct cluster_view *view, const struct cluster_keyspace *k)
{
    const struct ring_layer *layer = ring_map_layer(cluster_state_map(view->state), k->layer);
    return (struct info){.name = k->name,
                         .id = k->id,
                         .incarnation = k->incarnation,
                         .ttl_ms = k->ttl_ms,
                         .home = k->home,
                         .number = k->number,
                         .atomic = k->atomic,
                         .history_s = k->history_seconds,
                         .db = k->place,
                         .limit = k->limit,
                         .wanted = layer == NULL ? 0 : layer->replicas,
                         .possible = cluster_look_wanted(view, k->layer),
                         .numbers = cluster_numbers(view->state, k),
                         .spreading = cluster_reshard_word(k) != NULL ? k : NULL};
}

/* Replies with READ or WRITE, which are null for a strong keyspace. */
static void reply_number(struct call *c, const char *name, unsigned number)
{
    reply_text(c, name);
    if (number != 0)
        reply_int(c, number);
    else
        reply_null(c);
}

/* Only a keyspace with a given number, siblings, ATOMIC, a history, a limit or a home has these
 * fields. */
static unsigned optional_fields(const struct info *info)
{
    return (info->number != 0) + info->numbers.siblings + info->atomic + (info->history_s != 0) +
           (info->limit.bytes != 0 ? 2 : 0) + (info->home != SLOT_NO_HOME ? 2 : 0);
}

static void reply_optional(struct call *c, const struct info *info)
{
    if (info->number != 0)
        reply_field_int(c, "db", info->number);
    if (info->numbers.siblings)
        reply_field_int(c, "siblings", 1);
    if (info->atomic)
        reply_field_int(c, "atomic", 1);
    if (info->history_s != 0)
        reply_field_int(c, "history", info->history_s);
    if (info->limit.bytes != 0) {
        reply_field_int(c, "maxsize", (int64_t)info->limit.bytes);
        reply_field(c, "policy", size_policy_name(info->limit.policy));
    }
    if (info->home == SLOT_NO_HOME)
        return;
    reply_field_int(c, "partitions", 1);
    reply_field_int(c, "home", slot_home_partition(info->home));
}

static unsigned spreading_fields(const struct cluster_keyspace *k)
{
    return k == NULL ? 0 : 1 + (k->next != 0) + (k->cancelled != RESHARD_NOT_CANCELLED);
}

static void reply_spreading(struct call *c, const struct cluster_keyspace *k)
{
    if (k == NULL)
        return;
    const struct cluster_facts facts = cluster_look_facts(c);
    reply_field(c, "spreading", cluster_reshard_word(k));
    if (k->next != 0)
        reply_field_int(c, "spreading_percent", cluster_reshard_percent(&facts, k));
    if (k->cancelled != RESHARD_NOT_CANCELLED)
        reply_field(c, "spreading_reason", cluster_reshard_reason(k->cancelled));
}

/* Replies with one entry of LIST: the name, or a map with DETAILS. */
static void reply_listed(struct call *c, const struct info *info)
{
    if (c->argc == 2) {
        reply_text(c, info->name);
        return;
    }
    reply_map(c, 6 + optional_fields(info) + spreading_fields(info->spreading));
    reply_field(c, "name", info->name);
    reply_field(c, "mode", mode_of(info));
    reply_field_int(c, "replicas", info->wanted);
    reply_number(c, "read", info->numbers.read);
    reply_number(c, "write", info->numbers.write);
    reply_field_int(c, "ttl", (int64_t)info->ttl_ms / 1000);
    reply_optional(c, info);
    reply_spreading(c, info->spreading);
}

static void list_alone(struct call *c)
{
    unsigned count = 0;
    for (unsigned db = 0; db < NODE_SPACES; db++)
        count += node_space_there(c->node, db);
    reply_array(c, count);
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        char number[4];
        if (!node_space_there(c->node, db))
            continue;
        struct info info = of_node(c->node, db, number);
        reply_listed(c, &info);
    }
}

void cmd_keyspace_list(struct call *c)
{
    if (c->argc > 3 || (c->argc == 3 && !call_arg_is(c, 2, "details"))) {
        reply_syntax_error(c);
        return;
    }
    if (!cluster_look_clustered(c)) {
        list_alone(c);
        return;
    }
    const struct cluster_view *view = cluster_look(c);
    if (view == NULL)
        return;
    unsigned count;
    const struct cluster_keyspace *list = cluster_state_keyspaces(view->state, &count);
    reply_array(c, count);
    for (unsigned i = 0; i < count; i++) {
        struct info info = of_cluster(view, &list[i]);
        reply_listed(c, &info);
    }
}

static void reply_size(struct call *c, unsigned db)
{
    const struct keyspace_size size = sizes_of(c->node, db);
    reply_field_int(c, "size", (int64_t)size.bytes);
    reply_field_int(c, "size_known", size.known);
    reply_field_int(c, "evicted_keys", (int64_t)size.evictions);
    reply_field_int(c, "refused_writes", (int64_t)metrics_read(&c->node->size_refusals[db]));
}

static void reply_hits(struct call *c, unsigned db)
{
    struct hits sum = {0};
    for (unsigned i = 0; i < c->node->shards; i++)
        hits_add(c->node, i, db, &sum);
    reply_field_int(c, "hits", (int64_t)sum.hits);
    reply_field_int(c, "misses", (int64_t)sum.misses);
    reply_text(c, "hit_percent");
    if (sum.hits + sum.misses > 0)
        reply_int(c, (int64_t)(100 * sum.hits / (sum.hits + sum.misses)));
    else
        reply_null(c);
}

static void reply_info(struct call *c, const struct info *info, uint64_t keys)
{
    bool quorum = info->numbers.replicas != 0;
    reply_map(c, (quorum ? 14 : 11) + (info->limit.bytes != 0 ? 4 : 0) + optional_fields(info) +
                     spreading_fields(info->spreading));
    reply_field(c, "name", info->name);
    reply_field_int(c, "id", (int64_t)info->id);
    reply_field_int(c, "incarnation", (int64_t)info->incarnation);
    reply_field(c, "mode", mode_of(info));
    reply_field_int(c, "replicas_wanted", info->wanted);
    reply_field_int(c, "replicas_possible", info->possible);
    reply_field_int(c, "ttl", (int64_t)info->ttl_ms / 1000);
    reply_field_int(c, "keys", (int64_t)keys);
    reply_optional(c, info);
    if (info->limit.bytes != 0)
        reply_size(c, info->db);
    reply_spreading(c, info->spreading);
    if (quorum) {
        char promise[CLUSTER_PROMISE_BYTES];
        cluster_numbers_promise(&info->numbers, promise);
        reply_field_int(c, "read", info->numbers.read);
        reply_field_int(c, "write", info->numbers.write);
        reply_field(c, "promise", promise);
    }
    reply_hits(c, info->db);
}

static void info_alone(struct call *c, uint64_t keys)
{
    int db = keyspace_find_alone(c); /* it may have been dropped while it was counted */
    char number[4];
    if (db < 0)
        return;
    struct info info = of_node(c->node, (unsigned)db, number);
    reply_info(c, &info, keys);
}

static void info_in_cluster(struct call *c, uint64_t keys)
{
    const struct cluster_view *view = cluster_look(c);
    const struct cluster_keyspace *k = view == NULL ? NULL : keyspace_find(c, view);
    if (k == NULL)
        return;
    struct info info = of_cluster(view, k);
    reply_info(c, &info, keys);
}

static void on_counted(struct call *c, int st, uint64_t keys, uint64_t expiring)
{
    if (st < 0)
        reply_scan_error(c, st);
    else if (cluster_look_clustered(c))
        info_in_cluster(c, keys);
    else
        info_alone(c, keys);
}

void cmd_keyspace_info(struct call *c)
{
    int db;
    if (cluster_look_clustered(c)) {
        const struct cluster_view *view = cluster_look(c);
        const struct cluster_keyspace *k = view == NULL ? NULL : keyspace_find(c, view);
        db = k == NULL ? -1 : k->place;
    } else {
        db = keyspace_find_alone(c);
    }
    if (db < 0)
        return;
    c->db = (unsigned)db; /* count this keyspace's keys, from one replica of each partition */
    c->level = CLUSTER_LEVEL_ONE;
    call_count(c, node_keyspace(c->node, c->db), on_counted);
}
