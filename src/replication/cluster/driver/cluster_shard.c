/* One shard's replicas made what the picture says: each looks at its rows now and then, and does
 * what can be seen to be safe.
 *
 * Whoever is named by a row and has no replica begins one: the first owners with themselves as its
 * members, all others empty, to be added by who leads. First owners do so even if the row moves
 * already when they hear of it: else nobody would ever lead. A partition that was written before
 * there was a cluster is adopted by its one first owner. Whoever is not named any more destroys
 * his. Its rows go later (cluster_vacant.c).
 *
 * A picture may be older than what was done by one before (after a crash): a replica with an id
 * that its state has not given yet is left alone, and an id that was destroyed here,
 * or lost with a part of the directory, is never begun again.
 *
 * Who leads a partition brings its move on, stage by stage; each configuration carries the epoch of
 * the row that it was made by, so that a leader with an older picture does not go back:
 *   learn    the new ones learn; when they have caught up, the next stage is proposed. If one of
 *            them is dead or can't write, the move goes back
 *   joint    the members change to the new set by joint consensus; when that is committed, the next
 *   cleanup  those who are out go; the next
 * and hands its leadership to the owner that is to lead (cluster_lead.c) when that is well.
 *
 * A replica that has stopped, is outdated, or is of a former life of the directory, is replaced by
 * a new one on the same node: a move with `anew`. */
#include <stdlib.h>

#include "base/check.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "cluster/driver/cluster_heal.h"
#include "cluster/driver/cluster_inner.h"
#include "cluster/driver/cluster_vacant.h"
#include "cluster/state/cluster_dead.h"
#include "cluster/state/cluster_numbers.h"
#include "cluster/state/cluster_setting.h"
#include "cluster/view/cluster_gate.h"
#include "cluster/view/cluster_look.h"
#include "cluster/view/cluster_outdated.h"
#include "group/quorums.h"
#include "node/timing.h"
#include "ring/slot.h"
#include "wire/version.h"

#define LOOK_US      100000
#define LOOK_SOON_US 5000 /* while something is under way that nobody tells the end of */
#define LOOK_CALM_US 1000000
#define CALM_US      3000000 /* without activity, until a shard is calm */
#define LEAD_US      100000  /* leaderships are handed on so often, */
#define LEAD_MAX     2       /* so many at a time */
#define SLOTS        16      /* proposals under way */
#define REST_US      500000  /* a partition whose proposal was refused */
#define BEHIND_MAX   64      /* entries that who has caught up may lack */
#define HEARD_US     1000000 /* of a new majority, lately */
#define ANSWERED_US  150000  /* of a new majority, before it is needed: over a heartbeat */
#define GIVE_UP_US   5000000 /* a dead learner's silence, until its move goes back */

struct cluster_slot {
    struct cluster_shard *of;
    struct cluster_proposal proposal;
    unsigned partition;
    bool busy;
    uint64_t rest_us, rest_epoch; /* not again before the time, nor with an older picture */
};

static void on_timer(struct env_timer *timer)
{
}

int cluster_shard_create(struct cluster *c, struct shard *s, struct cluster_shard **ret_shard)
{
    struct cluster_shard *cs = mem_zalloc(sizeof(*cs));
    cs->of = c;
    cs->shard = s;
    cs->timer.fire = on_timer;
    cs->slots = mem_zalloc(SLOTS * sizeof(*cs->slots));
    for (unsigned i = 0; i < SLOTS; i++) {
        cs->slots[i].of = cs;
        list_node_init(&cs->slots[i].proposal.link);
    }
    c->shards[s->id] = cs;
    *ret_shard = cs;
    return 0;
}

void cluster_shard_free(struct cluster_shard *cs)
{
    if (cs == NULL)
        return;
    if (cs->timer.armed)
        cs->shard->env->ops->timer_cancel(cs->shard->env, &cs->timer);
    cluster_view_unref(cs->shard->view);
    cs->shard->view = NULL;
    for (unsigned i = 0; i < SLOTS; i++) {
        list_remove(&cs->slots[i].proposal.link);
        buffer_free(&cs->slots[i].proposal.command);
    }
    cs->of->shards[cs->shard->id] = NULL;
    cluster_lead_free(cs);
    free(cs->slots);
    free(cs);
}

