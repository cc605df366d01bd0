/* Range: the keys as they were at one revision.
 *
 * In the order of keys a reply comes in pages. The cursor holds the revision and the counts so far,
 * so writes go on between pages, and the store keeps nothing for a reader. A later page may read
 * below the compacted revision for as long as upkeep has deleted nothing there (history.h). */
#pragma once

#include "etcd/proto.h"
#include "etcd/state.h"

#define ETCD_SORTED_KEYS_MAX 250000

struct etcd_reply {
    int64_t revision;
    struct buffer body, cursor; /* as commands.h says */
};

#define ETCD_REPLY_AUTO __attribute__((cleanup(etcd_reply_free)))
void etcd_reply_free(struct etcd_reply *reply);

enum etcd_error etcd_range_check(const Etcd__Range *range); /* what needs no store */
enum etcd_error etcd_range_page(struct etcd *e, const Etcd__Range *range, struct slice cursor,
                                struct etcd_reply *reply);
/* Appends a whole RangeReply without its header. Unless it names a revision, it sees the open one.
 */
enum etcd_error etcd_range(struct etcd *e, const Etcd__Range *range, struct buffer *out);
