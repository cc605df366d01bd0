#include "sim/raft/raft_drill.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/status.h"
#include "sim/raft/raft_app.h"
#include "sim/raft/raft_operator.h"

#define RETRY_US     1000000 /* a start refused for want of space, or of a disk that works */
#define TIMED_US     UINT64_C(4000000) /* between drills of a changing timeout, on average */
#define LONG_PERCENT 600               /* a long election timeout, of the default one */
#define NODES        (RAFT_PLAN_NODES_MAX + 1)

/* What a drill waits for. */
enum waiting { FOR_NOTHING, FOR_TIMEOUT_NOW, FOR_ASKING };

struct script {
    const char *mark; /* counted when its last step is reached */
    unsigned voters_min;
    /* Does step d->step; returns how long until the next one at the latest, 0: it is over. */
    uint64_t (*step)(struct raft_drill *d);
};

struct raft_drill {
    struct raft_run *run;
    struct prng random;
    struct world_event event, start;
    struct world_event timed; /* plan.timed: begins drills beside those of the plan */
    struct prng timed_random;
    const struct script *script; /* NULL: none under way */
    unsigned step;
    uint32_t group;
    unsigned leader, other; /* nodes: who leads, and another voter */
    uint64_t other_id;
    uint64_t rest;    /* bits: nodes of the other voters */
    uint64_t voters;  /* ... of all of them */
    uint64_t started; /* ... to be started again by `start` */
    uint64_t armed;   /* ... that lose power when they send a vote */
    enum waiting waiting;
    bool heard; /* what it waited for */
    /* TIMEOUT_NOW is on its way for so long, and arrives then; 0: in time. */
    uint64_t late_for_us, late_at_us;
    bool cut[NODES][NODES];
};

/* --- tools --- */

static struct process *process_at(const struct raft_drill *d, unsigned node)
{
    return d->run->processes[node - 1];
}

/* So many per cent of the election timeout. */
static uint64_t timeout_us(struct raft_drill *d, unsigned least, unsigned most)
{
    uint64_t percent = least + prng_below(&d->random, most - least + 1);
    return d->run->plan.limits.election_ms * percent * 10;
}

static void cut(struct raft_drill *d, unsigned from, unsigned to)
{
    if (from == to || d->cut[from][to])
        return;
    d->cut[from][to] = true;
    net_block(d->run->net, from, to);
}

/* From all other nodes: clients still reach it. */
static void cut_off(struct raft_drill *d, unsigned node, bool out, bool in)
{
    for (unsigned i = 1; i <= d->run->plan.nodes; i++) {
        if (out)
            cut(d, node, i);
        if (in)
            cut(d, i, node);
    }
}

static void mend(struct raft_drill *d)
{
    for (unsigned from = 1; from < NODES; from++)
        for (unsigned to = 1; to < NODES; to++) {
            if (d->cut[from][to])
                net_unblock(d->run->net, from, to);
            d->cut[from][to] = false;
        }
}

static void restart(struct raft_drill *d, unsigned node, uint64_t down_us)
{
    process_die(process_at(d, node), PROCESS_KILL);
    d->started |= UINT64_C(1) << node;
    world_after(d->run->world, &d->start, down_us);
}

static void start_fire(struct world_event *event)
{
    struct raft_drill *d = container_of(event, struct raft_drill, start);
    uint64_t todo = d->started;
    d->started = 0;
    for (unsigned node = 1; node < NODES; node++) {
        if (!(todo >> node & 1) || process_state(process_at(d, node)) != PROCESS_DOWN)
            continue;
        int st = process_start(process_at(d, node));
        if (st == ST_IO || st == ST_NOSPACE)
            d->started |= UINT64_C(1) << node;
        else if (st < 0)
            raft_operator_refused(d->run->operator, node, st);
    }
    if (d->started != 0)
        world_after(d->run->world, &d->start, RETRY_US);
}

static uint64_t wait_for(struct raft_drill *d, enum waiting what, uint64_t most_us)
{
    d->waiting = what;
    d->heard = false;
    return most_us;
}

static bool ask_transfer(struct raft_drill *d)
{
    struct raft_app *a = raft_app_of(process_at(d, d->leader));
    if (a != NULL)
        raft_app_admin(a, &(struct raft_admin){
                              .kind = RAFT_ADMIN_TRANSFER, .group = d->group, .id = d->other_id});
    return a != NULL;
}

/* --- the drills --- */

