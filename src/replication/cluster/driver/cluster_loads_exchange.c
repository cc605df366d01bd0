/* Exchanges the nodes' load metrics (node/load.h). They are the last part of MESSAGE_CLUSTER_SIZES:
 *
 *   u8 n | n x i64, the values in their order | the hostname (cluster/view/cluster_hostnames.h)
 *   | the sizes of the node's keyspaces (cluster/status/cluster_usage.h)
 *   | its refused requests (node/refused.h) | recent flushes (node/flush_events.h)
 *   | other members' hostnames, each: u8 254 | u64 node | u64 0 | u32 0 | u32 length | name
 *
 * The last three have records of one shape, and each reader skips those of other kinds.
 * A release may add values at the end, so n may differ between nodes. */
#include "base/bytes.h"
#include "base/codec.h"
#include "cluster/driver/cluster_inner.h"
#include "cluster/status/cluster_usage.h"
#include "node/flush_events.h"
#include "node/metrics.h"
#include "node/refused.h"

#define TELL_US       5000000
#define HOSTNAME_TAG  254
#define HOSTNAMES_MAX 16 /* a larger cluster passes on only those of members that are not alive */

static void set(uint64_t *at, uint64_t value)
{
    __atomic_store_n(at, value, __ATOMIC_RELEASE);
}

static void put_hostnames(const struct cluster *c, struct buffer *out)
{
    unsigned count, put = 0;
    const struct cluster_member *members = cluster_state_members(cluster_newest(c), &count);
    for (unsigned i = 0; i < count && put < HOSTNAMES_MAX; i++) {
        const char *name = cluster_hostname(&c->hostnames, members[i].id);
        const struct cluster_known *k = cluster_known_node(c, members[i].id);
        if (name[0] == '\0' || members[i].id == c->options.self ||
            (count > HOSTNAMES_MAX && k != NULL && k->peer.reach == CLUSTER_ALIVE))
            continue;
        buffer_append_u8(out, HOSTNAME_TAG);
        buffer_append_u64(out, members[i].id);
        buffer_append_u64(out, 0);
        buffer_append_u32(out, 0);
        buffer_append_sized(out, slice_str(name));
        put++;
    }
}

bool cluster_loads_urgent(const struct cluster *c)
{
    unsigned count;
    if (c->hostnames.count == 0 || metrics_read(&c->shard->node->loads[0].told_us) == 0)
        return false;
    cluster_state_members(cluster_newest(c), &count);
    return count != c->load_members;
}

/* Hostnames go out at a change of the members, and each second after it. A ready node can lose its
 * volume at any time, and the others must know its name by then. */
static bool is_due(struct cluster *c)
{
    unsigned count;
    uint64_t now_us = c->shard->now_us;
    cluster_state_members(cluster_newest(c), &count);
    if (count != c->load_members)
        c->load_members_us = now_us;
    c->load_members = count;
    return now_us >= c->told_load_us + TELL_US ||
           (c->hostnames.count > 0 && now_us < c->load_members_us + TELL_US);
}

unsigned cluster_loads_put(struct cluster *c, struct buffer *out)
{
    const struct node_load *own = &c->shard->node->loads[0];
    uint64_t now_us = c->shard->now_us;
    if (metrics_read(&own->told_us) == 0 || !is_due(c))
        return 0;
    c->told_load_us = now_us;
    buffer_append_u8(out, NODE_LOAD_COUNT);
    for (unsigned i = 0; i < NODE_LOAD_COUNT; i++)
        buffer_append_u64(out, (uint64_t)__atomic_load_n(&own->values[i], __ATOMIC_RELAXED));
    const char *name = cluster_hostname(&c->hostnames, c->options.self);
    buffer_append_u8(out, (uint8_t)strlen(name));
    buffer_append_str(out, name);
    c->peer_news |= name[0] != '\0' && !c->hostnames.told;
    c->hostnames.told = true;
    size_t usage = out->len;
    cluster_usage_encode(own, out);
    if (out->len > usage) {
        refused_encode(c->shard->node->refused, now_us, out);
        flush_events_encode(c->shard->node->flush_events, c->shard->now_ms, out);
        put_hostnames(c, out);
    }
    return 1;
}

