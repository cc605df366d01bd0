/* The data directory: who it is, that nobody else uses it, and its parts.
 *
 *   torc.identity   cluster, node, log, actor, clock: log/identity.h
 *   torc.lock       held while a process uses the directory; what is written there means nothing
 *   torc.ballast    room for a start on a full disk: host/ballast.h
 *   log/            segments of the commit log, and how far it is synced: log/synced_file.h
 *   rocks/          the cold tier; its meta rows: "birth", "log", "life" and "anew" (below), and
 *                   "keyspaces" (node/node.h), "users" (acl/users.h) and "password"
 *                   (command/access/password_start.h)
 *   snapshots/      copies of all this, each usable as a data directory
 *
 * "birth" is text: `partitions=256 node=NAME`, what was chosen when the directory was made.
 * "log" is text: `id=HEX needed=POSITION`, the log that the tier was filled from, and from where on
 * the tier needs it; written before the log is cut there, so a log that begins above has a gap.
 * "boot" is text: `boot=NUMBER`, of the last start, see datadir_boot().
 * "life" is text: `id=HEX doubtful=0|1 place=INODE`, that of torc.lock, by which a copy of a
 * member's directory is known and refused: another id after a snapshot was restored or a loss of
 * log accepted, so that no replica of a Raft group comes back that forgot what it promised.
 * Doubtful: a start that would accept a loss has begun and not told whether there was one.
 * "anew" is text: `cluster=HEX node=HEX replicas=NUMBER done=0|1`, of the cluster that this node
 * founded with what it had of a former one (cluster/driver/cluster.h). It counts while the identity
 * names that cluster, and is written before it does. Not done: each start goes on, whatever the
 * settings say. */
#pragma once

#include <stdbool.h>

#include "host/ballast.h"
#include "log/disk.h"
#include "log/identity.h"
#include "node/config.h"
#include "store/tier.h"

#define DATADIR_ERROR_BYTES 1024
#define DATADIR_LOCK_FILE   "torc.lock"

struct datadir {
    struct disk *disk, *log_disk, *tier_disk;
    bool deleted; /* atomic: datadir_deleted() has found it so */
    int lock_fd;
    struct identity identity;
    struct synced_file *log_synced; /* may be NULL */
    struct ballast ballast;
    struct tier *tier;
    char *path;   /* as in the settings, for people: another directory may be there by now */
    char *pinned; /* for all access to files: disk_posix_pinned() */
    unsigned partitions;
    uint64_t life; /* settled by datadir_begin(): groups_set_birth() (group/groups.h) */
    bool life_doubtful;
    enum identity_log log_past; /* settled by datadir_begin() */
    bool log_copied;            /* the file system writes anew what the log overwrites */
    uint64_t anew;       /* founding anew: groups_set_anew() (group/groups.h); 0: not, or done */
    uint64_t anew_node;  /* which node it was before */
    uint64_t log_needed; /* as in "log"; 0: not known, of a directory that an older Torc made */
    char name[65];       /* of the node */
};

/* Whether a file in log/ is a segment by its name. Other programs may keep files there, too. */
bool datadir_is_segment(const char *name);
/* Whether a server has kept data at `path`. Changes nothing there. */
bool datadir_exists(const char *path);

/* Locks, reads or makes the identity, opens the cold tier. `cold_files`: so many files of it may
 * stay open; 0: any number. A failure sets only ret_dir->identity, as far as it was read. */
int datadir_open(const struct settings *s, const struct config_sizes *sizes,
                 struct tier_policy policy, unsigned cold_files, struct datadir *ret_dir,
                 char error[DATADIR_ERROR_BYTES]);
/* Whether the cold tier was deleted since the start, or a call has said so of the log. A rename
 * does not count. Once true it stays true, and the identity is no longer saved. Any thread; it
 * waits for the disk. */
bool datadir_deleted(struct datadir *dir, bool log_deleted);
/* Before the log is opened in a way that may accept a loss. */
int datadir_doubt(struct datadir *dir);
/* The log has been opened: settles life, actor and clock for this run and saves the identity. */
int datadir_begin(struct datadir *dir, const struct settings *s, bool log_torn, bool log_loss,
                  uint64_t now_ms);
/* Reserves stamps as identity_clock_next() says. *ret_moved tells whether clock_max moved. */
int datadir_reserve(struct datadir *dir, uint64_t now_ms, uint64_t wanted, bool *ret_moved);
/* Saves the identity with that mark, unless it has it. Any thread; it waits for the disk. */
int datadir_upgrade(struct datadir *dir, enum identity_mark mark);
struct identity datadir_identity(const struct datadir *dir); /* any thread */
/* The cluster that this directory belongs to; 0: none yet. Once it is set it stays. ST_EXISTS */
uint64_t datadir_cluster(const struct datadir *dir);
int datadir_set_cluster(struct datadir *dir, uint64_t cluster);
/* The cluster that was founded anew has its state, durably. */
int datadir_anew_done(struct datadir *dir);
/* A number for this start, greater than all before: of this directory, and as a rule of those that
 * it was restored from, for it is not below the wall clock's milliseconds. */
int datadir_boot(struct datadir *dir, uint64_t *ret_boot);
/* The log below this position is needed no more. */
int datadir_log_needed(struct datadir *dir, uint64_t lsn);
/* In order: the log is synced and closed, last_stamp is the highest given. */
int datadir_end(struct datadir *dir, uint64_t last_stamp);
void datadir_close(struct datadir *dir);
