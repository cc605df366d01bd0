#include "run/cluster_peers.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/check.h"
#include "base/logger.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/status.h"
#include "host/known_peers.h"
#include "net/os.h"
#include "net/seeker.h"
#include "node/timing.h"
#include "run/server_private.h"
#include "run/server_tls.h"

#define HOST_BYTES       256
#define DEFAULT_PORT     7401
#define JOIN_SPACE       ", \t"

#define VERSION_EVERY_US 1000000 /* a refusal for a version is handed on */
#define COPIED_US        60000000
#define COPIED_SURE_US   8000000

struct cluster_peers {
    struct server *server;
    struct peers *peers;
    struct gossip *gossip;
    struct seeker *seeker;
    unsigned home;
    char host[HOST_BYTES];
    struct map64 *removed; /* told of, by the home shard's thread */
    atomic_bool left, picture_waits;
    uint64_t begun_us;
    uint64_t copied_us; /* first said to be a copy, 0: not */
    bool copied;
    uint64_t version_us; /* a refusal for a version was handed on last */
};

/* --- from the peers' thread --- */

static bool on_frame(void *ctx, unsigned shard, struct peers_frame *frame)
{
    struct cluster_peers *p = ctx;
    return shard_thread_frame(p->server->shared.threads[shard], frame);
}

static void on_datagram(void *ctx, const struct peer_address *from, struct slice bytes)
{
    gossip_datagram(((struct cluster_peers *)ctx)->gossip, from, bytes);
}

static void on_stream(void *ctx, uint64_t link, const struct peer_address *from, struct slice bytes)
{
    gossip_stream(((struct cluster_peers *)ctx)->gossip, link, from, bytes);
}

struct picture_task {
    struct env_task task;
    struct cluster_peers *peers;
    struct shard_thread *home;
    struct gossip_picture *picture;
};

static void run_picture(struct env_task *task, struct shard *s)
{
    struct picture_task *p = container_of(task, struct picture_task, task);
    const struct gossip_picture *picture = p->picture;
    atomic_store(&p->peers->picture_waits, false);
    if (p->home->live)
        cluster_gossip(p->home->groups.cluster, picture->all, picture->count, picture->clock_ok);
    free(p->picture);
    free(p);
}

