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

struct conn_reader {          /* of a connection; all zero at first */
    uint64_t taken, taken_us; /* bytes that the client has read, and since when; 0: not watched */
    uint64_t awaited_us;      /* the first tick at which its session waited for it; 0: none */
    uint64_t received_us;     /* when its backlog last grew */
    bool stalled, deaf;       /* the last verdicts, which follow from taken_us */
    bool sends;               /* it is deaf, and more of its input has come or waits */
    bool receives;            /* the receive under way is for the backlog */
};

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
