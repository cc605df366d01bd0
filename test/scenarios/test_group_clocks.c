/* Time in Raft groups of real shards: the time of entries, expiry, and a wrong wall clock. */
#include "group/group_private.h"
#include "group/groups_messages.h"
#include "group_rig.h"

/* The time of entries is the leader's wall clock, however far ahead the clock that orders events
 * is: after a crash it resumes at its reservation. */
static void test_entry_time(void **state)
{
    rig_start(&rig, 6, 3);
    rig_run(&rig, 3000000);
    for (unsigned i = 1; i <= 3; i++) {
        struct shard *s = host_of(&rig, i)->on.shard;
        s->hlc.last = hlc_stamp(s->now_ms + 15000, 0);
    }
    uint64_t done = rig.plain_done;
    rig_run(&rig, 3000000);
    assert_true(rig.plain_done > done + 100);
    for (unsigned g = 0; g < GROUPS; g++) {
        struct group_status status;
        group_status(group_of(&rig, leader_of(&rig, g), g), &status);
        uint64_t stamp_ms = hlc_wall_ms(status.applied_stamp);
        assert_in_range(stamp_ms, 1, process_wall_ms(rig.p[leader_of(&rig, g)]) + 1000);
    }
    rig_settle(&rig);
    rig_check(&rig);
    verdict(&rig, 6);
    rig_end(&rig);
}

struct hand {
    struct group_proposal proposal;
    struct group_read read;
    struct group *group;
    bool ended;
    int st, looks;
    uint64_t value;
};

static void hand_done(struct group_proposal *p, int st, struct slice result)
{
    struct hand *h = container_of(p, struct hand, proposal);
    h->ended = true;
    h->st = st;
    h->value = st == 0 ? bytes_get_u64(result.data) : 0;
}

static void hand_looks(struct group_read *read, int st)
{
    struct hand *h = container_of(read, struct hand, read);
    char name[24];
    struct record record;
    struct key key = counter_key(h->group, KEY_FADING, name);
    if (st == 0) {
        h->looks++;
        st = group_look(h->group, &key, &record);
    }
    if (st == ST_AGAIN && group_read(h->group, &h->read) == 0)
        return;
    h->ended = true;
    h->st = st;
    h->value = st == 0 ? counter_value(&record) : 0;
}

static int by_hand(struct rig *r, unsigned node, struct hand *h, bool reads)
{
    static const uint8_t command = KEY_FADING;
    *h = (struct hand){.group = group_of(r, node, 0)};
    h->proposal.done = hand_done;
    h->read.done = hand_looks;
    int st = reads ? group_read(h->group, &h->read)
                   : group_propose(h->group, &h->proposal, slice_make(&command, 1));
    process_ready(r->p[node]);
    for (unsigned i = 0; st == 0 && i < 100 && !h->ended; i++)
        rig_run(r, 10000);
    return st != 0 ? st : h->ended ? h->st : ST_TIMEOUT;
}

/* A row expires without any write. Only the first read of it has to wait for that. */
static void test_idle_expiry(void **state)
{
    struct hand hand;
    rig_start(&rig, 11, 3);
    rig_run(&rig, 2000000);
    rig.loading = false;
    rig_run(&rig, 1000000);
    unsigned leader = leader_of(&rig, 0);
    assert_int_equal(by_hand(&rig, leader, &hand, false), 0);
    assert_int_equal(by_hand(&rig, leader, &hand, true), 0);
    assert_int_equal(hand.value, 1);
    rig_run(&rig, FADE_MS * 1000);
    assert_int_equal(by_hand(&rig, leader, &hand, true), ST_NOTFOUND);
    assert_int_equal(hand.looks, 2);
    assert_int_equal(by_hand(&rig, leader, &hand, true), ST_NOTFOUND);
    assert_int_equal(hand.looks, 1);
    for (unsigned i = 1; i <= 3; i++) /* the row stays expired under each leader */
        group_transfer(group_of(&rig, leader_of(&rig, 0), 0), i * 100), rig_run(&rig, 700000);
    assert_int_equal(by_hand(&rig, leader_of(&rig, 0), &hand, true), ST_NOTFOUND);
    rig_end(&rig);
}

static void clock_follow(unsigned node, unsigned other, int64_t ahead_ms)
{
    int64_t apart_ms = (int64_t)(process_wall_ms(rig.p[other]) - process_wall_ms(rig.p[node]));
    sim_clock_step(process_clock(rig.p[node]), world_now_us(rig.world),
                   (apart_ms + ahead_ms) * 1000);
}

