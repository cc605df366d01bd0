/* Applies writes to Torc in order and exactly once, also through a failover.
 *
 * Writes are collected in units, which stay whole. A batch of units is one numbered transaction
 * (docs/reference/connections.md), which is resent until it is answered. Only one is under way, so
 * Torc always holds a state that the source once had. A batch that Torc refuses is halved, until it
 * fits or the refused unit is found.
 *
 * A cluster's transaction can't hold a flush, SWAPDB or FUNCTION. These are sent alone, which
 * splits their unit. */
#pragma once

#include "client/client.h"

#define APPLIER_OWN_KEYSPACE (-1) /* in place of a database: the client's keyspace */

struct applier { /* all zero at first, but for `client` */
    struct client *client;
    uint64_t empty_replies; /* writes that were answered with an empty array */
    uint64_t lost_replies;  /* writes that were applied, but whose replies a failover took */

    /* Private: */
    struct buffer steps, words, argv;
    size_t whole_steps, word_count;
    char session[64];
    uint64_t session_ms, request;
};

void applier_add(struct applier *a, int database, size_t argc, const struct slice *argv);
void applier_end_unit(struct applier *a);
bool applier_is_full(const struct applier *a);
/* Applies the units that have ended, and forgets all writes. */
int applier_flush(struct applier *a, struct failure *failure);
void applier_done(struct applier *a);

/* Sends a command that is safe to repeat, with the same retries. An error reply is a failure. The
 * database is created if it is missing. */
int applier_call(struct applier *a, int database, size_t argc, const struct slice *argv,
                 struct failure *failure, struct resp_reply *ret_reply);
