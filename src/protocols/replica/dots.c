/* Sets of dots: see dots.h.
 *
 * Nearly every dot is the next one of its actor, which only raises a counter. Ranges exist while
 * messages overtake each other or are missing. */
#include "replica/dots.h"

#include <stdlib.h>
#include <string.h>

#include "base/codec.h"
#include "base/mem.h"
#include "base/status.h"

#define FORMAT 1

/* --- actors --- */

/* Returns the actor's index, or its insertion point. */
static unsigned actor_place(const struct dots *d, uint64_t actor)
{
    unsigned from = 0, to = d->count;
    while (from < to) {
        unsigned middle = from + (to - from) / 2;
        if (d->actors[middle].actor < actor)
            from = middle + 1;
        else
            to = middle;
    }
    return from;
}

static struct dots_actor *actor_find(const struct dots *d, uint64_t actor)
{
    unsigned i = actor_place(d, actor);
    return i < d->count && d->actors[i].actor == actor ? &d->actors[i] : NULL;
}

/* Finds or adds the actor. Returns NULL if there are too many. The caller must add a dot to a new
 * actor. */
static struct dots_actor *actor_make(struct dots *d, uint64_t actor)
{
    unsigned i = actor_place(d, actor);
    if (i < d->count && d->actors[i].actor == actor)
        return &d->actors[i];
    if (d->count == DOTS_ACTORS_MAX) {
        d->forgot = true;
        return NULL;
    }
    if (d->count == d->cap) {
        d->cap = d->cap == 0 ? 4 : 2 * d->cap;
        d->actors = mem_realloc(d->actors, d->cap * sizeof(*d->actors));
    }
    memmove(&d->actors[i + 1], &d->actors[i], (d->count - i) * sizeof(*d->actors));
    d->actors[i] = (struct dots_actor){.actor = actor};
    d->count++;
    return &d->actors[i];
}

/* --- ranges of one actor --- */

/* The first range that ends at `counter` - 1 or later. */
static unsigned range_place(const struct dots_actor *a, uint64_t counter)
{
    unsigned from = 0, to = a->count;
    while (from < to) {
        unsigned middle = from + (to - from) / 2;
        if (a->ranges[middle].last + 1 < counter)
            from = middle + 1;
        else
            to = middle;
    }
    return from;
}

static void range_remove(struct dots_actor *a, unsigned at, unsigned count)
{
    a->count -= count;
    memmove(&a->ranges[at], &a->ranges[at + count], (a->count - at) * sizeof(*a->ranges));
}

/* Returns false if the actor had too many ranges, so that the highest was dropped. */
static bool range_insert(struct dots_actor *a, unsigned at, struct dots_range range)
{
    bool full = a->count == DOTS_RANGES_MAX;
    if (full) {
        uint64_t last = at == a->count ? range.last : a->ranges[a->count - 1].last;
        a->forgot_to = last > a->forgot_to ? last : a->forgot_to;
    }
    if (full && at == a->count)
        return false;
    a->count -= full;
    if (a->count == a->cap) {
        a->cap = a->cap == 0 ? 4 : 2 * a->cap;
        a->ranges = mem_realloc(a->ranges, a->cap * sizeof(*a->ranges));
    }
    memmove(&a->ranges[at + 1], &a->ranges[at], (a->count - at) * sizeof(*a->ranges));
    a->ranges[at] = range;
    a->count++;
    return !full;
}

/* Marks all dots up to `counter` as seen, and absorbs the ranges that become contiguous. */
static void raise_counter(struct dots_actor *a, uint64_t counter)
{
    if (counter <= a->counter)
        return;
    a->counter = counter;
    unsigned reached = 0;
    for (; reached < a->count && a->ranges[reached].first <= a->counter + 1; reached++) {
        if (a->ranges[reached].last > a->counter)
            a->counter = a->ranges[reached].last;
    }
    if (reached > 0)
        range_remove(a, 0, reached);
}

/* Returns false if a range was dropped. */
static bool add_range(struct dots_actor *a, struct dots_range range)
{
    if (range.first <= a->counter + 1) {
        raise_counter(a, range.last);
        return true;
    }
    unsigned at = range_place(a, range.first), end = at;
    for (; end < a->count && a->ranges[end].first <= range.last + 1; end++) {
        if (a->ranges[end].first < range.first)
            range.first = a->ranges[end].first;
        if (a->ranges[end].last > range.last)
            range.last = a->ranges[end].last;
    }
    if (end == at)
        return range_insert(a, at, range);
    a->ranges[at] = range;
    if (end - at > 1)
        range_remove(a, at + 1, end - at - 1);
    return true;
}

