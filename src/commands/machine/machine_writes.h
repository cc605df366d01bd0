/* MACHINE_ROWS: a log command with the rows that a lane's batch (route/lane/lane_batch.h) has
 * written. Replicas put its rows, and run no handler. After the head of machine.h, which names one
 * database and no commands:
 *
 *   u32 length | rows, each:  u8 enum machine_write_flags | u32 length | key
 *                             | unless DELETES: [EXPIRES: u64 expire_ms] | u32 length | value
 *   | u32 length | requests, each:  u64 born_ms | u64 salt | u64 number | u64 hash
 *                                   | u32 length | result, empty if it is too long to be kept
 *   | conditions
 *
 * If the lane saw a history, the first row has the flag CHANGES and no key. Its value has what
 * each request has changed, since the other rows hold only the batch's final state:
 *
 *   each:  u8 enum machine_write_flags | u64 old expire_ms | u64 expire_ms | u32 length | key
 *          | u32 length | value
 *
 * A command without that row is MACHINE_BROKEN if the keyspace has a history by now.
 *
 * The conditions are the stamps of all keys that the batch used. They also guard the nodes of those
 * keys, because each write of a collection puts its head.
 *
 * The command is atomic. It fails with MACHINE_STALE, MACHINE_LOCKED, or MACHINE_BROKEN if a stamp
 * differs or a numbered request is no longer fresh. If these checks pass but a splice's base is
 * missing, this replica has diverged from the leader, and it stops.
 *
 * A replica that has removed the rows of a dropped keyspace cannot check stamps and bases. The
 * checks nearly always pass on the other replicas, so it still records the numbered requests, whose
 * rows outlive the keyspace. */
#pragma once

#include "call/history.h"
#include "machine/machine_bytes.h"

#define MACHINE_SPLICES_MAX 4096 /* per command, since a replica needs all bases in memory */

enum machine_write_flags {
    MACHINE_WRITE_DELETES = 1,
    MACHINE_WRITE_EXPIRES = 2,
    MACHINE_WRITE_TYPED = 4,   /* the value is a head */
    MACHINE_WRITE_NODE = 8,    /* the row belongs to a collection's tree */
    MACHINE_WRITE_SPLICE = 16, /* the value is a splice (base/splice.h) */
    MACHINE_WRITE_CHANGES = 32,
    MACHINE_WRITE_EXISTED = 64, /* in a change: the key existed before */
    MACHINE_WRITE_FIRST = 128,  /* in a change: the first one of its request */
};

/* Appends a row. `base` is the record that it replaces, or NULL to force a full value. Returns true
 * if the row was encoded as a splice. */
bool machine_write_row(struct buffer *out, struct slice key, bool node, const struct record *record,
                       const struct record *base);
/* Appends the splice for a run that edits the string `base`, and leaves no gap. */
void machine_write_edited_row(struct buffer *out, struct slice key, const struct record *base,
                              const struct edit_run *run);
/* machine_write_change() appends one change. machine_write_changes() wraps all changes in a row. */
void machine_write_change(struct buffer *out, const struct history_change *change, bool first);
void machine_write_changes(struct buffer *out, struct slice changes);
/* Appends a request with its hash and result. */
void machine_write_request(struct buffer *out, const struct machine_request *request);

void machine_writes_prepare(struct machine *m, struct group_apply *apply,
                            const struct machine_opened *o);
void machine_writes_apply(struct machine *m, struct group_apply *apply,
                          const struct machine_opened *o, struct buffer *out);
