/* Bytes with a reference count, for owners on any thread. The last owner frees them.
 * Bytes that another owner may read are not changed. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct shared_bytes {
    uint32_t refs; /* atomic */
    size_t len;
    uint8_t data[]; /* aligned as by malloc() */
};

/* Returns uninitialized bytes with one reference, which the caller owns. */
struct shared_bytes *shared_make(size_t len);
void shared_ref(struct shared_bytes *s);
void shared_unref(struct shared_bytes *s); /* NULL is allowed */
/* Whether the caller's reference is the only one, so that it may change the bytes. */
bool shared_is_exclusive(const struct shared_bytes *s);