/* A leader without followers: how long does it answer? */
static uint64_t lonely_leader(struct raft_drill *d)
{
    if (d->step > 0)
        return 0;
    unsigned how = (unsigned)prng_below(&d->random, 4);
    cut_off(d, d->leader, how != 1, how != 2);
    return timeout_us(d, 80, 300);
}

static void reset_links(struct raft_drill *d, unsigned node)
{
    cut(d, node, d->leader);
    cut(d, d->leader, node);
    net_reset(d->run->net, node, d->leader);
    net_reset(d->run->net, d->leader, node);
}

/* The links of a live leader are reset, while clients still read there. One follower goes first:
 * it is free to vote and to stand when the lease still rests on the others. */
static uint64_t reset_in_lease(struct raft_drill *d)
{
    switch (d->step) {
    case 0:
        reset_links(d, d->other);
        return timeout_us(d, 20, 150);
    case 1:
        for (unsigned node = 1; node < NODES; node++)
            if (d->rest >> node & 1)
                reset_links(d, node);
        return timeout_us(d, 150, 300);
    default:
        return 0;
    }
}

/* A turn of the leader stands still after it began; then it takes what came meanwhile. */
static uint64_t stalled_leader(struct raft_drill *d)
{
    if (d->step > 0)
        return 0;
    uint64_t us = timeout_us(d, 110, 300);
    process_stall(process_at(d, d->leader), us);
    return us + timeout_us(d, 50, 50);
}

/* Leadership is handed over; who is to get it hears of that only when it was given up, by a message
 * that was long on its way or because he stood still. He stands then, while the former leader
 * hears nothing more. */
static uint64_t late_transfer(struct raft_drill *d)
{
    switch (d->step) {
    case 0:
        if (prng_below(&d->random, 4) != 0)
            d->late_for_us = timeout_us(d, 116, 150);
        return ask_transfer(d) ? wait_for(d, FOR_TIMEOUT_NOW, timeout_us(d, 100, 100)) : 0;
    case 1:
        if (!d->heard)
            return 0;
        if (d->late_for_us != 0)
            return d->late_for_us - timeout_us(d, 0, 10);
        process_pause(process_at(d, d->other), timeout_us(d, 300, 300));
        return timeout_us(d, 106, 150);
    case 2:
        process_resume(process_at(d, d->other));
        for (unsigned i = 1; i <= d->run->plan.nodes; i++) {
            cut(d, i, d->leader);
            if (i != d->other) /* where the message is still on its way */
                cut(d, d->leader, i);
        }
        return timeout_us(d, 50, 150);
    default:
        return 0;
    }
}

/* Leadership is handed over and its end comes: the others stand for the same term as the one who
 * was to get it, and only then hears of it. */
static uint64_t rival_transfer(struct raft_drill *d)
{
    switch (d->step) {
    case 0:
        return ask_transfer(d) ? wait_for(d, FOR_TIMEOUT_NOW, timeout_us(d, 100, 100)) : 0;
    case 1:
        if (!d->heard)
            return 0;
        process_pause(process_at(d, d->other), timeout_us(d, 700, 700));
        restart(d, d->leader, timeout_us(d, 10, 40));
        return wait_for(d, FOR_ASKING, timeout_us(d, 600, 600));
    case 2:
        process_resume(process_at(d, d->other));
        return timeout_us(d, 50, 150);
    default:
        return 0;
    }
}

/* Leadership is handed over, so the leader takes no entries, but who is to get it hears nothing any
 * more, and will stand with all the entries there are. Just before it does, the others are started
 * anew and don't know any more what they promised the leader, who hears nothing of it. */
static uint64_t restart_in_lease(struct raft_drill *d)
{
    switch (d->step) {
    case 0:
        return ask_transfer(d) ? wait_for(d, FOR_TIMEOUT_NOW, timeout_us(d, 100, 100)) : 0;
    case 1:
        if (!d->heard)
            return 0;
        cut(d, d->leader, d->other);
        cut(d, d->other, d->leader);
        return timeout_us(d, 75, 93);
    case 2:
        cut_off(d, d->leader, true, true);
        for (unsigned node = 1; node < NODES; node++)
            if (d->rest >> node & 1)
                restart(d, node, timeout_us(d, 1, 15));
        return timeout_us(d, 200, 300);
    default:
        return 0;
    }
}

/* An election, in which some lose power right when they have voted. */
static uint64_t crash_at_vote(struct raft_drill *d)
{
    if (d->step > 0)
        return 0;
    d->armed = d->voters & prng_u64(&d->random);
    process_pause(process_at(d, d->leader), timeout_us(d, 250, 400));
    return timeout_us(d, 400, 400);
}

