/* Drills in database 0, which is a strong keyspace. */
#include "ring/slot.h"
#include "sim/cluster/drills.h"

#define ELECTION_MS 1000 /* the other replicas have a new leader by then, or soon after */
#define FLUSH_MS    200
#define FILLERS     80 /* together longer than the log that a leader keeps for a follower */

static struct drill_client *connect_strong(struct drill *d, unsigned node)
{
    struct drill_client *c = drill_connect(d, node);
    drill_expect(c, "SELECT 0", "OK");
    return c;
}

/* A leader sends an entry, hears no answer and is replaced. The entry commits, but the former
 * leader catches up by a snapshot and can't tell. It must not send the write again. */
void drills_snapshot_hides_commit(struct drill *d)
{
    struct cluster_host *h =
        cluster_sim_leader(&d->sim, slot_place_partition(d->place, d->sim.partitions));
    unsigned leader = process_id(h->p);
    struct drill_client *c = connect_strong(d, leader);
    struct drill_client *other = connect_strong(d, leader % DRILL_NODES + 1);
    drill_expect(c, "INCR @count", "1");
    for (unsigned i = 1; i <= DRILL_NODES; i++)
        if (i != leader)
            net_block(d->sim.net, i, leader);
    drill_send(c, "INCR @count");
    drill_wait(d, ELECTION_MS);
    drill_await(other, "GET @count", "2");
    for (unsigned i = 0; i < FILLERS; i++)
        drill_ask(other, "SET @filler %0400u", i);
    for (unsigned i = 1; i <= DRILL_NODES; i++)
        shard_flush(cluster_sim_life(&d->sim, i)->shard);
    drill_wait(d, FLUSH_MS);
    drill_heal(d);
    drill_reply(c);
    drill_expect(c, "GET @count", "2");
}
