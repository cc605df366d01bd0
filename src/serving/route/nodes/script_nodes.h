/* Shares script texts between the nodes of a cluster, so that EVALSHA works on any node.
 *
 * SCRIPT LOAD and SCRIPT FLUSH reply once the other members have run them too, and SCRIPT EXISTS
 * once they have answered. If this shard lacks the text for an EVALSHA, it first asks the other
 * shards and members. Each of these is a survey (route/nodes/survey.h) that does not wait for mute
 * members. So a member may miss a text, which EVALSHA then fetches.
 *
 * Not guaranteed: that a text is gone everywhere after SCRIPT FLUSH. A member that was unreachable
 * keeps its texts, and gives them to the others.
 *
 * The bodies of the messages:
 *
 *   ask      SCRIPT_ASK_TEXT   a SHA-1, 40 bytes of hexadecimal   answer: u8 1 | text, or u8 0
 *            SCRIPT_ASK_KNOWN  any number of them                 u8 0 or 1 for each
 *            SCRIPT_ASK_LOAD   text                               nothing
 *            SCRIPT_ASK_FLUSH  nothing                            nothing */
#pragma once

#include <stdint.h>

#include "call/call.h"
#include "command/relay_ops.h"

struct raft_message;
struct reach;

/* Runs the other nodes' part of EVALSHA or SCRIPT LOAD, EXISTS or FLUSH, after this shard's part.
 * `then` writes the reply. For SCRIPT EXISTS, `known` has a byte for each SHA-1; it is copied, and
 * the answers are merged in. An EXEC can't wait, so there LOAD and FLUSH are only sent, and nothing
 * is queried. */
void script_nodes(struct call *c, const uint8_t *known, script_then *then);
/* For a lane: starts a search for the text, unless one is running. This shard stores the text if it
 * is found. */
void script_nodes_seek(struct front *f, struct slice sha1);
bool script_nodes_seeks(const struct front *f, struct slice sha1); /* true while searching */
void script_nodes_free(struct reach *r);
void script_nodes_message(struct front *f, uint64_t from, const struct raft_message *message);
