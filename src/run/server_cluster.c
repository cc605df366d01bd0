#include "run/server_cluster.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/check.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "command/front.h"
#include "command/front_state.h"
#include "command/machine.h"
#include "host/known_peers.h"
#include "net/peer_address.h"
#include "node/timing.h"
#include "ring/slot.h"
#include "ring/tokens.h"
#include "route/relay.h"
#include "route/rpc_serve.h"
#include "run/cluster_peers.h"
#include "run/group_figures.h"
#include "run/server_private.h"
#include "run/server_views.h"
#include "store/disk.h"

#define PROMISE_FILE      "cluster-promise"
#define PROMISE_BYTES_MAX 65536
#define GOODBYE_US        2000000 /* a goodbye may take so long */
#define STALLED_US        1000000 /* nobody has taken a leadership for so long */
#define ANSWERED_US       20000   /* since the last answer: it is on its way, and no question is */
#define POLL_US           5000
#define LEADERS_US        60000000
#define SIZES_US          5000000
#define MISSING_TOLD_MAX  64
#define KEEP_BYTES        (UINT64_C(4) << 20) /* of one group's log, for followers behind */

/* Heartbeats of all groups of a node share frames; a leader that dies is followed by another within
 * two election timeouts. These are the times at the default: see groups_set_timeout(). Of what is
 * applied little is kept in memory: who is behind gets it from the log, and with hundreds of groups
 * much would only push out what the caches hold. */
static const struct raft_limits limits = {
    .election_ms = TIMING_ELECTION_MS,
    .heartbeat_ms = 50,
    .clock_drift_percent = 5,
    .transfer_ms = 1000,
    .appends_inflight_max = 64,
    .append_bytes_max = 1u << 20,
    .inflight_bytes_max = 8u << 20,
    .tail_bytes_max = 8u << 10,
    .uncommitted_bytes_max = 16u << 20,
    .reads_max = 16384,
    .snapshot_chunk_bytes = 256u << 10,
    .leases = true,
};

/* Something that the driver asked the main thread for. */
struct order {
    struct order *next;
    enum { ORDER_IDENTIFY, ORDER_PROMISE, ORDER_ANEW_DONE } what;
    uint64_t cluster;
    size_t len;
    uint8_t bytes[];
};

struct server_cluster {
    struct server *server;
    struct cluster_peers *peers; /* NULL: the node has none */
    struct known_peers *known;
    bool known_unwritten;
    struct server_views *views;
    struct cluster *cluster;
    struct machine *machines[NODE_SHARDS_MAX];
    struct mailbox orders;               /* struct order, for the main thread */
    unsigned home;                       /* the shard that has the cluster log */
    struct slice promise;                /* as read at the start */
    struct cluster_founding founding;    /* as the settings say */
    unsigned told_members;               /* of the cluster, in the log; home's thread */
    uint64_t anew;                       /* the cluster being founded anew; 0: none */
    uint64_t leaders_us, leader_changes; /* told in the log */
};

static struct shard_thread *home_of(const struct server_cluster *sc)
{
    return sc->server->shared.threads[sc->home];
}

/* --- hooks of the driver, on the home shard's thread --- */

static void hook_set_peer(void *ctx, uint64_t node, struct slice host, uint16_t port)
{
    struct server_cluster *sc = ctx;
    if (sc->peers != NULL)
        cluster_peers_set(sc->peers, node, host, port);
}

static void hook_forget_peer(void *ctx, uint64_t node)
{
    struct server_cluster *sc = ctx;
    if (sc->peers != NULL)
        cluster_peers_forget(sc->peers, node);
}

static void hook_set_meta(void *ctx, struct slice meta)
{
    struct server_cluster *sc = ctx;
    if (sc->peers != NULL)
        cluster_peers_set_meta(sc->peers, meta);
}

static enum cluster_own hook_own(void *ctx, struct slice address)
{
    const struct server_cluster *sc = ctx;
    return sc->peers != NULL ? cluster_peers_own(sc->peers, address) : CLUSTER_OWN_NOT;
}

static void hook_seek(void *ctx, const struct slice *addresses, unsigned count, bool asked)
{
    struct server_cluster *sc = ctx;
    if (sc->peers == NULL) {
        log_event(LOG_ERROR, "join_impossible",
                  "text=this node has no peers' port: it was taken when torcd started; set "
                  "peer-port and start again");
        return;
    }
    for (unsigned i = 0; i < count; i++)
        cluster_peers_seek(sc->peers, addresses[i], asked);
}

