/* Room that is kept back for a start on a full disk: the file `torc.ballast` in the data directory,
 * a few megabytes of nothing.
 *
 * A server whose disk is full goes on, refusing writes, and needs no more room. But to start it has
 * to write: the cold tier's own records of what is there, a new segment of the log, the identity.
 * So a start that finds less room than the ballast holds removes it first, and makes it again, as
 * large as fits, once it serves; flushes leave as much free, and compactions, which would take all
 * of it, begin afterwards (tier_rocks_options). Not guaranteed: that nobody else takes the room in
 * between; then the start is refused, and says so.
 *
 * Where others fill the disk while the server runs, most of the ballast is lent to what deletes
 * have to write before they give room back. */
#pragma once

#include <stdatomic.h>

#include "log/disk.h"

#define BALLAST_FILE      "torc.ballast"
#define BALLAST_BYTES     (UINT64_C(4) << 20)
#define BALLAST_BYTES_MIN (UINT64_C(64) << 10) /* less is not worth a file */
#define BALLAST_LENT_LEFT (UINT64_C(1) << 20)

struct ballast {
    struct disk *disk; /* borrowed, with the path of its directory */
    const char *path;
    uint64_t bytes; /* of the file; 0: there is none */
    bool lent;
    atomic_bool taken; /* ballast_take(), since the last ballast_keep() */
};

/* At a start: removes it when room is short, and returns whether it is. */
bool ballast_drop(struct ballast *b, struct disk *disk, const char *path);
/* When serving, now and then: makes it where there is none, or the rest of it where it is smaller
 * than it should be. */
void ballast_keep(struct ballast *b);
/* Gives most of it to who makes room with it, until there is some: ballast_keep(). */
void ballast_lend(struct ballast *b);
/* Gives all of it at once to a write that can't fail. Any thread; ctx: the ballast. */
void ballast_take(void *ctx);
