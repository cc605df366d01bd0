/* What nodes say of themselves in gossip, and the links that follow from it.
 *
 * Meta (little endian), of at most MEMBER_META_BYTES_MAX:
 *
 *   u8 format 1 | u8 flags | u8 expect | u64 cluster | u64 seen | u64 promised | u64 features
 *   | u64 birth | u16 client port | u16 weight | u16 partitions | u8 length | name
 *   | cluster 0: what it founds (cluster/state/cluster_founding.h); else u8 more flags | u16 etcd
 * port | with more flag 2: the key of its tokens (struct cluster_token_key) | with more flag 8: u8
 * length | the IP address of the etcd port, as text
 *
 * More flags and port are left out while both are 0, and the port while it is. The address is
 * left out if a long name leaves no room for it.
 *
 * flags: 1 asks to be let in, 2 has data of its own, 4 takes no leaderships: it is about to stop,
 * or has just started and applies its log, 8 has looked for data and does not hold up a bootstrap
 * (cluster_birth.c), 16 has no room on its disk but for deletes, 32 listens to clients of its own
 * machine only, 64 its disk does not answer.
 *
 * more flags: 1 its store is damaged and takes no writes. Flag 64 is set with it.
 * 4 its disk is short, and has a reserve left for moves. 16 it is slow (cluster_slow.h).
 * 32 its data directory is deleted; 1 is set with it. 64 it backs off (cluster_lead.c).
 * 128 its replicas are not verified since it started (cluster_verify.c). */
#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "cluster/driver/cluster_inner.h"
#include "cluster/state/cluster_name.h"
#include "cluster/state/cluster_private.h"
#include "node/timing.h"
#include "wire/version.h"

#define META_FORMAT       1
#define META_HEAD_BYTES   (3 + 5 * 8 + 3 * 2 + 1)
#define META_JOINS        1
#define META_DATA         2
#define META_DRAINING     4
#define META_LOOKED       8
#define META_DISK_SHORT   16
#define META_CLIENTS_HERE 32
#define META_DISK_HUNG    64
#define META_CUT          128
#define MORE_UNWRITABLE   1
#define MORE_TOKEN_KEY    2
#define MORE_RESERVE      4
#define MORE_ETCD_HOST    8
#define MORE_SLOW         16
#define MORE_DELETED      32
#define MORE_BACKS_OFF    64
#define MORE_UNVERIFIED   128
#define MORE_BYTES        3 /* flags and port */

_Static_assert(META_HEAD_BYTES + CLUSTER_NAME_BYTES_MAX + CLUSTER_FOUNDING_TIMED_BYTES <=
                   MEMBER_META_BYTES_MAX,
               "it fits");
_Static_assert(META_HEAD_BYTES + CLUSTER_NAME_BYTES_MAX + MORE_BYTES + CLUSTER_TOKEN_KEY_BYTES <=
                   MEMBER_META_BYTES_MAX,
               "the key fits");

/* A node was there so long after anything came over the links to and from it: they are broken.
 * While they work something comes each second. */
#define CUT_US          3000000

#define REMOVED_TELL_US 2000000
#define REMOVED_KEEP_US 60000000 /* who was removed may ask for the state that says so */

struct cluster_address {          /* where frames to a node were sent last */
    uint64_t removed_us, told_us; /* seen to be removed since, 0: is not; told so last */
    bool lost;                    /* the cluster log was rebuilt without it */
    uint16_t port;
    char host[RING_HOST_BYTES_MAX + 1];
};

/* Whether some node of the cluster is there, and a link to it is broken. */
static bool is_cut(const struct cluster *c)
{
    for (unsigned i = 0; i < c->known_count; i++) {
        const struct cluster_known *k = &c->known[i];
        if (k->peer.node != c->options.self && k->meta.cluster == c->id &&
            k->peer.reach == CLUSTER_ALIVE && k->cut_us != 0)
            return true;
    }
    return false;
}

bool cluster_misadvertised(const struct cluster *c)
{
    const struct cluster_options *o = &c->options;
    BUFFER_AUTO struct buffer own = {0};
    bool cut = false;
    for (unsigned i = 0; i < c->known_count; i++) {
        const struct cluster_known *k = &c->known[i];
        if (k->peer.node == o->self || k->meta.cluster != c->id)
            continue;
        if (k->cut_us == 0 && cluster_known_there(k))
            return false;
        cut |= k->cut_us != 0;
    }
    if (!cut || c->id == 0 || o->hooks.own == NULL)
        return false;
    buffer_printf(&own, strchr(o->host, ':') != NULL ? "[%s]:%u" : "%s:%u", o->host, o->peer_port);
    return o->hooks.own(o->hooks.ctx, buffer_slice(&own)) == CLUSTER_OWN_NOT;
}

