/* The images that backups have on a shard: each of one partition, made while nothing was written to
 * it, and read page by page by a client of any shard of this node. What makes one moment of all of
 * them is in relay/backup.h.
 *
 * They need not wait for a flush: what is not in the tier yet is read in memory, and is flushed
 * within a minute (store/engine_flush.c). Only who asks for changes since another backup waits, as
 * flushes note which keys have changed. Where that has happened lately, all shards flush at once.
 *
 * While there are any, rows that were overwritten, and those of dropped keyspaces, stay on this
 * node's disk. So a backup loses its images when the disk becomes short, and when it is not read:
 * for BACKUP_CLAIM_US at first, later for BACKUP_IDLE_US.
 *
 * Of images that were read to their end the shard still knows which they were, for BACKUP_IDLE_US,
 * and the engine notes the names of keys that are put since: so that the next backup need not read
 * all rows. That does not outlive the process, nor does it go to another node. */
#pragma once

#include <stdint.h>

#include "call/call.h"
#include "route/backup_rows.h"

#define BACKUP_CLAIM_US   (UINT64_C(120) * 1000000)
#define BACKUP_IDLE_US    (UINT64_C(1800) * 1000000)
#define BACKUP_PAGE_BYTES (256u << 10) /* a shard serves nobody else while it sends one */
#define BACKUP_SETS_MAX   4  /* of a shard; one more ends that which was not read for longest */
#define BACKUP_GIVEN_MAX  64 /* that are over, and may be asked about: archives differ in pace */

#define BACKUP_CLOCK_TEXT                                                                       \
    "TRYAGAIN a node's clock is off, and the node does not know the time of the majority: set " \
    "its clock right"

/* The time of backups: in a cluster that of the majority, whatever this node's clock says.
 * 0: this node's clock is off, and that time is not known. */
uint64_t backup_now_ms(const struct front *f);

/* On the shard's own thread, or by who holds it. ST_AGAIN: too much waits to be flushed, or writers
 * wait for room on the disk; ST_NOSPACE: the disk is short; ST_UNSUPPORTED: the node keeps nothing
 * on disk; ST_RANGE: backup_now_ms() is 0. */
const char *backup_image_error(int st); /* for the client */
int backup_image(struct front *f, uint64_t id, uint16_t place);
void backup_free(struct front *f, uint64_t id); /* nothing when there is none */
void backup_front_free(struct front *f);        /* all; no client is left on any shard */
void backup_turn_end(struct front *f);

/* Replies the page with that number, from 0 on: [the number of the next one, 0: that was the last;
 * its rows, as wire/backup_row.h has them]. `since`: only what differs from the image of that other
 * backup, and null where that is not known; 0: all. For CMD_ASYNC. */
void backup_read(struct call *c, uint64_t id, uint16_t place, enum backup_part part, uint64_t page,
                 uint64_t since);
/* On all shards of this node. */
void backup_end(struct front *f, uint64_t id);
