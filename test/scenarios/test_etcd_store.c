/* The etcd store on in-memory rows: a comparison with the reference model, also with cold nodes and
 * tiny pages; leases and their clock; what compaction frees; and damaged rows. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "etcd/history.h"
#include "etcd/lease_notes.h"
#include "etcd/leases.h"
#include "etcd/request.h"
#include "sim/check/etcd_model.h"
#include "types/fake_rows.h"
#include "types/verify.h"

#define LEASES     4
#define RERUNS_MAX 200

struct rig {
    struct fake fake;
    struct prng random;
    uint64_t now_ms, page_entries, step_bytes;
    uint64_t written_max; /* the most bytes of tree nodes that one run wrote */
    unsigned cold_percent;
    struct etcd_head head; /* after the last run */
    struct collection collection;
    struct etcd store;
    struct lease_notes notes;
    bool without_notes; /* runs behave as those of an older build */
    bool drops_writes;
    unsigned writes; /* runs that changed the store */
    unsigned reruns;
    int status;

    struct etcd_model model;
    struct buffer events; /* a struct buffer for each revision from 2 on: its events as text */
    uint64_t dead_leases;
};

static void run_begin(struct rig *r)
{
    if (r->reruns == 0 && r->cold_percent > 0)
        fake_chill(&r->fake, &r->random, r->cold_percent);
    fake_open(&r->fake, TYPE_ETCD, &r->collection);
    etcd_open(&r->store, &r->collection, r->now_ms);
    r->store.page_entries = r->page_entries;
    r->store.step_bytes = r->step_bytes;
    r->store.notes = r->without_notes ? NULL : &r->notes;
}

/* Returns false if the run needed cold nodes. They are fetched, and the caller must repeat it. */
static bool run_end(struct rig *r, bool saves)
{
    r->status = r->fake.rows.status;
    if (r->status == 0 && saves && !r->drops_writes) {
        r->writes += r->store.nodes->changed;
        r->head = r->store.head;
        if (r->fake.rows.unsaved_bytes > r->written_max)
            r->written_max = r->fake.rows.unsaved_bytes;
        fake_commit(&r->fake, &r->collection);
    } else {
        collection_close(&r->collection);
    }
    etcd_close(&r->store);
    if (r->status != ST_COLD) {
        r->reruns = 0;
        return true;
    }
    assert_true(fake_fetch(&r->fake) > 0);
    assert_true(++r->reruns < RERUNS_MAX);
    return false;
}

static void rig_begin(struct rig *r, struct tree_sizes sizes, uint64_t seed)
{
    *r = (struct rig){.fake = fake_make(sizes, seed),
                      .random = prng_make(seed),
                      .now_ms = UINT64_C(1700000000000),
                      .page_entries = ETCD_PAGE_ENTRIES,
                      .step_bytes = UINT64_MAX};
    run_begin(r);
    etcd_commit(&r->store);
    run_end(r, true);
}

static void rig_end(struct rig *r)
{
    for (size_t at = 0; at < r->events.len; at += sizeof(struct buffer))
        buffer_free((struct buffer *)(r->events.data + at));
    buffer_free(&r->events);
    buffer_free(&r->notes.sorted);
    buffer_free(&r->model.states);
    fake_free(&r->fake);
}

/* Runs one command from reply->cursor. Appends the page to reply->body and updates the cursor. */
static enum etcd_error command(struct rig *r, enum etcd_call call, struct slice request,
                               struct etcd_reply *reply)
{
    for (;;) {
        ETCD_REPLY_AUTO struct etcd_reply page = {0};
        run_begin(r);
        enum etcd_error error =
            etcd_request_run(&r->store, call, request, buffer_slice(&reply->cursor), &page);
        bool changed = r->store.nodes->changed;
        if (!run_end(r, error == ETCD_OK))
            continue;
        assert_false(changed && r->status == 0 && etcd_subcommand(call, request) == ETCD_READ);
        reply->revision = page.revision;
        buffer_append_slice(&reply->body, buffer_slice(&page.body));
        buffer_clear(&reply->cursor);
        buffer_append_slice(&reply->cursor, buffer_slice(&page.cursor));
        return error;
    }
}

