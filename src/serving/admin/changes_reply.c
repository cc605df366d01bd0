/* The replies of CHANGES BEGIN and CHANGES READ. */
#include "admin/changes_private.h"

void changes_reply_cursor(struct reading *x)
{
    BUFFER_AUTO struct buffer text = {0};
    changes_cursor_encode(&text, &x->cursor);
    reply_bulk(x->call, buffer_slice(&text));
}

static void reply_event(struct reading *x, const struct found *found)
{
    static const char *const kinds[] = {[HISTORY_SET] = "set",
                                        [HISTORY_CHANGED] = "changed",
                                        [HISTORY_DEL] = "del",
                                        [HISTORY_EXPIRED] = "expired"};
    struct call *c = x->call;
    struct history_event e;
    CHECK(history_event_decode(slice_make(x->rows.data + found->at, found->len), &e));
    reply_array(c, 9);
    reply_text(c, kinds[e.kind]);
    reply_bulk(c, e.key);
    e.kind == HISTORY_SET ? reply_bulk(c, e.value) : reply_null(c);
    e.expire_ms != 0 ? reply_int(c, (int64_t)e.expire_ms) : reply_null(c);
    reply_int(c, (int64_t)e.time_ms);
    reply_int(c, found->partition);
    reply_int(c, (int64_t)found->number);
    reply_int(c, (int64_t)found->id);
    reply_array(c, (uint64_t)e.is_new + found->last);
    if (e.is_new)
        reply_text(c, "new");
    if (found->last)
        reply_text(c, "last");
}

static void reply_flush(struct call *c)
{
    reply_array(c, 9);
    reply_text(c, "flush");
    for (unsigned i = 0; i < 7; i++)
        reply_null(c);
    reply_array(c, 1);
    reply_text(c, "last");
}

void changes_reply_events(struct reading *x, bool flush, bool more)
{
    struct call *c = x->call;
    reply_array(c, 4);
    changes_reply_cursor(x);
    reply_array(c, found_count(x) + flush);
    for (uint64_t i = 0; i < found_count(x); i++)
        reply_event(x, found_at(x, i));
    if (flush)
        reply_flush(c);
    reply_array(c, count_in(x, HISTORY_SILENT, HISTORY_SILENT));
    for (unsigned i = 0; i < x->cursor.count; i++)
        if (x->states[i] == HISTORY_SILENT)
            reply_int(c, x->cursor.first + i);
    reply_int(c, more);
}
