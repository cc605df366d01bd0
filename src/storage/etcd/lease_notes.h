/* When a store's padded leases (leases.h) really end. Only its leader has these notes, in memory.
 *
 * They are valid only while no other node can have renewed a lease, so a new Raft term begins with
 * none (call/etcd_notes.h). Losing a note is safe: its lease then counts as just renewed. So a run
 * whose writes are dropped need not undo its notes. */
#pragma once

#include "base/buffer.h"

#define LEASE_NOTES_MAX 100000 /* further leases are not padded */

struct lease_note {
    int64_t id;
    int64_t ttl_s;  /* if the lease has another TTL, the note is of another grant of this id */
    int64_t end_ms; /* by the lease clock */
};

struct lease_notes {
    struct buffer sorted; /* struct lease_note, by id as in the tree */
    int64_t next_id;      /* where the search for leases without a note continues */
};

static inline size_t lease_notes_count(const struct lease_notes *notes)
{
    return notes->sorted.len / sizeof(struct lease_note);
}

static inline struct lease_note *lease_notes_at(const struct lease_notes *notes, size_t index)
{
    return (struct lease_note *)(void *)notes->sorted.data + index;
}

/* Returns NULL if there is no such note, or if `notes` is NULL. */
struct lease_note *lease_notes_find(const struct lease_notes *notes, int64_t id);
void lease_notes_put(struct lease_notes *notes, struct lease_note note);
void lease_notes_remove(struct lease_notes *notes, int64_t id); /* `notes` may be NULL */
