#include "node/log_splice.h"

#include "base/logger.h"
#include "base/planted.h"
#include "base/splice.h"
#include "base/status.h"
#include "node/node.h"

#define SCRATCH_BYTES_MAX (1u << 20) /* a bigger buffer is not kept */

static uint64_t id_of(const struct record *base)
{
    return splice_base_id(base->actor, base->counter, base->stamp);
}

static bool is_string(const struct key *key, const struct record *record)
{
    return key->keyspace < ROW_KEYSPACE_NODES && (record->flags & ~RECORD_EXPIRES) == 0;
}

static void record_set_splice(struct shard *s, struct record *record, const struct splice *splice,
                              struct buffer *scratch)
{
    if (scratch->cap > SCRATCH_BYTES_MAX)
        buffer_free(scratch);
    buffer_clear(scratch);
    splice_encode(scratch, splice);
    record->value = buffer_slice(scratch);
    record->flags |= RECORD_SPLICE;
    metrics_add(&s->node->metrics[s->id].log_splices, 1);
}

void log_splice_make(struct shard *s, struct engine *e, struct record_op *op,
                     struct buffer *scratch)
{
    struct record *record = &op->record, base;
    struct splice splice;
    bool is_node = row_keyspace_is_nodes(op->key.keyspace) && node_has_trees(s->node);
    if ((!is_node && !record_typed(record)) || engine_peek_base(e, &op->key, &base) != 0)
        return;
    /* Require the same expiry: if a replay finds the base expired, the new row has expired, too. */
    bool alike = base.flags == record->flags && record_expiry(&base) == record_expiry(record);
    if ((!alike && !PLANTED(splice_over_new_expiry)) || base.value.len == 0 ||
        !splice_compute(id_of(&base), base.value, record->value, &splice))
        return;
    record_set_splice(s, record, &splice, scratch);
}

uint64_t log_splice_edit_bytes(struct engine *e, const struct key *key, const struct edit *edit,
                               struct record *ret_base)
{
    struct record base;
    if (key->keyspace >= ROW_KEYSPACE_NODES || engine_peek_base(e, key, &base) != 0 ||
        !is_string(key, &base))
        return 0;
    uint64_t len = edit_length(edit, base.value.len), bytes = len - base.value.len;
    for (size_t i = 0; i < edit->count; i++)
        bytes += SHARD_WRITE_BYTES + key->bytes.len + edit->runs[i].bytes.len;
    if (bytes > len / 2)
        return 0;
    *ret_base = base;
    return bytes;
}

void log_splice_make_run(struct shard *s, const struct record *base, const struct edit_run *run,
                         struct record_op *op, struct buffer *scratch)
{
    uint64_t begin = run->offset < base->value.len ? run->offset : base->value.len;
    const struct edit_run with_gap = {
        begin, slice_make(op->record.value.data + begin, edit_run_end(run) - begin)};
    const struct splice splice = splice_of_run(id_of(base), base->value.len, &with_gap);
    record_set_splice(s, &op->record, &splice, scratch);
}

static int replay_run(struct engine *e, const struct key *key, struct record record,
                      struct slice base, const struct splice *splice)
{
    const struct edit_run run = {splice->offset, splice->added};
    if (edit_run_end(&run) > VALUE_BYTES_MAX)
        return ST_CORRUPT;
    record.value = base;
    engine_edit(e, key, &record, &(struct edit){&run, 1});
    return 0;
}

int log_splice_replay(struct engine *e, const struct record_op *op, uint64_t now_ms,
                      bool accepts_loss)
{
    BUFFER_AUTO struct buffer value = {0};
    struct record record = op->record, base;
    struct splice splice;
    int st = splice_decode(record.value, &splice);
    if (st != 0)
        return st;
    st = engine_load(e, &op->key, &base);
    if (PLANTED(splice_base_not_loaded) && engine_peek(e, &op->key, &base) != 0)
        st = ST_NOTFOUND;
    if (st == ST_CORRUPT)
        log_event(
            LOG_ERROR, "replay_base_damaged",
            "partition=%u text=a logged write changes a collection in a damaged file of rocks/: %s",
            op->key.partition,
            accepts_loss ? "that part of the collection is lost"
                         : "restore the file, or start once with accept-corrupt-log to lose that "
                           "part of the collection");
    if (st != 0 && st != ST_NOTFOUND && !(st == ST_CORRUPT && accepts_loss))
        return st;
    record.flags &= (uint8_t)~RECORD_SPLICE;
    bool based = st == 0 && id_of(&base) == splice.base_id && base.value.len > 0;
    if (based && is_string(&op->key, &record) && is_string(&op->key, &base) &&
        splice_is_run(&splice, base.value.len))
        return replay_run(e, &op->key, record, base.value, &splice);
    bool fits = based && splice_apply(&value, base.value, &splice) == 0;
    if (value.len > VALUE_BYTES_MAX)
        return ST_CORRUPT;
    bool lost_before = st == 0 && record_typed(&base) && base.value.len == 0;
    if (!fits && !lost_before && is_string(&op->key, &record) && record_live(&record, now_ms))
        log_event(LOG_ERROR, "replay_string_lost",
                  "partition=%u text=a logged write edits a string whose earlier value is missing: "
                  "the key answers WRONGTYPE until it is set or deleted",
                  op->key.partition);
    record.flags |= fits ? 0 : RECORD_TYPED;
    record.value = buffer_slice(&value);
    engine_put(e, &op->key, &record);
    return 0;
}
