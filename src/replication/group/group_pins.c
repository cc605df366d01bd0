#include "group/group_pins.h"

#include <stdlib.h>
#include <string.h>

#include "base/planted.h"
#include "group/group_repair.h"
#include "node/timing.h"

#define SECOND_US   UINT64_C(1000000)
#define HEARD_US    SECOND_US        /* a follower that is silent for longer makes no progress */
#define STILL_US    (5 * SECOND_US)  /* nor does one that answers, but takes nothing for so long */
#define HOLD_US     (60 * SECOND_US) /* the same while it installs, or waits for this node */
#define REPORT_US   (2 * SECOND_US)  /* a repair without a report for so long is over */
#define SAMPLE_US   (SECOND_US / 4)  /* the shortest time over which a speed is taken */
#define BURST_US    SECOND_US        /* writers may make up for a pause of that length */
#define DEBT_US     (2 * SECOND_US)  /* the longest wait for one write, within twice the budget */
#define RESERVE_S   5                /* the budget is planned to outlast the copy by so much */
#define FLOOR_PART  4096             /* of the pool: the lowest rate of writes, a second */
#define MEMORY_PART 16
#define LEVEL_LOOKS 4 /* a follower that has what was committed so many looks ago is level */

struct group_pin {
    uint64_t follower; /* 0: the place is free */
    struct group_copy copy;
    bool catches_up, holds;
    uint64_t match, from;     /* it needs the entries above `from`; UINT64_MAX: none of this log */
    uint64_t taken;           /* weight of the entries that it took since the last look */
    uint64_t moved_us, speed; /* its last progress; bytes of rows, or weight, a second */
    uint64_t report_us, report_sent, report_total; /* of its repair */
};

struct group_pins {
    struct group_pin list[RAFT_MEMBERS_MAX];
    uint64_t term;
    uint64_t commits[LEVEL_LOOKS];    /* at the last looks, the oldest first */
    uint64_t flushed, kept_bytes;     /* the log has so much up to that index */
    uint64_t written, spent;          /* written: since the last look */
    uint64_t kept_share, spent_share; /* of the node's counters */
    uint64_t rate;                    /* of writes; 0: no limit */
    uint64_t free_us, delayed_us;     /* writers may go on then; one last had to wait */
    bool hurry;
};

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t less(uint64_t a, uint64_t b) /* a - b, or 0 */
{
    return a - least(a, b);
}

static uint64_t scaled(uint64_t value, uint64_t times, uint64_t by)
{
    __uint128_t result = (__uint128_t)value * times / by;
    return result < RAFT_INDEX_MAX ? (uint64_t)result : RAFT_INDEX_MAX;
}

uint64_t group_pins_share(uint64_t *counter, uint64_t *inout_share, uint64_t share)
{
    uint64_t change = share - *inout_share; /* modulo 2^64 */
    *inout_share = share;
    return change != 0 ? __atomic_add_fetch(counter, change, __ATOMIC_RELAXED)
                       : __atomic_load_n(counter, __ATOMIC_RELAXED);
}

/* --- weights --- */

/* What an entry weighs beside its data. A replay must also be able to bridge the entries. */
static uint64_t entry_weight(const struct group *g)
{
    uint64_t memory = __atomic_load_n(&g->shard->node->large.memory_bytes, __ATOMIC_RELAXED);
    uint64_t entries = GROUP_LOG_HOLE_MAX / 4;
    if (memory != 0)
        entries = least(entries, memory / MEMORY_PART / sizeof(struct group_log_entry) + 1);
    return LOG_RECORD_HEADER_BYTES + g->of->options.log_pool_bytes / entries;
}

static uint64_t bytes_between(const struct group *g, uint64_t after, uint64_t last)
{
    uint64_t bytes = 0;
    for (uint64_t i = after + 1; i <= last; i++)
        bytes += group_log_entry(&g->log, i)->bytes;
    return bytes;
}

uint64_t group_pins_weight_after(const struct group *g, uint64_t index)
{
    uint64_t last = group_log_last(&g->log), count = last - index;
    if (count == 0)
        return 0;
    return scaled(group_log_bytes(&g->log), count, last - g->log.state.base_index) +
           count * entry_weight(g);
}

