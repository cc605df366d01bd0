/* Links between nodes over loopback: what gets through, and what slow sides do to it. */
#include <net/if.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "net/peers_fixture.h"

static struct endpoint a, b;

/* Two that know one another, links both ways. */
static void pair_start(unsigned shards_of_b)
{
    struct peers_options ao = endpoint_options(&a, 1), bo = endpoint_options(&b, 2);
    bo.shards = shards_of_b;
    endpoint_start(&a, &ao);
    endpoint_start(&b, &bo);
    endpoint_knows(&a, 2, peers_port(b.peers));
    endpoint_knows(&b, 1, peers_port(a.peers));
    WAIT_UNTIL(endpoint_counters(&a).links_out == 1 && endpoint_counters(&b).links_out == 1);
    WAIT_UNTIL(endpoint_counters(&a).links_in == 1 && endpoint_counters(&b).links_in == 1);
}

static void test_exchange(void **state)
{
    const uint32_t group = 5;
    pair_start(1);
    for (unsigned i = 0; i < 100; i++) {
        send_groups(&a, 2, &group, 1, i);
        send_groups(&b, 1, &group, 1, 3 * i);
    }
    WAIT_UNTIL(locked(&a, &a.frames) == 100 && locked(&b, &b.frames) == 100);
    for (unsigned i = 0; i < 100; i++) { /* whole, and in order */
        struct frame_writer w = {0};
        struct slice sent = make_frame(&w, 1, 2, &group, 1, i);
        assert_true(slice_equal(sent, slice_make(b.kept[i]->bytes, b.kept[i]->len)));
        frame_writer_free(&w);
    }
    const uint32_t long_one = 6;
    send_groups(&a, 2, &long_one, 1, 20 << 20);
    WAIT_UNTIL(locked(&b, &b.frames) == 101);
    assert_true(b.kept[100]->len > 20 << 20);
    WAIT_UNTIL(endpoint_counters(&b).frames_in == 101);
    assert_int_equal(endpoint_counters(&b).frames_refused, 0);
    endpoint_stop(&a);
    endpoint_stop(&b);
}

static bool always(void *ctx)
{
    return true;
}

/* What comes ends the host's sleep, who has it read; when he does not look, the peers' thread does.
 */
static void test_hosted(void **state)
{
    const uint32_t group = 5;
    struct loop *host;
    pair_start(1);
    assert_int_equal(loop_create(&host), 0);
    peers_host(b.peers, host);
    for (unsigned i = 0; i < 100; i++) {
        send_groups(&a, 2, &group, 1, i);
        do
            loop_wait(host, UINT64_MAX, always, NULL);
        while (!loop_guest_called(host));
        peers_visit(b.peers);
        send_groups(&b, 1, &group, 1, i);
        WAIT_UNTIL(locked(&b, &b.frames) == i + 1 && locked(&a, &a.frames) == i + 1);
    }
    for (unsigned i = 0; i < 3; i++) {
        send_groups(&a, 2, &group, 1, i);
        WAIT_UNTIL(locked(&b, &b.frames) == 101 + i);
    }
    endpoint_stop(&a);
    endpoint_stop(&b);
    loop_free(host);
}

/* What is sent while the link is being made waits for it. */
static void test_sent_early(void **state)
{
    const uint32_t group = 5;
    struct peers_options ao = endpoint_options(&a, 1), bo = endpoint_options(&b, 2);
    endpoint_start(&a, &ao);
    endpoint_start(&b, &bo);
    endpoint_knows(&a, 2, peers_port(b.peers));
    for (unsigned i = 0; i < 100; i++)
        send_groups(&a, 2, &group, 1, i);
    WAIT_UNTIL(locked(&b, &b.frames) == 100);
    endpoint_stop(&a);
    endpoint_stop(&b);
}

static void test_split_by_shard(void **state)
{
    const uint32_t mixed[] = {0, 1, 2, 4, 7, 9, 3, 255}, one[] = {4, 7, 1};
    pair_start(3);
    send_groups(&a, 2, mixed, ARRAY_SIZE(mixed), 10);
    send_groups(&a, 2, one, ARRAY_SIZE(one), 10);
    send_groups(&a, 2, NULL, 0, 0); /* an empty one carries a clock */
    WAIT_UNTIL(locked(&b, &b.frames) == 5);
    unsigned at_shard[3] = {0}, messages = 0;
    for (unsigned i = 0; i < 5; i++) {
        struct frame f;
        struct raft_message m;
        unsigned shard = b.frame_shard[i];
        assert_int_equal(
            frame_parse(slice_make(b.kept[i]->bytes, b.kept[i]->len), CLUSTER, 2, NULL, &f), 0);
        at_shard[shard]++;
        for (; frame_next(&f, NULL, &m) == 0; messages++)
            assert_int_equal(m.group % 3, shard);
    }
    assert_int_equal(messages, ARRAY_SIZE(mixed) + ARRAY_SIZE(one));
    assert_int_equal(at_shard[0], 2);
    assert_int_equal(at_shard[1], 2);
    assert_int_equal(at_shard[2], 1);
    WAIT_UNTIL(endpoint_counters(&b).frames_split == 1);
    endpoint_stop(&a);
    endpoint_stop(&b);
}

