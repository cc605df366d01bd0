/* Encodes a load's requests. */
#pragma once

#include <stdint.h>

#include "base/buffer.h"
#include "base/prng.h"

#define REQUEST_KEY_BYTES 18

enum request_kind { REQUEST_GET, REQUEST_SET, REQUEST_INCR, REQUEST_RANGE };

struct request {
    uint64_t key; /* the key's number */
    enum request_kind kind;
};

/* Random text that values are sliced from, so that they differ and don't compress to nothing. */
struct request_values {
    uint8_t *text;
    uint64_t bytes; /* size of each value */
};

struct request_values request_values_make(uint64_t bytes, struct prng *random);
void request_values_done(struct request_values *values);

void request_key(const struct request *request, char ret_key[REQUEST_KEY_BYTES]);
void request_append(struct buffer *out, const struct request *request,
                    const struct request_values *values, struct prng *random);
