/* Clients that give keys a time to live, through any node of a simulated cluster, and look whether
 * they are there.
 *
 * Each key is written by one client, and has a name of its own. So what is true of it is known, in
 * the world's time: a write that was sent at s and acknowledged at a, with a life of L,
 *
 *   there      to every read that is answered before  s + L - skew
 *   gone       to every read that is sent after       a + L + skew
 *   in between either; but once it was seen gone it stays so
 *
 * and PTTL says a time that fits the same bounds. Skew is max-clock-skew, and what the right clocks
 * of the simulation differ by. Nothing is allowed for latency: it lies between sent and answered.
 *
 * Writes are SET with PX, two keys at once in a transaction, and PEXPIRE. A third of all requests
 * are scripts that do the same; some ask for the TIME, and say until when the key lives. A key
 * whose write has an outcome that nobody knows is not looked at again.
 *
 * Failures: `died_early`, `lives_on`, `came_back`, `ttl` and `reply`. */
#pragma once

#include "sim/cluster/cluster_app.h"

#define CLUSTER_LIVES_CLIENTS  6
#define CLUSTER_LIVES_APART_MS 100 /* right clocks differ by less than that */

struct cluster_lives;

struct cluster_lives *cluster_lives_new(struct cluster_sim *s);
void cluster_lives_free(struct cluster_lives *l);

void cluster_lives_begin(struct cluster_lives *l);
void cluster_lives_mark(struct cluster_lives *l); /* progress counts from here on */
/* NULL: since the mark every node but this one (0: every one) has taken writes and reads from
 * clients, and keys were seen to die. Else what is missing. */
const char *cluster_lives_missing(const struct cluster_lives *l, unsigned but);
uint64_t cluster_lives_done(const struct cluster_lives *l);