/* A leader whose wall clock jumps an hour ahead hands over, and no group's time jumps. */
static void test_clock_ahead(void **state)
{
    rig_start(&rig, 12, 3);
    rig_run(&rig, 3000000);
    unsigned leader = leader_of(&rig, 0), other = leader % 3 + 1;
    uint64_t done = rig.plain_done;
    sim_clock_step(process_clock(rig.p[leader]), world_now_us(rig.world), 3600 * INT64_C(1000000));
    rig_run(&rig, 5000000);
    assert_true(leader_of(&rig, 0) != leader);
    assert_true(rig.plain_done > done + 200);
    group_transfer(group_of(&rig, leader_of(&rig, 0), 0), leader * 100); /* nor when it is asked */
    rig_run(&rig, 5000000);
    process_die(rig.p[leader], PROCESS_KILL); /* nor after a restart */
    assert_int_equal(process_start(rig.p[leader]), 0);
    rig_run(&rig, 5000000);
    struct group_status status;
    for (unsigned g = 0; g < GROUPS; g++) {
        group_status(group_of(&rig, other, g), &status);
        assert_true(hlc_wall_ms(status.applied_stamp) < process_wall_ms(rig.p[other]) + 5000);
    }
    rig_settle(&rig);
    rig_check(&rig);
    verdict(&rig, 12);
    rig_end(&rig);
}

/* The node with the wrong clock still hands over after one of the other two has died. */
static void test_clock_ahead_witness_gone(void **state)
{
    rig_start(&rig, 13, 3);
    rig_run(&rig, 3000000);
    unsigned bad = leader_of(&rig, 0), gone = bad % 3 + 1, other = gone % 3 + 1;
    sim_clock_step(process_clock(rig.p[bad]), world_now_us(rig.world), 8 * 3600 * INT64_C(1000000));
    rig_run(&rig, 3000000);
    process_die(rig.p[gone], PROCESS_KILL);
    rig_run(&rig, 30000000);
    for (unsigned g = 0; g < GROUPS; g++) /* it is asked to lead, and hands that on */
        group_transfer(group_of(&rig, other, g), rig.id[bad][g]);
    uint64_t done = rig.plain_done;
    rig_run(&rig, 5000000);
    assert_true(rig.plain_done > done + 100);
    for (unsigned g = 0; g < GROUPS; g++) {
        struct group_status status;
        assert_int_equal(leader_of(&rig, g), other);
        group_status(group_of(&rig, other, g), &status);
        assert_true(hlc_wall_ms(status.applied_stamp) < process_wall_ms(rig.p[other]) + 1000);
    }
    assert_int_equal(process_start(rig.p[gone]), 0);
    rig_settle(&rig);
    rig_check(&rig);
    rig_end(&rig);
}

/* It does not hand over to a node without a replica, even if that node's clock is the best. */
static void test_clock_ahead_lost_heir(void **state)
{
    rig_start(&rig, 12, 3);
    rig_run(&rig, 3000000);
    unsigned leader = leader_of(&rig, 0), lost = leader % 3 + 1, heir = lost % 3 + 1;
    for (unsigned g = 1; g < GROUPS; g++) /* it is heard of, by other groups */
        group_transfer(group_of(&rig, leader_of(&rig, g), g), lost * 100 + g);
    assert_int_equal(groups_destroy(host_of(&rig, lost)->on.groups, 0), 0);
    clock_follow(lost, leader, 0);
    clock_follow(heir, leader, -300);
    rig_run(&rig, 12000000); /* until what was heard of its clock before is forgotten */
    leader = leader_of(&rig, 0);
    heir = 6 - lost - leader;
    sim_clock_step(process_clock(rig.p[leader]), world_now_us(rig.world), 3600 * INT64_C(1000000));
    rig_run(&rig, 5000000);
    assert_int_equal(leader_of(&rig, 0), heir);
    rig_end(&rig);
}

/* For six seconds the node takes only frames that are three seconds old, and have spent `queued_us`
 * of that in its own queue. Returns whether it then finds its clock wrong. */
static bool old_frames_alarm(uint64_t queued_us)
{
    rig_start(&rig, 12, 3);
    rig_run(&rig, 5000000);
    unsigned node = leader_of(&rig, 0), others[] = {node % 3 + 1, (node + 1) % 3 + 1};
    struct groups *gs = host_of(&rig, node)->on.groups;
    for (unsigned i = 0; i < 2; i++)
        process_die(rig.p[others[i]], PROCESS_KILL);
    for (unsigned i = 0; i < 60; i++) {
        const struct frame_head head = {.version = wire_versions.own,
                                        .cluster = gs->options.cluster,
                                        .from = others[i % 2],
                                        .to = node,
                                        .stamp = hlc_stamp(gs->shard->wall_ms - 3000, 0)};
        struct frame_writer frame = {0};
        groups_message_queued(gs, frame_finish(&frame, &head), gs->shard->now_us - queued_us);
        frame_writer_free(&frame);
        rig_run(&rig, 100000);
    }
    bool alarm = groups_clock_bad(gs);
    rig_end(&rig);
    return alarm;
}

