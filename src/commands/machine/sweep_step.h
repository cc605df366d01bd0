/* The writes of the sweep (command/upkeep/sweep.h). A standalone node carries a step out at once.
 * In a cluster it is the operation MACHINE_SWEEP, whose head names no database:
 *
 *   u8 enum sweep_kind | u32 incarnation | object id (16 bytes) | u32 length | argument
 *
 * A step checks all that it relies on, so it is safe at any time and any number of times. It needs
 * no gate: it touches one incarnation, which is never read once it is closed. */
#pragma once

#include "base/buffer.h"
#include "machine/machine_bytes.h"
#include "store/record.h"
#include "types/nodes.h"

struct group_apply;
struct machine_opened;
struct shard;

#define SWEEP_STEP_NODES   1024
#define SWEEP_NUMBER_BYTES 8

/* These values are stored in the log. */
enum sweep_kind {
    SWEEP_MARK = 1,     /* marks the object dead if it is garbage; argument: its owner's key */
    SWEEP_MARK_EXPIRED, /* like SWEEP_MARK, and deletes the owner unless it is live */
    SWEEP_NODES,        /* deletes nodes of a dead object; the argument is their be64 numbers */
    SWEEP_LAST_NODES,   /* like SWEEP_NODES, and deletes the object's 'O' row */
};

enum sweep_outcome {
    SWEEP_DONE,   /* after a mark step, this means that the object is dead */
    SWEEP_SPARED, /* the object is not garbage, or is already gone */
    SWEEP_LOCKED, /* a transaction holds the owner's lock, and may still write its head */
};

struct sweep_object {
    uint32_t incarnation; /* the incarnation of the key that owns the object */
    uint16_t partition;
    uint8_t id[HEAD_OBJECT_BYTES];
};

struct sweep_step {
    enum sweep_kind kind;
    struct sweep_object object;
    struct slice argument; /* borrowed */
};

/* The keys of an object's rows, and of its owner. They borrow `bytes`. */
struct key sweep_node_key(const struct shard *s, const struct sweep_object *o, struct slice bytes);
struct key sweep_owner_key(const struct shard *s, const struct sweep_object *o, struct slice bytes);

/* `head` is the owner's live record, or NULL. */
bool sweep_is_garbage(const struct sweep_object *o, const struct nodes_owner *owner,
                      const struct record *head, uint64_t now_ms);

/* Runs a step on a standalone node. The object's 'O' row must be in memory, and for a mark step its
 * owner too. */
enum sweep_outcome sweep_step_run(struct shard *s, const struct sweep_step *step);

/* In a cluster. The result is MACHINE_DONE and u8 enum sweep_outcome. */
void sweep_step_encode(struct buffer *out, const struct sweep_step *step);
void sweep_step_prepare(struct shard *s, struct group_apply *apply, const struct machine_opened *o);
void sweep_step_apply(struct shard *s, struct group_apply *apply, const struct machine_opened *o,
                      struct buffer *out);
