/* The order of a tracking client's latest writes and its reads of the same keys.
 *
 * A write's change may reach the client's shard after a later read has tracked the key. That read
 * has shown the write, so the key stays tracked, and only older replies need an invalidation.
 *
 * Keys are known by their hash. For a key that was forgotten, the change counts as another
 * client's. A zeroed struct is empty. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define OWN_WRITES_MAX 16

struct own_write {
    uint64_t hash;
    uint64_t run;     /* of the last access */
    bool read_before; /* the client may have cached a reply from before the write */
    bool read_after;
};

struct own_writes {
    uint64_t run;       /* counts the runs of requests; only a request's last run has replies */
    uint64_t first_run; /* of the current request */
    bool unordered;     /* its accesses are not noted in the order in which they run */
    uint64_t count;
    struct own_write latest[OWN_WRITES_MAX];
};

struct own_write *own_writes_find(struct own_writes *w, uint64_t hash);
/* `tracked`: the client is among the key's readers. */
void own_writes_note_write(struct own_writes *w, uint64_t hash, bool tracked);
void own_writes_note_read(struct own_writes *w, uint64_t hash);
