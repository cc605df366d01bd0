#include "group/group_pins.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/logger.h"
#include "base/planted.h"
#include "group/group_repair.h"
#include "node/timing.h"

#define SECOND_US        UINT64_C(1000000)
#define HEARD_US         SECOND_US /* a follower that is silent for longer makes no progress */
#define STILL_US         (5 * SECOND_US) /* nor does one that answers, but takes nothing for so long */
#define HOLD_US          (60 * SECOND_US) /* the same while it installs, or waits for this node */
#define REPORT_US        (2 * SECOND_US)  /* a repair without a report for so long is over */
#define RATES_US         (10 * SECOND_US) /* over which rates are measured */
#define STALE_US         (30 * SECOND_US) /* rates are forgotten if nothing is copied for so long */
#define HELD_POOLS       2
#define HURRY_PART       4  /* of the pool */
#define MEMORY_PART      16 /* for the index of one pool */
#define DISK_PART        2
#define SPILL_PART       2 /* of the limits of disk and index */
#define ATTEMPTS_AWAITED 2 /* by leader balancing */
#define LEVEL_LOOKS      4 /* a follower that has what was committed so many looks ago is level */

struct group_pin {
    uint64_t follower; /* 0: the place is free */
    struct group_copy copy;
    bool catches_up, holds;
    const char *dropped_by;   /* the limit whose overflow has ended its hold; NULL: none */
    uint64_t match, from;     /* it needs the entries above `from`; UINT64_MAX: none of this log */
    uint64_t moved_us;        /* its last progress */
    uint64_t copied_us;       /* when it last took bytes */
    uint64_t rows_bytes;      /* of its copy, until it is level */
    uint64_t attempt_written; /* the group's `written` when that copy began */
    struct log_hold hold;
    struct pin_sample {
        uint64_t us, copied, written;
    } sample;                                      /* the measurement of rates that is under way */
    uint64_t report_us, report_sent, report_total; /* of its repair */
};

