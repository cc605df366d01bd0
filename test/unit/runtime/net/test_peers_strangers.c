/* Links between nodes: which peers are refused, and what a broken or hostile peer can do. */
#include <net/if.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "net/peers_fixture.h"

static struct endpoint a, b;

/* Checks that the link is refused for reason `why`, even though frames are queued for it. */
static void refused(struct peers_options *ao, struct peers_options *bo, enum handshake_refusal why)
{
    const uint32_t group = 5;
    ao->limits.handshake_ms_max = bo->limits.handshake_ms_max = 10 * WAIT_MS;
    endpoint_start(&a, ao);
    endpoint_start(&b, bo);
    endpoint_knows(&a, 2, peers_port(b.peers));
    send_groups(&a, 2, &group, 1, 0);
    WAIT_UNTIL(locked(&a, &a.refusals) > 0 && locked(&b, &b.refusals) > 0);
    assert_int_equal(a.refusal, why);
    assert_int_equal(b.refusal, why);
    assert_int_equal(endpoint_counters(&a).links_out, 0);
    assert_int_equal(endpoint_counters(&b).links_in, 0);
    WAIT_UNTIL(endpoint_counters(&a).refusals[why] > 0); /* counters are published periodically */
    endpoint_stop(&a);
    endpoint_stop(&b);
}

static void test_refusals(void **state)
{
    struct peers_options ao = endpoint_options(&a, 1), bo = endpoint_options(&b, 2);
    bo.secret = slice_str("another secret of others");
    refused(&ao, &bo, HANDSHAKE_REFUSED_SECRET);
    ao = endpoint_options(&a, 1), bo = endpoint_options(&b, 2);
    bo.self.cluster++;
    refused(&ao, &bo, HANDSHAKE_REFUSED_CLUSTER);
    ao = endpoint_options(&a, 1), bo = endpoint_options(&b, 1);
    bo.self.process++;
    refused(&ao, &bo, HANDSHAKE_REFUSED_CLONE);
    ao = endpoint_options(&a, 1), bo = endpoint_options(&b, 3);
    refused(&ao, &bo, HANDSHAKE_REFUSED_DESTINATION);
    ao = endpoint_options(&a, 1), bo = endpoint_options(&b, 2);
    bo.self.version = WIRE_VERSION_NEXT + 1;
    refused(&ao, &bo, HANDSHAKE_REFUSED_VERSION);
    ao = endpoint_options(&a, 1), bo = endpoint_options(&b, 2);
    ao.self.version = WIRE_VERSION_NEXT + 1;
    refused(&ao, &bo, HANDSHAKE_REFUSED_VERSION);
}

static void test_own_address(void **state)
{
    struct peers_options o = endpoint_options(&a, 1);
    endpoint_start(&a, &o);
    struct peer_address self = loopback(peers_port(a.peers));
    peers_stream(a.peers, 0, 0, &self, slice_str("hello"));
    WAIT_UNTIL(locked(&a, &a.refusals) == 2); /* both ends refuse */
    assert_int_equal(a.refusal, HANDSHAKE_REFUSED_ITSELF);
    assert_int_equal(locked(&a, &a.streams), 0);
    endpoint_stop(&a);
}

static void test_next_version(void **state)
{
    const uint32_t group = 5;
    struct peers_options ao = endpoint_options(&a, 1), bo = endpoint_options(&b, 2);
    bo.self.version = WIRE_VERSION_NEXT;
    endpoint_start(&a, &ao);
    endpoint_start(&b, &bo);
    endpoint_knows(&a, 2, peers_port(b.peers));
    WAIT_UNTIL(endpoint_counters(&a).links_out == 1);
    send_groups(&a, 2, &group, 1, 0);
    WAIT_UNTIL(locked(&b, &b.frames) == 1);
    endpoint_stop(&a);
    endpoint_stop(&b);
}

/* Dials as `id`, and returns why that is refused. */
static enum handshake_refusal claim(unsigned port, const struct handshake_id *id)
{
    struct hand h;
    uint8_t message[HANDSHAKE_BYTES], reply[HANDSHAKE_BYTES];
    bool has_reply;
    assert_true(hand_dial(&h, port, id, 1, SECRET)); /* refused only after its proof */
    assert_true(hand_read(&h, message, sizeof(message)));
    assert_int_equal(handshake_step(&h.shake, message, &h.cluster_mac.mac, reply, &has_reply),
                     ST_DENIED);
    assert_true(hand_closed(&h));
    close(h.fd);
    return h.shake.refusal;
}

