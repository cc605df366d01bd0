#include "sim/cluster/quorum/quorum_outlive.h"

#include <string.h>

#include "base/check.h"

#define TAKES_US 44000000 /* how long a flush still deletes new writes, plus clock skew */
#define DEAD_US  500000
#define SHOWN_US 60000000 /* deadline for the writes to appear after reconnecting */
#define STEP_US  120000000
#define HEARD_US 2000000 /* all nodes have the keyspace and its values after this */
#define ONE_IN   3       /* only one run in this many has the drill, as it is slow */
#define KEYS     CLUSTER_TALK_KEYS
#define SPACE    "outlive"
#define CREATE   "KEYSPACE CREATE " SPACE " MODE QUORUM REPLICAS 3\r\n"

static uint64_t now_us(const struct quorum_outlive *o)
{
    return world_now_us(o->sim->world);
}

static void connect(const struct quorum_outlive *o, bool on)
{
    o->sim->unseen = on ? 0 : o->node;
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        if (o->sim->p[i] == NULL || i == o->node)
            continue;
        (on ? net_unblock : net_block)(o->sim->net, o->node, i);
        (on ? net_unblock : net_block)(o->sim->net, i, o->node);
    }
}

static bool told_each(struct quorum_outlive *o, unsigned node, unsigned keys, const char *before,
                      const char *behind, bool clean)
{
    return cluster_talk_each(&o->talk, node, SPACE, keys, before, behind, clean);
}

/* --- steps --- */

static void enter(struct quorum_outlive *o, int step)
{
    o->step = step;
    o->since_us = now_us(o);
}

/* After the flush, the first half of the keys was set to "again". Then the isolated node set all
 * keys that it could to "late". */
static void judge(struct quorum_outlive *o)
{
    bool all = true;
    for (unsigned i = 0; i < KEYS; i++) {
        bool later = strcmp(o->talk.shown[i], "late") == 0, written = (o->written >> i & 1) != 0;
        const char *other = i < KEYS / 2 ? "again" : "";
        if (!later && strcmp(o->talk.shown[i], other) != 0)
            world_fail(o->sim->world, "outlive", "key k%u shows \"%s\" after a flush", i,
                       o->talk.shown[i]);
        all &= later || !written;
    }
    if (all) {
        world_mark(o->sim->world, o->written != 0 ? "outlived_a_flush" : "outlived_by_nothing");
        enter(o, QUORUM_OUTLIVE_OVER);
    } else if (now_us(o) > o->since_us + SHOWN_US) {
        world_fail(o->sim->world, "outlive",
                   "what node %u wrote long after a flush is gone with it (keys %x)", o->node,
                   o->written);
        enter(o, QUORUM_OUTLIVE_OVER);
    }
}

static bool is_created(const struct quorum_outlive *o)
{
    return cluster_state_keyspace(cluster_sim_newest(o->sim), slice_str(SPACE)) != NULL;
}

static void go(struct quorum_outlive *o)
{
    uint64_t passed_us = now_us(o) - o->since_us;
    switch (o->step) {
    case QUORUM_OUTLIVE_CREATES: /* the reply may be lost, so check the cluster state */
        if (cluster_talk(&o->talk, o->friend, CREATE, false) && is_created(o))
            enter(o, QUORUM_OUTLIVE_FILLS);
        return;
    case QUORUM_OUTLIVE_FILLS:
        if (!told_each(o, o->friend, KEYS, "SET", " old", true) || passed_us < HEARD_US)
            return;
        connect(o, false);
        enter(o, QUORUM_OUTLIVE_FLUSHES);
        return;
    case QUORUM_OUTLIVE_FLUSHES:
        if (cluster_talk(&o->talk, o->friend, "KEYSPACE USE " SPACE "\r\nFLUSHDB\r\n", true))
            enter(o, QUORUM_OUTLIVE_REWRITES);
        return;
    case QUORUM_OUTLIVE_REWRITES:
        if (told_each(o, o->friend, KEYS / 2, "SET", " again", true))
            enter(o, QUORUM_OUTLIVE_WAITS);
        return;
    case QUORUM_OUTLIVE_WAITS:
        if (passed_us >= TAKES_US)
            enter(o, QUORUM_OUTLIVE_WRITES);
        return;
    case QUORUM_OUTLIVE_WRITES: /* the node can write only the keys that it owns */
        if (!told_each(o, o->node, KEYS, "AT one SET", " late", false))
            return;
        o->written = o->talk.obeyed;
        connect(o, true);
        if (prng_below(&o->random, 2) == 0)
            process_die(o->sim->p[o->node], PROCESS_KILL);
        enter(o, QUORUM_OUTLIVE_DIES);
        return;
    case QUORUM_OUTLIVE_DIES:
        if (passed_us < DEAD_US)
            return;
        if (process_state(o->sim->p[o->node]) == PROCESS_DOWN)
            CHECK(process_start(o->sim->p[o->node]) == 0);
        enter(o, QUORUM_OUTLIVE_READS);
        return;
    case QUORUM_OUTLIVE_READS:
        if (told_each(o, o->friend, KEYS, "GET", "", true))
            judge(o);
        return;
    default:
        return;
    }
}

bool quorum_outlive_lasts(struct quorum_outlive *o)
{
    go(o);
    if (o->step != QUORUM_OUTLIVE_COMES && o->step != QUORUM_OUTLIVE_OVER &&
        now_us(o) > o->since_us + STEP_US) {
        world_fail(o->sim->world, "liveness", "step %d of quorum_outlive.h lasts", o->step);
        o->step = QUORUM_OUTLIVE_OVER;
    }
    return o->step != QUORUM_OUTLIVE_COMES && o->step != QUORUM_OUTLIVE_OVER;
}

bool quorum_outlive_begins(struct quorum_outlive *o)
{
    if (o->step != QUORUM_OUTLIVE_COMES)
        return false;
    cluster_talk_pair(o->sim, &o->random, &o->node, &o->friend);
    if (o->friend == 0 || prng_below(&o->random, ONE_IN) != 0) {
        o->step = QUORUM_OUTLIVE_OVER;
        return false;
    }
    enter(o, QUORUM_OUTLIVE_CREATES);
    return true;
}

void quorum_outlive_init(struct quorum_outlive *o, struct cluster_sim *s)
{
    *o = (struct quorum_outlive){.sim = s};
    cluster_talk_init(&o->talk, s);
    o->random = world_prng(s->world, "quorum outlive", 0);
}

void quorum_outlive_end(struct quorum_outlive *o)
{
    cluster_talk_end(&o->talk);
}
