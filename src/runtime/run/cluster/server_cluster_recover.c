/* Rejoins the cluster after a restart, once the log is replayed: contacts the known peers, and
 * recovers each shard's groups. */
#include <stdio.h>

#include "base/logger.h"
#include "base/status.h"
#include "host/known_peers.h"
#include "ring/slot.h"
#include "run/cluster/cluster_peers.h"
#include "run/cluster/server_cluster.h"
#include "run/cluster/server_cluster_private.h"
#include "run/cluster/server_views.h"

#define MISSING_TOLD_MAX 64

static bool replica_here(const struct server *server, unsigned place)
{
    const struct node *node = server->shared.node;
    unsigned shard = node_shard_index(node, (uint16_t)place);
    if (engine_keeps_deleted(node->shard[shard]->engine, (uint16_t)place))
        return true; /* a quorum replica, which has no group */
    struct group *g = groups_find(server->shared.threads[shard]->groups.groups, place);
    struct group_status status = {0};
    if (g != NULL)
        group_status(g, &status);
    return g != NULL && status.state == GROUP_RUNNING &&
           raft_config_voters(group_config(g)) > 0; /* without voters it would wait forever */
}

/* For --found-anew: logs the partitions of which this node has no replica. Layers above 0 are
 * skipped if it has none of their partitions. */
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
    unsigned next; /* the next shard to call */
    int st;
};

/* The event loops are already running, to answer clients while the node loads. So each thread
 * blocks in a call to the next one, and the last thread has exclusive access to all shards. */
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

/* Contacts the known peers. After --found-anew it deletes the list, which is the old cluster's. */
static void peers_begin(struct server_cluster *sc)
{
    const struct datadir *dir = &sc->server->dir;
    cluster_peers_begin(sc->peers);
    if (sc->promise.len > 0 && dir->anew == 0) /* another founder may lack the cluster's id */
        cluster_peers_invite(sc->peers);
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
