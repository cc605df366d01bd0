/* Raft groups of real shards in storms of faults, and replicas that lost their past: wiped,
 * restored from a copy, destroyed, rotten.
 *
 *   test_group_faults BUG SEEDS     which seed finds a planted bug */
#include "group_rig.h"

/* Faults of one seed. */
static void storm(struct rig *r, unsigned rounds)
{
    for (unsigned i = 0; i < rounds; i++) {
        unsigned n = 1 + (unsigned)prng_below(&r->prng, r->count);
        unsigned m = 1 + (unsigned)prng_below(&r->prng, r->count);
        switch (prng_below(&r->prng, 6)) {
        case 0:
        case 1:
            process_die(r->p[n], prng_below(&r->prng, 2) ? PROCESS_KILL : PROCESS_POWERCUT);
            break;
        case 2:
            if (process_state(r->p[n]) == PROCESS_UP)
                process_pause(r->p[n], prng_below(&r->prng, 2000000));
            break;
        case 3:
            if (n != m)
                net_block(r->net, n, m);
            break;
        case 4:
            net_heal(r->net);
            break;
        default:
            if (process_state(r->p[n]) == PROCESS_UP)
                process_die_at_op(r->p[n], prng_below(&r->prng, 40), 1000000);
        }
        rig_run(r, 100000 + prng_below(&r->prng, 900000));
        for (unsigned k = 1; k <= r->count; k++)
            if (process_state(r->p[k]) == PROCESS_DOWN && prng_below(&r->prng, 3) != 0 &&
                process_start(r->p[k]) != 0) {
                print_message("process %u: %s\n", k, process_refusal(r->p[k]));
                wrong(r, "a process does not start");
            }
    }
    for (unsigned k = 1; k <= r->count; k++) { /* wakes those that pause */
        if (process_state(r->p[k]) == PROCESS_PAUSED)
            rig_run(r, 2000000);
    }
}

static const char *storm_seed(uint64_t seed, unsigned rounds)
{
    rig_start(&rig, seed, 3 + 2 * (seed % 4 == 0));
    rig.often_flush = seed % 2;
    rig.small_cache = seed % 5 < 2;
    rig.keep_bytes = seed % 3 == 0 ? 500 : 20000;
    rig_run(&rig, 2000000);
    storm(&rig, rounds);
    rig_settle(&rig);
    rig_check(&rig);
    const char *why = rig.wrong;
    if (why != NULL)
        print_state(&rig);
    return why;
}

static void test_storms(void **state)
{
    uint64_t done = 0, sent = 0, installed = 0;
    for (uint64_t seed = 100; seed < 108; seed++) {
        const char *why = storm_seed(seed, 25);
        if (why != NULL)
            fail_msg("seed %" PRIu64 ": %s", seed, why);
        done += rig.plain_done + rig.session_done;
        for (unsigned i = 1; i <= rig.count; i++) {
            struct groups_counters c;
            groups_counters(host_of(&rig, i)->on.groups, &c);
            sent += c.snapshots_sent;
            installed += c.snapshots_installed;
        }
        rig_end(&rig);
    }
    print_message("commands %" PRIu64 " snapshots sent %" PRIu64 " installed %" PRIu64 "\n", done,
                  sent, installed);
    assert_true(done > 10000);
}

/* --- a replica that lost its past --- */

static void change(struct rig *r, unsigned g, uint64_t remove, uint64_t add, unsigned node,
                   uint8_t role)
{
    for (unsigned i = 0; i < 300; i++) {
        unsigned leader = leader_of(r, g);
        if (leader != 0) {
            struct group *group = group_of(r, leader, g);
            struct raft_config config = raft_config_copy(group_config(group));
            const struct raft_member *m = raft_config_find(&config, add);
            bool there = m != NULL && m->role == role && raft_config_find(&config, remove) == NULL;
            if (there && !raft_config_joint(&config))
                return;
            raft_config_set(&config, remove, 0, 0);
            raft_config_set(&config, add, node, role);
            if (!there)
                group_change(group, &config);
            process_ready(r->p[leader]);
        }
        rig_run(r, 50000);
    }
    wrong(r, "a change does not come through");
}

/* Its replicas are given up, and new ones take their place. */
static void rejoin(struct rig *r, unsigned i, uint64_t life)
{
    for (unsigned g = 0; g < GROUPS; g++) {
        uint64_t was = i * 100 + g, id = life * 1000 + i * 100 + g;
        r->id[i][g] = id;
        groups_destroy(host_of(r, i)->on.groups, g);
        int st = ST_AGAIN;
        for (unsigned n = 0; n < 100 && st == ST_AGAIN; n++) {
            st = groups_add(host_of(r, i)->on.groups, g, id, &(struct raft_config){0});
            process_ready(r->p[i]);
            rig_run(r, 50000);
        }
        assert_int_equal(st, 0);
        change(r, g, was, id, i, RAFT_LEARNER);
        change(r, g, was, id, i, RAFT_VOTER);
    }
}