static void hook_give_up(void *ctx, struct slice address)
{
    struct server_cluster *sc = ctx;
    if (sc->peers != NULL)
        cluster_peers_give_up(sc->peers, address);
}

static void hook_part(void *ctx)
{
    struct server_cluster *sc = ctx;
    if (sc->peers != NULL)
        cluster_peers_part(sc->peers);
}

static void order(struct server_cluster *sc, int what, uint64_t cluster, struct slice bytes)
{
    struct order *o = mem_zalloc(sizeof(*o) + bytes.len);
    o->what = what;
    o->cluster = cluster;
    o->len = bytes.len;
    if (bytes.len > 0)
        memcpy(o->bytes, bytes.data, bytes.len);
    mailbox_put_always(&sc->orders, o);
}

static void hook_identify(void *ctx, uint64_t cluster)
{
    order(ctx, ORDER_IDENTIFY, cluster, slice_make(NULL, 0));
}

static void hook_promise(void *ctx, struct slice bytes)
{
    order(ctx, ORDER_PROMISE, 0, bytes);
}

/* For the log: who is of the cluster. */
static void tell_members(struct server_cluster *sc, const struct cluster_view *view)
{
    uint64_t cluster = view->state != NULL ? cluster_state_id(view->state) : 0;
    unsigned count = 0;
    if (cluster != 0)
        cluster_state_members(view->state, &count);
    if (count == sc->told_members)
        return;
    bool self = cluster != 0 && cluster_state_member(view->state, view->self) != NULL;
    log_event(LOG_NOTICE, sc->told_members == 0 ? "cluster_entered" : "cluster_members",
              "cluster=%016" PRIx64 " epoch=%" PRIu64 " members=%u self=%s", cluster,
              cluster_state_epoch(view->state), count, self ? "yes" : "not yet");
    sc->told_members = count;
}

/* Members alone: who was only met may never become one. */
static void keep_addresses(struct server_cluster *sc, const struct cluster_view *view)
{
    BUFFER_AUTO struct buffer text = {0};
    unsigned count = 0;
    const struct ring_map *map = view->state != NULL ? cluster_state_map(view->state) : NULL;
    const struct ring_member *members = map != NULL ? ring_map_members(map, &count) : NULL;
    for (unsigned i = 0; i < count; i++)
        if (members[i].id != view->self && members[i].peer_port != 0)
            known_peers_line(&text, members[i].id, members[i].host, members[i].peer_port,
                             cluster_hostname(&view->hostnames, members[i].id));
    if (count > 0)
        known_peers_set(sc->known, buffer_slice(&text));
}

static void hook_publish(void *ctx, struct cluster_view *view)
{
    struct server_cluster *sc = ctx;
    if (sc->anew != 0 && view->state != NULL && cluster_state_id(view->state) == sc->anew) {
        sc->anew = 0;
        order(sc, ORDER_ANEW_DONE, 0, slice_make(NULL, 0));
    }
    tell_members(sc, view);
    keep_addresses(sc, view);
    if (sc->peers != NULL)
        cluster_peers_view(sc->peers, view);
    server_views_publish(sc->views, view);
}

static void hook_event(void *ctx, const char *name, const char *text)
{
    log_event(LOG_NOTICE, name, "text=%s", text);
}

static void hook_unfit(void *ctx, const char *text)
{
    struct server *server = ((struct server_cluster *)ctx)->server;
    log_event(LOG_ERROR, "too_old_for_cluster", "text=%s: this one ends", text);
    server_give_up(server, EXIT_UNFIT);
}

/* --- what was left to the main thread --- */

static void set_cluster(struct shard_thread *t, void *ctx)
{
    groups_set_cluster(t->groups.groups, *(const uint64_t *)ctx);
}

static void identified(struct shard_thread *t, void *ctx)
{
    cluster_identified(t->groups.cluster);
}

static void promised(struct shard_thread *t, void *ctx)
{
    cluster_promised(t->groups.cluster);
}

