/* The work that a change of the cluster causes on each node, which adds up in large clusters. */
#include "cluster_rig.h"

static void start_nodes(unsigned count)
{
    rig_start(&rig, 1);
    for (unsigned i = 1; i <= count; i++)
        node_start(&rig, i, i <= 3 ? 3 : 0, true);
    settle(&rig, count, 60000);
}

/* Whether partitions move, and none of them has or gets a replica on this node. */
static bool is_bystander(const struct cluster_host *h)
{
    const struct cluster_view *view = h->shard->view;
    bool moving = false;
    for (unsigned p = 0; p < partitions; p++) {
        const struct ring_row *row = cluster_view_row(view, p);
        if (row->stage == RING_SETTLED)
            continue;
        if (ring_set_has_node(&row->owners, view->self) ||
            ring_set_has_node(&row->other, view->self))
            return false;
        moving = true;
    }
    return moving;
}

static void test_bystanders_of_moves_do_not_poll(void **state)
{
    unsigned seen = 0;
    start_nodes(7);
    node_start(&rig, 8, 0, true);
    for (unsigned ms = 0; ms < 10000; ms++) {
        rig_run(&rig, 1);
        for (unsigned i = 1; i <= 7; i++) {
            const struct cluster_host *h = cluster_sim_host(&rig.sim, i);
            const struct cluster_shard *cs = h->cluster->shards[0];
            if (cs->changed || !is_bystander(h))
                continue;
            seen++;
            assert_false(cs->soon);
        }
    }
    assert_true(seen > 0);
    settle(&rig, 8, 30000);
    rig_end(&rig);
}

static void test_unanswered_pulls_back_off(void **state)
{
    start_nodes(3);
    struct cluster *c = cluster_sim_host(&rig.sim, 1)->cluster;
    assert_in_range(count_pulls(&rig, 1, 3000), 2, 3);
    cluster_heard_epoch(c, 2, c->newest_epoch + 100); /* no node has this epoch */
    assert_in_range(count_pulls(&rig, 1, 100), 3, 4);
    assert_in_range(count_pulls(&rig, 1, 3000), 15, 20);
    rig_end(&rig);
}

static void test_a_new_state_ends_the_backoff(void **state)
{
    start_nodes(3);
    struct cluster *c = cluster_sim_host(&rig.sim, 1)->cluster;
    cluster_heard_epoch(c, 2, c->newest_epoch + 1);
    rig_run(&rig, 2000);
    new_epoch(&rig, 1);
    rig_run(&rig, 1000);
    cluster_heard_epoch(c, 2, c->newest_epoch + 1);
    assert_in_range(count_pulls(&rig, 1, 100), 3, 4);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_bystanders_of_moves_do_not_poll),
        cmocka_unit_test(test_unanswered_pulls_back_off),
        cmocka_unit_test(test_a_new_state_ends_the_backoff),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
