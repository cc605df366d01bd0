#include <inttypes.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/hlc.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "group/group_private.h"
#include "node/node.h"

#define ADOPTED_TERM 1 /* that what was written without a group counts as */

/* --- life --- */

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

struct group_work *group_awake(struct group *g)
{
    if (g->work != &group_resting)
        return g->work;
    struct group_work *w = g->work = mem_zalloc(sizeof(*w));
    w->group = g;
    list_node_init(&w->sync_link);
    list_init(&w->queued);
    list_init(&w->waiting);
    list_init(&w->reads);
    list_init(&w->reads_ready);
    return w;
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
           w->rewrite_lsn == 0 && w->reads_count == 0 &&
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
    bool keep = r->heard_lately || r->sweep != NULL || r->scrub != NULL || !group_snapshot_rests(g);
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
    group_session_end(g);
    group_scrub_end(g);
    group_snapshot_end(g);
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
    heap_remove(&g->of->due, &g->due);
    g->leads = false;
    group_proposals_end(g, ST_CLOSED, ST_UNCERTAIN);
    group_reads_end(g);
    cold_rows_cancel(&g->work->rows, g->shard->engine);
    group_scrub_end(g);
}

void group_stop(struct group *g, int st, const char *why)
{
    if (g->state != GROUP_RUNNING)
        return;
    g->state = GROUP_STOPPED;
    g->error = st;
    g->of->counters.stopped++;
    log_event(LOG_ERROR, "group_stopped",
              "group=%" PRIu32 " replica=%" PRIu64 " error=%s why=%s do=%s", g->id,
              g->log.state.replica, status_text(st), why,
              "check the disk of this node: the replica is rebuilt from the others, unless this "
              "log says cold_tier_unwritable");
    g->log.unfit = true; /* for ever: so its entries need not be kept to know it */
    group_log_write_state(&g->log, &g->shard->batch, true);
    group_end(g);
}

static int core_create(struct group *g, bool fresh)
{
    const struct group_log_state *s = &g->log.state;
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
    if (start.commit > group_log_last(&g->log))
        st = ST_CORRUPT; /* what was committed is not all there */
    if (st == 0)
        st = raft_create(&start, &g->raft);
    if (st == 0)
        st = group_log_restore(&g->log, g->raft);
    if (st != 0)
        return st;
    g->commit = g->applied; /* the core says how far it goes on */
    /* A quorum keyspace may have been at this place before. */
    engine_keep_deleted(g->shard->engine, g->partition, TIER_PURGE_ALL);
    heap_update(&g->of->due, &g->due, raft_due_us(g->raft));
    return 0;
}

static struct engine_partition *partition_of(const struct group *g)
{
    return engine_partition(g->shard->engine, g->partition);
}

