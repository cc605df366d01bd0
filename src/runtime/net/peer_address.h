/* Where a node is reached: an IP address and a port, written "10.0.0.3:7401", "[2001:db8::1]:7401"
 * or, link-local, "[fe80::1%eth0]:7401". */
#pragma once

#include <stdbool.h>
#include <sys/socket.h>

#include "base/slice.h"

#define PEER_ADDRESS_TEXT_BYTES 64 /* with its terminator */

#define PEER_ADDRESSES_OF_NAME  16 /* more of one name are not looked at */

struct peer_address {
    struct sockaddr_storage at;
    socklen_t len; /* 0: none */
};

/* Numbers only; nothing is looked up. ST_INVALID */
int peer_address_parse(struct slice text, struct peer_address *ret_address);
/* The same, with a port that may be missing. */
int peer_address_parse_host(struct slice text, unsigned default_port,
                            struct peer_address *ret_address);
/* Whether DNS could ever have a record for the host in it. */
bool peer_address_is_name(struct slice text);
/* Names too, and a port that may be missing. Asks the resolver and waits for it: never on the
 * thread of a loop. ST_NOTFOUND: it does not know; ST_INVALID: no name can be so. Else how many
 * addresses the name has, at least 1; each is there once. */
int peer_address_resolve_all(struct slice text, unsigned default_port,
                             struct peer_address ret_addresses[PEER_ADDRESSES_OF_NAME]);
bool peer_address_equal(const struct peer_address *a, const struct peer_address *b);
/* Other nodes tell link-local addresses without an interface. From now on they are taken to be on
 * that of this one, if it has any. From any thread. */
void peer_address_learn_link(const struct peer_address *address);
void peer_address_format(const struct peer_address *address, char out[PEER_ADDRESS_TEXT_BYTES]);
bool peer_address_loopback(const struct peer_address *address);
/* Whether peer_address_resolve_all() could make something of it: ST_INVALID. */
int peer_address_valid(struct slice text);
bool peer_address_wildcard(const struct peer_address *address); /* 0.0.0.0, [::] */
/* Whether it is of this machine (or container), as the system sees it. */
bool peer_address_here(const struct peer_address *address);
/* This machine's own address, without a port: the one that what is sent there comes from; without
 * `to` the first that is no loopback one. ST_NOTFOUND; ST_DENIED: the system does not list them. */
int peer_address_own(const struct peer_address *to, struct peer_address *ret_address);
/* The address without port and interface: "10.0.0.3", "fe80::1". */
void peer_address_host(const struct peer_address *address, char out[PEER_ADDRESS_TEXT_BYTES]);
unsigned peer_address_port(const struct peer_address *address);
