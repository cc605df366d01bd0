#include "node/refused.h"

#include "base/codec.h"
#include "base/mem.h"
#include "node/spin.h"

struct slot {
    bool locked; /* a spin lock, held only to copy the request */
    struct refused_request request;
};

struct refused {
    struct slot own[REFUSED_LIMIT_COUNT], others[REFUSED_LIMIT_COUNT];
};

static const struct {
    const char *name, *remedy;
} limits[] = {
#define X(NAME, name, remedy) {name, remedy},
    REFUSED_LIMITS(X)
#undef X
};

struct refused *refused_create(void)
{
    return mem_zalloc(sizeof(struct refused));
}

const char *refused_name(enum refused_limit limit)
{
    return limits[limit].name;
}

const char *refused_remedy(enum refused_limit limit)
{
    return limits[limit].remedy;
}

static struct refused_request slot_read(struct slot *slot)
{
    spin_lock(&slot->locked);
    struct refused_request request = slot->request;
    spin_unlock(&slot->locked);
    return request;
}

static void copy_printable(char *zeroed, size_t size, struct slice text)
{
    for (size_t i = 0; i < text.len && i + 1 < size; i++)
        zeroed[i] = (char)(text.data[i] >= ' ' && text.data[i] <= '~' ? text.data[i] : '?');
}

static struct refused_request request_make(int64_t at_us, struct slice command,
                                           struct slice details)
{
    struct refused_request request = {.at_us = at_us};
    copy_printable(request.command, sizeof(request.command), command);
    copy_printable(request.details, sizeof(request.details), details);
    return request;
}

static bool is_after(const struct refused_request *request, int64_t at_us)
{
    return request->count > 0 && request->at_us > at_us;
}

void refused_add(struct refused *r, enum refused_limit limit, uint64_t now_us, struct slice command,
                 struct slice details)
{
    struct slot *slot = &r->own[limit];
    struct refused_request request = request_make((int64_t)now_us, command, details);
    spin_lock(&slot->locked);
    request.count = slot->request.count + 1;
    slot->request = request;
    spin_unlock(&slot->locked);
}

uint64_t refused_count(struct refused *r, enum refused_limit limit)
{
    return slot_read(&r->own[limit]).count;
}

bool refused_latest(struct refused *r, enum refused_limit limit, uint64_t now_us,
                    struct refused_request *ret_request)
{
    struct refused_request own = slot_read(&r->own[limit]), other = slot_read(&r->others[limit]);
    const struct refused_request *latest =
        own.count == 0 || is_after(&other, own.at_us) ? &other : &own;
    if (!is_after(latest, (int64_t)now_us - REFUSED_SHOWN_US))
        return false;
    *ret_request = *latest;
    return true;
}

void refused_encode(struct refused *r, uint64_t now_us, struct buffer *out)
{
    for (unsigned limit = 0; limit < REFUSED_LIMIT_COUNT; limit++) {
        const struct refused_request own = slot_read(&r->own[limit]);
        if (!is_after(&own, (int64_t)now_us - REFUSED_SHOWN_US))
            continue;
        buffer_append_u8(out, (uint8_t)limit);
        buffer_append_u64(out, refused_age_us(&own, now_us));
        buffer_append_u64(out, own.count);
        buffer_append_sized(out, slice_str(own.command));
        buffer_append_sized(out, slice_str(own.details));
    }
}

void refused_decode(struct refused *r, uint64_t from, uint64_t now_us, struct slice bytes)
{
    uint8_t limit;
    uint64_t age_us, count;
    struct slice command, details;
    while (take_u8(&bytes, &limit) && take_u64(&bytes, &age_us) && take_u64(&bytes, &count) &&
           take_sized(&bytes, &command) && take_sized(&bytes, &details)) {
        if (limit >= REFUSED_LIMIT_COUNT || age_us > REFUSED_SHOWN_US)
            continue;
        struct slot *slot = &r->others[limit];
        struct refused_request request =
            request_make((int64_t)now_us - (int64_t)age_us, command, details);
        request.node = from;
        request.count = count;
        spin_lock(&slot->locked);
        if (slot->request.node == from || !is_after(&slot->request, request.at_us))
            slot->request = request;
        spin_unlock(&slot->locked);
    }
}