static void test_member_packets(void **state)
{
    pair_start(1);
    struct peer_address to_b = loopback(peers_port(b.peers)), none = {0};
    assert_int_equal(peers_datagram(a.peers, &to_b, slice_str("by datagram")), 0);
    WAIT_UNTIL(locked(&b, &b.datagrams) == 1);
    assert_string_equal(b.datagram, "by datagram");
    assert_int_equal(peer_address_port(&b.datagram_from), peers_port(a.peers));
    char *huge = mem_zalloc(PEERS_DATAGRAM_MAX + 1);
    assert_int_equal(peers_datagram(a.peers, &to_b, slice_make(huge, PEERS_DATAGRAM_MAX + 1)),
                     ST_LIMIT);
    int fd = socket(AF_INET, SOCK_DGRAM, 0);
    assert_int_equal(
        sendto(fd, huge, PEERS_DATAGRAM_MAX + 1, 0, (struct sockaddr *)&to_b.at, to_b.len),
        PEERS_DATAGRAM_MAX + 1);
    close(fd);
    WAIT_UNTIL(endpoint_counters(&b).datagrams_refused == 1);
    free(huge);

    peers_stream(a.peers, 0, 2, &none, slice_str("to the node"));
    WAIT_UNTIL(locked(&b, &b.streams) == 1);
    assert_string_equal(b.stream, "to the node");
    peers_stream(b.peers, b.stream_link, 0, &none, slice_str("and back"));
    WAIT_UNTIL(locked(&a, &a.streams) == 1);
    assert_string_equal(a.stream, "and back");
    endpoint_stop(&a);

    /* to an address whose node nobody knows, from who belongs to no cluster yet */
    struct peers_options o = endpoint_options(&a, 3);
    o.self.cluster = 0;
    endpoint_start(&a, &o);
    peers_stream(a.peers, 0, 0, &to_b, slice_str("to the address"));
    WAIT_UNTIL(locked(&b, &b.streams) == 2);
    assert_string_equal(b.stream, "to the address");
    peers_stream(b.peers, b.stream_link, 0, &none, slice_str("welcome"));
    WAIT_UNTIL(locked(&a, &a.streams) == 1);
    peers_stream(b.peers, UINT64_MAX, 0, &none, slice_str("to a link that is gone"));
    endpoint_stop(&a);
    endpoint_stop(&b);
}

/* A node is called by an address that it does not advertise, as one in `join`. */
static void test_other_addresses(void **state)
{
    struct peers_options ao = endpoint_options(&a, 1), bo = endpoint_options(&b, 2);
    bo.addresses = "127.0.0.1 127.0.0.2 127.0.0.3";
    endpoint_start(&a, &ao);
    endpoint_start(&b, &bo);
    endpoint_knows(&a, 2, peers_port(b.peers));
    endpoint_knows(&b, 1, peers_port(a.peers));
    WAIT_UNTIL(locked(&a, &a.ups) == 1 && locked(&b, &b.ups) == 1);
    check_other_addresses(&a, &b);
    assert_int_equal(locked(&b, &b.downs), 0);
    WAIT_UNTIL(endpoint_counters(&b).accepted >= 3);
    assert_int_equal(endpoint_counters(&b).links_in, 1);
    endpoint_stop(&a);
    endpoint_stop(&b);
}

static void test_reconnect(void **state)
{
    const uint32_t group = 5;
    pair_start(1);
    unsigned port = peers_port(b.peers);
    for (unsigned life = 2; life < 5; life++) {
        endpoint_stop(&b);
        WAIT_UNTIL(endpoint_counters(&a).links_out == 0);
        send_groups(&a, 2, &group, 1, 0); /* is dropped, now or when dialing fails */
        struct peers_options o = endpoint_options(&b, 2);
        o.port = port;
        o.self.boot = life;
        o.self.process += life;
        endpoint_start(&b, &o);
        WAIT_UNTIL(endpoint_counters(&a).links_out == 1);
        unsigned before = locked(&b, &b.frames);
        send_groups(&a, 2, &group, 1, 0);
        WAIT_UNTIL(locked(&b, &b.frames) == before + 1);
    }
    assert_int_equal(locked(&a, &a.ups), 4);
    assert_int_equal(locked(&a, &a.downs), 3);
    endpoint_stop(&b);
    WAIT_UNTIL(endpoint_counters(&a).dials_failed > 3);
    endpoint_stop(&a);
}

