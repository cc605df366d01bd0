/* Graceful shutdown in a cluster: the node hands its leaderships over, says goodbye, and answers
 * what other nodes have asked. */
#include <unistd.h>

#include "base/logger.h"
#include "command/front_state.h"
#include "net/os.h"
#include "route/rpc_serve.h"
#include "run/cluster_peers.h"
#include "run/server_cluster.h"
#include "run/server_cluster_private.h"

#define GOODBYE_US  2000000 /* a goodbye may take so long */
#define STALLED_US  1000000 /* nobody has taken a leadership for so long */
#define ANSWERED_US 20000   /* since the last answer: it is on its way, and no question is */
#define POLL_US     5000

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
