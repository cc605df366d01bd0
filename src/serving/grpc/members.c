/* Node and cluster information in responses: the header, MemberList and Status. */
#include <stdlib.h>

#include "base/mem.h"
#include "call/db_number.h"
#include "cluster/status/cluster_health.h"
#include "cluster/view/cluster_look.h"
#include "grpc/private.h"

#define TERM      1 /* no client depends on it, and a revision is not tied to a term */
#define ID_DIGITS 16

static const struct cluster_view *view_of(const struct grpc_port *port)
{
    const struct cluster_view *view = port->front->shard->view;
    return cluster_view_clustered(view) && cluster_state_map(view->state) != NULL ? view : NULL;
}

static uint64_t own_id(const struct grpc_port *port)
{
    const struct cluster_view *view = port->front->shard->view;
    const char *id = port->front->node->id;
    size_t len = strlen(id);
    return view != NULL ? view->self
                        : strtoull(id + (len > ID_DIGITS ? len - ID_DIGITS : 0), NULL, 16);
}

void grpc_put_header(const struct grpc_port *port, struct buffer *out, int64_t revision)
{
    const struct cluster_view *view = view_of(port);
    uint64_t self = own_id(port);
    size_t begun = proto_begin(out, 1);
    proto_put_number(out, 1, (int64_t)(view != NULL ? view->cluster : self));
    proto_put_number(out, 2, (int64_t)self);
    proto_put_number(out, 3, revision);
    proto_put_number(out, 4, TERM);
    proto_end(out, begun);
}

/* All nodes have the same TLS settings, so the URL uses this connection's scheme. An empty `host`
 * and a `port` of 0 stand for those that the client has connected to. */
static void put_member(const struct grpc_client *client, struct buffer *out, uint64_t id,
                       const char *name, const char *host, unsigned port)
{
    size_t member = proto_begin(out, 2);
    proto_put_number(out, 1, (int64_t)id);
    proto_put_bytes(out, 2, slice_str(name));
    size_t url = proto_begin(out, 4);
    const char *local_port = strrchr(client->local, ':');
    buffer_append_str(out, client->tls ? "https://" : "http://");
    if (host[0] == '\0')
        buffer_append(out, client->local, (size_t)(local_port - client->local));
    else
        buffer_printf(out, strchr(host, ':') != NULL ? "[%s]" : "%s", host);
    if (port == 0)
        buffer_append_str(out, local_port);
    else
        buffer_printf(out, ":%u", port);
    proto_end(out, url);
    proto_end(out, member);
}

static bool is_loopback(const char *host)
{
    return strncmp(host, "127.", 4) == 0 || strcmp(host, "::1") == 0;
}

/* Returns the host at which this client reaches the member's port, or NULL if there is none. */
static const char *host_for(const struct grpc_client *client, const struct cluster_view *view,
                            const struct ring_member *m, const char *bound)
{
    const struct ring_member *self = cluster_look_self(view);
    const char *name = cluster_hostname(&view->hostnames, m->id);
    bool same_machine = is_loopback(m->host) || (self != NULL && strcmp(m->host, self->host) == 0);
    if (is_loopback(bound) && !(same_machine && client->peer_local))
        return NULL;
    if (grpc_settings(client->port)->advertise_endpoint == ENDPOINT_HOSTNAME && name[0] != '\0' &&
        (bound[0] == '\0' || strcmp(bound, m->host) == 0))
        return name;
    if (bound[0] != '\0')
        return bound;
    if (client->peer_local)
        return cluster_look_host(view, m);
    return is_loopback(m->host) ? "" : m->host;
}

void grpc_put_members(const struct grpc_client *client, struct buffer *out)
{
    const struct cluster_view *view = view_of(client->port);
    const struct settings *settings = grpc_settings(client->port);
    unsigned count;
    if (view == NULL) {
        put_member(client, out, own_id(client->port),
                   settings->node_id[0] != '\0' ? settings->node_id : "torc", "", 0);
        return;
    }
    MEM_AUTO const struct ring_member **members = cluster_look_sorted(view->state, &count);
    for (unsigned i = 0; i < count; i++) {
        const struct ring_member *m = members[i];
        const struct cluster_peer *peer = cluster_view_peer(view, m->id);
        if (peer == NULL || peer->etcd_port == 0)
            continue;
        const char *host = host_for(client, view, m, peer->etcd_host);
        if (host != NULL)
            put_member(client, out, m->id, cluster_look_name(view, m->id), host, peer->etcd_port);
    }
}

uint64_t grpc_store_leader(const struct grpc_port *port)
{
    const struct front *f = port->front;
    const struct cluster_facts facts = {.view = view_of(port), .node = f->node};
    int db = db_by_name(f->shard, slice_str(grpc_settings(port)->etcd_keyspace));
    if (facts.view == NULL || db < 0)
        return own_id(port);
    uint16_t place = front_key(f, (unsigned)db, slice_str(ETCD_STORE_KEY)).partition;
    if (__atomic_load_n(&f->node->parts[place].leaderless_us, __ATOMIC_RELAXED) != 0)
        return 0; /* cluster_leader() would fall back on the last known one */
    return cluster_leader(&facts, place, node_shard_index(f->node, place) == f->shard->id);
}

void grpc_put_status(const struct grpc_port *port, struct buffer *out, int64_t revision)
{
    uint64_t leader = grpc_store_leader(port);
    proto_put_bytes(out, 2, slice_str(ETCD_VERSION));
    proto_put_number(out, 4, (int64_t)leader);
    proto_put_number(out, 5, revision);
    proto_put_number(out, 6, TERM);
    proto_put_number(out, 7, revision);
    if (leader == 0)
        proto_put_bytes(out, 8, slice_str(NO_LEADER_TEXT));
}
