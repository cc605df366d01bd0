/* Histories (history.h) in a partition's log.
 *
 * The gate says which keyspaces have a history. If commands said so, a coordinator with an old view
 * could write without an event. The gate has an entry for each database that ever had a history:
 *
 *   u8 db | u32 keyspace | u32 history | u32 seconds | u64 epoch
 *
 * The two commands below are idempotent. Each has a head (machine.h) that names the database,
 * followed by:
 *
 *   MACHINE_HISTORY   u32 history | u32 seconds | u64 epoch
 *       The cluster log's setting at that epoch. It replaces an entry of an earlier epoch.
 *   MACHINE_EXPIRED   u32 history | n x (u32 length | name | u32 length | value)
 *       Due rows that the leader has found. Rows older than the command's incarnation get no event.
 *
 * A standalone node uses its keyspace map, but also writes gates, with epoch 0. So no write misses
 * its event when the partitions become groups. */
#pragma once

#include "call/history.h"
#include "machine/machine_bytes.h"
#include "machine/machine_gate.h"

/* A MACHINE_EXPIRED with this incarnation removes all its due rows without events. */
#define MACHINE_EXPIRED_SILENT ROW_KEYSPACE_IDS

/* The result has id 0 if the keyspace has no history in this partition. */
struct history machine_history_find(const struct machine_gate *gate, uint32_t keyspace);
/* The database's entry; zeros if there is none. */
struct history machine_history_of_db(const struct machine_gate *gate, unsigned db,
                                     uint64_t *ret_epoch);
uint64_t machine_history_dbs(const struct machine_gate *gate); /* bitmask of dbs with a history */
void machine_history_write_switch(struct buffer *out, const struct history *h, uint64_t epoch);

/* Requests the gate and the heads of its histories with group_need(). Returns false if the entry's
 * writes produce no events. */
bool machine_history_need(struct machine *m, struct group_apply *apply);
void machine_history_prepare(struct machine *m, struct group_apply *apply,
                             const struct machine_opened *o);
void machine_history_apply(struct machine *m, struct group_apply *apply,
                           const struct machine_opened *o, struct buffer *out);

/* --- on a standalone node --- */

/* Writes the partition's gate from the keyspace map, omitting the databases in the bitmask
 * `off`. */
void machine_history_gate_alone(struct shard *s, uint16_t place, uint64_t off);
/* Applies KEYSPACE ... HISTORY. All shards must be held. */
void machine_history_switch_alone(struct shard *s, unsigned db, uint32_t seconds);
