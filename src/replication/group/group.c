/* One replica of a Raft group: its memory, its work in each turn, how it stops, and the calls that
 * show its status or change its members and leader. group_private.h lists the other parts. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "group/group_backlog.h"
#include "group/group_pins.h"
#include "group/group_repair.h"
#include "raft/bond.h"
#include "store/tier_damage.h"

void group_log_loaded(struct group_log *log, int st)
{
    struct group *g = container_of(log, struct group, log);
    if (st == ST_CORRUPT || (st != 0 && group_log_failures(log) >= GROUP_READ_FAILURES_MAX))
        group_stop(g, st, "an entry in the log can't be read back");
    else if (st != 0)
        group_rest(g, st, "log");
    g->loaded = true; /* who asked asks again */
    groups_busy(g->of, g);
}

void group_rest(struct group *g, int st, const char *what)
{
    if (!g->resting)
        log_event(LOG_WARNING, "group_read_failed", "group=%" PRIu32 " of=%s error=%s", g->id, what,
                  status_text(st));
    g->resting = true;
}

#define NO_NODES(head)                                                                \
    {                                                                                 \
        .root = {(struct list_node *)&(head).root, (struct list_node *)&(head).root } \
    }
const struct group_work group_resting = {
    .sync_link = {(struct list_node *)&group_resting.sync_link,
                  (struct list_node *)&group_resting.sync_link},
    .queued = NO_NODES(group_resting.queued),
    .waiting = NO_NODES(group_resting.waiting),
    .barriers = NO_NODES(group_resting.barriers),
    .reads = NO_NODES(group_resting.reads),
    .reads_ready = NO_NODES(group_resting.reads_ready),
};

struct group *group_new(struct groups *gs, uint32_t id)
{
    struct group *g = mem_zalloc(sizeof(*g));
    g->of = gs;
    g->shard = gs->shard;
    g->id = id;
    g->partition = (uint16_t)id;
    g->work = (struct group_work *)&group_resting;
    group_log_init(&g->log, &gs->log_owner, id);
    list_node_init(&g->link);
    return g;
}

struct group_rare *group_rare(struct group *g)
{
    if (g->rare == NULL)
        g->rare = mem_zalloc(sizeof(*g->rare));
    return g->rare;
}

static void work_free(struct group *g)
{
    if (g->work == &group_resting)
        return;
    list_remove(&g->work->sync_link);
    group_growth_end(g);
    buffer_free(&g->work->entry);
    free(g->work);
    g->work = (struct group_work *)&group_resting;
}

/* Whether nothing is under way, nor was lately refused. */
static bool work_done(const struct group *g)
{
    const struct group_work *w = g->work;
    struct env *env = g->shard->env;
    return w->marks_count == 0 && w->unwritten_seq == 0 && w->entry_count == 0 &&
           list_empty(&w->queued) && list_empty(&w->waiting) && w->rows.left == 0 && w->half == 0 &&
           w->rewrite_lsn == 0 && w->reads_count == 0 && list_empty(&w->barriers) &&
           !group_large_busy(g) && !group_grows(g) &&
           w->sync_first_lsn <= env->ops->synced_lsn(env) &&
           (w->clock_refused_us == 0 ||
            g->shard->now_us - w->clock_refused_us >= GROUP_CLOCK_REFUSED_US);
}

/* What has come to its end gives its memory back. */
static void rest(struct group *g)
{
    struct group_work *w = g->work;
    if (w != &group_resting && w->entry_count == 0)
        buffer_free(&w->entry);
    if (work_done(g))
        work_free(g);
    group_log_rest(&g->log);
    struct group_rare *r = g->rare;
    if (r == NULL)
        return;
    bool keep = r->heard_lately || r->scrub != NULL || !group_snapshot_rests(g);
    r->heard_lately = false;
    if (keep)
        return;
    free(r);
    g->rare = NULL;
}

void group_free(struct group *g)
{
    if (g == NULL)
        return;
    cold_rows_cancel(&g->work->rows, g->shard->engine);
    group_large_end(g);
    group_scrub_end(g);
    group_snapshot_end(g);
    group_pins_end(g);
    group_backlog_end(g);
    heap_remove(&g->of->due, &g->due);
    list_remove(&g->link);
    work_free(g);
    raft_free(g->raft);
    group_log_free(&g->log);
    free(g->rare);
    free(g);
}

