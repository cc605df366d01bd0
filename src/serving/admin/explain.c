/* EXPLAIN key: where a key lives, and what this node has of it.
 *
 * What other nodes have, only the leader of the partition's group knows: asked there, it says how
 * far each replica is. Nothing is fetched from disk: "disk" is where it would be looked for. */
#include <stdlib.h>

#include "base/hlc.h"
#include "call/handlers.h"
#include "command/cluster_call.h"
#include "command/front_state.h"
#include "group/groups.h"
#include "group/quorums.h"
#include "replica/replica.h"
#include "replica/siblings.h"
#include "route/reach.h"
#include "types/head.h"

struct explained {
    struct key key;
    struct shard *shard; /* that has the partition; held */
    const struct cluster_view *view;
    struct group *group; /* NULL: no replica here */
    bool quorum;         /* but one that nobody leads: */
    const struct replica *replica;
    struct record record; /* of it, in memory */
    bool found;
    bool siblings; /* of the keyspace */
    struct group_status status;
};

/* "memory", and the record; "disk"; "nowhere". */
static const char *find_here(const struct explained *e, struct record *ret_record)
{
    int st = engine_look(e->shard->engine, &e->key, ret_record);
    if (st == ST_COLD)
        return "disk";
    bool live = st == 0 && record_live(ret_record, e->group != NULL ? group_now_ms(e->group)
                                                                    : e->shard->now_ms);
    return live ? "memory" : "nowhere";
}

static void reply_here(struct call *c, const struct explained *e)
{
    struct record r;
    const char *here = find_here(e, &r);
    bool known = strcmp(here, "memory") == 0;
    reply_field(c, "here", here);
    reply_text(c, "value_bytes");
    struct head head;
    bool typed = known && record_typed(&r) && head_decode(r.value, &head) == 0;
    if (known)
        reply_int(c, (int64_t)(r.value.len + (typed ? head_node_bytes(&head) : 0)));
    else
        reply_null(c);
    reply_text(c, "expires_at_ms");
    if (known && record_expiry(&r) != 0)
        reply_int(c, (int64_t)record_expiry(&r));
    else
        reply_null(c);
}

static const char *state_name(enum group_state state)
{
    static const char *const names[] = {
        [GROUP_RUNNING] = "runs", [GROUP_STOPPED] = "stopped", [GROUP_ORPHAN] = "orphan"};
    return names[state];
}

/* Of the replica here what is applied; of others what the leader knows to be on disk there. */
static void reply_index(struct call *c, const struct explained *e, const struct ring_replica *r)
{
    uint64_t match, heard_us;
    bool leads = e->group != NULL && group_leads(e->group) && group_raft(e->group) != NULL;
    reply_text(c, "index");
    if (r->node == e->view->self && e->group != NULL)
        reply_int(c, (int64_t)e->status.raft.applied);
    else if (leads && raft_progress(group_raft(e->group), r->id, &match, &heard_us) == 0)
        reply_int(c, (int64_t)match);
    else
        reply_null(c);
}

/* Of an owner in a quorum keyspace: what it last said of itself. */
static const char *lag_of(const struct call *c, const struct explained *e, unsigned at,
                          uint64_t node)
{
    uint64_t lags = __atomic_load_n(&c->node->parts[e->key.partition].lags, __ATOMIC_RELAXED);
    if (!cluster_look_live(e->view, node))
        return "away";
    return lags >> (NODE_DOUBT_SHIFT + at) & 1 ? "in doubt"
           : lags >> at & 1                    ? "catches up"
                                               : "level";
}

static void reply_ms(struct call *c, const char *name, bool known, uint64_t stamp)
{
    reply_text(c, name);
    if (known)
        reply_int(c, (int64_t)hlc_wall_ms(stamp));
    else
        reply_null(c);
}

/* Of an owner in a quorum keyspace: whether it has this version, which one it holds as far as that
 * is known here, and how much it lacks. Owners say what they have once a second: one that is level
 * may have all that it has not told of yet. */
static void reply_known(struct call *c, const struct explained *e, const struct ring_replica *r,
                        bool level)
{
    uint64_t missing =
        e->replica != NULL ? replica_missing(e->replica, r->id) : REPLICA_MISSING_UNKNOWN;
    bool known = e->replica != NULL && e->found && replica_known(e->replica, r->id, &e->record);
    if (level && missing != REPLICA_MISSING_UNKNOWN)
        missing = 0;
    reply_text(c, "has_it");
    if (e->replica != NULL && e->found && (known || !level))
        reply_int(c, known);
    else
        reply_null(c);
    bool holds = known && replica_holds(e->replica, r->id, &e->record);
    reply_ms(c, "written_at_ms", holds, e->record.stamp);
    reply_text(c, "lacks_writes");
    if (missing != REPLICA_MISSING_UNKNOWN)
        reply_int(c, (int64_t)missing);
    else
        reply_null(c);
}

/* The entries of the key's version vector here that the owner has seen, as it last said. Null if
 * that is not known: this node has no record of the key in memory, the owner has confirmed no
 * entry, or it is level and may have the others without having said so yet. */
