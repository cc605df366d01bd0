#include "sim/cluster/quorum/quorum_missed.h"

#include <string.h>

#include "base/check.h"

#define HEARD_US 1000000 /* a change reaches all running nodes within this time */
#define DEAD_US  4000000
#define LINKS_US 500000
#define STEP_US  120000000
#define KEYS     CLUSTER_TALK_KEYS
#define SPACE    "missed"
#define CREATE   "KEYSPACE CREATE " SPACE " MODE QUORUM REPLICAS 3\r\n"

static uint64_t now_us(const struct quorum_missed *m)
{
    return world_now_us(m->sim->world);
}

static void enter(struct quorum_missed *m, int step)
{
    m->step = step;
    m->since_us = now_us(m);
}

static bool each(struct quorum_missed *m, unsigned node, const char *before, const char *behind)
{
    return cluster_talk_each(&m->talk, node, SPACE, KEYS, before, behind, node != m->node);
}

/* Pauses or kills the node. Blocks its links too, so that no messages queue up for it. */
static void goes(struct quorum_missed *m)
{
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++)
        if (m->sim->p[i] != NULL && i != m->node)
            net_block(m->sim->net, i, m->node);
    if (m->pauses)
        process_pause(m->sim->p[m->node], STEP_US);
    else
        process_die(m->sim->p[m->node], PROCESS_KILL);
}

static void returns(struct quorum_missed *m)
{
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        if (m->sim->p[i] == NULL || i == m->node)
            continue;
        net_unblock(m->sim->net, i, m->node);
        net_clog(m->sim->net, i, m->node, now_us(m) + LINKS_US);
    }
    if (m->pauses) {
        process_resume(m->sim->p[m->node]);
        return;
    }
    process_die(m->sim->p[m->node], PROCESS_KILL); /* the end of a fault may have started it */
    CHECK(process_start(m->sim->p[m->node]) == 0);
}

static void judge(struct quorum_missed *m)
{
    for (unsigned i = 0; i < KEYS; i++) {
        const char *shown = m->talk.shown[i];
        if (strcmp(shown, "old") == 0 || ((m->written >> i & 1) && strcmp(shown, "new") != 0))
            world_fail(m->sim->world, "missed", "key k%u shows \"%s\": node %u was %s during a %s",
                       i, shown, m->node, m->pauses ? "paused" : "down",
                       m->drops ? "drop" : "flush");
    }
    world_mark(m->sim->world, m->pauses ? "missed_while_paused" : "missed_while_down");
    enter(m, QUORUM_MISSED_OVER);
}

static void go(struct quorum_missed *m)
{
    uint64_t passed_us = now_us(m) - m->since_us;
    const char *decision =
        m->drops ? "KEYSPACE DROP " SPACE "\r\n" CREATE : "KEYSPACE USE " SPACE "\r\nFLUSHDB\r\n";
    switch (m->step) {
    case QUORUM_MISSED_CREATES: /* the reply may be lost, so check the cluster state */
        if (cluster_talk(&m->talk, m->friend, CREATE, false) &&
            cluster_state_keyspace(cluster_sim_newest(m->sim), slice_str(SPACE)) != NULL)
            enter(m, QUORUM_MISSED_FILLS);
        return;
    case QUORUM_MISSED_FILLS:
        if (each(m, m->friend, "AT all SET", " old"))
            enter(m, QUORUM_MISSED_SPREADS);
        return;
    case QUORUM_MISSED_SPREADS:
        if (passed_us < HEARD_US)
            return;
        goes(m);
        enter(m, QUORUM_MISSED_DECIDES);
        return;
    case QUORUM_MISSED_DECIDES:
        /* Restarted by the end of a fault, it would seem alive, but could confirm no flush. */
        if (passed_us >= STEP_US / 4 && !m->pauses)
            process_die(m->sim->p[m->node], PROCESS_KILL);
        if (passed_us >= DEAD_US && cluster_talk(&m->talk, m->friend, decision, true))
            enter(m, QUORUM_MISSED_AWAY);
        return;
    case QUORUM_MISSED_AWAY:
        if (passed_us < HEARD_US)
            return;
        returns(m);
        enter(m, QUORUM_MISSED_RETURNS);
        return;
    case QUORUM_MISSED_RETURNS:
        if (!m->writes && each(m, m->node, "AT one GET", "")) {
            judge(m);
        } else if (m->writes && each(m, m->node, "AT one SET", " new")) {
            m->written = m->talk.refused ? 0 : m->talk.obeyed; /* USE may have been refused */
            enter(m, QUORUM_MISSED_READS);
        }
        return;
    case QUORUM_MISSED_READS:
        if (each(m, m->friend, "AT all GET", ""))
            judge(m);
        return;
    default:
        return;
    }
}

static bool is_under_way(const struct quorum_missed *m)
{
    return m->step != QUORUM_MISSED_COMES && m->step != QUORUM_MISSED_OVER;
}

bool quorum_missed_lasts(struct quorum_missed *m)
{
    go(m);
    if (is_under_way(m) && now_us(m) > m->since_us + STEP_US) {
        world_fail(m->sim->world, "liveness", "step %d of quorum_missed.h lasts", m->step);
        m->step = QUORUM_MISSED_OVER;
    }
    return is_under_way(m);
}

bool quorum_missed_begins(struct quorum_missed *m)
{
    if (m->step != QUORUM_MISSED_COMES)
        return false;
    cluster_talk_pair(m->sim, &m->random, &m->node, &m->friend);
    m->pauses = prng_below(&m->random, 2) == 0;
    m->drops = prng_below(&m->random, 2) == 0;
    m->writes = prng_below(&m->random, 3) > 0;
    enter(m, m->friend != 0 ? QUORUM_MISSED_CREATES : QUORUM_MISSED_OVER);
    return is_under_way(m);
}

void quorum_missed_init(struct quorum_missed *m, struct cluster_sim *s)
{
    *m = (struct quorum_missed){.sim = s};
    cluster_talk_init(&m->talk, s);
    m->random = world_prng(s->world, "quorum missed", 0);
}

void quorum_missed_end(struct quorum_missed *m)
{
    cluster_talk_end(&m->talk);
}