/* Of the flushed entries, beyond what each group may keep. */
static uint64_t pooled_weight(const struct group *g, const struct group_pins *ps)
{
    uint64_t count = less(ps->flushed, g->log.state.base_index);
    return less(ps->kept_bytes + count * entry_weight(g), g->of->options.log_keep_bytes);
}

/* --- life --- */

static struct group_pins *pins_of(const struct group *g)
{
    struct group_pins *ps = g->rare != NULL ? g->rare->pins : NULL;
    return ps != NULL && g->leads && ps->term == raft_term(g->raft) ? ps : NULL;
}

void group_pins_end(struct group *g)
{
    struct group_pins *ps = g->rare != NULL ? g->rare->pins : NULL;
    if (ps == NULL)
        return;
    group_pins_share(&g->shard->node->log_kept, &ps->kept_share, 0);
    group_pins_share(&g->shard->node->log_spent, &ps->spent_share, 0);
    free(ps);
    g->rare->pins = NULL;
}

/* Leader only. Returns NULL if the follower is no member. */
static struct group_pin *pin_get(struct group *g, uint64_t follower)
{
    uint64_t match, heard_us;
    if (raft_progress(g->raft, follower, &match, &heard_us) != 0)
        return NULL;
    if (pins_of(g) == NULL) {
        group_pins_end(g);
        group_rare(g)->pins = mem_zalloc(sizeof(struct group_pins));
        g->rare->pins->term = raft_term(g->raft);
        for (unsigned i = 0; i < LEVEL_LOOKS; i++)
            g->rare->pins->commits[i] = g->commit;
    }
    struct group_pin *list = g->rare->pins->list, *spare = NULL;
    for (struct group_pin *pin = list; pin < list + RAFT_MEMBERS_MAX; pin++) {
        if (pin->follower == follower)
            return pin;
        if (spare == NULL && raft_config_find(raft_config(g->raft), pin->follower) == NULL)
            spare = pin;
    }
    CHECK(spare != NULL);
    *spare = (struct group_pin){.follower = follower, .match = match, .moved_us = g->shard->now_us};
    return spare;
}

/* --- followers --- */

static void pin_attempt(struct group *g, struct group_pin *pin, uint32_t attempt)
{
    pin->copy.attempt = attempt;
    pin->copy.sent = pin->speed = 0;
    pin->moved_us = g->shard->now_us;
    pin->catches_up = true;
    g->rare->pins->spent = g->rare->pins->written = 0;
}

void group_pins_snapshot(struct group *g, uint64_t follower, uint64_t index)
{
    struct group_pin *pin = pin_get(g, follower);
    if (pin == NULL)
        return;
    pin_attempt(g, pin, pin->copy.attempt + 1);
    pin->copy.kind = GROUP_COPY_SNAPSHOT;
    pin->from = index;
    pin->holds = pin->copy.moves = true;
}

void group_pins_repair(struct group *g, const struct raft_message *m)
{
    struct group_pin *pin = pin_get(g, m->from);
    if (pin == NULL)
        return;
    if (m->repair.attempt > pin->copy.attempt)
        pin_attempt(g, pin, m->repair.attempt);
    pin->report_us = m->repair.step == REPAIR_REPORT ? g->shard->now_us : 0;
    pin->report_sent = least(m->repair.offset, m->repair.total);
    pin->report_total = m->repair.total;
}

/* Updates what the follower copies, and returns how much of that it has taken since the last look.
 */
