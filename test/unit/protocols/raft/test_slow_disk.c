/* Elections where a sync takes about as long as the election timeout, or longer: a candidate's
 * requests wait for its own disk and the answers for the voters', so a timeout that does not know
 * of that gives each candidature up before it can be won: then no leader is elected within 600
 * timeouts when a sync takes one timeout or longer (raft/election.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "raft/cluster.h"

#define VOTERS  3
#define STEP_MS 1

/* One sync at a time, which covers what was written before it began. */
struct sync {
    uint64_t end_us;
    unsigned covers; /* 0: none is under way */
};

static unsigned writes_count(const struct node *n)
{
    unsigned count = 0;
    for (const struct write *w = n->writes; w != NULL; w = w->next)
        count++;
    return count;
}

static void sync_step(struct cluster *c, uint64_t id, struct sync *s, uint64_t sync_ms)
{
    if (s->covers > 0 && c->now_us >= s->end_us)
        for (; s->covers > 0; s->covers--)
            persist_one(c, id);
    if (s->covers > 0)
        return;
    s->covers = writes_count(&c->nodes[id]);
    s->end_us = c->now_us + sync_ms * 1000;
}

/* Milliseconds until somebody leads; `within_ms` when nobody did. */
static uint64_t first_leader_ms(uint64_t sync_ms, uint64_t within_ms)
{
    struct cluster *c = cluster_new(VOTERS);
    struct sync syncs[NODES_MAX] = {0};
    uint64_t begin_us = c->now_us, took_ms = within_ms;
    c->hold_writes = true;
    while (took_ms == within_ms && c->now_us - begin_us < within_ms * 1000) {
        sleep_ms(c, STEP_MS);
        for (uint64_t id = 1; id <= VOTERS; id++) {
            sync_step(c, id, &syncs[id], sync_ms);
            if (raft_due_us(c->nodes[id].r) <= node_now(&c->nodes[id]))
                tick(c, id);
        }
        deliver(c);
        for (uint64_t id = 1; id <= VOTERS; id++)
            if (status(c, id).role == RAFT_LEADER)
                took_ms = (c->now_us - begin_us) / 1000;
    }
    cluster_free(c);
    return took_ms;
}

static void test_elections(void **state)
{
    static const unsigned percent[] = {2, 30, 70, 100, 200, 350, 1000};
    for (unsigned i = 0; i < sizeof(percent) / sizeof(percent[0]); i++) {
        uint64_t sync_ms = percent[i] * ELECTION / 100, took = first_leader_ms(sync_ms, 60000);
        print_message("a sync of %u %% of the election timeout: a leader after %u %%\n", percent[i],
                      (unsigned)(took * 100 / ELECTION));
        assert_true(took < 2 * ELECTION + 20 * sync_ms);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_elections)};
    plant();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
