/* The manifest of a backup or a point in time (backup/backup_points.h) lists its keyspaces and the
 * pages that hold their rows. It is compressed JSON, stored as backups/NAME. NAME is the time, such
 * as 20261220T113000Z. Each backup's manifest is self-contained. The zstd frame has a checksum;
 * frames of earlier builds lack it and are still accepted. Readers ignore unknown fields, so an
 * optional field needs no new format.
 *
 * A partial backup is stored as partial/NAME, with a name like 20261220T113000Z-partial. It has
 * format 2, so builds that don't know its field "lacks" refuse it.
 *
 * A backup with collections, partial or not, has format 3: older builds would restore their heads
 * and nodes as strings. Such a keyspace has "collections": 1, and a page of nodes has a 1 as its
 * fifth field. Restoring a point in time reads all manifests in its chain, so a single one with
 * format 3 stops an older build.
 *
 * A backup with a SIBLINGS keyspace has format 4, and that keyspace has "siblings": 1. One with
 * field TTLs has format 5, and "field_ttls": 1.
 *
 * A backup with function libraries has format 6. A point in time has only their hash if the
 * previous point has the same ones. The same goes for its users. Older builds ignore those, and
 * restore the backup's. */
#pragma once

#include "backup/backup_page.h"
#include "client/client.h"

#define BACKUP_NAME_BYTES   40
#define BACKUP_POINT_BYTES  96 /* the name of a point in time */
#define BACKUP_LAYERS_MAX   8
#define BACKUP_ID_CHARS     16 /* of a cluster's id */
#define BACKUP_SECOND_CHARS 15 /* length of a name's leading "20261220T113000" */

struct backup_limit {
    uint64_t bytes; /* MAXSIZE; 0: none */
    char policy[24];
};

struct backup_keyspace {
    char name[CLIENT_KEYSPACE_BYTES_MAX + 1];
    uint64_t ttl_ms;
    uint64_t history_s;   /* HISTORY; 0: none */
    uint32_t space;       /* the id under which its rows are stored; a flush changes it */
    unsigned layer;       /* its partitions are those of this layer */
    unsigned replicas;    /* 0: as many as the target's databases 0 to 15 have */
    unsigned read, write; /* quorum sizes; 0: a strong keyspace */
    unsigned number;      /* DB; 0: none */
    bool one_partition;   /* PARTITIONS 1 */
    bool siblings;        /* SIBLINGS */
    bool atomic;          /* ATOMIC */
    bool collections;     /* its pages have heads or nodes */
    bool field_ttls;      /* some of those heads have field TTLs */
    struct backup_limit limit;
    struct backup_sum sum;
    struct backup_page *pages;
    size_t page_count;
};

struct backup_whole {
    unsigned layer, partition;
};

struct backup_setting { /* a cluster setting given by CLUSTER SET or at bootstrap */
    char name[64], value[256];
};

struct backup_manifest {
    int64_t id;                        /* the nodes' temporary id for this backup; 0: unknown */
    char cluster[BACKUP_ID_CHARS + 1]; /* see backup/backup_origin.h; "" from older builds */
    uint64_t moment_ms, still_us;      /* still_us: how long writes were paused */
    unsigned partitions;
    struct backup_keyspace *keyspaces;
    size_t keyspace_count;
    /* The server had users; it required a login. False if the server or torc was older. */
    bool had_users, had_login;
    struct buffer users;     /* see backup/backup_users.h; empty: users were left out */
    uint64_t users_hash;     /* of a point's users; 0: it has none */
    bool wants_users;        /* --with-users was given or inherited, even if they were denied */
    struct buffer libraries; /* the payload of FUNCTION DUMP */
    uint64_t libraries_hash; /* of that; 0: there are no libraries */
    struct backup_setting *settings;
    size_t setting_count;
    struct backup_whole
        *lacks;        /* partitions that a partial backup lacks, ascending in each layer */
    size_t lack_count; /* 0: the backup is complete */
    /* Only while a backup is made: the store's latest one before its moment; "": none. */
    char previous[BACKUP_NAME_BYTES];
    /* Only for a point in time: */
    char after[BACKUP_POINT_BYTES]; /* the previous point; "": the backup itself */
    struct backup_whole *wholes;    /* partitions stored in full, not as changes */
    size_t whole_count;
    /* Only during a restore: the changes made after the backup; NULL: none. */
    struct backup_later *later;
    struct backup_longest longest; /* known once the rows are verified; no row is longer */
};

