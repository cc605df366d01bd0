/* Clients that set TTLs through any node of a simulated cluster, and check when the keys expire.
 *
 * Each key has a unique name and one writer, so its expiry is bounded in simulated true time. After
 * a write with TTL L that was sent at s and acknowledged at a, the key is
 *
 *   present    for every read that is answered before  s + L - skew
 *   absent     for every read that is sent after       a + L + skew
 *   either     in between; but once it was seen absent it stays absent
 *
 * PTTL must fit the same bounds. Skew is max-clock-skew plus CLUSTER_LIVES_APART_MS. Latency needs
 * no allowance, since it lies between request and reply.
 *
 * Writes are SET with PX, two such SETs in a transaction, and PEXPIRE. A third of all requests are
 * equivalent scripts; some compute an absolute expiry from TIME. After a write with an unknown
 * outcome, the key is not read again.
 *
 * Failures: `died_early`, `lives_on`, `came_back`, `ttl` and `reply`. */
#pragma once

#include "sim/node/cluster_app.h"

#define CLUSTER_LIVES_CLIENTS  6
#define CLUSTER_LIVES_APART_MS 100 /* correct clocks differ by less than this */

struct cluster_lives;

struct cluster_lives *cluster_lives_new(struct cluster_sim *s);
void cluster_lives_free(struct cluster_lives *l);

void cluster_lives_begin(struct cluster_lives *l);
void cluster_lives_mark(struct cluster_lives *l); /* starts measuring progress */
/* Returns NULL if, since the mark, a key has expired and every node except `but` (0: no exception)
 * has served writes and reads. Otherwise returns what is missing. */
const char *cluster_lives_missing(const struct cluster_lives *l, unsigned but);
uint64_t cluster_lives_done(const struct cluster_lives *l);
