/* The addresses of this node and of the others, the start and end of gossip, and the driver's
 * orders to it. cluster_peers_listen.c handles what arrives from other nodes. */
#include "run/cluster/cluster_peers.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/logger.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/status.h"
#include "host/known_peers.h"
#include "net/os.h"
#include "net/seeker.h"
#include "node/timing.h"
#include "run/cluster/cluster_peers_private.h"
#include "run/server_private.h"
#include "wire/version.h"

#define DEFAULT_PORT 7401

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
    const char *rest = p->server->settings->join;
    unsigned listed = 0;
    enum gossip_seed seed = name[0] != '\0' ? GOSSIP_SEED_KEPT : GOSSIP_SEED_MEMBER;
    for (struct slice entry; peer_list_next(&rest, &entry); listed++) {
        struct peer_address numbers;
        if (peer_address_parse(entry, &numbers) == 0 && peer_address_equal(&numbers, address))
            seed = GOSSIP_SEED_KEPT;
    }
    if (own == CLUSTER_OWN_CLIENTS && listed == 1)
        log_event(LOG_WARNING, "join_clients_port",
                  "address=%s text=this is the port of this node's clients: join takes that of "
                  "another node's peers or clients",
                  text);
    else if (own != CLUSTER_OWN_NOT)
        log_event(LOG_INFO, "own_address", "address=%s name=%s", text, name);
    else
        gossip_join(p->gossip, text, asked ? GOSSIP_SEED_AWAITED : seed);
    if (asked)
        tell_sought(p, name[0] != '\0' ? name : text, text);
}

/* Whether an entry of `join` is silent; `address` then has one that does not answer, or is empty.
 * A name needs all its addresses of one family: a node may listen on only IPv4 or only IPv6. */
static bool is_silent(struct cluster_peers *p, struct slice entry,
                      char address[PEER_ADDRESS_TEXT_BYTES])
{
    struct peer_address found[PEER_ADDRESSES_OF_NAME];
    unsigned count = seeker_known(p->seeker, entry, found), answering = 0, silent = 0;
    const struct peer_address *last[3] = {0}; /* the last silent one, by family */
    for (unsigned i = 0; i < count; i++) {
        char text[PEER_ADDRESS_TEXT_BYTES];
        unsigned family = found[i].at.ss_family == AF_INET6 ? 2 : 1;
        peer_address_format(&found[i], text);
        if (gossip_answers(p->gossip, text) ||
            cluster_peers_own(p, slice_str(text)) != CLUSTER_OWN_NOT) {
            answering |= family;
        } else {
            silent |= family;
            last[family] = &found[i];
        }
    }
    if ((answering & ~silent) != 0)
        return false;
    address[0] = '\0';
    if (count > 1) /* of the family that the nodes use, if that is known */
        peer_address_format(last[answering == 2 || silent == 2 ? 2 : 1], address);
    return true;
}

void cluster_peers_silent(struct cluster_peers *p, char text[CLUSTER_SILENT_BYTES])
{
    char address[PEER_ADDRESS_TEXT_BYTES];
    struct slice entry;
    for (const char *at = p->server->settings->join; peer_list_next(&at, &entry);) {
        if (!is_silent(p, entry, address))
            continue;
        snprintf(text, CLUSTER_SILENT_BYTES, "%s%s%.*s", address, address[0] != '\0' ? " of " : "",
                 (int)entry.len, (const char *)entry.data);
        return;
    }
}