static void test_unknown_and_away(void **state)
{
    const uint32_t group = 5;
    unsigned port;
    struct peers_options o = endpoint_options(&a, 1);
    endpoint_start(&a, &o);
    send_groups(&a, 9, &group, 1, 0);
    WAIT_UNTIL(endpoint_counters(&a).frames_dropped_unknown == 1);
    close(hand_listen(&port, 0)); /* nobody is there now */
    endpoint_knows(&a, 9, port);
    WAIT_UNTIL(endpoint_counters(&a).dials_failed > 2);
    for (int i = 0; i < 100; i++)
        send_groups(&a, 9, &group, 1, 1000);
    WAIT_UNTIL(endpoint_counters(&a).frames_dropped_down > 0);
    peers_forget(a.peers, 9);
    WAIT_UNTIL(endpoint_counters(&a).nodes == 0);
    endpoint_stop(&a);
}

/* With pauses that double, these dials would take days. */
static void test_unanswered_dials_do_not_back_off(void **state)
{
    unsigned port;
    struct peers_options o = endpoint_options(&a, 1);
    o.retry_ms = o.limits.ping_ms = 50;
    o.retry_ms_max = UINT32_MAX;
    endpoint_start(&a, &o);
    close(hand_listen(&port, 0));
    endpoint_knows(&a, 9, port);
    WAIT_UNTIL(endpoint_counters(&a).dials_failed > 14);
    endpoint_stop(&a);
}

static void run_redial(struct peers_task *task, struct peers *p)
{
    peers_redial(p);
    free(task);
}

static uint64_t dials_after_redial(void)
{
    struct peers_task *task = mem_zalloc(sizeof(*task));
    task->run = run_redial;
    peers_post(a.peers, task);
    return endpoint_counters(&a).dials;
}

/* A listener whose backlog is full drops each SYN. The link that works is left alone. */
static void test_redial_replaces_what_backs_off(void **state)
{
    unsigned port;
    struct hand filler;
    struct peers_options ao = endpoint_options(&a, 1), bo = endpoint_options(&b, 2);
    int listener = hand_listen(&port, 0);
    assert_int_equal(listen(listener, 0), 0);
    hand_connect(&filler, port);
    endpoint_start(&a, &ao);
    endpoint_start(&b, &bo);
    endpoint_knows(&a, 2, peers_port(b.peers));
    WAIT_UNTIL(locked(&a, &a.ups) == 1);
    endpoint_knows(&a, 9, port);
    WAIT_UNTIL(dials_after_redial() > 2);
    assert_int_equal(locked(&a, &a.downs), 0);
    endpoint_stop(&a);
    endpoint_stop(&b);
    close(filler.fd);
    close(listener);
}

/* An acceptor that takes nothing: what waits for it is bounded, and other nodes get theirs. */
static void test_slow_reader(void **state)
{
    enum { LIMIT = 1 << 20, FRAME = 64 << 10, FRAMES = 300 };
    struct handshake_id id = {WIRE_VERSION, CLUSTER, 3, 5, 77};
    const uint32_t group = 5;
    struct peers_options ao = endpoint_options(&a, 1), bo = endpoint_options(&b, 2);
    ao.limits.output_bytes_max = LIMIT;
    endpoint_start(&a, &ao);
    endpoint_start(&b, &bo);
    b.drop = true;
    struct hand h;
    unsigned port, sent = 0;
    int listener = hand_listen(&port, 8192);
    endpoint_knows(&a, 2, peers_port(b.peers));
    endpoint_knows(&a, 3, port);
    assert_true(hand_accept(&h, listener, &id));
    hand_send(&h, SEALED_PONG, slice_str(""));
    WAIT_UNTIL(endpoint_counters(&a).links_out == 2);
    struct frame_writer w = {0}, w3 = {0};
    struct slice to_b = make_frame(&w, 1, 2, &group, 1, FRAME);
    struct slice to_slow = make_frame(&w3, 1, 3, &group, 1, FRAME);
    for (int ms = 0; sent < FRAMES; ms++) { /* none is taken while the peers' thread lags */
        assert_true(ms < WAIT_MS);
        sent += peers_send(a.peers, 3, to_slow);
        peers_flush(a.peers);
        usleep(1000);
    }
    WAIT_UNTIL(endpoint_counters(&a).frames_dropped_full > 0);
    struct peers_counters c = endpoint_counters(&a);
    assert_true(c.frames_dropped_full + c.frames_out <= sent);
    assert_true((c.frames_out - c.links.bytes_out / FRAME) * FRAME <= LIMIT + 4 * FRAME);
    for (int i = 0; i < 50; i++) {
        WAIT_UNTIL(peers_send(a.peers, 2, to_b));
        peers_flush(a.peers);
        WAIT_UNTIL(locked(&b, &b.frames) == (unsigned)i + 1);
    }
    frame_writer_free(&w);
    frame_writer_free(&w3);
    close(h.fd), close(listener);
    endpoint_stop(&a);
    endpoint_stop(&b);
}

