/* How a replica of a group starts: as a new one, from the rows of a standalone node, or from what
 * its log and rows hold after a restart. Each way ends by creating the Raft core. */
#include <inttypes.h>

#include "base/check.h"
#include "base/hlc.h"
#include "base/logger.h"
#include "base/planted.h"
#include "base/status.h"
#include "group/group_repair.h"
#include "node/node.h"

#define ADOPTED_TERM 1 /* the term assigned to writes made before the group existed */

static int core_create(struct group *g, bool fresh)
{
    const struct group_log_state *s = &g->log.state;
    const struct groups_cluster *of = g->of->options.of;
    struct raft_start start = {
        .group = g->id,
        .id = s->replica,
        .seed = g->shard->env->ops->random(g->shard->env),
        .now_us = g->shard->env->ops->now_mono_us(g->shard->env),
        .limits = &g->of->options.limits,
        .reader = &g->log.reader,
        .fresh = fresh,
        .term = s->term,
        .vote = s->vote,
        .promise_ms = s->promise_ms,
        .commit = s->commit > g->applied ? s->commit : g->applied,
        .applied = g->applied,
        .compacted_index = s->base_index,
        .compacted_term = s->base_term,
    };
    int st = 0;
    group_log_config(&g->log, &start.config);
    /* A copy that lacks the replica begins it again, under the id that it had. */
    start.doubts = of != NULL && (!fresh || start.config.count == 0 || of->unverified(g->shard));
    if (start.commit > group_log_last(&g->log))
        st = ST_CORRUPT; /* committed entries are missing from the log */
    if (st == 0)
        st = raft_create(&start, &g->raft);
    if (st == 0)
        st = group_log_restore(&g->log, g->raft);
    if (st != 0)
        return st;
    groups_show_replica(g->of, g->id, s->replica);
    g->always_alone = raft_quorum_alone(g->raft);
    g->commit = g->applied; /* the core reports any higher commit index */
    /* A quorum keyspace may have been at this place before. */
    engine_keep_deleted(g->shard->engine, g->partition, TIER_PURGE_ALL);
    heap_update(&g->of->due, &g->due, raft_due_us(g->raft));
    return 0;
}

int group_found(struct group *g, uint64_t replica, const struct raft_config *config)
{
    CHECK(replica != 0);
    struct engine_partition *p = group_engine_partition(g);
    g->log.state = (struct group_log_state){.replica = replica, .birth = g->of->options.birth};
    group_log_set_base(&g->log, 0, 0, 0, config);
    p->actor = NODE_ACTOR_GROUP;
    p->judge_ms = 1; /* nothing has expired yet */
    int st = core_create(g, true);
    if (st != 0)
        return st;
    group_log_write_state(&g->log, &g->shard->batch, true);
    group_rows_loaded(g);
    groups_busy(g->of, g);
    return 0;
}

/* Starts a group from a standalone node's rows and index. The group's state is logged after all
 * standalone writes, so a replay that finds the state has those too. Unlike in other groups, writes
 * before the log's base may be unflushed. The engine needs their records until the flush, and a
 * snapshot waits for it (group_snapshot.c). */
int group_adopt(struct group *g, uint64_t replica, const struct raft_config *config)
{
    CHECK(replica != 0);
    struct engine_partition *p = group_engine_partition(g);
    struct shard *s = g->shard;
    uint64_t stamp = hlc_stamp(s->now_ms, 0); /* the time that has decided expiry so far */
    g->log.state = (struct group_log_state){.replica = replica, .birth = g->of->options.birth};
    group_log_set_base(&g->log, p->index, ADOPTED_TERM, stamp, config);
    g->log.state.term = ADOPTED_TERM;
    p->actor = NODE_ACTOR_GROUP;
    p->judge_ms = group_judge_ms(p->stamp);
    g->applied = p->index;
    g->applied_stamp = p->stamp;
    group_time_moved(g, stamp);
    int st = core_create(g, true);
    if (st != 0)
        return st;
    group_log_write_state(&g->log, &s->batch, true);
    group_rows_loaded(g);
    groups_busy(g->of, g);
    return 0;
}

/* Recovers a snapshot that was installed but not recorded in the log: the rows take precedence. A
 * log that has the snapshot's last entry keeps its later entries, which may have been acknowledged
 * (dissertation 5.1). If damage hides whether there was one, the log alone counts. */
static int open_installed(struct group *g)
{
    struct group_log_state meta = g->log.state;
    struct raft_config config;
    if (group_engine_partition(g)->unknown)
        return 0;
    int st = group_snapshot_meta(g, &meta, &config);
    if (st == ST_NOTFOUND || (st == ST_CORRUPT && g->of->anew == 0 &&
                              engine_partition_lost(g->shard->engine, g->partition)))
        return 0;
    if (st != 0 || meta.base_index <= g->log.state.base_index)
        return st;
    bool there = group_log_has(&g->log, meta.base_index, meta.base_term);
    group_log_set_base(&g->log, meta.base_index, meta.base_term, meta.base_stamp, &config);
    group_log_write_state(&g->log, &g->shard->batch, !there);
    return 0;
}

/* Makes this replica its group's only member (groups_set_anew()), unless that is already done. */
static void open_anew(struct group *g)
{
    const struct groups *gs = g->of;
    uint64_t replica = gs->anew + g->id;
    struct raft_config config = {0}; /* epoch 0, so any cluster view supersedes it */
    if (g->log.state.replica == replica && g->log.state.birth == gs->options.birth)
        return;
    raft_config_set(&config, replica, gs->options.node, RAFT_VOTER);
    group_log_anew(&g->log, &g->shard->batch, replica, gs->options.birth, &config);
}

int group_open(struct group *g)
{
    struct engine_partition *p = group_engine_partition(g);
    bool anew = g->of->anew != 0 && g->log.state.term != 0; /* term 0: it was never added */
    bool former = g->log.state.birth == g->of->options.birth || anew;
    if (PLANTED(wiped_votes_as_former))
        former = true;
    if (!former) {
        g->state = GROUP_ORPHAN;
        log_event(LOG_WARNING, "group_orphan", "group=%" PRIu32 " replica=%" PRIu64 " why=%s do=%s",
                  g->id, g->log.state.replica, "its directory was copied or restored",
                  "nothing while other nodes have it: it is rebuilt from them; else start this "
                  "node with found-anew");
        return 0;
    }
    int st = g->log.unfit ? ST_CORRUPT : open_installed(g);
    if (st == 0)
        st = group_log_check(&g->log);
    g->applied = p->unknown ? g->log.state.base_index : p->index;
    if (st == 0 && g->applied < g->log.state.base_index)
        st = ST_CORRUPT; /* the rows lack entries that the log has already dropped */
    if (st == 0 && g->applied > group_log_last(&g->log))
        st = ST_CORRUPT; /* rows can't be ahead of the log, which is synced first */
    p->actor = NODE_ACTOR_GROUP;
    g->applied_stamp = p->stamp;
    p->judge_ms = group_judge_ms(p->stamp);
    g->log_stamp = g->log.state.base_stamp;
    if (group_log_replayed_stamp(&g->log) > g->log_stamp)
        g->log_stamp = group_log_replayed_stamp(&g->log);
    if (p->stamp > g->log_stamp)
        g->log_stamp = p->stamp;
    g->log_us = g->shard->now_us;
    if (st == 0 && anew)
        open_anew(g);
    if (st == 0)
        st = core_create(g, false);
    if (st != 0)
        group_stop(g, st, "what the directory holds of it does not fit together");
    else if (p->unknown)
        group_repair_block(g);
    else
        group_rows_loaded(g);
    return 0;
}
