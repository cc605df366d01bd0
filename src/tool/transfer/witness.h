/* Notices that a cache has evicted a collection between two of the commands that import it. The
 * later commands would then have made a key with only the later elements.
 *
 * Eviction takes a whole key. So a hash, set or sorted set is whole if it still has its first
 * member, and a list or stream if it has its length. Fields that are about to expire prove nothing,
 * and are passed over.
 *
 * Keyspaces that are known to evict nothing are not checked: there, a client has taken what is
 * missing. */
#pragma once

#include "client/sink.h"

struct witness {           /* all zero at first, but for `client` */
    struct client *client; /* that of the sink; NULL: nothing is checked */
    char keyspace[CLIENT_KEYSPACE_BYTES_MAX + 1];
    bool may_evict; /* of that keyspace */

    /* Of the current key: */
    enum part_kind kind;
    int64_t expected; /* its length, or 1 for `member`; 0: nothing is known */
    struct buffer member;
    int64_t expires_at_ms; /* of `member`; 0: never */
};

/* Before a collection; learns a new keyspace's policy. It fails in a full quota, which would accept
 * the DEL of the old value and refuse the new one. */
int witness_enter(struct witness *w, struct sink *sink, struct failure *failure);
/* For each part that is sent. */
void witness_note(struct witness *w, const struct entry_view *entry);
/* After the sink has all answers of the key. If a part is lost, it deletes the key and spoils the
 * sink's record. A key that was evicted whole counts as stored. */
int witness_check(struct witness *w, struct sink *sink, struct slice key, struct failure *failure);