/* Like claim(), while data still arrives over the link of the earlier process, but no answer. */
static enum handshake_refusal claim_unanswered(struct hand *earlier, unsigned port,
                                               const struct handshake_id *id)
{
    hand_send(earlier, SEALED_PING, slice_make(NULL, 0));
    while (hand_receive(earlier) == SEALED_PING)
        continue;
    return claim(port, id);
}

/* A peer has one inbound link, from its latest incarnation and from a single process. */
static void test_lives(void **state)
{
    struct hand first, second, third;
    struct handshake_id id = {WIRE_VERSION, CLUSTER, 9, 5, 77};
    struct peers_options o = endpoint_options(&a, 1);
    endpoint_start(&a, &o);
    unsigned port = peers_port(a.peers);
    assert_true(hand_dial(&first, port, &id, 1, SECRET));
    assert_int_equal(hand_receive(&first), SEALED_PONG);
    assert_true(hand_dial(&second, port, &id, 1, SECRET)); /* a redial replaces the first link */
    assert_int_equal(hand_receive(&second), SEALED_PONG);
    assert_true(hand_closed(&first));
    const struct {
        uint64_t boot, process;
        enum handshake_refusal why;
    } rows[] = {{5, 78, HANDSHAKE_REFUSED_CLONE},
                {4, 77, HANDSHAKE_REFUSED_BOOT},
                {6, 78, HANDSHAKE_REFUSED_BUSY},   /* the previous boot is still connected, */
                {6, 78, HANDSHAKE_REFUSED_CLONE}}; /* and has answered since */
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        id.boot = rows[i].boot;
        id.process = rows[i].process;
        assert_int_equal(claim(port, &id), rows[i].why);
        if (rows[i].why != HANDSHAKE_REFUSED_BUSY)
            continue;
        assert_int_equal(hand_receive(&second), SEALED_PING);
        hand_send(&second, SEALED_PONG, slice_make(NULL, 0));
        hand_send(&second, SEALED_PING, slice_make(NULL, 0));
        assert_int_equal(hand_receive(&second), SEALED_PONG); /* so the answer was read */
    }
    id.process = 80; /* a restart, long after that copy: the old answer proves nothing */
    WAIT_UNTIL(claim_unanswered(&second, port, &id) == HANDSHAKE_REFUSED_BUSY);
    id.boot = 6;
    id.process = 77;
    assert_true(hand_dial(&third, port, &id, 1, SECRET));
    assert_int_equal(hand_receive(&third), SEALED_PONG);
    assert_true(hand_closed(&second));
    assert_int_equal(endpoint_counters(&a).links_in, 1);
    close(first.fd), close(second.fd), close(third.fd);
    WAIT_UNTIL(endpoint_counters(&a).links_in == 0);
    id.boot = 7, id.process = 79; /* the previous process is gone, so this is no clone */
    assert_true(hand_dial(&third, port, &id, 1, SECRET));
    assert_int_equal(hand_receive(&third), SEALED_PONG);
    close(third.fd);
    WAIT_UNTIL(endpoint_counters(&a).nodes == 0);
    endpoint_stop(&a);
}

static void test_garbage(void **state)
{
    static const char *const lines[] = {"GET / HTTP/1.1\r\n\r\n", "\x16\x03\x01",
                                        "*1\r\n$4\r\nPING\r\n"};
    struct peers_options o = endpoint_options(&a, 1);
    endpoint_start(&a, &o);
    struct hand h;
    for (size_t i = 0; i < ARRAY_SIZE(lines); i++) {
        hand_connect(&h, peers_port(a.peers));
        assert_true(hand_write(&h, lines[i], strlen(lines[i])));
        char byte;
        assert_false(hand_read(&h, &byte, 1)); /* closed without a reply */
        close(h.fd);
    }
    WAIT_UNTIL(endpoint_counters(&a).lost_garbage == ARRAY_SIZE(lines));
    endpoint_stop(&a);
    o = endpoint_options(&a, 1);
    o.limits.handshake_ms_max = 2000;
    endpoint_start(&a, &o);
    hand_connect(&h, peers_port(a.peers));   /* starts a valid handshake, then stalls */
    (void)hand_write(&h, "TORL\1\0\1\0", 8); /* may fail if the timeout has already hit */
    assert_true(hand_closed(&h));
    close(h.fd);
    WAIT_UNTIL(endpoint_counters(&a).lost_timeout == 1);
    endpoint_stop(&a);
}

