/* How a node comes to be of a cluster.
 *
 *   alone ──▶ promising ──▶ founding ──▶ identifying ──▶ member       who founds, alone or with
 * others alone ──────────────────────────────▶ identifying ──▶ member      who joins
 *
 * A promise names the founders (u8 format 1 | u8 count | u64 birth | u64 id ...); in formats 2 and
 * 3 what they found stands behind them (cluster/state/cluster_founding.h). From when it is durable
 * this node founds with exactly these and no others; when all of them have said that they promised
 * the same, each begins the cluster log with that configuration. What follows is done again after a
 * crash anywhere: the promise is kept until the cluster log's state is known.
 *
 * Alone, whoever sees a cluster joins it, unless it has data of its own. When nobody sees one, one
 * of them founds: the one that has data; else of those that were not told to join somebody the one
 * with the lowest id; else the lowest of all.
 *
 * So each says first whether it has data, and decides when all have.
 *
 * If all were told to join, the cluster may exist, or be forming, out of their sight. Such a node
 * is ready only if no address of its `join` is silent, and no peer has `expect`. Until then it does
 * not say that it has looked for data. So all its peers wait.
 * CLUSTER FOUND makes it a node that was not told to join, so only one of several such commands
 * founds.
 *
 * Whom something keeps from joining, and nobody told to join, soon parts from those it met: what
 * JOIN refused does not happen when the obstacle is gone.
 *
 * Data written plainly must not be lost: whether there is any is looked at with all shards held,
 * and from that moment on they write through groups. */
#include <stdio.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/hash.h"
#include "base/planted.h"
#include "base/status.h"
#include "cluster/driver/cluster_inner.h"
#include "cluster/view/cluster_gate.h"
#include "cluster/view/cluster_redis_mode.h"

#define PROMISE_FORMAT     1
#define PROMISE_FOUNDING   2 /* the format that has what they found, where that was told */
#define PROMISE_TIMED      3 /* the same with an election timeout */
#define PROMISE_HEAD_BYTES 10
#define GRACE_US           1000000 /* to see who else is there */
#define DECIDE_US          1000000
#define NEWS_US            1500000    /* for gossip to bring what has changed at a peer */
#define KEPT_OUT_US        10000000   /* then it parts from whom it met */
#define HASH_FOUNDERS      0x666f756e /* never change: nodes compare what comes of them */
#define HASH_CLUSTER       0x636c7573

const struct sm_state CLUSTER_PHASES[CLUSTER_MEMBER + 1] = {
    [CLUSTER_ALONE] = {"alone", SM_TO(CLUSTER_PROMISING) | SM_TO(CLUSTER_IDENTIFYING)},
    [CLUSTER_PROMISING] = {"promising", SM_TO(CLUSTER_FOUNDING)},
    [CLUSTER_FOUNDING] = {"founding", SM_TO(CLUSTER_IDENTIFYING)},
    [CLUSTER_IDENTIFYING] = {"identifying", SM_TO(CLUSTER_MEMBER)},
    [CLUSTER_MEMBER] = {"member", 0},
};

static const char other_redis_mode[] =
    "another node has a different redis-mode: give all nodes the same --redis-mode";

static const char other_too_old[] = "another node " CLUSTER_TOO_OLD_TEXT;

static bool same_redis_mode(const struct cluster *c, const struct cluster_known *k)
{
    return cluster_one_redis(k->meta.features) == cluster_one_redis(c->options.features);
}

static void move(struct cluster *c, enum cluster_phase to)
{
    sm_move(&c->phase, to);
    c->peer_news = true;
    cluster_wake(c);
}

/* Told once, until it is another one. */
static void obstacle(struct cluster *c, const char *text)
{
    if (c->said == text)
        return;
    c->said = text;
    c->peer_news = true;
    if (text != NULL)
        cluster_say(c, "cluster_waits", text);
}

/* --- promises --- */

static uint64_t hash_of(const struct cluster *c, uint32_t seed,
                        const struct cluster_nodes *founders)
{
    BUFFER_AUTO struct buffer bytes = {0};
    for (unsigned i = 0; i < founders->count; i++)
        buffer_append_u64(&bytes, founders->list[i]);
    cluster_founding_put(&bytes, c->founding);
    uint64_t hash = hash_murmur3(seed, bytes.data, bytes.len);
    return hash != 0 ? hash : 1;
}

