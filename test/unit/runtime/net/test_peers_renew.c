/* A plain link is upgraded to TLS under load. Every frame arrives in order, and the shards see no
 * link failure. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>
#include <stdatomic.h>

#include "net/peers_fixture.h"
#include "support/certs.h"
#include "tls/tls_context.h"

#define FRAMES  3000
#define PADDING 4000 /* so that much data is in flight during the switch */

static struct certs certs;
static struct tls_context *context, *strange; /* from the cluster's CA; from a foreign CA */
static struct tls_context *unknown;           /* trusts our CA, but has a foreign certificate */

static struct tls_context *good(void *ctx)
{
    return tls_context_ref(context);
}

static struct tls_context *bad(void *ctx)
{
    return tls_context_ref(strange);
}

static struct tls_context *foreign(void *ctx)
{
    return tls_context_ref(unknown);
}

struct told {
    struct peers_task task;
    uint64_t node;
    bool takes;
    atomic_bool done;
};

static void tell(struct peers_task *task, struct peers *peers)
{
    struct told *told = container_of(task, struct told, task);
    peers_takes_tls(peers, told->node, told->takes);
    atomic_store(&told->done, true);
}

/* Informs `e` whether the other node accepts TLS, as gossip does periodically. */
static void tell_tls(struct endpoint *e, bool takes)
{
    uint64_t other = e->id.node == 1 ? 2 : 1;
    struct told told = {.task = {.run = tell}, .node = other, .takes = takes};
    peers_post(e->peers, &told.task);
    WAIT_UNTIL(atomic_load(&told.done));
}

static void tell_takes_tls(struct endpoint *e)
{
    tell_tls(e, true);
}

static uint32_t group_of(const struct peers_frame *f)
{
    struct frame frame;
    struct slice message;
    uint32_t group;
    assert_int_equal(frame_parse(slice_make(f->bytes, f->len), CLUSTER, 2, NULL, &frame), 0);
    assert_int_equal(frame_skip(&frame, NULL, &group, &message), 0);
    return group;
}

/* A proxy between a and b for two connections: the plain one, then the TLS one. When a shuts down
 * its sending side, the proxy resets the connection. */
struct relay {
    pthread_t thread;
    int listener;
    unsigned to;
    atomic_int stuck; /* the connection that is not read: 0 plain, 1 TLS, -1 none */
    atomic_bool cut;  /* closes the plain connection */
    atomic_bool stop;
};

static bool pass(int from, int to)
{
    char bytes[1 << 16];
    ssize_t n = recv(from, bytes, sizeof(bytes), 0);
    return n > 0 && send(to, bytes, (size_t)n, MSG_NOSIGNAL) == n;
}

