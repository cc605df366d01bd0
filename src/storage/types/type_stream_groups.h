/* The consumer groups of a stream, in its second tree. See collection.h for the usage rules.
 *
 *                  key                               value
 *   group          'G' | name                        last delivered id | u64 entries read
 *   consumer       'C' | <group> | name              u64 seen at
 *   its activity   'A' | <group> | name              u64 seen at | u64 active at
 *   pending entry  'P' | <group> | id                varint delivered at | varint deliveries
 *                                                    | consumer's name
 *   its owner      'O' | <group> | <consumer> | id
 *
 * <name> is varint length | name. Times are Unix milliseconds. No counts are stored: each is the
 * distance between two ranks.
 *
 * An 'A' counts only while its "seen at" equals the consumer's; otherwise the consumer was active
 * when it was last seen. So a node whose setting ignores it may change the stream.
 *
 * Invariants: a consumer's group exists. A pending entry has exactly one 'O', whose consumer
 * exists. The stream's entry with that id may be gone. Callers put a group before its consumers,
 * and a consumer before its pending entries. Names passed to put() or remove() must not point into
 * the stream. */
#pragma once

#include "types/type_stream.h"

#define STREAM_UNKNOWN UINT64_MAX /* value of stream_group.read if it is unknown */

struct stream_group {
    struct slice name;
    struct stream_id last; /* last delivered id */
    uint64_t read;         /* how many of the entries ever added are at or below `last` */
};

struct stream_consumer {
    struct slice name;
    uint64_t seen_ms;
};

struct stream_pending {
    struct stream_id id;
    struct slice consumer;
    uint64_t delivered_ms, deliveries;
};

/* get() and remove() return false if the item is absent. put() adds or replaces, and returns true
 * if the item is new. */
bool stream_group_get(struct collection *c, struct slice name, struct stream_group *ret_group);
bool stream_group_put(struct collection *c, struct stream_group group);
/* Also removes the group's consumers and pending entries. */
bool stream_group_remove(struct collection *c, struct slice name);

bool stream_consumer_get(struct collection *c, struct slice group, struct slice name,
                         struct stream_consumer *ret_consumer);
bool stream_consumer_put(struct collection *c, struct slice group, struct stream_consumer consumer);
/* When the consumer last got an entry; STREAM_UNKNOWN: never. */
uint64_t stream_activity_get(struct collection *c, struct slice group,
                             struct stream_consumer consumer);
void stream_activity_put(struct collection *c, struct slice group, struct stream_consumer consumer,
                         uint64_t active_ms);
uint64_t stream_activity_count(struct collection *c); /* of all groups, outdated ones included */
/* Also removes its pending entries, and returns their number. */
uint64_t stream_consumer_remove(struct collection *c, struct slice group, struct slice name);

bool stream_pending_get(struct collection *c, struct slice group, struct stream_id id,
                        struct stream_pending *ret_pending);
bool stream_pending_put(struct collection *c, struct slice group, struct stream_pending pending);
bool stream_pending_remove(struct collection *c, struct slice group, struct stream_id id);

/* Walks are ordered by name or id, and the stream must not change meanwhile. Each *_walk() function
 * returns the number of items, in logarithmic time. */
struct stream_walk {
    struct tree_walk entries;
    struct collection *collection;
    struct slice group;
    size_t prefix_bytes; /* length of the prefix that all keys of the walk share */
    bool by_owner;
};

struct stream_pending_query {
    struct slice group;
    const struct slice *consumer; /* NULL: all consumers */
    struct stream_range range;
    uint64_t limit;
    bool reverse;
    bool search; /* as in collection_search() */
};

uint64_t stream_group_walk(struct collection *c, struct stream_walk *walk);
bool stream_group_next(struct stream_walk *walk, struct stream_group *ret_group);
uint64_t stream_consumer_walk(struct collection *c, struct slice group, struct stream_walk *walk);
bool stream_consumer_next(struct stream_walk *walk, struct stream_consumer *ret_consumer);
uint64_t stream_pending_walk(struct collection *c, struct stream_pending_query query,
                             struct stream_walk *walk);
bool stream_pending_next(struct stream_walk *walk, struct stream_pending *ret_pending);

/* The query for all pending entries of a group, or of one of its consumers. */
static inline struct stream_pending_query stream_pending_all(struct slice group,
                                                             const struct slice *consumer)
{
    return (struct stream_pending_query){
        .group = group, .consumer = consumer, .range = STREAM_RANGE_ALL, .limit = UINT64_MAX};
}
uint64_t stream_pending_count(struct collection *c, struct slice group,
                              const struct slice *consumer);