static void obey_settings(struct shard *s, const struct cluster_state *state)
{
    struct node *node = s->node;
    uint64_t every_ms = cluster_setting(state, CLUSTER_SETTING_SCRUB_EVERY);
    pace_set(&node->moves, cluster_setting(state, CLUSTER_SETTING_MOVE_RATE_BYTES), s->now_us);
    __atomic_store_n(&node->moves_given,
                     cluster_setting_given(state, CLUSTER_SETTING_MOVE_RATE_BYTES),
                     __ATOMIC_RELAXED);
    pace_set(&node->scrubs, cluster_setting(state, CLUSTER_SETTING_SCRUB_RATE_BYTES), s->now_us);
    __atomic_store_n(&node->scrub_every_us, every_ms * 1000, __ATOMIC_RELAXED);
}

/* The replicas of a keyspace that needs all of them for a read or a write; else 0. */
static unsigned fragile_replicas(const struct cluster_state *state,
                                 const struct cluster_keyspace *k)
{
    const struct ring_layer *l =
        k != NULL ? ring_map_layer(cluster_state_map(state), k->layer) : NULL;
    if (l == NULL)
        return 0;
    if (l->mode == RING_STRONG)
        return l->replicas < 3 ? l->replicas : 0;
    struct cluster_numbers n = cluster_numbers(state, k);
    return n.read >= n.replicas || n.write >= n.replicas ? n.replicas : 0;
}

/* Of keyspaces that were created or altered. Keyspace 0 speaks for the other numbers. */
static void warn_fragile(const struct cluster_state *before, const struct cluster_state *state)
{
    unsigned count;
    const struct cluster_keyspace *all = cluster_state_keyspaces(state, &count);
    for (const struct cluster_keyspace *k = all; k < all + count; k++) {
        unsigned replicas = fragile_replicas(state, k);
        if (replicas != 0 && (k->place == 0 || k->place >= CLUSTER_FOUND_KEYSPACES_MAX) &&
            replicas !=
                fragile_replicas(before, cluster_state_keyspace(before, slice_str(k->name))))
            log_event(LOG_WARNING, "keyspace_tolerates_no_failure", "keyspace=%s replicas=%u do=%s",
                      k->name, replicas,
                      "to survive a lost node, give it 3 replicas; in MODE quorum, more replicas "
                      "than READ and WRITE");
    }
}

void cluster_shard_view(struct cluster_shard *cs, struct cluster_view *view)
{
    struct shard *s = cs->shard;
    if (s->view != NULL && s->view->serial > view->serial) {
        cluster_view_unref(view);
        return;
    }
    struct cluster_view *old = s->view;
    s->view = view;
    cs->changed = true;
    if (old == NULL || cluster_state_epoch(old->state) != cluster_state_epoch(view->state))
        cs->active_us = s->now_us;
    if (cluster_state_id(view->state) != 0)
        obey_settings(s, view->state);
    if (s->id == 0 && old != NULL && cluster_state_id(old->state) != 0)
        warn_fragile(old->state, view->state);
    groups_set_timeout(s->node->groups[s->id], view->election_ms);
    groups_set_gate(s->node->groups[s->id],
                    view->gate | (cluster_has_floor(view->state) ? 0 : GROUPS_GATE_PARTITIONS));
    groups_set_epoch(s->node->groups[s->id], cluster_state_epoch(view->state));
    cluster_view_unref(old);
}

/* --- proposals --- */

static void proposal_done(struct cluster_proposal *p, int st, const struct cluster_result *result)
{
    struct cluster_slot *slot = container_of(p, struct cluster_slot, proposal);
    uint64_t now_us = slot->of->shard->now_us;
    slot->busy = false;
    slot->rest_us = now_us + REST_US;
    slot->rest_epoch = UINT64_MAX;
    if (st == 0 && (result->st == 0 || result->st == ST_AGAIN))
        slot->rest_epoch = result->epoch;
}

/* NULL: all are busy, or this partition's last one is or rests. */
static struct cluster_slot *slot_for(struct cluster_shard *cs, unsigned partition)
{
    struct cluster_slot *found = NULL;
    uint64_t now_us = cs->shard->now_us, epoch = cluster_state_epoch(cs->shard->view->state);
    for (unsigned i = 0; i < SLOTS; i++) {
        struct cluster_slot *slot = &cs->slots[i];
        bool used = slot->busy || (now_us < slot->rest_us && epoch < slot->rest_epoch);
        if (used && slot->partition == partition)
            return NULL;
        if (!used && found == NULL)
            found = slot;
    }
    return found;
}

