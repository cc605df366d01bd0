/* Lists a server's keyspaces, and switches a connection between them. On Redis they are
 * databases. */
#pragma once

#include "client/client.h"

#define KEYSPACES_MAX      4096
#define KEYSPACES_NUMBERED 16 /* databases that a Torc always has */

struct keyspaces {
    size_t count;
    struct keyspaces_row {
        char name[CLIENT_KEYSPACE_BYTES_MAX + 1]; /* a number or a name */
        uint64_t keys;                            /* 0: not counted */
    } * rows;
};

/* With `count`, lists the non-empty keyspaces, which is slow if there are many keys. Without it,
 * empty ones are listed too. Returns ST_UNSUPPORTED if a Redis refuses INFO. */
int keyspaces_list(struct client *client, bool count, struct failure *failure,
                   struct keyspaces *ret_list);
/* Adds `keys` to the count of keyspace `name`, which is appended if it is new. */
void keyspaces_add(struct keyspaces *list, const char *name, uint64_t keys);
void keyspaces_free(struct keyspaces *list);

/* Whether `name` is one of the databases 0 to 15. */
bool keyspaces_is_numbered(const char *name);

/* Returns the name of the client's current keyspace. */
const char *keyspaces_current(const struct client *client,
                              char text[CLIENT_KEYSPACE_BYTES_MAX + 1]);

/* Finds the client's current keyspace in a reply to KEYSPACE LIST DETAILS. NULL: it is not there.
 */
const struct resp_reply *keyspaces_details(const struct client *client,
                                           const struct resp_reply *list);

/* Returns ST_DENIED if the client's keyspace is a full quota. *ret_may_evict: it is a cache, or the
 * user may not ask. */
int keyspaces_check_limit(struct client *client, struct failure *failure, bool *ret_may_evict);

/* Switches the client's keyspace, for later connections too. With `create`, a missing keyspace is
 * created and *ret_created is set. */
int keyspaces_use(struct client *client, const char *name, bool create, struct failure *failure,
                  bool *ret_created);
/* Says on the standard error that the current keyspace was created, and what it may lack. */
void keyspaces_tell_created(const struct client *client);
