/* etcd's store, open for one command. It is a collection (types/collection.h) of TYPE_ETCD, which
 * is always in tree form and may be empty.
 *
 *   fields of the head   struct etcd_head, each member a u64
 *   first tree           'A' | be64 lease | key             a key of that lease      (leases.h)
 *                        'D' | be64 deadline | be64 lease   leases by deadline
 *                        'K' | key                          a live key's version     (versions.h)
 *                        'L' | be64 lease                   a lease
 *                        'V' | escaped key | be64 revision  a version that this revision ended
 *   second tree          be64 revision | be32 position      an event, with the value (versions.h)
 *
 * Row failures are recorded as in tree_rows.h, and make later results undefined. A function that
 * returns an etcd_error other than ETCD_OK may already have changed the collection, so the caller
 * must not save it. Corrupt data never causes a crash or an endless loop. */
#pragma once

#include "etcd/commands.h"
#include "types/collection.h"

#define ETCD_REVISION_MAX   (INT64_C(1) << 62)
#define ETCD_BODY_BYTES_MAX (60u << 20) /* size limit for an unpaged reply */
#define ETCD_GRACE_MS       60000

/* 0 <= swept_revision, floor <= compacted <= revision. */
struct etcd_head {
    int64_t revision;
    int64_t compacted;           /* no new read may ask for a lower revision */
    int64_t floor;               /* from this revision on all versions and events are still there */
    int64_t pending, pending_ms; /* the next floor, and when it was scheduled; 0: none */
    int64_t swept_revision, swept_position; /* the next event for the sweep (history.h) */
    int64_t clock_ms, clock_at_ms; /* the lease clock, and the wall time of its last step */
};

struct etcd {
    struct nodes *nodes;
    struct etcd_head head;
    struct lease_notes *notes; /* lease_notes.h; NULL: this run has none */
    int64_t now_ms;
    int64_t grace_ms;          /* how long compacted versions stay for Ranges in progress */
    uint64_t page_entries;     /* ETCD_PAGE_ENTRIES; tests lower this and grace_ms */
    uint64_t step_bytes;       /* incremental work stops at this many bytes of changed nodes */
    uint64_t body_bytes_max;   /* ETCD_BODY_BYTES_MAX; lower on a small machine */
    uint32_t events;           /* number of events in the open revision, head.revision + 1 */
    struct buffer name, bytes; /* scratch: the key and the value of an entry */
};

/* If `c` is empty and inline, as for an absent key, it becomes a new store at revision 1. */
void etcd_open(struct etcd *e, struct collection *c, uint64_t now_ms);
void etcd_close(struct etcd *e);
/* Ends the open revision if it has events, and writes e->head into the collection if it differs. */
void etcd_commit(struct etcd *e);

/* Returns false if the fields are malformed. */
bool etcd_head_decode(const struct head *head, struct etcd_head *ret_head);
void etcd_head_encode(const struct etcd_head *from, struct head *head);
/* Jumps to a higher revision, and marks all earlier ones as compacted. */
void etcd_head_raise(struct etcd_head *head, int64_t revision);

static inline bool etcd_failed(const struct etcd *e)
{
    return e->nodes->rows->status != 0;
}

/* Whether incremental work must stop. A step above a command's write limit would fail on every
 * retry. */
static inline bool etcd_step_is_full(const struct etcd *e)
{
    return e->nodes->rows->unsaved_bytes >= e->step_bytes;
}

/* The revision that a read sees, the open one included. */
static inline int64_t etcd_revision(const struct etcd *e)
{
    return e->head.revision + (e->events > 0);
}

/* --- entries, for the other files of the store --- */

/* These build an entry's name (its tree key) in e->name, and return the name so far. */
struct slice etcd_name(struct etcd *e, char kind);
struct slice etcd_name_add(struct etcd *e, struct slice bytes);
struct slice etcd_name_add_number(struct etcd *e, int64_t number);

/* Returns false if the entry is absent, or the run has failed. */
bool etcd_entry_get(struct etcd *e, enum head_tree tree, struct slice name,
                    struct slice *ret_value);
void etcd_entry_put(struct etcd *e, enum head_tree tree, struct slice name, struct slice value);
void etcd_entry_remove(struct etcd *e, enum head_tree tree,
                       struct slice name); /* the entry must exist */
/* The number of entries before that name; 0 if the run has failed. */
uint64_t etcd_entry_rank(struct etcd *e, enum head_tree tree, struct slice name);
/* Walks ranks [first, end) of the first tree. Its read-ahead of cold nodes starts small. */
void etcd_entry_walk(struct etcd *e, uint64_t first, uint64_t end, struct tree_walk *walk);

/* Encode and decode numbers as varints. Decoding returns false on malformed input. */
void etcd_numbers_append(struct buffer *out, const int64_t *numbers, size_t count);
bool etcd_numbers_take(struct slice *in, int64_t *ret_numbers, size_t count);