/* Without it on disk the node must not act as a member: it would not know after a restart. */
static void give_up(struct server_cluster *sc, const char *what, int st)
{
    log_event(LOG_ERROR, "cluster_not_stored", "what=%s error=%s text=this node ends", what,
              status_text(st));
    server_give_up(sc->server, EXIT_FAILURE);
}

static void identify(struct server_cluster *sc, uint64_t cluster)
{
    struct server *server = sc->server;
    int st = datadir_set_cluster(&server->dir, cluster);
    if (st < 0) {
        give_up(sc, "identity", st);
        return;
    }
    server_views_clustered(sc->views);
    if (sc->peers != NULL)
        cluster_peers_set_cluster(sc->peers, cluster);
    for (unsigned i = 0; i < server->shared.count; i++)
        shard_thread_call(server->shared.threads[i], set_cluster, &cluster);
    shard_thread_call(home_of(sc), identified, NULL);
}

static void promise(struct server_cluster *sc, struct slice bytes)
{
    struct disk *disk = sc->server->dir.disk;
    int st = bytes.len > 0 ? disk_replace_file(disk, PROMISE_FILE, bytes)
                           : disk->ops->unlink(disk, PROMISE_FILE);
    if (st == ST_NOTFOUND)
        st = 0;
    if (st < 0)
        give_up(sc, "promise", st);
    else
        shard_thread_call(home_of(sc), promised, NULL);
}

/* Not before the state is synced: without it the next start has to go on. */
static void anew_done(struct server_cluster *sc)
{
    struct server *server = sc->server;
    int st = committer_sync(server->shared.committer);
    if (st == 0)
        st = datadir_anew_done(&server->dir);
    if (st < 0)
        give_up(sc, "anew", st);
    else
        log_event(LOG_NOTICE, "founded_anew", "cluster=%016" PRIx64, datadir_cluster(&server->dir));
}

static uint64_t leader_changes(const struct server *server)
{
    uint64_t changes = 0;
    for (unsigned i = 0; i < server->shared.count; i++)
        changes += atomic_load_explicit(&server->shared.threads[i]->groups.leader_changes,
                                        memory_order_relaxed);
    return changes;
}

/* Once a minute, when there were any. */
static void tell_leaders(struct server_cluster *sc)
{
    uint64_t now_us = server_mono_us(), changes = leader_changes(sc->server);
    if (now_us < sc->leaders_us + LEADERS_US)
        return;
    if (changes > sc->leader_changes)
        log_event(LOG_NOTICE, "leaders_changed", "changes=%" PRIu64 " s=%u",
                  changes - sc->leader_changes, (unsigned)(LEADERS_US / 1000000));
    sc->leaders_us = now_us;
    sc->leader_changes = changes;
}

/* Tried again at each tick; said once. */
static void known_write(struct server_cluster *sc)
{
    const struct datadir *dir = &sc->server->dir;
    int st = known_peers_write(sc->known, dir->disk);
    if (st < 0 && !sc->known_unwritten)
        log_event(LOG_WARNING, "known_peers_unwritten", "file=%s/%s error=%s", dir->path,
                  KNOWN_PEERS_FILE, status_text(st));
    sc->known_unwritten = st < 0;
}

void server_cluster_tick(struct server *server)
{
    struct server_cluster *sc = server->cluster;
    if (sc == NULL)
        return;
    struct order *next;
    for (struct order *o = mailbox_take(&sc->orders); o != NULL; o = next) {
        next = o->next;
        if (o->what == ORDER_IDENTIFY)
            identify(sc, o->cluster);
        else if (o->what == ORDER_ANEW_DONE)
            anew_done(sc);
        else
            promise(sc, slice_make(o->bytes, o->len));
        free(o);
    }
    known_write(sc);
    server_views_tick(sc->views);
    tell_leaders(sc);
}

static void set_host(struct shard_thread *t, void *ctx)
{
    cluster_set_host(t->groups.cluster, cluster_peers_host(ctx));
}

void server_cluster_set_host(struct server *server, const char *host)
{
    struct server_cluster *sc = server->cluster;
    cluster_peers_set_host(sc->peers, host);
    shard_thread_call(home_of(sc), set_host, sc->peers);
}

/* --- messages, on the shards' threads --- */

static void on_message(void *ctx, uint64_t from, const struct raft_message *message)
{
    struct shard_thread *t = ctx;
    if (!front_message(t->front, from, message) && t->groups.cluster != NULL)
        cluster_message(t->groups.cluster, from, message);
}

