/* A group's count of entries read, and its lag, by the rules of Redis 8. Both can be known only
 * while no deleted entry lies in the way. Entries that were trimmed before the group read them
 * count as read. */
#pragma once

#include "types/type_stream_groups.h"

struct stream_shape { /* all that the rules need of a stream */
    struct stream_counters counters;
    struct stream_id first;
    uint64_t length;
};

struct stream_shape stream_shape_of(struct collection *stream);

/* The group has read the entry with this id, which is the first after its last one. */
void stream_lag_advance(const struct stream_shape *shape, struct stream_group *group,
                        struct stream_id id);
/* false: it is unknown. Counters that a client has set can make it negative. */
bool stream_lag(const struct stream_shape *shape, const struct stream_group *group,
                int64_t *ret_lag);
