#include "group/group_repair.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/logger.h"
#include "base/planted.h"
#include "base/status.h"
#include "group/group_pins.h"
#include "node/timing.h"

#define COPIES_MAX     16       /* of a shard; a blocked replica does not wait for a place */
#define ASK_AGAIN_US   400000   /* without an answer, at the earliest */
#define ASK_LATEST_US  4000000  /* below SILENCE_US */
#define SILENCE_US     5000000  /* then the donor is given up */
#define RETRY_US       1000000  /* after a failure of the donor */
#define RETRY_LOCAL_US 30000000 /* after one of this node, such as a full disk */

enum phase {
    IDLE,
    ASKS,  /* for a chunk */
    FEEDS, /* it to the tier */
    WHOLE, /* all chunks are fed */
    SWAPS,
};

struct group_repair {
    struct group *group;
    bool blocked, rests; /* rests: the row is not read again before the next upkeep */
    uint32_t attempt;
    int error;
    uint64_t again_us;
    uint64_t paused_applied, paused_commit; /* when it last applied nothing */
    struct group_spilled spilled;

    /* the copy */
    enum phase phase;
    uint64_t donor, donor_node, stream;
    uint64_t floor, index; /* A and S; index 0: not known yet */
    uint64_t offset, total;
    uint64_t began_us, asked_us, heard_us;
    uint64_t unanswered_us; /* when the oldest open question was asked; 0: there is none */
    uint64_t patience_us;   /* from a question to its repeat */
    uint64_t slack_us; /* added to SILENCE_US on a slow link, so that a repeat can be answered */
    struct engine_install *rows;
    int st; /* of its last step */
    bool last, yields;
};

static struct group_repair *repair_of(const struct group *g)
{
    return g->rare != NULL ? g->rare->repair : NULL;
}

/* Returns the group's repair, which applies nothing from now on. */
static struct group_repair *repair_pause(struct group *g)
{
    struct group_repair *x = repair_of(g);
    if (x == NULL)
        x = group_rare(g)->repair = mem_zalloc(sizeof(*x));
    g->of->flush_wanted |= !group_repair_pauses(g); /* so that the log holds only what waits */
    x->group = g;
    x->paused_applied = g->applied;
    groups_busy(g->of, g);
    return x;
}

void group_repair_block(struct group *g)
{
    struct group_repair *x = repair_pause(g);
    x->blocked = x->rests = true;
}

bool group_repair_pauses(const struct group *g)
{
    const struct group_repair *x = repair_of(g);
    return x != NULL && (x->phase != IDLE || (x->blocked && g->applied == x->paused_applied));
}

bool group_repair_holds(const struct group *g)
{
    const struct group_repair *x = repair_of(g);
    return x != NULL && (x->phase != IDLE || x->rests || group_engine_partition(g)->unknown);
}

bool group_repair_swaps(const struct group *g)
{
    return repair_of(g) != NULL && repair_of(g)->phase == SWAPS;
}

bool group_repair_busy(const struct group *g)
{
    const struct group_repair *x = repair_of(g);
    return x != NULL && x->rows != NULL && engine_install_busy(x->rows);
}

int group_repair_error(const struct group *g)
{
    return repair_of(g) != NULL ? repair_of(g)->error : 0;
}

bool group_repairing(const struct group *g)
{
    return repair_of(g) != NULL;
}

/* --- the copy --- */

void group_repair_send(struct group *g, uint64_t to, uint64_t node, const struct message_repair *r)
{
    const struct raft_message m = {
        .code = MESSAGE_REPAIR,
        .group = g->id,
        .to = to,
        .from = g->log.state.replica,
        .term = raft_term(g->raft),
        .repair = *r,
    };
    groups_tell(g->of, node, &m);
}

static void tell(struct group_repair *x, enum repair_step step, uint64_t to, uint64_t node)
{
    const struct message_repair r = {
        .step = (uint8_t)step,
        .attempt = x->attempt,
        .stream = x->stream,
        .index = x->floor,
        .offset = x->offset,
        .total = x->total,
    };
    group_repair_send(x->group, to, node, &r);
}

