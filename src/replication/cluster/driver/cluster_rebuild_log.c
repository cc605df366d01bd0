/* The survey and the order: steps 1 and 2 of cluster_rebuild_log.h. cluster_reseed.c has the rest.
 */
#include "cluster/driver/cluster_rebuild_log.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/planted.h"
#include "base/reader.h"
#include "base/status.h"
#include "cluster/driver/cluster_inner.h"
#include "cluster/view/cluster_gate.h"
#include "cluster/view/cluster_look.h"
#include "node/timing.h"
#include "wire/version.h"

#define ASK_US     UINT64_C(200000)
#define REQUEST_US UINT64_C(8000000) /* below the default timeout of torc */
/* The log's configuration may lag behind the state's voters. So a log that has been without a
 * leader for this long counts as lost, even if most of these voters survive. */
#define LEADERLESS_US UINT64_C(10000000)
#define FOLLOWS_US    UINT64_C(2000000) /* a leader that was heard this recently may be alive */

enum {
    REPORT_LEADS = 1,
    REPORT_HAD_LEADER = 2,
    REPORT_STORED = 4,
    REPORT_UNWRITABLE = 8,
    REPORT_FOLLOWS = 16,
};

/* --- reports --- */

/* When this node last heard from a leader of the log; 0: never. Knowing a leader proves nothing: a
 * learner names a dead one for good. */
static uint64_t leader_heard_us(const struct cluster *c)
{
    const struct group *g = cluster_group(c);
    return g != NULL && group_leader_node(g) != 0 ? raft_heard_us(group_raft(g)) : 0;
}

static struct message_cluster_report own_report(const struct cluster *c, uint64_t asked_us)
{
    const struct group *g = cluster_group(c);
    const struct node *node = c->shard->node;
    struct message_cluster_report report = {.asked_us = asked_us,
                                            .epoch = c->newest_epoch,
                                            .hash = hash_bytes(0, c->newest.data, c->newest.len)};
    for (unsigned i = 0; i < node->shards; i++) {
        uint64_t id = __atomic_load_n(&c->shards[i]->replica_max, __ATOMIC_RELAXED);
        report.replica_max = id > report.replica_max ? id : report.replica_max;
    }
    if (g != NULL && group_leads(g) && !cluster_reseed_has_former(c))
        report.flags |= REPORT_LEADS;
    if (c->shard->now_us < c->rebuild.led_us + timing_wait_us(node, LEADERLESS_US))
        report.flags |= REPORT_HAD_LEADER;
    if (leader_heard_us(c) != 0 &&
        c->shard->now_us < leader_heard_us(c) + timing_wait_us(node, FOLLOWS_US))
        report.flags |= REPORT_FOLLOWS;
    if (cluster_reseed_stored(c))
        report.flags |= REPORT_STORED;
    if (node_disk_failed(node) || engine_partition(c->shard->engine, (uint16_t)c->group)->unknown)
        report.flags |= REPORT_UNWRITABLE;
    return report;
}

static struct message_cluster_report report_of(const struct cluster *c, uint64_t node)
{
    const struct cluster_known *k = cluster_known_node(c, node);
    if (node == c->options.self)
        return own_report(c, c->shard->now_us);
    return k != NULL ? k->report : (struct message_cluster_report){0};
}

static void ask(struct cluster *c, uint64_t node, uint64_t base, struct slice lost)
{
    struct raft_message m = {
        .code = MESSAGE_CLUSTER_SURVEY,
        .group = c->group,
        .cluster_survey = {.asked_us = c->shard->now_us, .base = base, .lost = lost}};
    groups_tell(cluster_groups(c), node, &m);
}

static void survey(struct cluster *c)
{
    unsigned count;
    const struct cluster_member *members = cluster_state_members(cluster_newest(c), &count);
    for (const struct cluster_member *m = members; m < members + count; m++)
        if (m->id != c->options.self && cluster_look_live(c->view, m->id))
            ask(c, m->id, 0, slice_make(NULL, 0));
}

/* The barrier of step 4. A report of a flushed seed stays true, however old it is. */
static bool all_have_stored(const struct cluster *c)
{
    static const struct cluster_lost none;
    const struct cluster_state *s = cluster_newest(c);
    uint64_t hash = own_report(c, 0).hash;
    unsigned count;
    const struct cluster_member *members = cluster_state_members(s, &count);
    for (const struct cluster_member *m = members; m < members + count; m++) {
        struct message_cluster_report report = report_of(c, m->id);
        bool counts = m->id == c->options.self || !PLANTED(rebuild_log_no_barrier);
        if (counts && cluster_seed_survives(s, &none, m->id) &&
            (report.hash != hash || !(report.flags & REPORT_STORED)))
            return false;
    }
    return true;
}

/* --- the order --- */

static uint64_t find_alive(const struct cluster *c, const struct cluster_lost *lost)
{
    for (unsigned i = 0; i < lost->count; i++) {
        enum cluster_reach how = cluster_look_how(c->view, lost->list[i]);
        if (how == CLUSTER_ALIVE || how == CLUSTER_SUSPECT)
            return lost->list[i];
    }
    return 0;
}