/* Frames that wait for a busy shard are no sign of a wrong clock. */
static void test_clock_of_queued_frames(void **state)
{
    assert_true(old_frames_alarm(0));
    assert_false(old_frames_alarm(3000000));
}

#define SATURATED_BYTES_PER_S 2000 /* less than the answers need, so the queues grow */

static void narrow_links_to(unsigned node, uint64_t bytes_per_s)
{
    for (unsigned from = 1; from <= rig.count; from++)
        if (from != node)
            net_narrow(rig.net, from, node, bytes_per_s);
}

/* Old answers keep arriving, so check-quorum is content, and no transfer ends in time. */
static void test_saturated_leader_resigns(void **state)
{
    for (uint64_t seed = 1; seed <= 4; seed++) {
        rig_start(&rig, seed, 3);
        rig_run(&rig, 3000000);
        unsigned saturated = leader_of(&rig, 0);
        narrow_links_to(saturated, SATURATED_BYTES_PER_S);
        rig_run(&rig, 10000000);
        for (unsigned g = 0; g < GROUPS; g++)
            assert_false(group_leads(group_of(&rig, saturated, g)));
        uint64_t done = rig.plain_done;
        rig_run(&rig, 3000000);
        assert_true(rig.plain_done > done + 100);
        narrow_links_to(saturated, 0);
        rig.loading = false;
        rig_run(&rig, 60000000); /* what is queued keeps its time of arrival */
        rig_settle(&rig);
        rig_check(&rig);
        verdict(&rig, seed);
        rig_end(&rig);
    }
}

/* The only other voter could not be elected without this node's late vote. */
static void test_saturated_leader_of_two_stays(void **state)
{
    rig_start(&rig, 1, 3);
    rig_run(&rig, 3000000);
    unsigned saturated = leader_of(&rig, 0), other = saturated % 3 + 1;
    struct group *g = group_of(&rig, saturated, 0);
    struct raft_config two = {0};
    raft_config_set(&two, rig.id[saturated][0], saturated, RAFT_VOTER);
    raft_config_set(&two, rig.id[other][0], other, RAFT_VOTER);
    assert_int_equal(group_change(g, &two), 0);
    process_ready(rig.p[saturated]);
    group_transfer(group_of(&rig, leader_of(&rig, 1), 1), rig.id[other % 3 + 1][1]);
    rig_run(&rig, 2000000);
    narrow_links_to(saturated, SATURATED_BYTES_PER_S);
    rig_run(&rig, 10000000);
    assert_true(groups_clock_bad(g->of) && raft_answers_overdue(g->raft, g->shard->now_us));
    assert_true(group_leads(g));
    rig_end(&rig);
}

/* Nor could the survivor, if the third node lives but has lost its replica. */
static void test_saturated_leader_stays_beside_a_lost_replica(void **state)
{
    rig_start(&rig, 1, 3);
    rig_run(&rig, 3000000);
    unsigned saturated = leader_of(&rig, 0), lost = saturated % 3 + 1;
    struct group *g = group_of(&rig, saturated, 0);
    group_transfer(group_of(&rig, leader_of(&rig, 1), 1), rig.id[lost][1]);
    assert_int_equal(groups_destroy(host_of(&rig, lost)->on.groups, 0), 0);
    rig_run(&rig, 8000000);
    narrow_links_to(saturated, SATURATED_BYTES_PER_S);
    rig_run(&rig, 10000000);
    assert_true(groups_clock_bad(g->of) && raft_answers_overdue(g->raft, g->shard->now_us));
    assert_true(group_leads(g));
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_entry_time),
        cmocka_unit_test(test_idle_expiry),
        cmocka_unit_test(test_clock_ahead),
        cmocka_unit_test(test_clock_ahead_witness_gone),
        cmocka_unit_test(test_clock_ahead_lost_heir),
        cmocka_unit_test(test_clock_of_queued_frames),
        cmocka_unit_test(test_saturated_leader_resigns),
        cmocka_unit_test(test_saturated_leader_of_two_stays),
        cmocka_unit_test(test_saturated_leader_stays_beside_a_lost_replica),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
