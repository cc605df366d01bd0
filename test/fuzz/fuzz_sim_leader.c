/* What a partition's leader gets from another member: the input is read as a message about healing,
 * and weighed as a command. The simulated cluster is bootstrapped once, and then stays paused. */
#include "cluster/driver/cluster_heal.h"
#include "machine/machine_bytes.h"
#include "machine/machine_weight.h"
#include "sim/node/cluster_app.h"

enum { NODES = 3, PARTITIONS = 4, INCARNATION = 7, LIMIT_BYTES = 1000 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Returns the leader of partition 0, which has the key "a". */
static struct cluster_host *bootstrap(void)
{
    static struct cluster_sim sim = {.partitions = PARTITIONS, .heals = true, .commands = true};
    static const struct net_rates rates = {.delay_min_us = 100, .delay_mean_us = 500};
    static const uint8_t value[200];
    sim.world = world_new(1);
    sim.net = net_new(sim.world, NODES, &rates);
    cluster_sim_begin(&sim);
    for (unsigned i = 1; i <= NODES; i++) {
        sim.expect[i] = NODES;
        sim.join[i] = sim.in[i] = true;
        sim.p[i] = process_new(&(struct process_options){
            .id = i, .world = sim.world, .net = sim.net, .app = &cluster_app, .ctx = &sim});
        CHECK(process_start(sim.p[i]) == 0);
    }
    for (unsigned step = 0; cluster_sim_unsettled(&sim, NODES) != NULL; step++) {
        CHECK(step < 600);
        world_run_until(sim.world, world_now_us(sim.world) + 100000);
    }
    struct cluster_host *h = cluster_sim_leader(&sim, 0);
    CHECK(h != NULL);
    const struct key key = group_key(groups_find(h->groups, 0), INCARNATION, slice_str("a"));
    engine_put(h->shard->engine, &key, &(struct record){.value = {value, sizeof(value)}});
    return h;
}

/* A replica counts as damaged only after a whole message that says so. */
static void check_heal(struct cluster_host *h, struct slice body)
{
    enum { DAMAGED = 2, OUTDATED = 6, BODY_BYTES = 11 };
    uint64_t from = process_id(h->p) % NODES + 1;
    bool damaged = body.len == BODY_BYTES && bytes_get_u16(body.data + 1) == 0 &&
                   (body.data[0] == DAMAGED ||
                    (body.data[0] == OUTDATED && bytes_get_u64(body.data + 3) == from));
    h->node->parts[0].heal = (struct node_heal){0};
    cluster_heal_heard(h->cluster, from, body);
    cluster_heal_heard(h->cluster, NODES + 1, body); /* not a member */
    cluster_slow_heard(h->cluster, from, body);
    cluster_slow_heard(h->cluster, NODES + 1, body);
    CHECK(cluster_heal_said(h->shard, 0, from) == damaged);
}

static uint64_t weigh(struct cluster_host *h, struct slice command, uint64_t bytes_max)
{
    struct machine_weight w;
    machine_weigh(h->parts[0].commands, groups_find(h->groups, 0), command, bytes_max, false, &w);
    weight_free(&w.weight);
    return weight_bytes(&w.weight);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct cluster_host *leader;
    const struct slice input = slice_make(data, size);
    if (leader == NULL)
        leader = bootstrap();
    check_heal(leader, input);
    uint64_t whole = weigh(leader, input, INT64_MAX), part = weigh(leader, input, LIMIT_BYTES);
    CHECK(part == whole || (part > LIMIT_BYTES && part < whole));
    struct machine_opened o;
    if (machine_is_short_set(input) && machine_bytes_open(input, &o) && o.commands == 1)
        CHECK(whole == 0);
    return 0;
}
