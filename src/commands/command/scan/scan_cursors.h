/* SCAN's cursors: numbers that say where a scan has got to.
 *
 *   hash of the last key | partition | db: 6 bits | check: 9 bits          53 bits together
 *
 * Any node understands them, also after a restart: it looks through the partition, in order, for
 * the key with that hash, and goes on behind it. When the key is gone the partition is scanned
 * again from its first key, so keys may come twice, as SCAN allows, but none is missed. The check
 * tells most numbers that no SCAN gave. Numbers are below 2^53, which is as far as JavaScript
 * counts.
 *
 * So that a partition need not be looked through at each call, a node keeps the keys behind the
 * cursors that it gave last: one in each of SCAN_CURSORS_KEPT places, which its number chooses.
 * Keys longer than SCAN_CURSORS_KEY_BYTES are not kept. The table is used by all shards' threads,
 * and has a lock of its own.
 *
 * In a cluster, the cursor of a keyspace with a home has no partition, a longer hash, and inverted
 * check bits. The home's leader keeps its key too (route/serve/serve_scan.c), since looking through
 * that partition means reading the whole keyspace. A cursor of the other layout restarts its scan.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"

#define SCAN_CURSORS_KEPT      4096
#define SCAN_CURSORS_KEY_BYTES 4096

struct scan_position {
    unsigned db, partition;
    uint64_t key_hash; /* of the key to go on behind; 0: from the partition's first */
    bool home;
};

/* Never 0. A node has `partitions` of them, a power of two. */
uint64_t scan_cursor_write(unsigned partitions, const struct scan_position *position);
/* ST_NOTFOUND: no SCAN gave the number. */
int scan_cursor_read(unsigned partitions, uint64_t cursor, struct scan_position *ret_position);
/* As cursors have it; the same on all nodes. For a home, `partitions` is 1. */
uint64_t scan_key_hash(unsigned partitions, struct slice key);
/* The cursor of a home that continues behind the key. */
uint64_t scan_cursor_of_home(unsigned db, struct slice key);

struct front;
struct scan_cursors;
struct scan_cursors *scan_cursors_of(struct front *f); /* the node's table */
struct scan_cursors *scan_cursors_create(void);
void scan_cursors_destroy(struct scan_cursors *t); /* NULL is allowed */
void scan_cursors_keep(struct scan_cursors *t, uint64_t cursor, struct slice key);
/* Scripts have places of their own. They can't look for a lost key, and may rest for minutes
 * between two pages, in which a client's scan would evict it. */
void scan_cursors_keep_for_script(struct scan_cursors *t, uint64_t cursor, struct slice key);
/* So have cursors at a deleted or expired row, which no search by hash finds. */
void scan_cursors_keep_dead(struct scan_cursors *t, uint64_t cursor, struct slice key);
/* Appends the key to *key; false: it is not kept. */
bool scan_cursors_find(struct scan_cursors *t, uint64_t cursor, struct buffer *key);