static void tell_leader(struct group_repair *x, enum repair_step step)
{
    tell(x, step, raft_leader(x->group->raft), group_leader_node(x->group));
}

/* Each repeat makes the donor send the chunk again, which would flood a narrow link. */
static void back_off(struct group_repair *x, uint64_t waited_us)
{
    uint64_t us = 2 * waited_us;
    x->patience_us = us < ASK_AGAIN_US ? ASK_AGAIN_US : us < ASK_LATEST_US ? us : ASK_LATEST_US;
}

static void ask(struct group_repair *x)
{
    x->phase = ASKS;
    x->asked_us = x->group->shard->now_us;
    if (x->unanswered_us != 0)
        back_off(x, x->patience_us);
    else
        x->unanswered_us = x->asked_us;
    if (PLANTED(repair_slow_at_limit) && x->unanswered_us == x->asked_us &&
        x->paused_commit < x->group->commit)
        return;
    tell(x, REPAIR_WANT, x->donor, x->donor_node);
}

static void copy_free(struct group_repair *x)
{
    x->group->of->repairs -= x->phase != IDLE;
    engine_install_free(x->rows);
    x->rows = NULL;
    x->phase = IDLE;
    x->index = x->offset = x->total = 0;
    x->yields = false;
}

static void copy_end(struct group_repair *x, uint64_t retry_us)
{
    tell(x, REPAIR_OVER, x->donor, x->donor_node);
    if (raft_leader(x->group->raft) != x->donor)
        tell_leader(x, REPAIR_OVER);
    copy_free(x);
    x->again_us = x->group->shard->now_us + retry_us;
    groups_busy(x->group->of, x->group);
}

static void copy_fail(struct group_repair *x, const char *why, int own_st)
{
    log_event(LOG_WARNING, "repair_failed", "partition=%u attempt=%" PRIu32 " why=%s do=%s",
              x->group->partition, x->attempt, why,
              own_st == 0 ? "nothing: it is tried again"
                          : "check this node's disk: it needs space for a second copy of the "
                            "partition. It is tried again");
    x->error = own_st;
    copy_end(x,
             own_st == 0 ? RETRY_US : RETRY_LOCAL_US + group_rows_pause_us(x->group, x->began_us));
}

bool group_repair_due(const struct group *g, uint32_t *ret_attempts)
{
    const struct group_repair *x = repair_of(g);
    if (g->state != GROUP_RUNNING || raft_term(g->raft) == 0 ||
        (g->rare != NULL && g->rare->install != NULL) ||
        (x != NULL && (x->phase != IDLE || g->shard->now_us < x->again_us)))
        return false;
    *ret_attempts = x != NULL ? x->attempt : 0;
    /* A leader that can still apply serves until it has handed over. */
    return group_repair_pauses(g) || (!g->leads && g->of->repairs < COPIES_MAX);
}

void group_repair_begin(struct group *g, uint64_t donor, uint64_t donor_node)
{
    struct group_repair *x = repair_pause(g);
    CHECK(x->phase == IDLE);
    g->of->repairs++;
    x->attempt++;
    x->error = 0;
    x->donor = donor;
    x->donor_node = donor_node;
    x->stream = g->shard->env->ops->random(g->shard->env) | 1;
    x->floor = PLANTED(repair_takes_older_rows) ? 0 : g->applied;
    x->began_us = x->heard_us = g->shard->now_us;
    x->unanswered_us = x->slack_us = 0;
    x->patience_us = ASK_AGAIN_US;
    ask(x);
    tell_leader(x, REPAIR_REPORT);
}

static void on_step(struct engine_install *rows, int st)
{
    struct group_repair *x = engine_install_ctx(rows);
    x->st = st;
    groups_busy(x->group->of, x->group);
}

static void take_rows(struct group *g, struct group_repair *x, const struct message_repair *r)
{
    if (r->index == 0 || r->index < x->floor || (x->index != 0 && r->index != x->index)) {
        copy_fail(x, "the other replica has sent rows of a wrong index", 0);
        return;
    }
    const struct engine_install_options options = {.partition = g->partition,
                                                   .has_field_ttls = shard_row_has_field_ttls,
                                                   .done = on_step,
                                                   .ctx = x};
    if (x->rows == NULL)
        x->rows = engine_install_create(g->shard->engine, &options);
    x->phase = FEEDS;
    x->index = r->index;
    x->last = r->step == REPAIR_LAST;
    x->offset += r->data.len;
    x->total = x->last ? x->offset : r->total > x->offset ? r->total : x->offset + 1;
    group_rows_feed(g, x->rows, r->offset, r->data);
}

