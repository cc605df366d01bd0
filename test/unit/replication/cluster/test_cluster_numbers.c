/* Quorum keyspaces in the cluster log: how REPLICAS, READ and WRITE are stored and validated, and
 * what consistency levels mean. */
#include "cluster/state/cluster_numbers.h"

#include "cluster_check.h"

static struct cluster_state *make_state(uint64_t features)
{
    struct cluster_state *s = cluster_state_create();
    struct cluster_command c = make_found(CHECK_PARTITIONS, 3, 3);
    assert_int_equal(apply(s, &c).st, 0);
    for (uint64_t id = 1; id <= 5; id++) {
        c = make_add(id);
        c.add.features = features;
        assert_int_equal(apply(s, &c).st, 0);
    }
    c = (struct cluster_command){.code = CLUSTER_FEATURE, .feature = {WIRE_FEATURE_LAYERS}};
    assert_int_equal(apply(s, &c).st, 0);
    return s;
}

static struct cluster_state *make_quorum_state(void)
{
    struct cluster_state *s = make_state(wire_versions.features);
    struct cluster_command c = {.code = CLUSTER_FEATURE, .feature = {WIRE_FEATURE_QUORUM}};
    assert_int_equal(apply(s, &c).st, 0);
    return s;
}

static struct cluster_result create(struct cluster_state *s, const char *name, uint8_t replicas,
                                    uint8_t read, uint8_t write)
{
    struct cluster_command c = {
        .code = CLUSTER_QUORUM_CREATE,
        .quorum_create = {
            .name = slice_str(name), .replicas = replicas, .read = read, .write = write}};
    struct cluster_result result = apply(s, &c);
    assert_null(cluster_state_broken(s));
    return result;
}

static struct cluster_result alter(struct cluster_state *s, uint64_t id, uint8_t replicas,
                                   uint8_t read, uint8_t write, bool together)
{
    struct cluster_command c = {.code = CLUSTER_QUORUM_ALTER,
                                .quorum_alter = {.keyspace = (uint32_t)id,
                                                 .replicas = replicas,
                                                 .read = read,
                                                 .write = write,
                                                 .together = together}};
    struct cluster_result result = apply(s, &c);
    assert_null(cluster_state_broken(s));
    return result;
}

static void expect(const struct cluster_state *s, const char *name, unsigned replicas,
                   unsigned read, unsigned write)
{
    struct cluster_numbers n = cluster_numbers(s, cluster_state_keyspace(s, slice_str(name)));
    assert_int_equal(n.replicas, replicas);
    assert_int_equal(n.read, read);
    assert_int_equal(n.write, write);
}

/* Older builds refuse these commands, so this build does too until all members are upgraded. */
static void test_feature_first(void **state)
{
    struct cluster_state *s = make_state(3 | CHECK_LAYERS);
    struct cluster_command on = {.code = CLUSTER_FEATURE, .feature = {WIRE_FEATURE_QUORUM}};
    assert_int_equal(apply(s, &on).st, ST_VERSION);
    assert_int_equal(create(s, "q", 3, 0, 0).st, ST_VERSION);
    assert_int_equal(alter(s, CLUSTER_KEYSPACE_ZERO, 0, 1, 0, false).st, ST_VERSION);
    cluster_state_free(s);
}

static void test_numbers(void **state)
{
    struct cluster_state *s = make_quorum_state();
    uint64_t q = create(s, "q", 3, 0, 0).value;
    expect(s, "q", 3, 2, 2);
    expect(s, "0", 0, 0, 0);
    assert_null(cluster_state_setting(s, "quorum.2"));
    assert_int_equal(alter(s, q, 5, 0, 0, false).st, 0);
    expect(s, "q", 5, 3, 3); /* READ and WRITE default to a majority */
    assert_int_equal(alter(s, q, 0, 1, 5, false).st, 0);
    expect(s, "q", 5, 1, 5);
    assert_string_equal(cluster_state_setting(s, "quorum.2"), "read=1 write=5");
    assert_string_equal(alter(s, q, 3, 0, 0, false).why,
                        "WRITE 5 is more than the 3 replicas of keyspace q");
    assert_int_equal(alter(s, q, 3, 0, 2, false).st, 0);
    expect(s, "q", 3, 1, 2);
    assert_int_equal(alter(s, 99, 0, 1, 0, false).st, ST_NOTFOUND);
    assert_string_equal(alter(s, CLUSTER_KEYSPACE_ZERO, 0, 1, 0, false).why,
                        "keyspace 0 is strong: READ and WRITE are for keyspaces of MODE quorum");
    assert_string_equal(create(s, "r", 2, 3, 0).why,
                        "READ 3 is more than the 2 replicas of keyspace r");
    assert_int_equal(create(s, "r/\1", 2, 3, 0).st, ST_INVALID);

    /* READ and WRITE of keyspaces that share q's replicas must fit, too. */
    assert_int_equal(create(s, "r", 3, 3, 0).st, 0);
    assert_int_equal(alter(s, q, 2, 0, 0, false).st, ST_RANGE);
    assert_string_equal(alter(s, q, 2, 0, 0, true).why,
                        "READ 3 is more than the 2 replicas of keyspace r");
    expect(s, "r", 3, 3, 2);
    cluster_state_free(s);
}