struct group_pins {
    struct group_pin list[RAFT_MEMBERS_MAX];
    uint64_t term;
    uint64_t commits[LEVEL_LOOKS];  /* at the last looks, the oldest first */
    uint64_t flushed, kept_bytes;   /* the log has so much up to that index */
    uint64_t written;               /* bytes of all commands that were proposed */
    uint64_t look_us, look_written; /* at the last look */
    struct group_kept kept;
    unsigned overflows; /* looks in a row at which the disk or the index has overflowed */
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

/* --- weights --- */

/* The most that a pool has. A replay must also be able to bridge the entries. */
static uint64_t pool_entries(const struct node *node)
{
    uint64_t memory = metrics_read(&node->large.memory_bytes), most = GROUP_LOG_HOLE_MAX / 4;
    return memory != 0 ? least(most, memory / MEMORY_PART / sizeof(struct group_log_entry) + 1)
                       : most;
}

/* What an entry weighs beside its data. */
static uint64_t entry_weight(const struct group *g)
{
    uint64_t share = g->of->options.log_pool_bytes / pool_entries(g->shard->node);
    return LOG_RECORD_HEADER_BYTES + (PLANTED(pin_overweighs_index) ? 2 * share : share);
}

static uint64_t bytes_between(const struct group *g, uint64_t after, uint64_t last)
{
    uint64_t bytes = 0;
    for (uint64_t i = after + 1; i <= last; i++)
        bytes += group_log_entry(&g->log, i)->bytes;
    return bytes;
}

uint64_t group_pins_log_weight(const struct group *g)
{
    return group_log_bytes(&g->log) +
           (group_log_last(&g->log) - g->log.state.base_index) * entry_weight(g);
}

/* Of the last `entries` of the log. Those before them are applied, so their sum can be reused. */
static uint64_t waiting_weight(const struct group *g, struct group_spilled *s, uint64_t entries)
{
    uint64_t base = g->log.state.base_index, last = group_log_last(&g->log);
    if (entries == 0)
        return 0;
    if (s->applied.base != base || s->applied.last > last - entries)
        s->applied = (struct group_span){.base = base, .last = base};
    for (; s->applied.last < last - entries; s->applied.last++)
        s->applied.bytes += group_log_entry(&g->log, s->applied.last + 1)->bytes;
    return group_log_bytes(&g->log) - s->applied.bytes + entries * entry_weight(g);
}

/* Of the flushed entries, beyond what each group may keep. */
static uint64_t pooled_weight(const struct group *g, const struct group_pins *ps)
{
    uint64_t count = less(ps->flushed, g->log.state.base_index);
    return less(ps->kept_bytes + count * entry_weight(g), g->of->options.log_keep_bytes);
}

/* --- limits --- */

static void kept_set(struct node *node, struct group_kept *share, uint64_t weight, uint64_t entries)
{
    __atomic_add_fetch(&node->log_kept, weight - share->weight, __ATOMIC_RELAXED); /* modulo 2^64 */
    __atomic_add_fetch(&node->log_kept_entries, entries - share->entries, __ATOMIC_RELAXED);
    *share = (struct group_kept){weight, entries};
}

/* The other half is for writing the kept entries forward. */
static uint64_t disk_limit(const struct node *node)
{
    return scaled(metrics_read(&node->grow_bytes), NODE_GROW_PART, DISK_PART);
}

static uint64_t index_limit(const struct node *node)
{
    return HELD_POOLS * pool_entries(node);
}

static bool disk_overflows(const struct node *node)
{
    return metrics_read(&node->log_kept) >= disk_limit(node) && !PLANTED(pin_ignores_disk);
}

static bool index_overflows(const struct node *node)
{
    return metrics_read(&node->log_kept_entries) > index_limit(node) && !PLANTED(pin_ignores_index);
}

/* A replica that holds less than its own copy does not pay for the others on its node. */
static bool is_allowed(const struct group *g, const struct log_hold *hold)
{
    struct log_hold sum = log_holds_sum(g->shard->node->log_holds, hold->node);
    uint64_t pools = HELD_POOLS * g->of->options.log_pool_bytes;
    if (PLANTED(pin_ignores_rows))
        return sum.weight < pools;
    return hold->weight <= hold->rows_bytes || less(sum.weight, sum.rows_bytes) < pools ||
           PLANTED(pin_unbounded);
}

/* At the first look of an overflow, all groups drop what no follower holds. That may be enough.
 * A dropped pin is not charged, so another node that holds the same entries is the next to lose. */
static void drop_on_overflow(const struct node *node, struct group_pins *ps)
{
    bool by_entries = index_overflows(node);
    ps->overflows = by_entries || disk_overflows(node) ? ps->overflows + 1 : 0;
    uint64_t loser = ps->overflows > 1 ? log_holds_most(node->log_holds, by_entries) : 0;
    for (struct group_pin *pin = ps->list; pin < ps->list + RAFT_MEMBERS_MAX; pin++) {
        if (ps->overflows == 0)
            pin->dropped_by = NULL;
        else if (loser != 0 && (pin->hold.node == loser || PLANTED(pin_drops_all)))
            pin->dropped_by = by_entries ? "index" : "disk";
    }
}

static bool pin_may_hold(const struct group *g, const struct group_pin *pin)
{
    if (pin->dropped_by != NULL)
        return false;
    return g->of->options.log_pool_bytes != 0 ? is_allowed(g, &pin->hold) : pin->copy.moves;
}

bool group_pins_spill(struct group *g, struct group_spilled *s, uint64_t entries,
                      uint64_t rows_bytes)
{
    struct node *node = g->shard->node;
    uint64_t weight = waiting_weight(g, s, entries);
    kept_set(node, &s->kept, weight, entries);
    log_holds_set(node->log_holds, &s->hold,
                  (struct log_hold){LOG_HOLDS_SELF, weight, entries, rows_bytes});
    struct log_hold own = log_holds_sum(node->log_holds, LOG_HOLDS_SELF);
    if (own.weight >= disk_limit(node) / SPILL_PART ||
        own.entries >= index_limit(node) / SPILL_PART)
        return false;
    return !disk_overflows(node) && !index_overflows(node) && is_allowed(g, &s->hold);
}

/* --- life --- */

static void pin_clear(struct group *g, struct group_pin *pin)
{
    if (pin->follower != 0)
        log_holds_set(g->shard->node->log_holds, &pin->hold, (struct log_hold){0});
    *pin = (struct group_pin){0};
}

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
    kept_set(g->shard->node, &ps->kept, 0, 0);
    for (unsigned i = 0; i < RAFT_MEMBERS_MAX; i++)
        pin_clear(g, &ps->list[i]);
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
    pin_clear(g, spare);
    *spare =
        (struct group_pin){.follower = follower,
                           .match = match,
                           .moved_us = g->shard->now_us,
                           .hold.node = raft_config_find(raft_config(g->raft), follower)->node};
    return spare;
}