/* --- drills of a changing election timeout (plan.timed) --- */

static void set_timeout(struct raft_drill *d, uint64_t nodes, unsigned percent)
{
    for (unsigned node = 1; node < NODES; node++)
        if (nodes >> node & 1)
            d->run->timeout_ms[node] = d->run->plan.limits.election_ms * percent / 100;
}

/* Each node has heard of another change last. */
static void mix_timeouts(struct raft_drill *d)
{
    static const unsigned percent[] = {100, 100, 150, 300, LONG_PERCENT};
    for (unsigned node = 1; node < NODES; node++)
        set_timeout(d, UINT64_C(1) << node, percent[prng_below(&d->random, ARRAY_SIZE(percent))]);
}

static uint64_t followers(const struct raft_drill *d)
{
    return d->voters & ~(UINT64_C(1) << d->leader);
}

/* The timeout is raised. Only the leader has heard of it when it is cut off. */
static uint64_t raised_at_leader(struct raft_drill *d)
{
    switch (d->step) {
    case 0:
        set_timeout(d, d->voters, LONG_PERCENT);
        set_timeout(d, followers(d), 100);
        return timeout_us(d, LONG_PERCENT, LONG_PERCENT + 100);
    case 1:
        cut_off(d, d->leader, true, true);
        return timeout_us(d, LONG_PERCENT, LONG_PERCENT);
    default:
        return 0;
    }
}

/* The timeout is lowered. The leader has not heard of it, and is cut off a few heartbeats later. */
static uint64_t lowered_in_lease(struct raft_drill *d)
{
    switch (d->step) {
    case 0:
        set_timeout(d, d->voters, LONG_PERCENT);
        return timeout_us(d, 100, 200);
    case 1:
        set_timeout(d, followers(d), 100);
        return timeout_us(d, 50, 100);
    case 2:
        cut_off(d, d->leader, true, true);
        return timeout_us(d, LONG_PERCENT, LONG_PERCENT);
    default:
        return 0;
    }
}

/* The followers make long promises, and restart with a cluster state from before the change. */
static uint64_t restart_in_long_lease(struct raft_drill *d)
{
    switch (d->step) {
    case 0:
        set_timeout(d, d->voters, LONG_PERCENT);
        return timeout_us(d, 100, 200);
    case 1:
        cut_off(d, d->leader, true, true);
        set_timeout(d, followers(d), 100);
        for (unsigned node = 1; node < NODES; node++)
            if (followers(d) >> node & 1)
                restart(d, node, timeout_us(d, 1, 15));
        return timeout_us(d, LONG_PERCENT, LONG_PERCENT);
    default:
        return 0;
    }
}

static const struct script scripts[] = {
    {"drill_lonely_leader", 2, lonely_leader},
    {"drill_stalled_leader", 2, stalled_leader},
    {"drill_late_transfer", 3, late_transfer},
    {"drill_rival_transfer", 3, rival_transfer},
    {"drill_restart_in_lease", 3, restart_in_lease},
    {"drill_crash_at_vote", 2, crash_at_vote},
    {"drill_reset_in_lease", 3, reset_in_lease},
    {"drill_raised_at_leader", 3, raised_at_leader},
    {"drill_lowered_in_lease", 3, lowered_in_lease},
    {"drill_restart_in_long_lease", 3, restart_in_long_lease},
};
#define SCRIPTS_TIMED 3 /* the last ones */
#define SCRIPTS       (ARRAY_SIZE(scripts) - SCRIPTS_TIMED)

/* --- who is in it --- */

static bool votes(const struct raft_member *m)
{
    return (m->role & RAFT_VOTER) && m->node >= 1 && m->node < NODES;
}

static struct group *leading(struct raft_drill *d)
{
    struct group *found = NULL;
    uint64_t term = 0;
    for (unsigned node = 1; node <= d->run->plan.nodes; node++) {
        struct raft_app *a = raft_app_of(process_at(d, node));
        struct group *g = a == NULL ? NULL : raft_app_group(a, d->group);
        struct group_status status;
        if (g == NULL || !group_leads(g))
            continue;
        group_status(g, &status);
        if (status.raft.term <= term)
            continue;
        term = status.raft.term;
        found = g;
        d->leader = node;
    }
    return found;
}

