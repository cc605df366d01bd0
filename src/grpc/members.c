/* Node and cluster information in responses: the header, MemberList and Status. */
#include <stdlib.h>

#include "base/mem.h"
#include "call/db_number.h"
#include "cluster/cluster_health.h"
#include "cluster/cluster_look.h"
#include "grpc/private.h"

/* The first etcd 3.5 release whose progress requests kube-apiserver trusts. */
#define ETCD_VERSION "3.5.13"
#define TERM         1 /* no client depends on it, and a revision is not tied to a term */
#define ID_DIGITS    16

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

/* All nodes have the same TLS settings, so the URL uses this connection's scheme. If `port` is 0,
 * `host` already includes the port. */
static void put_member(const struct grpc_client *client, struct buffer *out, uint64_t id,
                       const char *name, const char *host, unsigned port)
{
    bool bare_v6 = port != 0 && strchr(host, ':') != NULL;
    size_t member = proto_begin(out, 2);
    proto_put_number(out, 1, (int64_t)id);
    proto_put_bytes(out, 2, slice_str(name));
    size_t url = proto_begin(out, 4);
    buffer_printf(out, bare_v6 ? "%s://[%s]" : "%s://%s", client->tls ? "https" : "http", host);
    if (port != 0)
        buffer_printf(out, ":%u", port);
    proto_end(out, url);
    proto_end(out, member);
}

void grpc_put_members(const struct grpc_client *client, struct buffer *out)
{
    const struct cluster_view *view = view_of(client->port);
    const struct settings *settings = grpc_settings(client->port);
    unsigned count;
    if (view == NULL) {
        put_member(client, out, own_id(client->port),
                   settings->node_id[0] != '\0' ? settings->node_id : "torc", client->local, 0);
        return;
    }
    MEM_AUTO const struct ring_member **members = cluster_look_sorted(view->state, &count);
    for (unsigned i = 0; i < count; i++) {
        const struct ring_member *m = members[i];
        const struct cluster_peer *peer = cluster_view_peer(view, m->id);
        const char *name = cluster_hostname(&view->hostnames, m->id);
        if (peer == NULL || peer->etcd_port == 0)
            continue;
        bool named = settings->advertise_endpoint == ENDPOINT_HOSTNAME && name[0] != '\0';
        put_member(client, out, m->id, cluster_look_name(view, m->id),
                   named ? name : cluster_look_host(view, m), peer->etcd_port);
    }
}

static uint64_t leader_of_store(const struct grpc_port *port)
{
    const struct front *f = port->front;
    const struct cluster_facts facts = {.view = view_of(port), .node = f->node};
    int db = db_by_name(f->shard, slice_str(grpc_settings(port)->etcd_keyspace));
    if (facts.view == NULL || db < 0)
        return own_id(port);
    uint16_t place = front_key(f, (unsigned)db, slice_str(ETCD_STORE_KEY)).partition;
    return cluster_leader(&facts, place, node_shard_index(f->node, place) == f->shard->id);
}

void grpc_put_status(const struct grpc_port *port, struct buffer *out, int64_t revision)
{
    proto_put_bytes(out, 2, slice_str(ETCD_VERSION));
    proto_put_number(out, 4, (int64_t)leader_of_store(port));
    proto_put_number(out, 5, revision);
    proto_put_number(out, 6, TERM);
    proto_put_number(out, 7, revision);
}