/* reply may be NULL. */
static enum etcd_error send(struct rig *r, enum etcd_call call, const void *message,
                            struct etcd_reply *reply)
{
    BUFFER_AUTO struct buffer request = {0};
    ETCD_REPLY_AUTO struct etcd_reply unused = {0};
    proto_pack(&request, message);
    enum etcd_error error = command(r, call, buffer_slice(&request), reply ? reply : &unused);
    assert_int_equal(r->status, 0);
    return error;
}

static bool upkeep(struct rig *r, int64_t keep_ms)
{
    bool more;
    do {
        run_begin(r);
        more = etcd_request_upkeep(&r->store, keep_ms);
    } while (!run_end(r, true));
    return more;
}

static void pass_time(struct rig *r, uint64_t ms)
{
    r->now_ms += ms;
    while (upkeep(r, 0))
        continue;
}

static void read_events(struct rig *r, struct etcd_keys keys, struct etcd_position *at,
                        struct buffer *out)
{
    const struct etcd_position from = *at;
    const size_t len = out->len;
    do {
        *at = from;
        out->len = len;
        run_begin(r);
        etcd_history_read(&r->store, keys, at, out);
    } while (!run_end(r, false));
}

static const struct etcd_keys all_keys = {{(const uint8_t *)"", 1}, {(const uint8_t *)"", 1}};

