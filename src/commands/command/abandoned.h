/* Commands whose client gave up while the node stalled are not carried out. They would undo what
 * the client, or another one, has written through other nodes since.
 *
 * A session is abandoned when all of these hold:
 * - Its commands were held up by the node: its shard did not run for cluster-timeout, or they
 *   waited for CLIENT PAUSE, or the connection is new and may have waited to be accepted.
 * - Its client has closed the connection, and has sent nothing for cluster-timeout.
 * - The node is in a cluster, or its whole process was paused since the client last sent. A
 *   standalone node that is only busy (a long script, a slow disk, CLIENT PAUSE) drops nothing: no
 *   other node takes writes in its place, and a client that does not wait would see no error.
 *
 * All further commands of such a session get an error (admit.c): a client that closed only its
 * sending side still reads. On a node that does not stall, such a client loses nothing, however
 * long its pipeline takes. A client that closes both sides loses the commands that have not begun
 * when a reply can't be sent: its connection is closed then.
 *
 * Not guaranteed: anything about a close that has not reached this machine, or about a command that
 * had been admitted when the stall began. */
#pragma once

#include <stdint.h>

struct front;
struct front_group;
struct session;

/* Records that the process is not paused. Call once before clients are served, and then several
 * times a second from threads that execute no commands. Without these calls every stall counts as a
 * pause. */
void abandoned_heartbeat(struct front_group *group, uint64_t now_us);
/* Call at the end of each turn, to record that the shard is running. */
void abandoned_turn_end(struct front *f);
/* Makes the next abandoned_look() check the connection. For delays that are not a shard stall. */
void abandoned_suspect(struct session *s);
/* Updates s->abandoned. Call before the session executes commands. */
void abandoned_look(struct session *s);
/* For a connection that the node has shut down. Any thread, while the session is not freed. */
void abandoned_mark(struct session *s);
/* The error for a command of an abandoned session. Logs the first one. */
const char *abandoned_refusal(struct session *s);
