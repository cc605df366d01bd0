/* Leases. Grant, KeepAlive and the end of a lease are writes to the store, so an election renews
 * nothing, and a deposed leader ends nothing.
 *
 * Deadlines are times of the lease clock. Each of these writes, and upkeep, moves that clock by the
 * time since its last step, but by LEASE_STEP_MS_MAX at most; a deadline has that much to spare. So
 * neither an outage nor a jump of the wall clock ends a lease early. Each further jump ahead
 * between two renewals can take as much from it.
 *
 * A lease ends in two stages. It gets the deadline 0, and counts as absent from then on. Its keys
 * are then deleted, at most LEASE_STEP_KEYS a revision, and its entries go with the last of them.
 *
 *   'L' entry:  varint TTL in seconds | varint deadline
 *
 * The calls append their replies without the header. */
#pragma once

#include "etcd/proto.h"
#include "etcd/state.h"

#define LEASE_STEP_MS_MAX 500
#define LEASE_STEP_KEYS   1000
#define LEASE_TTL_S_MIN   2 /* both as in etcd */
#define LEASE_TTL_S_MAX   INT64_C(9000000000)

bool etcd_lease_lives(struct etcd *e, int64_t id);

enum etcd_error etcd_lease_grant(struct etcd *e, const Etcd__Grant *grant, struct buffer *out);
void etcd_lease_keep_alive(struct etcd *e, int64_t id, struct buffer *out);
/* `again`: an earlier call has left keys. *ret_more: so has this one. */
enum etcd_error etcd_lease_revoke(struct etcd *e, int64_t id, bool again, bool *ret_more);
enum etcd_error etcd_lease_time_to_live(struct etcd *e, const Etcd__TimeToLive *ask,
                                        struct buffer *out);
enum etcd_error etcd_lease_list(struct etcd *e, struct buffer *out);

/* Steps the clock if that is due, and ends some leases that have expired, each in a revision of its
 * own. true: more have expired. */
bool etcd_lease_upkeep(struct etcd *e);
