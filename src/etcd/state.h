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
 * Failures of rows are noted as tree_rows.h says, and then results mean nothing. A function that
 * returns an enum etcd_error may have changed the collection before: the caller does not save it.
 * No stored bytes cause a crash or an endless loop. */
#pragma once

#include "etcd/commands.h"
#include "types/collection.h"

#define ETCD_REVISION_MAX   (INT64_C(1) << 62)
#define ETCD_BODY_BYTES_MAX (60u << 20) /* of a reply that is not paged */
#define ETCD_GRACE_MS       60000

/* 0 <= swept_revision, floor <= compacted <= revision. */
struct etcd_head {
    int64_t revision;
    int64_t compacted;           /* no new read may ask for a lower revision */
    int64_t floor;               /* from this revision on all versions and events are still there */
    int64_t pending, pending_ms; /* the next floor, and since when it waits; 0: none */
    int64_t swept_revision, swept_position; /* what earlier events ended has been deleted */
    int64_t clock_ms, clock_at_ms;          /* the lease clock, and the time of its last step */
};

struct etcd {
    struct nodes *nodes;
    struct etcd_head head;
    int64_t now_ms;
    int64_t grace_ms;          /* for which compacted versions stay, for Ranges under way */
    uint64_t page_entries;     /* ETCD_PAGE_ENTRIES; tests set this and the grace lower */
    uint64_t step_bytes;       /* of changed nodes, at which work that comes in steps stops */
    uint32_t events;           /* written so far for revision head.revision + 1 */
    struct buffer name, bytes; /* scratch: the key and the value of an entry */
};

#define ETCD_AUTO __attribute__((cleanup(etcd_close)))

/* An empty inline collection, as that of an absent key, becomes a new store at revision 1. */
void etcd_open(struct etcd *e, struct collection *c, uint64_t now_ms);
void etcd_close(struct etcd *e);
/* Ends the open revision if it has events, and writes e->head into the collection if it differs. */
void etcd_commit(struct etcd *e);

/* false: the fields are malformed. */
bool etcd_head_decode(const struct head *head, struct etcd_head *ret_head);
void etcd_head_encode(const struct etcd_head *from, struct head *head);
/* Goes on at a higher revision, with all earlier ones compacted. */
void etcd_head_raise(struct etcd_head *head, int64_t revision);

static inline bool etcd_failed(const struct etcd *e)
{
    return e->nodes->rows->status != 0;
}

/* A step that exceeded the limit of a command would fail for ever. */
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

/* These build a name in e->name, and return all of it so far. */
struct slice etcd_name(struct etcd *e, char kind);
struct slice etcd_name_add(struct etcd *e, struct slice bytes);
struct slice etcd_name_add_number(struct etcd *e, int64_t number);

/* false: it is absent, or the run has failed. */
bool etcd_entry_get(struct etcd *e, enum head_tree tree, struct slice name,
                    struct slice *ret_value);
void etcd_entry_put(struct etcd *e, enum head_tree tree, struct slice name, struct slice value);
void etcd_entry_remove(struct etcd *e, enum head_tree tree,
                       struct slice name); /* it must be there */
/* The number of entries before that name; 0 if the run has failed. */
uint64_t etcd_entry_rank(struct etcd *e, enum head_tree tree, struct slice name);
/* Of the first tree, from one rank to before another. It asks for few cold nodes at first. */
void etcd_entry_walk(struct etcd *e, uint64_t first, uint64_t end, struct tree_walk *walk);

/* Numbers as varints. false: they are malformed. */
void etcd_numbers_append(struct buffer *out, const int64_t *numbers, size_t count);
bool etcd_numbers_take(struct slice *in, int64_t *ret_numbers, size_t count);
