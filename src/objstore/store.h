/* Where backups are kept: objects under names with slashes, written once and whole.
 *
 *   torc-backup.json      marks the place, with the format of what is in it
 *   pages/ab/abcdef...    rows, named by their contents (backup/backup_page.h)
 *   backups/NAME          a backup's manifest, written last (backup/backup_manifest.h)
 *   partial/NAME          the manifest of a partial backup (backup/backup_partial.h)
 *   points/BACKUP/POINT   the manifest of a point in time (backup/backup_points.h)
 *   changes/BACKUP/...    the rows of points in time
 *   verified/NAME         that backup was restored and compared
 *   damaged/ID            the next backup stores that page again (backup/backup_page.h)
 *   follows/ID            that cluster may continue these backups (backup/backup_origin.h)
 *   running/create-ID     a `create` is running (backup/backup_turns.h)
 *   running/prune-ID      a `prune` is running
 *
 * The place is a directory, or s3://bucket/prefix: objstore/store_place.h. Names, the mark and
 * encryption are the same in both.
 *
 * What was put is there, whole, after a power cut once store_sync() has returned. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "client/failure.h"
#include "objstore/store_key.h"
#include "objstore/store_list.h"

#define STORE_MARK        "torc-backup.json"
#define BACKUP_PAGES      "pages/"
#define BACKUP_DAMAGED    "damaged/" /* and a page's id: it was read, and is not to be used again */
#define STORE_PART_ENDING ".part"    /* of an object that is half written */

struct store;

struct store_options {
    bool create;                 /* it is made where nothing is, or where an empty directory is */
    const struct store_key *key; /* NULL: what is there is not encrypted */
    const char *endpoint_url;    /* of S3; NULL: as the environment says */
    uint64_t timeout_ms;         /* S3: so long without a byte; 0: for ever */
    bool with_users;             /* backups made there have users even if they are not encrypted */
    void (*warn)(const struct failure *warning); /* called by store_open(); may be NULL */
};

/* ST_NOTFOUND: there are no backups there. ST_DENIED: they are encrypted by another key, or one is
 * given and they are not. */
int store_open(const char *where, const struct store_options *options, struct failure *failure,
               struct store **ret_store);
/* The same place once more, for a process that was forked: none of the threads of `s` is there. */
int store_open_again(const struct store *s, struct failure *failure, struct store **ret_store);
/* By which pages are named; NULL: by none. */
const uint8_t *store_names_key(const struct store *s);
bool store_with_users(const struct store *s); /* as the options say */
void store_close(struct store *s);            /* NULL is allowed */

int store_put(struct store *s, const char *name, struct slice bytes, struct failure *failure);
/* An object that is only listed, never read. It has no bytes, also where others are encrypted, so
 * a full disk or bucket may still take it. */
int store_touch(struct store *s, const char *name, struct failure *failure);
/* May return while the object is still on its way, several at a time: store_sync() says whether
 * they are there. Takes the bytes: *bytes is empty afterwards. What failed may also be said by the
 * next call. */
int store_put_later(struct store *s, const char *name, struct buffer *bytes,
                    struct failure *failure);
/* ST_NOTFOUND also fills *failure. */
int store_get(struct store *s, const char *name, struct failure *failure, struct buffer *out);
int store_remove(struct store *s, const char *name, struct failure *failure);
/* All whose names begin with `folder`, which ends with a slash. */
int store_list(struct store *s, const char *folder, struct failure *failure,
               struct store_list *ret_list);
/* Removes what processes left behind that were killed while they put an object, if nothing was
 * written to it since: below `folder`, or, "", of STORE_MARK. What can't be removed stays for the
 * next time. */
void store_clear(struct store *s, const char *folder, uint64_t before_ms);
int store_sync(struct store *s, struct failure *failure);
