/* Drills for what docs/reference/guarantees.md promises of levels, splits, errors, scans and
 * flushes in keyspaces of MODE quorum. */
#include <string.h>

#include "sim/cluster/drills/drills.h"

#define AT_ONCE_MS     200  /* a few round trips and syncs; far below any timeout */
#define GIVE_WAY_MS    1000 /* a fifth of cluster-timeout */
#define RESEND_MS      500  /* longest interval between a replica's checks of open writes */
#define LATER_MS       (SIM_CLOCK_SKEW_MS + 100) /* outlasts any clock skew */
#define SYNCED_MS      1500                      /* fsync everysec has synced by then */
#define STALL_MS       7000                      /* longer than a client waits for a reply */
#define FLUSH_TAKES_MS 43000

static void expect_at_once(struct drill_client *c, const char *command, const char *wanted)
{
    drill_expect(c, command, wanted);
    drill_check(c->drill, c->took_ms <= AT_ONCE_MS, "a reply that needs no wait came late");
}

/* A replica's first write after a start may wait for the other owners (replica/replica_life.c). */
static void write_first(struct drill_client *a, struct drill_client *b)
{
    drill_expect(a, "AT all SET @first 1", "OK");
    drill_expect(b, "AT all SET @first 2", "OK");
}

/* --- levels --- */

/* Each level waits for exactly the number of replicas that it requires. */
void drills_levels(struct drill *d)
{
    struct drill_client *apart = drill_connect(d, d->owner[0]), *c = drill_connect(d, d->owner[1]);
    write_first(apart, c);
    drill_isolate(d, d->owner[0]);
    expect_at_once(c, "AT two SET @two 1", "OK");
    expect_at_once(c, "AT quorum SET @quorum 1", "OK");
    drill_expect(c, "AT all SET @all 1", "-UNCERTAIN *");
    drill_expect(c, "AT all GET @two", "-CLUSTERDOWN *");
    drill_expect(apart, "AT two SET @apart 1", "-UNCERTAIN *");
    expect_at_once(apart, "AT one SET @one 1", "OK");
    net_heal(d->sim.net);
    drill_expect(c, "AT all GET @one", "1");
    drill_expect(apart, "AT two GET @two", "1");
}

/* A command whose level can't be met is refused and has no effect, while lower levels work. */
void drills_too_few(struct drill *d)
{
    struct drill_client *at[] = {drill_connect(d, d->owner[2]), drill_connect(d, d->outsider)};
    struct drill_client *c = at[drill_coin(d)];
    drill_expect(c, "AT all SET @k old", "OK");
    drill_kill(d, d->owner[0]);
    drill_wait(d, DRILL_DEAD_MS);
    expect_at_once(c, "AT all SET @k refused", "-CLUSTERDOWN 2 of 3 replicas can be reached*");
    drill_expect(c, "SET @quorum 1", "OK");
    drill_kill(d, d->owner[1]);
    drill_wait(d, DRILL_DEAD_MS);
    expect_at_once(c, "SET @k refused", "-CLUSTERDOWN 1 of 3 replicas can be reached*");
    drill_expect(c, "AT two DEL @k", "-CLUSTERDOWN 1 of 3 replicas can be reached*");
    drill_expect(c, "AT one SET @one 1", "OK");
    drill_expect(c, "AT one MGET @k @quorum @one", "old 1 1");
    drill_kill(d, d->owner[2]);
    drill_wait(d, DRILL_DEAD_MS);
    drill_expect(at[1], "AT one SET @k refused", "-CLUSTERDOWN * no replica that can be reached*");
    drill_heal(d);
    drill_expect(at[1], "AT all MGET @k @quorum @one", "old 1 1");
}

/* When a node dies, the other replicas serve without delay, even before they detect the failure. */
void drills_no_wait(struct drill *d)
{
    struct drill_client *at[] = {drill_connect(d, d->owner[1]), drill_connect(d, d->owner[2])};
    write_first(at[0], at[1]);
    drill_kill(d, d->owner[0]);
    expect_at_once(at[0], "SET @k 1", "OK");
    expect_at_once(at[1], "GET @k", "1");
    expect_at_once(at[1], "INCR @k", "2");
    expect_at_once(at[0], "GET @k", "2");
}

