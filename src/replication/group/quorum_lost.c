/* Limits the size of a partition's conflict ledger (replica/replica_lost.c). There is no switch per
 * keyspace: the limit bounds the cost, and conflict-keep 0 turns the ledger off for all. */
#include "base/status.h"
#include "group/quorum_private.h"

#define COUNT_ROWS     4096
#define COUNT_BYTES    (UINT64_C(4) << 20) /* bytes per scan */
#define COUNT_AGAIN_US 60000000

static void on_counted(struct engine_scan *scan, int st);

static void count(struct quorum *q)
{
    struct quorum_ledger *l = &q->ledger;
    l->scan = (struct engine_scan){.keyspace = ROW_KEYSPACE_LOST,
                                   .partition = (int)q->place,
                                   .start = buffer_slice(&l->start),
                                   .has_start = l->start.len > 0,
                                   .start_exclusive = true,
                                   .upkeep = true,
                                   .limit_rows = COUNT_ROWS,
                                   .limit_bytes = COUNT_BYTES,
                                   .now_ms = groups_now_ms(q->of),
                                   .done = on_counted};
    engine_scan(quorum_shard(q)->engine, &l->scan);
}

static void on_counted(struct engine_scan *scan, int st)
{
    struct quorum *q = container_of(scan, struct quorum, ledger.scan);
    struct quorum_ledger *l = &q->ledger;
    for (uint64_t i = 0; st == 0 && i < scan->row_count; i++)
        l->counted += scan->rows[i].key.len + scan->rows[i].value.len;
    buffer_clear(&l->start);
    if (st == 0 && scan->more)
        buffer_append_slice(&l->start, scan->rows[scan->row_count - 1].key);
    engine_scan_free(scan);
    if (l->start.len > 0) {
        count(q);
        return;
    }
    l->counts = false;
    if (st == 0)
        l->bytes = l->counted;
}

/* Measures the ledger: at the first conflict since the start, and when the last count may be
 * stale. */
static void count_again(struct quorum *q)
{
    struct quorum_ledger *l = &q->ledger;
    uint64_t now_us = quorum_shard(q)->now_us;
    if (l->counts || (l->known && now_us < l->counted_us + COUNT_AGAIN_US))
        return;
    l->counts = l->known = true;
    l->counted_us = now_us;
    l->counted = 0;
    count(q);
}

void quorum_lost_put(struct quorum *q, const struct key *key, const struct record *record)
{
    q->ledger.bytes += key->bytes.len + record->value.len;
}

uint64_t quorum_lost_keep_ms(void *ctx, uint32_t keyspace, uint64_t bytes)
{
    struct quorum *q = ctx;
    const struct shard *s = quorum_shard(q);
    const struct groups_cluster *of = q->of->options.of;
    struct shard_metrics *m = &s->node->metrics[s->id];
    uint64_t keep_ms = 0, bytes_max = 0;
    if (of != NULL && of->conflicts != NULL)
        of->conflicts(s, &keep_ms, &bytes_max);
    if (keep_ms == 0)
        return 0;
    if (!q->ledger.known || q->ledger.bytes + bytes > bytes_max)
        count_again(q);
    bool fits = q->ledger.bytes + bytes <= bytes_max;
    metrics_add(fits ? &m->quorum_conflicts_listed : &m->quorum_conflicts_dropped, 1);
    return fits ? keep_ms : 0;
}

void quorum_lost_stop(struct quorum *q)
{
    if (q->ledger.counts)
        engine_scan_free(&q->ledger.scan);
    buffer_free(&q->ledger.start);
    q->ledger = (struct quorum_ledger){0};
}
