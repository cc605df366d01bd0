#include "cluster/driver/cluster_slow.h"

#include "base/bytes.h"
#include "base/logger.h"
#include "base/planted.h"
#include "cluster/driver/cluster_inner.h"
#include "cluster/state/cluster_setting.h"
#include "wire/sizes_formats.h"

enum { BODY_BYTES = 10 };
enum { ECHO = 1, BLAMES = 2, BUSY = 4, STALLS = 8 };

#define PROBE_US       UINT64_C(1000000) /* the mean interval */
#define VALID_US       (3 * PROBE_US)    /* of a blame, a mean delay, and a sample of CPU time */
#define LATE_US        25000
#define LATE_FACTOR    4
#define LATE_ECHOES    16
#define BUSY_PART      6  /* a shard is busy if it runs for more than this part of the time */
#define STALLS_PERCENT 16 /* of the time, for which a host stalls its node */
#define SLOW_US        UINT64_C(300000000)

_Static_assert(CLUSTER_SLOW_TRIPS < LATE_ECHOES, "a longer route is learned before it is blamed");

static bool is_other_member(const struct cluster *c, const struct cluster_known *k)
{
    return k->peer.node != c->options.self && cluster_known_there(k) &&
           cluster_state_member(cluster_newest(c), k->peer.node) != NULL;
}

static void tell(const struct cluster *c, uint64_t node, uint8_t flags, uint64_t sent_us)
{
    uint8_t body[BODY_BYTES] = {SIZES_FORMAT_PROBE, flags};
    struct raft_message m = {.code = MESSAGE_CLUSTER_SIZES, .group = c->group};
    bytes_put_u64(body + 2, sent_us);
    m.cluster_sizes.body = slice_make(body, sizeof(body));
    groups_tell(cluster_groups(c), node, &m);
}

/* --- echoes --- */

/* Any shard counts, since it may hold the one that echoes. The next long turn may delay the next
 * sample as much as the last one delayed this. */
void cluster_slow_sample(struct cluster_shard *cs)
{
    struct env *env = cs->shard->env;
    uint64_t now_us = cs->shard->now_us, passed_us = now_us - cs->sampled_us;
    if (!cs->of->options.probes || env->ops->ran_us == NULL || passed_us < PROBE_US)
        return;
    uint64_t ran_us = env->ops->ran_us(env);
    if (cs->sampled_us != 0 && ran_us - cs->ran_us > passed_us / BUSY_PART)
        __atomic_store_n(&cs->of->busy_until_us, now_us + passed_us + VALID_US, __ATOMIC_RELAXED);
    cs->sampled_us = now_us;
    cs->ran_us = ran_us;
}

static void sample_stalls(struct cluster *c)
{
    uint64_t stalled_us = __atomic_load_n(&c->shard->node->stalled_us, __ATOMIC_RELAXED);
    uint64_t passed_us = c->shard->now_us - c->stalls_read_us;
    if (c->stalls_read_us != 0 && passed_us > 0)
        c->stalled_percent = (unsigned)(100 * (stalled_us - c->stalled_us) / passed_us);
    c->stalls_read_us = c->shard->now_us;
    c->stalled_us = stalled_us;
}

/* Returns the trip's delay. */
static uint64_t add_trip(struct cluster_probes *p, uint64_t trip_us)
{
    uint64_t shortest_us = trip_us, sum_us = 0;
    p->trips_us[p->echoes++ % CLUSTER_SLOW_TRIPS] = trip_us;
    uint64_t count = p->echoes < CLUSTER_SLOW_TRIPS ? p->echoes : CLUSTER_SLOW_TRIPS;
    CHECK(count > 0);
    for (unsigned i = 0; i < count; i++) {
        shortest_us = p->trips_us[i] < shortest_us ? p->trips_us[i] : shortest_us;
        sum_us += p->trips_us[i];
    }
    p->mean_delay_us = sum_us / count - shortest_us;
    return PLANTED(slow_by_distance) ? trip_us : trip_us - shortest_us;
}

/* Compares with means: under general overload, single echoes often differ by the factor. */
static bool stands_out(const struct cluster *c, const struct cluster_known *of, uint64_t delay_us)
{
    unsigned others = 0, faster = 0;
    for (const struct cluster_known *k = c->known; k < c->known + c->known_count; k++) {
        if (k == of || k->probes.echoes == 0 || c->shard->now_us > k->probes.echoed_us + VALID_US)
            continue;
        others++;
        faster += k->probes.mean_delay_us < delay_us / LATE_FACTOR || PLANTED(slow_by_overload);
    }
    return faster > 0 && 2 * faster >= others;
}

