/* What a replica knows after a restart from its persisted state, a stale copy of it, or no
 * state. */
#include "hand.h"

/* --- an old copy --- */

/* The replica holds a value that was since deleted, and all others have purged the tombstone.
 * Before it learns that, it adopts the stamp `agreed` from a round in which it had no part. */
static bool copy_is_outdated(uint64_t agreed)
{
    struct hand h;
    struct raft_message m = {.code = MESSAGE_Q_WROTE};
    hand_start(&h);
    struct record old = made(&h, NULL, 2 << 20, 1, "old");
    tell_write(&h, 2, &old, 0);
    replica_keep(h.core);
    BUFFER_AUTO struct buffer copy = {0};
    buffer_append_slice(&copy, buffer_slice(&h.state));
    replica_free(h.core);
    core_start(&h, REPLICA_SAFE, buffer_slice(&copy));
    floor_rise(h.core, agreed, 0);
    m.q_wrote.id = 7;
    tell(&h, 2, &m, NULL, DELETED);
    bool outdated = replica_outdated(h.core);
    hand_end(&h);
    return outdated;
}

/* Restarts the replica after `count` writes of its own. Returns the actor of those writes. */
static uint64_t resume(struct hand *h, uint64_t count)
{
    BUFFER_AUTO struct buffer kept = {0};
    hand_start(h);
    uint64_t actor = h->core->actor;
    dots_close(&h->core->seen, actor, count);
    replica_keep(h->core);
    buffer_append_slice(&kept, buffer_slice(&h->state));
    replica_free(h->core);
    core_start(h, REPLICA_SAFE, buffer_slice(&kept));
    return actor;
}

static void tell_dots(struct hand *h, uint64_t from, uint64_t actor, uint64_t count)
{
    const uint8_t known[33] = {[0] = 1, [20] = 3, [21] = 1, [25] = 1, [29] = 1};
    struct raft_message m = {
        .code = MESSAGE_Q_DOTS, .group = PLACE, .to = 1, .from = from, .term = 1};
    BUFFER_AUTO struct buffer bytes = {0};
    struct dots dots = {0};
    dots_close(&dots, actor, count);
    dots_encode(&bytes, &dots);
    dots_free(&dots);
    m.q_dots.known = slice_make(known, sizeof(known));
    m.q_dots.dots = buffer_slice(&bytes);
    replica_message(h->core, &m);
    settle(h);
}

static void test_confirmed_actor_goes_on(void **state)
{
    struct hand h;
    uint64_t actor = resume(&h, 5);
    tell_dots(&h, 2, actor, 5);
    assert_true(replica_actor_waits(h.core));
    tell_dots(&h, 3, actor, 4);
    assert_false(replica_actor_waits(h.core));
    struct dot next = replica_next_dot(h.core);
    assert_int_equal(next.actor, actor);
    assert_int_equal(next.counter, 6);
    hand_end(&h);
}

static void test_unconfirmed_actor_ends_without_doubt(void **state)
{
    struct hand h;
    uint64_t actor = resume(&h, 5);
    tell_dots(&h, 2, actor, 5);
    assert_true(replica_actor_waits(h.core));
    h.now_us += 1000000;
    assert_false(replica_actor_waits(h.core));
    assert_int_not_equal(replica_next_dot(h.core).actor, actor);
    assert_true(replica_answers(h.core));
    hand_end(&h);
}

static void test_copy_hears_of_its_lost_writes(void **state)
{
    struct hand h;
    uint64_t actor = resume(&h, 5);
    tell_dots(&h, 2, actor, 6);
    assert_int_not_equal(replica_next_dot(h.core).actor, actor);
    assert_false(replica_answers(h.core));
    hand_end(&h);
}

/* --- dots reported to peers --- */

/* A superseded record is never logged. Peers stop listing records that the replica reported as
 * seen, so it must still know the dot after a restart. */
static void test_beaten_is_remembered(void **state)
{
    struct hand h;
    hand_start(&h);
    struct record new = made(&h, NULL, 2 << 20, 2, "new"), old = made(&h, NULL, 3 << 20, 1, "old");
    tell_write(&h, 2, &new, 0);
    tell_write(&h, 3, &old, 0);
    h.now_us += 2 * REPLICA_TELL_US;
    replica_tick(h.core);
    settle(&h);
    assert_true(dots_has(&h.told, (struct dot){3 << 20, 1}));
    BUFFER_AUTO struct buffer kept = {0};
    buffer_append_slice(&kept, buffer_slice(&h.state));
    replica_free(h.core);
    core_start(&h, REPLICA_SAFE, buffer_slice(&kept));
    assert_true(dots_cover(&h.core->seen, &h.told));
    hand_end(&h);
}

