/* Reads collections from a running server by ordinary commands, page by page, and makes parts of
 * them. The copy of a changing collection is not a snapshot, but has every element that existed
 * throughout the read.
 *
 * Cursors and ids guarantee that. A list has only positions, which a pop or push at its head
 * shifts. So a list is read by one command. If it is too large for that, its pages overlap, and it
 * is refused when they don't match.
 *
 * A key that is deleted or replaced between two pages is retracted, and the caller reads it again.
 * If that is not possible, it is refused. Torc's cursors depend on a tree's hash seed, so its pages
 * are requested WITHTREE. With a server that lacks this option, a repeated member shows a new seed.
 */
#pragma once

#include "transfer/scan.h"
#include "transfer/seen.h"

#define SCAN_FIRST_ROWS  100 /* of a key's first page */
#define SCAN_REREADS_MAX 4

struct scan_key {
    enum head_type type;
    struct entry_view entry; /* its name and expiry */
    uint64_t reread_rows;    /* output; above 0: read it again, with a first page of this size */
};

enum field_ttls {
    FIELD_TTLS_UNKNOWN,
    FIELD_TTLS_NONE,
    FIELD_TTLS_UNSEEN, /* pages are requested PERSISTENT, until the server refuses that */
    FIELD_TTLS_SOME,
    FIELD_TTLS_DENIED, /* the same, for a user who may not run HPEXPIRETIME */
};

struct scan_collections {
    const struct scan_from *from;
    struct scan_counts *counts;
    struct part_maker maker;
    unsigned rereads;     /* earlier attempts at the keys of this call */
    uint64_t reread_rows; /* from the last of them */
    bool lacks_withtree;
    struct seen members;        /* of the current key, if lacks_withtree */
    enum field_ttls field_ttls; /* whether any hash on the server has field TTLs */
};

/* The connection has no pending replies before or after the call. A list that has shifted
 * ends with PART_REFUSED. */
int scan_collections_read(struct scan_collections *s, struct scan_key *keys, size_t count);
/* Whether writes during the read are the reason of a PART_REFUSED. */
bool scan_collections_was_changing(struct slice refusal);