/* Since when the link is broken; 0: it is not. Who is silent may have died, or stand still: so it
 * takes a sign of life that came by another way, later than anything came over the links. Once it
 * is found out it stands until the links work again: also when those who say that the node is there
 * go away for a while. */
static uint64_t cut_since(const struct shard *s, const struct cluster_gossip *g,
                          const struct cluster_known *was)
{
    if (was != NULL && was->cut_us != 0)
        return g->linked_us > was->cut_us ? 0 : was->cut_us;
    return g->linked_us != 0 && g->there_us > g->linked_us + timing_wait_us(s->node, CUT_US)
               ? s->now_us
               : 0;
}

static void meta_encode(const struct cluster *c, struct buffer *out)
{
    const struct cluster_options *o = &c->options;
    uint64_t yields_us = __atomic_load_n(&c->shard->node->yields_us, __ATOMIC_RELAXED);
    bool applying = __atomic_load_n(&c->shard->node->applying, __ATOMIC_RELAXED) > 0;
    bool draining = applying || __atomic_load_n(&c->draining, __ATOMIC_RELAXED) ||
                    c->shard->now_us < yields_us || c->floor.barred;
    bool promised =
        sm_state(&c->phase) == CLUSTER_FOUNDING || sm_state(&c->phase) == CLUSTER_IDENTIFYING;
    bool looked = c->looked && (!cluster_birth_unready(c) || PLANTED(birth_unready_hidden));
    size_t name = strlen(o->name);
    bool is_short = node_disk_short(c->shard->node);
    uint8_t more = (node_unwritable(c->shard->node) ? MORE_UNWRITABLE : 0) |
                   (is_short && node_has_reserve(c->shard->node) ? MORE_RESERVE : 0) |
                   (c->slow ? MORE_SLOW : 0) | (c->unverified ? MORE_UNVERIFIED : 0) |
                   (node_deleted(c->shard->node) ? MORE_DELETED : 0) |
                   (c->shard->now_us < c->back_off_until_us ? MORE_BACKS_OFF : 0);
    buffer_append_u8(out, META_FORMAT);
    buffer_append_u8(out, (c->joins ? META_JOINS : 0) | (c->has_data ? META_DATA : 0) |
                              (draining ? META_DRAINING : 0) | (looked ? META_LOOKED : 0) |
                              (is_short ? META_DISK_SHORT : 0) |
                              (o->clients_here ? META_CLIENTS_HERE : 0) |
                              (node_disk_failed(c->shard->node) ? META_DISK_HUNG : 0) |
                              (is_cut(c) ? META_CUT : 0));
    buffer_append_u8(out, (uint8_t)o->expect);
    buffer_append_u64(out, c->id);
    buffer_append_u64(out, c->seen);
    buffer_append_u64(out, promised ? cluster_founders_hash(c, &c->founders) : 0);
    buffer_append_u64(out, o->features);
    buffer_append_u64(out, groups_birth(cluster_groups(c)));
    buffer_append_u16(out, o->client_port);
    buffer_append_u16(out, o->weight);
    buffer_append_u16(out, (uint16_t)c->shard->node->partitions);
    buffer_append_u8(out, (uint8_t)name);
    buffer_append(out, o->name, name);
    size_t more_at = out->len, host = strlen(o->etcd_host);
    if (c->id == 0)
        cluster_founding_put(out, c->founding);
    else if (more != 0 || o->etcd_port != 0)
        buffer_append_u8(out, more | (o->token_key.present ? MORE_TOKEN_KEY : 0));
    if (c->id != 0 && o->etcd_port != 0)
        buffer_append_u16(out, o->etcd_port);
    if (c->id != 0 && o->token_key.present)
        buffer_append(out, o->token_key.bytes, CLUSTER_TOKEN_KEY_BYTES);
    if (c->id != 0 && host > 0 && out->len + 1 + host <= MEMBER_META_BYTES_MAX) {
        out->data[more_at] |= MORE_ETCD_HOST;
        buffer_append_u8(out, (uint8_t)host);
        buffer_append(out, o->etcd_host, host);
    }
}

void cluster_meta_set_hung(uint8_t *meta, size_t len, bool hung)
{
    CHECK(len >= META_HEAD_BYTES && meta[0] == META_FORMAT);
    meta[1] = (uint8_t)(hung ? meta[1] | META_DISK_HUNG : meta[1] & ~META_DISK_HUNG);
}