void cluster_shard_propose(struct cluster_shard *cs, unsigned partition,
                           const struct cluster_command *command)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_slot *slot = slot_for(cs, partition);
    if (slot == NULL)
        return;
    cluster_command_encode(&bytes, command);
    slot->partition = partition;
    slot->busy = true;
    slot->rest_us = 0;
    slot->proposal.done = proposal_done;
    cluster_propose(cs->shard, &slot->proposal, buffer_slice(&bytes));
}

void cluster_shard_step(struct cluster_shard *cs, unsigned partition, const struct ring_row *row,
                        enum ring_stage stage)
{
    unsigned partitions = cs->shard->node->partitions;
    struct cluster_command command = {
        .code = CLUSTER_STEP,
        .step = {.layer = (uint8_t)slot_place_layer(partition, partitions),
                 .partition = (uint16_t)slot_place_partition(partition, partitions),
                 .epoch = row->epoch,
                 .stage = (uint8_t)stage}};
    cluster_shard_propose(cs, partition, &command);
}

/* This node's replica is lost: it gets another, from the others. */
static void propose_anew(struct cluster_shard *cs, unsigned partition, const struct ring_row *row)
{
    unsigned partitions = cs->shard->node->partitions;
    struct cluster_command command = {
        .code = CLUSTER_MOVE,
        .move = {.layer = (uint8_t)slot_place_layer(partition, partitions),
                 .partition = (uint16_t)slot_place_partition(partition, partitions),
                 .epoch = row->epoch,
                 .to = {.count = row->owners.count}},
    };
    const struct cluster_view *view = cs->shard->view;
    uint64_t self = view->self, lost;
    if (cluster_lost_below(view->state, self, cs->shard->node->groups[cs->shard->id], partition,
                           &lost) != 0)
        return; /* or what is given now would count as lost, too */
    uint64_t coming = ring_set_replica(&row->other, self);
    if (row->stage == RING_LEARN && coming != 0 && coming != ring_set_replica(&row->owners, self)) {
        cluster_shard_step(cs, partition, row,
                           RING_SETTLED); /* the newcomer: back, and begun again */
        return;
    }
    if (row->stage != RING_SETTLED || row->owners.count < 2 ||
        cs->coming >= cluster_setting(view->state, CLUSTER_SETTING_MOVES_PER_NODE))
        return; /* later; or nobody else has the rows */
    struct ring_set to = row->owners;
    for (unsigned i = 0; i < row->owners.count; i++) {
        command.move.to.list[i] = row->owners.list[i].node;
        if (row->owners.list[i].node == self) {
            command.move.anew = (uint8_t)(1u << i);
            to.list[i].id = 0;
        }
    }
    if (cluster_dead_needed(view->state, cluster_look_dead(view), command.move.layer, &row->owners,
                            &to) != 0)
        return;
    cs->coming++;
    cluster_shard_propose(cs, partition, &command);
}

/* --- replicas come and go --- */

/* The replica that this node is to have: the later one where it replaces its own. */
static uint64_t own_replica(const struct ring_row *row, uint64_t self)
{
    uint64_t owner = ring_set_replica(&row->owners, self),
             other = ring_set_replica(&row->other, self);
    if (row->stage == RING_CLEANUP)
        return owner;
    if (PLANTED(driver_leaves_at_joint) && row->stage == RING_JOINT)
        return other;
    return owner > other ? owner : other;
}

static void set_of(const struct ring_set *set, uint8_t role, struct raft_config *config)
{
    for (unsigned i = 0; i < set->count; i++) {
        if (raft_config_find(config, set->list[i].id) == NULL)
            raft_config_set(config, set->list[i].id, set->list[i].node, role);
    }
}

static void begin(struct cluster_shard *cs, unsigned partition, const struct ring_row *row,
                  uint64_t own)
{
    struct groups *gs = cs->shard->node->groups[cs->shard->id];
    struct raft_config config = {.epoch = row->epoch};
    const struct cluster_view *view = cs->shard->view;
    uint64_t lost;
    if (cluster_lost_below(view->state, view->self, gs, partition, &lost) != 0)
        return;
    if (own <= lost && !PLANTED(driver_replica_again)) {
        propose_anew(cs, partition, row);
        return;
    }
    if (!ring_set_has_node(&row->owners, view->self) && cluster_vacant_delays_return(cs, partition))
        return;
    bool first = row->first && ring_set_replica(&row->owners, view->self) == own;
    if (first)
        set_of(&row->owners, RAFT_VOTER, &config);
    /* May have been without a group: then what was written is its own. */
    bool plain = partition < cs->shard->node->partitions && groups_gone(gs, partition) == 0;
    if (plain && first && row->owners.count == 1 && !PLANTED(driver_adopts_nothing))
        groups_adopt(gs, partition, own, &config);
    else
        groups_add(gs, partition, own, &config);
}