static void on_epoch(void *ctx, uint64_t from, uint64_t epoch)
{
    struct shard_thread *t = ctx;
    struct server *server = t->shared->ctx;
    if (t->groups.cluster != NULL)
        cluster_heard_epoch(t->groups.cluster, from, epoch);
    else
        server_views_heard_epoch(server->cluster->views, t, from, epoch);
}

static void on_frame(struct shard_thread *t, struct slice frame)
{
    groups_message(t->groups.groups, frame);
}

/* --- open --- */

static int groups_open(struct server_cluster *sc, unsigned i)
{
    struct server *server = sc->server;
    struct shard_thread *t = server->shared.threads[i];
    struct shard_groups *g = &t->groups;
    int st = machine_create(t->shard, &sc->machines[i]);
    if (st < 0)
        return st;
    struct groups_options options = {
        .of = &cluster_of_groups,
        .shard = t->shard,
        .machine = machine_group(sc->machines[i]),
        .log_machine = cluster_machine(sc->cluster),
        .message = on_message,
        .epoch = on_epoch,
        .ctx = t,
        .cluster = datadir_cluster(&server->dir),
        .node = server->dir.identity.node_id,
        .limits = limits,
        .log_keep_bytes = KEEP_BYTES,
    };
    g->log_bytes_max = server->sizes.log_bytes_max;
    g->log_segment_bytes = (uint64_t)server->settings->log_segment_bytes;
    g->cluster = i == sc->home ? sc->cluster : NULL;
    g->leaders = mem_zalloc(server->shared.node->places * sizeof(*g->leaders));
    st = groups_create(&options, &g->groups);
    if (st == 0)
        st = cluster_shard_create(sc->cluster, t->shard, &g->cluster_shard);
    return st;
}

static int promise_read(struct server_cluster *sc, char error[CONFIG_ERROR_BYTES])
{
    uint8_t *bytes;
    size_t len;
    int st = disk_read_file(sc->server->dir.disk, PROMISE_FILE, PROMISE_BYTES_MAX, &bytes, &len);
    if (st == ST_NOTFOUND)
        return 0;
    if (st < 0)
        snprintf(error, CONFIG_ERROR_BYTES, "can't read %s/%s: %s", sc->server->dir.path,
                 PROMISE_FILE, status_text(st));
    else
        sc->promise = slice_make(bytes, len);
    return st;
}

/* Clients are listened to at 127.0.0.1, and perhaps other loopback addresses, only. Each thread
 * listens to all addresses. */
static bool clients_here(const struct shard_thread *t)
{
    bool usual = false;
    for (unsigned i = 0; i < t->listener_count; i++) {
        struct peer_address a = {.len = sizeof(a.at)};
        char host[PEER_ADDRESS_TEXT_BYTES];
        if (getsockname(t->listeners[i].fd, (struct sockaddr *)&a.at, &a.len) < 0 ||
            !peer_address_loopback(&a))
            return false;
        peer_address_host(&a, host);
        usual |= strcmp(host, "127.0.0.1") == 0;
    }
    return usual;
}