uint64_t cluster_founders_hash(const struct cluster *c, const struct cluster_nodes *founders)
{
    return hash_of(c, HASH_FOUNDERS, founders);
}

int cluster_promise_read(struct cluster *c, struct slice bytes)
{
    struct cluster_nodes founders = {0};
    bool self = false;
    if (bytes.len == 0)
        return 0;
    if (bytes.data[0] < PROMISE_FORMAT || bytes.data[0] > PROMISE_TIMED)
        return ST_VERSION;
    size_t behind = bytes.data[0] == PROMISE_TIMED      ? CLUSTER_FOUNDING_TIMED_BYTES
                    : bytes.data[0] == PROMISE_FOUNDING ? CLUSTER_FOUNDING_BYTES
                                                        : 0;
    if (bytes.len < PROMISE_HEAD_BYTES || bytes.data[1] == 0 ||
        bytes.data[1] > CLUSTER_VOTERS_MAX ||
        bytes.len != PROMISE_HEAD_BYTES + 8u * bytes.data[1] + behind)
        return ST_CORRUPT;
    founders.count = bytes.data[1];
    for (unsigned i = 0; i < founders.count; i++) {
        founders.list[i] = bytes_get_u64(bytes.data + PROMISE_HEAD_BYTES + 8 * i);
        self |= founders.list[i] == c->options.self;
        if (founders.list[i] == 0 || (i > 0 && founders.list[i - 1] >= founders.list[i]))
            return ST_CORRUPT;
    }
    if (!self)
        return ST_CORRUPT;
    c->founders = founders;
    c->founding = cluster_founding_get(slice_make(bytes.data + bytes.len - behind, behind));
    c->promise_birth = bytes_get_u64(bytes.data + 2);
    return 0;
}

static void promise(struct cluster *c, const struct cluster_nodes *founders)
{
    BUFFER_AUTO struct buffer bytes = {0};
    bool plain = cluster_founding_equal(c->founding, (struct cluster_founding){0});
    c->founders = *founders;
    buffer_append_u8(&bytes, plain                                 ? PROMISE_FORMAT
                             : cluster_founding_timed(c->founding) ? PROMISE_TIMED
                                                                   : PROMISE_FOUNDING);
    buffer_append_u8(&bytes, founders->count);
    buffer_append_u64(&bytes, groups_birth(cluster_groups(c)));
    for (unsigned i = 0; i < founders->count; i++)
        buffer_append_u64(&bytes, founders->list[i]);
    cluster_founding_put(&bytes, c->founding);
    obstacle(c, NULL);
    move(c, CLUSTER_PROMISING);
    c->options.hooks.promise(c->options.hooks.ctx, buffer_slice(&bytes));
}

void cluster_promised(struct cluster *c)
{
    if (sm_state(&c->phase) == CLUSTER_PROMISING)
        move(c, CLUSTER_FOUNDING);
}

static bool has_promised(const struct cluster *c, uint64_t node)
{
    const struct cluster_known *k = cluster_known_node(c, node);
    if (node == c->options.self)
        return true;
    /* Who is of that cluster has seen all promises. */
    return k != NULL && (k->meta.promised == cluster_founders_hash(c, &c->founders) ||
                         k->meta.cluster == hash_of(c, HASH_CLUSTER, &c->founders));
}

static void founding(struct cluster *c)
{
    for (unsigned i = 0; i < c->founders.count; i++) {
        if (!has_promised(c, c->founders.list[i])) {
            obstacle(c, "not all founders have promised yet");
            return;
        }
    }
    obstacle(c, NULL);
    if (c->founders.count > 1)
        shard_finish_upgrade(c->shard, false); /* the cluster's state says so from now on */
    c->id = hash_of(c, HASH_CLUSTER, &c->founders);
    c->origin = CLUSTER_FOUNDED;
    move(c, CLUSTER_IDENTIFYING);
    c->options.hooks.identify(c->options.hooks.ctx, c->id);
}

/* --- from alone to grouped --- */

