/* The cluster's password: how members agree on it, and what changes it afterwards. */
#include "cluster_check.h"

#include "cluster/state/cluster_password.h"

#define MEMBERS 3

static void add(struct cluster_state *s, uint64_t id)
{
    struct cluster_command c = make_add(id);
    c.add.features = WIRE_BIT(WIRE_FEATURE_RELEASE);
    assert_int_equal(apply(s, &c).st, 0);
}

static void finish_upgrade(struct cluster_state *s)
{
    struct cluster_command c = {.code = CLUSTER_FEATURE, .feature = {WIRE_FEATURE_RELEASE}};
    assert_int_equal(apply(s, &c).st, 0);
}

static struct cluster_state *make_state(unsigned members)
{
    struct cluster_state *s = cluster_state_create();
    struct cluster_command c = make_found(CHECK_PARTITIONS, 3, MEMBERS);
    assert_int_equal(apply(s, &c).st, 0);
    for (uint64_t id = 1; id <= members; id++)
        add(s, id);
    return s;
}

static bool obeys(struct cluster_state *s, enum cluster_password_step step, uint64_t node,
                  uint64_t epoch, const char *digest)
{
    struct cluster_command c = {
        .code = CLUSTER_PASSWORD,
        .password = {
            .step = (uint8_t)step, .epoch = epoch, .node = node, .digest = slice_str(digest)}};
    bool allowed = cluster_password_allowed(s, &c.password);
    assert_int_equal(apply(s, &c).st == 0, allowed);
    assert_null(cluster_state_broken(s));
    return allowed;
}

static void test_offers_wait_for_the_bit_and_all_founders(void **state)
{
    struct cluster_state *s = make_state(MEMBERS - 1);
    assert_false(obeys(s, PASSWORD_SET, 0, 0, "a"));
    finish_upgrade(s);
    assert_false(obeys(s, PASSWORD_OFFER_BINDING, 1, 0, "a"));
    add(s, MEMBERS);
    assert_false(obeys(s, PASSWORD_OFFER_BINDING, 9, 0, "a"));
    assert_false(obeys(s, PASSWORD_OFFER_BINDING, 1, 0, "a b"));
    assert_true(obeys(s, PASSWORD_OFFER_BINDING, 1, 0, "a"));
    cluster_state_free(s);
}

static void test_all_members_accept_in_turn(void **state)
{
    struct cluster_state *s = make_state(MEMBERS);
    finish_upgrade(s);
    assert_true(obeys(s, PASSWORD_OFFER, 2, 0, "b"));
    assert_false(obeys(s, PASSWORD_OFFER, 3, 0, "a"));
    assert_true(obeys(s, PASSWORD_OFFER, 1, 0, "a"));
    for (uint64_t id = 1; id <= MEMBERS; id++) {
        assert_int_equal(cluster_passwords(s).epoch, 0);
        assert_int_equal(cluster_password_awaited(s), id);
        assert_false(obeys(s, PASSWORD_ACCEPT, id % MEMBERS + 1, 0, "a"));
        assert_false(obeys(s, PASSWORD_ACCEPT, id, 0, "b"));
        assert_true(obeys(s, PASSWORD_ACCEPT, id, 0, "a"));
    }
    const struct cluster_passwords p = cluster_passwords(s);
    assert_string_equal(p.digest, "a");
    assert_true(p.epoch == cluster_state_epoch(s) && p.revoked == 0);
    assert_int_equal(cluster_password_awaited(s), 0);
    assert_false(obeys(s, PASSWORD_OFFER_BINDING, 1, 0, "b"));
    cluster_state_free(s);
}

static void test_only_an_offer_that_does_not_bind_is_withdrawn(void **state)
{
    struct cluster_state *s = make_state(MEMBERS);
    finish_upgrade(s);
    assert_true(obeys(s, PASSWORD_OFFER, 2, 0, "a"));
    assert_false(obeys(s, PASSWORD_OFFER, 1, 0, ""));
    assert_true(obeys(s, PASSWORD_OFFER, 2, 0, ""));
    assert_int_equal(cluster_password_awaited(s), 0);
    assert_true(obeys(s, PASSWORD_OFFER, 1, 0, "a"));
    assert_true(obeys(s, PASSWORD_OFFER_BINDING, 3, 0, "b"));
    assert_false(obeys(s, PASSWORD_OFFER, 3, 0, ""));
    assert_false(obeys(s, PASSWORD_OFFER, 1, 0, "a"));
    cluster_state_free(s);
}

static void test_an_edit_needs_the_current_epoch_and_a_new_setting(void **state)
{
    struct cluster_state *s = make_state(MEMBERS);
    finish_upgrade(s);
    assert_true(obeys(s, PASSWORD_SET, 0, 0, "a"));
    uint64_t first = cluster_passwords(s).epoch;
    assert_false(obeys(s, PASSWORD_EDIT, 1, first, ""));
    assert_true(obeys(s, PASSWORD_EDIT, 1, first, "b"));
    assert_int_equal(cluster_passwords(s).revoked, first);
    assert_false(obeys(s, PASSWORD_EDIT, 2, first, "c"));
    assert_true(obeys(s, PASSWORD_SET, 0, 0, "c"));
    assert_false(obeys(s, PASSWORD_EDIT, 2, cluster_passwords(s).epoch, "b"));
    assert_true(obeys(s, PASSWORD_SET, 0, 0, "d"));
    assert_false(obeys(s, PASSWORD_EDIT, 2, cluster_passwords(s).epoch, "c"));
    assert_string_equal(cluster_passwords(s).digest, "d");
    assert_true(obeys(s, PASSWORD_SET, 0, 0, ""));
    assert_true(obeys(s, PASSWORD_EDIT, 2, cluster_passwords(s).epoch, "b"));
    cluster_state_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_offers_wait_for_the_bit_and_all_founders),
        cmocka_unit_test(test_all_members_accept_in_turn),
        cmocka_unit_test(test_only_an_offer_that_does_not_bind_is_withdrawn),
        cmocka_unit_test(test_an_edit_needs_the_current_epoch_and_a_new_setting),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
