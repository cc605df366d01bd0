/* What `torc bench` measured, as a table and as JSON. Pure. */
#pragma once

#include "base/buffer.h"
#include "client/bench_options.h"
#include "load/load.h"

struct bench_latency {
    uint64_t requests, p50_ns, p99_ns, p99_9_ns, max_ns;
};

/* One second of the run. */
struct bench_second {
    uint64_t errors;
    struct bench_latency all, operations[MIX_COUNT];
};

struct bench_result {
    const struct mix *mix;
    const struct bench_options *options;
    const char *server;
    unsigned servers; /* servers that own slots */
    struct load_tally tally;
    const char *failure; /* the error that ended the run; NULL: none */
    double seconds;      /* the run's duration; 0: it never started */
    double busy;         /* CPU share of the busiest load thread, 0 to 1 */
    const struct bench_second *each;
    unsigned each_count;
};

/* A latency of 0 means that nothing was measured. */
struct bench_latency bench_latency(const struct histogram *latency_ns);
uint64_t bench_unanswered(const struct load_tally *tally);
/* Appends the line for one second of the run. errors: the total so far. */
void bench_append_second(struct buffer *out, const struct bench_second *second, unsigned number,
                         uint64_t errors);
void bench_append_table(struct buffer *out, const struct bench_result *result);
void bench_append_json(struct buffer *out, const struct bench_result *result);