/* What is late has a queue of its own: when that is full, others are sent still, and they overtake
 * what waits in it. */
static void test_late_frames(void **state)
{
    enum { LIMIT = 4 << 20, FRAME = 64 << 10, OTHER = 2 << 20 };
    struct handshake_id id = {WIRE_VERSION, CLUSTER, 3, 5, 77};
    const uint32_t group = 5;
    struct peers_options ao = endpoint_options(&a, 1);
    ao.behind_bytes_max = LIMIT;
    endpoint_start(&a, &ao);
    struct hand h;
    unsigned port, kind, before = 0, behind = 0;
    int listener = hand_listen(&port, 8192);
    endpoint_knows(&a, 3, port);
    assert_true(hand_accept(&h, listener, &id));
    hand_send(&h, SEALED_PONG, slice_str(""));
    WAIT_UNTIL(endpoint_counters(&a).links_out == 1);
    struct frame_writer w = {0};
    struct slice late = make_frame(&w, 1, 3, &group, 1, FRAME);
    while (endpoint_counters(&a).frames_dropped_late == 0) {
        peers_send_behind(a.peers, 3, late);
        peers_flush(a.peers);
        usleep(100);
    }
    WAIT_UNTIL(endpoint_counters(&a).links.bytes_out > FRAME); /* a late one is on its way */
    assert_true(peers_send(a.peers, 3, make_frame(&w, 1, 3, &group, 1, OTHER)));
    peers_flush(a.peers);
    while ((kind = hand_receive(&h)) != SEALED_LAST_PART)
        before += kind == SEALED_FRAME;
    while (behind < LIMIT / FRAME / 2) /* the late ones come, too */
        behind += hand_receive(&h) == SEALED_FRAME;
    assert_true(before > 0);
    frame_writer_free(&w);
    close(h.fd), close(listener);
    endpoint_stop(&a);
}

/* Each node has that room: what is as long as it goes to all of them in one turn. */
static void test_late_frames_to_all(void **state)
{
    enum { LIMIT = 1 << 20 };
    struct handshake_id ids[] = {{WIRE_VERSION, CLUSTER, 3, 5, 77},
                                 {WIRE_VERSION, CLUSTER, 4, 5, 78}};
    const uint32_t group = 5;
    struct peers_options ao = endpoint_options(&a, 1);
    ao.behind_bytes_max = LIMIT;
    endpoint_start(&a, &ao);
    struct hand hands[2];
    int listeners[2];
    for (unsigned i = 0; i < 2; i++) {
        unsigned port;
        listeners[i] = hand_listen(&port, 8192);
        endpoint_knows(&a, 3 + i, port);
        assert_true(hand_accept(&hands[i], listeners[i], &ids[i]));
        hand_send(&hands[i], SEALED_PONG, slice_str(""));
        WAIT_UNTIL(endpoint_counters(&a).links_out == i + 1);
    }
    struct frame_writer w = {0};
    for (unsigned i = 0; i < 2; i++)
        assert_true(
            peers_send_behind(a.peers, 3 + i, make_frame(&w, 1, 3 + i, &group, 1, LIMIT - 1000)));
    assert_false(peers_send_behind(a.peers, 9, make_frame(&w, 1, 9, &group, 1, 10)));
    frame_writer_free(&w);
    for (unsigned i = 0; i < 2; i++)
        close(hands[i].fd), close(listeners[i]);
    endpoint_stop(&a);
}

