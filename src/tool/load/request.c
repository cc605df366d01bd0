#include "load/request.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"

#define VALUES_MORE               4096 /* range of a value's start offset */
#define RANGE_KEYS_MAX            100  /* as in YCSB */

#define APPEND_LITERAL(out, text) buffer_append(out, text, sizeof(text) - 1)

struct request_values request_values_make(uint64_t bytes, struct prng *random)
{
    static const char letters[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_";
    struct request_values values = {.text = mem_alloc(bytes + VALUES_MORE), .bytes = bytes};
    for (uint64_t i = 0; i < bytes + VALUES_MORE; i++)
        values.text[i] = (uint8_t)letters[prng_u64(random) % (sizeof(letters) - 1)];
    return values;
}

void request_values_done(struct request_values *values)
{
    free(values->text);
    values->text = NULL;
}

void request_key(const struct request *r, char ret_key[REQUEST_KEY_BYTES])
{
    uint64_t number = r->key;
    memcpy(ret_key, "bench:", 6);
    for (unsigned i = REQUEST_KEY_BYTES; i-- > 6; number /= 10)
        ret_key[i] = (char)('0' + number % 10);
    if (r->kind == REQUEST_INCR)
        ret_key[6] = 'c';
}

void request_append(struct buffer *out, const struct request *r,
                    const struct request_values *values, struct prng *random)
{
    char key[REQUEST_KEY_BYTES];
    request_key(r, key);
    switch (r->kind) {
    case REQUEST_GET:
        APPEND_LITERAL(out, "*2\r\n$3\r\nGET\r\n$18\r\n");
        break;
    case REQUEST_SET:
        APPEND_LITERAL(out, "*3\r\n$3\r\nSET\r\n$18\r\n");
        break;
    case REQUEST_INCR:
        APPEND_LITERAL(out, "*2\r\n$4\r\nINCR\r\n$18\r\n");
        break;
    case REQUEST_RANGE:
        APPEND_LITERAL(out, "*5\r\n$5\r\nRANGE\r\n$18\r\n");
        break;
    }
    buffer_append(out, key, sizeof(key));
    if (r->kind == REQUEST_SET) {
        buffer_printf(out, "\r\n$%" PRIu64 "\r\n", values->bytes);
        buffer_append(out, values->text + prng_u64(random) % VALUES_MORE, values->bytes);
    } else if (r->kind == REQUEST_RANGE) {
        char count[4];
        int len =
            snprintf(count, sizeof(count), "%u", 1 + (unsigned)(prng_u64(random) % RANGE_KEYS_MAX));
        buffer_printf(out, "\r\n$1\r\n+\r\n$5\r\nLIMIT\r\n$%d\r\n%s", len, count);
    }
    APPEND_LITERAL(out, "\r\n");
}