/* Returns the node's slot, else an unused or expired one, else NULL. */
static struct node_load *place_of(const struct cluster *c, uint64_t node)
{
    struct node_load *loads = c->shard->node->loads, *free = NULL;
    for (unsigned i = 1; i < NODE_LOADS; i++) {
        if (metrics_read(&loads[i].node) == node)
            return &loads[i];
        uint64_t told_us = metrics_read(&loads[i].told_us);
        if (free == NULL && (told_us == 0 || told_us + NODE_LOAD_OLD_US < c->shard->now_us))
            free = &loads[i];
    }
    return free;
}

static uint64_t lower(uint64_t least, int64_t reported)
{
    return reported > 0 && (uint64_t)reported < least ? (uint64_t)reported : least;
}

/* A member that is down counts with its last report. One that has not reported since this node
 * started does not count. */
void cluster_loads_limit(struct cluster *c, const struct cluster_state *state)
{
    struct large *large = &c->shard->node->large;
    unsigned count;
    const struct cluster_member *members = cluster_state_members(state, &count);
    uint64_t least = count > 0 ? metrics_read(&large->memory_bytes) : 0;
    uint64_t smallest = metrics_read(&large->machine_bytes);
    for (unsigned i = 0; i < count; i++) {
        const struct node_load *load = place_of(c, members[i].id);
        if (load == NULL || load->node != members[i].id)
            continue;
        least = lower(least, load->values[NODE_LOAD_memory_bytes]);
        smallest = lower(smallest, load->values[NODE_LOAD_machine_bytes]);
    }
    set(&large->smallest_bytes, count > 0 ? smallest : 0);
    set(&large->default_bytes, large_default_bytes(least));
}

static void hostname_heard(struct cluster *c, uint64_t from, struct slice rest)
{
    if (rest.len > 0 && rest.len > rest.data[0] && from != c->options.self)
        c->peer_news |=
            cluster_hostname_set(&c->hostnames, from, slice_make(rest.data + 1, rest.data[0]));
}

/* Keeps only the names that equal this node's own: others may be outdated, and clients get them. */
static void hostnames_heard(struct cluster *c, struct slice bytes)
{
    uint8_t tag;
    uint64_t node, unused_number;
    struct slice unused_text, name;
    while (take_u8(&bytes, &tag) && take_u64(&bytes, &node) && take_u64(&bytes, &unused_number) &&
           take_sized(&bytes, &unused_text) && take_sized(&bytes, &name))
        if (tag == HOSTNAME_TAG && cluster_state_member(cluster_newest(c), node) != NULL &&
            cluster_hostname(&c->hostnames, node)[0] == '\0' &&
            slice_equal(name, slice_str(cluster_hostname(&c->hostnames, c->options.self))))
            c->peer_news |= cluster_hostname_set(&c->hostnames, node, name);
}

/* The body is untrusted input. */
void cluster_loads_heard(struct cluster *c, uint64_t from, struct slice body)
{
    unsigned count = body.len > 0 ? body.data[0] : 0;
    size_t values = 1 + (size_t)count * 8;
    if (count > 0 && body.len > values)
        hostname_heard(c, from, slice_make(body.data + values, body.len - values));
    c->peer_news |= count > 0 && !c->hostnames.heard && c->hostnames.count > 0;
    c->hostnames.heard |= count > 0;
    struct node_load *load = place_of(c, from);
    if (count == 0 || body.len < values || load == NULL)
        return;
    for (unsigned i = 0; i < NODE_LOAD_COUNT; i++)
        __atomic_store_n(&load->values[i],
                         i < count ? (int64_t)bytes_get_u64(body.data + 1 + (size_t)i * 8) : -1,
                         __ATOMIC_RELAXED);
    size_t usage = body.len > values ? values + 1 + body.data[values] : body.len;
    usage = usage < body.len ? usage : body.len;
    body = cluster_usage_decode(slice_make(body.data + usage, body.len - usage), load);
    cluster_usage_note_local(load, &c->shard->node->loads[0]);
    if (from != c->options.self)
        refused_decode(c->shard->node->refused, from, c->shard->now_us, body);
    flush_events_decode(c->shard->node->flush_events, c->shard->now_ms, body);
    hostnames_heard(c, body);
    set(&load->node, from);
    set(&load->told_us, c->shard->now_us);
}