static void lost_past(uint64_t seed, bool wipe)
{
    struct process_copy *copy = NULL;
    rig_start(&rig, seed, 3);
    rig.often_flush = seed % 2;
    rig.keep_bytes = seed % 3 == 0 ? 500 : 20000;
    rig_run(&rig, 3000000);
    process_die(rig.p[3], PROCESS_KILL);
    if (!wipe)
        copy = process_copy_take(rig.p[3]);
    if (!wipe) {
        assert_int_equal(process_start(rig.p[3]), 0);
        rig_run(&rig, 2000000);
        process_die(rig.p[3], PROCESS_KILL);
        process_restore(rig.p[3], copy);
        process_copy_free(copy);
    } else {
        process_wipe(rig.p[3]);
    }
    rig.id[3][0] = rig.id[3][1] = 0;
    assert_int_equal(process_start(rig.p[3]), 0);
    rig_run(&rig, 1000000);
    for (unsigned g = 0; g < GROUPS; g++) {
        struct group_status status;
        assert_true((group_of(&rig, 3, g) == NULL) == wipe);
        if (wipe)
            continue;
        group_status(group_of(&rig, 3, g), &status);
        assert_int_equal(status.state, GROUP_ORPHAN);
    }
    rejoin(&rig, 3, 1 + seed);
    storm(&rig, 5);
    rig_settle(&rig);
    rig_check(&rig);
    verdict(&rig, seed);
    rig_end(&rig);
}

/* The log of a replica that is destroyed stays until its end is synced: a power cut before must
 * find it whole, or not at all. */
static void test_destroyed(void **state)
{
    rig_start(&rig, 5, 3);
    rig_run(&rig, 3000000);
    struct host *h = host_of(&rig, 3);
    uint64_t before = groups_retain_lsn(h->on.groups);
    assert_true(before < UINT64_MAX);
    for (unsigned g = 0; g < GROUPS; g++)
        assert_int_equal(groups_destroy(h->on.groups, g), 0);
    assert_true(groups_retain_lsn(h->on.groups) <= before);
    process_ready(rig.p[3]);
    rig_run(&rig, 100);
    assert_true(groups_retain_lsn(h->on.groups) <= before);
    rig_run(&rig, 500000);
    assert_true(groups_retain_lsn(h->on.groups) > before);
    process_die(rig.p[3], PROCESS_POWERCUT);
    rig.id[3][0] = rig.id[3][1] = 0;
    assert_int_equal(process_start(rig.p[3]), 0);
    assert_null(group_of(&rig, 3, 0));
    rig_end(&rig);
}

/* That a replica was destroyed is known even when the log has been cut beyond its end. */
static void test_destroyed_long_ago(void **state)
{
    const struct raft_config none = {0};
    rig_start(&rig, 6, 3);
    rig_run(&rig, 3000000);
    struct env *env = process_env(rig.p[3]);
    for (unsigned life = 0; life < 3; life++) {
        struct groups *gs = host_of(&rig, 3)->on.groups;
        if (life == 0)
            assert_int_equal(groups_destroy(gs, 1), 0);
        rig.id[3][1] = 0;
        process_ready(rig.p[3]);
        rig_run(&rig, 500000);
        uint64_t lsn = env->ops->log_end_lsn(env);
        for (unsigned i = 0; i < 60 && groups_retain_lsn(gs) <= lsn; i++)
            rig_run(&rig, 1000000);
        assert_true(groups_retain_lsn(gs) > lsn);
        rig_run(&rig, 2000000);
        process_die(rig.p[3], PROCESS_POWERCUT);
        assert_int_equal(process_start(rig.p[3]), 0);
        gs = host_of(&rig, 3)->on.groups;
        assert_int_equal(groups_gone(gs, 1), 301);
        assert_int_equal(groups_add(gs, 1, 301, &none), ST_DENIED);
    }
    rig_end(&rig);
}

/* Bits of one replica's disk flip: it stops, or does not start, or has not yet read them. What it
 * answers and sends is right whatever happens. */
static void test_rotten(void **state)
{
    unsigned stopped = 0, refused = 0;
    for (uint64_t seed = 1; seed <= 8; seed++) {
        rig_start(&rig, seed, 3);
        rig.often_flush = rig.small_cache = true;
        rig.damaged = 3;
        rig.keep_bytes = 500;
        rig_run(&rig, 3000000);
        rig.loading = false; /* all is flushed, and not written again */
        rig_run(&rig, 2000000);
        rig.loading = true;
        process_die(rig.p[3], PROCESS_KILL); /* nothing is in memory */
        for (unsigned n = 0; n < 4; n++)
            process_rot(rig.p[3], seed * 10 + n, seed % 4 != 0);
        refused += process_start(rig.p[3]) != 0;
        rig_run(&rig, 1000000);
        process_die(rig.p[1], PROCESS_KILL); /* so that others lead, and need snapshots */
        rig_run(&rig, 3000000);
        rig_settle(&rig);
        rig_check(&rig);
        verdict(&rig, seed);
        for (unsigned g = 0; g < GROUPS; g++) {
            struct group_status status = {0};
            if (group_of(&rig, 3, g) != NULL)
                group_status(group_of(&rig, 3, g), &status);
            stopped += status.state == GROUP_STOPPED;
        }
        rig_end(&rig);
    }
    print_message("stopped %u, refused %u\n", stopped, refused);
    assert_true(stopped + refused > 0);
}

static void test_wiped(void **state)
{
    for (uint64_t seed = 1; seed < 4; seed++)
        lost_past(seed, true);
}

static void test_restored(void **state)
{
    for (uint64_t seed = 1; seed < 4; seed++)
        lost_past(seed, false);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_destroyed), cmocka_unit_test(test_destroyed_long_ago),
        cmocka_unit_test(test_storms),    cmocka_unit_test(test_rotten),
        cmocka_unit_test(test_wiped),     cmocka_unit_test(test_restored),
    };
    if (argc > 2) { /* BUG SEEDS */
        planted_bug = planted_find(argv[1]);
        for (uint64_t seed = 100; seed < 100 + strtoull(argv[2], NULL, 10); seed++) {
            const char *why = storm_seed(seed, 25);
            rig_end(&rig);
            if (why != NULL) {
                print_message("%s: seed %" PRIu64 ": %s\n", argv[1], seed, why);
                return 1;
            }
        }
        return 0;
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
