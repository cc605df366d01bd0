#include "sim/cluster/general/cluster_late.h"

#include <inttypes.h>

#include "node/timing.h"

#define ONE_IN       2        /* one run in this many has the drill */
#define STEP_US      200000   /* wall clock step; less than max-clock-skew */
#define WRITE_US     3000000  /* time to write "new" before the old writes are released */
#define ARRIVED_US   2000000  /* released writes take effect within this time, or never */
#define DOWN_US      500000   /* duration of a reboot */
#define AGAIN_US     200000   /* delay before a retry at the witness node */
#define DRILL_US     90000000 /* timeout of the whole drill */
#define FIRST_CLIENT 100

static uint64_t now_us(const struct cluster_late *l)
{
    return world_now_us(l->sim->world);
}

/* --- clients --- */

static void on_reply(void *ctx, const struct resp_reply *r)
{
    struct cluster_late_client *c = ctx;
    c->awaited--;
    c->refused |= r->type == RESP_REPLY_ERROR;
    c->saw_old |= r->type != RESP_REPLY_NIL && slice_equal(resp_reply_text(r), slice_str("old"));
}

static void on_lost(void *ctx)
{
    struct cluster_late_client *c = ctx;
    c->awaited = 0;
    c->refused = true;
}

static void client_open(struct cluster_late_client *c, struct cluster_host *h)
{
    static const struct cluster_conn_ops ops = {.reply = on_reply, .lost = on_lost};
    cluster_conn_close(&c->conn);
    *c = (struct cluster_late_client){.conn = {.ops = &ops, .ctx = c}};
    cluster_conn_open(&c->conn, h, 0);
}

static bool is_quorum(const struct cluster_late *l, unsigned key)
{
    return l->quorum != NULL && key % 2 == 1;
}

/* Sends "VERB key REST" in the key's keyspace. */
static void client_ask(const struct cluster_late *l, struct cluster_late_client *c, unsigned key,
                       const char *verb, const char *rest)
{
    c->awaited += 2;
    cluster_conn_say(&c->conn, FIRST_CLIENT + key, "KEYSPACE USE %s\r\n%s late%u %s\r\n",
                     is_quorum(l, key) ? l->quorum : "0", verb, key, rest);
}

static void write_old(struct cluster_late *l, struct cluster_host *h, unsigned key)
{
    struct cluster_late_client *c = &l->writers[key];
    client_open(c, h);
    if (is_quorum(l, key) || key % 8 < 4)
        client_ask(l, c, key, "SET", "old");
    else if (key % 8 < 6)
        client_ask(l, c, key, "EVAL \"return redis.call('SET', KEYS[1], 'old')\" 1", "");
    else
        client_ask(l, c, key, "MSET", "old late old");
    if (l->paused)
        cluster_conn_leave(&c->conn);
}

/* Sends the witness a command for each key, and retries on errors. Returns true once all
 * succeed. */
static bool witness_asked(struct cluster_late *l, const char *verb, const char *rest)
{
    struct cluster_host *h = cluster_sim_host(l->sim, l->witness);
    if (l->reader.awaited > 0)
        return false;
    if (l->asked_us != 0 && !l->reader.refused) {
        l->asked_us = 0;
        return true;
    }
    if (h == NULL || now_us(l) < l->asked_us + AGAIN_US)
        return false;
    l->asked_us = now_us(l);
    client_open(&l->reader, h);
    for (unsigned key = 0; key < CLUSTER_LATE_KEYS; key++)
        client_ask(l, &l->reader, key, verb, rest);
    return false;
}

/* --- steps --- */

static bool all_gave_up(const struct cluster_late *l)
{
    for (unsigned key = 0; key < CLUSTER_LATE_KEYS; key++)
        if (!l->paused && l->writers[key].awaited > 0)
            return false;
    return true;
}

static void end(struct cluster_late *l)
{
    for (unsigned key = 0; key < CLUSTER_LATE_KEYS; key++)
        cluster_conn_close(&l->writers[key].conn);
    cluster_conn_close(&l->reader.conn);
    l->step = CLUSTER_LATE_OVER;
}

static void judge(struct cluster_late *l)
{
    if (l->reader.saw_old)
        world_fail(l->sim->world, "late",
                   "a write that was held up at node %u for %" PRIu64
                   " ms (%s) has undone one that was acknowledged meanwhile",
                   l->node, (l->held_us - l->since_us) / 1000,
                   l->paused ? "the node was paused" : "its links stalled");
    end(l);
}