static void donor_heard(struct group *g, const struct raft_message *m)
{
    struct group_repair *x = repair_of(g);
    const struct message_repair *r = &m->repair;
    if (x == NULL || x->phase != ASKS || m->from != x->donor || r->stream != x->stream)
        return;
    x->heard_us = g->shard->now_us;
    if (x->unanswered_us != 0 && (r->step == REPAIR_WAIT || r->offset == x->offset)) {
        back_off(x, x->heard_us - x->unanswered_us);
        x->slack_us = x->patience_us - ASK_AGAIN_US;
        x->unanswered_us = 0;
    }
    if (r->step == REPAIR_REFUSED)
        copy_fail(x, "the other replica can't send its rows", 0);
    else if (r->step != REPAIR_WAIT && r->offset == x->offset)
        take_rows(g, x, r);
}

void group_repair_message(struct group *g, uint64_t node, const struct raft_message *m)
{
    uint8_t step = m->repair.step;
    if (step >= REPAIR_ROWS) {
        donor_heard(g, m);
        return;
    }
    const struct raft_member *member = raft_config_find(raft_config(g->raft), m->from);
    if (member == NULL || member->node != node || raft_term(g->raft) == 0)
        return;
    if (step != REPAIR_WANT)
        group_pins_repair(g, m);
    if (step == REPAIR_REPORT)
        return;
    bool unfit =
        step == REPAIR_WANT && m->repair.offset == 0 && groups_damaged(g->of, g->partition);
    int st = unfit ? ST_NOTFOUND : group_export_repair(g, node, m);
    const struct message_repair answer = {.step = st == ST_AGAIN ? REPAIR_WAIT : REPAIR_REFUSED,
                                          .stream = m->repair.stream};
    if (st != 0)
        group_repair_send(g, m->from, node, &answer);
}

static int abstain(struct group *g, bool abstains)
{
    return group_step(g, &(struct raft_event){.type = RAFT_ABSTAIN, .abstain = abstains});
}

/* The tier syncs the log before the rows become durable, so it is enough that S is written. */
static void swap_begin(struct group *g, struct group_repair *x)
{
    struct raft_config config;
    if (g->leads && !group_transfer_to_fit(g) &&
        group_transfer(g, 0) == ST_INVALID) { /* even a poor heir serves, and this not */
        copy_fail(x, "this replica is the only voter", 0);
        return;
    }
    if (g->commit < x->index ||
        (x->index > g->log.state.base_index && group_log_entry(&g->log, x->index)->lsn == 0) ||
        abstain(g, true) != 0)
        return;
    x->phase = SWAPS;
    raft_config_at(g->raft, x->index, &config);
    group_rows_finish(g, x->rows, x->index, group_log_term(&g->log, x->index), &config);
}

static void plant_log_reset(struct group *g, uint64_t index)
{
    struct group_log log = g->log;
    log.entries = NULL;
    log.state.base_term = group_log_term(&g->log, index);
    log.state.base_index = index;
    group_log_write_state(&log, &g->shard->batch, true);
}

/* The log's base follows at the next compaction, or start. */
static void swapped(struct group *g, struct group_repair *x)
{
    uint64_t index = x->index;
    if (PLANTED(repair_takes_older_rows) && index < g->applied)
        index = g->applied;
    if (PLANTED(repair_resets_log))
        plant_log_reset(g, index);
    CHECK(index >= g->applied);
    copy_end(x, 0);
    group_rows_replaced(g, index);
    group_step(g, &(struct raft_event){.type = RAFT_APPLIED, .applied = index});
}