static uint64_t pin_progress(struct group *g, struct group_pin *pin, uint64_t match,
                             const struct group_exported *x)
{
    uint64_t base = g->log.state.base_index;
    const struct group_copy was = pin->copy;
    bool repairs = pin->report_us != 0 &&
                   g->shard->now_us < pin->report_us + timing_wait_us(g->shard->node, REPORT_US);
    struct group_copy *c = &pin->copy;
    c->kind = x->snapshot ? GROUP_COPY_SNAPSHOT : repairs ? GROUP_COPY_REPAIR : GROUP_COPY_LOG;
    c->sent = x->snapshot ? x->sent : repairs ? pin->report_sent : 0;
    c->total = x->snapshot ? x->total : repairs ? pin->report_total : 0;
    c->behind = less(g->commit, match);
    if (x->snapshot)
        pin->from = x->index;
    else /* a new leader does not know how far a silent follower is */
        pin->from = match >= base ? match : match == 0 ? base : UINT64_MAX;
    uint64_t after = pin->match > base ? pin->match : base;
    pin->taken = 0;
    if (c->kind == GROUP_COPY_LOG && pin->match != 0 && match > after)
        pin->taken = bytes_between(g, after, match) + (match - after) * entry_weight(g);
    if (c->kind != was.kind)
        pin->speed = 0;
    if (c->kind == GROUP_COPY_LOG && match > pin->match && pin->taken == 0)
        pin->moved_us = g->shard->now_us; /* it has installed, or has answered at last */
    pin->match = match;
    return c->kind == GROUP_COPY_LOG ? pin->taken : less(c->sent, was.sent);
}

/* Returns the lowest index behind which the entries up to `last` weigh no more than a group may
 * always keep. */
static uint64_t keep_floor(const struct group *g, uint64_t last)
{
    uint64_t weight = 0, each = entry_weight(g);
    for (; last > g->log.state.base_index; last--) {
        weight += group_log_entry(&g->log, last)->bytes + each;
        if (weight > g->of->options.log_keep_bytes)
            break;
    }
    return last;
}

static void pin_look(struct group *g, struct group_pins *ps, struct group_pin *pin)
{
    const struct node *node = g->shard->node;
    const struct group_exported x = group_exported(g, pin->follower);
    struct group_copy *c = &pin->copy;
    uint64_t now_us = g->shard->now_us, match, heard_us;
    CHECK(raft_progress(g->raft, pin->follower, &match, &heard_us) == 0);
    uint64_t done = pin_progress(g, pin, match, &x);
    if (done > 0) {
        uint64_t speed =
            scaled(done, SECOND_US, less(now_us - pin->moved_us, SAMPLE_US) + SAMPLE_US);
        pin->speed = pin->speed != 0 ? (pin->speed + speed) / 2 : speed;
        pin->moved_us = now_us;
    }
    bool copies = c->kind != GROUP_COPY_LOG;
    bool waits = x.waits || (c->total != 0 && c->sent == c->total);
    c->moves = now_us < heard_us + timing_wait_us(node, HEARD_US) &&
               now_us < pin->moved_us + (waits ? HOLD_US : STILL_US);
    /* A follower that only answers late lacks little once the writers are slow enough. */
    if (!copies && (match >= ps->commits[0] || (c->moves && match >= keep_floor(g, g->commit)))) {
        pin->catches_up = false;
        c->attempt = 0;
    } else if (copies || (done > 0 && match < ps->flushed && pooled_weight(g, ps) > 0)) {
        pin->catches_up = true;
    }
    bool stalls = pin->catches_up && now_us < pin->moved_us + HOLD_US;
    pin->holds = (c->moves || stalls) && pin->from != UINT64_MAX;
    if (PLANTED(pin_ends_early) && c->sent > c->total / 2)
        pin->from = UINT64_MAX;
    if (PLANTED(pin_paces_for_still))
        c->moves = pin->holds = pin->catches_up = match < ps->commits[0];
}

/* --- writers --- */

static bool pin_paces(const struct group_pin *pin)
{
    return pin->catches_up && pin->holds && pin->copy.moves;
}

static uint64_t pin_rate(const struct group_pin *pin, uint64_t left)
{
    if (pin->copy.kind == GROUP_COPY_LOG)
        return pin->speed / 2 + left / RESERVE_S;
    uint64_t copy_s = pin->speed != 0 ? less(pin->copy.total, pin->copy.sent) / pin->speed : 0;
    return left / (copy_s + RESERVE_S);
}

static void debt_limit(const struct group *g, struct group_pins *ps)
{
    if (ps->spent + ps->written < 2 * g->of->options.log_pool_bytes)
        ps->free_us = least(ps->free_us, g->shard->now_us + DEBT_US);
}

