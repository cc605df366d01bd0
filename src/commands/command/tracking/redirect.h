/* CLIENT TRACKING ON REDIRECT to a client of another node, with `redis-mode standalone`.
 *
 * The SENDER is the client that tracks. The RECEIVER's shard keeps a LINK for each of its senders.
 * All steps are messages `track_redirect`:
 *
 * 1. SEEK goes to the node that the receiver's id names, and there from shard to shard. The shard
 *    that has the receiver checks the rights, and makes the link. The answer is FOUND, DENIED or
 *    ABSENT. The sender's command waits for it.
 * 2. KEYS brings invalidations. These messages are numbered, and never sent twice. The answer is
 *    BROKEN if the receiver is gone or does not listen.
 * 3. The link sends POLL five times a second. The answer is ALIVE, with the number of KEYS so far,
 *    or GONE if the sender has stopped or redirects elsewhere. GONE ends the link.
 *
 * The receiver is told to drop all keys after a gap in the numbers, after GONE, and while its last
 * answered poll is older than TRACKING_SURE_US. That age is measured on its own node's clock. If
 * the polls stay unanswered, it is closed, since the sender may still be reading. */
#pragma once

#include "command/session_state.h"

enum redirect_verdict {
    REDIRECT_WAITING,
    REDIRECT_FOUND,
    REDIRECT_DENIED,
    REDIRECT_ABSENT, /* no other node has the client */
    REDIRECT_SILENT, /* its node did not answer within cluster-timeout */
};

struct redirect_seek {
    uint64_t receiver; /* 0: no seek is under way */
    uint64_t node;     /* that is asked */
    unsigned shard;    /* of the receiver, once it is found */
    enum redirect_verdict verdict;
    uint64_t began_us, next_us;
};

/* Looks for a client at the other nodes. REDIRECT_WAITING: the session was parked, and the command
 * is executed again. Any other verdict stays in tracker.seek until redirect_seek_end(). */
enum redirect_verdict redirect_seek(struct session *s, uint64_t receiver);
void redirect_seek_end(struct session *s);

void redirect_message(struct front *f, uint64_t from, const struct raft_message *m);
