/* Opens the port for other nodes, and handles what its thread reports. Frames go to their shards.
 * Gossip and the reasons for refused connections go to the driver, as tasks for the home shard. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "host/log_file.h"
#include "net/os.h"
#include "net/peer_mac.h"
#include "run/cluster/cluster_peers_private.h"
#include "run/server_private.h"
#include "run/server_tls.h"

#define VERSION_EVERY_US 1000000 /* rate limit for reporting version mismatches to the driver */
#define COPIED_US        60000000
#define COPIED_SURE_US   8000000

/* --- from the peers' thread --- */

static bool on_frame(void *ctx, unsigned shard, struct peers_frame *frame)
{
    struct cluster_peers *p = ctx;
    return shard_thread_frame(p->server->shared.threads[shard], frame);
}

static struct busy_look on_busy_look(void *ctx)
{
    struct cluster_peers *p = ctx;
    const struct shard_thread_shared *shared = &p->server->shared;
    struct busy_sample samples[NODE_SHARDS_MAX] = {{0}};
    if (node_loading(shared->node) || !server_clustered(p->server))
        return (struct busy_look){0};
    uint64_t now_us = os_mono_us();
    for (unsigned i = 0; i < shared->count; i++)
        samples[i] = shard_thread_sample(shared->threads[i], now_us);
    return busy_look(shared->node, samples, now_us);
}

static int on_busy_heard(void *ctx, uint64_t node, struct slice signal)
{
    const struct cluster_peers *p = ctx;
    return busy_heard(p->server->shared.node, node, signal, os_mono_us());
}

static void on_busy_unread(void *ctx, uint64_t node)
{
    const struct cluster_peers *p = ctx;
    busy_unread(p->server->shared.node, node, os_mono_us());
}

static void on_datagram(void *ctx, const struct peer_address *from, struct slice bytes)
{
    gossip_datagram(((struct cluster_peers *)ctx)->gossip, from, bytes);
}

static void on_stream(void *ctx, uint64_t link, const struct peer_address *from, struct slice bytes)
{
    gossip_stream(((struct cluster_peers *)ctx)->gossip, link, from, bytes);
}

static void on_link(void *ctx, uint64_t node, bool up)
{
    if (up)
        gossip_linked(((struct cluster_peers *)ctx)->gossip, node);
}

struct picture_task {
    struct env_task task;
    struct cluster_peers *peers;
    struct shard_thread *home;
    struct gossip_picture *picture;
    char silent[CLUSTER_SILENT_BYTES];
};

static void run_picture(struct env_task *task, struct shard *s)
{
    struct picture_task *p = container_of(task, struct picture_task, task);
    const struct gossip_picture *picture = p->picture;
    atomic_store(&p->peers->picture_waits, false);
    if (p->home->live) {
        cluster_set_silent(p->home->groups.cluster, p->silent);
        cluster_gossip(p->home->groups.cluster, picture->all, picture->count, picture->clock_ok);
    }
    free(p->picture);
    free(p);
}

/* Queues at most one gossip snapshot. Dropping one is harmless: the next comes within a second. */
static void on_picture(void *ctx, struct gossip_picture *picture)
{
    struct cluster_peers *p = ctx;
    for (unsigned i = 0; i < picture->count; i++)
        if (picture->all[i].meta.len > 0) /* empty until the node's metadata arrives */
            peers_takes_tls(p->peers, picture->all[i].peer.node,
                            cluster_meta_takes_tls(picture->all[i].meta));
    if (atomic_exchange(&p->picture_waits, true)) {
        free(picture);
        return;
    }
    struct picture_task *task = mem_zalloc(sizeof(*task));
    *task = (struct picture_task){
        {.run = run_picture}, p, p->server->shared.threads[p->home], picture, ""};
    if (gossip_inviting(p->gossip))
        cluster_peers_silent(p, task->silent);
    shard_thread_post(task->home, &task->task);
}

struct node_task {
    struct env_task task;
    struct shard_thread *home;
    uint64_t from, epoch;
};

static void post(struct cluster_peers *p, void (*run)(struct env_task *, struct shard *),
                 uint64_t from, uint64_t epoch)
{
    struct node_task *n = mem_zalloc(sizeof(*n));
    *n = (struct node_task){{.run = run}, p->server->shared.threads[p->home], from, epoch};
    shard_thread_post(n->home, &n->task);
}

static void run_epoch(struct env_task *task, struct shard *s)
{
    struct node_task *n = container_of(task, struct node_task, task);
    if (n->home->live)
        cluster_heard_epoch(n->home->groups.cluster, n->from, n->epoch);
    free(n);
}

static void on_epoch(void *ctx, uint64_t from, uint64_t epoch)
{
    post(ctx, run_epoch, from, epoch);
}

static void run_version(struct env_task *task, struct shard *s)
{
    struct node_task *n = container_of(task, struct node_task, task);
    if (n->home->live)
        cluster_version_refused(n->home->groups.cluster);
    free(n);
}

