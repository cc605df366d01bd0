/* step() does all that can be done without waiting. Callbacks record their result, and ask for the
 * next step. */
#include "route/reshard/reshard.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/logger.h"
#include "base/mem.h"
#include "base/planted.h"
#include "cluster/driver/cluster.h"
#include "cluster/view/cluster_look.h"
#include "command/upkeep/sweep.h"
#include "group/groups.h"
#include "machine/machine_gate.h"
#include "node/timing.h"
#include "route/reach.h"
#include "route/request.h"
#include "route/reshard/reshard_copy.h"
#include "route/retire.h"
#include "store/cold_rows.h"

#define PAUSE_US       2000000 /* clients wait this long at most; then the attempt is cancelled */
#define SEAL_AGAIN_US  5000
#define ASK_AGAIN_US   100000
#define REHEARSALS_MAX 300 /* of a second each: time for a partition that has begun to move */

struct attempt {
    uint64_t replica, term;
    struct reshard_pages *pages;
    struct reshard_copy *copy;
    struct reshard_noted noted; /* valid while there is a copy */
    unsigned rehearsals;
    bool rehearsed;
    bool locks_stand_back;
    bool last_sent;
    bool asks;          /* this step's command of the cluster log is unanswered */
    uint64_t again_us;  /* no SEAL or CANCEL before then */
    uint64_t paused_us; /* since when clients wait; 0: they don't */
    uint64_t sealed_ms;
};

struct reshard {
    struct reach *reach;
    struct reshard_owner owner; /* keyspace.next 0: this shard has no attempt */
    struct attempt attempt;
    struct env_timer timer;
    struct group_proposal seal, unseal;
    bool unseals; /* `unseal` is proposed; perhaps during another attempt */
    struct cold_rows gate;
    uint32_t next_seen; /* the attempt in the last view, of any shard; 0: none */
};

static uint64_t now_us(const struct reshard *x)
{
    return front_now_us(x->owner.front);
}

static void step_at(struct reshard_owner *o, uint64_t due_us)
{
    struct reshard *x = container_of(o, struct reshard, owner);
    struct env *env = o->front->shard->env;
    if (due_us < o->front->shard->now_us)
        due_us = o->front->shard->now_us; /* behind the timers that are due already */
    if (!x->timer.armed || due_us < x->timer.due_us)
        env->ops->timer(env, &x->timer, due_us);
}

static void enter(struct reshard *x, enum reshard_step next)
{
    static const unsigned moves[] = {
        [RESHARD_IDLE] = 1u << RESHARD_BEGINNING | 1u << RESHARD_UNSEALING | 1u << RESHARD_PROBING,
        [RESHARD_BEGINNING] = 1u << RESHARD_COPYING,
        [RESHARD_COPYING] = 1u << RESHARD_SEALING,
        [RESHARD_SEALING] = 1u << RESHARD_COPYING | 1u << RESHARD_FINISHING,
        [RESHARD_FINISHING] = 1u << RESHARD_SWITCHING,
        [RESHARD_PROBING] = 0,
    };
    CHECK(next == RESHARD_IDLE || next == RESHARD_CANCELLING ||
          (moves[x->reach->reshard_step] >> next & 1));
    x->reach->reshard_step = next;
    x->attempt.asks = false;
}

/* The group of the keyspace's home, if this shard leads it. */
static struct group *led_home(const struct reshard *x, const struct cluster_keyspace *k)
{
    const struct shard *s = x->owner.front->shard;
    struct groups *gs = s->node->groups[s->id];
    if (k->home == SLOT_NO_HOME || gs == NULL)
        return NULL;
    unsigned place = slot_place(k->layer, slot_home_partition(k->home), s->node->partitions);
    if (node_shard_index(s->node, (uint16_t)place) != s->id)
        return NULL;
    struct group *g = groups_find(gs, place);
    return g != NULL && group_leads(g) && reach_group_stands(x->reach, g) ? g : NULL;
}

/* --- the cluster log --- */

/* It can't be withdrawn, so it may outlive its attempt. */
struct ask {
    struct cluster_proposal proposal;
    struct front *front;
    uint32_t next;
    enum reshard_step step;
};

