/* Leaders stay evenly spread as clusters grow and shrink. */
#include "placement_check.h"

#include "ring/leaders.h"

/* Builds a map in which every layer has the cluster's rows. */
static struct ring_map *make_map(const struct cluster *c, unsigned layers)
{
    struct ring_map *map = ring_map_create(c->partitions);
    ring_map_begin(map);
    for (unsigned m = 0; m < c->member_count; m++)
        assert_int_equal(ring_map_put_member(map, &c->members[m]), 0);
    for (unsigned i = 0; i < layers; i++) {
        unsigned layer;
        assert_int_equal(ring_map_add_layer(map, RING_STRONG, c->replicas, &layer), 0);
        for (unsigned p = 0; p < c->partitions; p++) {
            struct ring_set set = {.count = c->rows[p].count};
            for (unsigned r = 0; r < set.count; r++)
                set.list[r] = (struct ring_replica){1 + r, c->rows[p].nodes[r]};
            assert_int_equal(ring_map_place(map, layer, p, &set), 0);
        }
    }
    return map;
}

static void propose(struct cluster *c)
{
    struct placement_input input = {.members = c->members,
                                    .member_count = c->member_count,
                                    .partitions = c->partitions,
                                    .replicas = c->replicas,
                                    .current = c->placed ? c->rows : NULL};
    struct placement_row *rows = mem_zalloc(c->partitions * sizeof(*rows));
    placement_report_done(&c->report);
    assert_int_equal(placement_propose(&input, rows, &c->report), 0);
    free(c->rows);
    c->rows = rows;
    c->placed = true;
}

/* Counts the partitions that each member leads. */
static void count_leads(const struct cluster *c, unsigned layers, const char *zone,
                        unsigned *ret_leads)
{
    struct ring_map *map = make_map(c, layers);
    uint8_t *owners = mem_alloc(c->partitions * layers + 1);
    ring_leaders(map, (1u << layers) - 1, zone, owners);
    memset(ret_leads, 0, c->member_count * sizeof(*ret_leads));
    for (unsigned layer = 0; layer < layers; layer++) {
        for (unsigned p = 0; p < c->partitions; p++) {
            unsigned owner = owners[layer == 0 ? p : layer * c->partitions + 1 + p];
            assert_true(owner < c->rows[p].count);
            for (unsigned m = 0; m < c->member_count; m++)
                ret_leads[m] += c->members[m].id == c->rows[p].nodes[owner];
        }
    }
    free(owners);
    ring_map_free(map);
}

/* Nodes join one by one. From three nodes on, none leads more than two partitions above its share.
 * Always choosing the first owner would exceed that. */
static void test_growing(void **state)
{
    unsigned first_owners_worst = 0;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct prng prng = prng_make(seed);
        struct cluster c = {.partitions = seed % 2 ? 64 : 256, .replicas = 3};
        for (unsigned m = 0; m < 12; m++) {
            unsigned leads[12], first[12] = {0};
            c.members[c.member_count++] = make_member(prng_u64(&prng) | 1, m, 100);
            if (m < 2)
                continue;
            propose(&c);
            unsigned layers = 1 + seed % 3, share = layers * c.partitions / c.member_count;
            count_leads(&c, layers, "", leads);
            for (unsigned i = 0; i < c.member_count; i++) {
                assert_in_range(leads[i], share - 2, share + 2);
                for (unsigned p = 0; p < c.partitions; p++)
                    first[i] += c.rows[p].nodes[0] == c.members[i].id;
                if (first[i] > c.partitions / c.member_count + first_owners_worst)
                    first_owners_worst = first[i] - c.partitions / c.member_count;
            }
        }
        cluster_done(&c);
    }
    assert_true(first_owners_worst > 2);
}

/* Leaders follow the weights. A leaving or zero-weight node leads only what no other node can. */
static void test_weights(void **state)
{
    unsigned leads[4] = {0};
    struct cluster c = {.partitions = 256, .replicas = 3, .member_count = 3};
    c.members[0] = make_member(11, 0, 100);
    c.members[1] = make_member(22, 1, 100);
    c.members[2] = make_member(33, 2, 200);
    propose(&c);
    count_leads(&c, 1, "", leads);
    assert_in_range(leads[0], 63, 65);
    assert_in_range(leads[2], 127, 129);
    c.members[2].state = RING_LEAVING; /* it still has its replicas */
    count_leads(&c, 1, "", leads);
    assert_int_equal(leads[0], 128);
    assert_int_equal(leads[2], 0);
    cluster_done(&c);
}

/* The nodes of the zone share all leaderships. A zone that can't lead changes nothing. */
static void test_zone(void **state)
{
    unsigned leads[6], plain[6];
    struct cluster c = {.partitions = 256, .replicas = 3, .member_count = 6};
    for (unsigned m = 0; m < c.member_count; m++)
        c.members[m] = make_member(11 + m, m / 3, 100);
    propose(&c);
    count_leads(&c, 1, "zone-1", leads);
    for (unsigned m = 0; m < 3; m++) {
        assert_int_equal(leads[m], 0);
        assert_in_range(leads[3 + m], 85, 86);
        c.members[3 + m].state = RING_LEAVING;
    }
    count_leads(&c, 1, "zone-1", leads);
    count_leads(&c, 1, "", plain);
    assert_memory_equal(leads, plain, sizeof(leads));
    cluster_done(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_growing),
        cmocka_unit_test(test_weights),
        cmocka_unit_test(test_zone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
