/* On whose behalf a script runs: whose rights its calls need, and whom the audit log names.
 *
 * A session has one. A script that runs at another shard, or as a transaction, may outlive its
 * session, and has a copy. */
#pragma once

struct user;

struct caller {
    const struct user *user;
    const char *peer; /* the client's address */
};

/* The copy refers to the user, and has the address in it. Both take NULL. */
struct caller *caller_copy(const struct caller *caller);
void caller_free(struct caller *copy);