/* A long frame comes whole, and a heartbeat that is sent behind it comes before it. */
static void test_long_frame(void **state)
{
    enum { LONG = 24 << 20 };
    struct handshake_id id = {WIRE_VERSION, CLUSTER, 3, 5, 77};
    struct frame_head head = {.version = WIRE_VERSION, .cluster = CLUSTER, .from = 1, .to = 3};
    struct raft_message beat = {
        .code = MESSAGE_HEARTBEAT, .group = 5, .to = 7, .from = 8, .term = 1};
    struct raft_message other = {.code = MESSAGE_TIMEOUT_NOW, .group = 5, .to = 7, .from = 8};
    const uint32_t group = 5;
    struct peers_options ao = endpoint_options(&a, 1), bo = endpoint_options(&b, 2);
    endpoint_start(&a, &ao);
    endpoint_start(&b, &bo);
    struct hand h;
    unsigned port, kind, parts = 0, frames = 0;
    int listener = hand_listen(&port, 8192);
    endpoint_knows(&a, 2, peers_port(b.peers));
    endpoint_knows(&a, 3, port);
    assert_true(hand_accept(&h, listener, &id));
    hand_send(&h, SEALED_PONG, slice_str(""));
    WAIT_UNTIL(endpoint_counters(&a).links_out == 2);
    struct frame_writer w = {0};
    assert_true(peers_send(a.peers, 2, make_frame(&w, 1, 2, &group, 1, LONG)));
    assert_true(peers_send(a.peers, 3, make_frame(&w, 1, 3, &group, 1, LONG)));
    frame_reset(&w);
    frame_append(&w, &beat);
    frame_append(&w, &other);
    assert_true(peers_send(a.peers, 3, frame_finish(&w, &head)));
    peers_flush(a.peers);
    WAIT_UNTIL(locked(&b, &b.frames) == 1);
    WAIT_UNTIL(endpoint_counters(&a).frames_out == 3);
    while ((kind = hand_receive(&h)) != SEALED_LAST_PART) {
        assert_true(kind == SEALED_PART || kind == SEALED_FRAME || kind == SEALED_PING);
        parts += kind == SEALED_PART;
        frames += kind == SEALED_FRAME;
    }
    assert_int_equal(parts, LONG / PEER_OUT_PART_BYTES);
    assert_int_equal(frames, 1);
    while ((kind = hand_receive(&h)) != SEALED_FRAME) /* and as it was sent */
        assert_int_equal(kind, SEALED_PING);
    frame_writer_free(&w);
    close(h.fd), close(listener);
    endpoint_stop(&a);
    endpoint_stop(&b);
}

/* Shards that lag: their senders are not read, and nothing is lost. */
static void test_slow_shards(void **state)
{
    enum { LIMIT = 1 << 20, FRAME = 64 << 10, FRAMES = 200 };
    const uint32_t group = 5;
    struct peers_options ao = endpoint_options(&a, 1), bo = endpoint_options(&b, 2);
    bo.input_bytes_max = LIMIT;
    endpoint_start(&a, &ao);
    endpoint_start(&b, &bo);
    endpoint_knows(&a, 2, peers_port(b.peers));
    WAIT_UNTIL(endpoint_counters(&a).links_out == 1);
    for (int i = 0; i < FRAMES; i++)
        send_groups(&a, 2, &group, 1, FRAME);
    WAIT_UNTIL(endpoint_counters(&b).pauses > 0);
    usleep(50000);
    unsigned held = locked(&b, &b.frames);
    assert_true(held <= LIMIT / FRAME + 2 && held > 0);
    while (locked(&b, &b.frames) < FRAMES) {
        unsigned before = locked(&b, &b.frames);
        endpoint_free_frames(&b);
        WAIT_UNTIL(locked(&b, &b.frames) > before || locked(&b, &b.frames) == FRAMES);
    }
    assert_int_equal(endpoint_counters(&a).frames_dropped_full, 0);
    endpoint_stop(&a);
    endpoint_stop(&b);
}

static atomic_uint looks, signals;

static struct busy_look always_busy(void *ctx)
{
    looks++;
    return (struct busy_look){.again = true, .signals = true, .stalled = 1, .signal = {42}};
}

static int count_signal(void *ctx, uint64_t node, struct slice signal)
{
    signals += node == 2 && signal.len == BUSY_SIGNAL_BYTES && signal.data[0] == 42;
    return 0;
}

