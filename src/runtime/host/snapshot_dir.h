/* The directory that holds snapshots. Other nodes and the operator may keep files there, too.
 *
 *   20260131T120000Z/           a snapshot, named by its time in UTC
 *   20260131T120000Z.given-up/  one with partitions that the cluster has given up; never removed
 *   20260131T120000Z.tmp/       one that is being made; its maker holds a flock() on the directory
 *
 * A node removes only its own snapshots. Such a one has exactly that form of name, is
 * no link, and has an identity with the node's id. No server has started in it: it has no lock
 * file, and its identity has no actor. An unfinished one may lack its identity, which comes last.
 * Until then its file torc.maker has the node's id, since other hosts may not see the flock().
 * Files that others have put beside a snapshot's parts stay.
 *
 * Not told apart: nodes that were restored or copied from one directory, since they share its id.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define SNAPSHOT_DIR_PATH_BYTES 1464

struct snapshot_draft {
    char path[SNAPSHOT_DIR_PATH_BYTES];      /* of the finished snapshot */
    char temporary[SNAPSHOT_DIR_PATH_BYTES]; /* an empty directory, for the caller to fill */
    uint64_t node;
    int fd; /* holds the lock */
};

/* Takes the first free name from this second on that sorts behind the node's recent snapshots. */
int snapshot_dir_begin(const char *parent, uint64_t node, struct snapshot_draft *draft);
void snapshot_dir_mark_given_up(struct snapshot_draft *draft);
bool snapshot_dir_has_given_up(const char *parent, uint64_t node);
/* Publishes the draft if `status` is 0, else removes it. Returns the first failure. The caller
 * syncs the parent. */
int snapshot_dir_end(struct snapshot_draft *draft, int status);

/* Keeps `newest` and the `keep` - 1 snapshots before it. Snapshots with a later name were made
 * before the clock was set back, so they count as the oldest. */
void snapshot_dir_prune(const char *parent, const struct snapshot_draft *newest, unsigned keep);
/* Removes unfinished snapshots that a kill has left. */
void snapshot_dir_clean(const char *parent, uint64_t node);
