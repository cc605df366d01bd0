/* The time at which two nodes were last linked. It advances only while both directions work. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>
#include <stdatomic.h>

#include "net/os.h"
#include "net/peers_fixture.h"

#define OVERDUE_US 2500000 /* both sides have sent a ping by then */

struct question {
    struct peers_task task;
    atomic_bool answered;
    uint64_t linked_us;
};

static void answer(struct peers_task *task, struct peers *peers)
{
    struct question *q = container_of(task, struct question, task);
    q->linked_us = peers_linked_us(peers, 2);
    atomic_store(&q->answered, true);
}

/* Returns when `e` was last linked with node 2. */
static uint64_t linked_us(struct endpoint *e)
{
    struct question q = {.task = {.run = answer}};
    peers_post(e->peers, &q.task);
    WAIT_UNTIL(atomic_load(&q.answered));
    return q.linked_us;
}

static void test_both_directions(void **state)
{
    struct endpoint a, b;
    struct peers_options ao = endpoint_options(&a, 1), bo = endpoint_options(&b, 2);
    endpoint_start(&a, &ao);
    endpoint_start(&b, &bo);
    assert_int_equal(linked_us(&a), 0); /* no link is wanted yet */
    endpoint_knows(&a, 2, peers_port(b.peers));
    WAIT_UNTIL(endpoint_counters(&a).links_out == 1);
    uint64_t known_us = linked_us(&a);
    assert_true(known_us > 0);
    usleep(OVERDUE_US);
    assert_int_equal(linked_us(&a), known_us); /* b has no link to a */
    endpoint_knows(&b, 1, peers_port(a.peers));
    WAIT_UNTIL(linked_us(&a) > known_us + OVERDUE_US);
    known_us = linked_us(&a);
    WAIT_UNTIL(linked_us(&a) > known_us);
    endpoint_stop(&b);
    endpoint_stop(&a);
}

/* Answers and counts the pings on `out` for five seconds. Keeps sending on `in`, unless NULL. */
static unsigned count_pings(struct hand *out, struct hand *in)
{
    unsigned pings = 0;
    for (uint64_t until_ms = os_mono_ms() + 5000; os_mono_ms() < until_ms;) {
        if (in != NULL)
            hand_send(in, SEALED_PONG, slice_str(""));
        if (poll(&(struct pollfd){.fd = out->fd, .events = POLLIN}, 1, 20) != 1)
            continue;
        assert_int_equal(hand_receive(out), SEALED_PING);
        hand_send(out, SEALED_PONG, slice_str(""));
        pings++;
    }
    return pings;
}

static void test_heard_nodes_are_pinged_rarely(void **state)
{
    const struct handshake_id id = {WIRE_VERSION, CLUSTER, 2, 5, 77};
    struct endpoint a;
    struct hand out, in;
    unsigned port;
    struct peers_options o = endpoint_options(&a, 1);
    o.limits.ping_ms = 400;
    o.limits.idle_ms_max = 4000;
    endpoint_start(&a, &o);
    int listener = hand_listen(&port, 0);
    assert_true(hand_dial(&in, peers_port(a.peers), &id, 1, SECRET));
    endpoint_knows(&a, 2, port);
    assert_true(hand_accept(&out, listener, &id));
    hand_send(&out, SEALED_PONG, slice_str(""));
    assert_in_range(count_pings(&out, &in), 1, 4);
    assert_in_range(count_pings(&out, NULL), 6, 13);
    close(out.fd);
    close(in.fd);
    close(listener);
    endpoint_stop(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_both_directions),
        cmocka_unit_test(test_heard_nodes_are_pinged_rarely),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
