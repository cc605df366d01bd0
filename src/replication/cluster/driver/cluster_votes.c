/* The state names the cluster log's voters, but only the log's leader knows whose votes work. It
 * reports the idle ones to all members: those of live nodes whose replicas are still learners, do
 * not answer, or lack entries. It does so at each change, and each second while there are any.
 * A report expires, since the one that takes it back may be lost, or its leader may be gone.
 *
 * A body of MESSAGE_CLUSTER_SIZES, little endian:
 *
 *   u8 format 32 | n x (u64 replica | u8 1: it replaces the node's earlier replicas) */
#include "base/bytes.h"
#include "cluster/driver/cluster_inner.h"
#include "node/timing.h"
#include "wire/sizes_formats.h"

#define ROW_BYTES (8 + 1)
#define REPORT_US 1000000
#define EXPIRY_US 3000000
#define SILENT_US 2000000

const struct cluster_idle_vote *cluster_votes_idle(const struct cluster *c, uint64_t replica)
{
    for (unsigned i = 0; i < c->votes.count; i++)
        if (c->votes.idle[i].replica == replica)
            return &c->votes.idle[i];
    return NULL;
}

/* Takes a report. Returns true if it has changed anything. */
static bool take(struct cluster *c, const uint8_t *rows, unsigned count)
{
    struct cluster_votes v = c->votes;
    uint64_t now_us = c->shard->now_us;
    bool changed = count != v.count;
    for (v.count = 0; v.count < count; v.count++, rows += ROW_BYTES) {
        const struct cluster_idle_vote *was = cluster_votes_idle(c, bytes_get_u64(rows));
        struct cluster_idle_vote *vote = &v.idle[v.count];
        vote->replica = bytes_get_u64(rows);
        vote->replaces = rows[8] == 1;
        vote->since_us = was != NULL ? was->since_us : now_us;
        vote->lasts = now_us >= vote->since_us + NODE_LATE_US;
        changed |= was == NULL || was->lasts != vote->lasts || was->replaces != vote->replaces;
    }
    c->votes = v;
    c->state_news |= changed;
    return changed;
}

void cluster_votes_heard(struct cluster *c, struct slice body)
{
    if (body.len % ROW_BYTES != 1 || body.len / ROW_BYTES > CLUSTER_VOTERS_MAX ||
        body.data[0] != SIZES_FORMAT_VOTES)
        return;
    c->votes.reported_us = c->shard->now_us;
    if (take(c, body.data + 1, (unsigned)(body.len / ROW_BYTES)))
        cluster_wake(c);
}

/* Health knows by itself of nodes that are down, and of broken links. */
static bool is_idle(const struct cluster *c, const struct group *g, const struct ring_replica *r)
{
    const struct cluster_known *k = cluster_known_node(c, r->node);
    uint64_t match, heard_us;
    if (r->node == c->options.self || k == NULL || !cluster_known_there(k))
        return false;
    if (!raft_config_votes(group_config(g), r->id) ||
        raft_progress(group_raft(g), r->id, &match, &heard_us) != 0)
        return true;
    return k->cut_us == 0 &&
           (match < c->votes.commits[0] ||
            heard_us + timing_wait_us(c->shard->node, SILENT_US) < c->shard->now_us);
}

/* Whether the replica is its node's only one in the configuration. */
static bool is_sole(const struct raft_config *config, const struct ring_replica *r)
{
    for (unsigned i = 0; i < config->count; i++)
        if (config->members[i].node == r->node && config->members[i].id != r->id)
            return false;
    return raft_config_find(config, r->id) != NULL;
}

static void report(struct cluster *c, const struct group *g, bool committed)
{
    uint8_t body[1 + CLUSTER_VOTERS_MAX * ROW_BYTES] = {SIZES_FORMAT_VOTES}, *at = body + 1;
    uint64_t epoch, now_us = c->shard->now_us;
    const struct ring_set *voters = cluster_state_voters(cluster_newest(c), &epoch);
    unsigned idle = 0, count;
    for (unsigned i = 0; i < voters->count && idle < CLUSTER_VOTERS_MAX; i++) {
        if (!is_idle(c, g, &voters->list[i]))
            continue;
        bytes_put_u64(at, voters->list[i].id);
        at[8] = committed && is_sole(group_config(g), &voters->list[i]);
        at += ROW_BYTES;
        idle++;
    }
    if (!take(c, body + 1, idle) && (idle == 0 || now_us < c->votes.reported_us + REPORT_US))
        return;
    c->votes.reported_us = now_us;
    struct raft_message m = {.code = MESSAGE_CLUSTER_SIZES, .group = c->group};
    m.cluster_sizes.body = slice_make(body, (size_t)(at - body));
    const struct cluster_member *members = cluster_state_members(cluster_newest(c), &count);
    for (unsigned i = 0; i < count; i++)
        groups_tell(cluster_groups(c), members[i].id, &m);
}

void cluster_votes_turn(struct cluster *c)
{
    struct cluster_votes *v = &c->votes;
    const struct group *g = cluster_group(c);
    struct raft_status status = {0};
    uint64_t now_us = c->shard->now_us;
    if (g != NULL && group_raft(g) != NULL)
        raft_status(group_raft(g), &status);
    if (now_us >= v->sampled_us + REPORT_US) {
        v->commits[0] = v->commits[1];
        v->commits[1] = status.commit;
        v->sampled_us = now_us;
    }
    if (c->led_us != 0 && status.role == RAFT_LEADER)
        report(c, g, status.config_committed);
    else if (v->count > 0 && now_us >= v->reported_us + EXPIRY_US)
        take(c, NULL, 0);
}
