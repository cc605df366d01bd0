/* What one backup holds, or one point in time (backup/backup_points.h): its keyspaces, and the
 * pages that have their rows. JSON, compressed, under backups/NAME; the name is the moment, as
 * 20261220T113000Z. Each is complete by itself. The zstd frame has a checksum; one without, as
 * earlier builds wrote them, is read, too. Readers ignore fields that they don't know, so a field
 * that an older one can do without needs no new format.
 *
 * A partial backup is under partial/NAME, and its name is like 20261220T113000Z-partial. It has
 * format 2, which builds that don't know its field "lacks" refuse.
 *
 * One with a head or node of a collection, partial or not, has format 3: older builds would restore
 * those as strings. Such a keyspace has "collections": 1, and a page of nodes has a 1 as its fifth
 * field. A restore of a point in time reads all manifests on its way, so one of format 3 is enough
 * to stop an older build.
 *
 * One with a keyspace with SIBLINGS has format 4, and that keyspace has "siblings": 1. */
#pragma once

#include "backup/backup_page.h"
#include "client/client.h"

#define BACKUP_NAME_BYTES   40
#define BACKUP_POINT_BYTES  96 /* the name of a point in time */
#define BACKUP_LAYERS_MAX   8
#define BACKUP_ID_CHARS     16 /* of a cluster's id */
#define BACKUP_SECOND_CHARS 15 /* of any of these names: the moment without its zone */

struct backup_keyspace {
    char name[CLIENT_KEYSPACE_BYTES_MAX + 1];
    uint64_t ttl_ms;
    uint64_t history_s;   /* HISTORY; 0: none */
    uint32_t space;       /* the number of its rows: another one once it was flushed */
    unsigned layer;       /* its partitions are those of this layer */
    unsigned replicas;    /* 0: as databases 0 to 15 of the target have them */
    unsigned read, write; /* of MODE quorum; 0: it is strong */
    unsigned number;      /* DB; 0: none */
    bool one_partition;   /* PARTITIONS 1 */
    bool siblings;        /* SIBLINGS */
    bool collections;     /* its pages have heads or nodes */
    struct backup_sum sum;
    struct backup_page *pages;
    size_t page_count;
};

struct backup_whole {
    unsigned layer, partition;
};

struct backup_setting { /* of the cluster: one that was given, by CLUSTER SET or the founders */
    char name[64], value[256];
};

struct backup_manifest {
    int64_t id;                        /* by which nodes know it for a while; 0: unknown */
    char cluster[BACKUP_ID_CHARS + 1]; /* backup/backup_origin.h; "": an earlier build made it */
    uint64_t moment_ms, still_us;      /* still: for so long writes waited */
    unsigned partitions;
    struct backup_keyspace *keyspaces;
    size_t keyspace_count;
    struct buffer users; /* backup/backup_users.h; empty: they were left out */
    struct backup_setting *settings;
    size_t setting_count;
    struct backup_whole
        *lacks;        /* partitions that a partial backup lacks, ascending in each layer */
    size_t lack_count; /* 0: it is whole */
    /* of a point in time */
    char after[BACKUP_POINT_BYTES]; /* the point before it; "": the backup itself */
    struct backup_whole *wholes;    /* all rows of these are there, not only changed ones */
    size_t whole_count;
    /* of a restore: what changed behind the pages; NULL: nothing */
    struct backup_later *later;
    struct backup_longest longest; /* known once the rows are verified; no row is longer */
};

struct backup_later {
    /* Rows as in pages, the latest first: of each key the first one counts, and nothing that the
     * pages have. One that has expired says that the key went. ST_NOTFOUND: no more of that
     * keyspace; the next call begins anew. */
    int (*next)(struct backup_later *l, const struct backup_keyspace *k, struct failure *failure,
                struct buffer *rows);
};

void backup_manifest_free(struct backup_manifest *m);
void backup_manifest_add_page(struct backup_keyspace *k, const struct backup_page *page);
/* Removes all keyspaces but the one with that `space`, if it is there. */
void backup_manifest_keep(struct backup_manifest *m, uint32_t space);
void backup_manifest_add_lack(struct backup_manifest *m, unsigned layer, unsigned partition);
/* false: it is too long, or there are too many. */
bool backup_manifest_add_setting(struct backup_manifest *m, const char *name, const char *value);
bool backup_manifest_has_collections(const struct backup_manifest *m);
uint64_t backup_manifest_rows(const struct backup_manifest *m);
uint64_t backup_manifest_bytes(const struct backup_manifest *m); /* of its pages, as stored */

/* The name of a backup of that moment; names are ordered as moments are. */
void backup_manifest_name(uint64_t moment_ms, char ret_name[BACKUP_NAME_BYTES]);
/* The object of the backup with that name, whole or partial. */
void backup_manifest_object(const char *name, char ret_object[STORE_NAME_BYTES_MAX + 1]);
/* Writes it under the name of its moment, or one that follows when that is taken. */
int backup_manifest_put(struct store *s, const struct backup_manifest *m, struct failure *failure,
                        char ret_name[BACKUP_NAME_BYTES]);
int backup_manifest_get(struct store *s, const char *name, struct failure *failure,
                        struct backup_manifest *ret_manifest);
/* The same under any name of an object. */
int backup_manifest_put_as(struct store *s, const char *object, const struct backup_manifest *m,
                           struct failure *failure);
int backup_manifest_get_as(struct store *s, const char *object, struct failure *failure,
                           struct backup_manifest *ret_manifest);
/* Names of all whole ones, the oldest first; without the folder: item.name + BACKUP_FOLDER_BYTES.
 */
#define BACKUP_FOLDER         "backups/"
#define BACKUP_PARTIAL_FOLDER "partial/"
#define BACKUP_FOLDER_BYTES   (sizeof(BACKUP_FOLDER) - 1)
_Static_assert(sizeof(BACKUP_PARTIAL_FOLDER) == sizeof(BACKUP_FOLDER), "names begin at one offset");
int backup_manifest_list(struct store *s, struct failure *failure, struct store_list *ret_list);
