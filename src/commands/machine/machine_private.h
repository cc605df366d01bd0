/* Inside of the state machine of partitions; included by machine*.c.
 *
 *   machine.c        the commands of an entry, applied
 *   machine_read.c   reads, which make no entry
 *   machine_peek.c   those that are part of an atomic read of several partitions
 *   machine_item.c   one command: decoded, and run by its handler
 *   machine_rows.c   how a handler reads and writes a group's rows
 *   machine_writes.c the rows that a lane has written, applied
 *   machine_weight.c how much memory a command will take, judged at the leader
 *   machine_bytes.c  machine.h's bytes, written and opened
 *   machine_gate.c   a partition's gate: what is closed, and whether anything is locked
 *   machine_history.c   the histories that it names, and their `expired` events
 *   machine_request.c   numbered requests, carried out once
 *   machine_reshard.c   pages and seals of a home that spreads
 *   machine_lock.c   the partition's part in transactions over several
 *   machine_step.c   the bytes of their steps */
#pragma once

#include "base/bytes.h"
#include "base/check.h"
#include "machine/machine_item.h"
#include "machine/machine_txn.h"
#include "machine/requests.h"

/* --- machine.c --- */

/* Asks for the keys of conditions and commands, and their locks. */
void machine_need_keys(struct machine *m, struct group_apply *apply,
                       const struct machine_opened *o);
/* Whether the incarnation is open and no key is locked; else the result is appended. */
bool machine_admitted(struct machine *m, struct group_apply *apply, const struct machine_opened *o,
                      struct machine_gate *gate, struct buffer *out);
/* Whether the conditions, which r is at, hold. */
bool machine_conditions_hold(struct machine *m, struct group_apply *apply,
                             const struct machine_opened *o, struct reader *r);

/* --- machine_gate.c --- */

void machine_gate_get(struct group_apply *apply, struct machine_gate *ret_gate);
void machine_gate_encode(struct buffer *out, const struct machine_gate *gate);
void machine_gate_put(struct group_apply *apply, const struct machine_gate *gate);
void machine_gate_count(struct group_apply *apply, int txns, int decisions);
/* Whether it names an incarnation newer than the gate has heard of; `follow` closes the older. */
bool machine_gate_news(const struct machine_gate *gate, const struct machine_opened *o);
void machine_gate_follow(struct group_apply *apply, struct machine_gate *gate,
                         const struct machine_opened *o);
void machine_gate_close(struct group_apply *apply, const struct machine_opened *o);
/* Refuses the keyspace's incarnations below `next`; 0 lifts the seal. */
void machine_gate_seal(struct group_apply *apply, uint32_t keyspace, uint32_t next);
bool machine_gate_open(const struct machine_gate *gate, const struct machine_opened *o);
/* Whether the write or lock must wait until the gate has drained. */
bool machine_gate_holds_back(const struct machine_gate *gate, const struct machine_opened *o);
void machine_result_held_back(struct buffer *out); /* MACHINE_LOCKED, without a holder */
/* For planted bugs: whether this is one of each nth replicas. */
bool machine_each_nth(const struct group *g, unsigned n);

/* --- machine_request.c --- */

/* The rows that a numbered request needs. */
void machine_request_prepare(struct group_apply *apply, const struct machine_request *q);
void machine_request_end(struct group_apply *apply, uint64_t before_ms); /* requests_end() */
enum machine_verdict machine_request_judge(struct group_apply *apply,
                                           const struct machine_request *q, uint64_t hash,
                                           struct buffer *out);
/* Appends what machine_request_judge() would, as a read. With MACHINE_COLD the rows are in m->cold.
 */
enum machine_outcome machine_request_recall(struct machine *m, struct group *g,
                                            const struct machine_request *q, struct buffer *out);
/* result: with its head. */
void machine_request_keep(struct group_apply *apply, const struct machine_request *q, uint64_t hash,
                          struct slice result, bool result_long);

/* --- machine_lock.c --- */

bool machine_lock_is(unsigned op); /* an operation of transactions */
/* events: writes may have some, so their keys are read. */
void machine_lock_prepare(struct machine *m, struct group_apply *apply,
                          const struct machine_opened *o, bool events);
/* For group_machine.guess: the transaction's rows, and the lock of its first key. */
unsigned machine_lock_guess(const struct group *g, const struct machine_opened *o,
                            uint64_t ret_hashes[GROUP_GUESSES_MAX - 1]);
void machine_lock_apply(struct machine *m, struct group_apply *apply,
                        const struct machine_opened *o, struct buffer *out);
/* MACHINE_NODES. With MACHINE_COLD the rows are in m->cold. */
enum machine_outcome machine_read_nodes(struct machine *m, struct group *g,
                                        const struct machine_opened *o, struct buffer *out);
/* Whether a command's keys are locked, at apply. true: the holder is appended to *out. */
bool machine_locked(struct machine *m, struct group_apply *apply, const struct machine_opened *o,
                    struct buffer *out);
/* The keys of a command, or of a LOCK, as rows are now. MACHINE_DONE: free; MACHINE_LOCKED: the
 * holder is appended to *out (may be NULL); MACHINE_COLD. */
enum machine_outcome machine_look_locks(struct machine *m, struct group *g,
                                        const struct machine_opened *o, struct buffer *out);
