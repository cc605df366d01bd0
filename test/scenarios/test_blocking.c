/* Blocking commands (command/blocking/blocking.h) and the order of pushes (route/push_order.h) in a
 * cluster. Each scenario (`story`) returns its failed condition or NULL, so that test_planted() can
 * expect a failure. */
#include "base/planted.h"
#include "command/front_state.h"
#include "command/session_state.h"
#include "reach_rig.h"
#include "route/reach.h"
#include "route/serve/long_replies.h"
#include "support/skip.h"

#define POPPED(element) "*2\r\n$1\r\na\r\n$1\r\n" element "\r\n"
#define CLIENTS_MAX     8
#define WANT(condition) \
    if (!(condition))   \
    return #condition

typedef const char *story(void);

static struct client *clients[CLIENTS_MAX];
static unsigned client_count;
static unsigned leader, follower, third; /* nodes, by their initial role in the partition of "a" */

static unsigned partition_of(const char *key)
{
    return key_make(slice_str(key), 0, PARTITIONS, 0).partition;
}

static struct group *group_at(unsigned node, const char *key)
{
    return groups_find(host_of(&rig, node)->on.groups, partition_of(key));
}

static uint64_t entries(const char *key)
{
    return group_applied(group_at(leader_of(&rig, partition_of(key)), key));
}

static bool lead_at(unsigned node, const char *key)
{
    unsigned partition = partition_of(key);
    for (unsigned n = 0; n < 100 && leader_of(&rig, partition) != node; n++) {
        if (leader_of(&rig, partition) != 0)
            group_transfer(group_at(leader_of(&rig, partition), key), node * 100 + partition);
        rig_run(&rig, 20000);
    }
    rig_run(&rig, 50000);
    return leader_of(&rig, partition) == node;
}

static struct client *at(unsigned node)
{
    CHECK(client_count < CLIENTS_MAX);
    return clients[client_count++] = client_connect(&rig, node);
}

static void leave(struct client *c)
{
    session_free(c->session);
    c->session = NULL;
    list_remove(&c->link);
}

static struct client *say(struct client *c, const char *lines)
{
    buffer_clear(&c->out);
    client_send(c, lines, strlen(lines));
    client_send(c, "\r\n", 2);
    return c;
}

/* Returns whether the client's output begins with `reply` within `ms`. */
static bool gets(struct client *c, const char *reply, unsigned ms)
{
    for (unsigned n = 0; n < ms && c->out.len < strlen(reply); n++)
        rig_run(&rig, 1000);
    return reply_begins(buffer_slice(&c->out), reply);
}

static const char *tell(story *run)
{
    rig_start(&rig, 1, 3, 3);
    rig_views(&rig);
    rig_leaders(&rig);
    leader = leader_of(&rig, partition_of("a"));
    follower = leader % 3 + 1;
    third = follower % 3 + 1;
    const char *wrong = run();
    while (client_count > 0)
        client_free(clients[--client_count]);
    rig_end(&rig);
    return wrong;
}

/* --- waits --- */

static const char *push_at_any_moment(void)
{
    struct client *worker = at(follower), *producer = at(leader);
    for (uint64_t us = 0; us < 3000; us += 100) {
        say(worker, "BLPOP a 0");
        rig_run(&rig, us);
        /* Delay the worker's attempt to pop, or its request to wait. */
        net_clog(rig.net, follower, leader, world_now_us(rig.world) + 30000);
        WANT(gets(say(producer, "RPUSH a x"), ":1\r\n", 1000));
        WANT(gets(worker, POPPED("x"), 100));
    }
    return NULL;
}

static const char *order_outlasts_leader(void)
{
    struct client *first = at(follower), *second = at(third), *producer = at(third);
    say(first, "BLPOP a 0");
    rig_run(&rig, 700000);
    say(second, "BLPOP b a 0");
    rig_run(&rig, 4500000); /* both have renewed their waits */
    WANT(lead_at(third, "a"));
    process_die(rig.p[leader], PROCESS_KILL);
    rig_run(&rig, 1000000);
    say(producer, "RPUSH a 1");
    WANT(gets(first, POPPED("1"), 100));
    say(producer, "RPUSH a 2");
    WANT(gets(second, POPPED("2"), 100));
    return NULL;
}

