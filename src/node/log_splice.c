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
    if (scratch->cap > SCRATCH_BYTES_MAX)
        buffer_free(scratch);
    buffer_clear(scratch);
    splice_encode(scratch, &splice);
    record->value = buffer_slice(scratch);
    record->flags |= RECORD_SPLICE;
    metrics_add(&s->node->metrics[s->id].log_splices, 1);
}

int log_splice_replay(struct engine *e, const struct record_op *op, bool accepts_loss)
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
    bool fits = st == 0 && id_of(&base) == splice.base_id && base.value.len > 0 &&
                splice_apply(&value, base.value, &splice) == 0;
    if (value.len > VALUE_BYTES_MAX)
        return ST_CORRUPT;
    record.flags &= (uint8_t)~RECORD_SPLICE;
    record.flags |= fits ? 0 : RECORD_TYPED;
    record.value = buffer_slice(&value);
    engine_put(e, &op->key, &record);
    return 0;
}