/* --- who leads --- */

static struct raft_config target_of(const struct ring_row *row)
{
    struct raft_config target = {.epoch = row->epoch};
    if (row->stage == RING_JOINT) {
        set_of(&row->other, RAFT_VOTER, &target);
        return target;
    }
    set_of(&row->owners, RAFT_VOTER, &target);
    if (row->stage == RING_LEARN)
        set_of(&row->other, RAFT_LEARNER, &target);
    return target;
}

static bool caught_up(const struct group *g, const struct group_status *status,
                      const struct raft_config *config)
{
    for (unsigned i = 0; i < config->count; i++) {
        uint64_t match, heard_us;
        if (config->members[i].role != RAFT_LEARNER)
            continue;
        if (raft_progress(group_raft(g), config->members[i].id, &match, &heard_us) != 0 ||
            match < status->raft.config_index || match + BEHIND_MAX < status->raft.commit)
            return false;
    }
    return true;
}

/* Who is not of the new set gives the leadership to one who is of both, so that nobody has to find
 * out that there is no leader. true: it is under way.
 *
 * The other way round where those who stay could not lose one of them: who goes leads the change,
 * and can take it back when one of their disks is lost meanwhile (raft/change.c). */
static bool hands_on(struct cluster_shard *cs, const struct ring_row *row, struct group *g,
                     const struct raft_config *target)
{
    struct group_status status;
    group_status(g, &status);
    bool fewer = row->other.count < 3 && row->other.count < row->owners.count;
    const struct ring_set *to = fewer ? &row->owners : &row->other;
    if (row->stage != RING_JOINT || (raft_config_find(target, status.id) != NULL) != fewer)
        return false;
    for (unsigned i = 0; i < 2u * to->count; i++) {
        const struct ring_replica *r = &to->list[i % to->count];
        if (fewer && raft_config_find(target, r->id) != NULL)
            continue;
        if (i < to->count && cluster_lead_handicap(cs->shard, g, r->node) != HANDICAP_NONE)
            continue; /* until the second round */
        if (raft_config_votes(group_config(g), r->id) && cluster_is_well(cs, g, r->node, r->id)) {
            int st = group_transfer(g, r->id);
            return st == 0 || st == ST_AGAIN;
        }
    }
    return false;
}

/* Whether a majority of the set was heard of within that time, and, acked, has answered for a part
 * of the log: who leads newly has not heard of anybody, and gives them time. */
static bool majority_heard(const struct cluster_shard *cs, const struct group *g,
                           const struct ring_set *set, uint64_t within_us, bool acked)
{
    struct group_status status;
    unsigned heard = 0;
    group_status(g, &status);
    for (unsigned i = 0; i < set->count; i++) {
        uint64_t match, heard_us, id = set->list[i].id;
        heard +=
            id == status.id || (raft_progress(group_raft(g), id, &match, &heard_us) == 0 &&
                                heard_us + within_us > cs->shard->now_us && (match > 0 || !acked));
    }
    return 2 * heard > set->count;
}

static bool is_unwritable(const void *view, uint64_t node)
{
    return cluster_view_unwritable(view, node);
}

/* Such a target answers, and may even catch up, but stores nothing. */
static bool has_unwritable_target(const struct cluster_view *view, const struct ring_row *row)
{
    return cluster_dead_target((struct ring_dead){.is = is_unwritable, .ctx = view}, row) != 0;
}

/* The group has the members that the stage begins with, and is to get others. Those must be able to
 * go on by themselves: else nothing could be committed any more, not even who replaces the lost. */
