/* Looks up the names of nodes, on a thread of its own, as the resolver may take long. A name
 * may have many addresses (DNS round robin, a headless service): all of them are found. A name that
 * is not known yet is asked for again and again; one that is, now and then, as what runs under it
 * may have another address by then. Numbers need no resolver. */
#pragma once

#include "net/peer_address.h"

#define SEEKER_ADDRESSES_MAX 64

struct seeker;

struct seeker_options {
    unsigned default_port; /* for addresses without one */
    /* An address that the name did not have at the last answer, and each one that is known when the
     * name is added again; not after seeker_free(). `asked`: as seeker_add() was told. */
    void (*found)(void *ctx, const char *text, const struct peer_address *address, bool asked);
    /* Instead of `found`, for names alone: each whole answer of the resolver. count 0: it knows no
     * address. Not after seeker_free(). */
    void (*answered)(void *ctx, const struct peer_address *addresses, unsigned count);
    void *ctx;
};

struct seeker *seeker_create(const struct seeker_options *options);
/* Any thread. `asked`: until seeker_drop(). ST_INVALID: no address can be so; ST_LIMIT. */
int seeker_add(struct seeker *s, struct slice text, bool asked);
/* Any thread. The addresses of the last answer that had any; returns their number. */
unsigned seeker_known(struct seeker *s, struct slice text,
                      struct peer_address ret_addresses[PEER_ADDRESSES_OF_NAME]);
/* Any thread. How many addresses were found for it. It is sought on when others gave it, too. */
unsigned seeker_drop(struct seeker *s, struct slice text,
                     struct peer_address ret_addresses[PEER_ADDRESSES_OF_NAME]);
/* Does not wait for the resolver. NULL is fine. */
void seeker_free(struct seeker *s);