/* A write whose level can't be met delays a later one to its key only for a while. */
void drills_give_way(struct drill *d)
{
    struct drill_client *all = drill_connect(d, d->owner[1]), *c = drill_connect(d, d->owner[1]);
    drill_expect(all, "AT all SET @k old", "OK"); /* the first write after a flush may begin late */
    drill_isolate(d, d->owner[0]);
    drill_send(all, "AT all SET @k first");
    drill_wait(d, 10);
    drill_expect(c, "SET @k second", "OK");
    drill_check(d, c->took_ms <= GIVE_WAY_MS + RESEND_MS,
                "a write waited for too long for another");
    drill_check(d, strncmp(drill_reply(all), "-UNCERTAIN", 10) == 0, "a level was not met");
    drill_heal(d);
    drill_expect(c, "AT all GET @k", "second");
}

/* --- faults --- */

/* A write that ended with -UNCERTAIN does not undo a later acknowledged one. It is either on a
 * replica that is cut off, or on its way to one. */
void drills_uncertain(struct drill *d)
{
    drill_find_preferred(d);
    drill_heal(d);
    struct drill_client *c = drill_connect(d, d->owner[1]);
    drill_isolate(d, d->owner[0]);
    drill_expect(drill_connect(d, d->owner[0]), "SET @held first", "-UNCERTAIN *");
    drill_expect(c, "SET @held second", "OK");
    drill_heal(d);
    net_clog(d->sim.net, d->outsider, d->owner[0],
             world_now_us(d->sim.world) + STALL_MS * UINT64_C(1000));
    drill_expect(drill_connect(d, d->outsider), "SET @sent first", "-UNCERTAIN *");
    drill_expect(c, "SET @sent second", "OK");
    drill_wait(d, STALL_MS);
    drill_heal(d);
    drill_expect(c, "AT all MGET @held @sent", "second second");
}

/* Both sides of a split write at level one. The later SET or DEL wins, CONFLICTS lists the other
 * value, and counters keep the increments of both sides. */
void drills_split(struct drill *d)
{
    struct drill_client *at[] = {drill_connect(d, d->owner[0]), drill_connect(d, d->owner[1])};
    unsigned first = drill_coin(d);
    struct drill_client *early = at[first], *late = at[!first];
    drill_expect(early, "AT all MSET @set old @del old @again old @sum 10", "OK");
    drill_expect(early, "AT all SET @ttl 10 EX 9000", "OK");
    drill_expect(early, "AT all SET @ends 10 PX 2000", "OK");
    drill_isolate(d, d->owner[0]);
    drill_expect(at[1], "EXPIRE @ends 9000", "1");
    drill_expect(at[1], "INCR @ends", "11");
    drill_wait(d, DRILL_DEAD_MS);
    drill_expect(at[0], "AT one INCR @ends", "1");
    drill_expect(early, "AT one MSET @set early @del early", "OK");
    drill_expect(early, "AT one DEL @again", "1");
    drill_wait(d, LATER_MS);
    drill_expect(late, "AT one MSET @set late @again late", "OK");
    drill_expect(late, "AT one DEL @del", "1");
    for (unsigned side = 0; side < 2; side++) {
        drill_expect(at[side], "AT one INCR @sum", "11");
        drill_expect(at[side], "AT one INCR @ttl", "11");
        drill_expect(at[side], "AT one INCR @new", "1");
    }
    drill_expect(early, "AT one EXPIRE @new 9000", "1");
    drill_wait(d, DRILL_DEAD_MS);
    drill_heal(d);
    for (unsigned i = 0; i < DRILL_OWNERS; i++) {
        struct drill_client *c = drill_connect(d, d->owner[i]);
        drill_expect(c, "AT one MGET @set @del @again @sum @ttl @new", "late nil late 12 12 2");
        drill_await(c, "CONFLICTS @set", "* value early *");
        drill_await(c, "CONFLICTS @ends", "* value 11 *");
    }
}

/* All replicas lose power, and one stays down. Commands that need a majority of replicas that are
 * sure to have lost no writes are refused at once. */