void group_end(struct group *g)
{
    if (g->raft != NULL)
        raft_bond_release(g->raft, NULL);
    heap_remove(&g->of->due, &g->due);
    g->leads = false;
    group_proposals_end(g, ST_CLOSED, ST_UNCERTAIN);
    group_reads_end(g);
    group_pins_end(g);
    group_backlog_end(g);
    cold_rows_cancel(&g->work->rows, g->shard->engine);
    group_large_end(g);
    group_scrub_end(g);
}

static void halt(struct group *g, int st)
{
    g->state = GROUP_STOPPED;
    g->error = st;
    g->of->counters.stopped++;
    g->log.unfit = true; /* for ever: so its entries need not be kept to know it */
    group_log_write_state(&g->log, &g->shard->batch, true);
    group_end(g);
}

void group_stop(struct group *g, int st, const char *why)
{
    if (g->state != GROUP_RUNNING)
        return;
    log_event(LOG_ERROR, "group_stopped",
              "group=%" PRIu32 " replica=%" PRIu64 " error=%s why=%s do=%s", g->id,
              g->log.state.replica, status_text(st), why,
              "check the disk of this node: the replica is rebuilt from the others, unless this "
              "log says cold_tier_unwritable");
    halt(g, st);
}

bool group_always_alone(const struct group *g)
{
    return g->always_alone && g->state == GROUP_RUNNING;
}

void group_outdated(struct group *g)
{
    CHECK(g->state == GROUP_RUNNING);
    log_event(LOG_WARNING, "group_outdated", "group=%" PRIu32 " replica=%" PRIu64 " text=%s", g->id,
              g->log.state.replica,
              "the data directory is a copy from when this was the only replica: it is rebuilt "
              "from the others, and what it has accepted since the start is lost");
    halt(g, ST_CORRUPT);
}

/* A part of the log is written forward; what it waits for brings the next pass. */
static void rewrite(struct group *g)
{
    struct group_work *w = g->work;
    uint64_t bytes = group_log_rewrite_bytes(&g->log, w->rewrite_lsn, w->rewrite_index);
    if (!groups_room(g->of, bytes))
        return; /* looked at again at the next upkeep */
    int st = group_log_rewrite(&g->log, &g->shard->batch, w->rewrite_lsn, &w->rewrite_index,
                               &g->of->counters.copied);
    if (st == 0)
        w->rewrite_lsn = 0;
    else if (st == ST_CORRUPT)
        group_stop(g, st, "an entry in the log can't be read back");
}

void group_pass(struct group *g)
{
    if (g->state == GROUP_RUNNING && !g->doomed) {
        group_persisted(g);
        if (g->loaded && !g->resting) {
            g->loaded = false;
            group_step(g, &(struct raft_event){.type = RAFT_LOADED});
        }
    }
    group_snapshot_pass(g);
    if (g->state == GROUP_RUNNING && !g->doomed) {
        if (!g->resting)
            group_apply_ready(g);
        if (unlikely(g->work->rows.left > 0 || g->pressed))
            group_backlog_waits(g);
        if (unlikely(g->applied < g->commit || g->backlog_bytes != 0))
            group_backlog_shed(g);
        if (likely(!group_barrier_waits(g)))
            group_flush_entry(g);
    }
    if (group_large_busy(g))
        group_large_pass(g);
    if (group_grows(g))
        group_growth_pass(g);
    if (g->work->rewrite_lsn != 0 && !g->doomed && !g->resting)
        rewrite(g);
    if (!g->resting)
        group_log_next_window(&g->log, g->work->rows.left > 0 ? g->applied + 1 : 0);
    if (g->state == GROUP_RUNNING && !g->doomed)
        group_scrub_pass(g);
}

void group_upkeep(struct group *g)
{
    if (g->state == GROUP_RUNNING && !g->doomed) {
        g->trial -= g->trial > 0;
        group_compact(g);
        group_clock_resign(g);
        group_clock_hand_on(g);
        group_scrub_upkeep(g);
    }
    group_snapshot_upkeep(g);
    /* Retries what could not be done: an idle group gets no other pass. */
    if (g->resting || g->work != &group_resting || g->rare != NULL || g->log.window != NULL ||
        g->applied < g->commit || (g->leads && (g->clock_index == 0 || g->clock_wanted)))
        groups_busy(g->of, g);
    rest(g);
    g->resting = false;
}