static void pair_end(struct pollfd *pair)
{
    const struct linger reset = {.l_onoff = 1};
    if (pair[0].fd < 0)
        return;
    setsockopt(pair[0].fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
    close(pair[0].fd);
    close(pair[1].fd);
    pair[0].fd = pair[1].fd = -1;
}

static void *relay_run(void *argument)
{
    enum { PAIRS_END = 4 };
    struct relay *r = argument;
    struct pollfd fds[PAIRS_END + 1]; /* plain: a, b; TLS: a, b; the listener */
    unsigned count = 0;
    for (unsigned i = 0; i <= PAIRS_END; i++)
        fds[i] = (struct pollfd){.fd = i == PAIRS_END ? r->listener : -1, .events = POLLIN};
    while (!atomic_load(&r->stop)) {
        int stuck = atomic_load(&r->stuck);
        for (int i = 0; i < PAIRS_END; i++)
            fds[i].events = i / 2 == stuck ? 0 : POLLIN;
        if (atomic_load(&r->cut))
            pair_end(&fds[0]);
        poll(fds, PAIRS_END + 1, 10);
        for (int i = 0; i < PAIRS_END; i++)
            if (fds[i].fd >= 0 && i / 2 != stuck && fds[i].revents != 0 &&
                !pass(fds[i].fd, fds[i ^ 1].fd))
                pair_end(&fds[i & ~1]);
        if (fds[PAIRS_END].revents != 0 && count < PAIRS_END) {
            struct hand b;
            hand_connect(&b, r->to);
            fds[count++].fd = accept(r->listener, NULL, NULL);
            fds[count++].fd = b.fd;
        }
    }
    pair_end(&fds[0]);
    pair_end(&fds[2]);
    close(r->listener);
    return NULL;
}

static unsigned relay_start(struct relay *r, unsigned to)
{
    unsigned port;
    *r = (struct relay){.listener = hand_listen(&port, 0), .to = to, .stuck = -1};
    assert_int_equal(pthread_create(&r->thread, NULL, relay_run, r), 0);
    return port;
}

static void relay_stop(struct relay *r)
{
    atomic_store(&r->stop, true);
    pthread_join(r->thread, NULL);
}

/* If `relay` is NULL, a dials b directly. */
static void begin(struct endpoint *a, struct endpoint *b, struct tls_context *(*dialer)(void *ctx),
                  struct relay *relay)
{
    struct peers_options ao = endpoint_options(a, 1), bo = endpoint_options(b, 2);
    ao.tls = bo.tls = TLS_OPTIONAL;
    ao.limits.handshake_ms_max = ao.limits.idle_ms_max = 10 * WAIT_MS; /* never time out */
    ao.handlers.tls_context = dialer;
    bo.handlers.tls_context = good;
    endpoint_start(a, &ao);
    endpoint_start(b, &bo);
    unsigned port = peers_port(b->peers);
    endpoint_knows(a, 2, relay != NULL ? relay_start(relay, port) : port);
    WAIT_UNTIL(locked(a, &a->ups) == 1);
    WAIT_UNTIL(peers_tls(a->peers, 2) == ENV_TLS_PLAIN); /* updated by the next tick */
    WAIT_UNTIL(peers_plain(a->peers) == 2);
}

/* Sends all frames. After the first third, announces that b accepts TLS. */
static void send_all(struct endpoint *a, struct endpoint *b)
{
    for (uint32_t i = 0; i < FRAMES; i++) {
        send_groups(a, 2, &i, 1, PADDING);
        if (i >= FRAMES / 3 && i % 100 == 0)
            tell_takes_tls(a);
        while (i > locked(b, &b->frames) + 200) /* don't overflow a queue */
            usleep(100);
    }
    WAIT_UNTIL(locked(b, &b->frames) == FRAMES);
    for (uint32_t i = 0; i < FRAMES; i++)
        assert_int_equal(group_of(b->kept[i]), i);
    assert_int_equal(locked(a, &a->downs), 0);
    assert_int_equal(locked(a, &a->ups), 1);
}

static void test_nothing_lost(void **state)
{
    struct endpoint a, b;
    begin(&a, &b, good, NULL);
    send_all(&a, &b);
    WAIT_UNTIL(peers_plain(a.peers) == 0);
    WAIT_UNTIL(endpoint_counters(&a).links_out == 1);
    WAIT_UNTIL(peers_tls(a.peers, 2) == ENV_TLS_FINE);
    endpoint_stop(&b);
    endpoint_stop(&a);
}

/* A node without TLS keeps its plain links until TLS is required. Then it is cut off. */
static void test_takes_none(void **state)
{
    struct endpoint a, b;
    begin(&a, &b, good, NULL);
    peers_set_tls(a.peers, TLS_REQUIRED);
    WAIT_UNTIL(peers_tls(a.peers, 2) == ENV_TLS_FINE); /* b's TLS support is still unknown */
    tell_tls(&a, false);
    WAIT_UNTIL(peers_tls(a.peers, 2) == ENV_TLS_CUT);
    peers_set_tls(a.peers, TLS_OPTIONAL);
    WAIT_UNTIL(peers_tls(a.peers, 2) == ENV_TLS_PLAIN);
    peers_forget(a.peers, 2);
    WAIT_UNTIL(peers_tls(a.peers, 2) == ENV_TLS_FINE);
    endpoint_stop(&b);
    endpoint_stop(&a);
}

/* A starting node knows only an address, and opens a plain link to it for gossip packets only. The
 * other node does not count that link as lacking TLS. Data uses a separate TLS link. */
static void test_begins_plain(void **state)
{
    struct endpoint a, b;
    struct peers_options ao = endpoint_options(&a, 1), bo = endpoint_options(&b, 2);
    ao.tls = bo.tls = TLS_REQUIRED;
    bo.addresses = "127.0.0.1 127.0.0.2 127.0.0.3";
    ao.handlers.tls_context = bo.handlers.tls_context = good;
    endpoint_start(&a, &ao);
    endpoint_start(&b, &bo);
    struct peer_address to_b = loopback(peers_port(b.peers));
    peers_stream(a.peers, 0, 0, &to_b, slice_str("hello"));
    WAIT_UNTIL(locked(&b, &b.streams) == 1);
    endpoint_knows(&a, 2, peers_port(b.peers));
    endpoint_knows(&b, 1, peers_port(a.peers));
    WAIT_UNTIL(locked(&a, &a.ups) == 1 && locked(&b, &b.ups) == 1);
    check_other_addresses(&a, &b);
    WAIT_UNTIL(peers_lack(b.peers) == PEERS_LACK_WORD);
    tell_takes_tls(&b);
    WAIT_UNTIL(peers_lack(b.peers) != PEERS_LACK_WORD);
    assert_int_equal(peers_lack(b.peers), PEERS_LACK_NOTHING);
    endpoint_stop(&b);
    endpoint_stop(&a);
}

/* What keeps a node from requiring TLS. */
static void test_lacks(void **state)
{
    struct endpoint a, b;
    begin(&a, &b, good, NULL);
    assert_int_equal(peers_lack(a.peers), PEERS_LACK_WORD);
    tell_tls(&a, false);
    WAIT_UNTIL(peers_lack(a.peers) == PEERS_LACK_TLS);
    tell_takes_tls(&a);
    WAIT_UNTIL(peers_lack(a.peers) == PEERS_LACK_NOTHING);
    assert_int_equal(peers_plain(a.peers), 0);
    endpoint_stop(&b);
    endpoint_stop(&a);
}

/* A node without a certificate from the CA keeps its plain link. */
static void test_refused(void **state)
{
    struct endpoint a, b;
    begin(&a, &b, bad, NULL);
    send_all(&a, &b);
    WAIT_UNTIL(endpoint_counters(&a).dials_failed > 0);
    assert_int_equal(peers_plain(a.peers), 2);
    WAIT_UNTIL(peers_tls(a.peers, 2) == ENV_TLS_FAILS);
    endpoint_stop(&b);
    endpoint_stop(&a);
}

/* The dialer learns that its certificate was refused only after its own handshake is done. */
static void test_refused_there(void **state)
{
    struct endpoint a, b;
    begin(&a, &b, foreign, NULL);
    tell_takes_tls(&a);
    WAIT_UNTIL(peers_tls(a.peers, 2) == ENV_TLS_REFUSED);
    assert_int_equal(peers_plain(a.peers), 2);
    endpoint_stop(&b);
    endpoint_stop(&a);
}

/* After a reset, frames in flight may be lost, so the shards see a link failure. */
static void test_reset(void **state)
{
    struct endpoint a, b;
    struct relay relay;
    begin(&a, &b, good, &relay);
    tell_takes_tls(&a);
    WAIT_UNTIL(locked(&a, &a.ups) == 2);
    assert_int_equal(locked(&a, &a.downs), 1);
    endpoint_stop(&b);
    endpoint_stop(&a);
    relay_stop(&relay);
}

static unsigned beats_in(struct endpoint *a, struct endpoint *b)
{
    struct frame_head head = {.version = WIRE_VERSION, .cluster = CLUSTER, .from = 1, .to = 2};
    struct raft_message beat = {
        .code = MESSAGE_HEARTBEAT, .group = 5, .to = 7, .from = 8, .term = 1};
    struct frame_writer w = {0};
    frame_reset(&w);
    frame_append(&w, &beat);
    assert_true(peers_send(a->peers, 2, frame_finish(&w, &head)));
    peers_flush(a->peers);
    frame_writer_free(&w);
    return locked(b, &b->frames);
}

/* Heartbeats reach followers while the plain link is slow to drain. */
static void test_heartbeats_pass(void **state)
{
    struct endpoint a, b;
    struct relay relay;
    begin(&a, &b, good, &relay);
    atomic_store(&relay.stuck, 0);
    tell_takes_tls(&a);
    WAIT_UNTIL(beats_in(&a, &b) > 0);
    endpoint_stop(&b);
    endpoint_stop(&a);
    relay_stop(&relay);
}

/* If the plain link breaks while the TLS link is being dialed, the TLS link takes over. No third
 * link is dialed. */
static void test_breaks_while_dialing(void **state)
{
    struct endpoint a, b;
    struct relay relay;
    begin(&a, &b, good, &relay);
    atomic_store(&relay.stuck, 1);
    tell_takes_tls(&a);
    WAIT_UNTIL(endpoint_counters(&a).dials == 2);
    atomic_store(&relay.cut, true);
    WAIT_UNTIL(locked(&a, &a.downs) == 1);
    WAIT_UNTIL(peers_plain(a.peers) == 0); /* wait two ticks, enough for a redial */
    tell_tls(&a, false);
    WAIT_UNTIL(peers_plain(a.peers) == 2);
    atomic_store(&relay.stuck, -1);
    WAIT_UNTIL(locked(&a, &a.ups) == 2);
    tell_takes_tls(&a);
    WAIT_UNTIL(peers_plain(a.peers) == 0);
    assert_int_equal(endpoint_counters(&a).dials, 2);
    assert_int_equal(endpoint_counters(&a).links_out, 1);
    assert_int_equal(locked(&a, &a.downs), 1);
    endpoint_stop(&b);
    endpoint_stop(&a);
    relay_stop(&relay);
}

static void load(const char *cert, const char *ca, struct tls_context **ret_context)
{
    char error[TLS_ERROR_BYTES];
    struct tls_options options = {.role = TLS_FOR_NODES,
                                  .cert_file = certs_path(&certs, cert),
                                  .key_file = "",
                                  .ca_file = certs_path(&certs, ca),
                                  .ask = TLS_ASK_YES};
    assert_int_equal(tls_context_load(&options, ret_context, error), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_nothing_lost),    cmocka_unit_test(test_takes_none),
        cmocka_unit_test(test_refused),         cmocka_unit_test(test_reset),
        cmocka_unit_test(test_begins_plain),    cmocka_unit_test(test_lacks),
        cmocka_unit_test(test_heartbeats_pass), cmocka_unit_test(test_breaks_while_dialing),
        cmocka_unit_test(test_refused_there)};
    certs_make(&certs);
    load("node.pem", "ca.pem", &context);
    load("other.pem", "other-ca.pem", &strange);
    load("other.pem", "ca.pem", &unknown);
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    tls_context_unref(context);
    tls_context_unref(strange);
    tls_context_unref(unknown);
    certs_remove(&certs);
    return failed;
}
