/* Reads and writes that a replica coordinates, with answers in awkward orders. */
#include "hand.h"

/* --- counters based on a tombstone that is purged meanwhile --- */

static void on_incr(struct replica_write *w, struct version_edit *edit)
{
    int64_t total;
    assert_int_equal(version_edit_add(edit, 1, &total), 0);
}

static void on_set(struct replica_write *w, struct version_edit *edit)
{
    version_edit_set(edit, slice_str("v"), 0);
}

static void on_wrote(struct replica_write *w, int st)
{
    assert_int_equal(st, 0);
}

static int64_t number(struct hand *h)
{
    struct record r;
    assert_int_equal(record_decode(buffer_slice(&h->row), &r), 0);
    assert_in_range(r.value.len, 1, 1);
    return r.value.data[0] - '0';
}

/* Purging the tombstone does not change a counter's base. So the increment is not superseded, and
 * is not repeated. */
static void test_increment_counts_once(void **state)
{
    struct hand h;
    struct replica_write w = {.key = the_key(),
                              .need = 2,
                              .looks = true,
                              .builds = true,
                              .run = on_incr,
                              .done = on_wrote};
    hand_start(&h);
    struct record deleted = made(&h, NULL, 2 << 20, DELETED, NULL);
    tell_write(&h, 2, &deleted, 0);
    assert_int_equal(replica_write(h.core, &w), 0);
    settle(&h);
    assert_int_equal(number(&h), 1);
    struct record added = made(&h, NULL, 3 << 20, DELETED + 2, "+1");
    tell_write(&h, 3, &added, DELETED + 1);
    assert_int_equal(number(&h), 2);
    h.now_us += 1000000;
    replica_tick(h.core);
    struct raft_message m = {.code = MESSAGE_Q_WROTE};
    m.q_wrote.id = h.written;
    tell(&h, 2, &m, NULL, DELETED + 1);
    assert_null(w.open);
    assert_int_equal(number(&h), 2);
    hand_end(&h);
}

/* The replica does not report the increment as superseded to a peer that has purged the
 * tombstone. */
static void test_increment_not_beaten(void **state)
{
    struct hand h;
    hand_start(&h);
    struct record deleted = made(&h, NULL, 2 << 20, DELETED, NULL);
    struct record added = made(&h, &deleted, 3 << 20, DELETED + 2, "+1");
    tell_write(&h, 3, &added, 0);
    assert_true(version_settle(&added, DELETED + 1, &h.scratch));
    h.beaten = true;
    tell_write(&h, 3, &added, DELETED + 1);
    assert_false(h.beaten);
    hand_end(&h);
}

/* --- reads while the replica is in doubt --- */

static void on_read(struct replica_read *read, int st, const struct record *record)
{
    assert_int_equal(st, 0);
    assert_non_null(record);
    assert_true(slice_equal(record->value, slice_str("new")));
}

/* A replica that catches up during a read counts toward the quorum with its current record. */
static void test_read_while_doubt_ends(void **state)
{
    struct hand h;
    struct replica_read read = {.key = the_key(), .need = 2, .done = on_read};
    struct raft_message m = {.code = MESSAGE_Q_VALUE};
    hand_start(&h);
    struct record old = made(&h, NULL, 2 << 20, 1, "old");
    tell_write(&h, 2, &old, 0);
    h.core->doubtful = true;
    assert_int_equal(replica_read(h.core, &read), 0);
    m.q_value.id = h.asked;
    tell(&h, 2, &m, NULL, 0); /* replica 2 also still has the old record */
    assert_non_null(read.look);
    struct record new = made(&h, NULL, 3 << 20, 2, "new");
    tell_write(&h, 3, &new, 0);
    h.core->doubtful = false;
    h.now_us += 2 * TICK_US;
    replica_tick(h.core);
    m.q_value.id = h.asked;
    tell(&h, 3, &m, NULL, 0);
    assert_null(read.look);
    hand_end(&h);
}

/* A replica in doubt never stamps a multi-replica write below the stamps that it may have lost. */
static void test_write_in_doubt(void **state)
{
    struct hand h;
    struct replica_write w = {.key = the_key(), .need = 2, .run = on_set, .done = on_wrote};
    hand_start(&h);
    h.core->doubtful = true;
    h.core->lost_to = 5 * DELETED;
    h.merges_to = 4 * DELETED;
    assert_int_equal(replica_write(h.core, &w), ST_AGAIN);
    h.merges_to = 0;
    assert_int_equal(replica_write(h.core, &w), 0);
    assert_true(h.clock > 5 * DELETED);
    hand_end(&h);
}

/* --- refused records --- */

static void test_typed_record_is_refused(void **state)
{
    const struct replica r = {.place = the_key().partition};
    for (int typed = 0; typed <= 1; typed++) {
        BUFFER_AUTO struct buffer bytes = {0};
        struct record_op op = {.key = the_key(), .record = record_make(slice_str("v"), 0, typed)};
        op.record.counter = 1;
        record_op_encode(&bytes, &op);
        struct slice encoded = buffer_slice(&bytes);
        assert_int_equal(replica_op(&r, &encoded, &op), !typed);
    }
}

/* --- a record that has left memory before it was acknowledged --- */

static void resend_finds_it_cold(struct hand *h)
{
    h->cold = true;
    h->fetch = NULL;
    h->written = 0;
    h->now_us += REPLICA_RESEND_US;
    replica_tick(h->core);
    CHECK(h->fetch != NULL);
    h->cold = false;
}

/* The record leaves as soon as it is fetched, and an answer during a fetch counts. */
static void test_cold_record_is_resent(void **state)
{
    struct hand h;
    struct replica_write w = {.key = the_key(), .need = 2, .run = on_set, .done = on_wrote};
    hand_start(&h);
    assert_int_equal(replica_write(h.core, &w), 0);
    settle(&h);
    struct raft_message answer = {.code = MESSAGE_Q_WROTE, .q_wrote.id = h.written};
    resend_finds_it_cold(&h);
    h.fetch->done(h.fetch, 0);
    assert_int_equal(h.written, answer.q_wrote.id);

    resend_finds_it_cold(&h);
    tell(&h, 2, &answer, NULL, 0);
    h.fetch->done(h.fetch, 0);
    assert_null(w.open);
    assert_int_equal(h.written, 0);
    hand_end(&h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_increment_counts_once),
        cmocka_unit_test(test_increment_not_beaten),
        cmocka_unit_test(test_read_while_doubt_ends),
        cmocka_unit_test(test_write_in_doubt),
        cmocka_unit_test(test_typed_record_is_refused),
        cmocka_unit_test(test_cold_record_is_resent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