static int driver_open(struct server_cluster *sc, char error[CONFIG_ERROR_BYTES])
{
    struct server *server = sc->server;
    const struct settings *s = server->settings;
    struct cluster_options options = {
        .shard = home_of(sc)->shard,
        .hooks = {.ctx = sc,
                  .set_peer = hook_set_peer,
                  .forget_peer = hook_forget_peer,
                  .set_meta = hook_set_meta,
                  .seek = hook_seek,
                  .give_up = hook_give_up,
                  .part = hook_part,
                  .identify = hook_identify,
                  .promise = hook_promise,
                  .publish = hook_publish,
                  .event = hook_event,
                  .unfit = hook_unfit,
                  .own = hook_own},
        .self = server->dir.identity.node_id,
        .cluster = datadir_cluster(&server->dir),
        .name = server->dir.name,
        .host = sc->peers != NULL ? cluster_peers_host(sc->peers) : "127.0.0.1",
        .hostname = inet_pton(AF_INET, s->advertise_host, &(struct in_addr){0}) == 1
                        ? ""
                        : s->advertise_host,
        .zone = s->zone,
        .client_port = (uint16_t)server->listeners.port,
        .clients_here = clients_here(home_of(sc)),
        .peer_port = sc->peers != NULL ? (uint16_t)cluster_peers_port(sc->peers) : 0,
        .weight = (uint16_t)(s->virtual_nodes != 0 ? token_weight((unsigned)s->virtual_nodes)
                                                   : (unsigned)s->weight),
        .version_min = wire_versions.oldest,
        .version_max = wire_versions.own,
        .features =
            wire_versions.features | (s->peer_tls != TLS_OFF ? UINT64_C(1) << WIRE_FEATURE_TLS : 0),
        .expect = (unsigned)s->expect,
        .founding = sc->founding,
        .join = s->join[0] != '\0',
        .join_at = s->join,
        .sizes_us = SIZES_US,
        .anew = server->dir.anew,
        .anew_node = server->dir.anew_node,
        .promise = sc->promise,
    };
    int st = cluster_create(&options, &sc->cluster);
    if (st < 0) {
        snprintf(error, CONFIG_ERROR_BYTES, "can't take part in a cluster: %s", status_text(st));
        return st;
    }
    server->shared.node->cluster = sc->cluster;
    return 0;
}

int server_cluster_open(struct server *server, char error[CONFIG_ERROR_BYTES])
{
    struct server_cluster *sc = mem_zalloc(sizeof(*sc));
    sc->server = server;
    sc->home = node_shard_index(server->shared.node, (uint16_t)server->shared.node->partitions);
    sc->orders = mailbox_make(struct order, next, 0);
    sc->known = known_peers_create();
    sc->anew = server->dir.anew != 0 ? datadir_cluster(&server->dir) : 0;
    sc->views = server_views_create(&server->shared, sc->home, datadir_cluster(&server->dir) != 0);
    __atomic_store_n(&server->cluster, sc, __ATOMIC_RELEASE);
    int st = promise_read(sc, error);
    if (st == 0)
        st = server_founding(server, sc->promise.len > 0, &sc->founding, error);
    if (st == 0)
        st = cluster_peers_open(server, &sc->peers, error);
    if (st == 0)
        st = driver_open(sc, error);
    server->shared.frame = on_frame;
    relay_install(server->fronts);
    for (unsigned i = 0; i < server->shared.count && st == 0; i++) {
        st = groups_open(sc, i);
        if (st < 0)
            snprintf(error, CONFIG_ERROR_BYTES, "can't make the groups of a shard: %s",
                     status_text(st));
    }
    return st;
}

static bool replica_here(const struct server *server, unsigned place)
{
    const struct node *node = server->shared.node;
    unsigned shard = node_shard_index(node, (uint16_t)place);
    if (engine_keeps_deleted(node->shard[shard]->engine, (uint16_t)place))
        return true; /* of a quorum keyspace, which has no group */
    struct group *g = groups_find(server->shared.threads[shard]->groups.groups, place);
    struct group_status status = {0};
    if (g != NULL)
        group_status(g, &status);
    return g != NULL && status.state == GROUP_RUNNING &&
           raft_config_voters(group_config(g)) > 0; /* else it waits for others, in vain */
}

/* Founding anew: of what this node had no replica. Where it has any of a layer, all of it counts.
 */
static void tell_missing(struct server *server)
{
    const unsigned partitions = server->shared.node->partitions;
    for (unsigned layer = 0;
         slot_place(layer, partitions - 1, partitions) < server->shared.node->places; layer++) {
        BUFFER_AUTO struct buffer list = {0};
        unsigned missing = 0;
        for (unsigned p = 0; p < partitions; p++) {
            if (replica_here(server, slot_place(layer, p, partitions)))
                continue;
            if (missing++ < MISSING_TOLD_MAX)
                buffer_printf(&list, "%s%u", list.len > 0 ? "," : "", p);
        }
        if (missing == 0 || (layer > 0 && missing == partitions))
            continue;
        buffer_append_u8(&list, 0);
        log_event(
            LOG_ERROR, "found_anew_incomplete",
            "layer=%u missing=%u partitions=%s%s text=this node had no replica of them: their "
            "keys are not here, and commands for them are refused",
            layer, missing, (const char *)list.data, missing > MISSING_TOLD_MAX ? ",..." : "");
    }
}