static void on_echo(struct cluster *c, struct cluster_known *k, uint8_t flags, uint64_t sent_us)
{
    struct cluster_probes *p = &k->probes;
    bool same_stall = sent_us <= p->echoed_us && !PLANTED(slow_by_pause); /* or a duplicate */
    if (same_stall || sent_us > c->shard->now_us)
        return;
    p->echoed_us = c->shard->now_us;
    uint64_t delay_us = add_trip(p, p->echoed_us - sent_us);
    bool busy = (flags & BUSY) && !PLANTED(slow_by_work);
    bool stalls = (flags & STALLS) && c->stalled_percent < STALLS_PERCENT / LATE_FACTOR;
    p->late =
        p->late << 1 | (stalls || (!busy && delay_us > LATE_US && stands_out(c, k, delay_us)));
}

void cluster_slow_heard(struct cluster *c, uint64_t from, struct slice body)
{
    const struct cluster_known *found = cluster_known_node(c, from);
    if (body.len < BODY_BYTES || body.data[0] != SIZES_FORMAT_PROBE || found == NULL ||
        !is_other_member(c, found))
        return;
    struct cluster_known *k = &c->known[found - c->known];
    uint8_t flags = body.data[1];
    uint64_t now_us = c->shard->now_us, sent_us = bytes_get_u64(body.data + 2);
    if (flags & ECHO) {
        on_echo(c, k, flags, sent_us);
        return;
    }
    bool busy = now_us < __atomic_load_n(&c->busy_until_us, __ATOMIC_RELAXED);
    k->probes.blames_until_us = flags & BLAMES ? now_us + VALID_US : 0;
    bool stalls = c->stalled_percent >= STALLS_PERCENT;
    tell(c, from, ECHO | (busy ? BUSY : 0) | (stalls ? STALLS : 0), sent_us);
}

/* --- the verdict --- */

static bool rule_applies(const struct cluster_state *state)
{
    unsigned count;
    cluster_state_members(state, &count);
    /* One of two is no majority. */
    return count > 2 && cluster_setting(state, CLUSTER_SETTING_SLOW_NODE_YIELDS) != 0;
}

/* Returns until when this node is slow. */
static uint64_t judge(const struct cluster *c)
{
    unsigned members, blames = 0;
    cluster_state_members(cluster_newest(c), &members);
    for (const struct cluster_known *k = c->known; k < c->known + c->known_count; k++) {
        if (!is_other_member(c, k))
            continue;
        if (k->meta.slow && (!c->slow || k->peer.node < c->options.self) &&
            !PLANTED(slow_nodes_all_yield))
            return 0;
        blames += c->shard->now_us < k->probes.blames_until_us;
    }
    return 2 * blames > members ? c->shard->now_us + SLOW_US : c->slow_until_us;
}

static void set_verdict(struct cluster *c, uint64_t until_us)
{
    bool slow = c->shard->now_us < until_us;
    if (slow && !c->slow)
        log_event(LOG_WARNING, "node_slow", "node=%s", c->options.name);
    if (!slow && c->slow)
        log_event(LOG_NOTICE, "node_slow_over", "node=%s", c->options.name);
    c->peer_news |= slow != c->slow;
    c->slow = slow;
    c->slow_until_us = until_us;
}

uint64_t cluster_slow_turn(struct cluster *c)
{
    struct env *env = c->shard->env;
    uint64_t now_us = c->shard->now_us;
    if (now_us < c->probe_us)
        return c->probe_us;
    if (!c->options.probes || sm_state(&c->phase) != CLUSTER_MEMBER)
        return UINT64_MAX;
    sample_stalls(c);
    bool applies = rule_applies(cluster_newest(c));
    set_verdict(c, applies ? judge(c) : 0);
    for (struct cluster_known *k = c->known; k < c->known + c->known_count; k++) {
        bool blames = __builtin_popcount(k->probes.late) >= LATE_ECHOES;
        if (!applies)
            k->probes = (struct cluster_probes){0};
        else if (is_other_member(c, k))
            tell(c, k->peer.node, blames ? BLAMES : 0, now_us);
    }
    /* At a fixed interval, each probe would meet a CPU quota's period in the same phase. */
    c->probe_us = now_us + PROBE_US / 2 + env->ops->random(env) % PROBE_US;
    return c->probe_us;
}