/* --- the outside --- */

void group_status(const struct group *g, struct group_status *ret_status)
{
    struct group_status s = {
        .state = g->state,
        .error = g->error,
        .id = g->log.state.replica,
        .applied_stamp = g->applied_stamp,
        .flushed_index = group_engine_partition(g)->flushed_index,
        .log_bytes = group_log_bytes(&g->log),
        .installing = group_snapshot_installing(g),
        .blocked = group_repair_pauses(g),
        .repair_error = group_repair_error(g),
    };
    if (g->raft != NULL)
        raft_status(g->raft, &s.raft);
    *ret_status = s;
}

uint32_t group_take_rows_used(struct group *g)
{
    uint32_t rows = g->rows_used;
    g->rows_used = 0;
    return rows;
}

const struct raft_config *group_config(const struct group *g)
{
    static const struct raft_config none;
    return g->raft != NULL ? raft_config(g->raft) : &none;
}

uint32_t group_id(const struct group *g)
{
    return g->id;
}

uint64_t group_applied(const struct group *g)
{
    return g->applied;
}

bool group_leads(const struct group *g)
{
    return g->leads;
}

uint64_t group_leader_node(const struct group *g)
{
    if (g->state != GROUP_RUNNING)
        return 0;
    uint64_t leader = raft_leader(g->raft);
    const struct raft_member *m =
        leader != 0 ? raft_config_find(raft_config(g->raft), leader) : NULL;
    return m != NULL ? m->node : 0;
}

/* A group of one may have counted what was only written, as the policy allows it. Before others
 * rest on its log, all of it is synced, and from then on it syncs like any group. */
static bool ready_for_others(struct group *g)
{
    struct env *env = g->shard->env;
    if (!g->sync_first) {
        g->sync_first = true;
        group_awake(g)->sync_first_lsn = g->log.written_lsn;
    }
    return g->work->sync_first_lsn <= env->ops->synced_lsn(env);
}

int group_change(struct group *g, const struct raft_config *config)
{
    if (!g->leads)
        return ST_CLOSED;
    if (g->held)
        return ST_AGAIN;
    if ((!group_must_sync(g) || g->sync_first) && !ready_for_others(g)) {
        g->of->sync_wanted = true;
        groups_busy(g->of, g);
        return ST_AGAIN;
    }
    if (!groups_room(g->of, 0))
        return ST_NOSPACE;
    return group_step(g, &(struct raft_event){.type = RAFT_CHANGE, .change = config});
}

static int transfer(struct group *g, uint64_t to, bool pinning)
{
    struct raft_status status;
    if (!g->leads)
        return ST_CLOSED;
    raft_status(g->raft, &status);
    if (g->held || status.transferring)
        return ST_AGAIN;
    g->pinning = pinning;
    g->transferred = true;
    return group_step(g, &(struct raft_event){.type = RAFT_TRANSFER, .transfer_to = to});
}

int group_transfer(struct group *g, uint64_t to)
{
    return transfer(g, to, false);
}

int group_transfer_pinned(struct group *g, uint64_t to)
{
    return transfer(g, to, true);
}

bool group_transfer_to_fit(struct group *g)
{
    const struct groups_cluster *of = g->of->options.of;
    return g->leads && of != NULL && of->hands_over(g->shard, g);
}

bool group_heals(const struct group *g, int st)
{
    return st == ST_CORRUPT && tier_damage_heals(g->shard->node->damage);
}

bool group_damage_marked(struct group *g, uint32_t generation)
{
    if (!group_heals(g, ST_CORRUPT))
        return false;
    tier_damage_mark(g->shard->node->damage, g->partition, generation);
    return true;
}

bool group_readable(const struct group *g)
{
    return !group_engine_partition(g)->unknown && !group_snapshot_installing(g);
}

void group_damaged(struct group *g, int st)
{
    group_stop(g, st, "a row can't be read");
}

const struct raft *group_raft(const struct group *g)
{
    return g->raft;
}