static const char *leader_is_cut_off(void)
{
    struct client *worker = say(at(follower), "BLPOP a 0");
    rig_run(&rig, 100000);
    process_pause(rig.p[leader], 10000000);
    rig_run(&rig, 1000000);
    WANT(gets(say(at(third), "RPUSH a x"), ":1\r\n", 1000));
    WANT(gets(worker, POPPED("x"), 200));
    return NULL;
}

static const char *woken_client_is_gone(void)
{
    struct client *gone = say(at(follower), "BLPOP a 0");
    rig_run(&rig, 20000);
    struct client *next = say(at(follower), "BLPOP a 0");
    rig_run(&rig, 20000);
    leave(gone);
    say(at(leader), "RPUSH a x");
    WANT(gets(next, POPPED("x"), 100));
    return NULL;
}

static const char *waiting_costs_no_entry(void)
{
    const struct front *f = host_of(&rig, follower)->front;
    const struct command_stats *blpop = &f->stats[command_find(slice_str("blpop"))->id];
    struct client *worker = at(follower);
    WANT(gets(say(worker, "RPUSH a x\r\nBLPOP a 0"), ":1\r\n" POPPED("x"), 1000));
    uint64_t before = entries("a");
    WANT(!gets(say(worker, "BLPOP a 7"), "*", 6990));
    WANT(gets(worker, "*-1\r\n", 20));
    WANT(entries("a") == before);
    WANT(blpop->calls == 2);
    WANT(blpop->took_ns < 100000000);
    return NULL;
}

/* --- attempts to pop --- */

static const char *timeout_meets_push(void)
{
    struct client *worker = at(follower), *producer = at(leader);
    unsigned served = 0, rounds = 0;
    for (uint64_t us = 0; us < 24000; us += 400, rounds++) {
        say(worker, "BLPOP a 0.02");
        rig_run(&rig, us);
        WANT(gets(say(producer, "RPUSH a x"), ":1\r\n", 1000));
        bool popped = gets(worker, "*2\r\n", 1000);
        WANT(gets(say(producer, "DEL a"), popped ? ":0\r\n" : ":1\r\n", 1000));
        served += popped;
        rig_run(&rig, 100000); /* let the worker's wait end */
    }
    WANT(served > 0 && served < rounds);
    return NULL;
}

/* A BLMOVE client disconnects at any moment of its wake-up or its attempt to pop. The target is in
 * the same partition, then in another. */
static const char *mover_leaves(void)
{
    static const char *const targets[] = {"{a}taken", "b"};
    struct client *producer = at(third);
    char line[96];
    for (size_t t = 0; t < ARRAY_SIZE(targets); t++) {
        unsigned moved = 0, rounds = 0;
        for (uint64_t us = 0; us < 12000; us += 200, rounds++) {
            struct client *worker = client_connect(&rig, follower);
            snprintf(line, sizeof(line), "BLMOVE a %s LEFT LEFT 0", targets[t]);
            say(worker, line);
            rig_run(&rig, 50000);
            say(producer, "RPUSH a x");
            rig_run(&rig, us);
            client_free(worker);
            rig_run(&rig, 50000);
            snprintf(line, sizeof(line), "DEL a\r\nDEL %s", targets[t]);
            bool stayed = gets(say(producer, line), ":1\r\n:0\r\n", 100);
            WANT(stayed || gets(producer, ":0\r\n:1\r\n", 0));
            moved += !stayed;
        }
        WANT(moved > 0 && moved < rounds);
    }
    return NULL;
}

static const char *answer_lost(const char *pop, const char *reply)
{
    struct client *worker = at(follower), *other = at(third);
    WANT(lead_at(leader, "b"));
    WANT(gets(say(other, "RPUSH a 1 2"), ":2\r\n", 1000));
    net_block(rig.net, leader, follower);
    say(worker, pop);
    rig_run(&rig, 100000);
    WANT(gets(say(other, "LLEN a"), ":1\r\n", 100));
    process_die(rig.p[leader], PROCESS_KILL);
    WANT(gets(worker, reply, 10000));
    WANT(gets(say(other, "LLEN a"), ":1\r\n", 1000));
    return NULL;
}

static const char *answer_to_pop_is_lost(void)
{
    return answer_lost("BLPOP a 0", POPPED("1"));
}

static const char *answer_to_move_is_lost(void)
{
    return answer_lost("BLMOVE a {a}taken LEFT LEFT 0", "$1\r\n1\r\n");
}

