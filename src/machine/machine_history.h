/* Histories (history.h) in a partition's log.
 *
 * The gate says which keyspaces have one. A command does not: a coordinator with an old view would
 * write without an event. The gate has an entry for each database that ever had a history:
 *
 *   u8 db | u32 keyspace | u32 history | u32 seconds | u64 epoch
 *
 * Both commands have a head (machine.h) that names the database, and may be applied any number of
 * times. Behind that head:
 *
 *   MACHINE_HISTORY   u32 history | u32 seconds | u64 epoch
 *       What the cluster log said at that epoch. It replaces an entry of an earlier epoch.
 *   MACHINE_EXPIRED   u32 history | n x (u32 length | name | u32 length | value)
 *       Due rows that the leader has found. Rows older than the command's incarnation get no event.
 *
 * A standalone node writes gates too, with epoch 0. It goes by its map, but so no write escapes
 * when its partitions become groups. */
#pragma once

#include "call/history.h"
#include "machine/machine_bytes.h"
#include "machine/machine_gate.h"

/* As the incarnation of MACHINE_EXPIRED: all its rows are removed without events. */
#define MACHINE_EXPIRED_SILENT ROW_KEYSPACE_IDS

/* id 0: the keyspace has none in this partition. */
struct history machine_history_find(const struct machine_gate *gate, uint32_t keyspace);
/* The database's entry; zeros if there is none. */
struct history machine_history_of_db(const struct machine_gate *gate, unsigned db,
                                     uint64_t *ret_epoch);
uint64_t machine_history_dbs(const struct machine_gate *gate); /* that have one, a bit each */
void machine_history_write_switch(struct buffer *out, const struct history *h, uint64_t epoch);

/* Asks for the gate and the heads of its histories. false: the entry's writes have no events. */
bool machine_history_need(struct machine *m, struct group_apply *apply);
void machine_history_prepare(struct machine *m, struct group_apply *apply,
                             const struct machine_opened *o);
void machine_history_apply(struct machine *m, struct group_apply *apply,
                           const struct machine_opened *o, struct buffer *out);

/* --- on a standalone node --- */

/* Writes the partition's gate as the map says, but without the databases in `off`. */
void machine_history_gate_alone(struct shard *s, uint16_t place, uint64_t off);
/* KEYSPACE ... HISTORY, with all shards held. */
void machine_history_switch_alone(struct shard *s, unsigned db, uint32_t seconds);