static void copy_begin(struct reshard *x)
{
    struct attempt *a = &x->attempt;
    enter(x, RESHARD_COPYING);
    reshard_noted_init(&a->noted, &x->owner);
    a->pages = reshard_pages_create(&x->owner);
    a->copy = reshard_copy_create(&a->noted, a->pages);
    log_event(LOG_NOTICE, "reshard_begun", "keyspace=%s", x->owner.keyspace.name);
}

static void on_decided(struct cluster_proposal *p, int st, const struct cluster_result *result)
{
    MEM_AUTO struct ask *ask = container_of(p, struct ask, proposal);
    struct reshard *x = ask->front->reach != NULL ? ask->front->reach->reshard : NULL;
    if (x == NULL || x->owner.keyspace.next != ask->next || x->reach->reshard_step != ask->step)
        return;
    x->attempt.asks = false;
    step_at(&x->owner, 0);
    if (ask->step == RESHARD_CANCELLING || ask->step == RESHARD_PROBING)
        x->attempt.again_us = now_us(x) + ASK_AGAIN_US;
    else if (st != 0)
        x->owner.failure = RESHARD_LOG_SILENT;
    else if (result->st != 0)
        x->owner.failure = RESHARD_LEADER_CHANGED;
    else if (ask->step == RESHARD_BEGINNING)
        copy_begin(x);
}

static void ask(struct reshard *x, const struct cluster_command *command)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct ask *q = mem_alloc(sizeof(*q));
    *q = (struct ask){.proposal = {.done = on_decided, .orphan = q},
                      .front = x->owner.front,
                      .next = x->owner.keyspace.next,
                      .step = x->reach->reshard_step};
    x->attempt.asks = true;
    cluster_command_encode(&bytes, command);
    cluster_propose(q->front->shard, &q->proposal, buffer_slice(&bytes));
}

static bool may_ask_again(const struct reshard *x)
{
    return !x->attempt.asks && now_us(x) >= x->attempt.again_us;
}

static void ask_switch(struct reshard *x)
{
    const struct cluster_keyspace *k = &x->owner.keyspace;
    ask(x, &(struct cluster_command){.code = CLUSTER_RESHARD_SWITCH,
                                     .reshard_switch = {k->id, k->next, x->attempt.sealed_ms}});
}

/* --- the seal --- */

static bool propose(struct group *g, struct group_proposal *p, enum machine_op op,
                    uint32_t keyspace, uint32_t next)
{
    BUFFER_AUTO struct buffer bytes = {0};
    machine_reshard_write_head(&bytes, op, keyspace, next);
    return group_propose(g, p, buffer_slice(&bytes)) == 0;
}

static void on_sealed(struct group_proposal *p, int st, struct slice result)
{
    struct reshard *x = container_of(p, struct reshard, seal);
    step_at(&x->owner, 0);
    if (st != 0 || result.data[0] != MACHINE_DONE) {
        enter(x, RESHARD_COPYING);
        return;
    }
    enter(x, RESHARD_FINISHING);
    x->attempt.sealed_ms = hlc_wall_ms(p->stamp);
    log_event(LOG_NOTICE, "reshard_sealed", "keyspace=%s", x->owner.keyspace.name);
}

/* The seal needs a moment without locks. It gets one as a scan does. */
static void seal(struct reshard *x)
{
    struct attempt *a = &x->attempt;
    struct reach_part *part = &x->reach->parts[x->owner.place];
    struct group *g = led_home(x, &x->owner.keyspace);
    if (!a->locks_stand_back && part->scans++ == 0)
        part->scans_us = now_us(x);
    a->locks_stand_back = true;
    if (g != NULL && now_us(x) >= a->again_us) {
        a->again_us = now_us(x) + SEAL_AGAIN_US;
        if (propose(g, &x->seal, MACHINE_SEAL, x->owner.keyspace.id, x->owner.keyspace.next))
            enter(x, RESHARD_SEALING);
    }
    step_at(&x->owner, now_us(x) + SEAL_AGAIN_US);
}

/* After a failure the next tick tries again. */
static void on_unsealed(struct group_proposal *p, int st, struct slice result)
{
    struct reshard *x = container_of(p, struct reshard, unseal);
    x->unseals = false;
    if (x->reach->reshard_step == RESHARD_UNSEALING)
        enter(x, RESHARD_IDLE);
}

