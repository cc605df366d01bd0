/* Drills in database 0, which is a strong keyspace. */
#include <stdio.h>

#include "ring/slot.h"
#include "sim/cluster/drills/drills.h"

#define ELECTION_MS 1000 /* the other replicas have a new leader by then, or soon after */
#define LIMIT_MS    8000 /* above cluster-timeout */
#define HELD_MS     20000
#define FLUSH_MS    200
#define ROUND_MS    120 /* for which each round of a read is held up */
#define OUTAGE_MS   550 /* a forwarding node gives up one write meanwhile, but not two */
#define FAR_TRIES   100
#define WORDS_BYTES 16
#define SCRIPT      "EVAL \"return redis.call('INCR', KEYS[1])\" 1 @runs"
#define FILLERS     80 /* together longer than the log that a leader keeps for a follower */

static struct drill_client *connect_strong(struct drill *d, unsigned node)
{
    struct drill_client *c = drill_connect(d, node);
    drill_expect(c, "SELECT 0", "OK");
    return c;
}

static unsigned leader_of(struct drill *d)
{
    unsigned partition = slot_place_partition(d->place, d->sim.partitions);
    return process_id(cluster_sim_leader(&d->sim, partition)->p);
}

/* A leader sends an entry, hears no answer and is replaced. The entry commits, but the former
 * leader catches up by a snapshot and can't tell. It must not run the write or script again. */
void drills_snapshot_hides_commit(struct drill *d)
{
    unsigned leader = leader_of(d);
    struct drill_client *c = connect_strong(d, leader), *scripts = connect_strong(d, leader);
    struct drill_client *other = connect_strong(d, leader % DRILL_NODES + 1);
    drill_expect(c, "INCR @count", "1");
    drill_expect(scripts, SCRIPT, "1");
    for (unsigned i = 1; i <= DRILL_NODES; i++)
        if (i != leader)
            net_block(d->sim.net, i, leader);
    drill_send(c, "INCR @count");
    drill_send(scripts, SCRIPT);
    drill_wait(d, ELECTION_MS);
    drill_await(other, "MGET @count @runs", "2 2");
    for (unsigned i = 0; i < FILLERS; i++)
        drill_ask(other, "SET @filler %0400u", i);
    for (unsigned i = 1; i <= DRILL_NODES; i++)
        shard_flush(cluster_sim_life(&d->sim, i)->shard);
    drill_wait(d, FLUSH_MS);
    drill_heal(d);
    drill_reply(c);
    drill_reply(scripts);
    drill_expect(c, "MGET @count @runs", "2 2");
}

/* A leader steps down while the answers to a script's entry are held up. The entry commits all the
 * same, so the script must not run again at the new leader. */
void drills_script_deposed(struct drill *d)
{
    unsigned leader = leader_of(d);
    struct drill_client *c = connect_strong(d, leader);
    drill_expect(c, SCRIPT, "1");
    uint64_t until_us = world_now_us(d->sim.world) + 2 * ELECTION_MS * UINT64_C(1000);
    for (unsigned i = 1; i <= DRILL_NODES; i++)
        if (i != leader)
            net_clog(d->sim.net, i, leader, until_us);
    drill_ask(c, SCRIPT);
    drill_heal(d);
    drill_expect(c, "GET @runs", "2");
}

/* A forwarded write is held up while its leader's machine reboots. The leader's monotonic clock
 * starts over, but the write's deadline has passed all the same. */
void drills_late_after_reboot(struct drill *d)
{
    unsigned leader = leader_of(d), sender = leader % DRILL_NODES + 1;
    struct drill_client *c = connect_strong(d, sender);
    struct drill_client *other = connect_strong(d, sender % DRILL_NODES + 1);
    drill_expect(c, "SET @late old", "OK");
    net_clog(d->sim.net, sender, leader, world_now_us(d->sim.world) + HELD_MS * UINT64_C(1000));
    drill_send(c, "SET @late first");
    drill_wait(d, FLUSH_MS);
    process_die(d->sim.p[leader], PROCESS_POWERCUT);
    drill_start(d, leader);
    drill_wait(d, LIMIT_MS);
    drill_await(other, "SET @late second", "OK");
    drill_wait(d, HELD_MS - LIMIT_MS);
    drill_heal(d);
    drill_expect(other, "GET @late", "second");
}