static bool has_range(const struct dots_actor *a, struct dots_range range)
{
    if (range.last <= a->counter)
        return true;
    unsigned at = range_place(a, range.first + 1);
    return at < a->count && a->ranges[at].first <= range.first && a->ranges[at].last >= range.last;
}

/* --- sets --- */

void dots_free(struct dots *d)
{
    for (unsigned i = 0; i < d->count; i++)
        free(d->actors[i].ranges);
    free(d->actors);
    *d = (struct dots){0};
}

void dots_copy(struct dots *to, const struct dots *from)
{
    if (to == from)
        return;
    dots_free(to);
    dots_merge(to, from);
}

void dots_add(struct dots *d, struct dot dot)
{
    if (dot.counter == 0 || dot.counter > DOTS_COUNTER_MAX)
        return;
    struct dots_actor *a = actor_make(d, dot.actor);
    if (a == NULL)
        return;
    if (dot.counter == a->counter + 1 && a->count == 0)
        a->counter++;
    else if (dot.counter > a->counter)
        d->forgot |= !add_range(a, (struct dots_range){dot.counter, dot.counter});
}

bool dots_has(const struct dots *d, struct dot dot)
{
    const struct dots_actor *a = actor_find(d, dot.actor);
    return a != NULL && dot.counter != 0 &&
           (dot.counter <= a->counter ||
            (a->count > 0 && has_range(a, (struct dots_range){dot.counter, dot.counter})));
}

bool dots_cover(const struct dots *a, const struct dots *b)
{
    for (unsigned i = 0; i < b->count; i++) {
        const struct dots_actor *theirs = &b->actors[i], *ours = actor_find(a, theirs->actor);
        if (ours == NULL || ours->counter < theirs->counter)
            return false;
        for (unsigned j = 0; j < theirs->count; j++) {
            if (!has_range(ours, theirs->ranges[j]))
                return false;
        }
    }
    return true;
}

/* Counts the dots in [first, last] that the actor lacks. `ours` is NULL for an actor without
 * dots. */
static uint64_t range_missing(const struct dots_actor *ours, uint64_t first, uint64_t last)
{
    if (ours != NULL && first <= ours->counter)
        first = ours->counter + 1;
    if (first > last)
        return 0;
    uint64_t missing = last - first + 1;
    for (unsigned i = 0; ours != NULL && i < ours->count; i++) {
        uint64_t from = ours->ranges[i].first > first ? ours->ranges[i].first : first;
        uint64_t to = ours->ranges[i].last < last ? ours->ranges[i].last : last;
        missing -= from <= to ? to - from + 1 : 0;
    }
    return missing;
}

uint64_t dots_missing(const struct dots *a, const struct dots *b)
{
    uint64_t missing = 0;
    for (unsigned i = 0; i < b->count; i++) {
        const struct dots_actor *theirs = &b->actors[i], *ours = actor_find(a, theirs->actor);
        missing += range_missing(ours, 1, theirs->counter);
        for (unsigned j = 0; j < theirs->count; j++)
            missing += range_missing(ours, theirs->ranges[j].first, theirs->ranges[j].last);
    }
    return missing;
}

void dots_merge(struct dots *into, const struct dots *from)
{
    if (into == from)
        return;
    for (unsigned i = 0; i < from->count; i++) {
        const struct dots_actor *theirs = &from->actors[i];
        struct dots_actor *ours = actor_make(into, theirs->actor);
        if (ours == NULL)
            continue;
        raise_counter(ours, theirs->counter);
        for (unsigned j = 0; j < theirs->count; j++)
            into->forgot |= !add_range(ours, theirs->ranges[j]);
    }
}

void dots_close(struct dots *d, uint64_t actor, uint64_t counter)
{
    if (counter == 0 || counter > DOTS_COUNTER_MAX)
        return;
    struct dots_actor *a = actor_make(d, actor);
    if (a != NULL)
        raise_counter(a, counter);
}