struct backup_later {
    /* Gets the next changed rows in page format, newest first. A key's first row overrides its
     * other rows and the backup's pages. An expired row marks a deleted key. Returns ST_NOTFOUND at
     * the end of the keyspace; the next call starts over. */
    int (*next)(struct backup_later *l, const struct backup_keyspace *k, struct failure *failure,
                struct buffer *rows);
};

void backup_manifest_free(struct backup_manifest *m);
void backup_manifest_add_page(struct backup_keyspace *k, const struct backup_page *page);
/* Removes all keyspaces but the one with that `space`, if it is there. */
void backup_manifest_keep(struct backup_manifest *m, uint32_t space);
void backup_manifest_add_lack(struct backup_manifest *m, unsigned layer, unsigned partition);
/* Returns false if the name or value is too long, or there are too many settings. */
bool backup_manifest_add_setting(struct backup_manifest *m, const char *name, const char *value);
bool backup_manifest_has_collections(const struct backup_manifest *m);
uint64_t backup_manifest_rows(const struct backup_manifest *m);
uint64_t backup_manifest_bytes(const struct backup_manifest *m); /* stored size of its pages */

/* Makes a backup's name from its time. */
void backup_manifest_name(uint64_t moment_ms, char ret_name[BACKUP_NAME_BYTES]);
/* Makes the object name of a complete or partial backup's manifest. */
void backup_manifest_object(const char *name, char ret_object[STORE_NAME_BYTES_MAX + 1]);
/* Stores the manifest, named by its time. If that name is taken, uses the next free one. The backup
 * sorts after m->previous, whatever its name (backup/backup_order.h). */
int backup_manifest_put(struct store *s, const struct backup_manifest *m, struct failure *failure,
                        char ret_name[BACKUP_NAME_BYTES]);
int backup_manifest_get(struct store *s, const char *name, struct failure *failure,
                        struct backup_manifest *ret_manifest);
/* Like backup_manifest_put() and backup_manifest_get(), but with an explicit object name. */
int backup_manifest_put_as(struct store *s, const char *object, const struct backup_manifest *m,
                           struct failure *failure);
/* Returns ST_EXISTS as store_put_new() does. */
int backup_manifest_put_new(struct store *s, const char *object, const struct backup_manifest *m,
                            struct failure *failure);
int backup_manifest_get_as(struct store *s, const char *object, struct failure *failure,
                           struct backup_manifest *ret_manifest);
/* backup_manifest_list() lists the complete backups, in the order in which they were made. A
 * backup's name starts at item.name + BACKUP_FOLDER_BYTES. */
#define BACKUP_FOLDER         "backups/"
#define BACKUP_PARTIAL_FOLDER "partial/"
#define BACKUP_PARTIAL_ENDING "-partial"
#define BACKUP_FOLDER_BYTES   (sizeof(BACKUP_FOLDER) - 1)
_Static_assert(sizeof(BACKUP_PARTIAL_FOLDER) == sizeof(BACKUP_FOLDER), "names begin at one offset");
int backup_manifest_list(struct store *s, struct failure *failure, struct store_list *ret_list);
/* Lists either folder, sorted by name. Both functions leave out files that have neither the name
 * nor the contents of a manifest, such as an operator's notes. */
int backup_manifest_list_in(struct store *s, const char *folder, struct failure *failure,
                            struct store_list *ret_list);
