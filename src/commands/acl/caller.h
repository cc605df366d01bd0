/* The identity under which a script runs, for the ACL checks of its calls and for the audit log.
 *
 * Each session has a caller. A script that runs on another shard, or as a transaction, may outlive
 * its session, so it gets a copy. */
#pragma once

#include <stdint.h>

struct user;

struct caller {
    const struct user *user;
    const char *peer; /* the client's address */
    /* For CLIENT TRACKING; otherwise 0. */
    uint64_t reader; /* the client that tracks the script's reads. The script runs at its shard */
    uint64_t writer; /* names the client in the changes that it makes */
};

/* The copy holds a reference to the user, and owns its address. Both functions accept NULL. */
struct caller *caller_copy(const struct caller *caller);
void caller_free(struct caller *copy);
