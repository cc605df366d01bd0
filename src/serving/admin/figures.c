#include "admin/figures.h"

#include <stdio.h>

#include "command/admin.h"
#include "command/front_state.h"

static void add_engine(struct engine_stats *sum, const struct engine_stats *s)
{
    sum->records += s->records;
    sum->table_bytes += s->table_bytes;
    sum->frozen_bytes += s->frozen_bytes;
    sum->cache_bytes += s->cache_bytes;
    sum->index_bytes += s->index_bytes;
    sum->ordered_bytes += s->ordered_bytes;
    sum->limited_bytes += s->limited_bytes;
    sum->hits += s->hits;
    sum->misses += s->misses;
    sum->tier_reads_inline += s->tier_reads_inline;
    sum->tier_reads_background += s->tier_reads_background;
    sum->evictions += s->evictions;
    sum->fills_cancelled += s->fills_cancelled;
    sum->flushes += s->flushes;
    sum->flushed_records += s->flushed_records;
    sum->flushed_bytes += s->flushed_bytes;
    sum->flush_us_total += s->flush_us_total;
    sum->expired += s->expired;
    sum->warmed_records += s->warmed_records;
    sum->warming |= s->warming;
}

static void add_keys(const struct node *node, struct engine *e, struct figures *f)
{
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        uint64_t keys, expiring;
        uint32_t id = node_keyspace(node, db);
        if (id == NODE_SPACE_NONE)
            continue;
        if (engine_count_known(e, id, &keys, &expiring) < 0) {
            f->db[db].exact = false;
            engine_count_estimate(e, id, &keys, &expiring);
            engine_count_soon(e, id);
        }
        f->db[db].keys += keys;
        f->db[db].expiring += expiring;
        f->db[db].expiries_ms += engine_expiries_ms(e, id);
    }
}

void figures_begin(struct figures *ret_figures)
{
    *ret_figures = (struct figures){.flushed_lsn = UINT64_MAX};
    for (unsigned db = 0; db < NODE_SPACES; db++)
        ret_figures->db[db].exact = true;
}

void figures_add(const struct front *front, struct figures *f)
{
    struct engine *e = front->shard->engine;
    struct engine_stats stats;
    if (node_loading(front->node)) { /* another thread replays into it meanwhile */
        f->flushed_lsn = 0;
        return;
    }
    engine_stats(e, &stats);
    add_engine(&f->engine, &stats);
    add_keys(front->node, e, f);
    if (engine_pressure(e) > f->pressure)
        f->pressure = engine_pressure(e);
    if (engine_flush_error(e) < 0)
        f->flush_error = engine_flush_error(e);
    if (engine_flushed_lsn(e) < f->flushed_lsn)
        f->flushed_lsn = engine_flushed_lsn(e);
}

void figures_add_took(const struct front *front, struct histogram took_ns[FIGURES_CLASSES])
{
    for (unsigned id = 0; id < command_table_len; id++) {
        const struct command *cmd = &command_table[id];
        if (front->stats[id].spread_ns != NULL)
            histogram_sparse_merge(&took_ns[command_may_commit(cmd)     ? FIGURES_WRITES
                                            : cmd->flags & CMD_READONLY ? FIGURES_READS
                                                                        : FIGURES_OTHERS],
                                   front->stats[id].spread_ns);
    }
}

void figures_end(const struct node *node, uint64_t now_ms, struct figures *f)
{
    node_metrics(node, &f->metrics);
    if (node->hooks.process != NULL)
        node->hooks.process(node->hooks.ctx, &f->process);
    f->records_bytes = f->engine.table_bytes + f->engine.frozen_bytes + f->engine.cache_bytes;
    f->used_bytes = f->process.used_bytes;
    if (f->used_bytes == 0)
        f->used_bytes = f->records_bytes + f->engine.index_bytes + f->engine.ordered_bytes;
    if (f->records_bytes > f->used_bytes)
        f->records_bytes = f->used_bytes; /* room that was set aside for them and not yet written */
    if (now_ms > node->start_wall_ms)
        f->uptime_s = (now_ms - node->start_wall_ms) / 1000;
}

void figures_gather(struct call *c, struct figures *ret_figures)
{
    figures_begin(ret_figures);
    for (unsigned i = 0; i < c->node->shards; i++)
        if (call_front(c, i) != NULL)
            figures_add(call_front(c, i), ret_figures);
    figures_end(c->node, front_wall_ms(c->front), ret_figures);
}

uint64_t figures_ttl_ms(const struct figures *f, unsigned db, uint64_t now_ms)
{
    if (f->db[db].expiring == 0)
        return 0;
    double left_ms = f->db[db].expiries_ms / (double)f->db[db].expiring - (double)now_ms;
    return left_ms > 0 ? (uint64_t)left_ms : 0;
}

double figures_hit_rate(const struct figures *f)
{
    uint64_t reads = f->engine.hits + f->engine.misses;
    return reads == 0 ? 0.0 : (double)f->engine.hits / (double)reads;
}

const char *figures_size(uint64_t bytes, char to[FIGURES_SIZE_BYTES])
{
    static const char units[] = "KMGTP";
    if (bytes < 1024) {
        snprintf(to, FIGURES_SIZE_BYTES, "%lluB", (unsigned long long)bytes);
        return to;
    }
    double value = (double)bytes / 1024;
    unsigned unit = 0;
    for (; value >= 1024 && unit + 2 < sizeof(units); unit++)
        value /= 1024;
    snprintf(to, FIGURES_SIZE_BYTES, "%.2f%c", value, units[unit]);
    return to;
}
