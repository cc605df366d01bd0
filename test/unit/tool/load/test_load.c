/* A load generator thread, on sockets whose other ends the test holds. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/mem.h"
#include "load/load_private.h"

#define MS      UINT64_C(1000000)
#define SERVERS 2

static int peers[SERVERS];

/* One client; server 0 owns all slots. */
static struct load_thread *create(struct load_field *f)
{
    const struct load_plan plan = {.mix = mix_find(slice_str("get")),
                                   .clients = 1,
                                   .underway = 8,
                                   .rate = 100,
                                   .value_bytes = 1,
                                   .wait_ns = 200 * MS};
    struct load_socket sockets[SERVERS];
    for (unsigned i = 0; i < SERVERS; i++) {
        int pair[2];
        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
        sockets[i] = (struct load_socket){.fd = pair[0]};
        peers[i] = pair[1];
    }
    f->servers = SERVERS;
    f->inserts = inserts_create(10, 10, false);
    return load_create(f, &plan, sockets);
}

/* Runs the thread, and returns the fraction of a core that it used. */
static double run(struct load_field *f, struct load_thread *t, uint64_t for_ns)
{
    MEM_AUTO struct load_tally *tally = mem_zalloc(sizeof(*tally));
    double busy;
    f->start_ns = load_now_ns();
    f->end_ns = f->start_ns + for_ns;
    load_start(t);
    load_end(t, tally, &busy);
    inserts_free(f->inserts);
    for (unsigned i = 0; i < SERVERS; i++)
        close(peers[i]);
    return busy;
}

static void test_sleeps_after_the_end(void **state)
{
    MEM_AUTO struct load_field *f = mem_zalloc(sizeof(*f));
    assert_true(run(f, create(f), 15 * MS) < 0.25); /* two requests, never answered */
}

static void ask(struct load_thread *t)
{
    struct pending p = {.op = MIX_READ, .request.kind = REQUEST_GET};
    link_ask(t, t->ready[t->ready_out++ % load_slots(t)], &p);
}

/* Deferred requests are retried without a scan of all links. */
static void test_server_is_back(void **state)
{
    MEM_AUTO struct load_field *f = mem_zalloc(sizeof(*f));
    struct load_thread *t = create(f);
    const uint64_t later_ns = t->turn_ns + 200 * MS;
    ask(t);
    link_look_all(t, later_ns);
    ask(t);
    link_look_away(t, later_ns);
    assert_true(link_any_away(t));
    assert_int_equal(t->again.len, 0);
    assert_int_equal(write(peers[0], "$-1\r\n", 5), 5);
    link_receive(t, &t->links[0]);
    link_look_away(t, later_ns);
    assert_false(link_any_away(t));
    assert_int_equal(t->again.len, sizeof(struct pending));
    f->abandon = true;
    run(f, t, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_sleeps_after_the_end),
        cmocka_unit_test(test_server_is_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