/* --- followers --- */

static void pin_attempt(struct group *g, struct group_pin *pin, uint32_t attempt)
{
    pin->copy.attempt = attempt;
    pin->copy.sent = 0;
    pin->dropped_by = NULL;
    pin->moved_us = g->shard->now_us;
    pin->catches_up = true;
    pin->attempt_written = g->rare->pins->written;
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

/* Updates what the follower copies, and returns how many bytes it has taken since the last look. */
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
    pin->rows_bytes = c->total > pin->rows_bytes ? c->total : pin->rows_bytes;
    c->behind = less(g->commit, match);
    if (x->snapshot)
        pin->from = x->index >= base ? x->index : UINT64_MAX;
    else /* a new leader does not know how far a silent follower is */
        pin->from = match >= base ? match : match == 0 ? base : UINT64_MAX;
    uint64_t after = pin->match > base ? pin->match : base;
    bool advanced = c->kind == GROUP_COPY_LOG && match > pin->match;
    uint64_t taken = advanced && pin->match != 0 ? bytes_between(g, after, match) : 0;
    if (advanced) /* also if it has only installed, or has answered at last */
        pin->moved_us = g->shard->now_us;
    pin->match = match;
    return c->kind == GROUP_COPY_LOG ? taken : less(c->sent, was.sent);
}

/* The time in which a copy waits to begin, or is installed, says nothing about its rate. On a
 * narrow link progress comes in rare steps, so a measurement lasts until it has one. An outage
 * or a standstill discards the measurement and the rates. */
static void pin_measure(const struct group *g, struct group_pin *pin, uint64_t copied,
                        uint64_t heard_us)
{
    struct group_copy *c = &pin->copy;
    struct pin_sample *s = &pin->sample;
    const struct group_pins *ps = g->rare->pins;
    if (ps->look_us != 0 && (c->kind == GROUP_COPY_LOG || (c->sent > 0 && c->sent < c->total))) {
        s->us += g->shard->now_us - ps->look_us;
        s->copied += copied;
        s->written += ps->written - ps->look_written;
    }
    if (copied > 0)
        pin->copied_us = g->shard->now_us;
    bool measures =
        pin->catches_up && g->shard->now_us < least(heard_us + RATES_US, pin->copied_us + STALE_US);
    if (measures && (s->us < RATES_US || s->copied == 0))
        return;
    c->copied_per_s = measures ? scaled(s->copied, SECOND_US, s->us) : 0;
    c->written_per_s = measures ? scaled(s->written, SECOND_US, s->us) : 0;
    *s = (struct pin_sample){0};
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
    if (done > 0)
        pin->moved_us = now_us;
    bool copies = c->kind != GROUP_COPY_LOG;
    bool waits = x.waits || (c->total != 0 && c->sent == c->total);
    c->moves = now_us < heard_us + timing_wait_us(node, HEARD_US) &&
               now_us < pin->moved_us + (waits ? HOLD_US : STILL_US);
    /* A follower that only answers late lacks little. */
    if (!copies && (match >= ps->commits[0] || (c->moves && match >= keep_floor(g, g->commit)))) {
        pin->catches_up = false;
        pin->dropped_by = match >= ps->flushed ? NULL : pin->dropped_by;
        pin->rows_bytes = c->attempt = 0;
    } else if (copies || (done > 0 && match < ps->flushed && pooled_weight(g, ps) > 0)) {
        pin->catches_up = true;
    }
    bool stalls = pin->catches_up && now_us < pin->moved_us + HOLD_US;
    pin->holds = (c->moves || stalls) && pin->from != UINT64_MAX;
    if (PLANTED(pin_ends_early) && c->sent > c->total / 2)
        pin->from = UINT64_MAX;
    pin_measure(g, pin, done, heard_us);
}

void group_pins_wrote(struct group *g, uint64_t bytes)
{
    if (g->rare->pins != NULL)
        g->rare->pins->written += bytes;
}