struct recover_call {
    struct server *server;
    unsigned next; /* shard */
    int st;
};

/* The loops run already, for clients who are told that the node loads: so each thread waits in a
 * call for the next one's, and the last has all to itself. */
static void recover(struct shard_thread *t, void *ctx)
{
    struct recover_call *call = ctx;
    struct server *server = call->server;
    struct server_cluster *sc = server->cluster;
    if (call->next < server->shared.count) {
        shard_thread_call(server->shared.threads[call->next++], recover, call);
        return;
    }
    for (unsigned i = 0; i < server->shared.count && call->st == 0; i++) {
        struct groups *groups = server->shared.threads[i]->groups.groups;
        groups_set_birth(groups, server->dir.life);
        groups_set_anew(groups, server->dir.anew);
        call->st = groups_recover(groups);
    }
    if (call->st == 0 && server->dir.anew != 0)
        tell_missing(server);
    if (call->st == 0)
        call->st = cluster_recovered(sc->cluster);
    if (call->st == 0)
        server_views_recovered(sc->views);
}

static void take_known(void *ctx, const struct known_peer *peer)
{
    struct server_cluster *sc = ctx;
    cluster_peers_seek(sc->peers, peer->address, false);
    cluster_hostname_known(sc->cluster, peer->node, peer->hostname);
}

/* Not those of the cluster that this node was of before it was founded anew. */
static void peers_begin(struct server_cluster *sc)
{
    const struct datadir *dir = &sc->server->dir;
    cluster_peers_begin(sc->peers);
    int st = dir->anew == 0 ? known_peers_read(dir->disk, take_known, sc)
                            : dir->disk->ops->unlink(dir->disk, KNOWN_PEERS_FILE);
    if (st < 0 && st != ST_NOTFOUND)
        log_event(LOG_WARNING, "known_peers_unread",
                  "file=%s/%s error=%s text=if this node finds no other one, start it with join",
                  dir->path, KNOWN_PEERS_FILE, status_text(st));
}

int server_cluster_recover(struct server *server, char error[CONFIG_ERROR_BYTES])
{
    struct recover_call call = {.server = server, .next = 1};
    struct server_cluster *sc = server->cluster;
    if (sc == NULL)
        return 0;
    if (sc->peers != NULL)
        peers_begin(sc);
    shard_thread_call(server->shared.threads[0], recover, &call);
    if (call.st < 0)
        snprintf(error, CONFIG_ERROR_BYTES, "can't take up the replicas in %s again: %s",
                 server->dir.path, status_text(call.st));
    else
        call.st = server_founding_data(server, cluster_has_data(sc->cluster), error);
    return call.st;
}

/* --- the end --- */

struct drain {
    uint64_t leading; /* left */
    bool none;
    bool asked; /* other nodes wait for answers */
};

static void drain_shard(struct shard_thread *t, void *ctx)
{
    struct drain *drain = ctx;
    struct groups_counters counters;
    drain->none &= cluster_shard_drain(t->groups.cluster_shard);
    groups_counters(t->groups.groups, &counters);
    drain->leading += counters.leading;
    drain->asked |= t->front->reach != NULL && rpc_serve_busy(t->front->reach);
}

static struct drain drain_all(struct server *server)
{
    struct drain drain = {.none = true};
    for (unsigned i = 0; i < server->shared.count; i++)
        shard_thread_call(server->shared.threads[i], drain_shard, &drain);
    return drain;
}

/* The goodbye is said when nothing is led here any more: from then on the others don't ask here
 * first. Until it has gone round they may still hand leaderships over, which go back at once. When
 * nobody takes them for a while there is nobody.
 *
 * What others have asked is answered before the links end: what becomes of a write whose answer
 * does not come, nobody could tell its client. */
