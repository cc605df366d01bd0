#include "route/lane/lane_patches.h"

#include "base/number.h"
#include "base/planted.h"
#include "command/front_state.h"
#include "machine/machine_writes.h"
#include "route/lane/lane_batch.h"

#define RUN_BYTES 48 /* the overhead of a SETRANGE or a splice, beyond the key and the bytes */

static uint64_t span_bytes(const struct overlay_patch *patch)
{
    return RUN_BYTES + patch->end - patch->begin;
}

static uint64_t runs_bytes(const struct overlay_patch *patch, const struct key *key)
{
    return patch->pieces * (RUN_BYTES + key->bytes.len + OVERLAY_PIECE_BYTES);
}

struct lane_patches lane_patches_measure(const struct lane_batch *b, bool numbered)
{
    struct lane_patches all = {0};
    struct record record;
    struct key key;
    bool needs_rows = numbered || b->requests.len > 0;
    if (likely(!overlay_has_patched(b->writes)))
        return all;
    for (size_t at = 0; overlay_next(b->writes, &at, &key, &record);) {
        needs_rows |= record_typed(&record) || key.keyspace != b->incarnation;
        if (!record_is_header(&record))
            continue;
        const struct overlay_patch patch = overlay_patch_of(b->writes, &key);
        uint64_t span = span_bytes(&patch), runs = runs_bytes(&patch, &key);
        all.whole_bytes += record.value.len;
        all.logged_bytes += span;
        all.copied_bytes += record.value.len - engine_active_bytes(b->front->shard->engine, &key);
        all.wasted_bytes += span > runs ? span - runs : 0;
    }
    all.as_commands = !needs_rows && all.whole_bytes > 0;
    if (all.as_commands) {
        all.logged_bytes -= all.wasted_bytes;
        all.wasted_bytes = 0;
    }
    return all;
}

/* The patch as one run, whose bytes are in `memory`. */
static struct edit_run span_of(const struct lane_batch *b, const struct key *key,
                               struct buffer *memory, struct record *ret_base)
{
    const struct overlay_patch patch = overlay_patch_of(b->writes, key);
    size_t len = patch.end - patch.begin;
    uint8_t *to = buffer_reserve(memory, len);
    CHECK(engine_peek(b->front->shard->engine, key, ret_base) == 0); /* it was read in this turn */
    overlay_patch_read(b->writes, key, ret_base->value, patch.begin, len, to);
    return (struct edit_run){patch.begin, slice_make(to, len)};
}

uint32_t lane_patch_write_commands(const struct lane_batch *b, const struct key *key,
                                   struct buffer *out)
{
    BUFFER_AUTO struct buffer memory = {0};
    const struct overlay_patch patch = overlay_patch_of(b->writes, key);
    struct record base;
    struct edit_run span;
    struct edit edit = {&span, 1};
    if (span_bytes(&patch) <= runs_bytes(&patch, key))
        span = span_of(b, key, &memory, &base);
    else
        edit = overlay_patch_edit(b->writes, key, &memory);
    if (PLANTED(edits_second_run_unsent))
        edit.count = 1;
    for (size_t i = edit.count; i-- > 0;) { /* from the end, so the string grows only once */
        char offset[NUMBER_TEXT_MAX];
        size_t digits = number_format_i64(offset, (int64_t)edit.runs[i].offset);
        const struct slice argv[] = {slice_str("SETRANGE"), key->bytes, slice_make(offset, digits),
                                     edit.runs[i].bytes};
        machine_write_command(out, b->db, argv, ARRAY_SIZE(argv));
    }
    return (uint32_t)edit.count;
}

void lane_patch_write_row(const struct lane_batch *b, const struct key *key, struct buffer *out)
{
    BUFFER_AUTO struct buffer memory = {0};
    struct record base;
    const struct edit_run span = span_of(b, key, &memory, &base);
    machine_write_edited_row(out, key->bytes, &base, &span);
}
