/* A group's count of entries read, and its lag, by the rules of Redis 8. Deleted entries can make
 * both unknown. Entries that were trimmed before the group read them count as read. */
#pragma once

#include "types/type_stream_groups.h"

struct stream_shape { /* the stream's properties that the rules use */
    struct stream_counters counters;
    struct stream_id first;
    uint64_t length;
};

struct stream_shape stream_shape_of(struct collection *stream);

/* Records that the group has read `id`, the next entry after group->last. */
void stream_lag_advance(const struct stream_shape *shape, struct stream_group *group,
                        struct stream_id id);
/* Returns false if the lag is unknown. Counters that a client has set can make it negative. */
bool stream_lag(const struct stream_shape *shape, const struct stream_group *group,
                int64_t *ret_lag);
