/* Settings of the cluster: what is taken, what holds, and what another version has set. */
#include "cluster/state/cluster_setting.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/status.h"

static void put(struct cluster_state *s, const char *name, const char *value)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_result result;
    struct cluster_command c = {
        .code = CLUSTER_SET,
        .set = {.name = slice_str(name), .present = 1, .value = slice_str(value)}};
    cluster_command_encode(&bytes, &c);
    cluster_state_apply(s, buffer_slice(&bytes), &result);
    assert_int_equal(result.st, 0);
}

static void test_values(void **state)
{
    uint64_t value = 7;
    assert_int_equal(cluster_setting_find(slice_str("MOVES")), CLUSTER_SETTING_MOVES);
    assert_int_equal(cluster_setting_find(slice_str("move")), -1);
    assert_int_equal(cluster_setting_find(slice_str("")), -1);
    assert_int_equal(cluster_setting_parse(CLUSTER_SETTING_MOVES, slice_str("-1"), &value),
                     ST_INVALID);
    assert_int_equal(cluster_setting_parse(CLUSTER_SETTING_MOVES, slice_str("1025"), &value),
                     ST_RANGE);
    assert_true(cluster_setting_parse(CLUSTER_SETTING_AUTO_REMOVE_AFTER, slice_str("90"), &value) <
                0); /* of what unit? */
    assert_int_equal(value, 7);
    assert_int_equal(
        cluster_setting_parse(CLUSTER_SETTING_AUTO_REMOVE_AFTER, slice_str("2m"), &value), 0);
    assert_int_equal(value, 120000);
    assert_int_equal(
        cluster_setting_parse(CLUSTER_SETTING_AUTO_REMOVE_AFTER, slice_str("0"), &value), 0);
    assert_int_equal(value, 0);
    assert_int_equal(
        cluster_setting_parse(CLUSTER_SETTING_QUORUM_KEYSPACES, slice_str("YES"), &value), 0);
    assert_int_equal(value, 1);
    assert_int_equal(
        cluster_setting_parse(CLUSTER_SETTING_QUORUM_KEYSPACES, slice_str("no"), &value), 0);
    assert_int_equal(value, 0);
    assert_int_equal(
        cluster_setting_parse(CLUSTER_SETTING_QUORUM_KEYSPACES, slice_str("on"), &value),
        ST_INVALID);
}

static void test_what_holds(void **state)
{
    struct cluster_state *s = cluster_state_create();
    struct cluster_result result;
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_command c = {
        .code = CLUSTER_FOUND,
        .found = {
            .cluster = 1, .partitions = 8, .replicas = 3, .founders = {.count = 1, .list = {9}}}};
    assert_int_equal(cluster_setting(s, CLUSTER_SETTING_MOVES), 16); /* before there is a cluster */
    cluster_command_encode(&bytes, &c);
    cluster_state_apply(s, buffer_slice(&bytes), &result);
    assert_int_equal(result.st, 0);
    put(s, "moves", "3");
    put(s, "moves-per-node", "many"); /* says a version of another time */
    assert_int_equal(cluster_setting(s, CLUSTER_SETTING_MOVES), 3);
    assert_int_equal(cluster_setting(s, CLUSTER_SETTING_MOVES_PER_NODE), 2);
    cluster_state_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_values),
        cmocka_unit_test(test_what_holds),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
