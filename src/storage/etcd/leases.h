/* Leases. Grant and expiry are writes to the store, so a deposed leader expires none.
 *
 * A stored deadline is never before the lease's end. The leader pads it by LEASE_PAD_TTLS times the
 * TTL, and keeps the real end in a note (lease_notes.h). A renewal within the padding changes only
 * the note; like a read, it is answered once the leadership is confirmed. When a note is due,
 * upkeep trims the deadline, and the lease expires. A new leader has no notes, so it counts each
 * padded lease as just renewed, but never beyond its stored deadline.
 * Runs without notes expire by the stored deadline and write unpadded ones.
 *
 * Deadlines use a separate lease clock. Upkeep and each write of a deadline advance that clock by
 * the elapsed wall time, capped at LEASE_STEP_MS_MAX. Each deadline includes that much slack, so
 * neither an outage nor one jump of the wall clock ends a lease early. Each further forward jump
 * between two renewals can shorten the lease by up to that cap.
 *
 * A lease ends in two stages. It gets the deadline 0, and counts as absent from then on. Its keys
 * are then deleted, at most LEASE_STEP_KEYS per revision. The lease's entries are deleted with the
 * last key.
 *
 *   'L' entry:  varint TTL in seconds | varint deadline | [u8 1, if it is padded]
 *
 * The calls append their replies without the header. */
#pragma once

#include "etcd/proto.h"
#include "etcd/state.h"

#define LEASE_STEP_MS_MAX 500
#define LEASE_STEP_KEYS   1000
#define LEASE_PAD_TTLS    5
#define LEASE_PAD_MS_MAX  300000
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