/* Lifts a seal whose attempt was cancelled (invariant 3). */
static void unseal(struct reshard *x, const struct cluster_keyspace *k, bool fetches)
{
    struct group *g = led_home(x, k);
    struct machine_gate gate;
    uint8_t bytes[2];
    if (g == NULL)
        return;
    const struct key key = machine_gate_key(g, bytes);
    if (machine_gate_look(g, &gate) == ST_COLD && fetches)
        cold_rows_ask(&x->gate, x->owner.front->shard->engine, &key);
    uint32_t sealed = machine_gate_sealed(&gate, k->id);
    bool dropped = PLANTED(reshard_old_view_unseals)
                       ? k->next != sealed
                       : cluster_state_dropped(x->reach->view->state, sealed);
    if (sealed > k->incarnation && dropped)
        x->unseals = propose(g, &x->unseal, MACHINE_UNSEAL, k->id, sealed);
}

static void unseal_any(struct reshard *x, bool fetches)
{
    unsigned count;
    const struct cluster_keyspace *all = cluster_state_keyspaces(x->reach->view->state, &count);
    for (unsigned i = 0; i < count && !x->unseals; i++)
        unseal(x, &all[i], fetches);
    if (x->unseals && x->reach->reshard_step == RESHARD_IDLE)
        enter(x, RESHARD_UNSEALING);
}

static void on_gate(struct cold_rows *rows, int st)
{
    unseal_any(container_of(rows, struct reshard, gate), false);
}

/* --- an attempt --- */

static void attempt_begin(struct reshard *x, const struct cluster_keyspace *k)
{
    const struct shard *s = x->owner.front->shard;
    const struct group *g = led_home(x, k);
    struct group_status status;
    if (k->inherited) { /* this node may lack the home */
        if (s->id != 0)
            return;
        x->owner.keyspace = *k;
        x->attempt.sealed_ms = s->now_ms;
        x->attempt.pages = reshard_pages_create(&x->owner);
        reshard_pages_send(x->attempt.pages, WAVE_PROBE);
        enter(x, RESHARD_PROBING);
    } else if (g != NULL && group_settled(g)) {
        group_status(g, &status);
        x->owner.keyspace = *k;
        x->owner.place = (uint16_t)group_id(g);
        x->attempt.replica = status.id;
        x->attempt.term = status.raft.term;
        enter(x, RESHARD_BEGINNING); /* a refused claim cancels */
        ask(x, &(struct cluster_command){.code = CLUSTER_RESHARD_CLAIM,
                                         .reshard_claim = {k->id, k->next, x->reach->self}});
    }
}

/* Stops copying, and lets writes and locks go on. */
static void attempt_stop(struct reshard *x)
{
    struct attempt *a = &x->attempt;
    if (a->copy != NULL)
        reshard_noted_done(&a->noted);
    reshard_copy_free(a->copy);
    reshard_pages_free(a->pages);
    group_cancel(&x->seal);
    x->reach->parts[x->owner.place].scans -= a->locks_stand_back;
    *a = (struct attempt){.paused_us = a->paused_us, .sealed_ms = a->sealed_ms};
}

/* The view shows that the attempt is over. k NULL: the keyspace was dropped. */
static void attempt_end(struct reshard *x, const struct cluster_keyspace *k)
{
    const struct shard *s = x->owner.front->shard;
    const struct attempt *a = &x->attempt;
    if (k != NULL && a->sealed_ms != 0 && k->sealed_ms == a->sealed_ms) {
        metrics_add(&s->node->metrics[s->id].reshard_switches, 1);
        log_event(LOG_NOTICE, "reshard_switched", "keyspace=%s pause_ms=%" PRIu64, k->name,
                  a->paused_us != 0 ? (now_us(x) - a->paused_us) / 1000 : 0);
    } else if (k == NULL || k->cancelled != RESHARD_NOT_CANCELLED) {
        metrics_add(&s->node->metrics[s->id].reshard_cancels, 1);
        log_event(LOG_WARNING, "reshard_cancelled", "keyspace=%s text=%s", x->owner.keyspace.name,
                  k != NULL ? cluster_reshard_reason(k->cancelled) : "the keyspace was dropped");
    }
    attempt_stop(x);
    x->attempt = (struct attempt){0};
    x->owner.keyspace.next = 0;
    x->owner.failure = RESHARD_NOT_CANCELLED;
    enter(x, RESHARD_IDLE);
}

