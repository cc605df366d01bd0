#include "replica/shown.h"

#include <string.h>

#include "base/bytes.h"
#include "base/codec.h"

#define COUNT_MASK  15
#define STAMP_ACTOR 0

_Static_assert(SHOWN_ACTORS_MAX <= COUNT_MASK, "flags are above it");

/* Folds an actor to 32 bits. The upper half alone is mostly the replica id, which all incarnations
 * share. */
static uint32_t half(uint64_t actor)
{
    return (uint32_t)(actor >> 32 ^ actor);
}

/* Returns the actor's index, or s->count if it is absent. */
static unsigned find(const struct shown *s, uint32_t actor)
{
    unsigned at = 0;
    while (at < s->count && s->actor[at] != actor)
        at++;
    return at;
}

static bool add(struct shown *s, uint32_t actor, uint64_t counter)
{
    unsigned at = find(s, actor);
    if (at < s->count && s->counter[at] >= counter)
        return false;
    if (at == s->count && s->count < SHOWN_ACTORS_MAX)
        s->count++;
    at = at < SHOWN_ACTORS_MAX ? at : SHOWN_ACTORS_MAX - 1;
    memmove(s->actor + 1, s->actor, at * sizeof(*s->actor));
    memmove(s->counter + 1, s->counter, at * sizeof(*s->counter));
    s->actor[0] = actor;
    s->counter[0] = counter;
    return true;
}

bool shown_add(struct shown *s, struct dot dot)
{
    return dot.counter != 0 && add(s, half(dot.actor), dot.counter);
}

void shown_raise(struct shown *s, uint64_t stamp)
{
    if (stamp > s->stamp)
        s->stamp = stamp;
}

bool shown_merge(struct shown *into, const struct shown *from)
{
    bool news = (from->flags & ~into->flags & SHOWN_MORE) != 0;
    into->flags |= from->flags & SHOWN_MORE;
    shown_raise(into, from->stamp);
    for (unsigned i = from->count; i-- > 0;)
        news |= add(into, from->actor[i], from->counter[i]);
    return news;
}

bool shown_cover(const struct shown *a, const struct shown *b)
{
    if ((b->flags & ~a->flags & SHOWN_MORE) != 0)
        return false;
    for (unsigned i = 0; i < b->count; i++) {
        unsigned at = find(a, b->actor[i]);
        if (at == a->count || a->counter[at] < b->counter[i])
            return false;
    }
    return true;
}

bool shown_within(const struct shown *s, const struct dots *seen)
{
    if ((s->flags & SHOWN_MORE) != 0)
        return false;
    for (unsigned i = 0; i < s->count; i++) {
        bool found = false;
        for (unsigned n = 0; n < seen->count; n++) {
            if (half(seen->actors[n].actor) != s->actor[i])
                continue;
            if (seen->actors[n].counter < s->counter[i])
                return false;
            found = true;
        }
        if (!found)
            return false;
    }
    return true;
}

void shown_encode(struct buffer *out, const struct shown *s)
{
    buffer_append_u8(out, (uint8_t)(s->count | s->flags << 4));
    for (unsigned i = 0; i < s->count; i++) {
        buffer_append_u32(out, s->actor[i]);
        buffer_append_varint(out, s->counter[i]);
    }
}

bool shown_decode(struct slice *bytes, struct shown *ret_shown)
{
    struct slice left = *bytes;
    struct shown s = {0};
    if (left.len == 0 || (left.data[0] & COUNT_MASK) > SHOWN_ACTORS_MAX ||
        left.data[0] >> 4 > (SHOWN_MORE | SHOWN_FIRM | SHOWN_HAS))
        return false;
    s.flags = left.data[0] >> 4;
    unsigned count = left.data[0] & COUNT_MASK;
    left = slice_make(left.data + 1, left.len - 1);
    for (; s.count < count; s.count++) {
        if (left.len < 4)
            return false;
        s.actor[s.count] = bytes_get_u32(left.data);
        left = slice_make(left.data + 4, left.len - 4);
        if (find(&s, s.actor[s.count]) < s.count || !take_varint(&left, &s.counter[s.count]) ||
            s.counter[s.count] == 0)
            return false;
    }
    *bytes = left;
    *ret_shown = s;
    return true;
}

void shown_encode_stamped(struct buffer *out, const struct shown *s)
{
    struct shown stamped = *s;
    if (s->stamp != 0)
        add(&stamped, STAMP_ACTOR, s->stamp);
    shown_encode(out, &stamped);
}

bool shown_decode_stamped(struct slice *bytes, struct shown *ret_shown)
{
    struct shown s;
    if (!shown_decode(bytes, &s))
        return false;
    if (s.count > 0 && s.actor[0] == STAMP_ACTOR) {
        s.stamp = s.counter[0];
        s.count--;
        memmove(s.actor, s.actor + 1, s.count * sizeof(*s.actor));
        memmove(s.counter, s.counter + 1, s.count * sizeof(*s.counter));
    }
    *ret_shown = s;
    return true;
}
