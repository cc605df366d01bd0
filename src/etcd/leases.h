/* Leases. Grant, KeepAlive and expiry are writes to the store. So an election renews no lease, and
 * a deposed leader expires none.
 *
 * Deadlines use a separate lease clock. Each of these writes, and upkeep, advances that clock by
 * the elapsed wall time, capped at LEASE_STEP_MS_MAX. Each deadline includes that much slack, so
 * neither an outage nor one jump of the wall clock ends a lease early. Each further forward jump
 * between two renewals can shorten the lease by up to that cap.
 *
 * A lease ends in two stages. It gets the deadline 0, and counts as absent from then on. Its keys
 * are then deleted, at most LEASE_STEP_KEYS per revision. The lease's entries are deleted with the
 * last key.
 *
 *   'L' entry:  varint TTL in seconds | varint deadline
 *
 * The calls append their replies without the header. */
#pragma once

#include "etcd/proto.h"
#include "etcd/state.h"

#define LEASE_STEP_MS_MAX 500
#define LEASE_STEP_KEYS   1000
#define LEASE_TTL_S_MIN   2 /* both TTL limits match etcd's */
#define LEASE_TTL_S_MAX   INT64_C(9000000000)

bool etcd_lease_lives(struct etcd *e, int64_t id);

enum etcd_error etcd_lease_grant(struct etcd *e, const Etcd__Grant *grant, struct buffer *out);
void etcd_lease_keep_alive(struct etcd *e, int64_t id, struct buffer *out);
/* Sets *ret_more if keys remain. The caller then repeats the call with `again` set. */
enum etcd_error etcd_lease_revoke(struct etcd *e, int64_t id, bool again, bool *ret_more);
enum etcd_error etcd_lease_time_to_live(struct etcd *e, const Etcd__TimeToLive *ask,
                                        struct buffer *out);
enum etcd_error etcd_lease_list(struct etcd *e, struct buffer *out);

/* Advances the lease clock if due, and revokes some expired leases, each in its own revision.
 * Returns true if more have expired. */
bool etcd_lease_upkeep(struct etcd *e);