uint64_t dots_highest(const struct dots *d, uint64_t actor)
{
    const struct dots_actor *a = actor_find(d, actor);
    if (a == NULL)
        return 0;
    return a->count > 0 ? a->ranges[a->count - 1].last : a->counter;
}

uint64_t dots_contiguous(const struct dots *d, uint64_t actor)
{
    const struct dots_actor *a = actor_find(d, actor);
    return a == NULL ? 0 : a->counter;
}

bool dots_whole(const struct dots *d)
{
    if (!d->forgot)
        return true;
    for (unsigned i = 0; i < d->count; i++)
        if (d->actors[i].counter < d->actors[i].forgot_to)
            return false;
    return d->count < DOTS_ACTORS_MAX; /* at the limit, an actor may have been dropped */
}

bool dots_roomy(const struct dots *d)
{
    for (unsigned i = 0; i < d->count; i++)
        if (d->actors[i].count > DOTS_RANGES_MAX / 2)
            return false;
    return d->count < DOTS_ACTORS_MAX;
}

void dots_recall(struct dots *d)
{
    for (unsigned i = 0; i < d->count; i++)
        d->actors[i].forgot_to = 0;
}

/* --- encoding --- */

void dots_encode(struct buffer *out, const struct dots *d)
{
    buffer_append_u8(out, FORMAT);
    buffer_append_varint(out, d->count);
    for (unsigned i = 0; i < d->count; i++) {
        const struct dots_actor *a = &d->actors[i];
        buffer_append_u64(out, a->actor);
        buffer_append_varint(out, a->counter);
        buffer_append_varint(out, a->count);
        uint64_t before = a->counter;
        for (unsigned j = 0; j < a->count; j++) {
            buffer_append_varint(out, a->ranges[j].first - before - 1);
            buffer_append_varint(out, a->ranges[j].last - a->ranges[j].first + 1);
            before = a->ranges[j].last;
        }
    }
}

static bool take_range(struct slice *in, uint64_t before, struct dots_range *ret_range)
{
    uint64_t gap, length;
    if (!take_varint(in, &gap) || !take_varint(in, &length) || gap == 0 || length == 0 ||
        gap > DOTS_COUNTER_MAX - before || length > DOTS_COUNTER_MAX - before - gap)
        return false;
    *ret_range = (struct dots_range){before + gap + 1, before + gap + length};
    return true;
}

/* Even on failure, dots_free() can free *a. */
static bool take_actor(struct slice *in, struct dots_actor *a)
{
    uint64_t ranges;
    if (!take_u64(in, &a->actor) || !take_varint(in, &a->counter) || !take_varint(in, &ranges) ||
        a->counter > DOTS_COUNTER_MAX || ranges > DOTS_RANGES_MAX || ranges > in->len / 2 ||
        (a->counter == 0 && ranges == 0))
        return false;
    if (ranges == 0)
        return true;
    a->cap = (unsigned)ranges;
    a->ranges = mem_alloc(a->cap * sizeof(*a->ranges));
    for (uint64_t before = a->counter; a->count < a->cap; a->count++) {
        if (!take_range(in, before, &a->ranges[a->count]))
            return false;
        before = a->ranges[a->count].last;
    }
    return true;
}

#define ACTOR_BYTES_MIN (8 + 1 + 1)

static bool take_actors(struct slice in, struct dots *d)
{
    uint64_t actors;
    if (!take_varint(&in, &actors) || actors > DOTS_ACTORS_MAX || actors > in.len / ACTOR_BYTES_MIN)
        return false;
    if (actors > 0) {
        d->cap = (unsigned)actors;
        d->actors = mem_zalloc(d->cap * sizeof(*d->actors));
    }
    while (d->count < d->cap) {
        struct dots_actor *a = &d->actors[d->count++];
        if (!take_actor(&in, a) || (d->count > 1 && a[-1].actor >= a->actor))
            return false;
    }
    return in.len == 0;
}

int dots_decode(struct slice bytes, struct dots *ret_dots)
{
    uint8_t format;
    if (!take_u8(&bytes, &format))
        return ST_PROTOCOL;
    if (format != FORMAT)
        return ST_VERSION;
    struct dots d = {0};
    if (!take_actors(bytes, &d)) {
        dots_free(&d);
        return ST_PROTOCOL;
    }
    *ret_dots = d;
    return 0;
}