static void put(struct cluster_state *s, const char *name, const char *value)
{
    struct cluster_command c = {
        .code = CLUSTER_SET,
        .set = {.name = slice_str(name), .present = 1, .value = slice_str(value)}};
    assert_int_equal(apply(s, &c).st, 0);
}

/* The setting that stores READ and WRITE tolerates fields of later builds, and is removed when
 * unused. */
static void test_kept_in_settings(void **state)
{
    struct cluster_state *s = make_quorum_state();
    uint64_t q = create(s, "q", 3, 1, 0).value;
    assert_string_equal(cluster_state_setting(s, "quorum.2"), "read=1");
    put(s, "quorum.2", "flushed=77  read=3 reads=1 write=x");
    expect(s, "q", 3, 3, 2);
    assert_int_equal(alter(s, q, 0, 0, 1, false).st, 0);
    assert_string_equal(cluster_state_setting(s, "quorum.2"), "read=3 write=1 flushed=77 reads=1");
    put(s, "quorum.20", "another");
    struct cluster_command c = {.code = CLUSTER_KEYSPACE_DROP,
                                .keyspace_drop = {.keyspace = (uint32_t)q}};
    assert_int_equal(apply(s, &c).st, 0);
    assert_null(cluster_state_setting(s, "quorum.2"));
    assert_non_null(cluster_state_setting(s, "quorum.20"));
    char name[8];
    for (unsigned i = 1; i < CLUSTER_SETTINGS_MAX; i++) {
        snprintf(name, sizeof(name), "x%u", i);
        put(s, name, "");
    }
    assert_int_equal(create(s, "q", 3, 1, 0).st, ST_LIMIT);
    assert_null(cluster_state_keyspace(s, slice_str("q")));
    cluster_state_free(s);
}

static void test_levels(void **state)
{
    static const struct {
        const char *name;
        unsigned of[4]; /* required replies with 1, 2, 3 and 5 replicas */
    } levels[] = {{"default", {0, 0, 0, 0}},
                  {"ONE", {1, 1, 1, 1}},
                  {"two", {2, 2, 2, 2}},
                  {"Quorum", {1, 2, 2, 3}},
                  {"all", {1, 2, 3, 5}}};
    static const unsigned replicas[] = {1, 2, 3, 5};
    for (int i = 0; i < CLUSTER_LEVEL_COUNT; i++) {
        assert_int_equal(cluster_level_find(slice_str(levels[i].name)), i);
        for (unsigned j = 0; j < 4; j++)
            assert_int_equal(cluster_level_replicas((enum cluster_level)i, replicas[j]),
                             levels[i].of[j]);
    }
    assert_int_equal(cluster_level_find(slice_str("three")), -1);
    assert_int_equal(cluster_level_find(slice_str("")), -1);
    assert_int_equal(cluster_level_find(slice_str("on")), -1);
}

/* Which READ and WRITE values give up ordering, and which allow stale reads. */
static void test_promise(void **state)
{
    char text[CLUSTER_PROMISE_BYTES];
    for (uint8_t n = 1; n <= RING_REPLICAS_MAX; n++) {
        for (uint8_t r = 1; r <= n; r++) {
            for (uint8_t w = 1; w <= n; w++) {
                cluster_numbers_promise(&(struct cluster_numbers){n, r, w, false}, text);
                assert_int_equal(strstr(text, "may show an old value") != NULL, r + w <= n);
                assert_int_equal(strstr(text, "the earlier one may win") != NULL, 2 * w <= n);
                assert_true(strlen(text) < CLUSTER_PROMISE_BYTES - 1);
            }
        }
    }
}

static void test_siblings(void **state)
{
    struct cluster_state *s = make_quorum_state();
    struct cluster_command on = {.code = CLUSTER_FEATURE, .feature = {WIRE_FEATURE_SIBLINGS}};
    struct cluster_command c = {.code = CLUSTER_SIBLINGS_CREATE,
                                .siblings_create = {.name = slice_str("carts"), .read = 1}};
    assert_int_equal(apply(s, &c).st, ST_VERSION);
    assert_int_equal(apply(s, &on).st, 0);
    c.siblings_create.number = 20;
    assert_int_equal(apply(s, &c).st, ST_VERSION); /* database numbers need another feature */
    c.siblings_create.number = 0;
    uint64_t carts = apply(s, &c).value;
    assert_int_equal(alter(s, carts, 0, 0, 3, false).st, 0);
    expect(s, "carts", 3, 1, 3);
    assert_true(cluster_numbers(s, cluster_state_keyspace(s, slice_str("carts"))).siblings);

    /* An existing keyspace does not get the option. */
    assert_int_equal(create(s, "q", 3, 0, 0).st, 0);
    c.siblings_create.name = slice_str("q");
    assert_int_equal(apply(s, &c).st, ST_EXISTS);
    assert_false(cluster_numbers(s, cluster_state_keyspace(s, slice_str("q"))).siblings);
    cluster_state_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_feature_first),    cmocka_unit_test(test_numbers),
        cmocka_unit_test(test_kept_in_settings), cmocka_unit_test(test_levels),
        cmocka_unit_test(test_promise),          cmocka_unit_test(test_siblings),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