int group_found(struct group *g, uint64_t replica, const struct raft_config *config)
{
    CHECK(replica != 0);
    struct engine_partition *p = partition_of(g);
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

/* What was written plainly: index and rows as they are; the state in the log stands behind the
 * records of all of it, so whoever finds the state has those too. The rest of the log's rules holds
 * but for one: what precedes the base may not be flushed yet. Those records are needed by the
 * engine until it is, and a snapshot waits for that (group_snapshot.c). */
int group_adopt(struct group *g, uint64_t replica, const struct raft_config *config)
{
    CHECK(replica != 0);
    struct engine_partition *p = partition_of(g);
    struct shard *s = g->shard;
    uint64_t stamp = hlc_stamp(s->now_ms, 0); /* by which its rows lived until now */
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

/* A snapshot was installed, and the log does not say so: the rows are what counts. A log that has
 * its last entry too goes on behind it (5.1): what stands there may have been acknowledged. */
static int open_installed(struct group *g)
{
    struct group_log_state meta = g->log.state;
    struct raft_config config;
    int st = group_snapshot_meta(g, &meta, &config);
    if (st == ST_NOTFOUND)
        return 0;
    if (st != 0 || meta.base_index <= g->log.state.base_index)
        return st;
    bool there = group_log_has(&g->log, meta.base_index, meta.base_term);
    group_log_set_base(&g->log, meta.base_index, meta.base_term, meta.base_stamp, &config);
    group_log_write_state(&g->log, &g->shard->batch, !there);
    return 0;
}

/* Alone from now on (groups_set_anew()), unless it is already. */
static void open_anew(struct group *g)
{
    const struct groups *gs = g->of;
    uint64_t replica = gs->anew + g->id;
    struct raft_config config = {0}; /* of epoch 0: any picture knows better */
    if (g->log.state.replica == replica && g->log.state.birth == gs->options.birth)
        return;
    raft_config_set(&config, replica, gs->options.node, RAFT_VOTER);
    group_log_anew(&g->log, &g->shard->batch, replica, gs->options.birth, &config);
}

int group_open(struct group *g)
{
    struct engine_partition *p = partition_of(g);
    bool anew = g->of->anew != 0 && g->log.state.term != 0; /* 0: it waited to be added */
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
    if (st == 0 && p->index < g->log.state.base_index)
        st = ST_CORRUPT; /* rows that the log no longer has are not there */
    if (st == 0 && p->index > group_log_last(&g->log))
        st = ST_CORRUPT; /* the log was synced before the rows were written */
    p->actor = NODE_ACTOR_GROUP;
    g->applied = p->index;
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
    else
        group_rows_loaded(g);
    return 0;
}

/* --- the core's actions --- */

static void act_entries(struct group *g, const struct raft_action *a)
{
    struct group_work *w = group_awake(g);
    for (unsigned i = 0; i < a->entries.count; i++) {
        const struct raft_entry *e = &a->entries.list[i];
        group_log_append(&g->log, &g->shard->batch, e);
        uint64_t stamp = e->type == RAFT_COMMAND ? group_log_stamp(e->data) : 0;
        group_time_moved(g, stamp);
        w->unwritten_config |= e->type == RAFT_CONFIG;
    }
    g->of->counters.entries += a->entries.count;
    w->unwritten_seq = a->entries.seq;
}

static void act_state(struct group *g, const struct raft_action *a)
{
    g->log.state.term = a->state.term;
    g->log.state.vote = a->state.vote;
    g->log.state.commit = a->state.commit;
    g->log.state.promise_ms = a->state.promise_ms;
    group_log_write_state(&g->log, &g->shard->batch, false);
    group_awake(g)->unwritten_seq = a->state.seq;
}

static void act_role(struct group *g)
{
    struct raft_status status;
    raft_status(g->raft, &status);
    bool leads = status.role == RAFT_LEADER;
    if (leads && !g->leads) {
        g->of->counters.elections++;
        groups_wall_judge(g->of); /* who voted was heard */
        g->clock_index = 0;       /* its first entry brings the time: reads wait for it */
        g->clock_wanted = false;
    }
    if (!leads)
        group_reads_lose(g);
    g->leads = leads;
}

void group_heard(struct group *g, uint64_t id, uint64_t node)
{
    const struct raft_member *m = raft_config_find(raft_config(g->raft), id);
    if (m != NULL && m->node == node)
        return;
    struct group_rare *r = group_rare(g);
    r->heard_lately = true;
    for (unsigned i = 0; i < GROUP_HEARD; i++)
        if (r->heard[i].id == id) {
            r->heard[i].node = node;
            return;
        }
    r->heard[r->heard_next++ % GROUP_HEARD] = (struct group_heard){id, node};
}

static uint64_t heard_node(const struct group *g, uint64_t id)
{
    const struct group_rare *r = g->rare;
    for (unsigned i = 0; r != NULL && i < GROUP_HEARD; i++)
        if (r->heard[i].id == id)
            return r->heard[i].node;
    return 0;
}

/* Raft asks for every transfer by TIMEOUT_NOW, which pins the leadership at the receiver. */
static bool is_auto_transfer(const struct group *g, uint64_t node)
{
    const struct groups_cluster *of = g->of->options.of;
    struct raft_status status;
    raft_status(g->raft, &status);
    return !(status.transferring && g->pinning) && of != NULL && of->knows_auto(g->shard, node);
}

static void act_send(struct group *g, const struct raft_action *a)
{
    const struct raft_message *m = &a->send.message;
    uint64_t node = a->send.node != 0 ? a->send.node : heard_node(g, m->to);
    if (m->code != MESSAGE_TIMEOUT_NOW || !is_auto_transfer(g, node)) {
        groups_send(g->of, node, m);
        return;
    }
    struct raft_message unpinned = *m;
    unpinned.code = MESSAGE_TIMEOUT_AUTO;
    groups_send(g->of, node, &unpinned);
}

static void act(struct group *g, const struct raft_action *a)
{
    switch (a->type) {
    case RAFT_ACTION_ENTRIES:
        act_entries(g, a);
        break;
    case RAFT_ACTION_STATE:
        act_state(g, a);
        break;
    case RAFT_ACTION_SEND:
        act_send(g, a);
        break;
    case RAFT_ACTION_COMMIT:
        g->commit = a->index > g->commit ? a->index : g->commit;
        break;
    case RAFT_ACTION_PROPOSED:
        group_proposed(g, a->index);
        break;
    case RAFT_ACTION_READ_READY:
        group_read_ready(g, a->read.id, a->read.index);
        break;
    case RAFT_ACTION_READ_FAILED:
        group_read_failed(g, a->read.id);
        break;
    case RAFT_ACTION_ROLE:
        act_role(g);
        break;
    case RAFT_ACTION_CONFIG:
        break;
    case RAFT_ACTION_SNAPSHOT_READ:
        group_snapshot_read(g, a->snapshot_read.to, a->snapshot_read.stream, a->snapshot_read.index,
                            a->snapshot_read.offset);
        break;
    case RAFT_ACTION_SNAPSHOT_STORE:
        group_snapshot_store(g, a->snapshot_store.from, a->snapshot_store.chunk);
        break;
    }
}

/* What a frame brought came before its steps' common time, and so did all that a pass found to do;
 * but a read may be asked for in a callback. */
static uint64_t step_now_us(const struct group *g, enum raft_event_type type)
{
    if (PLANTED(lease_by_turn_begin))
        return g->shard->now_us;
    if (g->of->step_us != 0 && type != RAFT_READ)
        return g->of->step_us;
    return g->shard->env->ops->now_mono_us(g->shard->env); /* the turn may be old by now */
}

int group_step(struct group *g, struct raft_event *event)
{
    struct raft_actions *actions = &g->of->actions;
    CHECK(g->state == GROUP_RUNNING);
    CHECK(!g->of->stepping);
    g->of->stepping = true;
    event->now_us = step_now_us(g, event->type);
    int st = raft_step(g->raft, event, actions);
    for (unsigned i = 0; i < actions->count; i++)
        act(g, &actions->list[i]);
    g->of->stepping = false;
    uint64_t due_us = raft_due_us(g->raft);
    if (g->due.position == 0 || due_us < g->due.key) /* later ones are seen when this one comes */
        heap_update(&g->of->due, &g->due, due_us);
    if (actions->count > 0)
        groups_busy(g->of, g);
    return st;
}

/* --- what is durable --- */

void group_written(struct group *g, const struct log_record *record, uint64_t end_lsn)
{
    group_log_written(&g->log, record, end_lsn);
    struct group_work *w = g->work;
    if (w->unwritten_seq == 0)
        return;
    struct group_mark mark = {
        .seq = w->unwritten_seq, .lsn = end_lsn, .config = w->unwritten_config};
    w->unwritten_seq = 0;
    w->unwritten_config = false;
    if (w->marks_count == GROUP_MARKS_MAX) /* the last two become one, durable a little later */
        mark.config |= w->marks[--w->marks_count].config;
    w->marks[w->marks_count++] = mark;
    groups_busy(g->of, g);
}

/* A group of one is as durable as its node's policy says; all others sync before they answer. */
static bool must_sync(const struct group *g)
{
    const struct raft_config *config = raft_config(g->raft);
    if (PLANTED(vote_not_synced))
        return false;
    return g->shard->node->commit_on_sync || g->sync_first || config->count != 1 ||
           config->members[0].id != g->log.state.replica;
}

/* A configuration, and what precedes it, counts when it is synced, whatever the policy: who shrank
 * a group to one gives the others up then, and a log without it needs them. */
static bool config_unsynced(const struct group *g, uint64_t synced_lsn)
{
    const struct group_work *w = g->work;
    for (unsigned i = 0; i < w->marks_count; i++)
        if (w->marks[i].config && w->marks[i].lsn > synced_lsn)
            return true;
    return false;
}

static void persisted(struct group *g)
{
    struct group_work *w = g->work;
    if (w->marks_count == 0 || g->state != GROUP_RUNNING)
        return;
    struct env *env = g->shard->env;
    unsigned done = w->marks_count;
    uint64_t synced_lsn = env->ops->synced_lsn(env);
    if (must_sync(g) || config_unsynced(g, synced_lsn)) {
        for (done = 0; done < w->marks_count && w->marks[done].lsn <= synced_lsn; done++)
            ;
        if (done < w->marks_count) {
            g->of->sync_wanted = true;
            list_remove(&w->sync_link);
            list_push_back(&g->of->unsynced, &w->sync_link);
        }
    }
    if (done == 0)
        return;
    struct raft_event event = {.type = RAFT_PERSISTED, .seq = w->marks[done - 1].seq};
    w->marks_count -= done;
    memmove(w->marks, w->marks + done, w->marks_count * sizeof(w->marks[0]));
    group_step(g, &event);
}

/* A part of the log is written forward; what it waits for brings the next pass. */
static void rewrite(struct group *g)
{
    struct group_work *w = g->work;
    uint64_t bytes = group_log_rewrite_bytes(&g->log, w->rewrite_lsn);
    if (!groups_room(g->of, bytes))
        return; /* looked at again at the next upkeep */
    int st = group_log_rewrite(&g->log, &g->shard->batch, w->rewrite_lsn, &g->of->counters.copied);
    if (st == 0)
        w->rewrite_lsn = 0;
    else if (st == ST_CORRUPT)
        group_stop(g, st, "an entry in the log can't be read back");
}

void group_pass(struct group *g)
{
    if (g->state == GROUP_RUNNING && !g->doomed) {
        persisted(g);
        if (g->loaded && !g->resting) {
            g->loaded = false;
            group_step(g, &(struct raft_event){.type = RAFT_LOADED});
        }
    }
    group_snapshot_pass(g);
    if (g->state == GROUP_RUNNING && !g->doomed) {
        if (!g->resting)
            group_apply_ready(g);
        group_flush_entry(g);
    }
    if (g->work->rewrite_lsn != 0 && !g->doomed && !g->resting)
        rewrite(g);
    if (!g->resting)
        group_log_next_window(&g->log, g->work->rows.left > 0 ? g->applied + 1 : 0);
    if (g->state == GROUP_RUNNING && !g->doomed)
        group_scrub_pass(g);
}

/* --- the log's base --- */

static void move_base(struct group *g, uint64_t index)
{
    group_log_set_base(&g->log, index, group_log_term(&g->log, index), g->log_stamp, NULL);
    group_log_write_state(&g->log, &g->shard->batch, false);
    group_step(g, &(struct raft_event){.type = RAFT_COMPACTED, .compacted = index});
}

/* The lowest index that some member still needs as far as the leader knows. */
static uint64_t lowest_match(const struct group *g, uint64_t limit)
{
    const struct raft_config *config = raft_config(g->raft);
    for (unsigned i = 0; g->leads && i < config->count; i++) {
        uint64_t match, heard_us;
        if (config->members[i].id != g->log.state.replica &&
            raft_progress(g->raft, config->members[i].id, &match, &heard_us) == 0 && match < limit)
            limit = match;
    }
    uint64_t pinned = group_snapshot_pinned(g);
    return pinned < limit ? pinned : limit;
}

/* Lets entries go whose rows are flushed, but those that followers need, up to a cap: who is
 * further behind gets a snapshot. What follows one that is being sent is kept for longer, or it
 * would have to be sent again. */
static void compact(struct group *g)
{
    uint64_t flushed = partition_of(g)->flushed_index, base = g->log.state.base_index, bytes = 0;
    if (flushed <= base || flushed > g->applied)
        return;
    uint64_t target = lowest_match(g, flushed), floor = flushed;
    uint64_t pinned = group_snapshot_pinned(g), keep = g->of->options.log_keep_bytes;
    while (floor > base && floor > target) {
        bytes += group_log_entry(&g->log, floor)->bytes + LOG_RECORD_HEADER_BYTES;
        if (bytes > (floor > pinned ? keep * GROUP_SNAPSHOT_KEEP : keep))
            break;
        floor--;
    }
    if (floor > base)
        move_base(g, floor);
}

void group_forget_below(struct group *g, uint64_t lsn)
{
    if (g->state != GROUP_RUNNING || g->doomed)
        return;
    uint64_t flushed = partition_of(g)->flushed_index, index = g->log.state.base_index;
    for (uint64_t i = index + 1; i <= flushed && i <= g->applied; i++)
        if (group_log_entry(&g->log, i)->lsn < lsn)
            index = i;
    if (index > g->log.state.base_index)
        move_base(g, index);
}

void group_upkeep(struct group *g)
{
    if (g->state == GROUP_RUNNING && !g->doomed) {
        compact(g);
        group_session_upkeep(g);
        group_clock_hand_on(g);
        group_scrub_upkeep(g);
    }
    group_snapshot_upkeep(g);
    rest(g);
    if (g->resting || g->work->rewrite_lsn != 0 || (g->leads && g->clock_index == 0))
        groups_busy(g->of, g);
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
        .flushed_index = partition_of(g)->flushed_index,
        .log_bytes = group_log_bytes(&g->log),
        .installing = group_snapshot_installing(g),
    };
    if (g->raft != NULL)
        raft_status(g->raft, &s.raft);
    *ret_status = s;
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
    if ((!must_sync(g) || g->sync_first) && !ready_for_others(g)) {
        g->of->sync_wanted = true;
        groups_busy(g->of, g);
        return ST_AGAIN;
    }
    if (!groups_room(g->of, 0))
        return ST_NOSPACE;
    return group_step(g, &(struct raft_event){.type = RAFT_CHANGE, .change = config});
}

void group_holders(const struct group *g, uint64_t index, unsigned *ret_holders,
                   unsigned *ret_members)
{
    const struct raft_config *config = group_config(g);
    struct env *env = g->shard->env;
    unsigned holders = 0;
    for (unsigned i = 0; i < config->count; i++) {
        uint64_t id = config->members[i].id, match = 0, heard_us;
        if (id != g->log.state.replica) {
            holders += raft_progress(g->raft, id, &match, &heard_us) == 0 && match >= index;
        } else if (index <= g->log.state.base_index) {
            holders++; /* flushed, behind a sync */
        } else {       /* batches are synced whole */
            uint64_t lsn = group_log_entry(&g->log, index)->lsn;
            holders += lsn != 0 && lsn < env->ops->synced_lsn(env);
        }
    }
    *ret_holders = holders;
    *ret_members = config->count;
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

bool group_keep_commit(struct group *g)
{
    if (g->state != GROUP_RUNNING || g->log.state.commit >= g->applied)
        return true;
    if (!groups_room(g->of, 0))
        return false;
    g->log.state.commit = g->applied;
    group_log_write_state(&g->log, &g->shard->batch, false);
    return true;
}

void group_damaged(struct group *g, int st)
{
    group_stop(g, st, "a row can't be read");
}

const struct raft *group_raft(const struct group *g)
{
    return g->raft;
}