static void test_without_secret_nothing_is_parsed(void **state)
{
    struct hand h;
    struct handshake_id id = {WIRE_VERSION, CLUSTER, 9, 5, 77};
    uint8_t nonce[HANDSHAKE_NONCE_BYTES] = {3}, message[HANDSHAKE_BYTES];
    struct peers_options o = endpoint_options(&a, 1);
    endpoint_start(&a, &o);
    hand_connect(&h, peers_port(a.peers));
    handshake_dial(&h.shake, &id, 1, nonce, message);
    assert_true(hand_write(&h, message, sizeof(message)));
    assert_true(hand_read(&h, message, sizeof(message)));
    /* an invalid proof, followed by a frame */
    struct frame_writer w = {0};
    const uint32_t group = 5;
    struct slice frame = make_frame(&w, 9, 1, &group, 1, 0);
    handshake_dial(&h.shake, &id, 1, nonce, message);
    message[6] = 3;
    assert_true(hand_write(&h, message, sizeof(message)));
    h.send.mac = &h.send_mac.mac;
    peer_mac_init_link(&h.send_mac, nonce);
    hand_send(&h, SEALED_FRAME, frame);
    assert_true(hand_closed(&h));
    WAIT_UNTIL(endpoint_counters(&a).refusals[HANDSHAKE_REFUSED_SECRET] == 1);
    struct peers_counters c = endpoint_counters(&a);
    assert_int_equal(c.frames_in, 0);
    assert_int_equal(c.links.records_in, 0);
    close(h.fd);
    frame_writer_free(&w);
    endpoint_stop(&a);
}

/* The peer dies in the middle of a frame, at every possible offset in the record. */
static void test_cut(void **state)
{
    struct handshake_id id = {WIRE_VERSION, CLUSTER, 9, 5, 77};
    struct frame_writer w = {0};
    const uint32_t group = 5;
    struct peers_options o = endpoint_options(&a, 1);
    endpoint_start(&a, &o);
    struct slice frame = make_frame(&w, 9, 1, &group, 1, 10);
    size_t whole = SEALED_OVERHEAD_BYTES + frame.len;
    unsigned cuts = 0;
    for (size_t cut = 0; cut < whole; cut += 3, cuts++) {
        struct hand h;
        size_t len;
        assert_true(hand_dial(&h, peers_port(a.peers), &id, 1, SECRET));
        hand_send(&h, SEALED_FRAME, frame);
        uint8_t *record = hand_record(&h, SEALED_FRAME, frame, &len);
        assert_int_equal(len, whole);
        assert_true(hand_write(&h, record, cut));
        free(record);
        WAIT_UNTIL(locked(&a, &a.frames) == cuts + 1);
        close(h.fd);
    }
    WAIT_UNTIL(endpoint_counters(&a).links_in == 0);
    assert_int_equal(locked(&a, &a.frames), cuts);
    frame_writer_free(&w);
    endpoint_stop(&a);
}

/* An authenticated peer sends invalid records. Its link is closed, and other links continue. */
static void test_bad_records(void **state)
{
    struct handshake_id id = {WIRE_VERSION, CLUSTER, 9, 5, 77};
    struct frame_writer w = {0};
    const uint32_t group = 5;
    struct peers_options o = endpoint_options(&a, 1);
    endpoint_start(&a, &o);
    enum { FLIPPED, TWICE, TOO_LONG, FOREIGN_NODE, NO_FRAME, LONG_PACKET, CASES };
    for (int i = 0; i < CASES; i++) {
        struct hand h;
        size_t len;
        struct slice frame = make_frame(&w, i == FOREIGN_NODE ? 8 : 9, 1, &group, 1, 40000);
        if (i == NO_FRAME || i == LONG_PACKET)
            frame = slice_make(frame.data + 1, frame.len - 1);
        assert_true(hand_dial(&h, peers_port(a.peers), &id, 1, SECRET));
        assert_int_equal(hand_receive(&h), SEALED_PONG);
        uint8_t *record =
            hand_record(&h, i == LONG_PACKET ? SEALED_MEMBER : SEALED_FRAME, frame, &len);
        if (i == FLIPPED)
            record[len / 2] ^= 1;
        if (i == TOO_LONG)
            memset(record, 0xff, 4);
        hand_write(&h, record, len);
        if (i == TWICE)
            hand_write(&h, record, len);
        assert_true(hand_closed(&h));
        free(record);
        close(h.fd);
        WAIT_UNTIL(endpoint_counters(&a).lost_garbage == (unsigned)i + 1);
    }
    struct peers_counters c = endpoint_counters(&a);
    assert_int_equal(locked(&a, &a.frames), 1); /* the first copy in case TWICE */
    assert_int_equal(c.links.refusals.counts[WIRE_REFUSED_MAC], 1);
    assert_int_equal(c.links.refusals.counts[WIRE_REFUSED_REPLAY], 1);
    assert_int_equal(c.links.refusals.counts[WIRE_REFUSED_LENGTH], 1);
    assert_int_equal(c.links.refusals.counts[WIRE_REFUSED_SOURCE], 1);
    assert_int_equal(c.links.refusals.counts[WIRE_REFUSED_MAGIC], 1);
    frame_writer_free(&w);
    endpoint_stop(&a);
}