static uint64_t all_shards(const struct cluster *c)
{
    unsigned shards = c->shard->node->shards;
    return shards == NODE_SHARDS_MAX ? UINT64_MAX : (UINT64_C(1) << shards) - 1;
}

/* Whether anything was written here that is not of a group and still there, or keyspaces were made.
 * An upgraded directory counts even if it has no keys: tree nodes or a history may be left.
 * All shards are held, or do not run yet. */
static bool data_here(const struct cluster *c)
{
    struct node *node = c->shard->node;
    bool written = false, empty = true;
    if (node_upgraded(node) || node->libraries.len > 0)
        return true;
    for (unsigned db = NODE_DBS; db < NODE_SPACES; db++)
        if (node_space_there(node, db))
            return true;
    for (unsigned p = 0; p < node->partitions; p++) {
        struct shard *s = node->shard[node_shard_index(node, (uint16_t)p)];
        bool grouped = groups_find(node->groups[s->id], p) != NULL;
        written |= !grouped && engine_partition(s->engine, (uint16_t)p)->index > 0;
    }
    /* Deleted keys count too: the cluster may keep the same incarnation in other partitions. */
    if (node_has_homes(node) || cluster_one_redis(c->options.features))
        return written;
    for (unsigned i = 0; written && i < node->shards; i++) {
        for (unsigned db = 0; db < NODE_SPACES && empty; db++) {
            uint64_t keys, expiring;
            if (!node_space_there(node, db))
                continue;
            empty = engine_count_known(node->shard[i]->engine, node_keyspace(node, db), &keys,
                                       &expiring) == 0 &&
                    keys == 0;
        }
    }
    return written && !empty;
}

static void released(struct cluster *c)
{
    c->holding = false;
    shard_release(&c->hold);
    cluster_meta_tell(c);
    cluster_wake(c);
}

static void join(struct cluster *c, uint64_t cluster)
{
    obstacle(c, NULL);
    shard_finish_upgrade(c->shard, false); /* the cluster's state says so from now on */
    c->id = cluster;
    c->grouped = true;
    cluster_publish_held(c);
    move(c, CLUSTER_IDENTIFYING);
    c->options.hooks.identify(c->options.hooks.ctx, cluster);
}

static void found_alone(struct cluster *c)
{
    struct cluster_nodes self = {.count = 1, .list = {c->options.self}};
    c->found_wanted = c->found_asked = false;
    promise(c, &self);
}

/* Its settings ask for keyspaces that only a bootstrap with `expect` makes. */
static bool may_only_join(const struct cluster *c)
{
    return c->options.join && c->options.expect == 0 && !c->has_data &&
           (c->founding.mode == RING_QUORUM || c->founding.replicas != 0);
}

/* --- parting --- */

static void part(struct cluster *c)
{
    const struct cluster_hooks *hooks = &c->options.hooks;
    obstacle(c, NULL);
    c->kept_out_us = 0;
    if (hooks->part == NULL)
        return;
    c->others_us = 0;
    c->looked = false;
    c->known_count = 0; /* until gossip says who is there */
    hooks->part(hooks->ctx);
}

/* For long enough that a JOIN at the other side has heard of the obstacle. */
static bool is_kept_out(struct cluster *c, bool wanted)
{
    bool out =
        c->said != NULL && !c->joins && !wanted && !c->found_wanted && c->options.expect <= 1;
    if (!out || c->options.hooks.part == NULL)
        c->kept_out_us = 0;
    else if (c->kept_out_us == 0)
        c->kept_out_us = c->shard->now_us;
    return c->kept_out_us != 0 && c->shard->now_us - c->kept_out_us >= KEPT_OUT_US;
}

void cluster_birth_asked(struct cluster *c, enum cluster_inbox_kind kind)
{
    bool alone = sm_state(&c->phase) == CLUSTER_ALONE;
    switch (kind) {
    case CLUSTER_INBOX_SEEK:
        c->seeks++;
        c->joins |= alone;
        break;
    case CLUSTER_INBOX_SEEK_END:
        if (--c->seeks > 0)
            break;
        c->joins = c->options.join;
        if (alone && !c->joins && c->said != NULL && c->options.expect <= 1)
            part(c);
        break;
    case CLUSTER_INBOX_FOUND:
        c->found_asked = alone && (c->options.expect <= 1 || c->has_data) && !may_only_join(c);
        c->found_wanted |= c->found_asked;
        if (c->found_asked && c->grouped) {
            c->joins = false;
            c->decide_us = c->shard->now_us + NEWS_US;
        }
        break;
    case CLUSTER_INBOX_FOUND_END:
        c->joins |= c->options.join;
        c->found_wanted &= !c->found_asked;
        c->found_asked = false;
        break;
    }
}

