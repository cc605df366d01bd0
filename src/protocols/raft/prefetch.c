#include "raft/prefetch.h"

#include "base/prefetch.h"
#include "raft/raft_private.h"

/* Enough for a configuration of three members, or for a peer's first appends in flight. */
#define TWO_LINES ((size_t)2 * PREFETCH_LINE_BYTES)

void raft_prefetch(const struct raft *r, unsigned depth)
{
    if (depth == 0) {
        prefetch_bytes(r, sizeof(*r));
    } else if (depth == 1) {
        prefetch_bytes(r->config, TWO_LINES);
        __builtin_prefetch(r->log.tail);
        __builtin_prefetch(r->unsynced);
        if (r->peer_count > 0)
            prefetch_bytes(r->peers, r->peer_count * sizeof(*r->peers));
    } else {
        const struct raft_tail_row *last = raft_log_row(r, r->log.last_index);
        __builtin_prefetch(raft_log_row(r, raft_tail_first(&r->log)));
        if (last != NULL)
            prefetch_bytes(last, 2 * sizeof(*last));
        for (unsigned i = 0; i < r->peer_count; i++)
            if (r->peers[i].inflights != NULL)
                prefetch_bytes(r->peers[i].inflights, TWO_LINES);
    }
}
