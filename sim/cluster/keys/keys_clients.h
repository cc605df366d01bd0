/* Clients of strong keyspaces that check what one history of single commands can't show. Each key
 * has one writer, so sim/cluster/keys/versions.h can judge each read when it is answered.
 *
 *   checker    fails when
 *   `read`     GET shows a version that is replaced, refused or not sent yet. The commands of a
 *              pipeline count as sent one after the other
 *   `listing`  KEYS, LIST, RANGE, PREFIX, SCAN or DBSIZE lack a key that existed all the time, show
 *              one that did not, or are out of order. In a cluster a SCAN goes on at any node
 *   `token`    AT LOCAL on another connection misses a write that the session's token has
 *   `stale`    AT LOCAL MAXSTALE misses a write that is older than the bound
 *
 * and on a standalone node:
 *
 *   `torn`     MGET shows a half of an MSET, also after a crash
 *   `expired`  a read shows a key after its TTL
 *   `durable`  a restart has lost what fsync promises to keep
 *   `gap`      a power cut has lost a write and kept a later one */
#pragma once

#include "sim/node/cluster_app.h"

struct keys_clients;

/* standalone: node 1 is the only one. timely: no fault delays messages, turns or syncs, so that the
 * manual's bounds on staleness, on TTLs and on what a power cut loses apply. */
struct keys_clients *keys_clients_new(struct cluster_sim *s, bool standalone, bool timely);
void keys_clients_free(struct keys_clients *c);

void keys_clients_mark(struct keys_clients *c);
/* Returns true if each kind of request has succeeded since keys_clients_mark(). */
bool keys_clients_served(const struct keys_clients *c);
uint64_t keys_clients_done(const struct keys_clients *c);
