/* Finds out which benchmark keys already exist on the servers. */
#pragma once

#include "client/client.h"
#include "load/load.h"

enum bench_keys { BENCH_KEYS_LACK, BENCH_KEYS_DIFFER, BENCH_KEYS_THERE };

/* Checks that keys 0 to count - 1 exist with values of value_bytes. Samples only the first key, the
 * last one, and a few others. */
int bench_keys_look(const struct client *client, const struct load_field *field, uint64_t count,
                    uint64_t value_bytes, struct failure *failure, enum bench_keys *ret_keys);
/* The first key from `number` on that an earlier load has not inserted. */
int bench_keys_next(const struct client *client, const struct load_field *field, uint64_t number,
                    struct failure *failure, uint64_t *ret_number);