/* A busy shard loses appends instead of pausing the links, and still gets other messages. */
static void test_busy_shard(void **state)
{
    enum { LIMIT = 1 << 20, FRAME = 64 << 10, FRAMES = 40 };
    const uint32_t group = 5;
    struct peers_options ao = endpoint_options(&a, 1), bo = endpoint_options(&b, 2);
    ao.handlers.busy_heard = count_signal;
    bo.handlers.busy_look = always_busy;
    bo.input_bytes_max = LIMIT;
    endpoint_start(&a, &ao);
    endpoint_start(&b, &bo);
    endpoint_knows(&a, 2, peers_port(b.peers));
    endpoint_knows(&b, 1, peers_port(a.peers));
    WAIT_UNTIL(endpoint_counters(&a).links_out == 1 && signals >= 2);
    for (int i = 0; i < FRAMES; i++)
        send_groups(&a, 2, &group, 1, FRAME);
    WAIT_UNTIL(endpoint_counters(&b).frames_in == FRAMES || endpoint_counters(&b).pauses > 0);
    assert_int_equal(endpoint_counters(&b).pauses, 0);
    struct frame_writer w = {0};
    struct frame_head head = {.version = WIRE_VERSION, .cluster = CLUSTER, .from = 1, .to = 2};
    frame_append(&w,
                 &(struct raft_message){.code = MESSAGE_HEARTBEAT, .to = 7, .from = 8, .term = 1});
    assert_true(peers_send(a.peers, 2, frame_finish(&w, &head)));
    peers_flush(a.peers);
    frame_writer_free(&w);
    WAIT_UNTIL(endpoint_counters(&b).frames_in > FRAMES);
    assert_int_equal(locked(&b, &b.frames), LIMIT / 2 / FRAME + 1);
    endpoint_stop(&a);
    endpoint_stop(&b);
}

static void test_parts_renew_a_signal(void **state)
{
    const uint32_t group = 5;
    struct peers_options ao = endpoint_options(&a, 1), bo = endpoint_options(&b, 2);
    ao.handlers.busy_heard = count_signal;
    bo.handlers.busy_look = always_busy;
    looks = signals = 0;
    endpoint_start(&a, &ao);
    endpoint_start(&b, &bo);
    endpoint_knows(&a, 2, peers_port(b.peers));
    endpoint_knows(&b, 1, peers_port(a.peers));
    WAIT_UNTIL(signals > 0);
    send_groups(&b, 1, &group, 1, 30 << 20);
    WAIT_UNTIL(signals > looks); /* a look sends one signal at most */
    endpoint_stop(&a);
    endpoint_stop(&b);
}

/* Hundreds of connections that say nothing do not keep nodes out. */
static void test_flood(void **state)
{
    enum { FLOOD = 300 };
    static int fds[FLOOD];
    struct peers_options o = endpoint_options(&a, 1);
    endpoint_start(&a, &o);
    struct hand h;
    for (int i = 0; i < FLOOD; i++) {
        hand_connect(&h, peers_port(a.peers));
        fds[i] = h.fd;
    }
    struct handshake_id id = {WIRE_VERSION, CLUSTER, 9, 5, 77};
    assert_true(hand_dial(&h, peers_port(a.peers), &id, 1, SECRET));
    assert_int_equal(hand_receive(&h), SEALED_PONG);
    WAIT_UNTIL(endpoint_counters(&a).pushed_out >= FLOOD - PEERS_PENDING_MAX);
    for (int i = 0; i < FLOOD; i++)
        close(fds[i]);
    close(h.fd);
    endpoint_stop(&a);
}

static void test_start_refuses(void **state)
{
    char error[PEERS_ERROR_BYTES];
    struct peers *p = NULL;
    struct peers_options o = endpoint_options(&a, 1);
    o.secret = slice_str("");
    o.addresses = "0.0.0.0";
    assert_int_equal(peers_start(&o, &p, error), ST_SETTING);
    assert_non_null(strstr(error, "cluster-secret"));
    o.addresses = "127.0.0.1";
    o.secret = slice_str("too short");
    assert_int_equal(peers_start(&o, &p, error), ST_SETTING);
    assert_non_null(strstr(error, "16"));
    o.secret = slice_str("");
    endpoint_start(&a, &o); /* loopback needs none */
    struct peer_address far;
    assert_int_equal(peer_address_parse(slice_str("192.0.2.1:7401"), &far), 0);
    peers_set(a.peers, 9, &far); /* but nothing else is dialed */
    assert_int_equal(peers_datagram(a.peers, &far, slice_str("x")), ST_DENIED);
    endpoint_knows(&a, 8, peers_port(a.peers));
    WAIT_UNTIL(endpoint_counters(&a).dials > 0);
    assert_int_equal(endpoint_counters(&a).nodes, 1);
    struct peers_options other = endpoint_options(&b, 2);
    other.port = peers_port(a.peers);
    assert_int_equal(peers_start(&other, &p, error), ST_EXISTS);
    assert_non_null(strstr(error, "--peer-port"));
    assert_null(p);
    endpoint_stop(&a);
}

static void write_file(const char *path, const char *text)
{
    FILE *f = fopen(path, "w");
    assert_non_null(f);
    assert_true(fputs(text, f) >= 0);
    fclose(f);
}

static int set(struct settings *s, const char *name, const char *value)
{
    char error[CONFIG_ERROR_BYTES];
    int index = config_find(slice_str(name));
    assert_true(index >= 0);
    return config_set(s, (unsigned)index, slice_str(value), FROM_FLAG, error);
}

