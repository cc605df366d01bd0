#include "node/flush_events.h"

#include "base/codec.h"
#include "base/mem.h"
#include "node/spin.h"

#define TAG 255

struct flush_events {
    bool locked; /* a spin lock */
    unsigned count;
    struct flush_event list[FLUSH_EVENTS_MAX + 1]; /* the last slot takes the dropped event */
};

struct flush_events *flush_events_create(void)
{
    return mem_zalloc(sizeof(struct flush_events));
}

static int compare(const struct flush_event *a, const struct flush_event *b)
{
    return a->at_ms == b->at_ms ? strcmp(a->text, b->text) : a->at_ms > b->at_ms ? 1 : -1;
}

void flush_events_add(struct flush_events *e, uint64_t at_ms, struct slice text)
{
    struct flush_event event = {.at_ms = at_ms};
    unsigned i = 0;
    memcpy(event.text, text.data,
           text.len < sizeof(event.text) ? text.len : sizeof(event.text) - 1);
    spin_lock(&e->locked);
    while (i < e->count && compare(&e->list[i], &event) > 0)
        i++;
    if (i == e->count || compare(&e->list[i], &event) != 0) {
        memmove(e->list + i + 1, e->list + i, (e->count - i) * sizeof(event));
        e->list[i] = event;
        e->count += e->count < FLUSH_EVENTS_MAX;
    }
    spin_unlock(&e->locked);
}

unsigned flush_events_list(struct flush_events *e, struct flush_event ret_list[FLUSH_EVENTS_MAX])
{
    spin_lock(&e->locked);
    unsigned count = e->count;
    memcpy(ret_list, e->list, count * sizeof(*ret_list));
    spin_unlock(&e->locked);
    return count;
}

/* Events from a clock that is far ahead would never leave the list. */
static bool is_recent(uint64_t at_ms, uint64_t wall_ms)
{
    return (at_ms > wall_ms ? at_ms - wall_ms : wall_ms - at_ms) <= FLUSH_EVENTS_SENT_MS;
}

void flush_events_encode(struct flush_events *e, uint64_t wall_ms, struct buffer *out)
{
    struct flush_event list[FLUSH_EVENTS_MAX];
    for (unsigned i = 0, count = flush_events_list(e, list); i < count; i++) {
        if (!is_recent(list[i].at_ms, wall_ms))
            continue;
        buffer_append_u8(out, TAG);
        buffer_append_u64(out, list[i].at_ms);
        buffer_append_u64(out, 0);
        buffer_append_u32(out, 0);
        buffer_append_sized(out, slice_str(list[i].text));
    }
}

void flush_events_decode(struct flush_events *e, uint64_t wall_ms, struct slice bytes)
{
    uint8_t tag;
    uint64_t at_ms, unused_number;
    struct slice unused_text, text;
    while (take_u8(&bytes, &tag) && take_u64(&bytes, &at_ms) && take_u64(&bytes, &unused_number) &&
           take_sized(&bytes, &unused_text) && take_sized(&bytes, &text))
        if (tag == TAG && is_recent(at_ms, wall_ms))
            flush_events_add(e, at_ms, text);
}