/* false: it can't be read, perhaps of a later version. */
static bool meta_decode(struct slice bytes, struct cluster_meta *ret_meta)
{
    const uint8_t *at = bytes.data;
    struct cluster_meta m = {0};
    if (bytes.len < META_HEAD_BYTES || at[0] != META_FORMAT)
        return false;
    size_t name = at[META_HEAD_BYTES - 1];
    if (name > CLUSTER_NAME_BYTES_MAX || bytes.len < META_HEAD_BYTES + name)
        return false;
    m.joins = (at[1] & META_JOINS) != 0;
    m.has_data = (at[1] & META_DATA) != 0;
    m.draining = (at[1] & META_DRAINING) != 0;
    m.looked = (at[1] & META_LOOKED) != 0;
    m.disk_short = (at[1] & META_DISK_SHORT) != 0;
    m.clients_here = (at[1] & META_CLIENTS_HERE) != 0;
    m.disk_hung = (at[1] & META_DISK_HUNG) != 0;
    m.cut = (at[1] & META_CUT) != 0;
    m.expect = at[2];
    m.cluster = bytes_get_u64(at + 3);
    m.seen = bytes_get_u64(at + 11);
    m.promised = bytes_get_u64(at + 19);
    m.features = bytes_get_u64(at + 27);
    m.birth = bytes_get_u64(at + 35);
    m.client_port = bytes_get_u16(at + 43);
    m.weight = bytes_get_u16(at + 45);
    m.partitions = bytes_get_u16(at + 47);
    memcpy(m.name, at + META_HEAD_BYTES, name);
    at += META_HEAD_BYTES + name;
    size_t rest = bytes.len - META_HEAD_BYTES - name;
    m.founding = cluster_founding_get(slice_make(at, rest));
    m.unwritable = m.cluster != 0 && rest > 0 && (at[0] & MORE_UNWRITABLE) != 0;
    m.has_reserve = m.cluster != 0 && rest > 0 && (at[0] & MORE_RESERVE) != 0;
    m.slow = m.cluster != 0 && rest > 0 && (at[0] & MORE_SLOW) != 0;
    m.deleted = m.unwritable && (at[0] & MORE_DELETED) != 0;
    m.backs_off = m.cluster != 0 && rest > 0 && (at[0] & MORE_BACKS_OFF) != 0;
    m.unverified = m.cluster != 0 && rest > 0 && (at[0] & MORE_UNVERIFIED) != 0;
    m.etcd_port = m.cluster != 0 && rest >= MORE_BYTES ? bytes_get_u16(at + 1) : 0;
    m.token_key.present = m.etcd_port != 0 && (at[0] & MORE_TOKEN_KEY) != 0 &&
                          rest >= MORE_BYTES + CLUSTER_TOKEN_KEY_BYTES;
    if (m.token_key.present)
        memcpy(m.token_key.bytes, at + MORE_BYTES, CLUSTER_TOKEN_KEY_BYTES);
    size_t host = MORE_BYTES + (m.token_key.present ? CLUSTER_TOKEN_KEY_BYTES : 0);
    if (m.etcd_port != 0 && (at[0] & MORE_ETCD_HOST) != 0 && rest > host &&
        at[host] < rest - host && at[host] < sizeof(m.etcd_host))
        memcpy(m.etcd_host, at + host + 1, at[host]);
    *ret_meta = m;
    return true;
}

const char *cluster_meta_name(struct slice meta, char to[CLUSTER_NAME_BYTES_MAX + 1])
{
    struct cluster_meta m;
    bool known = meta_decode(meta, &m) && cluster_name_ok(slice_str(m.name));
    snprintf(to, CLUSTER_NAME_BYTES_MAX + 1, "%s", known ? m.name : "?");
    return to;
}

bool cluster_meta_takes_tls(struct slice meta)
{
    struct cluster_meta m;
    return meta_decode(meta, &m) && (m.features >> WIRE_FEATURE_TLS & 1) != 0;
}

void cluster_meta_tell(struct cluster *c)
{
    BUFFER_AUTO struct buffer meta = {0};
    meta_encode(c, &meta);
    if (slice_equal(buffer_slice(&meta), buffer_slice(&c->meta)))
        return;
    buffer_clear(&c->meta);
    buffer_append_slice(&c->meta, buffer_slice(&meta));
    c->options.hooks.set_meta(c->options.hooks.ctx, buffer_slice(&c->meta));
}

/* --- what the others say --- */