static void test_unknown_kind_is_skipped(void **state)
{
    struct handshake_id id = {WIRE_VERSION_NEXT, CLUSTER, 9, 5, 77};
    struct peers_options o = endpoint_options(&a, 1);
    struct hand h;
    endpoint_start(&a, &o);
    assert_true(hand_dial(&h, peers_port(a.peers), &id, 1, SECRET));
    assert_int_equal(hand_receive(&h), SEALED_PONG);
    hand_send(&h, 99, slice_str("of the next version"));
    hand_send(&h, SEALED_PING, slice_str(""));
    assert_int_equal(hand_receive(&h), SEALED_PONG);
    WAIT_UNTIL(endpoint_counters(&a).links.unknown == 1);
    close(h.fd);
    endpoint_stop(&a);
}

/* A peer that goes silent after the handshake is dropped, whether it accepted or dialed. */
static void test_half_open(void **state)
{
    struct handshake_id id = {WIRE_VERSION, CLUSTER, 2, 5, 77};
    struct peers_options o = endpoint_options(&a, 1);
    o.limits.ping_ms = 50;
    o.limits.idle_ms_max = 3000; /* for a busy machine */
    endpoint_start(&a, &o);
    struct hand h, silent;
    unsigned port;
    int listener = hand_listen(&port, 0);
    assert_true(hand_dial(&silent, peers_port(a.peers), &id, 1, SECRET));
    endpoint_knows(&a, 2, port);
    assert_true(hand_accept(&h, listener, &id));
    hand_send(&h, SEALED_PONG, slice_str(""));
    WAIT_UNTIL(locked(&a, &a.ups) == 1);
    for (int i = 0; i < 5; i++) { /* the link stays while pings are answered */
        assert_int_equal(hand_receive(&h), SEALED_PING);
        usleep(100000);
        assert_int_equal(locked(&a, &a.downs), 0);
        hand_send(&h, SEALED_PONG, slice_str(""));
    }
    WAIT_UNTIL(locked(&a, &a.downs) == 1);
    close(h.fd);
    assert_true(hand_accept(&h, listener, &id)); /* a redials */
    assert_true(hand_closed(&silent));
    WAIT_UNTIL(endpoint_counters(&a).lost_timeout >= 2);
    close(h.fd), close(silent.fd), close(listener);
    endpoint_stop(&a);
}

/* On a link that it dialed, a node accepts only replies, not frames. */
static void test_frames_come_from_dialers(void **state)
{
    struct handshake_id id = {WIRE_VERSION, CLUSTER, 2, 5, 77};
    const uint32_t group = 5;
    struct frame_writer w = {0};
    struct peers_options o = endpoint_options(&a, 1);
    struct hand h;
    unsigned port;
    int listener = hand_listen(&port, 0);
    endpoint_start(&a, &o);
    endpoint_knows(&a, 2, port);
    assert_true(hand_accept(&h, listener, &id));
    hand_send(&h, SEALED_FRAME, make_frame(&w, 2, 1, &group, 1, 0));
    assert_true(hand_closed(&h));
    WAIT_UNTIL(endpoint_counters(&a).lost_garbage == 1);
    assert_int_equal(locked(&a, &a.frames), 0);
    frame_writer_free(&w);
    close(h.fd), close(listener);
    endpoint_stop(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_refusals),
        cmocka_unit_test(test_own_address),
        cmocka_unit_test(test_next_version),
        cmocka_unit_test(test_lives),
        cmocka_unit_test(test_garbage),
        cmocka_unit_test(test_without_secret_nothing_is_parsed),
        cmocka_unit_test(test_cut),
        cmocka_unit_test(test_bad_records),
        cmocka_unit_test(test_unknown_kind_is_skipped),
        cmocka_unit_test(test_half_open),
        cmocka_unit_test(test_frames_come_from_dialers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
