#include "handlers/stream_lag.h"

struct stream_shape stream_shape_of(struct collection *stream)
{
    return (struct stream_shape){type_stream_counters(stream), type_stream_first_id(stream),
                                 collection_count(stream)};
}

/* Whether no entry from `id` on was deleted or trimmed. The stream is not empty, here and below. */
static bool intact_from(const struct stream_shape *shape, struct stream_id id)
{
    return !stream_id_less(id, shape->first) && stream_id_less(shape->counters.max_deleted, id);
}

/* How many of the entries ever added are at or below `id`: all but those that remain above it.
 * That is known for the last id, and up to the first entry of a stream without holes. */
static uint64_t added_up_to(const struct stream_shape *shape, struct stream_id id)
{
    bool at_end = stream_id_equal(id, shape->counters.last);
    bool at_start = stream_id_less(id, shape->counters.last) && !stream_id_less(shape->first, id) &&
                    intact_from(shape, shape->first);
    uint64_t above = at_end ? 0 : shape->length - stream_id_equal(id, shape->first);
    return at_end || at_start ? shape->counters.added - above : STREAM_UNKNOWN;
}

static bool count_holds(const struct stream_shape *shape, const struct stream_group *group)
{
    return group->read != STREAM_UNKNOWN && intact_from(shape, group->last);
}

void stream_lag_advance(const struct stream_shape *shape, struct stream_group *group,
                        struct stream_id id)
{
    if (count_holds(shape, group))
        group->read++;
    else if (shape->counters.added > 0)
        group->read = added_up_to(shape, id);
    group->last = id;
}

bool stream_lag(const struct stream_shape *shape, const struct stream_group *group,
                int64_t *ret_lag)
{
    if (shape->length == 0 || shape->counters.added == 0) {
        *ret_lag = 0;
        return true;
    }
    uint64_t read = count_holds(shape, group) ? group->read : added_up_to(shape, group->last);
    if (read == STREAM_UNKNOWN)
        return false;
    *ret_lag = (int64_t)(shape->counters.added - read);
    return true;
}
