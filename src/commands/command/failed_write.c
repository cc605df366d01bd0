#include "command/failed_write.h"

#include "command/session_state.h"

static uint64_t host_unread_bytes(const struct session *s)
{
    return s->ops->unread_bytes != NULL ? s->ops->unread_bytes(s->host) : 0;
}

void failed_write_note(struct session *s)
{
    s->failed_write = (struct failed_write){.precedes = true, .reply_end = s->reply.written};
}

void failed_write_output(struct session *s, const struct iovec *iov, int count)
{
    struct failed_write *w = &s->failed_write;
    uint64_t end = s->reply.sent;
    for (int i = 0; i < count; i++)
        end += iov[i].iov_len;
    if (w->reply_left || end < w->reply_end)
        return;
    w->reply_left = true;
    w->unread_bytes = host_unread_bytes(s);
}

size_t failed_write_read_max(const struct session *s)
{
    return s->failed_write.unread_bytes > 0 ? s->failed_write.unread_bytes : SIZE_MAX;
}

void failed_write_received(struct session *s, size_t bytes)
{
    struct failed_write *w = &s->failed_write;
    if (!w->reply_left)
        return;
    if (w->unread_bytes == 0) {
        w->precedes = false;
        return;
    }
    CHECK(bytes <= w->unread_bytes);
    uint64_t left = w->unread_bytes - bytes, bound = host_unread_bytes(s);
    w->unread_bytes = left < bound ? left : bound;
}
