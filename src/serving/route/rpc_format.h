/* The bodies of ASK and ANSWER, shared by rpc.c and rpc_serve.c. wire/messages.def defines the
 * enclosing messages.
 *
 * Bodies (little endian):
 *
 *   ASK:    u8 format 1 | u16 n | n x (u16 partition | u8 write + 2 * kind + 16 * level
 *           | u32 length | command)
 * If 8 is added to that u8, the writes that the client has seen (replica/shown.h) precede the
 * command. A u64 may follow the items: their writer (acl/caller.h).
 *
 *   ANSWER: u8 format 1 | u16 n | n x (u8 enum serve_outcome | u64 leader | u32 length | result)
 *
 * An ASK without items is a ping. A u64 may follow: the id of an earlier ASK whose answer is no
 * longer wanted.
 *
 * An ANSWER with id ASK_TOLD_ID reports a dropped ASK. It has no
 * items, only a u64: the highest id seen from the asker.
 *
 * Deadlines (rpc_deadline.h) are in microseconds, in the header's `term`. In an ANSWER it is the
 * sender's deadline clock, and in an ASK the deadline by that clock. An ASK without a deadline
 * has 0 there. `until` has only flags; 0.7.0 fills its other bits, but does not need them. */
#pragma once

#define ASK_FORMAT            1
#define ASK_HEAD_BYTES        (1 + 2)
#define ASK_TOLD_ID           UINT64_MAX /* never the id of an ASK */
#define ASK_TOLD_BYTES        (ASK_HEAD_BYTES + 8)
#define ASK_ABANDON_BYTES     (ASK_HEAD_BYTES + 8)
#define ASK_ITEM_HEAD_BYTES   (2 + 1 + 4)
#define ASK_ANSWER_HEAD_BYTES (1 + 8 + 4)
#define ASK_ITEMS_MAX         16384
#define ASK_AFTER             4 /* flag in `kind`: seen writes precede the command */

#define ASK_UNTIL_PASS        (UINT64_C(1) << 63) /* forward: the asker can't reach the leader */
/* The asker waits for a lane (lane.h) as long as it gets keepalives. Once a second, an ANSWER
 * without items reports that the commands are still queued or running. */
#define ASK_UNTIL_QUEUES (UINT64_C(1) << 62)
#define ASK_WORD_US      1000000
