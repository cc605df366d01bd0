#include "handlers/stream_lag.h"

struct stream_shape stream_shape_of(struct collection *stream)
{
    return (struct stream_shape){type_stream_counters(stream), type_stream_first_id(stream),
                                 collection_count(stream)};
}

/* Whether an entry was deleted at or after `id`, and not before the first entry. */
static bool has_gap_from(const struct stream_shape *shape, struct stream_id id)
{
    return shape->length > 0 &&
           !stream_id_less(shape->counters.max_deleted, stream_id_max(id, shape->first));
}

/* How many of the entries ever added are at or below `id`. It is known only at the two ends. */
static uint64_t added_up_to(const struct stream_shape *shape, struct stream_id id)
{
    const struct stream_counters *counters = &shape->counters;
    if (counters->added == 0)
        return 0;
    if (stream_id_less(counters->last, id))
        return STREAM_UNKNOWN;
    if (shape->length == 0 || stream_id_equal(id, counters->last))
        return counters->added;
    if (has_gap_from(shape, shape->first) || stream_id_less(shape->first, id))
        return STREAM_UNKNOWN;
    return counters->added - shape->length + stream_id_equal(id, shape->first);
}

/* Whether group->read is valid: no entry after group->last was deleted or trimmed. */
static bool count_holds(const struct stream_shape *shape, const struct stream_group *group)
{
    return group->read != STREAM_UNKNOWN && !stream_id_less(group->last, shape->first) &&
           !has_gap_from(shape, group->last);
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