void server_cluster_leave(struct server *server, uint64_t end_us)
{
    struct server_cluster *sc = server->cluster;
    if (sc == NULL || sc->peers == NULL)
        return;
    uint64_t best = UINT64_MAX, better_us = server_mono_us(), left_us = 0, asked_us = 0;
    bool leaving = false;
    struct drain drain = {.none = true};
    for (;;) {
        uint64_t now_us = server_mono_us();
        drain = drain_all(server);
        server_cluster_tick(server);
        better_us = drain.leading < best ? now_us : better_us;
        best = drain.leading < best ? drain.leading : best;
        bool stalled = !drain.none && now_us > better_us + STALLED_US;
        if (!leaving && (drain.none || stalled)) {
            cluster_peers_leave(sc->peers);
            leaving = true;
            left_us = now_us;
        }
        if (drain.asked || !cluster_peers_left(sc->peers))
            asked_us = now_us;
        if (leaving && (now_us > asked_us + ANSWERED_US || now_us > left_us + GOODBYE_US) &&
            (drain.none || stalled))
            break;
        if (now_us > end_us || atomic_load(&server->stop_now))
            break;
        usleep(POLL_US);
    }
    if (datadir_cluster(&server->dir) != 0)
        log_event(LOG_NOTICE, "drained", "leaderships=%s",
                  drain.none ? "none left" : "nobody takes them");
}

void server_cluster_close(struct server *server)
{
    struct server_cluster *sc = server->cluster;
    if (sc != NULL && sc->peers != NULL)
        cluster_peers_stop(sc->peers);
}

void server_cluster_end(struct server *server)
{
    struct server_cluster *sc = server->cluster;
    struct order *next;
    if (sc == NULL)
        return;
    cluster_free(sc->cluster);
    for (unsigned i = 0; i < NODE_SHARDS_MAX; i++)
        machine_free(sc->machines[i]);
    for (struct order *o = mailbox_take(&sc->orders); o != NULL; o = next) {
        next = o->next;
        free(o);
    }
    cluster_peers_free(sc->peers);
    sc->peers = NULL;
}

void server_cluster_free(struct server *server)
{
    struct server_cluster *sc = server->cluster;
    if (sc == NULL)
        return;
    server_views_free(sc->views);
    known_peers_free(sc->known);
    free((void *)(uintptr_t)sc->promise.data);
    free(sc);
    server->cluster = NULL;
}

/* --- for the cold tier --- */

bool server_clustered(const struct server *server)
{
    const struct server_cluster *sc = __atomic_load_n(&server->cluster, __ATOMIC_ACQUIRE);
    return sc != NULL && server_views_are_clustered(sc->views);
}

struct cluster_view *server_cluster_view(const struct server *server)
{
    const struct server_cluster *sc = __atomic_load_n(&server->cluster, __ATOMIC_ACQUIRE);
    return sc != NULL ? server_views_latest(sc->views) : NULL;
}

bool server_cluster_keyspace_gone(struct server *server, uint32_t keyspace)
{
    struct server_cluster *sc = __atomic_load_n(&server->cluster, __ATOMIC_ACQUIRE);
    return sc != NULL && server_views_keyspace_gone(sc->views, keyspace);
}

uint64_t server_cluster_purge_ms(const struct server *server)
{
    uint64_t earliest = UINT64_MAX;
    for (unsigned i = 0; i < server->shared.count; i++) {
        uint64_t ms =
            atomic_load_explicit(&server->shared.threads[i]->groups.purge_ms, memory_order_relaxed);
        earliest = ms < earliest ? ms : earliest;
    }
    return earliest;
}

/* --- for people --- */

void server_cluster_messages(const struct server *server, uint64_t *ret_sent,
                             uint64_t *ret_received)
{
    if (server->cluster != NULL && server->cluster->peers != NULL)
        cluster_peers_messages(server->cluster->peers, ret_sent, ret_received);
}

int64_t server_cluster_clock_ahead_ms(const struct server *server)
{
    bool links = server->cluster != NULL && server->cluster->peers != NULL;
    return links ? cluster_peers_clock_ahead_ms(server->cluster->peers) : 0;
}

void server_cluster_info(void *ctx, struct buffer *out)
{
    struct server *server = ctx;
    unsigned unfit = 0;
    if (server->cluster == NULL)
        return;
    for (unsigned i = 0; i < server->shared.count; i++)
        unfit +=
            atomic_load_explicit(&server->shared.threads[i]->groups.unfit, memory_order_relaxed);
    group_figures(server, out);
    buffer_printf(out, "groups_unfit:%u\r\n", unfit);
    buffer_printf(out, "leader_changes:%" PRIu64 "\r\n", leader_changes(server));
    if (server->cluster->peers != NULL)
        cluster_peers_info(server->cluster->peers, out);
}