void drills_power_cut(struct drill *d)
{
    drill_expect(drill_connect(d, d->outsider), "SET @k 1", "OK");
    drill_wait(d, SYNCED_MS);
    for (unsigned i = 0; i < DRILL_OWNERS; i++)
        process_die(d->sim.p[d->owner[i]], PROCESS_POWERCUT);
    drill_start(d, d->owner[1]);
    drill_start(d, d->owner[2]);
    drill_wait(d, DRILL_DEAD_MS);
    struct drill_client *c = drill_connect(d, drill_coin(d) ? d->owner[1] : d->outsider);
    drill_await(c, "SET @set 1", "OK");
    expect_at_once(c, "GET @k", "-CLUSTERDOWN since a power cut*Waiting for *");
    expect_at_once(c, "INCR @k", "-CLUSTERDOWN since a power cut*Waiting for *");
    expect_at_once(c, "EXPIRE @k 1", "-CLUSTERDOWN since a power cut*Waiting for *");
    drill_expect(c, "DEL @set", "1");
    drill_expect(c, "AT one MGET @k @set", "1 nil");
    drill_heal(d);
    drill_expect(c, "MGET @k @set", "1 nil");
}

/* --- commands --- */

void drills_needs_strong(struct drill *d)
{
    static const char *const commands[] = {"APPEND @k x", "GETSET @k x", "GETDEL @k",
                                           "SETNX @n x",  "SET @k x XX", "CAS @k old x",
                                           "RENAME @k @n"};
    struct drill_client *c = drill_connect(d, drill_coin(d) ? d->owner[0] : d->outsider);
    drill_expect(c, "SET @k old", "OK");
    for (unsigned i = 0; i < ARRAY_SIZE(commands); i++)
        drill_expect(c, commands[i], "-NEEDSTRONG *");
    drill_expect(c, "MULTI", "OK");
    drill_expect(c, "SET @k x", "QUEUED");
    drill_expect(c, "EXEC", "-*NEEDSTRONG *");
    drill_expect(drill_connect(d, d->owner[1]), "AT all MGET @k @n", "old nil");
}

/* A command over several partitions fails when one of them does. So does a scan, unless it is at
 * level one. */
void drills_many_keys(struct drill *d)
{
    struct drill_client *c = drill_connect(d, d->owner[2]);
    drill_expect(c, "AT all SET @k 1", "OK");
    drill_kill(d, d->owner[0]);
    drill_kill(d, d->owner[1]);
    drill_wait(d, DRILL_DEAD_MS);
    unsigned served = 0; /* a key of a partition that has a majority left */
    while (strcmp(drill_ask(c, "SET other%u 1", served), "OK") != 0 && served < 100)
        served++;
    static const char *const formats[] = {"MSET other%u 2 @k 2", "MGET other%u @k",
                                          "EXISTS other%u @k", "DEL other%u @k"};
    for (unsigned i = 0; i < ARRAY_SIZE(formats); i++)
        drill_check(d, strncmp(drill_ask(c, formats[i], served), "-CLUSTERDOWN", 12) == 0,
                    "a command hides that one of its keys has failed");
    drill_expect(c, "KEYS @*", "-CLUSTERDOWN 1 of 3 replicas can be reached*Missing: *");
    drill_expect(c, "DBSIZE", "-CLUSTERDOWN 1 of 3 replicas can be reached*Missing: *");
    drill_expect(c, "AT one KEYS @*", "{*}k");
}

/* A replica that has been down has not caught up yet. It leaves scans to the others. */
void drills_scans(struct drill *d)
{
    struct drill_client *c = drill_connect(d, d->owner[1]);
    drill_kill(d, d->owner[0]);
    drill_expect(c, "SET @k 1", "OK");
    drill_wait(d, DRILL_DEAD_MS);
    drill_cut(d, d->owner[0], d->owner[1]);
    drill_cut(d, d->owner[0], d->owner[2]);
    drill_start(d, d->owner[0]);
    struct drill_client *stale = drill_connect(d, d->owner[0]);
    drill_await(stale, "AT LOCAL GET @k", "nil");
    drill_expect(stale, "KEYS @*", "-CLUSTERDOWN *");
    drill_expect(drill_connect(d, d->outsider), "KEYS @*", "{*}k");
}

/* --- flushes and drops --- */

