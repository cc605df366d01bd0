/* Judges the clients that don't read their replies.
 *
 * - A client is deaf if its session waits for it to read, and it has read nothing for a tick. Its
 *   input then goes to the backlog (command/backlog.h). Without room there it is closed after 30 s.
 * - A client is stalled if its replies count towards client-output-memory, and it has read nothing
 *   for a second. While that limit is exceeded, stalled clients are closed, the greediest first. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define CONN_DEAF_US_MAX 30000000 /* for a client that sends without room, and reads nothing */

struct conn;
struct shard_thread;

/* Bytes of replies that have left the kernel's queue. */
uint64_t conn_readers_taken_bytes(const struct conn *c);
/* Receives into the backlog, if the client is deaf and there is room. */
void conn_readers_receive(struct conn *c);
/* Decides whether the client is stalled. Call at least once a second. */
void conn_readers_check(struct conn *c);

/* Decides which awaited clients are deaf, and may close one. Call in each tick. */
void conn_readers_tick(struct shard_thread *thread);
/* Closes clients until the replies fit client-output-memory, and then resumes the held ones. */
void conn_readers_limit(struct shard_thread *thread);
/* Tells the front each client's share of the replies that are on their way between shards. */
void conn_readers_share(struct shard_thread *thread);