static void reply_vector(struct call *c, const struct explained *e, uint64_t owner, bool level)
{
    BUFFER_AUTO struct buffer all = {0}, known = {0};
    reply_text(c, "vector");
    if (e->replica == NULL || !e->found || !siblings_record(&e->record)) {
        reply_null(c);
        return;
    }
    siblings_vector_format(&all, &e->record);
    struct siblings_context left = {buffer_slice(&all)};
    const uint8_t *entry = all.data;
    for (struct dot dot; siblings_context_take(&left, &dot);) {
        const uint8_t *end = all.data + all.len - left.vector.len; /* behind the entry's comma */
        const struct record write = {.actor = dot.actor, .counter = dot.counter};
        if (replica_known(e->replica, owner, &write))
            buffer_append(&known, entry, (size_t)(end - entry));
        entry = end;
    }
    if (known.len == 0 || (level && known.len < all.len)) {
        reply_null(c);
        return;
    }
    known.len -= known.data[known.len - 1] == ',';
    reply_bulk(c, buffer_slice(&known));
}

static void reply_versions(struct call *c, const struct explained *e)
{
    struct replica_status status = {0};
    if (e->replica != NULL)
        replica_status(e->replica, &status);
    reply_ms(c, "written_at_ms", e->found, e->record.stamp);
    reply_ms(c, "floor_ms", status.purge != 0, status.purge);
}

static void reply_replicas(struct call *c, const struct explained *e, const struct ring_row *row,
                           uint64_t leader)
{
    unsigned coming = 0;
    bool quorum = cluster_view_quorum(e->view, e->key.partition);
    for (unsigned i = 0; i < row->other.count; i++)
        coming += !ring_set_has_node(&row->owners, row->other.list[i].node);
    reply_text(c, "replicas");
    reply_array(c, (uint64_t)row->owners.count + coming);
    for (unsigned i = 0; i < row->owners.count + row->other.count; i++) {
        bool owner = i < row->owners.count;
        const struct ring_replica *r =
            owner ? &row->owners.list[i] : &row->other.list[i - row->owners.count];
        if (!owner && ring_set_has_node(&row->owners, r->node))
            continue;
        reply_map(c, quorum && owner ? 8 + e->siblings : 4);
        reply_field(c, "node", cluster_look_name(e->view, r->node));
        reply_field(c, "part",
                    r->node == leader            ? "leader"
                    : owner && quorum            ? "owner"
                    : owner                      ? "follower"
                    : row->stage == RING_CLEANUP ? "leaves"
                                                 : "comes");
        reply_field(c, "reach", cluster_look_reach(e->view, r->node));
        reply_index(c, e, r);
        if (quorum && owner) {
            const char *state = lag_of(c, e, i, r->node);
            reply_field(c, "state", state);
            bool level = strcmp(state, "level") == 0;
            reply_known(c, e, r, level);
            if (e->siblings)
                reply_vector(c, e, r->id, level);
        }
    }
}

static void reply_group(struct call *c, const struct explained *e)
{
    const struct ring_row *row = cluster_view_row(e->view, e->key.partition);
    uint64_t leader = cluster_look_leader(c, e->key.partition);
    reply_field(c, "leader", leader == 0 ? "" : cluster_look_name(e->view, leader));
    reply_field(c, "stage", row == NULL ? "not placed" : cluster_look_stage(row->stage));
    reply_field(c, "replica_here",
                e->group != NULL ? state_name(e->status.state)
                : e->quorum      ? "runs"
                                 : "none");
    if (row != NULL) {
        reply_replicas(c, e, row, leader);
    } else {
        reply_text(c, "replicas");
        reply_array(c, 0);
    }
}

/* All shards are held. */
void cmd_explain(struct call *c)
{
    struct slice bytes = call_arg(c, 1);
    struct explained e = {.key = front_key(c->front, c->db, bytes)};
    unsigned shard = node_shard_index(c->node, e.key.partition);
    struct groups *gs = c->node->groups[shard];
    e.shard = node_shard(c->node, shard);
    e.view = cluster_look_known(c) ? c->shard->view : NULL;
    e.group = gs != NULL && e.view != NULL ? groups_find(gs, e.key.partition) : NULL;
    const struct ring_row *row = e.view != NULL ? cluster_view_row(e.view, e.key.partition) : NULL;
    e.quorum = row != NULL && cluster_view_quorum(e.view, e.key.partition) &&
               ring_set_has_node(&row->owners, e.view->self);
    if (e.group != NULL)
        group_status(e.group, &e.status);
    bool leaderless = e.view != NULL && cluster_view_quorum(e.view, e.key.partition);
    e.siblings = leaderless && c->front->reach != NULL && c->front->reach->numbers[c->db].siblings;
    if (e.quorum && gs != NULL) {
        struct quorum *q = quorums_find(gs, e.key.partition);
        e.replica = q != NULL ? quorum_replica(q) : NULL;
        e.found = engine_look(e.shard->engine, &e.key, &e.record) == 0;
    }
    reply_map(c, e.view == NULL ? 7 : leaderless ? 13 : 11);
    reply_field_int(c, "slot", slot_of(bytes));
    reply_field_int(c, "partition", e.key.partition);
    reply_field_int(c, "shard", shard);
    reply_field_int(c, "incarnation", e.key.keyspace);
    reply_here(c, &e);
    if (e.view != NULL)
        reply_group(c, &e);
    if (leaderless)
        reply_versions(c, &e);
}