bool cluster_late_lasts(struct cluster_late *l)
{
    if (l->step == CLUSTER_LATE_COMES || l->step == CLUSTER_LATE_OVER)
        return false;
    if (l->rebooted != 0 && now_us(l) >= l->since_us + DOWN_US &&
        (process_state(l->sim->p[l->rebooted]) != PROCESS_DOWN ||
         process_start(l->sim->p[l->rebooted]) == 0))
        l->rebooted = 0;
    if (l->step == CLUSTER_LATE_HOLDS && now_us(l) >= l->settled_us && all_gave_up(l))
        l->step = CLUSTER_LATE_OVERWRITES;
    if (l->step == CLUSTER_LATE_OVERWRITES && witness_asked(l, "SET", "new")) {
        l->step = CLUSTER_LATE_READS;
        if (now_us(l) < l->held_us)
            world_mark(l->sim->world, "late_writes_overwritten");
    }
    if (l->step == CLUSTER_LATE_READS && now_us(l) >= l->held_us + ARRIVED_US &&
        witness_asked(l, "GET", "")) {
        judge(l);
    } else if (now_us(l) > l->since_us + DRILL_US) {
        world_fail(l->sim->world, "liveness", "step %d of cluster_late.h does not end", l->step);
        end(l);
    }
    return l->step != CLUSTER_LATE_OVER;
}

/* Picks up to three running members, starting at a random node. Returns how many it found. */
static unsigned draw_members(struct cluster_late *l, unsigned nodes[3])
{
    unsigned first = (unsigned)prng_below(&l->random, CLUSTER_SIM_NODES), count = 0;
    for (unsigned i = 0; i < CLUSTER_SIM_NODES && count < 3; i++) {
        unsigned node = 1 + (first + i) % CLUSTER_SIM_NODES;
        if (cluster_sim_host(l->sim, node) != NULL &&
            cluster_state_member(cluster_sim_newest(l->sim), node) != NULL)
            nodes[count++] = node;
    }
    return count;
}

static void stall(struct cluster_late *l, unsigned third)
{
    struct cluster_sim *s = l->sim;
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++)
        if (s->p[i] != NULL && i != l->node)
            net_clog(s->net, l->node, i, l->held_us);
    if (s->sync_always && prng_below(&l->random, 2) == 0) {
        world_mark(s->world, "late_writes_rebooted");
        l->rebooted = third;
        process_die(s->p[third], PROCESS_POWERCUT);
    } else {
        world_mark(s->world, "late_writes_stalled");
        sim_clock_step(process_clock(s->p[l->node]), now_us(l), -STEP_US);
    }
}

bool cluster_late_begins(struct cluster_late *l)
{
    unsigned nodes[3];
    if (l->step != CLUSTER_LATE_COMES)
        return false;
    l->step = CLUSTER_LATE_OVER;
    if (!l->sim->commands || prng_below(&l->random, ONE_IN) != 0 || draw_members(l, nodes) < 3)
        return false;
    struct cluster_host *h = cluster_sim_host(l->sim, nodes[0]);
    uint64_t timeout_us = timing_command_us(h->node); /* by the node's clock, which may be slow */
    timeout_us = timeout_us * 1000000 / (1000000 - SIM_CLOCK_DRIFT_PPM_MAX);
    l->step = CLUSTER_LATE_HOLDS;
    l->node = nodes[0];
    l->witness = nodes[1];
    l->paused = prng_below(&l->random, 3) == 0;
    l->since_us = now_us(l);
    l->settled_us = l->since_us + timeout_us;
    l->held_us = l->settled_us + WRITE_US;
    world_trace(l->sim->world, l->node, "late writes", {"paused", l->paused});
    if (l->paused) {
        world_mark(l->sim->world, "late_writes_paused");
        process_pause(h->p, l->held_us - l->since_us);
    } else {
        stall(l, nodes[2]);
    }
    for (unsigned key = 0; key < CLUSTER_LATE_KEYS; key++)
        write_old(l, h, key);
    return true;
}

void cluster_late_init(struct cluster_late *l, struct cluster_sim *s, const char *quorum)
{
    *l = (struct cluster_late){.sim = s, .quorum = quorum};
    l->random = world_prng(s->world, "cluster late", 0);
}