static void test_settings(void **state)
{
    BUFFER_AUTO struct buffer secret = {0};
    char error[PEERS_ERROR_BYTES], path[] = "/tmp/torc-secret-XXXXXX";
    struct settings *s = settings_new();
    struct peers_options o;
    assert_int_equal(peers_options_from(s, &secret, &o, error), 0);
    assert_int_equal(o.port, 7401);
    assert_int_equal(o.secret.len, 0);
    assert_int_equal(o.limits.output_bytes_max, 32 << 20);
    assert_int_equal(o.limits.idle_ms_max, 10000);
    assert_int_equal(set(s, "cluster-secret", "fifteen bytes!!"), ST_INVALID);
    close(mkstemp(path));
    assert_int_equal(set(s, "cluster-secret-file", path), 0);
    assert_int_equal(set(s, "peer-port", "7"), 0);
    write_file(path, "too short\n");
    assert_int_equal(peers_options_from(s, &secret, &o, error), ST_SETTING);
    assert_non_null(strstr(error, "too short"));
    write_file(path, "a secret of sixteen or more\nanother line\n");
    assert_int_equal(peers_options_from(s, &secret, &o, error), 0);
    assert_true(slice_equal(o.secret, slice_str("a secret of sixteen or more")));
    assert_int_equal(o.port, 7);
    static const char wide[] = "\xff\xfe" /* as Windows saves it */
                               "s\0i\0x\0t\0e\0e\0n\0 \0b\0y\0t\0e\0s\0 \0!\0!\0\r\0\n";
    FILE *file = fopen(path, "w");
    assert_int_equal(fwrite(wide, 1, sizeof(wide), file), sizeof(wide));
    fclose(file);
    assert_int_equal(peers_options_from(s, &secret, &o, error), 0);
    assert_true(slice_equal(o.secret, slice_str("sixteen bytes !!")));
    assert_int_equal(set(s, "cluster-secret", "sixteen bytes !!"), 0);
    assert_int_equal(peers_options_from(s, &secret, &o, error), ST_SETTING);
    assert_int_equal(set(s, "cluster-secret-file", ""), 0);
    assert_int_equal(peers_options_from(s, &secret, &o, error), 0);
    assert_true(slice_equal(o.secret, slice_str("sixteen bytes !!")));
    unlink(path);
    assert_int_equal(set(s, "cluster-secret", ""), 0);
    assert_int_equal(set(s, "cluster-secret-file", path), 0);
    assert_int_equal(peers_options_from(s, &secret, &o, error), ST_IO);
    assert_non_null(strstr(error, "No such file"));
    settings_unref(s);
}

/* The expected secrets are those that release 0.7.0 derives. Members must agree on them. */
static void test_secret_bytes(void **state)
{
#define BYTES(literal)                                  \
    {                                                   \
        (const uint8_t *)(literal), sizeof(literal) - 1 \
    }
#define PLAIN "sixteen bytes !!"
#define WIDE  "s\0i\0x\0t\0e\0e\0n\0 \0b\0y\0t\0e\0s\0 \0!\0!\0"
    static const struct {
        struct slice file;
        const char *secret, *error;
    } cases[] = {
        {BYTES("\xef\xbb\xbf" PLAIN "\r\n"), "\xef\xbb\xbf" PLAIN, NULL},
        {BYTES(PLAIN "\rmore"), PLAIN, NULL},
        {BYTES(PLAIN "\0more"), PLAIN, NULL},
        {BYTES("\xff\xfe" PLAIN), "\xff\xfe" PLAIN, NULL}, /* random bytes that begin like a mark */
        {BYTES("\xff\xfe\xff\xfe" WIDE), PLAIN, NULL},
        {BYTES("\xff\xfe" WIDE "\0\0x\0"), PLAIN, NULL},
        {BYTES("\xff\xfe" WIDE "x"), NULL, "damaged"},
        {BYTES(WIDE), NULL, "UTF-16 without a byte-order mark"}, /* 0.7.0 guessed the encoding */
    };
    char error[PEERS_ERROR_BYTES], path[] = "/tmp/torc-secret-XXXXXX";
    int fd = mkstemp(path);
    struct settings *s = settings_new();
    assert_int_equal(set(s, "cluster-secret-file", path), 0);
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        BUFFER_AUTO struct buffer secret = {0};
        struct peers_options o;
        assert_int_equal(ftruncate(fd, 0), 0);
        assert_int_equal(pwrite(fd, cases[i].file.data, cases[i].file.len, 0), cases[i].file.len);
        int st = peers_options_from(s, &secret, &o, error);
        assert_int_equal(st, cases[i].secret != NULL ? 0 : ST_SETTING);
        assert_true(st == 0 ? slice_equal(o.secret, slice_str(cases[i].secret))
                            : strstr(error, cases[i].error) != NULL);
    }
    close(fd);
    unlink(path);
    settings_unref(s);
}

