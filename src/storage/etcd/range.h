/* Range: the keys as they were at one revision.
 *
 * Replies in key order are paged. The cursor holds the revision and the counts so far,
 * so writes go on between pages, and the store keeps nothing for a reader. A later page may read
 * below the compacted revision for as long as upkeep has deleted nothing there (history.h). */
#pragma once

#include "etcd/proto.h"
#include "etcd/state.h"

#define ETCD_SORTED_KEYS_MAX 250000

struct etcd_reply {
    int64_t revision;
    struct buffer body, cursor; /* see ETCD READ in commands.h */
};

#define ETCD_REPLY_AUTO __attribute__((cleanup(etcd_reply_free)))
void etcd_reply_free(struct etcd_reply *reply);

enum etcd_error etcd_range_check(const Etcd__Range *range); /* validates without the store */
enum etcd_error etcd_range_page(struct etcd *e, const Etcd__Range *range, struct slice cursor,
                                struct etcd_reply *reply);
/* Appends an unpaged RangeReply without its header. Unless the request names a revision, it sees
 * the writes of the open revision. */
enum etcd_error etcd_range(struct etcd *e, const Etcd__Range *range, struct buffer *out);
