/* The steps of BACKUP BEGIN (relay/backup.h) at a partition's leader, each a request like a
 * command:
 *
 *   HOLD   no write becomes an entry from now on; answered once all entries are applied
 *   IMAGE  the rows are frozen as they are
 *   LOOK   writes go on. Answered once a majority has confirmed that this node still led, if
 *          nothing had changed since HOLD
 *   DROP   writes go on, and the image goes
 *
 * In a keyspace of MODE quorum each owner is asked (route/backup_places.h): writes that come to it
 * wait, those that it coordinates end first, and from IMAGE on it takes none of others.
 *
 * A timer of this node ends the hold after serve_backup_hold_us(), whatever becomes of the node
 * that asked for it. Writes that waited for one hold begin before the next one does.
 *
 * What follows the head of machine/machine.h: u8 step | u64 id | u32 the last incarnation of a
 * keyspace that the coordinator knows; earlier builds leave that out. An answer: u64 node | of an
 * owner, the writes that it has seen (replica/dots.h). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define BACKUP_HOLD_US 100000 /* at the default election timeout */

/* Among an owner's dots: it has had no room for some, and may hold more than they say. */
#define BACKUP_DOT_MORE ((struct dot){.actor = UINT64_MAX, .counter = 1})

struct buffer;
struct node;
struct reach;
struct serve_item;

enum backup_step { BACKUP_HOLD = 1, BACKUP_IMAGE, BACKUP_LOOK, BACKUP_DROP };

/* The longest hold: a third of the election timeout. */
uint64_t serve_backup_hold_us(const struct node *node);
void serve_backup_write(struct buffer *out, enum backup_step step, uint64_t id,
                        uint32_t incarnation);
/* Whether the item is such a step; then it is begun, or over. */
bool serve_backup(struct serve_item *i);
void serve_backup_stop(struct serve_item *i);
/* Whether the item is a write to an owner that stands still: then it waits. */
bool serve_backup_parks(struct serve_item *i);
void serve_backup_free(struct reach *r); /* all holds end; their items are stopped next */