/* Invariant 4. Also reads the home's log time. */
static bool still_leads(struct reshard *x)
{
    const struct group *g = led_home(x, &x->owner.keyspace);
    struct group_status status;
    if (g == NULL)
        return false;
    group_status(g, &status);
    x->owner.time = status.applied_stamp;
    return status.state == GROUP_RUNNING && status.id == x->attempt.replica &&
           status.raft.term == x->attempt.term;
}

static bool any_is_down(const struct cluster_view *view)
{
    unsigned count;
    const struct cluster_member *members = cluster_state_members(view->state, &count);
    for (unsigned i = 0; i < count; i++) {
        enum cluster_reach how = cluster_look_how(view, members[i].id);
        if (how == CLUSTER_DEAD || how == CLUSTER_LEFT)
            return true;
    }
    return false;
}

/* Returns how long clients have been waiting. */
static uint64_t pause_follow(struct reshard *x)
{
    struct attempt *a = &x->attempt;
    if (!a->locks_stand_back && (a->copy == NULL || !reshard_noted_delays(&a->noted)))
        a->paused_us = 0;
    else if (a->paused_us == 0)
        a->paused_us = now_us(x);
    return a->paused_us != 0 ? now_us(x) - a->paused_us : 0;
}

static enum reshard_reason obstacle(struct reshard *x)
{
    if (!still_leads(x) && !PLANTED(reshard_term_unchecked))
        return RESHARD_LEADER_CHANGED;
    if (any_is_down(x->reach->view))
        return RESHARD_NODE_DOWN;
    if (x->reach->view->disk_short || node_disk_short(x->owner.front->node))
        return RESHARD_DISK_FULL;
    if (pause_follow(x) > timing_wait_us(x->owner.front->node, PAUSE_US))
        return RESHARD_PAUSE_TOO_LONG;
    return RESHARD_NOT_CANCELLED;
}

static void next_round(struct reshard *x)
{
    reshard_noted_begin_round(&x->attempt.noted, true);
    step_at(&x->owner, 0);
}

/* Steps 2 to 4, between two rounds. */
static void converge(struct reshard *x)
{
    struct attempt *a = &x->attempt;
    if (!reshard_pages_empty(a->pages)) {
        reshard_pages_send(a->pages, WAVE_ROWS);
    } else if (!reshard_noted_is_little(&a->noted)) {
        next_round(x);
    } else if (a->rehearsed) {
        seal(x);
    } else if (a->rehearsals++ < REHEARSALS_MAX) {
        reshard_noted_relax(&a->noted);
        reshard_pages_send(a->pages, WAVE_REHEARSAL);
    } else {
        x->owner.failure = RESHARD_PAGE_FAILED;
    }
}

/* Steps 5 and 6, between two rounds. */
static void finish(struct reshard *x)
{
    struct attempt *a = &x->attempt;
    if (a->last_sent) {
        enter(x, RESHARD_SWITCHING);
        ask_switch(x);
    } else if (a->noted.memory_bytes > 0) {
        next_round(x);
    } else {
        a->last_sent = true;
        reshard_pages_send(a->pages, WAVE_LAST);
    }
}

static void copy_step(struct reshard *x)
{
    struct attempt *a = &x->attempt;
    bool sent = reshard_pages_step(a->pages), copied = reshard_copy_step(a->copy);
    if (!sent || x->owner.failure != RESHARD_NOT_CANCELLED)
        return;
    a->rehearsed |= reshard_pages_confirmed(a->pages);
    if (reshard_pages_full(a->pages)) {
        reshard_pages_send(a->pages, WAVE_ROWS);
        step_at(&x->owner, 0);
    } else if (copied && x->reach->reshard_step == RESHARD_FINISHING) {
        finish(x);
    } else if (copied) {
        converge(x);
    }
}

/* A wrong CANCEL would drop acknowledged writes. So it needs every replica's answer. */
static void probe_step(struct reshard *x)
{
    struct reshard_pages *pages = x->attempt.pages;
    bool ended = reshard_pages_step(pages);
    bool opened = reshard_pages_confirmed(pages);
    x->owner.failure = ended && !opened ? RESHARD_BY_ANEW : RESHARD_NOT_CANCELLED;
    if (opened && may_ask_again(x))
        ask_switch(x);
}

