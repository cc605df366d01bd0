/* The object store that holds backups. Objects are written atomically.
 *
 *   torc-backup.json      marks the location as a store, and gives its format
 *   pages/ab/abcdef...    rows, named by their contents (backup/backup_page.h)
 *   backups/NAME          a backup's manifest, written last (backup/backup_manifest.h)
 *   partial/NAME          the manifest of a partial backup (backup/backup_partial.h)
 *   points/BACKUP/POINT   the manifest of a point in time (backup/backup_points.h)
 *   changes/BACKUP/...    the rows of points in time, and their summary (backup/backup_summary.h)
 *   verified/NAME         that backup was restored and compared
 *   follows/ID            that cluster may continue these backups (backup/backup_origin.h)
 *   serials/N-NAME        that backup's place in their order (backup/backup_order.h)
 *   holds/ID-NAME         that backup is being restored (backup/backup_hold.h)
 *   running/create-ID     a `create` is running (backup/backup_turns.h)
 *   running/prune-ID      a `prune` is running
 *
 * The location is a directory, or s3://bucket/prefix (objstore/store_place.h). Both use the same
 * names, marker and encryption.
 *
 * Objects are durable once store_sync() has returned. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "client/failure.h"
#include "objstore/store_key.h"
#include "objstore/store_list.h"

#define STORE_MARK        "torc-backup.json"
#define BACKUP_PAGES      "pages/"
#define BACKUP_HOLDS      "holds/"
#define STORE_PART_ENDING ".part" /* suffix of a half-written object */

struct store;

struct store_options {
    bool create;                 /* create the store if the location is absent or empty */
    const struct store_key *key; /* NULL: the store is not encrypted */
    const char *endpoint_url;    /* S3 endpoint; NULL: from the environment */
    uint64_t timeout_ms;         /* S3 inactivity timeout; 0: none */
    bool with_users;             /* include users even in unencrypted backups */
    void (*warn)(const struct failure *warning); /* called by store_open(); may be NULL */
};

/* ST_NOTFOUND: the location holds no backups. ST_DENIED: they are encrypted with another key, or a
 * key is given for unencrypted backups. */
int store_open(const char *where, const struct store_options *options, struct failure *failure,
               struct store **ret_store);
/* Reopens the store in a forked child, which lacks the threads of `s`. */
int store_open_again(const struct store *s, struct failure *failure, struct store **ret_store);
/* Returns the key of the hash that names pages, or NULL if the store is not encrypted. */
const uint8_t *store_names_key(const struct store *s);
bool store_with_users(const struct store *s);
void store_close(struct store *s); /* NULL is allowed */

int store_put(struct store *s, const char *name, struct slice bytes, struct failure *failure);
/* Like store_put(), but returns ST_EXISTS if there is such an object. A store without conditional
 * writes replaces it instead. */
int store_put_new(struct store *s, const char *name, struct slice bytes, struct failure *failure);
/* Creates an object that is only listed, never read. It is empty even in an encrypted store, so a
 * full disk or bucket may still accept it. */
int store_touch(struct store *s, const char *name, struct failure *failure);
/* Writes the object in the background, in parallel with others. Takes the bytes: *bytes is empty
 * afterwards. A failure is returned by store_sync(), or already by a later call. */
int store_put_later(struct store *s, const char *name, struct buffer *bytes,
                    struct failure *failure);
/* ST_NOTFOUND also fills *failure. */
int store_get(struct store *s, const char *name, struct failure *failure, struct buffer *out);
int store_remove(struct store *s, const char *name, struct failure *failure);
/* Lists the objects whose names begin with `folder`, which ends with a slash. */
int store_list(struct store *s, const char *folder, struct failure *failure,
               struct store_list *ret_list);
/* The same, for only those whose names within the folder sort after `after`. */
int store_list_after(struct store *s, const char *folder, const char *after,
                     struct failure *failure, struct store_list *ret_list);
/* Removes half-written objects that killed processes left under `folder`, if last modified before
 * before_ms. Folder "" covers only STORE_MARK. Errors are ignored: the next call tries again. */
void store_clear(struct store *s, const char *folder, uint64_t before_ms);
int store_sync(struct store *s, struct failure *failure);
