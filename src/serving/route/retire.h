/* Rows of keyspaces' incarnations that were flushed or dropped leave this shard's engine, but not
 * before they may.
 *
 * What a partition's log says about an incarnation is carried out alike by all replicas, also when
 * a start applies it again, and some of it is answered, or remembered (requests.h). So its rows
 * stay until each group of this shard has closed it (machine_gate.c), and the tier has that. Those
 * of MODE quorum stay until its replicas have moved what outlives a flush
 * (replica/replica_flushed.c). Leaders close what their view calls old by themselves, whatever
 * became of who flushed it.
 *
 * A keyspace that was dropped has no incarnation that could close the last one: its rows go with
 * the next ones, and who has an older view may find none. */
#pragma once

#include <stdint.h>

struct front;
struct reach;

/* This shard's view has it no more. */
void retire_incarnation(struct reach *r, uint32_t incarnation);
/* Now and then. What is behind it: shard->retired_epoch. */
void retire_tick(struct front *f);
void retire_free(struct reach *r);