/* One at a time: another comes within a second. */
static void on_picture(void *ctx, struct gossip_picture *picture)
{
    struct cluster_peers *p = ctx;
    for (unsigned i = 0; i < picture->count; i++)
        if (picture->all[i].meta.len > 0) /* else nothing is known yet */
            peers_takes_tls(p->peers, picture->all[i].peer.node,
                            cluster_meta_takes_tls(picture->all[i].meta));
    if (atomic_exchange(&p->picture_waits, true)) {
        free(picture);
        return;
    }
    struct picture_task *task = mem_zalloc(sizeof(*task));
    *task =
        (struct picture_task){{.run = run_picture}, p, p->server->shared.threads[p->home], picture};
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

/* --- what keeps other nodes from this one --- */

static const char *apart_secret =
    "a node that was dialed has another cluster-secret: it must be the "
    "same on all nodes, set it right and start again";
static const char *apart_cluster =
    "a peer belongs to another cluster: clusters can't be merged; the nodes of one have to empty "
    "their data directories before they JOIN the other";
static const char *apart_copy =
    "two running nodes have the same node id: one data directory is a copy "
    "of the other, stop that node";
static const char *apart_tls =
    "the other nodes require TLS: set peer-tls here as there, and restart this node";
struct apart_task {
    struct env_task task;
    struct shard_thread *home;
    const char *text; /* NULL: a node that was removed was met */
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

/* Strangers may come as often as they like, and are not believed: only whom this node dialed. */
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

/* That of a machine that died is taken to run for some seconds: so what another node says counts
 * when it says so for longer. Only soon after the start: later nobody ends us by such words. */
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

/* Whoever encodes it may be waiting for that very disk. */
static void on_meta(void *ctx, uint8_t *bytes, size_t len)
{
    const struct server *server = ((struct cluster_peers *)ctx)->server;
    cluster_meta_set_hung(bytes, len, node_disk_failed(server->shared.node));
}

/* --- addresses --- */

struct sought_task {
    struct env_task task;
    struct shard_thread *home;
    char address[PEER_ADDRESS_TEXT_BYTES];
    char asked[];
};

static void run_sought(struct env_task *task, struct shard *s)
{
    struct sought_task *t = container_of(task, struct sought_task, task);
    if (t->home->live)
        cluster_sought(t->home->groups.cluster, slice_str(t->asked), slice_str(t->address));
    free(t);
}

static void tell_sought(struct cluster_peers *p, const char *asked, const char *address)
{
    struct sought_task *t = mem_zalloc(sizeof(*t) + strlen(asked) + 1);
    t->task.run = run_sought;
    t->home = p->server->shared.threads[p->home];
    snprintf(t->address, sizeof(t->address), "%s", address);
    strcpy(t->asked, asked);
    shard_thread_post(t->home, &t->task);
}

static void on_found(void *ctx, const char *name, const struct peer_address *address, bool asked)
{
    struct cluster_peers *p = ctx;
    char text[PEER_ADDRESS_TEXT_BYTES];
    peer_address_format(address, text);
    peer_address_learn_link(address);
    enum cluster_own own = cluster_peers_own(p, slice_str(text));
    if (own == CLUSTER_OWN_CLIENTS)
        log_event(LOG_WARNING, "join_clients_port",
                  "address=%s text=this is the port of this node's clients: join takes that of "
                  "another node's peers",
                  text);
    else if (own == CLUSTER_OWN_PEERS)
        log_event(LOG_INFO, "own_address", "address=%s name=%s", text, name);
    else
        gossip_join(p->gossip, text, asked ? GOSSIP_SEED_AWAITED : GOSSIP_SEED_KEPT);
    if (asked)
        tell_sought(p, name[0] != '\0' ? name : text, text);
}

/* The next address of a list. */
static bool address_next(const char **at, struct slice *ret_address)
{
    *at += strspn(*at, JOIN_SPACE);
    *ret_address = slice_make(*at, strcspn(*at, JOIN_SPACE));
    *at += ret_address->len;
    return ret_address->len > 0;
}

/* Those that are numbers; a name may be known later than we start. */
static int join_check(const struct cluster_peers *p, char error[CONFIG_ERROR_BYTES])
{
    const struct settings *s = p->server->settings;
    struct peer_address address;
    struct slice text;
    unsigned others = 0;
    for (const char *at = s->join; address_next(&at, &text);) {
        if (peer_address_valid(text) < 0) {
            snprintf(error, CONFIG_ERROR_BYTES,
                     "join: '%.*s' is not an address: it should be host:port, as 10.0.0.3:7401",
                     (int)text.len, (const char *)text.data);
            return ST_INVALID;
        }
        others += peer_address_parse(text, &address) < 0 || !peers_at(p->peers, &address);
    }
    if (s->join[0] == '\0' || others > 0 || s->expect == 1)
        return 0;
    snprintf(error, CONFIG_ERROR_BYTES,
             "join names only this node's own address (%s): name another node's", s->join);
    return ST_INVALID;
}

struct seed {
    struct peer_address address;
    bool found;
};

static void take_seed(struct seed *seed, struct slice text)
{
    if (!seed->found)
        seed->found = peer_address_parse(text, &seed->address) == 0;
}

static void take_known(void *ctx, const struct known_peer *peer)
{
    take_seed(ctx, peer->address);
}

/* Another node that is given as numbers, or known from last time: the way to it shows our own
 * address. */
static bool first_seed(const struct server *server, struct peer_address *ret_address)
{
    struct seed seed = {0};
    struct slice text;
    for (const char *at = server->settings->join; address_next(&at, &text);)
        take_seed(&seed, text);
    if (!seed.found && server->dir.anew == 0)
        known_peers_read(server->dir.disk, take_known, &seed);
    *ret_address = seed.address;
    return seed.found;
}

/* advertise-host replaces it before it is told to anybody (run/server_advertise.h). */
static void host_choose(struct cluster_peers *p)
{
    struct peer_address own, seed;
    peers_first_address(p->peers, &own);
    if (peer_address_wildcard(&own) &&
        (!first_seed(p->server, &seed) || peer_address_own(&seed, &own) < 0) &&
        peer_address_own(NULL, &own) < 0)
        CHECK(peer_address_parse(slice_str("127.0.0.1:1"), &own) == 0);
    peer_address_host(&own, p->host);
}

static void own_address(const struct cluster_peers *p, char out[PEER_ADDRESS_TEXT_BYTES])
{
    snprintf(out, PEER_ADDRESS_TEXT_BYTES, strchr(p->host, ':') != NULL ? "[%.46s]:%u" : "%.46s:%u",
             p->host, peers_port(p->peers));
}

/* --- open --- */

/* Nothing says that this node has others. */
static bool needless(const struct server *server)
{
    const struct settings *s = server->settings;
    return s->source[CONFIG_INDEX_peer_port] == FROM_DEFAULT && s->join[0] == '\0' &&
           s->expect == 0 && datadir_cluster(&server->dir) == 0;
}

static int listen_to(struct cluster_peers *p, char error[CONFIG_ERROR_BYTES])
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
    options.self = (struct handshake_id){.version = wire_versions.own,
                                         .cluster = datadir_cluster(&server->dir),
                                         .node = server->dir.identity.node_id,
                                         .boot = boot,
                                         .process = os_random()};
    options.shards = server->shared.count;
    /* Shards drop frames while they load. Other nodes may still take this one for a leader: with a
     * link they would send it writes, and never learn that those were not carried out. */
    options.accept_later = true;
    options.handlers = (struct peers_handlers){.frame = on_frame,
                                               .datagram = on_datagram,
                                               .stream = on_stream,
                                               .refused = on_link_refused,
                                               .copied = on_copied,
                                               .wants_tls = on_wants_tls,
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
    st = peers_start(&options, &p->peers, error);
    if (secret.data != NULL)
        explicit_bzero(secret.data, secret.len);
    return st;
}

int cluster_peers_open(struct server *server, struct cluster_peers **ret_peers,
                       char error[CONFIG_ERROR_BYTES])
{
    struct cluster_peers *p = mem_zalloc(sizeof(*p));
    p->server = server;
    p->home = node_shard_index(server->shared.node, (uint16_t)server->shared.node->partitions);
    p->removed = map64_create(os_random());
    p->seeker = seeker_create(
        &(struct seeker_options){.default_port = DEFAULT_PORT, .found = on_found, .ctx = p});
    int st = listen_to(p, error);
    if (st == ST_EXISTS && needless(server)) {
        log_event(LOG_WARNING, "no_peers", "reason=%s text=%s", error,
                  "this node goes on without a port for others, and can't join any");
        cluster_peers_free(p);
        return 0;
    }
    server->shared.peers = p->peers;
    if (st == 0) {
        host_choose(p);
        st = join_check(p, error);
    }
    *ret_peers = p; /* on failure too: it is stopped and freed as ever */
    return st;
}

void cluster_peers_begin(struct cluster_peers *p)
{
    char address[PEER_ADDRESS_TEXT_BYTES];
    struct slice text;
    own_address(p, address);
    p->begun_us = os_mono_us();
    if (p->server->shared.count == 1)
        peers_host(p->peers, p->server->shared.threads[0]->loop);
    gossip_begin(p->gossip, p->peers, address);
    for (const char *at = p->server->settings->join; address_next(&at, &text);)
        cluster_peers_seek(p, text, false);
    log_event(LOG_NOTICE, "peers", "address=%s node=%016" PRIx64, address,
              p->server->dir.identity.node_id);
}

void cluster_peers_leave(struct cluster_peers *p)
{
    gossip_leave(p->gossip);
}

bool cluster_peers_left(const struct cluster_peers *p)
{
    return atomic_load(&p->left);
}

void cluster_peers_stop(struct cluster_peers *p)
{
    peers_stop(p->peers);
}

void cluster_peers_free(struct cluster_peers *p)
{
    if (p == NULL)
        return;
    seeker_free(p->seeker);
    peers_free(p->peers);
    gossip_free(p->gossip);
    map64_free(p->removed);
    free(p);
}

const char *cluster_peers_host(const struct cluster_peers *p)
{
    return p->host;
}

void cluster_peers_set_host(struct cluster_peers *p, const char *host)
{
    char address[PEER_ADDRESS_TEXT_BYTES];
    snprintf(p->host, sizeof(p->host), "%s", host);
    own_address(p, address);
    if (p->begun_us != 0)
        gossip_set_address(p->gossip, address);
}

unsigned cluster_peers_port(const struct cluster_peers *p)
{
    return peers_port(p->peers);
}

/* --- orders --- */

void cluster_peers_seek(struct cluster_peers *p, struct slice address, bool asked)
{
    int st = seeker_add(p->seeker, address, asked);
    if (st < 0)
        log_event(LOG_ERROR, "not_sought", "address=%.*s error=%s", (int)address.len,
                  (const char *)address.data, status_text(st));
}

void cluster_peers_give_up(struct cluster_peers *p, struct slice text)
{
    struct peer_address addresses[PEER_ADDRESSES_OF_NAME];
    char known[PEER_ADDRESS_TEXT_BYTES];
    unsigned count = seeker_drop(p->seeker, text, addresses);
    for (unsigned i = 0; i < count; i++) {
        peer_address_format(&addresses[i], known);
        gossip_give_up(p->gossip, known);
    }
}

void cluster_peers_part(struct cluster_peers *p)
{
    gossip_part(p->gossip);
}

enum cluster_own cluster_peers_own(const struct cluster_peers *p, struct slice text)
{
    struct peer_address address;
    if (peer_address_parse(text, &address) < 0)
        return CLUSTER_OWN_NOT;
    if (peers_at(p->peers, &address))
        return CLUSTER_OWN_PEERS;
    bool clients = peer_address_port(&address) == (unsigned)p->server->listeners.port;
    return clients && peer_address_here(&address) ? CLUSTER_OWN_CLIENTS : CLUSTER_OWN_NOT;
}

void cluster_peers_set(struct cluster_peers *p, uint64_t node, struct slice host, uint16_t port)
{
    char text[HOST_BYTES + 16], known[PEER_ADDRESS_TEXT_BYTES];
    struct peer_address address;
    bool is6 = memchr(host.data, ':', host.len) != NULL;
    snprintf(text, sizeof(text), is6 ? "[%.*s]:%u" : "%.*s:%u", (int)host.len,
             (const char *)host.data, port);
    if (peer_address_parse(slice_str(text), &address) < 0) {
        log_event(LOG_ERROR, "peer_not_set", "node=%016" PRIx64 " address=%s", node, text);
        return;
    }
    peer_address_format(&address, known);
    peers_set(p->peers, node, &address);
    gossip_join(p->gossip, known, GOSSIP_SEED_KNOWN); /* it may never become a member */
}

void cluster_peers_forget(struct cluster_peers *p, uint64_t node)
{
    peers_forget(p->peers, node);
}

void cluster_peers_set_meta(struct cluster_peers *p, struct slice meta)
{
    gossip_set_meta(p->gossip, meta);
}

void cluster_peers_set_cluster(struct cluster_peers *p, uint64_t cluster)
{
    peers_set_cluster(p->peers, cluster);
    gossip_set_cluster(p->gossip, cluster);
}

void cluster_peers_view(struct cluster_peers *p, const struct cluster_view *view)
{
    const struct ring_map *map = view->state != NULL ? cluster_state_map(view->state) : NULL;
    if (map == NULL)
        return;
    gossip_set_epoch(p->gossip, cluster_state_epoch(view->state));
    gossip_set_slack(p->gossip, timing_slack_us(view->election_ms));
    for (unsigned i = 0; i < view->peer_count; i++) {
        uint64_t node = view->peers[i].node;
        if (!ring_map_removed(map, node) || map64_get(p->removed, node) != NULL)
            continue;
        map64_put(p->removed, node, p);
        gossip_forget(p->gossip, node); /* its link stays until the driver says so */
    }
}

void cluster_peers_messages(struct cluster_peers *p, uint64_t *ret_sent, uint64_t *ret_received)
{
    struct gossip_counters g;
    struct peers_counters c;
    gossip_counters(p->gossip, &g);
    peers_counters(p->peers, &c);
    *ret_sent = c.frames_out + g.datagrams;
    *ret_received = c.frames_in + c.datagrams_in;
}

int64_t cluster_peers_clock_ahead_ms(struct cluster_peers *p)
{
    struct gossip_counters g;
    gossip_counters(p->gossip, &g);
    return g.clock_ahead_ms;
}

void cluster_peers_info(struct cluster_peers *p, struct buffer *out)
{
    typedef unsigned long long ull;
    struct gossip_counters g;
    struct peers_counters c;
    gossip_counters(p->gossip, &g);
    peers_counters(p->peers, &c);
    buffer_printf(out, "members_alive:%u\r\nmembers_suspect:%u\r\nmembers_dead:%u\r\n",
                  g.states[MEMBER_ALIVE], g.states[MEMBER_SUSPECT], g.states[MEMBER_DEAD]);
    buffer_printf(out, "members_left:%u\r\ngossip_health:%u\r\n", g.states[MEMBER_LEFT], g.health);
    buffer_printf(out, "gossip_probes_failed:%llu\r\ngossip_refutations:%llu\r\n",
                  (ull)g.probes_failed, (ull)g.refutations);
    buffer_printf(out, "gossip_datagrams_sent:%llu\r\ngossip_bytes_sent:%llu\r\n", (ull)g.datagrams,
                  (ull)(g.datagram_bytes + g.stream_bytes));
    for (unsigned i = 0; i < WIRE_REFUSALS; i++)
        if (g.refusals.counts[i] > 0)
            buffer_printf(out, "gossip_refused_%s:%llu\r\n",
                          wire_refusal_name((enum wire_refusal)i), (ull)g.refusals.counts[i]);
    buffer_printf(out, "clock_ok:%d\r\nclock_behind_ms:%lld\r\n", g.clock_ok,
                  (long long)g.clock_ahead_ms);
#define X(name, text) buffer_printf(out, "peers_" #name ":%llu\r\n", (ull)c.name);
    PEERS_COUNTER_TABLE(X)
#undef X
    buffer_printf(out, "peers_bytes_sent:%llu\r\npeers_bytes_received:%llu\r\n",
                  (ull)c.links.bytes_out, (ull)c.links.bytes_in);
}
