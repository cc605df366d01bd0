/* A shard's backup images. An image is a snapshot of one partition, taken while its writes were
 * paused. A client of any shard of this node reads it page by page. relay/backup.h explains how all
 * images show the same moment.
 *
 * An image need not wait for a flush: rows that are not in the cold tier yet are read from memory,
 * and are flushed within a minute (store/engine_flush.c). Only a request for the changes since
 * another backup waits, because flushes record which keys have changed. After a recent request of
 * that kind, all shards flush at once.
 *
 * While images exist, overwritten rows and rows of dropped keyspaces stay on this node's disk. So a
 * backup loses its images when disk space runs low, or when it is not read: for BACKUP_CLAIM_US
 * before the first read, for BACKUP_IDLE_US afterwards.
 *
 * The shard remembers fully read images for BACKUP_IDLE_US, and the engine records which keys are
 * written after them. So the next backup need not read all rows. This state is local to the node,
 * and is lost on restart.
 *
 * A backup ignores the rows of an incarnation that is being filled (route/reshard/reshard.h). After
 * the switch the next one needs them, although they have not changed. So each image has a `layout`
 * that a switch changes, and only an image of the same layout can be its base. */
#pragma once

#include <stdint.h>

#include "call/call.h"
#include "route/backup/backup_rows.h"

#define BACKUP_CLAIM_US   (UINT64_C(120) * 1000000)
#define BACKUP_IDLE_US    (UINT64_C(1800) * 1000000)
#define BACKUP_PAGE_BYTES (256u << 10) /* sending a page blocks the shard's other clients */
#define BACKUP_SETS_MAX   4            /* per shard; one more evicts the least recently read */
#define BACKUP_GIVEN_MAX  64           /* ended backups kept as bases: archives differ in pace */

#define BACKUP_CLOCK_TEXT                                                                       \
    "TRYAGAIN a node's clock is off, and the node does not know the time of the majority: set " \
    "its clock right"

/* The time that backups use. In a cluster it is the majority's time, whatever this node's clock
 * says. Returns 0 if this node's clock is wrong and the majority's time is unknown. */
uint64_t backup_now_ms(const struct front *f);

/* The client's error text for a failure of backup_image(), which must run on the shard's thread or
 * with the shard held:
 *   ST_AGAIN        the flush backlog is too large, or writers wait for disk space
 *   ST_NOSPACE      disk space is low
 *   ST_UNSUPPORTED  persistence is off
 *   ST_RANGE        backup_now_ms() is 0 */
const char *backup_image_error(int st);
int backup_image(struct front *f, uint64_t id, uint16_t place, uint64_t layout);
void backup_free(struct front *f, uint64_t id); /* ignores an unknown id */
void backup_front_free(struct front *f);        /* frees all; no shard may have clients left */
void backup_turn_end(struct front *f);

/* Replies with a page, numbered from 0: [next page number, or 0 after the last; rows in the format
 * of wire/backup_row.h]. If `since` is not 0, sends only the changes since that backup, or null if
 * they are not known. For CMD_ASYNC. */
void backup_read(struct call *c, uint64_t id, uint16_t place, enum backup_part part, uint64_t page,
                 uint64_t since);
/* Ends the backup on all shards of this node. */
void backup_end(struct front *f, uint64_t id);
