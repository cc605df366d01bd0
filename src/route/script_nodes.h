/* Texts of scripts between the nodes of a cluster, so that EVALSHA works at any of them.
 *
 * SCRIPT LOAD and SCRIPT FLUSH are answered when the other members have done the same, SCRIPT
 * EXISTS when they have said what they know. EVALSHA of a text that this shard lacks has it looked
 * for at the other shards and members first. Each member to which there is a link is asked once,
 * and waited for up to SCRIPT_WAIT_US. Who has not answered in time is not waited for any more
 * until an answer comes. So a text may be missing there; EVALSHA gets it then.
 *
 * Not guaranteed: that a text is gone everywhere after SCRIPT FLUSH. A member that could not be
 * reached keeps its texts, and gives them to the others.
 *
 * The messages are known to builds with WIRE_FEATURE_SCRIPTS; others are not asked. Bodies:
 *
 *   ask      SCRIPT_ASK_TEXT   a SHA-1, 40 bytes of hexadecimal   answer: u8 1 | text, or u8 0
 *            SCRIPT_ASK_KNOWN  any number of them                 u8 0 or 1 for each
 *            SCRIPT_ASK_LOAD   text                               nothing
 *            SCRIPT_ASK_FLUSH  nothing                            nothing */
#pragma once

#include <stdint.h>

#include "call/call.h"
#include "command/relay_ops.h"

#define SCRIPT_WAIT_US 1000000

struct raft_message;
struct reach;

/* What the others have to do with EVALSHA, SCRIPT LOAD, EXISTS or FLUSH, once this shard has done
 * its part; `then` replies. known: of SCRIPT EXISTS, a byte for each SHA-1, copied; what others
 * know is added. In EXEC, which can't wait, they are told, and not asked. */
void script_nodes(struct call *c, const uint8_t *known, script_then *then);
/* For a lane: has the text looked for, unless that is under way. This shard keeps what is found. */
void script_nodes_seek(struct front *f, struct slice sha1);
bool script_nodes_seeks(const struct front *f, struct slice sha1); /* still */
void script_nodes_free(struct reach *r);
void script_nodes_message(struct front *f, uint64_t from, const struct raft_message *message);