static void run_removed(struct env_task *task, struct shard *s)
{
    struct node_task *n = container_of(task, struct node_task, task);
    if (n->home->live)
        cluster_removed_by(n->home->groups.cluster, n->from);
    free(n);
}

static void on_removed(void *ctx, uint64_t by)
{
    post(ctx, run_removed, by, 0);
}

/* --- refused connections --- */

static const char *apart_secret =
    "a node that was dialed has another cluster-secret: it must be the "
    "same on all nodes, set it right and start again";
static const char *apart_account =
    "a node that was dialed runs under another account, or the kernel does not name its account: "
    "give all nodes the same cluster-secret";
static const char *apart_cluster =
    "a peer belongs to another cluster: clusters can't be merged; the nodes of one have to empty "
    "their data directories before they JOIN the other. Export their keys first";
static const char *apart_copy =
    "two running nodes have the same node id: one data directory is a copy "
    "of the other, stop that node";
static const char *apart_tls =
    "the other nodes require TLS: set peer-tls here as there, and restart this node";
struct apart_task {
    struct env_task task;
    struct shard_thread *home;
    const char *text; /* NULL: the peer is a removed node */
    char address[PEER_ADDRESS_TEXT_BYTES];
};

static void run_apart(struct env_task *task, struct shard *s)
{
    struct apart_task *t = container_of(task, struct apart_task, task);
    if (t->home->live && t->text != NULL)
        cluster_kept_apart(t->home->groups.cluster, t->text, slice_str(t->address));
    else if (t->home->live)
        cluster_met_removed(t->home->groups.cluster, slice_str(t->address));
    free(t);
}

static void kept_apart(struct cluster_peers *p, const char *text, struct slice address)
{
    struct apart_task *t = mem_zalloc(sizeof(*t));
    *t = (struct apart_task){{.run = run_apart}, p->server->shared.threads[p->home], text, ""};
    snprintf(t->address, sizeof(t->address), "%.*s", (int)address.len, (const char *)address.data);
    shard_thread_post(t->home, &t->task);
}

/* A wrong secret or cluster counts only on links that this node dialed. Inbound connections are
 * untrusted, and can come at any rate. */
static void on_link_refused(void *ctx, uint64_t node, const struct peer_address *address,
                            enum handshake_refusal why, bool by_peer, bool dialed)
{
    struct cluster_peers *p = ctx;
    uint64_t now_us = os_mono_us();
    if (why == HANDSHAKE_REFUSED_VERSION && now_us >= p->version_us + VERSION_EVERY_US) {
        p->version_us = now_us;
        post(p, run_version, node, 0);
    }
    char text[PEER_ADDRESS_TEXT_BYTES];
    peer_address_format(address, text);
    if (dialed && why == HANDSHAKE_REFUSED_SECRET)
        kept_apart(p, apart_secret, slice_str(text));
    else if (dialed && why == HANDSHAKE_REFUSED_ACCOUNT)
        kept_apart(p, apart_account, slice_str(text));
    else if (dialed && why == HANDSHAKE_REFUSED_CLUSTER)
        kept_apart(p, apart_cluster, slice_str(text));
}

static void on_wants_tls(void *ctx, const struct peer_address *address)
{
    char text[PEER_ADDRESS_TEXT_BYTES];
    peer_address_format(address, text);
    kept_apart(ctx, apart_tls, slice_str(text));
}

static void on_member_refused(void *ctx, enum member_refusal why, struct slice address)
{
    const char *text = why == MEMBER_REFUSED_CLUSTER     ? apart_cluster
                       : why == MEMBER_REFUSED_DUPLICATE ? apart_copy
                                                         : NULL;
    if (text != NULL || why == MEMBER_REFUSED_REMOVED)
        kept_apart(ctx, text, address);
}

/* Exits if another process runs with this node's id. A process on a crashed machine looks alive for
 * a few seconds, so a third node's report must persist for COPIED_SURE_US. Reports count only
 * shortly after the start, so that they can't stop an established node. */
static void on_copied(void *ctx, bool there, const struct peer_address *address)
{
    struct cluster_peers *p = ctx;
    char text[PEER_ADDRESS_TEXT_BYTES];
    uint64_t now_us = os_mono_us();
    if (p->copied || now_us > p->begun_us + COPIED_US)
        return;
    p->copied_us = p->copied_us == 0 ? now_us : p->copied_us;
    if (!there && now_us < p->copied_us + COPIED_SURE_US)
        return;
    p->copied = true;
    peer_address_format(address, text);
    log_event(LOG_ERROR, "node_runs_already",
              "node=%016" PRIx64 " %s=%s text=this node runs already: was the data directory "
              "copied? Only one of the two may run: this one ends",
              p->server->dir.identity.node_id, there ? "address" : "says", text);
    server_give_up(p->server, EXIT_UNFIT);
}