/* The link to the leader breaks at any moment of an attempt to pop, and all nodes stay up. */
static const char *link_breaks(const char *push, const char *pop, const char *reply,
                               uint64_t until_us)
{
    struct client *worker = at(follower), *other = at(third);
    WANT(lead_at(leader, "b"));
    for (uint64_t us = 0; us < until_us; us += until_us / 12) {
        WANT(gets(say(other, push), ":2\r\n", 1000));
        say(worker, pop);
        rig_run(&rig, us);
        net_block(rig.net, leader, follower);
        net_block(rig.net, follower, leader);
        WANT(gets(worker, reply, 2000));
        WANT(gets(say(other, "LPOP a 5"), "*1\r\n$1\r\n2\r\n", 2000));
        net_heal(rig.net);
        rig_run(&rig, 1000000);
    }
    return NULL;
}

static const char *link_breaks_under_pop(void)
{
    return link_breaks("RPUSH a 1 2", "BLPOP a 0", POPPED("1"), 3000);
}

static const char *link_breaks_under_transaction(void)
{
    return link_breaks("RPUSH a 1 2", "BLMOVE a b LEFT LEFT 0", "$1\r\n1\r\n", 12000);
}

static const char *link_breaks_under_long_pop(void)
{
    char push[5100], reply[5100];
    snprintf(push, sizeof(push), "RPUSH a %05000d 2", 1);
    snprintf(reply, sizeof(reply), "*2\r\n$1\r\na\r\n$5000\r\n%05000d\r\n", 1);
    return link_breaks(push, "BLPOP a 0", reply, 3000);
}

static const char *link_breaks_under_long_transaction(void)
{
    char push[5100], reply[5100];
    snprintf(push, sizeof(push), "RPUSH a %05000d 2", 1);
    snprintf(reply, sizeof(reply), "$5000\r\n%05000d\r\n", 1);
    return link_breaks(push, "BLMOVE a b LEFT LEFT 0", reply, 12000);
}

/* The retry finds no saved reply at the leader, so the node waits for the original answer. */
static const char *long_reply_is_dropped(void)
{
    struct client *worker = at(follower), *other = at(leader);
    char push[5100];
    snprintf(push, sizeof(push), "RPUSH a %05000d 2", 1);
    WANT(gets(say(other, push), ":2\r\n", 1000));
    WANT(gets(say(worker, "LLEN a"), ":2\r\n", 1000));
    net_clog(rig.net, leader, follower, world_now_us(rig.world) + 1000000);
    say(worker, "BLPOP a 0");
    rig_run(&rig, 100000);
    struct front *f = other->session->front;
    long_replies_trim(f->reach->long_replies, reach_due_us(f));
    rig_run(&rig, 800000);
    WANT(worker->out.len == 0);
    WANT(gets(worker, "*2\r\n$1\r\na\r\n$5000\r\n", 1000));
    return NULL;
}

/* The reply is too long for the partition to save. The original answer arrives after the retry's
 * answer, or before it. */
static const char *long_answer_is_late(void)
{
    struct client *worker = at(follower), *other = at(third);
    char push[5100];
    snprintf(push, sizeof(push), "RPUSH a %05000d 2", 1);
    for (uint64_t repeat_us = 0; repeat_us <= 1200000; repeat_us += 1200000) {
        WANT(gets(say(other, push), ":2\r\n", 1000));
        WANT(gets(say(worker, "LLEN a"), ":2\r\n", 1000));
        net_clog(rig.net, leader, follower, world_now_us(rig.world) + 1000000);
        net_clog(rig.net, third, follower, world_now_us(rig.world) + repeat_us);
        WANT(gets(say(worker, "BLPOP a 0"), "*2\r\n$1\r\na\r\n$5000\r\n", 2000));
        rig_run(&rig, 1000000);
        WANT(gets(say(other, "LPOP a 5"), "*1\r\n$1\r\n2\r\n", 1000));
    }
    return NULL;
}

