/* Hashes, compresses and stores the pages of a backup. Hashing and compressing a page takes longer
 * than reading it, so threads do that for up to BACKUP_PACKER_PAGES pages while the caller reads
 * the next ones. They also read a page that the store has already: it is reused only if it is
 * intact. An ETag would not show that, since it says what was uploaded.
 *
 * Pages are stored and added to their keyspaces in submission order, and only inside these calls.
 * After a failure only backup_packer_free() is allowed. */
#pragma once

#include <stdint.h>

#include "backup/backup_manifest.h"
#include "backup/backup_page.h"

#define BACKUP_PACKER_PAGES 3

struct backup_packer;

/* `there`: pages that are already stored. It and `s` must outlive the packer. */
struct backup_packer *backup_packer_create(struct store *s, const struct store_list *there);
/* Pages that were not stored yet are dropped. NULL is allowed. */
void backup_packer_free(struct backup_packer *p);

/* `page` has the partition and the number of rows. Takes the rows: *rows is empty afterwards. May
 * return the failure of an earlier page. */
int backup_packer_add(struct backup_packer *p, struct backup_keyspace *k,
                      const struct backup_page *page, struct buffer *rows, struct failure *failure);
/* Waits until all pages are added to their keyspaces and queued by store_put_later(). */
int backup_packer_finish(struct backup_packer *p, struct failure *failure);
/* The size of the pages written so far, not counting those that the store already had. */
uint64_t backup_packer_new_bytes(const struct backup_packer *p);
