/* A node needs snapshots of many partitions. Each open export holds memory and files of the cold
 * tier, so their number must not grow when that node's answers stop for a while. */
#include "group/group_private.h"

#include "cluster_rig.h"

#define PARTITIONS  64
#define ROW_BYTES   6000
#define ROWS        5 /* of each partition: more than its log keeps, and than one chunk */
#define EXPORTS_MAX 8 /* as in group_export.c */

static void on_written(struct group_proposal *p, int st, struct slice result)
{
    assert_int_equal(st, 0);
    free(p);
}

/* The rig's values are short, so these rows have long keys. */
static void write_long_rows(unsigned node, uint8_t row)
{
    struct cluster_host *h = cluster_sim_host(&rig.sim, node);
    uint8_t command[ROW_BYTES] = {0};
    bytes_put_u32(command, node_keyspace(h->node, 0));
    command[ROW_BYTES - 1] = row;
    for (unsigned partition = 0; partition < PARTITIONS; partition++) {
        struct group *g = groups_find(h->groups, partition);
        if (!group_leads(g))
            continue;
        struct group_proposal *p = mem_zalloc(sizeof(*p));
        p->done = on_written;
        assert_int_equal(group_propose(g, p, slice_make(command, sizeof(command))), 0);
    }
    process_ready(rig.sim.p[node]);
}

static unsigned open_exports(unsigned node)
{
    unsigned count = 0;
    list_foreach (link, &cluster_sim_host(&rig.sim, node)->groups->exports)
        count++;
    return count;
}

static void test_silent_receiver_gets_no_further_exports(void **state)
{
    partitions = PARTITIONS;
    rig_start(&rig, 1);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    process_die(rig.sim.p[3], PROCESS_KILL);
    rig_run(&rig, 5000);
    for (uint8_t row = 0; row < ROWS; row++) {
        for (unsigned i = 1; i <= 2; i++)
            write_long_rows(i, row);
        rig_run(&rig, 1000);
    }
    for (unsigned i = 1; i <= 2; i++) /* the logs are truncated behind a flush */
        cluster_sim_host(&rig.sim, i)->groups->flush_wanted = true;
    rig_run(&rig, 20000);
    net_narrow(rig.net, 1, 3, 100000);
    node_start(&rig, 3, 3, true);
    rig_run(&rig, 3000);
    unsigned before = open_exports(1); /* some may be read to their end, and need no turn */
    assert_in_range(before, EXPORTS_MAX, 2 * EXPORTS_MAX);
    net_narrow(rig.net, 1, 3, 0);
    net_clog(rig.net, 1, 3, world_now_us(rig.world) + 15000000);
    for (unsigned second = 0; second < 14; second++) {
        rig_run(&rig, 1000);
        assert_in_range(open_exports(1), EXPORTS_MAX, before + EXPORTS_MAX);
    }
    rig_run(&rig, 20000);
    assert_true(cluster_sim_host(&rig.sim, 3)->groups->counters.snapshots_installed >= PARTITIONS);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_silent_receiver_gets_no_further_exports),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