/* "host:port", "[host]:port"; a port of 0: it can't be read. */
static void address_split(struct slice address, struct cluster_known *k)
{
    size_t colon = address.len;
    unsigned port = 0;
    while (colon > 0 && address.data[colon - 1] != ':')
        colon--;
    if (colon < 2 || colon - 1 > RING_HOST_BYTES_MAX)
        return;
    for (size_t i = colon; i < address.len; i++) {
        if (address.data[i] < '0' || address.data[i] > '9' || port > UINT16_MAX)
            return;
        port = port * 10 + (address.data[i] - '0');
    }
    if (port == 0 || port > UINT16_MAX)
        return;
    bool bracket = address.data[0] == '[' && address.data[colon - 2] == ']' && colon > 3;
    memcpy(k->host, address.data + bracket, colon - 1 - 2 * bracket);
    k->port = (uint16_t)port;
}

static struct cluster_known known_make(const struct cluster_gossip *g)
{
    struct cluster_known k = {.peer = g->peer};
    address_split(g->address, &k);
    size_t zone = g->zone.len < RING_ZONE_BYTES_MAX ? g->zone.len : RING_ZONE_BYTES_MAX;
    if (zone > 0)
        memcpy(k.zone, g->zone.data, zone);
    /* Who has just started is alive a moment before it says how it is. */
    k.peer.draining = g->meta.len == 0 && g->peer.reach == CLUSTER_ALIVE;
    if (meta_decode(g->meta, &k.meta)) {
        k.peer.features = k.meta.features;
        k.peer.draining = k.meta.draining;
        k.peer.entering = k.meta.cluster == 0 || k.meta.promised != 0;
        k.peer.disk_short = k.meta.disk_short;
        k.peer.has_reserve = k.meta.has_reserve;
        k.peer.etcd_port = k.meta.etcd_port;
        memcpy(k.peer.etcd_host, k.meta.etcd_host, sizeof(k.peer.etcd_host));
        k.peer.token_key = k.meta.token_key;
        k.peer.clients_here = k.meta.clients_here;
        k.peer.disk_hung = k.meta.disk_hung;
        k.peer.unwritable = k.meta.unwritable;
        k.peer.deleted = k.meta.deleted;
        k.peer.backs_off = k.meta.backs_off;
        k.peer.cut = k.meta.cut;
    }
    return k;
}

/* A JOIN may have named either port. */
static uint64_t sought_as(const struct cluster *c, struct slice address,
                          const struct cluster_known *k)
{
    char clients[RING_HOST_BYTES_MAX + 16];
    uint64_t id = cluster_sought_at(c, address);
    if (id != 0 || c->seeks == 0)
        return id;
    snprintf(clients, sizeof(clients), strchr(k->host, ':') != NULL ? "[%s]:%u" : "%s:%u", k->host,
             k->meta.client_port);
    return cluster_sought_at(c, slice_str(clients));
}

static int compare_known(const void *a, const void *b)
{
    uint64_t x = ((const struct cluster_known *)a)->peer.node;
    uint64_t y = ((const struct cluster_known *)b)->peer.node;
    return x < y ? -1 : x > y;
}

void cluster_gossip(struct cluster *c, const struct cluster_gossip *all, unsigned count,
                    bool clock_ok)
{
    bool others = false;
    struct cluster_known *fresh = mem_alloc((count + 1) * sizeof(*fresh));
    for (unsigned i = 0; i < count; i++) {
        const struct cluster_known *was = cluster_known_node(c, all[i].peer.node);
        fresh[i] = known_make(&all[i]);
        if (fresh[i].peer.reach == CLUSTER_DEAD)
            fresh[i].dead_us = was != NULL && was->dead_us != 0 ? was->dead_us : c->shard->now_us;
        fresh[i].peer.sought = sought_as(c, all[i].address, &fresh[i]);
        fresh[i].cut_us = cut_since(c->shard, &all[i], was);
        if (was != NULL && was->peer.boot == fresh[i].peer.boot) {
            fresh[i].probes = was->probes;
            fresh[i].report = was->report;
        }
        others |= all[i].peer.node != c->options.self;
        if (cluster_known_there(&fresh[i]) && (was == NULL || !cluster_known_there(was)))
            c->told_load_us = 0; /* it hears this node's name soon */
    }
    qsort(fresh, count, sizeof(*fresh), compare_known);
    free(c->known);
    c->known = fresh;
    c->known_count = count;
    c->clock_ok = clock_ok;
    c->peer_news = true;
    if (others || c->awake)
        cluster_wake(c);
}

