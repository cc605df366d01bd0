/* The checkers of votes and reads (sim/raft/raft_check.h): each is shown what it must find, and
 * what looks like it and is sound. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "sim/raft/raft_check_private.h"
#include "wire/frame.h"

#define ELECTION_MS 1000
#define BEGIN_US    5000
#define LEADER      11
#define VOTER       12
#define CANDIDATE   13
#define RIVAL       14

struct scene {
    struct world *world;
    struct raft_plan plan;
    struct raft_check *check;
    struct raft_check_said said; /* by the last frame */
};

static void scene_init(struct scene *s)
{
    *s = (struct scene){.world = world_new(1)};
    s->plan = (struct raft_plan){.groups = 1, .limits = {.election_ms = ELECTION_MS}};
    s->check = raft_check_new(s->world, &s->plan);
    world_run_until(s->world, BEGIN_US);
}

static void scene_done(struct scene *s)
{
    raft_check_free(s->check);
    world_free(s->world);
}

static void says(struct scene *s, const struct raft_message *m)
{
    struct frame_writer w = {0};
    struct frame_head head = {.version = WIRE_VERSION, .cluster = RAFT_PLAN_CLUSTER};
    head.from = m->from;
    head.to = m->to;
    frame_append(&w, m);
    raft_check_sent(s->check, (unsigned)m->from, m->to, frame_finish(&w, &head), &s->said);
    frame_writer_free(&w);
}

static struct raft_message message(uint16_t code, uint64_t from, uint64_t to, uint64_t term)
{
    return (struct raft_message){.code = code, .from = from, .to = to, .term = term};
}

/* The voter, whose log ends with 8 of term 3, hears the leader of term 4 and answers. */
static void promise(struct scene *s, uint64_t round)
{
    struct raft_status voter = {.term = 4, .last_index = 8, .last_term = 3};
    struct raft_message m = message(MESSAGE_HEARTBEAT, LEADER, VOTER, 4);
    m.heartbeat.round = round;
    says(s, &m);
    check_received(s->check, &m, &voter);
    m = message(MESSAGE_HEARTBEAT_RESULT, VOTER, LEADER, 4);
    m.heartbeat_result.round = round;
    says(s, &m);
}

/* A candidate of term 5, whose log ends with `index` of term 3, asks it and gets its vote. */
static void votes(struct scene *s, uint64_t candidate, uint64_t index, uint8_t flags)
{
    struct raft_status voter = {.term = 4, .last_index = 8, .last_term = 3};
    struct raft_message m = message(MESSAGE_VOTE_REQUEST, candidate, VOTER, 5);
    m.vote_request.last_index = index;
    m.vote_request.last_term = 3;
    m.vote_request.flags = flags;
    says(s, &m);
    check_received(s->check, &m, &voter);
    m = message(MESSAGE_VOTE, VOTER, candidate, 5);
    m.vote.granted = 1;
    m.vote.flags = flags;
    says(s, &m);
}

static void expect(struct scene *s, const char *checker)
{
    const char *failed = world_failed(s->world);
    if (checker == NULL && failed != NULL)
        fail_msg("%s", world_failure(s->world));
    if (checker != NULL) {
        assert_non_null(failed);
        assert_string_equal(failed, checker);
    }
    scene_done(s);
}

static void test_vote_in_lease(void **state)
{
    static const struct {
        uint64_t after_ms;
        uint8_t flags;
        const char *checker;
    } cases[] = {
        {900, 0, "vote_in_lease"},  {951, 0, "vote_in_lease"}, {953, 0, NULL},
        {900, VOTE_TRANSFER, NULL}, {900, VOTE_PRE, NULL},     {0, 0, "vote_in_lease"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct scene s;
        scene_init(&s);
        promise(&s, 70);
        world_run_until(s.world, BEGIN_US + cases[i].after_ms * 1000);
        votes(&s, CANDIDATE, 8, cases[i].flags);
        expect(&s, cases[i].checker);
    }
}

/* A later round is a new promise; one that was not answered is none, nor is what came first and is
 * answered again. */
static void test_which_round_counts(void **state)
{
    struct scene s;
    scene_init(&s);
    promise(&s, 70);
    world_run_until(s.world, BEGIN_US + 500000);
    promise(&s, 71);
    world_run_until(s.world, BEGIN_US + 1000000);
    votes(&s, CANDIDATE, 8, 0);
    expect(&s, "vote_in_lease");

    scene_init(&s);
    promise(&s, 70);
    world_run_until(s.world, BEGIN_US + 500000);
    promise(&s, 70);
    struct raft_status voter = {.term = 4, .last_index = 8, .last_term = 3};
    struct raft_message m = message(MESSAGE_HEARTBEAT, LEADER, VOTER, 4);
    m.heartbeat.round = 71;
    check_received(s.check, &m, &voter);
    world_run_until(s.world, BEGIN_US + 1000000);
    votes(&s, CANDIDATE, 8, 0);
    expect(&s, NULL);
}

static void test_vote_behind(void **state)
{
    static const struct {
        uint64_t index;
        const char *checker;
    } cases[] = {{7, "vote_behind"}, {8, NULL}, {9, NULL}};
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct scene s;
        scene_init(&s);
        votes(&s, CANDIDATE, cases[i].index, 0);
        expect(&s, cases[i].checker);
    }
}

static void test_double_vote(void **state)
{
    struct scene s;
    scene_init(&s);
    votes(&s, CANDIDATE, 8, 0);
    votes(&s, CANDIDATE, 8, 0);
    assert_null(world_failed(s.world));
    assert_int_equal(s.said.votes, 1);
    votes(&s, RIVAL, 8, VOTE_TRANSFER);
    expect(&s, "double_vote");
}

static void test_stale_read(void **state)
{
    struct scene s;
    scene_init(&s);
    raft_check_read_served(s.check, 1, 0, 8, 8);
    assert_null(world_failed(s.world));
    raft_check_read_served(s.check, 1, 0, 8, 7);
    expect(&s, "stale_read");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_vote_in_lease), cmocka_unit_test(test_which_round_counts),
        cmocka_unit_test(test_vote_behind),   cmocka_unit_test(test_double_vote),
        cmocka_unit_test(test_stale_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
