#include "call/events.h"

#include "base/codec.h"
#include "store/key.h"

static const struct {
    const char *name;
    uint32_t class;
} events[EVENT_COUNT] = {
#define X(NAME, name, class) {name, EVENTS_##class},
    EVENT_TABLE(X)
#undef X
};

const char *event_name(enum event event)
{
    return events[event].name;
}

void notices_event(struct notices *n, enum event event, const struct key *key)
{
    if (!(n->classes & events[event].class))
        return;
    if (n->bytes.len + key->bytes.len > NOTICES_BYTES_MAX) {
        n->dropped++;
        return;
    }
    buffer_append_u8(&n->bytes, (uint8_t)(NOTICES_KIND_EVENT | event));
    buffer_append_u32(&n->bytes, key->keyspace);
    buffer_append_sized(&n->bytes, key->bytes);
}
