/* Thousands of random schedules (random.h), and, in a build that has them, the bugs that they must
 * find. RAFT_SEEDS=from..to picks others. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/planted.h"
#include "raft/random.h"
#include "support/skip.h"

#define SEEDS         600
#define PLANTED_SEEDS 2000

static uint64_t seed_running;

static void print_seed(int signal_number)
{
    char line[64];
    int n = snprintf(line, sizeof(line), "test_random: seed %lu failed\n", seed_running);
    if (write(STDERR_FILENO, line, (size_t)n) != n)
        _exit(1);
    signal(SIGABRT, SIG_DFL);
}

static void test_random(void **state)
{
    uint64_t from = 0, to = SEEDS;
    const char *seeds = getenv("RAFT_SEEDS");
    if (seeds != NULL && sscanf(seeds, "%lu..%lu", &from, &to) != 2)
        fail_msg("RAFT_SEEDS=from..to");
    struct world_counts n = {0};
    for (seed_running = from; seed_running < to; seed_running++)
        random_run(seed_running, &n);
    print_message("%lu schedules: elections %lu, commits %lu, snapshots %lu, configurations %lu, "
                  "reads %lu, failed %lu\n",
                  to - from, n.elections, n.commits, n.snapshots, n.configs, n.reads_ready,
                  n.reads_failed);
    if (seeds == NULL) { /* dense enough to mean something */
        assert_true(n.elections > 3 * SEEDS);
        assert_true(n.commits > 50 * SEEDS);
        assert_true(n.snapshots > SEEDS / 10);
        assert_true(n.configs > SEEDS);
        assert_true(n.reads_ready > 20 * SEEDS);
    }
}

#ifdef TORC_PLANTED
/* The seed that finds it, or -1. */
static int64_t seed_finding(int bug)
{
    for (uint64_t seed = 0; seed < PLANTED_SEEDS; seed++) {
        pid_t child = fork();
        if (child == 0) {
            signal(SIGABRT, SIG_DFL);
            close(STDERR_FILENO);
            planted_bug = bug;
            random_run(seed, &(struct world_counts){0});
            _exit(0);
        }
        int status_word = 0;
        if (waitpid(child, &status_word, 0) == child && status_word != 0)
            return (int64_t)seed;
    }
    return -1;
}

/* The checks above find what is wrong, in builds that can have it wrong (cmake --preset planted).
 * Bugs that need a rarer schedule are the simulator's; RAFT_BUG=name tries one here. */
static void test_planted(void **state)
{
    static const char *const BUGS[] = {
        "leader_counts_unsynced",        "joint_one_majority",
        "read_without_confirming",       "append_acked_before_persisted",
        "change_before_own_term_commit", "heartbeat_commit_uncapped",
    };
    const char *only = getenv("RAFT_BUG");
    unsigned missed = 0;
    for (unsigned i = 0; i < (only ? 1 : ARRAY_SIZE(BUGS)); i++) {
        const char *name = only ? only : BUGS[i];
        int bug = planted_find(name);
        assert_true(bug > 0);
        int64_t seed = seed_finding(bug);
        print_message("%-32s seed %ld\n", name, (long)seed);
        missed += seed < 0;
    }
    assert_int_equal(missed, 0);
}

#else

static void test_planted(void **state)
{
    skip_because("this program has no planted bugs");
}

#endif

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random),
        cmocka_unit_test(test_planted),
    };
    signal(SIGABRT, print_seed);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