/* log_kept lacks the entries that are not flushed yet, and those that a damaged follower keeps. */
bool group_pins_hurry(const struct group *g)
{
    const struct group_pins *ps = pins_of(g);
    uint64_t enough = g->of->options.log_pool_bytes / HURRY_PART;
    if (ps == NULL || enough == 0)
        return false;
    for (const struct group_pin *pin = ps->list; pin < ps->list + RAFT_MEMBERS_MAX; pin++)
        if (pin->copy.kind != GROUP_COPY_LOG &&
            (ps->written - pin->attempt_written > enough || group_copy_is_outpaced(&pin->copy)))
            return true;
    return metrics_read(&g->shard->node->log_kept) > enough;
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
            pin_clear(g, pin);
            continue;
        }
        pin_look(g, ps, pin);
        wanted = least(wanted, pin->from);
        needed |= pin->catches_up;
    }
    if (ps != NULL && needed) {
        memmove(ps->commits, ps->commits + 1, (LEVEL_LOOKS - 1) * sizeof(*ps->commits));
        ps->commits[LEVEL_LOOKS - 1] = g->commit;
        ps->look_us = g->shard->now_us;
        ps->look_written = ps->written;
    } else {
        group_pins_end(g);
    }
    return wanted;
}

uint64_t group_pins_held(const struct group *g)
{
    const struct node *node = g->shard->node;
    const struct group_pins *ps = node_disk_short(node) ? NULL : pins_of(g);
    uint64_t held =
        keeps_for_donor(g) && !node_disk_short(node) ? g->log.state.base_index : UINT64_MAX;
    for (unsigned i = 0; ps != NULL && i < RAFT_MEMBERS_MAX; i++) {
        const struct group_pin *pin = &ps->list[i];
        held = pin->holds && pin_may_hold(g, pin) ? least(held, pin->from) : held;
    }
    return held;
}

static void report_loss(const struct group *g, const struct group_pin *pin)
{
    const char *limit = node_disk_short(g->shard->node) ? "disk" : pin->dropped_by;
    log_event(LOG_WARNING, "kept_log_dropped", "partition=%u node=%016" PRIx64 " limit=%s do=%s",
              g->partition, pin->hold.node, limit != NULL ? limit : "log-bytes-max",
              "nothing: that node gets a new snapshot. If this repeats, see torc status");
}

/* Updates the group's shares of what the node keeps, and of what each follower's node holds. */
static void charge(struct group *g, struct group_pins *ps)
{
    struct node *node = g->shard->node;
    uint64_t base = g->log.state.base_index, weight = pooled_weight(g, ps);
    uint64_t entries = weight != 0 ? less(ps->flushed, base) : 0;
    kept_set(node, &ps->kept, weight, entries);
    for (struct group_pin *pin = ps->list; pin < ps->list + RAFT_MEMBERS_MAX; pin++) {
        struct log_hold hold = {.node = pin->hold.node};
        if (pin->holds && pin->catches_up && pin->from < base)
            report_loss(g, pin);
        pin->holds &= pin->from >= base;
        if (pin->holds && pin->dropped_by == NULL && entries != 0) {
            hold.entries = less(ps->flushed, pin->from);
            hold.weight = scaled(weight, hold.entries, entries);
            hold.rows_bytes = pin->rows_bytes;
        }
        if (pin->follower != 0)
            log_holds_set(node->log_holds, &pin->hold, hold);
    }
}

uint64_t group_pins_overflow(struct group *g)
{
    const struct node *node = g->shard->node;
    struct group_pins *ps = pins_of(g);
    if (ps == NULL)
        return 0;
    charge(g, ps);
    drop_on_overflow(node, ps);
    if (ps->kept.weight == 0 ||
        (ps->overflows == 0 && metrics_read(&node->log_kept) <= g->of->options.log_pool_bytes))
        return 0;
    /* A new leader keeps all for a silent follower, which probably has the earlier terms. */
    uint64_t base = g->log.state.base_index, index = ps->flushed;
    while (ps->overflows <= 1 && index > base && group_log_term(&g->log, index) == ps->term)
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
    for (unsigned i = 0; ps != NULL && i < RAFT_MEMBERS_MAX; i++) {
        const struct group_pin *pin = &ps->list[i];
        if (pin->catches_up && pin->holds && pin->copy.moves &&
            pin->copy.attempt <= ATTEMPTS_AWAITED)
            return true;
    }
    return false;
}
