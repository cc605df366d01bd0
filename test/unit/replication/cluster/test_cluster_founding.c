/* Clusters that are bootstrapped with keyspaces 0 to 15 in MODE QUORUM. */
#include "cluster/state/cluster_founding.h"

#include "base/check.h"
#include "cluster/state/cluster_numbers.h"
#include "cluster_check.h"
#include "wire/version.h"

static struct cluster_command make_quorum(unsigned replicas, unsigned read, unsigned write,
                                          struct buffer *incarnations)
{
    struct cluster_found f = make_found(CHECK_PARTITIONS, replicas, 3).found;
    buffer_clear(incarnations);
    for (uint32_t i = 0; i < CLUSTER_FOUND_KEYSPACES_MAX; i++)
        buffer_append_u32(incarnations, i);
    return (struct cluster_command){.code = CLUSTER_QUORUM_FOUND,
                                    .quorum_found = {f.cluster, f.partitions, f.replicas,
                                                     f.founders, 16, buffer_slice(incarnations),
                                                     (uint8_t)read, (uint8_t)write}};
}

static struct cluster_numbers numbers_of(const struct cluster_state *s, const char *name)
{
    return cluster_numbers(s, cluster_state_keyspace(s, slice_str(name)));
}

static void test_founded(void **state)
{
    BUFFER_AUTO struct buffer incarnations = {0};
    struct cluster_state *s = cluster_state_create();
    struct cluster_command c = make_quorum(3, 4, 0, &incarnations);
    assert_string_equal(apply(s, &c).why, "of 3 replicas 4 can't answer");
    c = make_quorum(3, 1, 0, &incarnations);
    assert_int_equal(apply(s, &c).st, 0);
    assert_null(cluster_state_broken(s));
    assert_true(cluster_state_is_quorum(s, 0));
    for (unsigned i = 0; i < CLUSTER_FOUND_KEYSPACES_MAX; i++) {
        char name[4];
        snprintf(name, sizeof(name), "%u", i);
        struct cluster_numbers n = numbers_of(s, name);
        assert_int_equal(n.replicas, 3);
        assert_int_equal(n.read, 1);
        assert_int_equal(n.write, 2);
    }
    assert_int_equal(apply(s, &c).st, ST_EXISTS);

    /* From the start, only nodes that support the feature are admitted. */
    c = make_add(1);
    assert_string_equal(
        apply(s, &c).why,
        "the cluster uses features that this version does not know (1000)"); /* 1 << 12 */
    for (uint64_t id = 1; id <= 3; id++) {
        c = make_add(id);
        c.add.features = wire_versions.features;
        assert_int_equal(apply(s, &c).st, 0);
    }

    /* A keyspace without a MODE is strong here, too. */
    c = (struct cluster_command){
        .code = CLUSTER_KEYSPACE_CREATE,
        .keyspace_create = {.name = slice_str("locks"), .mode = RING_STRONG}};
    assert_int_equal(apply(s, &c).st, 0);
    assert_int_equal(numbers_of(s, "locks").replicas, 0);
    assert_null(cluster_state_broken(s));
    cluster_state_free(s);
}

static void test_bytes(void **state)
{
    static const struct cluster_founding plain = {0}, strong = {.mode = RING_STRONG},
                                         quorum = {RING_QUORUM, 5, 1, 5, 0};
    BUFFER_AUTO struct buffer bytes = {0};
    cluster_founding_put(&bytes, plain);
    cluster_founding_put(&bytes, strong);
    assert_int_equal(bytes.len, 0); /* the encoding of older builds */
    assert_true(cluster_founding_equal(cluster_founding_get(buffer_slice(&bytes)), strong));
    cluster_founding_put(&bytes, quorum);
    assert_int_equal(bytes.len, CLUSTER_FOUNDING_BYTES);
    assert_true(cluster_founding_equal(cluster_founding_get(buffer_slice(&bytes)), quorum));
    assert_false(cluster_founding_equal(plain, quorum));
}

