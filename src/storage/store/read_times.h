/* When keys were last read, by their hashes, in 8 bytes each. It is a set-associative cache: a full
 * set forgets its oldest read. Fewer than 1 % of the keys share the time of another one.
 *
 * With `counts_reads`, a key's time runs ahead of its last read: by 65 s for one read, and by as
 * much again for each doubling of its reads, up to 19 minutes. That lead is the count. It needs no
 * bits of its own, and the count halves every 65 s as the present catches up.
 *
 * A zeroed struct has no memory, and notes nothing. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct read_times {
    struct read_set *sets;
    uint64_t count;    /* a power of two, or 0 */
    bool counts_reads; /* the owner may change it at any time */
};

/* Grows to hold so many keys, and shrinks to stay within bytes_max; 16 KiB are always allowed. */
void read_times_fit(struct read_times *r, uint64_t keys, uint64_t bytes_max);
void read_times_note(struct read_times *r, uint64_t hash, uint64_t now_ms);
uint64_t read_times_get(const struct read_times *r, uint64_t hash); /* 0: not known */
uint64_t read_times_memory(const struct read_times *r);
void read_times_clear(struct read_times *r); /* also frees its memory */