static void cancel_step(struct reshard *x)
{
    const struct cluster_keyspace *k = &x->owner.keyspace;
    if (x->reach->reshard_step != RESHARD_CANCELLING) {
        attempt_stop(x);
        enter(x, RESHARD_CANCELLING);
    }
    if (may_ask_again(x))
        ask(x, &(struct cluster_command){
                   .code = CLUSTER_RESHARD_CANCEL,
                   .reshard_cancel = {k->id, k->next, (uint8_t)x->owner.failure}});
}

static void attempt_step(struct reshard *x)
{
    enum reshard_step at = x->reach->reshard_step;
    struct reshard_owner *o = &x->owner;
    if (at == RESHARD_PROBING)
        probe_step(x);
    else if (o->failure == RESHARD_NOT_CANCELLED)
        o->failure = obstacle(x);
    if (o->failure == RESHARD_NOT_CANCELLED && (at == RESHARD_COPYING || at == RESHARD_FINISHING)) {
        copy_step(x);
        pause_follow(x);
    }
    if (o->failure != RESHARD_NOT_CANCELLED)
        cancel_step(x);
}

/* --- the shard --- */

static void step(struct reshard_owner *o)
{
    struct reshard *x = container_of(o, struct reshard, owner);
    if (!reach_look(o->front))
        return;
    const struct cluster_keyspace *k = cluster_view_db(x->reach->view, o->keyspace.place);
    if (k != NULL && k->id != o->keyspace.id)
        k = NULL;
    if (o->keyspace.next != 0 && (k == NULL || k->next != o->keyspace.next))
        attempt_end(x, k);
    if (o->keyspace.next != 0)
        attempt_step(x);
    unseal_any(x, x->gate.left == 0);
    k = cluster_resharding(x->reach->view->state);
    /* After --found-anew, wait for the new cluster's state: the old one lacks this node. */
    if (k != NULL && x->reach->reshard_step == RESHARD_IDLE &&
        cluster_look_self(x->reach->view) != NULL)
        attempt_begin(x, k);
}

static void on_timer(struct env_timer *timer)
{
    step(&container_of(timer, struct reshard, timer)->owner);
}

void reshard_tick(struct reach *r)
{
    if (r->reshard != NULL)
        step(&r->reshard->owner);
}

void reshard_follow_view(struct reach *r)
{
    if (r->reshard == NULL) {
        r->reshard = mem_alloc(sizeof(*r->reshard));
        *r->reshard = (struct reshard){
            .reach = r,
            .owner = {.front = r->front, .step = step, .step_at = step_at},
            .timer.fire = on_timer,
            .seal.done = on_sealed,
            .unseal.done = on_unsealed,
            .gate.done = on_gate,
        };
        list_node_init(&r->reshard->seal.link);
        list_node_init(&r->reshard->unseal.link);
    }
    struct reshard *x = r->reshard;
    const struct cluster_keyspace *k = cluster_resharding(r->view->state);
    uint32_t next = k != NULL ? k->next : 0;
    if (next == x->next_seen)
        return;
    if (x->next_seen != 0 && cluster_state_dropped(r->view->state, x->next_seen))
        retire_incarnation(r, x->next_seen);
    if (x->next_seen != 0 && r->front->sweep != NULL)
        r->front->group->sweep->pass_soon(r->front); /* for the trees that it had to skip */
    x->next_seen = next;
    step_at(&x->owner, 0);
}

bool reshard_delays(const struct reach *r, const struct route_request *request)
{
    const struct reshard *x = r->reshard;
    const struct cluster_keyspace *k = &x->owner.keyspace;
    struct machine_opened o;
    if (x->attempt.copy == NULL || !request->write || request->partition != x->owner.place ||
        !reshard_noted_delays(&x->attempt.noted) || !machine_bytes_open(request->command, &o))
        return false;
    /* Transactions that have their locks go on. */
    return o.spaces.keyspace[k->place] == k->id &&
           (o.op == MACHINE_RUN || o.op == MACHINE_EXEC || o.op == MACHINE_LOCK);
}

void reshard_free(struct reach *r)
{
    struct reshard *x = r->reshard;
    struct shard *s = r->front->shard;
    if (x == NULL)
        return;
    attempt_stop(x);
    enter(x, RESHARD_IDLE);
    group_cancel(&x->unseal);
    cold_rows_cancel(&x->gate, s->engine);
    if (x->timer.armed)
        s->env->ops->timer_cancel(s->env, &x->timer);
    free(x);
    r->reshard = NULL;
}
