/* The steps of BACKUP BEGIN (relay/backup.h) at a partition's leader. Each is routed like a
 * command:
 *
 *   HOLD   pauses writes; answered once all log entries are applied
 *   IMAGE  takes a snapshot of the rows
 *   LOOK   resumes writes. If nothing has changed since HOLD, it is answered once a majority
 *          has confirmed that this node was still the leader
 *   DROP   resumes writes, and frees the image
 *
 * In a keyspace of MODE quorum each owner is asked (route/backup/backup_places.h). New writes wait,
 * and those that it is coordinating finish first. From IMAGE on it accepts no writes from other
 * owners.
 *
 * A local timer ends the hold after serve_backup_hold_us(), even if the coordinator fails. Writes
 * that waited for one hold start before the next hold does.
 *
 * A request, after the head of machine/machine.h: u8 step | u64 id | u32 the latest keyspace
 * incarnation that the coordinator knows | u64 the image's layout (route/backup/backup_images.h).
 * An answer: u64 node | for a quorum owner, the writes that it has seen (replica/dots.h). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define BACKUP_HOLD_US 100000 /* at the default election timeout */

/* Marks an owner's dots as incomplete: the set overflowed, so the owner may hold more writes. */
#define BACKUP_DOT_MORE ((struct dot){.actor = UINT64_MAX, .counter = 1})

struct buffer;
struct reach;
struct serve_item;

enum backup_step { BACKUP_HOLD = 1, BACKUP_IMAGE, BACKUP_LOOK, BACKUP_DROP };

/* The longest hold: backup-pause, or a third of the election timeout if that is longer. */
uint64_t serve_backup_hold_us(const struct reach *r);
void serve_backup_write(struct buffer *out, enum backup_step step, uint64_t id,
                        uint32_t incarnation, uint64_t layout);
/* Starts the item and returns true if it is a backup step. */
bool serve_backup(struct serve_item *i);
void serve_backup_stop(struct serve_item *i);
/* Blocks the item and returns true if it is a write to a paused owner. */
bool serve_backup_parks(struct serve_item *i);
void serve_backup_free(struct reach *r); /* ends all holds; the caller then stops their items */
