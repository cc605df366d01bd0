/* Deleting entries of a stream that consumer groups may still refer to. A group refers to its
 * pending entries, and to all that it has yet to read.
 *
 * Trimming by ACKED leaves holes but, as in Redis, does not raise max_deleted. Lags stay right
 * (stream_lag.h): every group is past these holes, and one that starts before them later derives
 * its count from the stream's length. */
#pragma once

#include "handlers/stream.h"

enum stream_refs {
    REFS_DEFAULT, /* no option: as REFS_KEEP */
    REFS_KEEP,    /* KEEPREF: a deleted entry stays pending */
    REFS_DELETE,  /* DELREF: it is no longer pending in any group */
    REFS_ACKED,   /* ACKED: an entry that a group refers to is not deleted */
};

/* Returns false if argv[i] is none of these options, or *refs has one already. */
bool stream_refs_parse(const struct call *c, int i, enum stream_refs *refs);

/* Both return how many entries they removed. This one removes the first `count`, by DELREF. */
uint64_t stream_trim_with_refs(struct call *c, struct collection *stream, uint64_t count);
/* Removes the oldest `count` entries up to `last` that no group refers to, or as many as exist. */
uint64_t stream_trim_acked(struct call *c, struct collection *stream, uint64_t count,
                           struct stream_id last);