/* All three owners answer the open step of the round. */
static void answer_round(struct hand *h)
{
    struct replica *r = h->core;
    struct raft_message m = {.code = MESSAGE_Q_AGREE};
    buffer_clear(&h->scratch);
    dots_encode(&h->scratch, &r->seen);
    m.q_agree.round = r->round.id;
    m.q_agree.covers = r->round.covers;
    m.q_agree.dots = buffer_slice(&h->scratch);
    replica_synced(r, replica_puts(r));
    for (uint64_t id = 2; id <= 3; id++)
        floor_agreed(r, (unsigned)replica_owner_of(r, id), &m);
}

/* A message that this owner sent before a power cut can bring a higher floor amid its round. The
 * owners that have confirmed would take a purge up to that for proof that they are old copies. */
static void test_round_purges_only_what_was_confirmed(void **state)
{
    struct hand h;
    hand_start(&h);
    h.core->purges = 1;
    floor_tick(h.core, h.core->round_us);
    assert_true(h.core->round.on);
    answer_round(&h);
    assert_true(h.core->round.covers);
    floor_rise(h.core, DELETED, 0);
    answer_round(&h);
    assert_false(h.core->round.on);
    assert_true(h.core->agreed > DELETED);
    assert_int_equal(h.core->purge, 0);
    hand_end(&h);
}

static void test_copy_begins_anew(void **state)
{
    assert_true(copy_is_outdated(0));
    assert_true(copy_is_outdated(DELETED));
    planted_bug = PLANTED_quorum_copy_taken;
    assert_false(copy_is_outdated(0));
    planted_bug = PLANTED_none;
}

/* --- flushes confirmed to peers --- */

static void on_nothing(struct replica_read *read, int st, const struct record *record)
{
    assert_null(record);
}

/* The replica confirms KEYSPACE. After a power cut, the node restarts with an older map. */
static int read_after_power_cut(void)
{
    struct hand h;
    struct replica_read flush = {
        .key = the_key(), .need = REPLICA_MAJORITY, .heard = true, .done = on_nothing};
    struct replica_read read = {.key = the_key(), .need = 1, .done = on_nothing};
    hand_start(&h);
    assert_int_equal(replica_read(h.core, &flush), 0);
    replica_read_cancel(h.core, &flush);
    BUFFER_AUTO struct buffer kept = {0};
    buffer_append_slice(&kept, buffer_slice(&h.state));
    replica_free(h.core);
    h.heard_to = KEYSPACE - 1;
    core_start(&h, REPLICA_SAFE, buffer_slice(&kept));
    read.key.keyspace = KEYSPACE - 1;
    int st = replica_read(h.core, &read);
    assert_int_equal(replica_suffices(h.core, 1), st == 0); /* direct reads follow the same rule */
    h.heard_to = KEYSPACE;
    replica_tick(h.core);
    assert_int_equal(replica_read(h.core, &read), 0); /* the node now knows the flush, too */
    settle(&h);
    hand_end(&h);
    return st;
}

static void test_flush_is_remembered(void **state)
{
    assert_int_equal(read_after_power_cut(), ST_AGAIN);
    planted_bug = PLANTED_quorum_flush_forgotten;
    assert_int_equal(read_after_power_cut(), 0);
    planted_bug = PLANTED_none;
}

/* As above, and the replica also knows a later epoch. If the node re-bootstraps a cluster, neither
 * the flush nor the epoch will ever arrive, so the replica must not wait for them. */
static void test_founds_anew(void **state)
{
    for (unsigned anew = 0; anew < 2; anew++) {
        struct hand h;
        struct ring_row row = {.epoch = 5,
                               .owners = {.count = 3, .list = {{1, 1}, {2, 2}, {3, 3}}}};
        struct replica_read read = {
            .key = the_key(), .need = REPLICA_MAJORITY, .heard = true, .done = on_nothing};
        hand_start(&h);
        replica_members(h.core, row.epoch, &row);
        assert_int_equal(replica_read(h.core, &read), 0);
        replica_read_cancel(h.core, &read);
        BUFFER_AUTO struct buffer kept = {0};
        buffer_append_slice(&kept, buffer_slice(&h.state));
        replica_free(h.core);
        h.heard_to = KEYSPACE - 1;
        h.anew = anew;
        for (unsigned starts = 0; starts < 2; starts++) {
            core_start(&h, REPLICA_SAFE, buffer_slice(&kept));
            read = (struct replica_read){.key = the_key(), .need = 1, .done = on_nothing};
            read.key.keyspace = KEYSPACE - 1;
            assert_int_equal(replica_read(h.core, &read), anew ? 0 : ST_AGAIN);
            assert_int_equal(replica_suffices(h.core, 1), anew);
            settle(&h);
            buffer_clear(&kept);
            buffer_append_slice(&kept, buffer_slice(&h.state));
            if (starts == 0)
                replica_free(h.core);
            h.anew = false; /* the node is killed after the re-bootstrap */
        }
        hand_end(&h);
    }
}