static void copy_pass(struct group *g, struct group_repair *x)
{
    if (x->phase == SWAPS)
        abstain(g, false);
    if ((x->phase == FEEDS || x->phase == SWAPS) && x->st != 0) {
        copy_fail(x, status_text(x->st), x->st);
    } else if (x->phase == SWAPS) {
        swapped(g, x);
    } else if (x->yields) {
        copy_end(x, SILENCE_US);
    } else if (x->phase == FEEDS && !x->last) {
        x->heard_us = g->shard->now_us;
        ask(x);
    } else if (x->phase != ASKS) {
        x->phase = WHOLE;
        swap_begin(g, x);
    }
}

bool group_repair_yields(struct group *g)
{
    struct group_repair *x = repair_of(g);
    if (x == NULL || x->phase == IDLE)
        return true;
    x->yields = group_repair_busy(g) || x->phase == SWAPS;
    if (x->yields)
        return false;
    copy_end(x, RETRY_US);
    return true;
}

void group_repair_replaced(struct group *g)
{
    struct group_repair *x = repair_of(g);
    if (x == NULL)
        return;
    x->blocked = x->rests = false;
    x->attempt = 0;
    x->error = 0;
    x->paused_applied = g->applied;
}

/* --- the entries that wait --- */

/* After a pause, one more entry may leave memory for two that are applied. So the backlog shrinks
 * at any rate of writes. */
static uint64_t backlog_end(const struct group *g, const struct group_repair *x)
{
    return x->paused_commit + (g->applied - x->paused_applied) / 2;
}

static void spill(struct group *g, struct group_repair *x)
{
    bool pauses = group_repair_pauses(g);
    uint64_t entries =
        pauses || g->applied < backlog_end(g, x) ? group_log_last(&g->log) - g->applied : 0;
    bool room = group_pins_spill(g, &x->spilled, entries, x->total);
    /* The copy can't end without the entries up to S, nor before a leader has committed one of its
     * own. Only a whole copy takes them beyond the limit, or each failed one would add to the log.
     */
    bool needed = (x->last && g->commit < x->index) ||
                  group_log_term(&g->log, g->commit) != raft_term(g->raft);
    if (PLANTED(repair_unbounded_after_election))
        needed |= group_log_term(&g->log, g->applied) != raft_term(g->raft);
    if (pauses && (needed || room))
        x->paused_commit = g->commit;
    if (entries != 0 && !PLANTED(repair_stops_acknowledging))
        group_step(g, &(struct raft_event){.type = RAFT_SPILL, .spill = backlog_end(g, x)});
}

/* --- turns --- */

void group_repair_pass(struct group *g)
{
    struct group_repair *x = repair_of(g);
    if (x == NULL)
        return;
    if (g->state != GROUP_RUNNING || g->doomed) {
        if (!group_repair_busy(g))
            group_repair_free(g);
        return;
    }
    if (x->phase != IDLE && !group_repair_busy(g))
        copy_pass(g, x);
    if (PLANTED(repair_never_stands) && x->phase != SWAPS)
        abstain(g, x->blocked);
    if (group_repair_pauses(g) && !g->leads) /* their results will not be known here */
        group_proposals_end(g, ST_CLOSED, ST_UNCERTAIN);
    spill(g, x);
}

void group_repair_upkeep(struct group *g)
{
    struct group_repair *x = repair_of(g);
    const struct node *node = g->shard->node;
    uint64_t now_us = g->shard->now_us;
    if (x == NULL || g->state != GROUP_RUNNING)
        return;
    x->rests = false;
    x->blocked &= g->applied == x->paused_applied;
    if (x->phase == ASKS && now_us >= x->heard_us + timing_wait_us(node, SILENCE_US) + x->slack_us)
        copy_fail(x, "the other replica does not answer", 0);
    else if (x->phase == ASKS && now_us >= x->asked_us + x->patience_us)
        ask(x);
    if (x->phase != IDLE)
        tell_leader(x, REPAIR_REPORT);
    else if (!x->blocked && (g->applied >= backlog_end(g, x) || g->applied >= g->commit) &&
             !groups_damaged(g->of, g->partition))
        group_repair_free(g);
}

void group_repair_free(struct group *g)
{
    struct group_repair *x = repair_of(g);
    if (x == NULL)
        return;
    copy_free(x);
    group_pins_spill(g, &x->spilled, 0, 0);
    free(x);
    g->rare->repair = NULL;
}