/* --- deciding --- */

struct lone { /* who else is there without a cluster, and not about to found one with others */
    uint64_t cluster;    /* of somebody who has one; 0: nobody */
    unsigned partitions; /* of that */
    bool any, data;
    bool joins;                   /* one of them was told to join somebody */
    bool founder;                 /* one has `expect`, or has not yet said whether it has */
    bool unsure;                  /* somebody has not yet said whether he has data */
    uint64_t lowest, lowest_host; /* of all; of those not told to join somebody. This one too */
};

static struct lone look(const struct cluster *c)
{
    struct lone l = {.lowest = c->options.self, .lowest_host = UINT64_MAX};
    if (!c->joins)
        l.lowest_host = c->options.self;
    for (unsigned i = 0; i < c->known_count; i++) {
        const struct cluster_known *k = &c->known[i];
        if (k->peer.node == c->options.self || !cluster_known_there(k))
            continue;
        l.founder |= k->meta.expect > 0 || k->meta.name[0] == 0;
        if (k->meta.name[0] == 0)
            continue;
        if (k->meta.cluster != 0 && l.cluster == 0) {
            l.cluster = k->meta.cluster;
            l.partitions = k->meta.partitions;
        }
        if (k->meta.cluster != 0 || k->meta.expect > 1)
            continue;
        l.any = true;
        l.unsure |= !k->meta.looked;
        l.data |= k->meta.has_data;
        l.joins |= k->meta.joins;
        if (k->peer.node < l.lowest)
            l.lowest = k->peer.node;
        if (!k->meta.joins && k->peer.node < l.lowest_host)
            l.lowest_host = k->peer.node;
    }
    return l;
}

bool cluster_birth_only_joiners(const struct cluster *c)
{
    if (c->id != 0 || c->options.expect > 0 || c->has_data)
        return false;
    struct lone l = look(c);
    return l.cluster == 0 && !l.data && l.lowest_host == UINT64_MAX;
}

bool cluster_birth_unready(const struct cluster *c)
{
    return cluster_birth_only_joiners(c) && !PLANTED(birth_silence_ignored) &&
           (c->silent[0] != '\0' || look(c).founder);
}

static void note_ready(struct cluster *c, const struct lone *l)
{
    if (!l->any || l->unsure || !cluster_birth_only_joiners(c) || cluster_birth_unready(c))
        c->ready_us = 0;
    else if (c->ready_us == 0)
        c->ready_us = c->shard->now_us;
}

/* Whether another node of that cluster (0: of none) has this node's redis-mode. */
static bool redis_mode_shared(const struct cluster *c, uint64_t cluster)
{
    for (unsigned i = 0; i < c->known_count; i++) {
        const struct cluster_known *k = &c->known[i];
        if (k->peer.node != c->options.self && cluster_known_there(k) && k->meta.name[0] != 0 &&
            k->meta.cluster == cluster && same_redis_mode(c, k))
            return true;
    }
    return false;
}

/* Such a node gets no entries from this one, so neither could serve in one cluster with the other.
 */
static bool meets_too_old(const struct cluster *c)
{
    for (unsigned i = 0; i < c->known_count; i++)
        if (c->known[i].peer.node != c->options.self && cluster_peer_too_old(&c->known[i].peer))
            return true;
    return false;
}

/* An empty node that waits can then be started with the last release, as the text advises. */
static void keep_from_too_old(struct cluster *c)
{
    obstacle(c, other_too_old);
    if (c->grouped)
        shard_finish_upgrade(c->shard, false);
}

/* Whether that cluster is the one that this node would found alone. Its directory is then a copy
 * from before that, and it takes its place again as an outdated member (cluster_return.c). */
