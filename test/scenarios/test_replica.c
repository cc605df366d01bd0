/* Runs the first seeds of the simulator's workload for the core of quorum replicas
 * (sim/replica/replica_workload.c). `torc-sim --workload replica` runs more. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "sim/replica/replica_workload.h"
#include "sim/run.h"

#define SEEDS 300

static void test_seeds(void **state)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct run_result r;
        run_seed(&(struct run_options){.workload = &workload_replica, .seed = seed}, &r);
        if (r.failed)
            fail_msg("seed %" PRIu64 ": %s: %s", seed, r.checker, r.message);
    }
}

static void no_line(void *ctx, const char *text)
{
}

/* A seed gives the same run when tracing is on, and after other runs. */
static void test_replays(void **state)
{
    struct run_options o = {.workload = &workload_replica};
    uint64_t hashes[10];
    for (int round = 0; round < 2; round++) {
        for (o.seed = 0; o.seed < 10; o.seed++) {
            struct run_result r;
            run_seed(&o, &r);
            if (round > 0)
                assert_int_equal(r.hash, hashes[o.seed]);
            hashes[o.seed] = r.hash;
        }
        o.line = no_line;
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_seeds),
        cmocka_unit_test(test_replays),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