/* Another connection of the session evicts the saved reply before the retry arrives. */
static const char *forgotten_answer_is_late(void)
{
    struct client *worker = at(follower), *other = at(leader);
    char line[3100];
    snprintf(line, sizeof(line), "SET {a}long %03000d", 1);
    WANT(gets(say(worker, line), "+OK\r\n", 1000));
    WANT(gets(say(worker, "SESSION NEW"), "$32\r\n", 1000));
    snprintf(line, sizeof(line), "SESSION %.32s", (const char *)worker->out.data + 5);
    WANT(gets(say(other, line), "+OK\r\n", 1000));
    net_clog(rig.net, leader, follower, world_now_us(rig.world) + 1000000);
    say(worker, "REQ 1 INCR a");
    rig_run(&rig, 10000);
    WANT(gets(say(other, "REQ 2 GETEX {a}long EX 100"), "$3000\r\n", 50));
    WANT(gets(say(other, "REQ 3 GETDEL {a}long"), "$3000\r\n", 50));
    WANT(gets(worker, ":1\r\n", 2000));
    WANT(gets(say(other, "GET a"), "$1\r\n1\r\n", 1000));
    return NULL;
}

static void on_ended(struct group_proposal *p, int st, struct slice result)
{
    assert_int_equal(st, 0);
}

/* Ends all sessions in the partition of "a", as a restore does. */
static void end_sessions(unsigned node)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct group_proposal proposal = {.done = on_ended};
    list_node_init(&proposal.link);
    machine_write_head(&bytes, &(struct machine_head){.op = MACHINE_SESSIONS, .version = 2});
    buffer_append_u64(&bytes, UINT64_MAX);
    assert_int_equal(group_propose(group_at(node, "a"), &proposal, buffer_slice(&bytes)), 0);
    process_ready(rig.p[node]);
    rig_run(&rig, 100000);
    group_cancel(&proposal);
}

/* A pop is retried after its partition has forgotten that it was applied. */
static const char *session_ends_before_repeat(void)
{
    struct client *worker = at(follower), *other = at(third);
    WANT(gets(say(other, "RPUSH a 1 2 3"), ":3\r\n", 1000));
    net_block(rig.net, leader, follower);
    say(worker, "BLPOP a 0");
    rig_run(&rig, 50000);
    end_sessions(leader);
    process_die(rig.p[leader], PROCESS_KILL);
    WANT(gets(worker, "-UNCERTAIN ", 10000));
    WANT(gets(say(other, "LLEN a"), ":2\r\n", 1000));
    WANT(gets(say(worker, "BLPOP a 0"), POPPED("2"), 1000)); /* a new pop is not affected */
    return NULL;
}

/* The original request to pop arrives after its retry has found the list empty. */
static const char *first_copy_is_late(void)
{
    struct client *worker = at(follower), *other = at(third);
    uint64_t arrives_us = world_now_us(rig.world) + 2500000;
    WANT(gets(say(worker, "LLEN a"), ":0\r\n", 100));
    net_late(rig.net, follower, leader, arrives_us);
    say(worker, "BLPOP a 0.001");
    rig_run(&rig, 1000);
    process_pause(rig.p[leader], 1000000);
    WANT(gets(worker, "*-1\r\n", 1500));
    rig_run(&rig, 700000);
    WANT(lead_at(leader, "a"));
    WANT(gets(say(other, "RPUSH a x"), ":1\r\n", 100));
    WANT(world_now_us(rig.world) < arrives_us);
    rig_run(&rig, 2000000);
    WANT(gets(say(other, "LLEN a"), ":1\r\n", 100));
    return NULL;
}

/* --- pushes --- */

static const char *push_waits_for_write(void)
{
    struct client *producer = at(follower), *worker = at(follower);
    WANT(lead_at(follower, "b"));
    net_clog(rig.net, follower, leader, world_now_us(rig.world) + 100000);
    say(producer, "HSET a f v\r\nRPUSH b job");
    rig_run(&rig, 50000);
    WANT(gets(say(worker, "LLEN b"), ":0\r\n", 20));
    WANT(gets(producer, ":1\r\n:1\r\n", 1000));
    return NULL;
}

static const char *write_fails(void)
{
    struct client *producer = at(follower);
    WANT(lead_at(follower, "b"));
    net_block(rig.net, leader, follower);
    say(producer, "HSET a f v\r\nRPUSH b job\r\nLLEN b");
    rig_run(&rig, 1000);
    process_die(rig.p[leader], PROCESS_KILL);
    WANT(gets(producer, "-UNCERTAIN ", 10000));
    buffer_append_u8(&producer->out, 0);
    WANT(strstr((const char *)producer->out.data, "\r\n-TRYAGAIN an earlier write") != NULL);
    WANT(strstr((const char *)producer->out.data, "\r\n:0\r\n") != NULL);
    return NULL;
}