static bool has_founded(const struct cluster *c, uint64_t cluster)
{
    const struct cluster_nodes self = {.count = 1, .list = {c->options.self}};
    return c->options.expect == 1 && cluster == hash_of(c, HASH_CLUSTER, &self);
}

static void decide(struct cluster *c)
{
    struct lone l = look(c);
    uint64_t founder = l.lowest_host != UINT64_MAX ? l.lowest_host : l.lowest;
    bool ready = !c->joins || (c->ready_us != 0 && c->shard->now_us - c->ready_us >= NEWS_US);
    if (c->grouped && l.cluster != 0) /* the cluster that it waited for has come */
        cluster_birth_asked(c, CLUSTER_INBOX_FOUND_END);
    if (c->found_asked && c->grouped && (l.data || founder != c->options.self))
        return;
    if (c->found_asked) {
        if (l.cluster != 0)
            part(c); /* gossip has taken it to be of that one */
        found_alone(c);
    } else if (has_founded(c, l.cluster))
        found_alone(c);
    else if (!c->found_wanted && meets_too_old(c))
        keep_from_too_old(c);
    else if (l.cluster != 0 && !c->has_data && l.partitions != c->shard->node->partitions)
        obstacle(c, "the cluster has another number of partitions: give this node the same "
                    "--partitions, and an empty directory");
    else if ((l.cluster != 0 || (l.any && !c->found_wanted)) && !redis_mode_shared(c, l.cluster))
        obstacle(c, other_redis_mode);
    else if (l.cluster != 0 && !c->has_data)
        join(c, l.cluster);
    else if (l.cluster != 0)
        obstacle(c,
                 "a cluster exists, but this node has data of its own: empty its data directory "
                 "to join, or let the others join this one. Export its keys before you empty it");
    else if (c->found_wanted)
        found_alone(c);
    else if (c->options.expect > 1 || !l.any || l.unsure)
        return;
    else if (c->has_data && l.data)
        obstacle(c, "another node has data of its own, too: one of them needs an empty data "
                    "directory to join. Export its keys first");
    else if (may_only_join(c) && !l.data && l.lowest_host == UINT64_MAX)
        obstacle(c, "no cluster exists yet, and replicas, read-quorum and write-quorum need expect "
                    "to bootstrap one: give all nodes the same --expect");
    else if (c->has_data || (!l.data && founder == c->options.self && ready))
        found_alone(c);
}

static void held(struct shard_hold *hold)
{
    struct cluster *c = container_of(hold, struct cluster, hold);
    if (sm_state(&c->phase) == CLUSTER_ALONE) {
        bool told = c->looked && (c->grouped || data_here(c) == c->has_data);
        if (!c->grouped)
            c->has_data = data_here(c);
        c->looked = true;
        if (told || c->found_asked)
            decide(c); /* else when the others have heard of it */
    } else {
        c->grouped = true;
        cluster_publish_held(c);
    }
    released(c);
}

static void hold_all(struct cluster *c)
{
    c->holding = true;
    c->hold.ready = held;
    shard_acquire(c->shard, &c->hold, all_shards(c));
}

/* --- founding with others --- */

/* Who founds with so many as this node does, ascending, as far as seen; false: too many. */
static bool founders_seen(const struct cluster *c, struct cluster_nodes *ret_seen)
{
    struct cluster_nodes seen = {.count = 1, .list = {c->options.self}};
    for (unsigned i = 0; i < c->known_count; i++) {
        const struct cluster_known *k = &c->known[i];
        if (k->peer.node == c->options.self || !cluster_known_there(k) || k->meta.cluster != 0 ||
            k->meta.expect != c->options.expect || !same_redis_mode(c, k) ||
            k->meta.partitions != c->shard->node->partitions ||
            !cluster_founding_equal(k->meta.founding, c->founding))
            continue;
        if (seen.count == c->options.expect)
            return false;
        unsigned at = seen.count++;
        for (; at > 0 && seen.list[at - 1] > k->peer.node; at--)
            seen.list[at] = seen.list[at - 1];
        seen.list[at] = k->peer.node;
    }
    *ret_seen = seen;
    return true;
}

