/* The node's figures, summed over its shards: what INFO, STATUS and MEMORY show. */
#pragma once

#include "base/histogram.h"
#include "call/call.h"
#include "node/metrics.h"
#include "store/engine.h"

enum figures_class { FIGURES_READS, FIGURES_WRITES, FIGURES_OTHERS, FIGURES_CLASSES };

struct figures {
    struct shard_metrics metrics;
    struct engine_stats engine;
    struct node_process process;
    unsigned pressure; /* of the shard that presses most, per mille */
    int flush_error;   /* of some shard, or 0 */
    uint64_t flushed_lsn;
    uint64_t used_bytes;    /* by the process; without that figure, by the engine */
    uint64_t records_bytes; /* a part of it */
    uint64_t uptime_s;
    struct {
        uint64_t keys, expiring;
        double expiries_ms; /* the sum of the times when they do */
        bool exact;
    } db[NODE_SPACES];
};

/* With all shards held, or the own one only while loading. */
void figures_gather(struct call *c, struct figures *ret_figures);
/* The same in steps, which holds none: begin, add each shard on its thread, end on any. */
void figures_begin(struct figures *ret_figures);
void figures_add(const struct front *front, struct figures *f);
/* What the shard's commands took, by class, in nanoseconds. */
void figures_add_took(const struct front *front, struct histogram took_ns[FIGURES_CLASSES]);
void figures_end(const struct node *node, uint64_t now_ms, struct figures *f);

/* How long the keys of the database that expire have to live, on average. */
uint64_t figures_ttl_ms(const struct figures *f, unsigned db, uint64_t now_ms);

/* Of the reads that went to table and cache, those that were found there; 0 to 1. */
double figures_hit_rate(const struct figures *f);

/* "1.50M", as Redis writes sizes for people. */
#define FIGURES_SIZE_BYTES 32
const char *figures_size(uint64_t bytes, char to[FIGURES_SIZE_BYTES]);
