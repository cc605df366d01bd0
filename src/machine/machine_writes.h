/* MACHINE_ROWS: what a batch of a lane (route/lane_batch.h) has written, as a command of the log.
 * Replicas put its rows, and run no handler. Behind the head of machine.h, which names one database
 * and no commands:
 *
 *   u32 length | rows, each:  u8 enum machine_write_flags | u32 length | key
 *                             | unless DELETES: [EXPIRES: u64 expire_ms] | u32 length | value
 *   | u32 length | requests, each:  u64 born_ms | u64 salt | u64 number | u64 hash
 *                                   | u32 length | result, empty if it is too long to be kept
 *   | conditions
 *
 * Where the lane saw a history, the first row has the flag CHANGES and no key. Its value has what
 * each request has changed, as the other rows only say how the batch ended:
 *
 *   each:  u8 enum machine_write_flags | u64 old expire_ms | u64 expire_ms | u32 length | key
 *          | u32 length | value
 *
 * A command without that row is MACHINE_BROKEN if the keyspace has a history by now.
 *
 * The conditions are the stamps of all keys that the batch used. They also guard the nodes of those
 * keys, because each write of a collection puts its head.
 *
 * All of it is applied, or nothing: MACHINE_STALE, MACHINE_LOCKED, or MACHINE_BROKEN if a stamp
 * differs or a numbered request is no longer fresh. If all that holds and the base of a splice is
 * not there, this replica's rows are not the leader's, and it stops.
 *
 * A replica that has removed the rows of a dropped keyspace cannot judge stamps and bases. Nearly
 * always they hold on the others, so it keeps the requests, whose rows outlive the keyspace. */
#pragma once

#include "call/history.h"
#include "machine/machine_bytes.h"

#define MACHINE_SPLICES_MAX 4096 /* in one command: a replica needs all their bases in memory */

enum machine_write_flags {
    MACHINE_WRITE_DELETES = 1,
    MACHINE_WRITE_EXPIRES = 2,
    MACHINE_WRITE_TYPED = 4,   /* the value is a head */
    MACHINE_WRITE_NODE = 8,    /* a row of the database's nodes */
    MACHINE_WRITE_SPLICE = 16, /* the value is a splice (base/splice.h) */
    MACHINE_WRITE_CHANGES = 32,
    MACHINE_WRITE_EXISTED = 64, /* of a change */
    MACHINE_WRITE_FIRST = 128,  /* change of its request */
};

/* Appends a row. base: the record that it replaces; NULL: the row goes whole. Returns whether it is
 * a splice. */
bool machine_write_row(struct buffer *out, struct slice key, bool node, const struct record *record,
                       const struct record *base);
/* Appends a change; and the row that holds them all. */
void machine_write_change(struct buffer *out, const struct history_change *change, bool first);
void machine_write_changes(struct buffer *out, struct slice changes);
/* Appends a request with its hash and result. */
void machine_write_request(struct buffer *out, const struct machine_request *request);

void machine_writes_prepare(struct machine *m, struct group_apply *apply,
                            const struct machine_opened *o);
void machine_writes_apply(struct machine *m, struct group_apply *apply,
                          const struct machine_opened *o, struct buffer *out);