/* What another founder was told otherwise than this one; NULL: nothing. */
static const char *others_expect_otherwise(const struct cluster *c)
{
    for (unsigned i = 0; i < c->known_count; i++) {
        const struct cluster_known *k = &c->known[i];
        if (k->peer.node == c->options.self || !cluster_known_there(k) || k->meta.cluster != 0 ||
            k->meta.expect <= 1)
            continue;
        if (k->meta.expect != c->options.expect || k->meta.partitions != c->shard->node->partitions)
            return "another node expects another number of nodes, or has another number of "
                   "partitions: give all nodes the same --expect and --partitions";
        if (!same_redis_mode(c, k))
            return other_redis_mode;
        struct cluster_founding same_timeout = k->meta.founding;
        same_timeout.election_ms = c->founding.election_ms;
        if (!cluster_founding_equal(k->meta.founding, same_timeout))
            return "another node would bootstrap the cluster with a different election timeout: "
                   "give all nodes the same --election-timeout";
        if (!cluster_founding_equal(k->meta.founding, c->founding))
            return "another node would bootstrap the cluster with a different kind of keyspaces: "
                   "give all nodes the same --mode, --replicas, --read-quorum and --write-quorum";
    }
    return NULL;
}

/* What keeps the nodes of a list of peers from bootstrapping; NULL: nothing that is known. */
static const char *list_obstacle(const struct cluster *c, bool too_many)
{
    for (unsigned i = 0; c->options.list_hash != 0 && i < c->known_count; i++) {
        const struct cluster_known *k = &c->known[i];
        if (k->peer.node == c->options.self || !cluster_known_there(k) || k->meta.name[0] == 0)
            continue;
        if (k->meta.has_data)
            return "one of the peers has data of its own: run CLUSTER FOUND on it, so that the "
                   "others join it, or empty its data directory. Export its keys before you empty "
                   "it";
        if (too_many || k->meta.expect != c->options.expect ||
            (c->seen != 0 && k->meta.seen != 0 && k->meta.seen != c->seen))
            return "the lists of peers differ: restart the nodes with the same addresses in "
                   "--peers, spelled alike";
    }
    return NULL;
}

static const char *name_of(const struct cluster *c, uint64_t node)
{
    return node == c->options.self ? c->options.name : cluster_known_node(c, node)->meta.name;
}

/* The cluster log admits a name only once, and places nothing before it has admitted all founders.
 */
static const char *name_obstacle(const struct cluster *c, const struct cluster_nodes *founders)
{
    const char *text = NULL;
    for (unsigned i = 0; i < founders->count; i++) {
        const char *name = name_of(c, founders->list[i]);
        for (unsigned j = 0; j < i; j++) {
            if (strcmp(name, name_of(c, founders->list[j])) != 0)
                continue;
            if (strcmp(name, c->options.name) == 0)
                return "another node has this node's name: restart this one with another --node-id "
                       "and an empty data directory. It has no data yet";
            text = "two other nodes have the same name: torc status there says what to do";
        }
    }
    return text;
}

/* `seen` covers the list of peers: nodes whose lists only overlap could bootstrap two clusters. */
static void expect(struct cluster *c)
{
    struct cluster_nodes seen = {0};
    if (meets_too_old(c)) {
        c->seen = 0;
        keep_from_too_old(c);
        return;
    }
    bool fits = founders_seen(c, &seen);
    const char *otherwise = others_expect_otherwise(c), *twice = name_obstacle(c, &seen);
    uint64_t founders = cluster_founders_hash(c, &seen);
    c->seen = fits && twice == NULL && seen.count == c->options.expect
                  ? founders ^ c->options.list_hash
                  : 0;
    if (list_obstacle(c, !fits) != NULL)
        obstacle(c, list_obstacle(c, !fits));
    else if (!fits)
        obstacle(c,
                 "more nodes than expected want to bootstrap a cluster together: stop one of them");
    else if (twice != NULL)
        obstacle(c, twice);
    else if (c->seen == 0 && otherwise != NULL)
        obstacle(c, otherwise);
    else if (c->seen == 0)
        obstacle(c, cluster_awaited);
    if (c->seen == 0)
        return;
    for (unsigned i = 0; i < seen.count; i++) {
        const struct cluster_known *k = cluster_known_node(c, seen.list[i]);
        if (seen.list[i] != c->options.self && k->meta.seen != c->seen &&
            k->meta.promised != founders)
            return; /* sees others yet */
    }
    promise(c, &seen);
}

