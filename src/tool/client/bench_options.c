#include "client/bench_options.h"

#include <inttypes.h>
#include <string.h>

#include "base/check.h"
#include "base/number.h"

#define FOR_MS_MAX UINT64_C(604800000) /* a week */

const struct bench_options bench_defaults = {
    .clients = 50,
    .pipeline = 1,
    .for_ms = 10000,
    .keys = 1000000,
    .value_bytes = 100,
};

int bench_option(struct bench_options *o, const char *name, const char *value,
                 struct failure *failure)
{
    const struct {
        const char *name;
        uint64_t *to, min, max;
        bool is_size; /* may have a unit */
    } numbers[] = {
        {"clients", &o->clients, 1, 10000, false},
        {"pipeline", &o->pipeline, 1, 10000, false},
        {"threads", &o->threads, 1, 64, false},
        {"rate", &o->rate, 1, 1000000000, false},
        {"keys", &o->keys, 1, LOAD_KEYS_MAX / 10, false},
        {"value-bytes", &o->value_bytes, 1, LOAD_VALUE_BYTES_MAX, true},
    };
    for (unsigned i = 0; i < ARRAY_SIZE(numbers); i++) {
        uint64_t number;
        if (strcmp(name, numbers[i].name) != 0)
            continue;
        if ((numbers[i].is_size ? number_parse_bytes : number_parse_u64)(slice_str(value),
                                                                         &number) < 0 ||
            number < numbers[i].min || number > numbers[i].max)
            return failure_set(failure, ST_INVALID,
                               "--%s must be %" PRIu64 " to %" PRIu64 ", not \"%s\".", name,
                               numbers[i].min, numbers[i].max, value);
        *numbers[i].to = number;
        return 0;
    }
    if (strcmp(name, "for") == 0) {
        uint64_t ms;
        if (number_parse_duration(slice_str(value), 1000, &ms) < 0 || ms == 0 || ms > FOR_MS_MAX)
            return failure_set(failure, ST_INVALID, "--for must be like 10s or 5m, not \"%s\".",
                               value);
        o->for_ms = ms;
        return 0;
    }
    CHECK(strcmp(name, "spread") == 0);
    o->spread_given = spread_find(slice_str(value), &o->spread);
    return o->spread_given
               ? 0
               : failure_set(failure, ST_INVALID,
                             "--spread must be uniform, zipf or latest, not \"%s\".", value);
}