/* A node later started with other bootstrap settings reports the effective ones. A node without
 * such settings reports nothing. */
static void test_differs(void **state)
{
    BUFFER_AUTO struct buffer incarnations = {0};
    char text[CLUSTER_HOLDS_BYTES];
    struct cluster_state *s = cluster_state_create();
    struct cluster_command c = make_quorum(3, 0, 3, &incarnations);
    assert_int_equal(apply(s, &c).st, 0);
    static const struct cluster_founding same[] = {
        {0}, {.mode = RING_QUORUM}, {RING_QUORUM, 3, 0, 3, 0}, {RING_QUORUM, 3, 2, 3, 0}};
    static const struct cluster_founding other[] = {
        {.mode = RING_STRONG}, {RING_QUORUM, 5, 0, 0, 0}, {RING_QUORUM, 3, 1, 0, 0}};
    for (size_t i = 0; i < ARRAY_SIZE(same); i++)
        assert_false(cluster_founding_differs(same[i], s, text));
    for (size_t i = 0; i < ARRAY_SIZE(other); i++) {
        assert_true(cluster_founding_differs(other[i], s, text));
        assert_non_null(strstr(text, "has MODE quorum REPLICAS 3 READ 2 WRITE 3. "));
        assert_non_null(strstr(text, "KEYSPACE ALTER changes the numbers"));
    }
    cluster_state_free(s);

    s = cluster_state_create();
    c = make_found(CHECK_PARTITIONS, 2, 3);
    assert_int_equal(apply(s, &c).st, 0);
    assert_true(cluster_founding_differs(same[1], s, text));
    assert_non_null(strstr(text, "has MODE strong REPLICAS 2. "));
    cluster_state_free(s);
}

static void test_timed_bytes(void **state)
{
    static const struct cluster_founding usual = {.election_ms = 300}, slow = {.election_ms = 5000};
    BUFFER_AUTO struct buffer bytes = {0};
    cluster_founding_put(&bytes, usual);
    assert_int_equal(bytes.len, 0); /* so older builds can join the bootstrap */
    assert_true(cluster_founding_equal(usual, (struct cluster_founding){0}));
    assert_false(cluster_founding_equal(usual, slow));
    cluster_founding_put(&bytes, slow);
    assert_int_equal(cluster_founding_get(buffer_slice(&bytes)).election_ms, 5000);
}

static void test_timed(void **state)
{
    char text[CLUSTER_HOLDS_BYTES];
    struct cluster_found f = make_found(CHECK_PARTITIONS, 3, 3).found;
    struct cluster_state *s = cluster_state_create();
    struct cluster_command c = {.code = CLUSTER_TIMED_FOUND,
                                .timed_found = {.cluster = f.cluster,
                                                .partitions = f.partitions,
                                                .replicas = f.replicas,
                                                .founders = f.founders,
                                                .mode = RING_QUORUM,
                                                .election_ms = 299}};
    assert_int_equal(apply(s, &c).st, ST_INVALID);
    c.timed_found.election_ms = 5000;
    assert_int_equal(apply(s, &c).st, 0);
    assert_string_equal(cluster_state_setting(s, "election-timeout"), "5s");
    assert_true(cluster_state_features(s) >> WIRE_FEATURE_ELECTION_TIMEOUT & 1);
    assert_true(cluster_state_is_quorum(s, 0));
    assert_false(cluster_founding_timeout_differs((struct cluster_founding){0}, s, text));
    assert_false(
        cluster_founding_timeout_differs((struct cluster_founding){.election_ms = 5000}, s, text));
    assert_true(
        cluster_founding_timeout_differs((struct cluster_founding){.election_ms = 300}, s, text));
    assert_non_null(strstr(text, "has election-timeout 5s"));
    cluster_state_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_founded), cmocka_unit_test(test_bytes),
        cmocka_unit_test(test_differs), cmocka_unit_test(test_timed_bytes),
        cmocka_unit_test(test_timed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