/* --- both --- */

static void alone(struct cluster *c)
{
    uint64_t now_us = c->shard->now_us;
    struct lone l = look(c);
    note_ready(c, &l);
    if (c->options.expect > 1 && !c->has_data && l.cluster == 0) {
        expect(c);
        return;
    }
    if (!c->found_wanted && !l.any && l.cluster == 0) {
        if (!c->joins && c->options.expect <= 1)
            obstacle(c, NULL);
        c->others_us = 0;
        c->looked = false;
        return;
    }
    if (is_kept_out(c, l.joins)) {
        part(c);
        return;
    }
    if (c->others_us == 0)
        c->others_us = now_us;
    if (c->holding || now_us < c->decide_us ||
        (!c->found_wanted && now_us - c->others_us < GRACE_US))
        return;
    c->decide_us = now_us + DECIDE_US;
    hold_all(c);
}

/* The cluster log begins here, with all founders. */
static void log_begin(struct cluster *c)
{
    struct raft_config config = {0};
    uint64_t own = 0;
    if (c->newest_epoch > 0) { /* long ago */
        c->founders.count = 0;
        c->options.hooks.promise(c->options.hooks.ctx, slice_make(NULL, 0));
        return;
    }
    if (cluster_group(c) != NULL || c->load_wanted || !c->grouped || c->promise_former)
        return; /* a former life may have begun it already: the others have it, too */
    for (unsigned i = 0; i < c->founders.count; i++) {
        raft_config_set(&config, i + 1, c->founders.list[i], RAFT_VOTER);
        if (c->founders.list[i] == c->options.self)
            own = i + 1;
    }
    groups_add(cluster_groups(c), c->group, own, &config); /* if not now, then next time */
}

void cluster_identified(struct cluster *c)
{
    if (sm_state(&c->phase) == CLUSTER_IDENTIFYING)
        move(c, CLUSTER_MEMBER);
}

/* Once in a life: what holds, where this node was told something else. */
static void founding_compare(struct cluster *c)
{
    char text[CLUSTER_HOLDS_BYTES];
    if (c->founding_compared || cluster_state_id(cluster_newest(c)) != c->id)
        return;
    c->founding_compared = true;
    if (cluster_founding_differs(c->options.founding, cluster_newest(c), text))
        cluster_say(c, "keyspaces_founded", text);
    if (cluster_founding_timeout_differs(c->options.founding, cluster_newest(c), text))
        cluster_say(c, "election_timeout_differs", text);
}

void cluster_birth_turn(struct cluster *c)
{
    switch (sm_state(&c->phase)) {
    case CLUSTER_ALONE:
        alone(c);
        break;
    case CLUSTER_FOUNDING:
        founding(c);
        break;
    case CLUSTER_MEMBER:
        if (!c->grouped && !c->holding)
            hold_all(c);
        if (c->founders.count > 0)
            log_begin(c);
        founding_compare(c);
        break;
    default:
        break;
    }
}

/* The threads do not run yet. */
void cluster_birth_recovered(struct cluster *c)
{
    const struct cluster_options *o = &c->options;
    enum cluster_phase phase = c->id != 0               ? CLUSTER_MEMBER
                               : c->founders.count != 0 ? CLUSTER_FOUNDING
                                                        : CLUSTER_ALONE;
    c->phase = sm_make("cluster", CLUSTER_PHASES, CLUSTER_MEMBER + 1, phase);
    c->promise_former =
        c->founders.count > 0 && c->promise_birth != groups_birth(cluster_groups(c));
    c->has_data = c->id == 0 && data_here(c);
    c->found_wanted = phase == CLUSTER_ALONE && o->expect == 1;
    c->grouped = c->id != 0 || c->returned.listens ||
                 (!c->has_data && (o->join || o->expect > 1 || c->founders.count > 1));
    if (c->id == 0 && c->has_data && o->expect > 1)
        obstacle(c, "this node has data of its own: it can't bootstrap a cluster with others, but "
                    "they can join it");
}