static void change_members(struct cluster_shard *cs, unsigned partition, const struct ring_row *row,
                           struct group *g, const struct raft_config *target)
{
    if (row->stage == RING_JOINT && (!majority_heard(cs, g, &row->other, HEARD_US, false) ||
                                     has_unwritable_target(cs->shard->view, row) ||
                                     cluster_heal_move_waits(cs->shard, partition) != 0))
        cluster_shard_step(cs, partition, row, RING_LEARN);
    else if (row->stage == RING_JOINT && !majority_heard(cs, g, &row->other, ANSWERED_US, true))
        return; /* soon */
    else if (!hands_on(cs, row, g, target))
        group_change(g, target);
}

/* The configuration in force has the target as a learner, so nothing depends on it yet. The row
 * alone does not show that: it may have come back from RING_JOINT after the members had changed.
 * The delay spares a copy whose target only restarts. */
static void give_up_on(struct cluster_shard *cs, unsigned partition, const struct ring_row *row,
                       const struct group *g, uint64_t target)
{
    uint64_t match, heard_us;
    if (raft_progress(group_raft(g), ring_set_replica(&row->other, target), &match, &heard_us) ==
            0 &&
        (heard_us + GIVE_UP_US <= cs->shard->now_us ||
         has_unwritable_target(cs->shard->view, row)) &&
        majority_heard(cs, g, &row->owners, HEARD_US, true))
        cluster_shard_step(cs, partition, row, RING_SETTLED);
}

static void move_on(struct cluster_shard *cs, unsigned partition, const struct ring_row *row,
                    struct group *g, const struct group_status *status)
{
    const struct raft_config *now = group_config(g);
    struct raft_config target = target_of(row);
    /* Whoever made what is in force knew a later row: those it would bring back may be gone. */
    bool behind = now->epoch > row->epoch && !PLANTED(driver_old_picture_changes);
    if (PLANTED(driver_step_uncommitted) && row->stage == RING_JOINT) {
        group_change(g, &target);
        cluster_shard_step(cs, partition, row, RING_CLEANUP);
        return;
    }
    if (!status->raft.config_committed || raft_config_joint(now) || behind)
        return;
    if (!raft_config_equal(now, &target)) {
        change_members(cs, partition, row, g, &target);
        return;
    }
    uint64_t dead = cluster_dead_target(cluster_look_dead(cs->shard->view), row);
    if (row->stage == RING_LEARN && dead != 0)
        give_up_on(cs, partition, row, g, dead);
    else if (row->stage == RING_LEARN && !cluster_heal_holds_move(cs->shard, partition) &&
             caught_up(g, status, now) && majority_heard(cs, g, &row->other, ANSWERED_US, true))
        cluster_shard_step(cs, partition, row, RING_JOINT);
    else if (row->stage == RING_JOINT)
        cluster_shard_step(cs, partition, row, RING_CLEANUP);
    else if (row->stage == RING_CLEANUP)
        cluster_shard_step(cs, partition, row, RING_SETTLED);
}

/* --- all together --- */

/* A replica of a layer that was cleared: none of its keyspaces is there any more. What this picture
 * does not know yet is left alone. */
static void end_unplaced(struct cluster_shard *cs, unsigned partition, const struct group *g)
{
    struct node *node = cs->shard->node;
    struct group_status status;
    group_status(g, &status);
    if (status.id <= cluster_state_replica_last(cs->shard->view->state))
        groups_destroy(node->groups[cs->shard->id], partition);
}

static void look_at(struct cluster_shard *cs, unsigned partition, unsigned *inout_handed)
{
    const struct cluster_view *view = cs->shard->view;
    struct groups *gs = cs->shard->node->groups[cs->shard->id];
    if (cluster_view_quorum(view, partition) || quorums_find(gs, partition) != NULL) {
        cs->soon |= cluster_quorum_look(cs, partition);
        return;
    }
    const struct ring_row *row = cluster_view_row(view, partition);
    struct group *g = groups_find(gs, partition);
    struct group_status status;
    cluster_sizes_look(cs, partition, row, g);
    if (row == NULL) {
        if (g != NULL && partition > cs->shard->node->partitions)
            end_unplaced(cs, partition, g);
        return;
    }
    if (row->stage == RING_REBUILD && cluster_survivor_look(cs, partition, row, g))
        return;
    uint64_t own = own_replica(row, view->self);
    if (row->stage != RING_SETTLED && (g != NULL ? group_leads(g) : own != 0))
        cs->soon = true;
    if (row->stage == RING_LEARN || row->stage == RING_JOINT)
        cs->seen +=
            ring_set_has_node(&row->other, view->self) &&
            cluster_dead_stalls(view->state, cluster_look_dead(view),
                                slot_place_layer(partition, cs->shard->node->partitions), row) == 0;
    if (g == NULL) {
        if (own != 0)
            begin(cs, partition, row, own);
        return;
    }
    group_status(g, &status);
    if (status.id != own) {
        if (status.id <= cluster_state_replica_last(view->state) && !view->keeps_replicas &&
            !PLANTED(driver_leftover_stays))
            groups_destroy(gs, partition);
        return;
    }
    if (cluster_outdated_replica(view, g)) {
        group_outdated(g);
        return;
    }
    if (status.state != GROUP_RUNNING) {
        propose_anew(cs, partition, row);
        return;
    }
    if (!group_leads(g))
        return;
    move_on(cs, partition, row, g, &status);
    if (!cs->draining && *inout_handed < LEAD_MAX && cs->shard->now_us >= cs->lead_us &&
        cluster_lead_on(cs, partition, row, g))
        ++*inout_handed;
}

