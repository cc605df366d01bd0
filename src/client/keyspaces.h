/* Which keyspaces a server has, and moving a connection between them. A Redis' are its databases.
 */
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

/* Those that hold keys; without `count`, which takes long where there are many keys, others too.
 * ST_UNSUPPORTED: a Redis refuses INFO. */
int keyspaces_list(struct client *client, bool count, struct failure *failure,
                   struct keyspaces *ret_list);
/* Adds to the keys of that name, which is appended if it is new. */
void keyspaces_add(struct keyspaces *list, const char *name, uint64_t keys);
void keyspaces_free(struct keyspaces *list);

/* Whether it is one of the databases 0 to 15. */
bool keyspaces_is_numbered(const char *name);

/* The one that a client uses now. */
const char *keyspaces_current(const struct client *client,
                              char text[CLIENT_KEYSPACE_BYTES_MAX + 1]);

/* Uses another one from now on, also after the client connects again. `create`: *ret_created when
 * there was none of that name or number. */
int keyspaces_use(struct client *client, const char *name, bool create, struct failure *failure,
                  bool *ret_created);
/* Says on the standard error that the current keyspace was created, and what it may lack. */
void keyspaces_tell_created(const struct client *client);
