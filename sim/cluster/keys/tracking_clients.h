/* Clients that cache what they read until it is invalidated: in the default mode of CLIENT
 * TRACKING, with OPTIN, BCAST or NOLOOP. They read by GET, EXEC, scripts and AT LOCAL, and write by
 * commands, transactions, scripts and flushes. Each written value is unique.
 *
 * A cached reply is outdated once its TTL has passed, or once a write is acknowledged that was sent
 * after any client knew of the value.
 *
 *   checker   fails when
 *   `cache`   a node still answers a client that has cached an outdated reply for over 3 seconds */
#pragma once

#include "sim/node/cluster_app.h"

struct tracking_clients;

/* ttls: some writes have a TTL, so no fault may keep a log's time from advancing.
 * redirects: each client has a second connection at any node, which gets its invalidations. It
 * keeps its cache until it loses that one, and the checker asks only that one's node to answer. */
struct tracking_clients *tracking_clients_new(struct cluster_sim *s, unsigned nodes, bool ttls,
                                              bool redirects);
void tracking_clients_free(struct tracking_clients *c);

/* For so long, the clients of all nodes but `except` write random keys. Then all only ping until a
 * stale cache would show. */
void tracking_clients_burst(struct tracking_clients *c, uint64_t us, unsigned except);
/* Whether each client has kept some reply from after that moment in its cache for a while. */
bool tracking_clients_cached_since(const struct tracking_clients *c, uint64_t since_us);
uint64_t tracking_clients_done(const struct tracking_clients *c);
