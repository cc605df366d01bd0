/* Users in the cluster log: the feature gate, racing changes, and the encoding. */
#include "cluster_check.h"

static struct cluster_state *make_state(uint64_t features)
{
    struct cluster_state *s = cluster_state_create();
    struct cluster_command c = make_found(CHECK_PARTITIONS, 3, 3);
    assert_int_equal(apply(s, &c).st, 0);
    for (uint64_t id = 1; id <= 3; id++) {
        c = make_add(id);
        c.add.features = features;
        assert_int_equal(apply(s, &c).st, 0);
    }
    return s;
}

static struct cluster_result switch_on(struct cluster_state *s)
{
    struct cluster_command c = {.code = CLUSTER_FEATURE, .feature = {WIRE_FEATURE_USERS}};
    return apply(s, &c);
}

static uint64_t epoch_of(const struct cluster_state *s)
{
    struct slice users;
    return cluster_state_users(s, &users);
}

static struct cluster_result set(struct cluster_state *s, const char *name, const char *rules)
{
    struct cluster_command c = {
        .code = CLUSTER_USER_SET,
        .user_set = {.name = slice_str(name), .epoch = epoch_of(s), .rules = slice_str(rules)}};
    struct cluster_result result = apply(s, &c);
    assert_null(cluster_state_broken(s));
    return result;
}

static struct cluster_result drop(struct cluster_state *s, const char *names)
{
    struct cluster_command c = {.code = CLUSTER_USER_DROP,
                                .user_drop = {.epoch = epoch_of(s), .names = slice_str(names)}};
    return apply(s, &c);
}

/* Checks the users against `wanted`, written as "name=rules ...". */
static void expect(const struct cluster_state *s, const char *wanted)
{
    struct slice users;
    char text[256] = "";
    size_t at = 3, len = 0;
    cluster_state_users(s, &users);
    while (at < users.len) {
        size_t name = users.data[at], rules = bytes_get_u16(users.data + at + 1 + name);
        len += (size_t)snprintf(text + len, sizeof(text) - len, "%s%.*s=%.*s", len > 0 ? " " : "",
                                (int)name, (const char *)users.data + at + 1, (int)rules,
                                (const char *)users.data + at + 3 + name);
        at += 3 + name + rules;
    }
    assert_string_equal(text, wanted);
}

static void test_feature_first(void **state)
{
    struct cluster_state *s =
        make_state(wire_versions.features & ~(UINT64_C(1) << WIRE_FEATURE_USERS));
    assert_int_equal(switch_on(s).st, ST_VERSION);
    assert_int_equal(set(s, "a", "on").st, ST_VERSION);
    assert_int_equal(drop(s, "a").st, ST_VERSION);
    assert_int_equal(epoch_of(s), 0);
    cluster_state_free(s);
}

static void test_changes(void **state)
{
    struct cluster_state *s = make_state(wire_versions.features);
    assert_int_equal(switch_on(s).st, 0);
    assert_int_equal(set(s, "m", "on").st, 0);
    assert_int_equal(set(s, "z", "off").st, 0);
    assert_int_equal(set(s, "a", "on +get").st, 0);
    expect(s, "a=on +get m=on z=off");
    assert_int_equal(set(s, "m", "off").st, 0);
    expect(s, "a=on +get m=off z=off");
    assert_int_equal(set(s, "b c", "on").st, ST_INVALID);
    assert_int_equal(set(s, "", "on").st, ST_INVALID);
    assert_int_equal(drop(s, "z nobody a").value, 2);
    expect(s, "m=off");

    /* A change based on a stale epoch is refused. */
    struct cluster_command late = {.code = CLUSTER_USER_SET,
                                   .user_set = {.name = slice_str("m"), .epoch = 1}};
    assert_int_equal(apply(s, &late).st, ST_AGAIN);
    struct cluster_command first = {.code = CLUSTER_USERS_BEGIN,
                                    .users_begin = {.users = slice_make("\1\0\0", 3)}};
    assert_int_equal(apply(s, &first).st, ST_AGAIN);
    cluster_state_free(s);
}

static void test_first_of_a_node(void **state)
{
    static const char users[] = "\1\2\0\1a\2\0on\1b\0\0";
    static const char unordered[] = "\1\2\0\1b\0\0\1a\0\0";
    struct cluster_state *s = make_state(wire_versions.features);
    struct cluster_command c = {.code = CLUSTER_USERS_BEGIN};
    assert_int_equal(switch_on(s).st, 0);
    for (size_t len = 0; len < sizeof(users) - 1; len++) {
        c.users_begin.users = slice_make(users, len);
        assert_int_equal(apply(s, &c).st, ST_INVALID);
    }
    c.users_begin.users = slice_make(unordered, sizeof(unordered) - 1);
    assert_int_equal(apply(s, &c).st, ST_INVALID);
    c.users_begin.users = slice_make(users, sizeof(users) - 1);
    assert_int_equal(apply(s, &c).st, 0);
    expect(s, "a=on b=");
    cluster_state_free(s);
}

static void test_bytes(void **state)
{
    struct cluster_state *s = make_state(wire_versions.features), *again;
    BUFFER_AUTO struct buffer before = {0}, bytes = {0}, same = {0};
    cluster_state_encode(&before, s);
    assert_true(before.data[0] < 3); /* without users, older builds can read the state */
    assert_int_equal(switch_on(s).st, 0);
    assert_int_equal(set(s, "a", "on").st, 0);
    cluster_state_encode(&bytes, s);
    assert_int_equal(cluster_state_decode(buffer_slice(&bytes), &again), 0);
    expect(again, "a=on");
    assert_int_equal(epoch_of(again), epoch_of(s));
    cluster_state_encode(&same, again);
    assert_true(slice_equal(buffer_slice(&bytes), buffer_slice(&same)));
    cluster_state_free(again);
    for (size_t len = 0; len < bytes.len; len++)
        assert_int_not_equal(cluster_state_decode(slice_make(bytes.data, len), &again), 0);
    cluster_state_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_feature_first),
        cmocka_unit_test(test_changes),
        cmocka_unit_test(test_first_of_a_node),
        cmocka_unit_test(test_bytes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
