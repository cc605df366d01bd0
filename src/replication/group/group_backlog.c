#include "group/group_backlog.h"

#include "group/group_private.h"
#include "group/group_repair.h"
#include "node/shares.h"

#define TURN_READS      64   /* the least budget, for all groups of a shard together */
#define BACKLOG_ENTRIES 16   /* a replica has a backlog if more than these wait, */
#define BACKLOG_MS      1000 /* and its rows are this much older than its log */

/* An entry that has waited is exempt: further rounds would make it the keeper (group_large.h). */
static bool is_spent(const struct group *g, uint64_t reads)
{
    const struct groups *gs = g->of;
    if (likely(gs->backlog_reads < TURN_READS) || g->work->large.rows_index == g->applied + 1)
        return false;
    uint64_t others = reads - gs->reads_before - gs->backlog_reads;
    unsigned members = group_config(g)->count, followers = members > 0 ? members - 1 : 0;
    return gs->backlog_reads >= TURN_READS + followers * others;
}

bool group_backlog_ask(struct group *g, const struct key *key)
{
    struct engine *e = g->shard->engine;
    uint64_t reads = engine_inline_reads(e);
    if (is_spent(g, reads))
        return cold_rows_fetch(&g->work->rows, e, key);
    bool is_cold = cold_rows_ask(&g->work->rows, e, key);
    g->of->backlog_reads += engine_inline_reads(e) - reads;
    return is_cold;
}

bool group_has_backlog(const struct group *g)
{
    uint64_t beyond = g->applied + BACKLOG_ENTRIES + 1;
    return g->commit >= beyond && (g->work->rows.left > 0 || g->pressed) &&
           hlc_wall_ms(g->log_stamp) > hlc_wall_ms(g->applied_stamp) + BACKLOG_MS &&
           !(g->leads && group_log_has(&g->log, beyond, raft_term(g->raft)));
}

void group_backlog_waits(struct group *g)
{
    const struct groups_cluster *of = g->of->options.of;
    if (of != NULL && group_has_backlog(g))
        of->tell_backlog(g->shard, g->id);
}

static void count_held(struct group *g, uint64_t bytes)
{
    g->of->backlog_bytes -= g->backlog_bytes;
    g->backlog_bytes = bytes < UINT32_MAX ? (uint32_t)bytes : UINT32_MAX;
    g->of->backlog_bytes += g->backlog_bytes;
}

void group_backlog_end(struct group *g)
{
    count_held(g, 0);
}

void group_backlog_shed(struct group *g)
{
    bool waits =
        g->applied < g->commit && !g->leads && g->state == GROUP_RUNNING && !group_repairing(g);
    count_held(g, waits ? raft_held_bytes(g->raft) : 0);
    uint64_t share = shares_limit(g->shard->node, SHARE_UNAPPLIED);
    if (g->of->backlog_bytes <= share || g->backlog_bytes <= share / g->of->count)
        return;
    /* Reading a longer entry back would take more memory than keeping it. */
    group_step(g, &(struct raft_event){.type = RAFT_SHED, .shed_bytes_max = share});
    count_held(g, g->state == GROUP_RUNNING ? raft_held_bytes(g->raft) : 0);
}

void groups_backlog_turn_end(struct groups *gs)
{
    gs->reads_before = engine_inline_reads(gs->shard->engine);
    gs->backlog_reads = 0;
}
