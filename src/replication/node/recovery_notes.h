/* What the members' shards report about replicas that catch up or heal, and about partitions whose
 * writes stall. It serves status and refusals, and is not stored. Any thread may call these
 * functions.
 *
 * A report replaces all earlier notes of its shard. It is a body of MESSAGE_CLUSTER_SIZES,
 * little endian:
 *
 *   u8 4 | u16 shard | notes, each the fields of struct recovery_note as u64, in their order */
#pragma once

#include "base/buffer.h"

#define RECOVERY_NOTES_MAX 1024 /* of all shards of the cluster; further ones are dropped */
#define RECOVERY_VALID_US  4000000

/* The most urgent first. The numbers are sent: add new kinds at the end. */
enum recovery_kind {
    /* `node` leads, and writes have failed for seconds */
    RECOVERY_BLOCKED,     /* it needs damaged rows */
    RECOVERY_STALLED,     /* it or a majority can't store or apply entries */
    RECOVERY_LOG_STALLED, /* either of them, in the cluster log */
    /* `node` has damaged rows */
    RECOVERY_NO_COPY,   /* and so have all other owners */
    RECOVERY_LAST_COPY, /* no owner with whole rows is up; `other` is such an owner */
    RECOVERY_WAITS,     /* the move that heals a quorum replica needs `other`, which is down */
    RECOVERY_UNUSED,    /* keeps the numbers; ignored when received */
    RECOVERY_NO_ROOM,   /* it could not store the copy */
    RECOVERY_HEALS,
    /* `node` gets a copy (group/group_copy.h) */
    RECOVERY_REPAIR,
    RECOVERY_SNAPSHOT,
    RECOVERY_LOG,
    RECOVERY_HEALED,     /* `node` has lately got rid of damaged rows */
    RECOVERY_NO_FLUSH,   /* quorum replicas of `node` refuse writes: its flushes fail */
    RECOVERY_ONE_COPY,   /* `node` has damaged rows, and `other` is the only live owner without */
    RECOVERY_MOVE_WAITS, /* a move would take the last whole copy from `node` */
    RECOVERY_OUTPACED,   /* `node` copies `sent` bytes a second, and clients write `total` */
    RECOVERY_DIVERGED,   /* `node` has committed entries that the leader lacks */
    RECOVERY_KINDS
};

/* Sums up the partitions of which the same holds. */
struct recovery_note {
    uint64_t kind, node, other;
    uint64_t partitions, first;   /* how many, and the lowest place */
    uint64_t sent, total, behind; /* bytes, bytes, entries */
    uint64_t still, unused;       /* partitions without progress; sent as 0 */
    uint64_t attempt, healed_ms;  /* the highest; the latest, wall time */
};

_Static_assert(sizeof(struct recovery_note) == 12 * 8, "the previous release reads these fields");

struct recovery_list {
    struct recovery_note *notes; /* owned; ordered by kind, node and other */
    unsigned count;
};

/* Adds the note, or merges it into the one with the same kind and nodes. */
void recovery_list_add(struct recovery_list *list, const struct recovery_note *note);
void recovery_list_free(struct recovery_list *list);
#define RECOVERY_LIST_AUTO __attribute__((cleanup(recovery_list_free)))
void recovery_list_encode(const struct recovery_list *list, unsigned shard, struct buffer *out);

struct recovery_notes *recovery_notes_create(void);
void recovery_notes_free(struct recovery_notes *r);
/* Takes any bytes. Ignores a report that is malformed, and notes of an unknown kind. */
void recovery_notes_decode(struct recovery_notes *r, uint64_t from, uint64_t now_us,
                           struct slice report);
/* Returns the sum of all reports that are still valid. */
struct recovery_list recovery_notes_list(struct recovery_notes *r, uint64_t now_us);

static inline bool recovery_is_damage(const struct recovery_note *n)
{
    return n->kind >= RECOVERY_NO_COPY && n->kind <= RECOVERY_HEALS;
}

static inline bool recovery_is_copy(const struct recovery_note *n)
{
    return n->kind >= RECOVERY_REPAIR && n->kind <= RECOVERY_LOG;
}
