/* Clients of a simulated cluster: each asks for one thing at a time, at a node that believes to
 * lead the key's partition, and all is recorded for the checker of sim/check/linear.h. A client
 * that gets no answer for a while goes on; its operation may have happened or not. */
#pragma once

#include "sim/check/history.h"
#include "sim/node/cluster_app.h"

#define CLUSTER_CLIENTS     8
#define CLUSTER_CLIENT_KEYS 48

struct cluster_clients;

struct cluster_clients *cluster_clients_new(struct cluster_sim *s);
void cluster_clients_free(struct cluster_clients *c);
void cluster_clients_stopping(struct cluster_clients *c, struct cluster_host *h);

/* Values under all keys, written plainly: the node stands alone. */
void cluster_clients_plain(struct cluster_clients *c, struct cluster_host *h);
void cluster_clients_begin(struct cluster_clients *c);
void cluster_clients_mark(struct cluster_clients *c);         /* progress counts from here on */
bool cluster_clients_lively(const struct cluster_clients *c); /* each partition has served since */
void cluster_clients_quiet(struct cluster_clients *c);
bool cluster_clients_idle(const struct cluster_clients *c);
uint64_t cluster_clients_done(const struct cluster_clients *c);
const struct history *cluster_clients_history(const struct cluster_clients *c);

struct key cluster_clients_key(const struct node *node, unsigned key, uint8_t bytes[8]);