/* A replica may be newer than an unconfirmed state: cluster_rebuild_log.h asks for that. */
static void note_replica(struct cluster_shard *cs, unsigned place)
{
    const struct groups *gs = cs->shard->node->groups[cs->shard->id];
    struct group_status status = {0};
    if (groups_find(gs, place) != NULL)
        group_status(groups_find(gs, place), &status);
    else if (quorums_find(gs, place) != NULL)
        status.id = quorum_id(quorums_find(gs, place));
    if (status.id > cs->replica_max)
        __atomic_store_n(&cs->replica_max, status.id, __ATOMIC_RELAXED);
}

static void look_at_all(struct cluster_shard *cs)
{
    struct shard *s = cs->shard;
    unsigned handed = 0;
    cs->changed = cs->soon = false;
    cs->seen = 0;
    unsigned places = cluster_view_places(s->view);
    cluster_lead_turn(cs);
    for (unsigned p = 0; p < places && p < s->node->places; p++) {
        if (p != s->node->partitions && node_shard_index(s->node, (uint16_t)p) == s->id)
            look_at(cs, p, &handed);
    }
    for (unsigned p = 0; s->view->trust != CLUSTER_CONFIRMED && p < s->node->places; p++)
        if (p != s->node->partitions && node_shard_index(s->node, (uint16_t)p) == s->id)
            note_replica(cs, p);
    cs->coming = cs->seen;
    cluster_heal_look(cs);
    cluster_sizes_measure(cs);
    cluster_lags_look(cs);
    cluster_recovery_look(cs);
    cluster_vacant_look(cs);
    if (handed > 0)
        cs->lead_us = timing_next_us(s->now_us, LEAD_US);
    cs->looked_us = s->now_us;
}

void cluster_shard_turn(struct cluster_shard *cs)
{
    struct shard *s = cs->shard;
    if (likely(!cluster_view_clustered(s->view)) || cluster_state_id(s->view->state) == 0 ||
        cluster_state_id(s->view->state) != s->view->cluster) /* it founds anew */
        return;
    if (!cs->changed && s->now_us < cs->next_us)
        return;
    cluster_slow_sample(cs);
    cluster_verify_look(cs);
    if (cs->soon || !groups_idle(s->node->groups[s->id]) || node_disk_failed(s->node) ||
        node_disk_short(s->node))
        cs->active_us = s->now_us;
    cs->calm = s->now_us >= cs->active_us + CALM_US;
    if (cs->changed || !cs->calm || s->now_us >= cs->looked_us + LOOK_CALM_US)
        look_at_all(cs);
    cs->next_us = cs->soon ? s->now_us + LOOK_SOON_US : timing_next_us(s->now_us, LOOK_US);
    s->env->ops->timer(s->env, &cs->timer, cs->next_us);
}

bool cluster_shard_drain(struct cluster_shard *cs)
{
    struct groups *gs = cs->shard->node->groups[cs->shard->id];
    struct group *g;
    bool none = true;
    if (!cs->draining) {
        cs->draining = true;
        __atomic_store_n(&cs->of->draining, true, __ATOMIC_RELAXED);
    }
    for (uint32_t at = 0; (g = groups_next(gs, &at)) != NULL;) {
        if (!group_leads(g) || raft_config_voters(group_config(g)) < 2)
            continue;
        none = false;
        if (!cluster_heal_hands_over(cs->shard, g))
            group_transfer(g, 0);
    }
    return none;
}
