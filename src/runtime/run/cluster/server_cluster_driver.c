/* Creates the cluster's driver (cluster/driver/cluster.h) from the settings, and implements its
 * hooks. The hooks run on the home shard's thread, and leave what blocks to server_cluster_tick().
 */
#include <arpa/inet.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "cluster/status/cluster_tolerance.h"
#include "host/known_peers.h"
#include "net/peer_address.h"
#include "ring/tokens.h"
#include "run/cluster/cluster_peers.h"
#include "run/cluster/server_cluster_private.h"
#include "run/cluster/server_views.h"

#define SIZES_US 5000000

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
    for (unsigned i = 0; sc->peers != NULL && i < count; i++)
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

/* Logs changes in the number of members. */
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
    /* Skip this notice if the cluster is only growing through two members. */
    if (count == 2 && self && (sc->told_members > 2 || view->peer_count == 2))
        log_event(LOG_NOTICE, "two_nodes",
                  "text=%s, but only if torc status advises it: the copy takes time",
                  CLUSTER_TWO_NODES_TEXT);
    sc->told_members = count;
}

/* Saves only members' addresses: a node that is merely known by gossip may never join. */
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

/* Whether the client port is bound only to loopback addresses, including 127.0.0.1. Checking one
 * thread is enough, since each listens on all addresses. */
static bool clients_here(const struct shard_thread *t)
{
    bool usual = false;
    for (unsigned i = 0; i < t->tcp_listener_count; i++) {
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

int server_cluster_driver_open(struct server_cluster *sc, char error[CONFIG_ERROR_BYTES])
{
    struct server *server = sc->server;
    const struct settings *s = server->settings;
    struct cluster_options options = {
        .shard = server_cluster_home(sc)->shard,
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
        .etcd_port = (uint16_t)grpc_conns_port(server->shared.threads[0]->grpc),
        .token_key = grpc_conns_token_key(server->shared.threads[0]->grpc),
        .clients_here = clients_here(server_cluster_home(sc)),
        .peer_port = sc->peers != NULL ? (uint16_t)cluster_peers_port(sc->peers) : 0,
        .weight = (uint16_t)(s->virtual_nodes != 0 ? token_weight((unsigned)s->virtual_nodes)
                                                   : (unsigned)s->weight),
        .version_min = wire_versions.oldest,
        .version_max = wire_versions.own,
        .features = wire_versions.features |
                    (s->peer_tls != TLS_OFF ? UINT64_C(1) << WIRE_FEATURE_TLS : 0) |
                    (settings_one_redis(s) ? UINT64_C(1) << WIRE_FEATURE_ONE_REDIS : 0),
        .expect = server->peer_list.expect,
        .list_hash = server->peer_list.hash,
        .founding = sc->founding,
        .may_be_copy = s->accept_moved_data,
        .join = s->join[0] != '\0',
        .join_at = s->join,
        .sizes_us = SIZES_US,
        .probes = true,
        .anew = server->dir.anew,
        .anew_node = server->dir.anew_node,
        .promise = sc->promise,
    };
    grpc_conns_host(server->shared.threads[0]->grpc, options.host, options.etcd_host);
    int st = cluster_create(&options, &sc->cluster);
    if (st < 0) {
        snprintf(error, CONFIG_ERROR_BYTES, "can't take part in a cluster: %s", status_text(st));
        return st;
    }
    server->shared.node->cluster = sc->cluster;
    return 0;
}