/* If the replica learned of a flush in time and confirmed it, none of its records survives the
 * flush, however late it restarts. */
static void test_flush_heard_in_time(void **state)
{
    struct hand h;
    struct replica_read flush = {
        .key = the_key(), .need = REPLICA_MAJORITY, .heard = true, .done = on_nothing};
    hand_start(&h);
    h.flushed = KEYSPACE;
    assert_int_equal(replica_read(h.core, &flush), 0);
    replica_read_cancel(h.core, &flush);
    BUFFER_AUTO struct buffer kept = {0};
    buffer_append_slice(&kept, buffer_slice(&h.state));
    replica_free(h.core);
    h.outlived = KEYSPACE;
    core_start(&h, REPLICA_SAFE, buffer_slice(&kept));
    assert_false(replica_moves(h.core));
    hand_end(&h);
}

/* --- incarnations --- */

static uint32_t life_from(struct hand *h, struct slice state)
{
    struct replica_status status;
    replica_free(h->core);
    core_start(h, REPLICA_LOST, state);
    replica_status(h->core, &status);
    return status.life;
}

/* Two starts from one disk copy get different incarnations: the second lacks what the first may
 * have acknowledged. */
static void test_copies_have_own_lives(void **state)
{
    struct hand h;
    BUFFER_AUTO struct buffer copy = {0};
    hand_start(&h);
    buffer_append_slice(&copy, buffer_slice(&h.state));
    uint32_t first = life_from(&h, buffer_slice(&copy));
    assert_int_not_equal(life_from(&h, buffer_slice(&copy)), first);
    hand_end(&h);
}

/* A write that was in flight when the disk was lost is refused: it may have been deleted since. */
static void test_nothing_takes_no_old_write(void **state)
{
    struct hand h;
    hand_start(&h);
    uint32_t life = life_from(&h, slice_make(NULL, 0));
    struct record record = made(&h, NULL, 2 << 20, DELETED, "v");
    BUFFER_AUTO struct buffer op = {0};
    record_op_encode(&op, &(struct record_op){.key = the_key(), .record = record});
    for (unsigned knows = 0; knows < 2; knows++) {
        uint8_t known[33] = {[0] = 1, [20] = 3, [25] = 1, [29] = 1};
        bytes_put_u32(known + 21, knows ? life : 1);
        struct raft_message m = {
            .code = MESSAGE_Q_WRITE, .group = PLACE, .to = 1, .from = 2, .term = 1};
        m.q_write.id = 7;
        m.q_write.known = slice_make(known, sizeof(known));
        m.q_write.op = buffer_slice(&op);
        replica_message(h.core, &m);
        assert_int_equal(h.row.len > 0, knows);
    }
    hand_end(&h);
}

static bool follows(struct hand *h)
{
    struct replica_kept kept;
    replica_keep(h->core);
    assert_int_equal(replica_state_look(buffer_slice(&h->state), &kept), 0);
    dots_free(&kept.seen);
    return kept.follows;
}

/* A persisted state shows whether it has dots that no logged record carries. */
static void test_states_follow(void **state)
{
    struct hand h;
    hand_start(&h);
    struct record record = made(&h, NULL, 2 << 20, DELETED, "v");
    tell_write(&h, 2, &record, 0);
    BUFFER_AUTO struct buffer kept = {0};
    assert_true(follows(&h));
    dots_free(&h.core->seen); /* as if its dot was dropped on overflow */
    tell_write(&h, 2, &record, 0);
    assert_false(follows(&h));
    assert_true(follows(&h));
    h.core->seen.forgot = true;
    replica_saw_all(h.core, &(struct dots){0});
    assert_false(follows(&h));
    buffer_append_slice(&kept, buffer_slice(&h.state));
    replica_free(h.core);
    core_start(&h, REPLICA_SAFE, buffer_slice(&kept));
    assert_false(follows(&h));
    hand_end(&h);
}

/* --- dots dropped on overflow --- */

