/* The keys of a load that are on the servers already. */
#pragma once

#include "client/client.h"
#include "load/load.h"

enum bench_keys { BENCH_KEYS_LACK, BENCH_KEYS_DIFFER, BENCH_KEYS_THERE };

/* Whether keys 0 to count - 1 are there, with values of so many bytes: by the last one, the first
 * one and some others. */
int bench_keys_look(const struct client *client, const struct load_field *field, uint64_t count,
                    uint64_t value_bytes, struct failure *failure, enum bench_keys *ret_keys);
/* The first key from `number` on that an earlier load has not inserted. */
int bench_keys_next(const struct client *client, const struct load_field *field, uint64_t number,
                    struct failure *failure, uint64_t *ret_number);
