/* The disk's room, and what of it is kept for deletes.
 *
 * What was deleted gives its room back when a compaction has written the rest anew, which takes
 * room first. So writes that grow data are refused while there still is enough for that
 * (node_disk_short()); deletes go on, what is unflushed is flushed, and the cold tier compacts
 * until nothing is left of what was deleted or has expired. Then writes go on by themselves.
 *
 * What is kept: level 0 of the cold tier and at most 1 GiB of the other levels, twice what is
 * unflushed, a segment of the log, and the ballast (host/ballast.h). On a small disk that is about
 * as much as there is data. Before it comes to that the server makes do with less: it flushes
 * sooner, compacts sooner, and keeps a shorter log, without spare segments. And on a node alone
 * writers wait, for some seconds at most, while a compaction is under way, which gives back what it
 * read.
 *
 * Moves (command/reserve.h) go on until the cold tier has grown by a quarter of a segment since the
 * disk became short, or the log has no next segment. What reserve_charge() is told counts at once.
 * Other writes count once they are flushed, or a flush fails.
 *
 * Room for emptying some blob files is kept, too (rocks/rocks_room.h).
 *
 * On file systems that take new blocks for what is overwritten, the log's files are overwritten in
 * place where that can be asked for (btrfs). Elsewhere two more segments are kept, and so they are
 * while a snapshot of the file system has the blocks of the ballast, and thus the log's, too.
 *
 * Files are also rewritten for their expired and dropped keys: while writes are refused, those with
 * more than a few percent of them; when room is running out or the node writes less than about
 * 0.5 MB a second, those that are at least half such keys.
 *
 * Where others than Torc take the room that is kept, deletes still go on. The first one frees a
 * spare segment of the log, and most of the ballast if that is needed, too. So the space of deleted
 * rows returns if what is unflushed, what a compaction keeps of its input, and BALLAST_BYTES fit
 * into one segment. If they don't, more has to be deleted. In a cluster, a delete counts when
 * the replica applies it. Not guaranteed: that the log has made
 * its spares before the disk is full, and that the others leave the freed segment alone. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct server;

struct server_room {
    uint64_t look_ms;    /* looked at again then */
    uint64_t full_lsn;   /* so far the log went before writes were refused */
    uint64_t full_bytes; /* so much data there was then */
    uint64_t settled_ms; /* until then full_bytes follows the data */
    unsigned waits;      /* looks for which writers have waited */
    bool told;           /* in the log: it is short */
    bool segment_lent;   /* the log keeps one spare segment less */
    bool shared;         /* a snapshot of the file system has the ballast's blocks */
    bool quiet;          /* little was written before quiet_lsn */
    uint64_t shared_look_ms;
    int64_t granted_bytes; /* the reserve for moves, as the last tick set it */
    int64_t moved_bytes;   /* charged to the reserve, and perhaps not flushed yet */
    uint64_t quiet_look_ms, quiet_lsn;
};

void server_room_tick(struct server *server);