#define MESSAGE(type, name, ...) \
    (&(type){.base = PROTOBUF_C_MESSAGE_INIT(&etcd__##name##__descriptor), __VA_ARGS__})

static enum etcd_error put(struct rig *r, const char *key, int64_t lease)
{
    ProtobufCBinaryData bytes = proto_binary(slice_str(key));
    return send(r, ETCD_CALL_PUT,
                MESSAGE(Etcd__Put, put, .key = bytes, .value = bytes, .lease = lease), NULL);
}

static enum etcd_error grant(struct rig *r, int64_t id, int64_t ttl)
{
    return send(r, ETCD_CALL_GRANT, MESSAGE(Etcd__Grant, grant, .id = id, .ttl = ttl), NULL);
}

static enum etcd_error compact(struct rig *r, int64_t revision)
{
    return send(r, ETCD_CALL_COMPACT, MESSAGE(Etcd__Compact, compact, .revision = revision), NULL);
}

/* Sends a request, and returns the protobuf field `number` of its reply, or 0 if it is absent. */
static int64_t ask(struct rig *r, enum etcd_call call, const void *message, unsigned number)
{
    ETCD_REPLY_AUTO struct etcd_reply reply = {0};
    struct proto_field field;
    assert_int_equal(send(r, call, message, &reply), ETCD_OK);
    for (struct slice rest = buffer_slice(&reply.body); proto_next(&rest, &field);)
        if (field.number == number)
            return field.value;
    return 0;
}

static int64_t count_keys(struct rig *r)
{
    ProtobufCBinaryData all = proto_binary(all_keys.first);
    return ask(r, ETCD_CALL_RANGE,
               MESSAGE(Etcd__Range, range, .key = all, .end = all, .count_only = true), 4);
}

static uint64_t count_entries(struct rig *r, enum head_tree tree)
{
    fake_chill(&r->fake, &r->random, 0);
    fake_open(&r->fake, TYPE_ETCD, &r->collection);
    const char *fault = verify_collection(&r->collection, map_count(r->fake.nodes));
    assert_string_equal(fault != NULL ? fault : "", "");
    uint64_t count = tree_count(&r->collection.nodes, tree);
    collection_close(&r->collection);
    return count;
}

/* --- against the model --- */

static void assert_texts_equal(const struct buffer *got, const struct buffer *wanted)
{
    if (!slice_equal(buffer_slice(got), buffer_slice(wanted)))
        fail_msg("got\n  %.*s\ninstead of\n  %.*s", (int)got->len, (const char *)got->data,
                 (int)wanted->len, (const char *)wanted->data);
}

static void model_take(struct rig *r, struct etcd_model_outcome *outcome)
{
    if (outcome->events.len > 0) {
        etcd_model_add(&r->model, &outcome->next);
        buffer_append(&r->events, &outcome->events, sizeof(outcome->events));
        outcome->events = (struct buffer){0};
    }
    assert_int_equal(r->head.revision, etcd_model_revision(&r->model));
}

static uint64_t later_pages;

/* Checks one random call against the model. Other calls run between the pages of a Range. */
static void step_call(struct rig *r, struct etcd_model_dice *dice, unsigned depth)
{
    BUFFER_AUTO struct buffer request = {0}, text = {0};
    ETCD_REPLY_AUTO struct etcd_reply reply = {0};
    ETCD_OUTCOME_AUTO struct etcd_model_outcome wanted = {0};
    const struct etcd_model_terms terms = {r->head.revision, r->head.compacted, r->dead_leases};
    dice->revision = terms.revision;
    enum etcd_call call = etcd_model_draw(dice, &request);
    etcd_model_run(&r->model, terms, call, buffer_slice(&request), &wanted);
    int64_t revision = terms.revision + (wanted.events.len > 0);
    assert_int_equal(command(r, call, buffer_slice(&request), &reply), wanted.error);
    assert_int_equal(r->status, 0);
    model_take(r, &wanted);
    if (wanted.error != ETCD_OK)
        return;
    for (; reply.cursor.len > 0; later_pages++) {
        if (depth < 2)
            step_call(r, dice, depth + 1);
        if (prng_below(&r->random, 50) == 0)
            compact(r, r->head.revision);
        assert_int_equal(command(r, call, buffer_slice(&request), &reply), ETCD_OK);
    }
    etcd_model_show_reply(&text, call, buffer_slice(&reply.body));
    assert_texts_equal(&text, &wanted.reply);
    assert_int_equal(reply.revision, revision);
}

static void step_lease(struct rig *r)
{
    ETCD_OUTCOME_AUTO struct etcd_model_outcome wanted = {0};
    int64_t id = 1 + (int64_t)prng_below(&r->random, LEASES);
    if (r->dead_leases >> id & 1) {
        assert_int_equal(grant(r, id, 100000), ETCD_OK);
    } else {
        assert_int_equal(grant(r, id, 5), ETCD_ERROR_LEASE_EXISTS);
        etcd_model_revoke(&r->model, r->head.revision, id, &wanted);
        assert_int_equal(send(r, ETCD_CALL_REVOKE, MESSAGE(Etcd__Lease, lease, .id = id), NULL),
                         ETCD_OK);
        model_take(r, &wanted);
    }
    r->dead_leases ^= UINT64_C(1) << id;
}

/* Compares all events since the compacted revision with the model's. */
static void check_events(struct rig *r)
{
    BUFFER_AUTO struct buffer bytes = {0}, text = {0}, wanted = {0};
    PROTO_ARENA_AUTO struct proto_arena arena = {0};
    struct etcd_position at = {r->head.compacted > 2 ? r->head.compacted : 2, 0};
    struct etcd_event event;
    for (int64_t i = at.revision; i <= r->head.revision; i++)
        buffer_append_slice(&wanted, buffer_slice((struct buffer *)r->events.data + i - 2));
    while (at.revision <= r->head.revision) {
        read_events(r, all_keys, &at, &bytes);
        assert_int_equal(r->status, 0);
    }
    for (struct slice rest = buffer_slice(&bytes); etcd_event_next(&rest, &event);) {
        const Etcd__Event *whole = proto_unpack(&arena, &etcd__event__descriptor, event.message);
        const Etcd__Event *part = proto_unpack(&arena, &etcd__event__descriptor,
                                               slice_make(event.message.data, event.short_len));
        assert_null(part->previous);
        assert_int_equal(part->pair->modified, event.revision);
        assert_int_equal(part->kind, event.deleted);
        assert_true(slice_equal(proto_slice(part->pair->key), event.key));
        etcd_model_show_event(&text, whole);
    }
    assert_texts_equal(&text, &wanted);
}

static void run_history(uint64_t seed)
{
    struct rig r;
    rig_begin(&r, seed % 4 == 0 ? TREE_SIZES_DEFAULT : TREE_SIZES_TINY, seed);
    struct etcd_model_dice dice = {.random = &r.random, .lease_min = 1, .lease_max = LEASES};
    r.dead_leases = UINT64_MAX;
    r.cold_percent = seed % 3 == 0 ? 30 : 0;
    r.page_entries = seed % 2 == 0 ? 6 : ETCD_PAGE_ENTRIES;
    for (int step = 0; step < 1200; step++) {
        uint64_t kind = prng_below(&r.random, 400);
        if (kind < 12) {
            step_lease(&r);
        } else if (kind < 14 && seed % 5 != 0) { /* every fifth seed lets versions pile up */
            compact(&r, r.head.revision - (int64_t)prng_below(&r.random, 30));
        } else if (kind < 30) {
            r.now_ms += prng_below(&r.random, ETCD_GRACE_MS);
            upkeep(&r, 0);
        } else if (kind < 33) {
            check_events(&r);
        } else {
            step_call(&r, &dice, 0);
        }
    }
    check_events(&r);
    count_entries(&r, TREE_FIRST);
    rig_end(&r);
}

static void test_random_calls_agree_with_the_model(void **state)
{
    const char *seeds = getenv("TORC_TEST_SEEDS");
    for (uint64_t seed = 1; seed <= (seeds != NULL ? strtoull(seeds, NULL, 10) : 10); seed++) {
        print_message("seed %" PRIu64 "\n", seed);
        run_history(seed);
    }
    assert_true(later_pages > 100);
}

/* --- compaction --- */

static void test_compaction_frees_all_but_the_live_keys(void **state)
{
    struct rig r;
    ProtobufCBinaryData gone = proto_binary(slice_str("gone"));
    rig_begin(&r, TREE_SIZES_DEFAULT, 1);
    for (int i = 0; i < 900; i++)
        put(&r, i % 3 == 0 ? "a" : i % 3 == 1 ? "b" : "gone", 0);
    send(&r, ETCD_CALL_DELETE, MESSAGE(Etcd__Delete, delete, .key = gone), NULL);
    put(&r, "c", 0);
    assert_int_equal(compact(&r, r.head.revision + 1), ETCD_ERROR_FUTURE);
    assert_int_equal(compact(&r, r.head.revision), ETCD_OK);
    assert_int_equal(compact(&r, r.head.revision), ETCD_ERROR_COMPACTED);
    pass_time(&r, ETCD_GRACE_MS - 1);
    assert_int_equal(count_entries(&r, TREE_SECOND), 902);
    r.now_ms++;
    assert_true(upkeep(&r, 0)); /* one step does not do it all */
    pass_time(&r, 0);
    assert_int_equal(count_entries(&r, TREE_FIRST), 3);
    assert_int_equal(count_entries(&r, TREE_SECOND), 3);
    upkeep(&r, 0);
    assert_int_equal(r.fake.puts, 0);
    rig_end(&r);
}

static void test_frequent_compactions_do_not_put_off_the_work(void **state)
{
    struct rig r;
    rig_begin(&r, TREE_SIZES_DEFAULT, 1);
    for (int i = 0; i < 100; i++) {
        put(&r, "a", 0);
        compact(&r, r.head.revision);
        pass_time(&r, ETCD_GRACE_MS / 10);
    }
    assert_in_range(count_entries(&r, TREE_SECOND), 10, 22);
    rig_end(&r);
}

static void test_a_page_fails_once_its_versions_may_be_gone(void **state)
{
    ETCD_REPLY_AUTO struct etcd_reply reply = {0};
    ProtobufCBinaryData all = proto_binary(all_keys.first);
    const Etcd__Range *range = MESSAGE(Etcd__Range, range, .key = all, .end = all);
    struct rig r;
    rig_begin(&r, TREE_SIZES_DEFAULT, 1);
    r.page_entries = 1;
    put(&r, "a", 0);
    put(&r, "b", 0);
    put(&r, "c", 0);
    assert_int_equal(send(&r, ETCD_CALL_RANGE, range, &reply), ETCD_OK);
    put(&r, "c", 0);
    compact(&r, r.head.revision);
    assert_int_equal(send(&r, ETCD_CALL_RANGE, range, &reply), ETCD_OK);
    pass_time(&r, ETCD_GRACE_MS);
    assert_int_equal(send(&r, ETCD_CALL_RANGE, range, &reply), ETCD_ERROR_COMPACTED);
    rig_end(&r);
}

static void test_history_is_compacted_by_age(void **state)
{
    struct rig r;
    rig_begin(&r, TREE_SIZES_DEFAULT, 1);
    for (int second = 0; second < 300; second++) { /* revision n is made in second n - 2 */
        put(&r, "a", 0);
        while (upkeep(&r, 100000))
            continue;
        if (second > 111)
            assert_in_range(r.head.revision - r.head.compacted, 101, 112);
        r.now_ms += 1000;
    }
    rig_end(&r);
}

/* If it read many events, compaction would fall behind the writers once the store is on disk. */
static void test_compaction_by_age_reads_few_events(void **state)
{
    struct rig r;
    unsigned steps = 0;
    rig_begin(&r, TREE_SIZES_TINY, 1);
    for (int i = 0; i < 3000; i++) {
        put(&r, "a", 0);
        r.now_ms += i == 1999 ? 200000 : 0;
    }
    r.cold_percent = 100;
    for (; upkeep(&r, 100000); steps++)
        assert_in_range(r.fake.gets, 1, 200);
    assert_in_range(steps, 1, 30);
    assert_int_equal(r.head.compacted, 2001);
    rig_end(&r);
}

/* --- leases --- */

static int64_t time_to_live(struct rig *r, int64_t id)
{
    return ask(r, ETCD_CALL_TIMETOLIVE, MESSAGE(Etcd__TimeToLive, time_to_live, .id = id), 3);
}

static int64_t keep_alive(struct rig *r, int64_t id)
{
    return ask(r, ETCD_CALL_KEEPALIVE, MESSAGE(Etcd__Lease, lease, .id = id), 3);
}

/* Returns the time until all keys have expired. Upkeep runs as often as the etcd port sends it. */
static uint64_t ms_until_empty(struct rig *r)
{
    uint64_t ms = 0;
    for (; count_keys(r) > 0 && ms < 100000; ms += ETCD_UPKEEP_MS)
        pass_time(r, ETCD_UPKEEP_MS);
    return ms;
}

static void test_a_lease_ends_soon_after_its_last_renewal(void **state)
{
    struct rig r;
    rig_begin(&r, TREE_SIZES_TINY, 1);
    assert_int_equal(grant(&r, -1, 10), ETCD_OK);
    assert_int_equal(put(&r, "a", -1), ETCD_OK);
    for (int i = 0; i < 40; i++)
        pass_time(&r, ETCD_UPKEEP_MS);
    assert_int_equal(time_to_live(&r, -1), 2);
    assert_int_equal(keep_alive(&r, -1), 10);
    assert_in_range(ms_until_empty(&r), 10000, 10000 + LEASE_STEP_MS_MAX + ETCD_UPKEEP_MS);
    assert_int_equal(time_to_live(&r, -1), -1);
    assert_int_equal(keep_alive(&r, -1), 0);
    assert_int_equal(put(&r, "a", -1), ETCD_ERROR_LEASE_NOT_FOUND);
    assert_int_equal(count_entries(&r, TREE_FIRST), 1); /* the deleted key's old version */
    rig_end(&r);
}

static void test_jumps_of_the_clock_end_no_lease_early_or_late(void **state)
{
    for (int64_t jump_ms = -3600000; jump_ms <= 3600000; jump_ms += 7200000) {
        struct rig r;
        rig_begin(&r, TREE_SIZES_TINY, 1);
        grant(&r, 7, 5);
        put(&r, "a", 7);
        pass_time(&r, (uint64_t)jump_ms);
        assert_in_range(ms_until_empty(&r), 5000, 5000 + LEASE_STEP_MS_MAX + ETCD_UPKEEP_MS);
        rig_end(&r);
    }
}

static void test_few_renewals_write(void **state)
{
    struct rig r;
    unsigned writes = 0;
    rig_begin(&r, TREE_SIZES_TINY, 1);
    grant(&r, 7, 3);
    for (int second = 0; second < 160; second++) {
        for (int i = 0; i < 5; i++)
            pass_time(&r, ETCD_UPKEEP_MS);
        r.writes = 0;
        assert_int_equal(keep_alive(&r, 7), 3);
        writes += r.writes;
    }
    assert_int_equal(writes, 10);
    rig_end(&r);
}

/* ETCD DUE reads the committed rows while the write of a renewal is in flight. */
static void test_upkeep_keeps_the_note_of_an_uncommitted_renewal(void **state)
{
    struct rig r;
    rig_begin(&r, TREE_SIZES_TINY, 1);
    grant(&r, 7, 2);
    for (int ms = 0; ms < 2000 * LEASE_PAD_TTLS + 1000; ms += ETCD_UPKEEP_MS) {
        r.drops_writes = false;
        pass_time(&r, ETCD_UPKEEP_MS);
        r.drops_writes = true;
        assert_int_equal(keep_alive(&r, 7), 2);
        int64_t end_ms = lease_notes_find(&r.notes, 7)->end_ms;
        upkeep(&r, 0);
        assert_int_equal(lease_notes_find(&r.notes, 7)->end_ms, end_ms);
    }
    rig_end(&r);
}

static void test_a_new_leader_ends_all_leases_after_one_ttl(void **state)
{
    struct rig r;
    rig_begin(&r, TREE_SIZES_DEFAULT, 1);
    for (int i = 0; i < 2500; i++)
        grant(&r, 0, 5);
    grant(&r, -1, 5); /* the last that the search finds */
    put(&r, "a", -1);
    buffer_free(&r.notes.sorted);
    assert_in_range(ms_until_empty(&r), 5000, 5000 + LEASE_STEP_MS_MAX + 4 * ETCD_UPKEEP_MS);
    pass_time(&r, 0);
    assert_int_equal(count_entries(&r, TREE_FIRST), 1);
    assert_int_equal(lease_notes_count(&r.notes), 0);
    rig_end(&r);
}

/* Leaders change, some runs have no notes, nodes are cold, and the writes of some runs are dropped.
 */
static void test_no_lease_ends_early_or_outlives_its_padding(void **state)
{
    struct rig r;
    uint64_t from_ms[LEASES + 1] = {0}, to_ms[LEASES + 1] = {0}; /* when each lease may end */
    unsigned grants = 0;
    rig_begin(&r, TREE_SIZES_TINY, 1);
    r.cold_percent = 20;
    for (int step = 0; step < 20000; step++) {
        int64_t id = 1 + (int64_t)prng_below(&r.random, LEASES), ttl_s = 0;
        uint64_t dice = prng_below(&r.random, 100);
        r.drops_writes = prng_below(&r.random, 10) == 0;
        if (dice < 20) {
            ttl_s = keep_alive(&r, id);
        } else if (dice < 30 && grant(&r, id, 2 + step % 4) == ETCD_OK) {
            ttl_s = 2 + step % 4;
            grants++;
        } else if (dice >= 97) {
            buffer_free(&r.notes.sorted);
        } else if (dice >= 94) {
            r.without_notes = step % 3 == 0;
        }
        if (ttl_s > 0)
            to_ms[id] =
                r.now_ms + (uint64_t)ttl_s * 1000 * (1 + LEASE_PAD_TTLS) + LEASE_STEP_MS_MAX;
        if (ttl_s > 0 && !r.drops_writes)
            from_ms[id] = r.now_ms + (uint64_t)ttl_s * 1000;
        r.now_ms += ETCD_UPKEEP_MS;
        upkeep(&r, 0);
        r.drops_writes = false;
        pass_time(&r, 0);
        for (id = 1; id <= LEASES; id++)
            assert_true(time_to_live(&r, id) < 0 ? r.now_ms >= from_ms[id] : r.now_ms <= to_ms[id]);
    }
    assert_true(grants > 500);
    rig_end(&r);
}

static void test_a_large_lease_ends_in_steps(void **state)
{
    ETCD_REPLY_AUTO struct etcd_reply reply = {0};
    const Etcd__Lease *lease = MESSAGE(Etcd__Lease, lease, .id = 7);
    struct rig r;
    rig_begin(&r, TREE_SIZES_DEFAULT, 1);
    grant(&r, 7, 100);
    for (int i = 0; i < 2 * LEASE_STEP_KEYS + 1; i++) {
        char key[16];
        snprintf(key, sizeof(key), "%d", i);
        put(&r, key, 7);
    }
    int64_t revision = r.head.revision;
    assert_int_equal(send(&r, ETCD_CALL_REVOKE, lease, &reply), ETCD_OK);
    assert_true(reply.cursor.len > 0);
    assert_int_equal(count_keys(&r), LEASE_STEP_KEYS + 1);
    assert_int_equal(keep_alive(&r, 7), 0);
    assert_int_equal(put(&r, "a", 7), ETCD_ERROR_LEASE_NOT_FOUND);
    pass_time(&r, 0); /* upkeep finishes the revocation if the client does not */
    assert_int_equal(count_keys(&r), 0);
    assert_int_equal(r.head.revision, revision + 3);
    assert_int_equal(grant(&r, 7, 100), ETCD_OK);
    assert_int_equal(send(&r, ETCD_CALL_REVOKE, lease, &reply), ETCD_OK);
    assert_int_equal(reply.cursor.len, 0);
    assert_int_equal(keep_alive(&r, 7), 100); /* the resumed revocation spared the new lease */
    rig_end(&r);
}

static void test_steps_stay_within_the_bytes_of_a_command(void **state)
{
    struct rig r;
    rig_begin(&r, TREE_SIZES_DEFAULT, 1);
    grant(&r, 7, 2);
    for (int i = 0; i < 2000; i++) { /* each key of the lease has a leaf of its own */
        char key[128];
        snprintf(key, sizeof(key), "%0100d", i);
        put(&r, key, i % 20 == 0 ? 7 : 0);
    }
    r.step_bytes = 20000;
    r.written_max = 0;
    for (int i = 0; i < 15; i++)
        pass_time(&r, ETCD_UPKEEP_MS);
    assert_int_equal(count_keys(&r), 1900);
    put(&r, "last", 0);
    compact(&r, r.head.revision);
    pass_time(&r, ETCD_GRACE_MS);
    assert_int_equal(count_entries(&r, TREE_FIRST), 1901);
    assert_int_equal(count_entries(&r, TREE_SECOND), 1901);
    assert_in_range(r.written_max, r.step_bytes, 2 * r.step_bytes);
    rig_end(&r);
}

/* --- bad input --- */

static enum etcd_error send_txn(struct rig *r, const struct buffer *txn)
{
    ETCD_REPLY_AUTO struct etcd_reply reply = {0};
    return command(r, ETCD_CALL_TXN, buffer_slice(txn), &reply);
}

static void nest(struct buffer *txn, int depth)
{
    if (depth == 1)
        return;
    size_t op = proto_begin(txn, 2), inner = proto_begin(txn, 4);
    nest(txn, depth - 1);
    proto_end(txn, inner);
    proto_end(txn, op);
}

static void test_requests_beyond_the_limits_are_refused(void **state)
{
    BUFFER_AUTO struct buffer txn = {0};
    MEM_AUTO char *key = mem_zalloc(ETCD_REQUEST_BYTES_MAX + 1);
    struct rig r;
    rig_begin(&r, TREE_SIZES_DEFAULT, 1);
    nest(&txn, ETCD_TXN_DEPTH_MAX);
    assert_int_equal(send_txn(&r, &txn), ETCD_OK);
    buffer_clear(&txn);
    nest(&txn, 1000);
    assert_int_equal(send_txn(&r, &txn), ETCD_ERROR_TOO_DEEP);
    txn.len--;
    assert_int_equal(send_txn(&r, &txn), ETCD_ERROR_MALFORMED);
    for (buffer_clear(&txn); txn.len < ETCD_REQUEST_BYTES_MAX;)
        proto_put_bytes(&txn, 1, slice_str(""));
    assert_int_equal(send_txn(&r, &txn), ETCD_ERROR_TOO_LARGE); /* too large once decoded */
    txn.len = 2 * (ETCD_TXN_OPS_MAX + 1);
    assert_int_equal(send_txn(&r, &txn), ETCD_ERROR_TOO_MANY_OPS);
    memset(key, 'k', ETCD_KEY_BYTES_MAX);
    assert_int_equal(put(&r, key, 0), ETCD_OK);
    key[ETCD_KEY_BYTES_MAX] = 'k';
    assert_int_equal(put(&r, key, 0), ETCD_ERROR_KEY_TOO_LONG);
    memset(key, 'k', ETCD_REQUEST_BYTES_MAX);
    assert_int_equal(put(&r, key, 0), ETCD_ERROR_TOO_LARGE);
    assert_int_equal(r.head.revision, 2);
    rig_end(&r);
}

static void damage(struct rig *r, struct buffer *bytes)
{
    if (bytes->len > 0)
        bytes->data[prng_below(&r->random, bytes->len)] ^=
            (uint8_t)(1u << prng_below(&r->random, 8));
}

/* Damaged rows can occur, since RESTOREROWS accepts any tree nodes that parse. */
static void test_damaged_rows_and_requests_cause_errors_only(void **state)
{
    unsigned noticed = 0;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct rig r;
        rig_begin(&r, TREE_SIZES_TINY, seed);
        struct etcd_model_dice dice = {.random = &r.random, .lease_min = 1, .lease_max = 2};
        r.page_entries = 6;
        for (int step = 0; step < 150; step++) {
            BUFFER_AUTO struct buffer request = {0};
            ETCD_REPLY_AUTO struct etcd_reply reply = {0};
            struct fake_row *row;
            struct slice name;
            if (step < 2)
                grant(&r, 1 + step, 2 + 20 * step);
            if (step == 60)
                compact(&r, r.head.revision);
            for (size_t at = 0; step > 60 && (row = fake_next(&r.fake, &at, &name)) != NULL;)
                if (prng_below(&r.random, 300) == 0)
                    damage(&r, &row->value);
            dice.revision = r.head.revision;
            enum etcd_call call = etcd_model_draw(&dice, &request);
            if (step % 4 == 3)
                damage(&r, &request);
            command(&r, call, buffer_slice(&request), &reply);
            damage(&r, &reply.cursor);
            command(&r, call, buffer_slice(&request), &reply);
            noticed += r.status == ST_CORRUPT;
            read_events(&r, all_keys, &(struct etcd_position){r.head.revision / 2 + 1, 0},
                        &request);
            r.now_ms += ETCD_GRACE_MS / 40;
            upkeep(&r, 0);
        }
        rig_end(&r);
    }
    assert_true(noticed > 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_calls_agree_with_the_model),
        cmocka_unit_test(test_compaction_frees_all_but_the_live_keys),
        cmocka_unit_test(test_frequent_compactions_do_not_put_off_the_work),
        cmocka_unit_test(test_a_page_fails_once_its_versions_may_be_gone),
        cmocka_unit_test(test_history_is_compacted_by_age),
        cmocka_unit_test(test_compaction_by_age_reads_few_events),
        cmocka_unit_test(test_a_lease_ends_soon_after_its_last_renewal),
        cmocka_unit_test(test_jumps_of_the_clock_end_no_lease_early_or_late),
        cmocka_unit_test(test_few_renewals_write),
        cmocka_unit_test(test_upkeep_keeps_the_note_of_an_uncommitted_renewal),
        cmocka_unit_test(test_a_new_leader_ends_all_leases_after_one_ttl),
        cmocka_unit_test(test_no_lease_ends_early_or_outlives_its_padding),
        cmocka_unit_test(test_a_large_lease_ends_in_steps),
        cmocka_unit_test(test_steps_stay_within_the_bytes_of_a_command),
        cmocka_unit_test(test_requests_beyond_the_limits_are_refused),
        cmocka_unit_test(test_damaged_rows_and_requests_cause_errors_only),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