/* Waits for the end of a pipeline that sets @job, and then pushes to @jobs. */
static void check_push(struct drill *d, unsigned node)
{
    drill_wait(d, LIMIT_MS);
    drill_heal(d);
    struct drill_client *c = connect_strong(d, node);
    drill_await(c, "LLEN @jobs", "[01]");
    if (strcmp(drill_ask(c, "LLEN @jobs"), "1") == 0)
        drill_expect(c, "GET @job", "1");
}

/* A node reaches the leader only through a follower, which loses the leader for a moment. The
 * follower gives up the first write of a pipeline, and must not carry out the push behind it. */
void drills_handed_back(struct drill *d)
{
    unsigned leader = leader_of(d), sender = 0, middle = 0, other = 0;
    const struct ring_row *row =
        cluster_view_row(cluster_sim_life(&d->sim, leader)->shard->view,
                         slot_place_partition(d->place, d->sim.partitions));
    for (unsigned i = 1; i <= DRILL_NODES; i++) {
        if (!ring_set_has_node(&row->owners, i))
            sender = i;
        else if (i != leader && middle == 0)
            middle = i;
        else if (i != leader)
            other = i;
    }
    struct drill_client *c = connect_strong(d, sender);
    drill_cut(d, sender, leader);
    drill_cut(d, sender, other);
    drill_await(c, "GET @job", "nil");
    drill_await(c, "SET @passed 1", "OK");
    drill_cut(d, middle, leader);
    drill_cut(d, middle, other);
    net_reset(d->sim.net, middle, leader);
    net_reset(d->sim.net, middle, other);
    drill_send(c, "SET @job 1\r\nLPUSH @jobs job");
    drill_wait(d, OUTAGE_MS);
    drill_join(d, middle, leader);
    drill_join(d, middle, other);
    check_push(d, leader);
}

/* A link breaks under a write and a numbered push. Only the push may be sent again, so it must not
 * be. */
void drills_push_unsure(struct drill *d)
{
    unsigned leader = leader_of(d), sender = leader % DRILL_NODES + 1;
    struct drill_client *c = connect_strong(d, sender);
    drill_ask(c, "SESSION NEW");
    drill_expect(c, "REQ 1 LPUSH @numbered 1", "1");
    drill_cut(d, sender, leader);
    drill_send(c, "SET @job 1\r\nREQ 2 LPUSH @jobs job");
    drill_wait(d, ROUND_MS);
    net_reset(d->sim.net, sender, leader);
    check_push(d, leader);
}

/* Finds a key whose partition another node leads, and returns that node. */
static unsigned find_far_key(struct drill *d, char ret_key[WORDS_BYTES])
{
    for (unsigned n = 0; n < FAR_TRIES; n++) {
        snprintf(ret_key, WORDS_BYTES, "far%u", n);
        unsigned partition = key_make(slice_str(ret_key), 0, d->sim.partitions, 0).partition;
        unsigned leader = process_id(cluster_sim_leader(&d->sim, partition)->p);
        if (leader != leader_of(d))
            return leader;
    }
    drill_check(d, false, "one node leads all partitions");
    return leader_of(d);
}

/* A key is renamed to another partition and back, so that both rounds of an atomic read miss it
 * under both names. */
void drills_came_and_went(struct drill *d)
{
    char key[WORDS_BYTES], exists[2 * WORDS_BYTES];
    unsigned near = leader_of(d), far = find_far_key(d, key), third = 1;
    while (third == near || third == far)
        third++;
    struct drill_client *reader = connect_strong(d, third), *mover = connect_strong(d, near);
    snprintf(exists, sizeof(exists), "EXISTS @near %s", key);
    drill_expect(reader, "KEYSPACE ALTER 0 ATOMIC yes", "OK");
    drill_ask(mover, "SET %s 1", key);
    drill_expect(reader, exists, "1");
    uint64_t begin_us = world_now_us(d->sim.world);
    net_clog(d->sim.net, third, far, begin_us + ROUND_MS * UINT64_C(1000));
    drill_send(reader, exists);
    drill_wait(d, ROUND_MS / 5);
    net_clog(d->sim.net, third, near, begin_us + ROUND_MS * UINT64_C(2000));
    drill_ask(mover, "RENAME %s @near", key);
    drill_wait(d, ROUND_MS);
    drill_ask(mover, "RENAME @near %s", key);
    drill_check(d, strcmp(drill_reply(reader), "1") == 0, "the key does not have one name");
    drill_expect(reader, "KEYSPACE ALTER 0 ATOMIC no", "OK");
}
