/* For tests of the lane (route/lane/lane.h): measures the cost of requests in script runs, log
 * entries and transaction steps. Each script calls PING once, which counts its runs. */
#pragma once

#include "catalog/command.h"
#include "machine/machine_private.h"
#include "reach_rig.h"
#include "route/reach.h"

#define EVAL(text) "EVAL \"redis.call('PING') " text "\" "
#define COUNT      EVAL("return redis.call('INCR', KEYS[1])") "1 "
#define OUTSIDER   4 /* a node without groups */

struct cost {
    uint64_t runs, entries, steps, reruns;
};

static unsigned partition_of(const char *key)
{
    return key_make(slice_str(key), 0, PARTITIONS, 0).partition;
}

static struct group *group_of(unsigned partition)
{
    return groups_find(host_of(&rig, leader_of(&rig, partition))->on.groups, partition);
}

/* Returns the cost since the last call. Only the entries of {a}'s partition count. */
static struct cost cost(void)
{
    static struct cost before;
    struct cost now = {.entries = group_applied(group_of(partition_of("a")))};
    for (unsigned i = 1; i <= rig.count; i++) {
        const struct front *f = host_of(&rig, i)->front;
        now.runs += f->stats[command_find(slice_str("ping"))->id].calls;
        now.reruns += f->node->metrics[0].script_reruns;
        for (unsigned p = 0; p < PARTITIONS; p++)
            now.steps += f->reach->parts[p].steps;
    }
    struct cost since = {now.runs - before.runs, now.entries - before.entries,
                         now.steps - before.steps, now.reruns - before.reruns};
    before = now;
    return since;
}

static inline void expect_cost(uint64_t runs, uint64_t entries, uint64_t steps)
{
    struct cost c = cost();
    if (c.runs != runs || c.entries != entries || c.steps != steps)
        fail_msg("%" PRIu64 " runs, %" PRIu64 " entries, %" PRIu64 " steps; expected %" PRIu64
                 ", %" PRIu64 ", %" PRIu64,
                 c.runs, c.entries, c.steps, runs, entries, steps);
}

/* Starts the cluster and returns a client of OUTSIDER. After the warm-up, the node knows that this
 * client's scripts are quick. */
static struct client *start(uint64_t seed)
{
    rig_start(&rig, seed, OUTSIDER, 3);
    rig_leaders(&rig);
    assert_int_equal(1u << partition_of("a") | 1u << partition_of("b") | 1u << partition_of("c") |
                         1u << partition_of("d"),
                     0xf);
    struct client *c = client_connect(&rig, OUTSIDER);
    client_expect(c, COUNT "{a}warm", ":1\r\n");
    cost();
    return c;
}

static void end(struct client *c)
{
    client_free(c);
    rig_end(&rig);
}

static void say(struct client *c, const char *lines)
{
    buffer_clear(&c->out);
    client_send(c, lines, strlen(lines));
}

static inline void expect_said(struct client *c, const char *reply)
{
    for (unsigned n = 0; n < 20000 && c->out.len < strlen(reply); n++)
        rig_run(&rig, 1000);
    if (!slice_equal(buffer_slice(&c->out), slice_str(reply)))
        fail_msg("expected <%s>, got <%.*s>", reply, (int)c->out.len, (const char *)c->out.data);
}

static inline const char *text_of(struct buffer *b)
{
    buffer_append_u8(b, 0);
    return (const char *)b->data;
}

static inline void push_out(struct client *c)
{
    static char line[60100];
    for (unsigned k = 0; k < 200; k++) {
        snprintf(line, sizeof(line), "SET {a}other%u %060000u", k, k);
        client_expect(c, line, "+OK\r\n");
    }
    rig_run(&rig, 2000000);
    cost();
}

static inline uint64_t cold_waits(void)
{
    return host_of(&rig, leader_of(&rig, partition_of("a")))->on.node->metrics[0].cold_waits;
}

static bool has_locks(const char *key)
{
    struct machine_gate gate;
    return machine_gate_look(group_of(partition_of(key)), &gate) == 0 && gate.txns > 0;
}

/* The client's node stalls while its transaction has {a}held locked. */
static inline void hold_lock(struct client *c, uint64_t us)
{
    say(c, "MSET {a}held 5 b 5\r\n");
    for (unsigned n = 0; n < 10000 && !has_locks("a"); n++)
        rig_run(&rig, 10);
    assert_true(has_locks("a"));
    process_pause(rig.p[c->node], us);
}