static void pace(struct group *g, struct group_pins *ps)
{
    uint64_t pool = g->of->options.log_pool_bytes, now_us = g->shard->now_us;
    uint64_t taken = UINT64_MAX, rate = UINT64_MAX;
    const struct group_pin *end = ps->list + RAFT_MEMBERS_MAX;
    bool paces = false;
    for (const struct group_pin *pin = ps->list; pin < end; pin++) {
        taken = pin->catches_up && pin->holds ? least(taken, pin->taken) : taken;
        paces |= pin_paces(pin) && pool != 0 && !PLANTED(pin_never_paces);
    }
    ps->spent = less(ps->spent + ps->written, taken / 2);
    ps->written = 0;
    uint64_t left = less(pool, group_pins_share(&g->shard->node->log_spent, &ps->spent_share,
                                                paces ? ps->spent : 0));
    for (const struct group_pin *pin = ps->list; pin < end; pin++)
        rate = pin_paces(pin) ? least(rate, pin_rate(pin, left)) : rate;
    rate = paces ? rate + pool / FLOOR_PART + 1 : 0;
    if (rate == 0)
        ps->free_us = 0;
    else if (ps->free_us > now_us)
        ps->free_us = now_us + scaled(ps->free_us - now_us, ps->rate, rate);
    debt_limit(g, ps);
    ps->hurry &= paces;
    ps->rate = rate;
}

void group_pins_wrote(struct group *g, uint64_t bytes, bool new_entry)
{
    struct group_pins *ps = pins_of(g);
    if (ps == NULL)
        return;
    uint64_t now_us = g->shard->now_us, weight = bytes + (new_entry ? entry_weight(g) : 0);
    ps->written += weight;
    if (ps->rate == 0)
        return;
    ps->free_us = now_us - least(less(now_us, ps->free_us), BURST_US) + less(ps->free_us, now_us);
    ps->free_us += scaled(weight, SECOND_US, ps->rate);
    debt_limit(g, ps);
    ps->hurry |= ps->free_us + BURST_US / 2 > now_us;
}

bool group_delays_writes(struct group *g)
{
    struct group_pins *ps = pins_of(g);
    if (likely(ps == NULL) || ps->free_us <= g->shard->now_us)
        return false;
    ps->delayed_us = g->shard->now_us;
    return true;
}

bool group_pins_hurry(const struct group *g)
{
    return pins_of(g) != NULL && pins_of(g)->hurry;
}

/* --- the log --- */

static bool any_behind(const struct group *g, uint64_t index)
{
    const struct raft_config *config = raft_config(g->raft);
    for (unsigned i = 0; i < config->count; i++) {
        uint64_t id = config->members[i].id, match, heard_us;
        if (id != g->log.state.replica && raft_progress(g->raft, id, &match, &heard_us) == 0 &&
            match < index)
            return true;
    }
    return false;
}

static bool any_absent(const struct group *g)
{
    const struct raft_config *config = raft_config(g->raft);
    const struct groups_cluster *of = g->of->options.of;
    struct env *env = g->shard->env;
    for (unsigned i = 0; i < config->count; i++) {
        uint64_t node = config->members[i].node;
        if (node != g->of->options.node &&
            ((of != NULL && !of->there(g->shard, node)) ||
             (env->ops->link != NULL && env->ops->link(env, node) == 0)))
            return true;
    }
    return false;
}

/* A damaged follower keeps its flushed entries, as the only whole copy may lack them. It applies
 * nothing meanwhile, so none are added. */
static bool keeps_for_donor(const struct group *g)
{
    return !g->leads && group_repair_pauses(g);
}

