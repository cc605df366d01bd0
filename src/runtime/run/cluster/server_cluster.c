/* Opens and closes the server's part in a cluster, does the main thread's work for it, and answers
 * questions about it. server_cluster_private.h lists the other parts. */
#include "run/cluster/server_cluster.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "command/front.h"
#include "group/groups_messages.h"
#include "host/known_peers.h"
#include "log/disk.h"
#include "machine/machine.h"
#include "net/os.h"
#include "node/timing.h"
#include "relay/relay.h"
#include "run/cluster/cluster_peers.h"
#include "run/cluster/group_figures.h"
#include "run/cluster/server_cluster_private.h"
#include "run/cluster/server_views.h"

#define PROMISE_FILE      "cluster-promise"
#define PROMISE_BYTES_MAX 65536
#define ORDER_RETRY_US    1000000
#define LEADERS_US        60000000
#define KEEP_BYTES        (UINT64_C(1) << 20) /* of each group's log, for followers behind */
#define POOL_PART         4 /* of log-bytes-max: what all groups keep beyond that */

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

static int identify(struct server_cluster *sc, uint64_t cluster)
{
    struct server *server = sc->server;
    /* The cluster may use the keyspace ids that this node has flushed, so replaying such a flush
     * would drop the cluster's rows. A replay skips the flushes that the stored map covers. */
    int st = server_store_keyspaces(server);
    if (st == 0)
        st = datadir_set_cluster(&server->dir, cluster);
    if (st < 0)
        return st;
    server_views_clustered(sc->views);
    if (sc->peers != NULL)
        cluster_peers_set_cluster(sc->peers, cluster);
    for (unsigned i = 0; i < server->shared.count; i++)
        shard_thread_call(server->shared.threads[i], set_cluster, &cluster);
    shard_thread_call(server_cluster_home(sc), identified, NULL);
    return 0;
}

static int promise(struct server_cluster *sc, struct slice bytes)
{
    struct disk *disk = sc->server->dir.disk;
    int st = bytes.len > 0 ? disk_replace_file(disk, PROMISE_FILE, bytes)
                           : disk->ops->unlink(disk, PROMISE_FILE);
    if (st == ST_NOTFOUND)
        st = 0;
    if (st == 0)
        shard_thread_call(server_cluster_home(sc), promised, NULL);
    return st;
}

/* Not before the state is synced: without it the next start has to go on. */
static int anew_done(struct server_cluster *sc)
{
    struct server *server = sc->server;
    int st = committer_sync(server->shared.committer);
    if (st == 0)
        st = datadir_anew_done(&server->dir);
    if (st == 0)
        log_event(LOG_NOTICE, "founded_anew", "cluster=%016" PRIx64, datadir_cluster(&server->dir));
    return st;
}

/* Returns false if the disk is full. The driver then stays in its phase, so a founder goes on
 * serving its data. An unfinished found-anew can't wait: that node already acts as a member. */
static bool order_run(struct server_cluster *sc, const struct order *o)
{
    static const char *const names[] = {
        [ORDER_IDENTIFY] = "identity", [ORDER_PROMISE] = "promise", [ORDER_ANEW_DONE] = "anew"};
    int st = o->what == ORDER_IDENTIFY  ? identify(sc, o->cluster)
             : o->what == ORDER_PROMISE ? promise(sc, slice_make(o->bytes, o->len))
                                        : anew_done(sc);
    bool waits = st == ST_NOSPACE && o->what != ORDER_ANEW_DONE;
    if (waits && sc->retry_us == 0)
        log_event(LOG_ERROR, "cluster_not_stored",
                  "what=%s error=%s text=this node becomes a member once its disk has free space",
                  names[o->what], status_text(st));
    else if (!waits && st < 0)
        give_up(sc, names[o->what], st);
    sc->retry_us = waits ? os_mono_us() + ORDER_RETRY_US : 0;
    return !waits;
}

static void orders_run(struct server_cluster *sc)
{
    if (sc->taken == NULL)
        sc->taken = mailbox_take(&sc->orders);
    while (sc->taken != NULL && os_mono_us() >= sc->retry_us && order_run(sc, sc->taken)) {
        struct order *done = sc->taken;
        sc->taken = done->next;
        free(done);
    }
}

static void orders_free(struct order *o)
{
    for (struct order *next; o != NULL; o = next) {
        next = o->next;
        free(o);
    }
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
    uint64_t now_us = os_mono_us(), changes = leader_changes(sc->server);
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
    orders_run(sc);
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
    shard_thread_call(server_cluster_home(sc), set_host, sc->peers);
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
    groups_message_queued(t->groups.groups, frame, t->arrived_us);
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
        .log_pool_bytes = server->sizes.log_bytes_max / POOL_PART,
    };
    g->retention.log_bytes_max = server->sizes.log_bytes_max;
    g->retention.cut_every_us = RETENTION_CUT_US;
    g->retention.log_segment_bytes = (uint64_t)server->settings->log_segment_bytes;
    g->cluster = i == sc->home ? sc->cluster : NULL;
    g->leaders = mem_zalloc(server->shared.node->places * sizeof(*g->leaders));
    st = groups_create(&options, &g->groups);
    g->retention.groups = g->groups;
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
    bool no_tcp = server->settings->notes.no_tcp;
    if (st == 0 && no_tcp && (datadir_cluster(&server->dir) != 0 || sc->promise.len > 0)) {
        snprintf(error, CONFIG_ERROR_BYTES,
                 "port 0 opens only the Unix socket, but the data directory belongs to a cluster: "
                 "choose a port");
        st = ST_SETTING;
    }
    if (st == 0)
        st = peer_list_read(server, &server->peer_list, error);
    if (st == 0)
        st = server_founding(server, sc->promise.len > 0, &sc->founding, error);
    if (st == 0 && !no_tcp)
        st = cluster_peers_open(server, &sc->peers, error);
    if (st == 0)
        st = server_cluster_driver_open(sc, error);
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

/* --- the end --- */

void server_cluster_close(struct server *server)
{
    struct server_cluster *sc = server->cluster;
    if (sc != NULL && sc->peers != NULL)
        cluster_peers_stop(sc->peers);
}

void server_cluster_end(struct server *server)
{
    struct server_cluster *sc = server->cluster;
    if (sc == NULL)
        return;
    cluster_free(sc->cluster);
    for (unsigned i = 0; i < NODE_SHARDS_MAX; i++)
        machine_free(sc->machines[i]);
    orders_free(sc->taken);
    orders_free(mailbox_take(&sc->orders));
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