/* An order may come late, or twice. */
static void obey(struct cluster *c, uint64_t base, const struct cluster_lost *lost)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_state *s = NULL;
    if (base != c->newest_epoch || base != cluster_state_epoch(cluster_newest(c)) ||
        c->view->removed || (own_report(c, 0).flags & REPORT_LEADS) || cluster_reseed_started(c) ||
        find_alive(c, lost) != 0 || cluster_seed_voter(cluster_newest(c), lost) != c->options.self)
        return;
    CHECK(cluster_state_decode(buffer_slice(&c->newest), &s) == 0);
    if (cluster_seed_make(s, lost)) {
        cluster_state_encode(&bytes, s);
        cluster_newest_take(c, buffer_slice(&bytes), cluster_state_epoch(s));
    }
    cluster_state_free(s);
}

static void order(struct cluster *c, struct cluster_rebuild_log *r)
{
    BUFFER_AUTO struct buffer lost = {0};
    uint64_t voter = cluster_seed_voter(cluster_newest(c), &r->lost);
    for (unsigned i = 0; i < r->lost.count; i++)
        buffer_append_u64(&lost, r->lost.list[i]);
    r->ordered = true;
    if (voter == c->options.self)
        obey(c, c->newest_epoch, &r->lost);
    else
        ask(c, voter, c->newest_epoch, buffer_slice(&lost));
}

void cluster_rebuild_log_message(struct cluster *c, uint64_t from, const struct raft_message *m)
{
    if (m->code == MESSAGE_CLUSTER_REPORT) {
        const struct cluster_known *k = cluster_known_node(c, from);
        if (k != NULL && m->cluster_report.asked_us >= k->report.asked_us &&
            m->cluster_report.asked_us <= c->shard->now_us)
            c->known[k - c->known].report = m->cluster_report;
        return;
    }
    struct cluster_lost lost = {0};
    struct reader r = {.left = m->cluster_survey.lost};
    while (r.left.len >= sizeof(uint64_t) && lost.count < RING_MEMBERS_MAX)
        cluster_lost_add(&lost, reader_u64(&r));
    if (m->cluster_survey.base != 0 && r.left.len == 0 && !cluster_former(c))
        obey(c, m->cluster_survey.base, &lost);
    struct raft_message answer = {.code = MESSAGE_CLUSTER_REPORT,
                                  .group = c->group,
                                  .cluster_report = own_report(c, m->cluster_survey.asked_us)};
    groups_tell(cluster_groups(c), from, &answer);
}

/* --- an operator's request --- */

/* What the survey has found. */
struct findings {
    unsigned voters; /* that survive */
    uint8_t flags;   /* of any report */
    uint64_t hash;   /* of this node's state */
    bool one_hash;   /* all have that */
};

static int say(const struct cluster *c, struct cluster_rebuild_log *r, int st, uint64_t node,
               const char *text)
{
    snprintf(r->why, sizeof(r->why), "node %s %s", cluster_look_name(c->view, node), text);
    return st;
}

/* Returns ST_AGAIN if the obstacle may pass. */
static int judge_survivor(const struct cluster *c, struct cluster_rebuild_log *r, uint64_t node,
                          struct findings *found)
{
    struct message_cluster_report report = report_of(c, node);
    enum cluster_reach how = cluster_look_how(c->view, node);
    uint64_t epoch;
    if (how != CLUSTER_ALIVE && how != CLUSTER_SUSPECT)
        return say(c, r, ST_DENIED, node, "is not alive: start it, or name it as lost too");
    if (cluster_peer_too_old(cluster_view_peer(c->view, node)))
        return say(c, r, ST_VERSION, node, CLUSTER_TOO_OLD_TEXT);
    if (report.asked_us < r->begun_us)
        return say(c, r, ST_AGAIN, node, "does not answer: see CLUSTER LINKS");
    if (report.flags & REPORT_UNWRITABLE)
        return say(c, r, ST_DENIED, node,
                   "has a damaged store, or a disk that hangs: fix that, or stop it and name it as "
                   "lost too");
    found->flags |= report.flags;
    if (report.epoch != c->newest_epoch)
        return say(c, r, ST_AGAIN, node,
                   "has another state of the cluster than this node: if that lasts, stop one of "
                   "them, and name it as lost too");
    if (report.replica_max > cluster_state_replica_last(cluster_newest(c)))
        return say(c, r, ST_DENIED, node,
                   "has a replica that no surviving state knows, and would drop it: stop that "
                   "node, keep its data directory, and name it as lost too");
    found->voters += ring_set_has_node(cluster_state_voters(cluster_newest(c), &epoch), node);
    found->one_hash &= report.hash == found->hash;
    return 0;
}