uint64_t group_pins_look(struct group *g)
{
    const struct raft_config *config = raft_config(g->raft);
    uint64_t flushed = group_engine_partition(g)->flushed_index, wanted = flushed;
    if (keeps_for_donor(g))
        wanted = g->log.state.base_index;
    else if (!g->leads && flushed > g->log.state.base_index &&
             (raft_leader(g->raft) == 0 || any_absent(g)))
        wanted = keep_floor(g, flushed);
    bool needed = any_behind(g, flushed);
    for (unsigned i = 0; i < config->count && (needed || pins_of(g) != NULL); i++)
        if (config->members[i].id != g->log.state.replica)
            pin_get(g, config->members[i].id);
    struct group_pins *ps = pins_of(g);
    if (ps != NULL && ps->flushed != flushed && flushed >= g->log.state.base_index) {
        ps->flushed = flushed;
        ps->kept_bytes =
            group_log_bytes(&g->log) - bytes_between(g, flushed, group_log_last(&g->log));
    }
    for (unsigned i = 0; ps != NULL && i < RAFT_MEMBERS_MAX; i++) {
        struct group_pin *pin = &ps->list[i];
        if (raft_config_find(config, pin->follower) == NULL) {
            *pin = (struct group_pin){0};
            continue;
        }
        pin_look(g, ps, pin);
        wanted = least(wanted, pin->from);
        needed |= pin->catches_up;
    }
    if (ps != NULL && needed) {
        memmove(ps->commits, ps->commits + 1, (LEVEL_LOOKS - 1) * sizeof(*ps->commits));
        ps->commits[LEVEL_LOOKS - 1] = g->commit;
        pace(g, ps);
    } else {
        group_pins_end(g);
    }
    return wanted;
}

uint64_t group_pins_held(const struct group *g)
{
    const struct node *node = g->shard->node;
    const struct group_pins *ps = node_disk_short(node) ? NULL : pins_of(g);
    bool room =
        __atomic_load_n(&node->log_kept, __ATOMIC_RELAXED) < 2 * g->of->options.log_pool_bytes;
    uint64_t held =
        keeps_for_donor(g) && !node_disk_short(node) ? g->log.state.base_index : UINT64_MAX;
    for (unsigned i = 0; ps != NULL && i < RAFT_MEMBERS_MAX; i++) {
        const struct group_pin *pin = &ps->list[i];
        held = pin->holds && (pin->copy.moves || room) ? least(held, pin->from) : held;
    }
    return held;
}

/* Returns how much all groups of the node keep. */
static uint64_t charge(struct group *g, struct group_pins *ps)
{
    return group_pins_share(&g->shard->node->log_kept, &ps->kept_share, pooled_weight(g, ps));
}

uint64_t group_pins_overflow(struct group *g)
{
    struct group_pins *ps = pins_of(g);
    uint64_t pool = node_disk_short(g->shard->node) ? 0 : g->of->options.log_pool_bytes;
    if (ps == NULL || charge(g, ps) <= pool || ps->kept_share == 0)
        return 0;
    /* A new leader keeps all for a silent follower, which probably has the earlier terms. */
    uint64_t base = g->log.state.base_index, index = ps->flushed;
    while (index > base && group_log_term(&g->log, index) == ps->term)
        index--;
    index = keep_floor(g, index);
    return least(index > base ? index : keep_floor(g, ps->flushed), group_pins_held(g));
}

void group_pins_dropped(struct group *g, uint64_t bytes)
{
    struct group_pins *ps = pins_of(g);
    if (ps == NULL)
        return;
    ps->kept_bytes = less(ps->kept_bytes, bytes);
    charge(g, ps);
}

/* --- the outside --- */

bool group_copy(const struct group *g, uint64_t follower, struct group_copy *ret_copy)
{
    const struct group_pins *ps = pins_of(g);
    for (unsigned i = 0; ps != NULL && i < RAFT_MEMBERS_MAX; i++) {
        const struct group_pin *pin = &ps->list[i];
        if (pin->follower != follower || !pin->catches_up)
            continue;
        *ret_copy = pin->copy;
        ret_copy->delays =
            pin_paces(pin) && ps->delayed_us != 0 && g->shard->now_us < ps->delayed_us + REPORT_US;
        return true;
    }
    return false;
}

bool group_needs_snapshot(const struct group *g, uint64_t follower)
{
    const struct group_pins *ps = pins_of(g);
    for (unsigned i = 0; ps != NULL && i < RAFT_MEMBERS_MAX; i++)
        if (ps->list[i].follower == follower)
            return ps->list[i].copy.attempt > 0 && ps->list[i].match < g->log.state.base_index;
    return false;
}

bool group_copies(const struct group *g)
{
    const struct group_pins *ps = pins_of(g);
    for (unsigned i = 0; ps != NULL && i < RAFT_MEMBERS_MAX; i++)
        if (pin_paces(&ps->list[i]))
            return true;
    return false;
}
