/* Options of `torc bench`. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "client/failure.h"
#include "load/load.h"

struct bench_options {
    uint64_t clients, pipeline, threads; /* threads 0: chosen automatically */
    uint64_t rate;                       /* requests per second; 0: unlimited */
    uint64_t for_ms, keys, value_bytes;
    bool spread_given;
    enum spread_kind spread;
};

extern const struct bench_options bench_defaults;

/* Sets one option. `name` has no leading "--". */
int bench_option(struct bench_options *options, const char *name, const char *value,
                 struct failure *failure);