/* PING has the write sent without the push. SORT without STORE is no push. */
static const char *write_of_earlier_route_fails(void)
{
    struct client *producer = at(follower);
    WANT(lead_at(follower, "b"));
    net_block(rig.net, leader, follower);
    say(producer, "HSET a f v\r\nSORT b\r\nPING\r\nRPUSH b job");
    rig_run(&rig, 1000);
    process_die(rig.p[leader], PROCESS_KILL);
    WANT(gets(producer, "-UNCERTAIN ", 10000));
    rig_run(&rig, 100000);
    buffer_append_u8(&producer->out, 0);
    WANT(strstr((const char *)producer->out.data, "*0\r\n+PONG\r\n-TRYAGAIN an earlier") != NULL);
    WANT(gets(say(producer, "RPUSH b job"), ":1\r\n", 1000));
    return NULL;
}

static const char *pushes_share_commits(void)
{
    BUFFER_AUTO struct buffer jobs = {0}, load = {0};
    struct client *producer = at(follower);
    for (unsigned i = 0; i < 15; i++) {
        buffer_printf(&jobs, "HSET {%c}%u f v\r\nRPUSH a %u\r\n", "bcd"[i % 3], i, i);
        buffer_printf(&load, "RPUSH {%c}l%u x\r\nEXPIRE {%c}l%u 100\r\n", "ab"[i % 2], i,
                      "ab"[i % 2], i);
    }
    for (unsigned round = 0; round < 2; round++) {
        const struct buffer *lines = round == 0 ? &jobs : &load;
        uint64_t a = entries("a"), b = entries("b");
        client_send(producer, (const char *)lines->data, lines->len);
        rig_run(&rig, 200000);
        WANT(memchr(producer->out.data, '-', producer->out.len) == NULL);
        WANT(entries("a") == a + 1 && entries("b") == b + 1);
    }
    return NULL;
}

/* --- the tests --- */

static void test_story(void **state)
{
    const char *wrong = tell((story *)*state);
    if (wrong != NULL)
        fail_msg("not so: %s", wrong);
}

static void test_planted(void **state)
{
    static const struct {
        int bug;
        story *finds;
    } bugs[] = {
        {PLANTED_wait_misses_earlier_push, push_at_any_moment},
        {PLANTED_wait_newest_first, order_outlasts_leader},
        {PLANTED_wait_wakes_once, woken_client_is_gone},
        {PLANTED_blocking_nil_hides_pop, timeout_meets_push},
        {PLANTED_blocking_repeats_unnumbered, answer_to_pop_is_lost},
        {PLANTED_blocking_repeat_forgotten, first_copy_is_late},
        {PLANTED_push_overtakes, push_waits_for_write},
        {PLANTED_push_follows_failure, write_fails},
    };
    for (size_t i = 0; i < ARRAY_SIZE(bugs); i++) {
        if (!planted_built(bugs[i].bug))
            skip_because("this program has no planted bugs");
        planted_bug = bugs[i].bug;
        const char *wrong = tell(bugs[i].finds);
        planted_bug = PLANTED_none;
        if (wrong == NULL)
            fail_msg("%s was not found", planted_name(bugs[i].bug));
        print_message("%s: not so: %s\n", planted_name(bugs[i].bug), wrong);
    }
}

#define STORY(name)                                           \
    {                                                         \
        "test_" #name, test_story, NULL, NULL, (void *)(name) \
    }

int main(void)
{
    const struct CMUnitTest tests[] = {
        STORY(push_at_any_moment),
        STORY(order_outlasts_leader),
        STORY(leader_is_cut_off),
        STORY(woken_client_is_gone),
        STORY(waiting_costs_no_entry),
        STORY(timeout_meets_push),
        STORY(mover_leaves),
        STORY(answer_to_pop_is_lost),
        STORY(answer_to_move_is_lost),
        STORY(link_breaks_under_pop),
        STORY(link_breaks_under_transaction),
        STORY(link_breaks_under_long_pop),
        STORY(link_breaks_under_long_transaction),
        STORY(long_reply_is_dropped),
        STORY(long_answer_is_late),
        STORY(forgotten_answer_is_late),
        STORY(session_ends_before_repeat),
        STORY(first_copy_is_late),
        STORY(push_waits_for_write),
        STORY(write_fails),
        STORY(write_of_earlier_route_fails),
        STORY(pushes_share_commits),
        cmocka_unit_test(test_planted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
