/* Graceful shutdown in a cluster: the node transfers its leaderships, announces that it leaves, and
 * answers pending requests of other nodes. */
#include <unistd.h>

#include "base/logger.h"
#include "command/front_state.h"
#include "net/os.h"
#include "route/rpc_serve.h"
#include "run/cluster/cluster_peers.h"
#include "run/cluster/server_cluster.h"
#include "run/cluster/server_cluster_private.h"

#define GOODBYE_US  2000000 /* longest wait after announcing the leave */
#define STALLED_US  1000000 /* give up if no leadership was transferred for this long */
#define ANSWERED_US 20000   /* quiet time, for requests and answers that are still in flight */
#define POLL_US     5000

struct drain {
    uint64_t leading; /* leaderships still held */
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

/* The leave is announced once this node leads nothing, and the others then stop trying it first.
 * Until the announcement has spread they may still transfer leaderships here, which are returned at
 * once. If no transfer succeeds for STALLED_US, there is presumably no node to take over.
 *
 * Pending requests are answered before the links close. Otherwise the outcome of a write would be
 * unknown to its client. */
void server_cluster_leave(struct server *server, uint64_t end_us)
{
    struct server_cluster *sc = server->cluster;
    if (sc == NULL || sc->peers == NULL)
        return;
    uint64_t best = UINT64_MAX, better_us = os_mono_us(), left_us = 0, asked_us = 0;
    bool leaving = false;
    struct drain drain = {.none = true};
    for (;;) {
        uint64_t now_us = os_mono_us();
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