/* Adds every second dot of one actor until the set overflows and drops the last. */
static void overflow(struct dots *d)
{
    for (uint64_t i = 1; i <= DOTS_RANGES_MAX + 1; i++)
        dots_add(d, (struct dot){2 << 20, 2 * i});
}

static bool recalls(const struct hand *h)
{
    struct replica_status status;
    replica_status(h->core, &status);
    return status.recalls;
}

static void restart(struct hand *h)
{
    BUFFER_AUTO struct buffer kept = {0};
    replica_keep(h->core);
    buffer_append_slice(&kept, buffer_slice(&h->state));
    replica_free(h->core);
    core_start(h, REPLICA_SAFE, buffer_slice(&kept));
}

static void test_start_recalls_what_was_forgotten(void **state)
{
    struct hand h;
    hand_start(&h);
    overflow(&h.core->seen);
    dots_close(&h.core->seen, 2 << 20, 4 * DOTS_RANGES_MAX); /* the dropped dots are back */
    restart(&h);
    assert_false(recalls(&h));
    dots_free(&h.core->seen);
    overflow(&h.core->seen);
    restart(&h);
    assert_true(recalls(&h));
    hand_end(&h);
}

static void test_start_recalls_what_the_replay_forgot(void **state)
{
    struct hand h;
    struct replay replay;
    hand_start(&h);
    replay_init(&replay, NULL);
    overflow(&replay.seen);
    h.replay = &replay;
    restart(&h);
    assert_true(recalls(&h));
    replay_done(&replay);
    hand_end(&h);
}

static bool walks_within_a_minute(struct hand *h)
{
    for (unsigned s = 0; s < 60 && h->walk == NULL; s++) {
        h->now_us += 1000000;
        replica_tick(h->core);
        settle(h);
    }
    return h->walk != NULL;
}

/* No owner has the write with dot 1, so that gap never closes. */
static void test_recall_behind_a_hole_that_stays(void **state)
{
    struct hand h;
    hand_start(&h);
    struct record record = made(&h, NULL, 2 << 20, DELETED, "v");
    record.counter = 2 * DOTS_RANGES_MAX + 2;
    overflow(&h.core->seen);
    assert_false(walks_within_a_minute(&h)); /* the set would overflow again */
    for (uint64_t i = 2; i <= 2 * DOTS_RANGES_MAX; i++)
        dots_add(&h.core->seen, (struct dot){2 << 20, i});
    assert_true(walks_within_a_minute(&h));
    assert_true(recalls(&h));
    record_op_encode(h.walk->out, &(struct record_op){.key = the_key(), .record = record});
    h.walk->page(h.walk, 0, false);
    assert_false(recalls(&h));
    assert_true(version_known(&record, replica_seen(h.core)));
    assert_true(dots_whole(replica_seen(h.core)));
    assert_false(walks_within_a_minute(&h));
    hand_end(&h);
}

static void test_truncated_state_is_refused(void **state)
{
    struct hand h;
    struct replica_kept kept;
    hand_start(&h);
    struct record record = made(&h, NULL, 2 << 20, DELETED, "v");
    tell_write(&h, 2, &record, 0);
    h.core->flushed.moved = 7; /* so the state has all optional fields */
    assert_true(follows(&h));
    for (size_t len = 1; len < h.state.len; len++) {
        MEM_AUTO uint8_t *cut = mem_dup(h.state.data, len);
        assert_int_equal(replica_state_look(slice_make(cut, len), &kept), ST_PROTOCOL);
    }
    hand_end(&h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_beaten_is_remembered),
        cmocka_unit_test(test_copy_begins_anew),
        cmocka_unit_test(test_round_purges_only_what_was_confirmed),
        cmocka_unit_test(test_confirmed_actor_goes_on),
        cmocka_unit_test(test_unconfirmed_actor_ends_without_doubt),
        cmocka_unit_test(test_copy_hears_of_its_lost_writes),
        cmocka_unit_test(test_flush_is_remembered),
        cmocka_unit_test(test_founds_anew),
        cmocka_unit_test(test_flush_heard_in_time),
        cmocka_unit_test(test_copies_have_own_lives),
        cmocka_unit_test(test_nothing_takes_no_old_write),
        cmocka_unit_test(test_states_follow),
        cmocka_unit_test(test_truncated_state_is_refused),
        cmocka_unit_test(test_start_recalls_what_was_forgotten),
        cmocka_unit_test(test_start_recalls_what_the_replay_forgot),
        cmocka_unit_test(test_recall_behind_a_hole_that_stays),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