/* A link-local address means nothing without its interface. */
static void check_link_local(void)
{
    struct peer_address link;
    char text[PEER_ADDRESS_TEXT_BYTES];
    unsigned loopback = if_nametoindex("lo");
    assert_int_equal(peer_address_parse(slice_str("[fe80::1%nosuch]:7401"), &link), ST_INVALID);
    assert_int_equal(peer_address_parse(slice_str("[fe80::1]:7401"), &link), 0);
    assert_int_equal(((struct sockaddr_in6 *)&link.at)->sin6_scope_id, 0);
    assert_int_equal(peer_address_parse_host(slice_str("[fe80::1%lo]"), 7401, &link), 0);
    assert_int_equal(((struct sockaddr_in6 *)&link.at)->sin6_scope_id, loopback);
    peer_address_format(&link, text);
    assert_string_equal(text, "[fe80::1%lo]:7401");
    peer_address_host(&link, text);
    assert_string_equal(text, "fe80::1");
    peer_address_learn_link(&link); /* other nodes tell theirs without it */
    assert_int_equal(peer_address_parse(slice_str("[fe80::2]:7401"), &link), 0);
    assert_int_equal(((struct sockaddr_in6 *)&link.at)->sin6_scope_id, loopback);
    assert_int_equal(peer_address_parse(slice_str("[::1]:7401"), &link), 0);
    assert_int_equal(((struct sockaddr_in6 *)&link.at)->sin6_scope_id, 0);
}

static void test_addresses(void **state)
{
    static const struct {
        const char *text, *again;
    } good[] = {{"10.0.0.3:7401", "10.0.0.3:7401"},
                {"[fe80::1]:7401", "[fe80::1]:7401"},
                {"[::1]:1", "[::1]:1"},
                {"127.0.0.1:65535", "127.0.0.1:65535"}};
    static const char *const bad[] = {"",
                                      ":",
                                      ":7401",
                                      "10.0.0.3",
                                      "10.0.0.3:",
                                      "10.0.0.3:0",
                                      "10.0.0.3:65536",
                                      "10.0.0.3:7401x",
                                      "10.0.0:7401",
                                      "[::1:7401",
                                      "[::1]",
                                      "[::1]7401",
                                      "::1:7401",
                                      "host:7401",
                                      "[]:1",
                                      "10.0.0.3:-1",
                                      "10.0.0.3:999999999999"};
    struct peer_address a1;
    char text[PEER_ADDRESS_TEXT_BYTES];
    for (size_t i = 0; i < ARRAY_SIZE(good); i++) {
        assert_int_equal(peer_address_parse(slice_str(good[i].text), &a1), 0);
        peer_address_format(&a1, text);
        assert_string_equal(text, good[i].again);
    }
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        assert_int_equal(peer_address_parse(slice_str(bad[i]), &a1), ST_INVALID);
    check_link_local();
    struct peer_address all[PEER_ADDRESSES_OF_NAME];
    assert_true(peer_address_resolve_all(slice_str("localhost"), 7401, all) > 0);
    assert_int_equal(peer_address_port(&all[0]), 7401);
    assert_true(peer_address_loopback(&all[0]));
    assert_int_equal(peer_address_parse_host(slice_str("127.0.0.9:80"), 7401, &a1), 0);
    assert_int_equal(peer_address_port(&a1), 80);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_secret_bytes),
        cmocka_unit_test(test_addresses),
        cmocka_unit_test(test_settings),
        cmocka_unit_test(test_start_refuses),
        cmocka_unit_test(test_exchange),
        cmocka_unit_test(test_hosted),
        cmocka_unit_test(test_sent_early),
        cmocka_unit_test(test_split_by_shard),
        cmocka_unit_test(test_member_packets),
        cmocka_unit_test(test_other_addresses),
        cmocka_unit_test(test_reconnect),
        cmocka_unit_test(test_unknown_and_away),
        cmocka_unit_test(test_unanswered_dials_do_not_back_off),
        cmocka_unit_test(test_redial_replaces_what_backs_off),
        cmocka_unit_test(test_slow_reader),
        cmocka_unit_test(test_late_frames),
        cmocka_unit_test(test_late_frames_to_all),
        cmocka_unit_test(test_long_frame),
        cmocka_unit_test(test_slow_shards),
        cmocka_unit_test(test_busy_shard),
        cmocka_unit_test(test_parts_renew_a_signal),
        cmocka_unit_test(test_flood),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