static struct tls_context *on_tls(void *ctx)
{
    return server_tls_context(((struct cluster_peers *)ctx)->server->shared.tls, TLS_FOR_NODES);
}

static const char *on_name(void *ctx, uint64_t node, char to[CLUSTER_NAME_BYTES_MAX + 1])
{
    return gossip_name(((struct cluster_peers *)ctx)->gossip, node, to);
}

static void on_left(void *ctx)
{
    atomic_store(&((struct cluster_peers *)ctx)->left, true);
}

static uint64_t on_clock_ms(void *ctx)
{
    return node_clock_ms(((struct cluster_peers *)ctx)->server->shared.node);
}

/* Sets the hung-disk flag here, since the thread that encodes the metadata may be blocked on the
 * disk. */
static void on_meta(void *ctx, uint8_t *bytes, size_t len)
{
    const struct server *server = ((struct cluster_peers *)ctx)->server;
    cluster_meta_set_hung(bytes, len, node_disk_failed(server->shared.node));
}

/* --- the port --- */

/* Tries the port of the last start, then the default for a second server, then any. A member with
 * no configured port keeps its peer port, which a firewall may rely on. */
static int start_on_free_port(struct cluster_peers *p, struct peers_options *options,
                              char error[CONFIG_ERROR_BYTES])
{
    struct server *server = p->server;
    struct settings *s = server->settings;
    unsigned saved = defaults_load(server->dir.pinned, DEFAULTS_PEER_PORT);
    unsigned second = defaults_peer_port(server->listeners.port);
    unsigned usual = server->defaults.is_second ? second : options->port;
    const unsigned ports[] = {saved != 0 ? saved : usual, second, 0};
    bool stays = options->self.cluster != 0 && s->source[CONFIG_INDEX_port] == FROM_DEFAULT;
    int st = ST_EXISTS;
    for (size_t i = 0; st == ST_EXISTS && i < (stays ? 1 : ARRAY_SIZE(ports)); i++) {
        options->port = ports[i];
        st = peers_start(options, &p->peers, error);
    }
    if (st < 0 || peers_port(p->peers) == s->peer_port)
        return st;
    log_file_tell("Port %d is left to another server, so this one listens for other nodes on port "
                  "%u. To choose a port: --peer-port",
                  (int)s->peer_port, peers_port(p->peers));
    s->peer_port = peers_port(p->peers); /* what CONFIG GET shows */
    return defaults_save(&server->dir, DEFAULTS_PEER_PORT, peers_port(p->peers), error);
}

int cluster_peers_listen(struct cluster_peers *p, char error[CONFIG_ERROR_BYTES])
{
    struct server *server = p->server;
    BUFFER_AUTO struct buffer secret = {0};
    struct peers_options options;
    uint64_t boot = 0;
    int st = peers_options_from(server->settings, &secret, &options, error);
    if (st == 0 && (st = datadir_boot(&server->dir, &boot)) < 0)
        snprintf(error, CONFIG_ERROR_BYTES, "can't write to data directory %s: %s",
                 server->dir.path, status_text(st));
    if (st < 0)
        return st;
    server->shared.node->cluster_seed = peer_mac_seed(options.secret);
    options.self = (struct handshake_id){.version = wire_versions.own,
                                         .cluster = datadir_cluster(&server->dir),
                                         .node = server->dir.identity.node_id,
                                         .boot = boot,
                                         .process = os_random()};
    options.shards = server->shared.count;
    /* Shards drop frames while they load. Other nodes may still consider this one a leader. With a
     * link they would send it writes, and never learn that those were not executed. */
    options.accept_later = true;
    options.handlers = (struct peers_handlers){.frame = on_frame,
                                               .datagram = on_datagram,
                                               .stream = on_stream,
                                               .link = on_link,
                                               .refused = on_link_refused,
                                               .copied = on_copied,
                                               .wants_tls = on_wants_tls,
                                               .busy_look = on_busy_look,
                                               .busy_unread = on_busy_unread,
                                               .busy_heard = on_busy_heard,
                                               .tls_context = on_tls,
                                               .name = on_name};
    options.ctx = p;
    struct gossip_options gossip = {
        .cluster = options.self.cluster,
        .node = options.self.node,
        .boot = boot,
        .process = options.self.process,
        .zone = server->settings->zone,
        .skew_ms_max = (uint32_t)server->settings->max_clock_skew,
        .clock_kept = __atomic_load_n(&server->shared.node->clock_kept, __ATOMIC_RELAXED),
        .handlers = {on_picture, on_epoch, on_left, on_removed, on_clock_ms, on_member_refused,
                     on_meta},
        .ctx = p,
    };
    p->gossip = gossip_create(&gossip);
    st = server->settings->source[CONFIG_INDEX_peer_port] == FROM_DEFAULT
             ? start_on_free_port(p, &options, error)
             : peers_start(&options, &p->peers, error);
    if (secret.data != NULL)
        explicit_bzero(secret.data, secret.len);
    return st;
}
