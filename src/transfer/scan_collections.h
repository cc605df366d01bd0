/* Reads collections from a running server by ordinary commands, page by page, and makes parts of
 * them. The copy of a changing collection is not a snapshot, but has every element that existed
 * throughout the read.
 *
 * Cursors and ids guarantee that. A list has only positions, which a pop or push at its head
 * shifts. So a list is read by one command. If it is too large for that, its pages overlap, and it
 * is refused when they don't match. */
#pragma once

#include "transfer/scan.h"

struct scan_key {
    enum head_type type;
    struct entry_view entry; /* its name and expiry */
};

enum field_ttls { FIELD_TTLS_UNKNOWN, FIELD_TTLS_NONE, FIELD_TTLS_SOME, FIELD_TTLS_DENIED };

struct scan_collections {
    const struct scan_from *from;
    struct scan_counts *counts;
    struct part_maker maker;
    enum field_ttls field_ttls; /* whether any hash on the server has field TTLs */
};

/* The connection has no pending replies before or after the call. A list that has shifted
 * ends with PART_REFUSED. */
int scan_collections_read(struct scan_collections *s, const struct scan_key *keys, size_t count);