static bool cast(struct raft_drill *d)
{
    d->group = (uint32_t)prng_below(&d->random, d->run->plan.groups);
    struct group *g = leading(d);
    if (g == NULL)
        return false;
    const struct raft_config *config = group_config(g);
    unsigned count = 0, others = 0;
    d->voters = 0;
    for (unsigned i = 0; i < config->count; i++) {
        const struct raft_member *m = &config->members[i];
        if (!votes(m))
            continue;
        count++;
        d->voters |= UINT64_C(1) << m->node;
        if (m->node == d->leader || prng_below(&d->random, ++others) != 0)
            continue;
        d->other = (unsigned)m->node;
        d->other_id = m->id;
    }
    d->rest = d->voters & ~(UINT64_C(1) << d->leader) & ~(UINT64_C(1) << d->other);
    return others > 0 && count >= d->script->voters_min;
}

/* --- life --- */

static void over(struct raft_drill *d)
{
    mend(d);
    d->script = NULL;
    d->armed = 0;
    d->late_for_us = d->late_at_us = 0;
    d->waiting = FOR_NOTHING;
    world_cancel(d->run->world, &d->event);
}

static void step_fire(struct world_event *event)
{
    struct raft_drill *d = container_of(event, struct raft_drill, event);
    d->waiting = FOR_NOTHING;
    uint64_t us = d->script->step(d);
    world_trace(d->run->world, d->leader, "drill", {"script", (uint64_t)(d->script - scripts)},
                {"step", d->step}, {"group", d->group}, {"other", d->other});
    d->step++;
    if (us != 0)
        world_after(d->run->world, &d->event, us);
    else
        over(d);
}

bool raft_drill_begin(struct raft_drill *d, uint64_t extra)
{
    if (d->script != NULL || d->started != 0)
        return false;
    d->script = &scripts[extra % SCRIPTS];
    d->random = prng_make(extra);
    if (d->run->plan.timed) {
        mix_timeouts(d);
        if (prng_below(&d->random, 3) != 0)
            d->script = &scripts[SCRIPTS + prng_below(&d->random, SCRIPTS_TIMED)];
    }
    d->step = 0;
    if (!cast(d)) {
        d->script = NULL;
        return false;
    }
    world_mark(d->run->world, d->script->mark);
    world_after(d->run->world, &d->event, 0);
    return true;
}

void raft_drill_sends(struct raft_drill *d, unsigned node, unsigned to,
                      const struct raft_check_said *said)
{
    if (d->script == NULL)
        return;
    unsigned bit = 1u << d->group;
    if ((d->armed >> node & 1) && (said->votes & bit)) {
        d->armed &= ~(UINT64_C(1) << node);
        process_die_at_op(process_at(d, node), 0, 1);
    }
    bool asked = node == d->leader && to == d->other && (said->timeouts & bit);
    if (asked && d->late_for_us != 0) {
        if (d->late_at_us == 0)
            d->late_at_us = world_now_us(d->run->world) + d->late_for_us;
        net_late(d->run->net, node, to, d->late_at_us);
    }
    bool heard = false;
    if (d->waiting == FOR_TIMEOUT_NOW)
        heard = asked;
    else if (d->waiting == FOR_ASKING)
        heard = node != d->other && (said->asks & bit);
    if (!heard)
        return;
    d->waiting = FOR_NOTHING;
    d->heard = true;
    world_after(d->run->world, &d->event, 0);
}

static void timed_fire(struct world_event *event)
{
    struct raft_drill *d = container_of(event, struct raft_drill, timed);
    raft_drill_begin(d, prng_u64(&d->timed_random));
    world_after(d->run->world, event, 1 + prng_below(&d->timed_random, 2 * TIMED_US));
}

struct raft_drill *raft_drill_new(struct raft_run *run)
{
    struct raft_drill *d = mem_zalloc(sizeof(*d));
    d->run = run;
    d->event.fire = step_fire;
    d->start.fire = start_fire;
    d->timed.fire = timed_fire;
    d->timed_random = world_prng(run->world, "raft timed drills", 0);
    if (run->plan.timed)
        world_after(run->world, &d->timed, TIMED_US);
    return d;
}

void raft_drill_end(struct raft_drill *d)
{
    if (d->script != NULL)
        over(d);
    world_cancel(d->run->world, &d->start);
    world_cancel(d->run->world, &d->timed);
    d->started = 0;
}

void raft_drill_free(struct raft_drill *d)
{
    if (d == NULL)
        return;
    raft_drill_end(d);
    free(d);
}