const struct cluster_known *cluster_known_node(const struct cluster *c, uint64_t node)
{
    unsigned low = 0, high = c->known_count;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (c->known[middle].peer.node < node)
            low = middle + 1;
        else
            high = middle;
    }
    return low < c->known_count && c->known[low].peer.node == node ? &c->known[low] : NULL;
}

/* --- the links --- */

static void tell(struct cluster *c, uint64_t node, const char *host, uint16_t port)
{
    struct cluster_address *a = map64_get(c->told, node);
    if (node == c->options.self || port == 0 || host[0] == 0 ||
        (a != NULL && a->port == port && strcmp(a->host, host) == 0))
        return;
    if (a == NULL) {
        a = mem_zalloc(sizeof(*a));
        map64_put(c->told, node, a);
    }
    a->port = port;
    snprintf(a->host, sizeof(a->host), "%s", host);
    c->options.hooks.set_peer(c->options.hooks.ctx, node, slice_str(a->host), port);
}

static bool of_us(const struct cluster *c, const struct cluster_known *k)
{
    return cluster_known_there(k) && (k->meta.cluster == c->id || k->meta.cluster == 0);
}

/* Once: whether this node runs where the log has it, and is a copy here. Who is asked there says so
 * when the link is made. */
static void seek_former(struct cluster *c, const struct ring_map *map)
{
    const struct ring_member *own = map != NULL ? ring_map_member(map, c->options.self) : NULL;
    if (own == NULL || c->former_sought)
        return;
    c->former_sought = true;
    if (own->peer_port == 0 ||
        (own->peer_port == c->options.peer_port && strcmp(own->host, c->options.host) == 0))
        return;
    BUFFER_AUTO struct buffer text = {0};
    buffer_printf(&text, strchr(own->host, ':') != NULL ? "[%s]:%u" : "%s:%u", own->host,
                  own->peer_port);
    struct slice address = buffer_slice(&text);
    c->options.hooks.seek(c->options.hooks.ctx, &address, 1, false);
}

/* It was to join, and has parted (cluster/driver/cluster_birth.c): who goes on calling it would be
 * refused.
 */
static bool has_parted(const struct cluster *c, const struct ring_map *map, uint64_t node)
{
    const struct cluster_known *k = cluster_known_node(c, node);
    return map != NULL && ring_map_member(map, node) == NULL && !ring_map_removed(map, node) &&
           k != NULL && k->peer.reach == CLUSTER_LEFT;
}

static void told_remove(struct cluster *c, uint64_t node, struct cluster_address *address)
{
    map64_remove(c->told, node);
    free(address);
    c->options.hooks.forget_peer(c->options.hooks.ctx, node);
}

/* Gossip knows where somebody is now; the log where he was when he said so last. */
void cluster_peers_tell(struct cluster *c)
{
    unsigned count = 0;
    const struct ring_map *map = cluster_state_map(cluster_newest(c));
    const struct ring_member *members = map != NULL ? ring_map_members(map, &count) : NULL;
    if (c->id == 0 || cluster_former(c))
        return;
    seek_former(c, map);
    for (unsigned i = 0; i < c->known_count; i++) {
        bool removed = map != NULL && ring_map_removed(map, c->known[i].peer.node);
        if (of_us(c, &c->known[i]) && !removed)
            tell(c, c->known[i].peer.node, c->known[i].host, c->known[i].port);
    }
    for (unsigned i = 0; i < count; i++) {
        const struct cluster_known *k = cluster_known_node(c, members[i].id);
        if (k == NULL || k->port == 0)
            tell(c, members[i].id, members[i].host, members[i].peer_port);
    }
    size_t at = 0;
    uint64_t node;
    void *address;
    while (map64_next(c->told, &at, &node, &address)) {
        struct cluster_address *to = address;
        to->lost |= cluster_seed_lost(cluster_newest(c), node);
        if (has_parted(c, map, node))
            told_remove(c, node, to);
        if (map == NULL || !ring_map_removed(map, node))
            continue;
        if (to->removed_us == 0)
            to->removed_us = c->shard->now_us;
        if (c->shard->now_us - to->told_us >= REMOVED_TELL_US && !to->lost) {
            to->told_us = c->shard->now_us;
            cluster_tell_state(c, node); /* the last that it hears of us */
        }
        if (c->shard->now_us - to->removed_us < REMOVED_KEEP_US)
            continue;
        told_remove(c, node, to);
    }
}

void cluster_told_free(struct cluster *c)
{
    size_t at = 0;
    uint64_t node;
    void *address;
    while (map64_next(c->told, &at, &node, &address))
        free(address);
    map64_free(c->told);
}
