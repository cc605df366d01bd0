/* The records that end a member's load report: refused requests and flush events. Also a shard's
 * reports of recoveries and of sizes, the stored map of keyspaces, and logged splices. */
#include "base/check.h"
#include "base/mem.h"
#include "base/splice.h"
#include "node/flush_events.h"
#include "node/log_splice.h"
#include "node/node_private.h"
#include "node/recovery_notes.h"
#include "node/refused.h"
#include "node/sizes.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_keyspaces(struct slice bytes)
{
    struct node *node;
    struct node_keyspaces stored;
    CHECK(node_create(&(struct node_options){.shards = 1, .partitions = 2}, &node) == 0);
    if (node_keyspaces_decode(node, bytes, &stored) == 0)
        for (unsigned db = 0; db < NODE_SPACES; db++)
            CHECK(size_limit_valid(stored.limit[db]));
    node->keyspaces.limit[0] = (struct size_limit){1000, SIZE_VOLATILE_LRU};
    for (uint64_t now_us = 0; now_us < SIZES_FRESH_US; now_us += SIZES_FRESH_US / 2) {
        sizes_hear(node, bytes, false, now_us);
        uint64_t due_bytes = sizes_round(node, 0, now_us).bytes;
        CHECK(due_bytes <= sizes_of(node, 0).bytes);
    }
    node_free(node);
}

/* A replay, also one in place, leaves what splice_apply() makes of the base, or an empty row. */
static void check_splice(struct engine *e, const struct record_op *op)
{
    BUFFER_AUTO struct buffer expected = {0};
    struct splice splice;
    struct record row;
    int st = splice_decode(op->record.value, &splice);
    bool fits = st == 0 && engine_peek(e, &op->key, &row) == 0 && row.value.len > 0 &&
                splice.base_id == splice_base_id(row.actor, row.counter, row.stamp) &&
                splice_apply(&expected, row.value, &splice) == 0;
    CHECK(log_splice_replay(e, op, 0, false) == st);
    if (st == 0 && engine_peek(e, &op->key, &row) == 0)
        CHECK(slice_equal(row.value, buffer_slice(&expected)) && (fits || record_typed(&row)));
}

static void check_replay(struct slice payload)
{
    const struct engine_options in_memory = {.shards = 1, .partitions = 1, .table_bytes = 16 << 20};
    struct engine *e = NULL;
    for (struct record_op op; record_op_decode_logged(&payload, &op) == 0;) {
        CHECK(e != NULL || engine_create(&in_memory, &e) == 0);
        op.key = key_make(op.key.bytes, op.key.keyspace, 1, 0);
        if (op.record.flags & RECORD_SPLICE)
            check_splice(e, &op);
        else
            engine_put(e, &op.key, &op.record);
    }
    engine_free(e);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    MEM_AUTO struct refused *refused = refused_create();
    MEM_AUTO struct flush_events *events = flush_events_create();
    struct flush_event list[FLUSH_EVENTS_MAX];
    refused_decode(refused, 1, 0, slice_make(data, size));
    flush_events_decode(events, 0, slice_make(data, size));
    for (unsigned i = 0, count = flush_events_list(events, list); i < count; i++) {
        CHECK(list[i].at_ms <= (i == 0 ? FLUSH_EVENTS_SENT_MS : list[i - 1].at_ms));
        CHECK(memchr(list[i].text, 0, sizeof(list[i].text)) != NULL);
    }
    struct recovery_notes *notes = recovery_notes_create();
    recovery_notes_decode(notes, 1, 0, slice_make(data, size));
    RECOVERY_LIST_AUTO struct recovery_list sum = recovery_notes_list(notes, 0);
    for (unsigned i = 0; i < sum.count; i++)
        CHECK(sum.notes[i].kind < RECOVERY_KINDS);
    recovery_notes_free(notes);
    check_keyspaces(slice_make(data, size));
    check_replay(slice_make(data, size));
    return 0;
}