static int judge_survivors(const struct cluster *c, struct cluster_rebuild_log *r,
                           struct findings *found)
{
    unsigned count;
    int waits = 0;
    uint64_t alive = find_alive(c, &r->lost);
    const struct cluster_member *members = cluster_state_members(cluster_newest(c), &count);
    if (alive != 0)
        return say(c, r, ST_DENIED, alive,
                   "is alive, or died only seconds ago: stop it, and try again when CLUSTER STATUS "
                   "shows it as dead");
    if (c->view->removed || !cluster_seed_survives(cluster_newest(c), &r->lost, c->options.self))
        return say(c, r, ST_DENIED, c->options.self, "is removed: ask a surviving node");
    for (const struct cluster_member *m = members; m < members + count; m++) {
        int st = cluster_seed_survives(cluster_newest(c), &r->lost, m->id)
                     ? judge_survivor(c, r, m->id, found)
                     : 0;
        if (st != 0 && st != ST_AGAIN)
            return st;
        waits = st != 0 ? st : waits;
    }
    return waits;
}

/* Returns ST_AGAIN until the request has an outcome. */
static int advance(struct cluster *c, struct cluster_rebuild_log *r)
{
    const struct cluster_state *s = cluster_newest(c);
    struct findings found = {.hash = own_report(c, 0).hash, .one_hash = true};
    uint64_t epoch;
    bool marked = r->lost.count > 0;
    for (unsigned i = 0; i < r->lost.count; i++)
        marked &= cluster_seed_lost(s, r->lost.list[i]);
    int st = judge_survivors(c, r, &found);
    bool led = (found.flags & REPORT_LEADS) != 0;
    if (led && marked && (st == 0 || st == ST_AGAIN))
        return r->ordered ? 0 : ST_EXISTS;
    if (st != 0 && !(led && st == ST_AGAIN))
        return st;
    bool may_elect = 2 * found.voters > cluster_state_voters(s, &epoch)->count &&
                     (found.flags & REPORT_HAD_LEADER) && !cluster_is_seed(s);
    if (led || may_elect || r->lost.count == 0) {
        snprintf(r->why, sizeof(r->why),
                 "the cluster log has a majority: CLUSTER REBUILD lists partitions that have none");
        return marked ? ST_AGAIN : ST_DENIED;
    }
    if (found.flags & REPORT_FOLLOWS) {
        snprintf(r->why, sizeof(r->why),
                 "a survivor still hears from a leader of the cluster log: stop the lost nodes, "
                 "or fix the network");
        return ST_AGAIN;
    }
    if (!r->force)
        return 0;
    if (marked && found.one_hash && cluster_is_seed(s))
        r->ordered = true; /* this seed will do */
    else
        order(c, r);
    snprintf(r->why, sizeof(r->why),
             "not all survivors have stored the new state: check their disks");
    return ST_AGAIN;
}

static void end_here(struct env_task *task, struct shard *on)
{
    struct cluster_rebuild_log *r = container_of(task, struct cluster_rebuild_log, task);
    r->done(r);
}

static void request_turn(struct cluster *c, struct cluster_rebuild_log *r)
{
    int st = advance(c, r);
    if (st == ST_AGAIN && c->shard->now_us < r->begun_us + REQUEST_US)
        return;
    r->st = st != 0 && r->ordered ? ST_UNCERTAIN : st;
    list_remove(&r->link);
    r->task.run = end_here;
    if (r->home == c->shard)
        end_here(&r->task, r->home);
    else
        CHECK(c->shard->env->ops->post(c->shard->env, r->home->id, &r->task, true));
}

void cluster_rebuild_log_arrived(struct cluster *c, struct cluster_rebuild_log *r)
{
    r->begun_us = c->shard->now_us;
    list_push_back(&c->rebuild.requests, &r->link);
    cluster_wake(c);
}

void cluster_rebuild_log_turn(struct cluster *c)
{
    const struct group *g = cluster_group(c);
    uint64_t now_us = c->shard->now_us;
    if (c->rebuild.led_us == 0 || (g != NULL && group_leads(g)))
        c->rebuild.led_us = now_us;
    else if (leader_heard_us(c) > c->rebuild.led_us)
        c->rebuild.led_us = leader_heard_us(c);
    if (c->state_news || c->newest_epoch == 0)
        return; /* the view is not that of the newest state */
    bool waits = cluster_reseed_turn(c);
    if ((!waits && list_empty(&c->rebuild.requests)) || now_us < c->rebuild.ask_us)
        return;
    c->rebuild.ask_us = now_us + ASK_US;
    survey(c);
    if (waits && all_have_stored(c))
        cluster_reseed_start(c);
    list_foreach_safe (node, spare, &c->rebuild.requests)
        if (!c->state_news)
            request_turn(c, list_entry(node, struct cluster_rebuild_log, link));
}

void cluster_rebuild_log_free(struct cluster *c)
{
    for (struct list_node *node; (node = list_pop_front(&c->rebuild.requests)) != NULL;)
        free(list_entry(node, struct cluster_rebuild_log, link)->orphan);
}