/* Those that are numbers; a name may be known later than we start. */
static int join_check(const struct cluster_peers *p, char error[CONFIG_ERROR_BYTES])
{
    const struct settings *s = p->server->settings;
    struct peer_address address;
    struct slice text;
    unsigned others = 0;
    for (const char *at = s->join; peer_list_next(&at, &text);) {
        if (peer_address_valid(text) < 0) {
            snprintf(error, CONFIG_ERROR_BYTES,
                     "join: '%.*s' is not an address: it should be host:port, as 10.0.0.3:7401",
                     (int)text.len, (const char *)text.data);
            return ST_SETTING;
        }
        others += peer_address_parse(text, &address) < 0 || !peers_at(p->peers, &address);
    }
    if (s->join[0] == '\0' || others > 0 || s->expect == 1)
        return 0;
    snprintf(error, CONFIG_ERROR_BYTES,
             "join names only this node's own address (%s): name another node's", s->join);
    return ST_SETTING;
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
    for (const char *at = server->settings->join; peer_list_next(&at, &text);)
        take_seed(&seed, text);
    if (!seed.found && server->dir.anew == 0)
        known_peers_read(server->dir.disk, take_known, &seed);
    *ret_address = seed.address;
    return seed.found;
}

/* advertise-host replaces it before it is told to anybody (run/cluster/server_advertise.h). */
static void host_choose(struct cluster_peers *p)
{
    struct peer_address own, seed;
    peers_first_address(p->peers, &own);
    int st = 0;
    if (peer_address_wildcard(&own) &&
        (!first_seed(p->server, &seed) || peer_address_own(&seed, &own) < 0))
        st = peer_address_own(NULL, &own);
    if (st < 0)
        CHECK(peer_address_parse(slice_str("127.0.0.1:1"), &own) == 0);
    if (st < 0 && p->server->settings->advertise_host[0] == '\0')
        log_event(LOG_WARNING, "own_address_unknown",
                  "text=%s, so the node advertises 127.0.0.1, which other machines can't reach: "
                  "set advertise-host",
                  st == ST_NOTFOUND ? "this machine has no IPv4 address but loopback"
                                    : "this machine's addresses can't be listed (under systemd, "
                                      "RestrictAddressFamilies needs AF_NETLINK)");
    peer_address_host(&own, p->host);
}

static void own_address(const struct cluster_peers *p, char out[PEER_ADDRESS_TEXT_BYTES])
{
    snprintf(out, PEER_ADDRESS_TEXT_BYTES, strchr(p->host, ':') != NULL ? "[%.46s]:%u" : "%.46s:%u",
             p->host, peers_port(p->peers));
}

/* --- open --- */

int cluster_peers_open(struct server *server, struct cluster_peers **ret_peers,
                       char error[CONFIG_ERROR_BYTES])
{
    struct cluster_peers *p = mem_zalloc(sizeof(*p));
    p->server = server;
    p->home = node_shard_index(server->shared.node, (uint16_t)server->shared.node->partitions);
    p->removed = map64_create(os_random());
    p->seeker = seeker_create(
        &(struct seeker_options){.default_port = DEFAULT_PORT, .found = on_found, .ctx = p});
    int st = cluster_peers_listen(p, error);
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
    for (const char *at = p->server->settings->join; peer_list_next(&at, &text);)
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
    return peer_list_is_own(p->server, &address) ? CLUSTER_OWN_CLIENTS : CLUSTER_OWN_NOT;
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

void cluster_peers_invite(struct cluster_peers *p)
{
    gossip_set_inviting(p->gossip, true);
}

/* Whether `join` invites: the cluster still waits for a founder, or has never had another member
 * than this node. After found-anew, `join` has the addresses of the lost members. */
static bool is_inviting(const struct cluster_view *view, const struct ring_map *map)
{
    unsigned count;
    const struct ring_member *members = ring_map_members(map, &count);
    bool anew = cluster_state_id(view->state) != view->cluster ||
                (cluster_state_features(view->state) >> WIRE_FEATURE_ANEW & 1) != 0;
    bool only = count == 1 && members[0].id == view->self;
    bool unplaced = ring_map_layers(map) > 0 && ring_map_row(map, 0, 0)->epoch == 0;
    return (only || unplaced) && ring_map_removed_count(map) == 0 && !anew;
}

void cluster_peers_view(struct cluster_peers *p, const struct cluster_view *view)
{
    const struct ring_map *map = view->state != NULL ? cluster_state_map(view->state) : NULL;
    if (map == NULL)
        return;
    gossip_set_inviting(p->gossip, is_inviting(view, map));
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