static void isolate_known(struct drill *d, unsigned node)
{
    drill_isolate(d, node);
    d->sim.unseen = node;
    drill_wait(d, DRILL_DEAD_MS);
}

/* FLUSHDB waits for a replica that receives the flush late. After the reply the old value is gone
 * there, and a new one stays. A replica that was down loses the old value, too. */
void drills_flush(struct drill *d)
{
    struct drill_client *slow = drill_connect(d, d->owner[0]), *c = drill_connect(d, d->owner[1]);
    drill_expect(c, "AT all MSET @k old @new old", "OK");
    for (unsigned i = 1; i <= DRILL_NODES; i++)
        net_clog(d->sim.net, i, d->owner[0], world_now_us(d->sim.world) + 200000);
    drill_expect(c, "FLUSHDB", "OK");
    drill_expect(slow, "AT one GET @k", "nil");
    drill_expect(slow, "AT one SET @new 1", "OK");
    drill_heal(d);
    drill_expect(c, "AT all MGET @k @new", "nil 1");
    drill_kill(d, d->owner[0]);
    drill_wait(d, DRILL_DEAD_MS);
    drill_await(c, "FLUSHDB", "OK");
    drill_heal(d);
    drill_expect(drill_connect(d, d->owner[0]), "AT all GET @new", "nil");
}

/* A flush that is reported as decided takes effect. The drill cuts off either the client's node
 * from the cluster log, or the replicas from each other. */
void drills_flush_decided(struct drill *d)
{
    struct drill_client *c = drill_connect(d, d->outsider);
    drill_expect(c, "AT all SET @k old", "OK");
    if (drill_coin(d))
        drill_isolate(d, d->outsider);
    else
        for (unsigned i = 0; i < DRILL_OWNERS; i++)
            drill_cut(d, d->owner[i], d->owner[(i + 1) % DRILL_OWNERS]);
    const char *reply = drill_ask(c, "FLUSHDB");
    bool decided = strstr(reply, "the flush is decided") != NULL;
    drill_check(d, reply[0] == '-', "a flush is acknowledged that no majority has confirmed");
    drill_kill(d, d->outsider); /* so that it can't propose the flush again */
    drill_heal(d);
    if (!decided)
        return;
    world_mark(d->sim.world, "flush_decided_unconfirmed");
    drill_expect(drill_connect(d, d->owner[0]), "AT all GET @k", "nil");
}

/* An isolated node's writes from long after a flush are merged with the other nodes' writes. */
void drills_flush_merged(struct drill *d)
{
    struct drill_client *apart = drill_connect(d, d->owner[0]), *c = drill_connect(d, d->owner[1]);
    drill_expect(c, "AT all SET @old 1", "OK");
    isolate_known(d, d->owner[0]);
    drill_await(c, "FLUSHDB", "OK");
    drill_expect(c, "SET @kept early", "OK");
    drill_wait(d, FLUSH_TAKES_MS);
    drill_expect(apart, "AT one MSET @kept apart @set apart @del apart", "OK");
    drill_wait(d, LATER_MS);
    drill_expect(c, "SET @set later", "OK");
    drill_expect(c, "DEL @del", "0");
    drill_heal(d);
    drill_await(c, "AT all MGET @old @kept @set @del", "nil apart later nil");
}

/* A keyspace that is dropped and created again is empty. It lacks even the writes that a node
 * accepted before it learned of the drop. */
void drills_drop(struct drill *d)
{
    struct drill_client *apart = drill_connect(d, d->owner[0]), *c = drill_connect(d, d->owner[1]);
    drill_expect(c, "KEYSPACE CREATE t MODE quorum REPLICAS 3", "OK");
    drill_await(apart, "KEYSPACE USE t", "OK");
    drill_await(apart, "AT all SET @before 1", "OK");
    isolate_known(d, d->owner[0]);
    drill_await(c, "KEYSPACE DROP t", "OK");
    drill_expect(apart, "AT one SET @after 1", "OK");
    drill_expect(c, "KEYSPACE CREATE t MODE quorum REPLICAS 3", "OK");
    drill_heal(d);
    drill_expect(c, "KEYSPACE USE t", "OK");
    drill_expect(c, "AT all MGET @before @after", "nil nil");
    drill_expect(c, "KEYSPACE DROP t", "OK");
}
