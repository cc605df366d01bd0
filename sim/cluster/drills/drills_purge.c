/* Drills in database 0, in which a compaction meets a row that looks dead but is still needed
 * (cluster/driver/retention.h). */
#include <stdlib.h>
#include <string.h>

#include "ring/slot.h"
#include "sim/cluster/drills/drills.h"
#include "sim/node/cluster_upkeep.h"

#define TTL_MS    3000
#define FLUSH_MS  200
#define NOTICE_MS 2000 /* covers clock skew, and the next update of the purge horizon */
#define PAUSE_MS  35000
#define RETIRE_MS 8000 /* shards have retired a flushed keyspace by then */

static unsigned partition_of(const struct drill *d)
{
    return slot_place_partition(d->place, d->sim.partitions);
}

static unsigned leader_of(struct drill *d)
{
    return process_id(cluster_sim_leader(&d->sim, partition_of(d))->p);
}

static unsigned follower_of(struct drill *d)
{
    const struct ring_map *map = cluster_state_map(cluster_sim_newest(&d->sim));
    const struct ring_set *owners = &ring_map_row(map, 0, partition_of(d))->owners;
    return (unsigned)owners->list[owners->list[0].node == leader_of(d)].node;
}

static void flush(struct drill *d, unsigned node)
{
    shard_flush(cluster_sim_life(&d->sim, node)->shard);
    drill_wait(d, FLUSH_MS);
}

/* Puts a key with a TTL into the follower's cold tier. Returns a client of the leader. */
static struct drill_client *store_expiring(struct drill *d, unsigned follower)
{
    struct drill_client *c = drill_open(d, leader_of(d));
    drill_await(c, "GET @key", "nil");
    drill_ask(c, "SET @key 1 PX %d", TTL_MS);
    drill_await(drill_open(d, follower), "AT LOCAL GET @key", "1");
    flush(d, follower);
    return c;
}

/* The follower compacts long after the stored expiry. It restarts with an empty cache, and then
 * applies the PERSIST. */
static void expect_persisted(struct drill *d, unsigned follower)
{
    drill_wait(d, TTL_MS + CLUSTER_PURGE_LAG_MS + NOTICE_MS);
    process_compact(d->sim.p[follower]);
    drill_kill(d, follower);
    drill_heal(d);
    drill_await(drill_open(d, follower), "AT LOCAL TTL @key", "-1");
}

/* A follower misses a PERSIST, and hears no leader. */
void drills_purge_cut_off(struct drill *d)
{
    unsigned follower = follower_of(d);
    struct drill_client *c = store_expiring(d, follower);
    drill_isolate(d, follower);
    drill_expect(c, "PERSIST @key", "1");
    expect_persisted(d, follower);
}

/* The isolated node gets messages again, but its own are still lost. */
static void let_hear(struct drill *d, unsigned node)
{
    for (unsigned i = 1; i <= DRILL_NODES; i++)
        if (i != node)
            net_unblock(d->sim.net, i, node);
}

/* A follower misses a PERSIST. It hears its leaders again, but has not got the entry yet. */
void drills_purge_catching_up(struct drill *d)
{
    unsigned follower = follower_of(d);
    struct drill_client *c = store_expiring(d, follower);
    drill_isolate(d, follower);
    drill_expect(c, "PERSIST @key", "1");
    drill_wait(d, NOTICE_MS);
    let_hear(d, follower);
    expect_persisted(d, follower);
}

/* A follower that leads nothing misses a PERSIST during a pause. Afterwards it reads heartbeats
 * from before that write. */
void drills_purge_paused(struct drill *d)
{
    unsigned follower = follower_of(d);
    drill_ask(drill_open(d, follower), "CLUSTER TRANSFER");
    drill_wait(d, FLUSH_MS);
    struct drill_client *c = store_expiring(d, follower);
    process_pause(d->sim.p[follower], PAUSE_MS * UINT64_C(1000));
    drill_wait(d, FLUSH_MS);
    drill_isolate(d, follower);
    drill_expect(c, "PERSIST @key", "1");
    drill_wait(d, PAUSE_MS - NOTICE_MS);
    let_hear(d, follower);
    expect_persisted(d, follower);
}

/* A follower applies a PERSIST, but does not flush it. */
void drills_purge_replayed(struct drill *d)
{
    unsigned follower = follower_of(d);
    struct drill_client *c = store_expiring(d, follower);
    cluster_sim_life(&d->sim, follower)->upkeep_us = UINT64_MAX;
    drill_expect(c, "PERSIST @key", "1");
    expect_persisted(d, follower);
}

/* A database is flushed between the begin of a backup and the reading of its rows. */
void drills_purge_under_backup(struct drill *d)
{
    struct drill_client *c = drill_open(d, leader_of(d));
    drill_await(c, "SET @key 1", "OK");
    drill_wait(d, NOTICE_MS);
    for (unsigned i = 1; i <= DRILL_NODES; i++)
        flush(d, i);
    drill_expect(c, "BACKUP BEGIN", "id *");
    if (world_failed(d->sim.world) != NULL)
        return;
    long long id = strtoll((const char *)c->reply.data + strlen("id "), NULL, 10);
    drill_expect(c, "FLUSHDB", "OK");
    drill_wait(d, RETIRE_MS);
    BUFFER_AUTO struct buffer key = {0};
    buffer_printf(&key, "{%u}key", d->tag);
    bool found = false;
    for (unsigned i = 1; i <= DRILL_NODES; i++) { /* one of them has the image */
        c = drill_open(d, i);
        process_compact(d->sim.p[i]);
        drill_ask(c, "BACKUP READ %lld %u ROWS 0", id, partition_of(d));
        found |= memmem(c->reply.data, c->reply.len, key.data, key.len) != NULL;
        drill_ask(c, "BACKUP END %lld", id);
    }
    drill_check(d, found, "the backup lacks a key that was flushed after it began");
}
