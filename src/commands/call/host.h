/* What a call needs from the client-facing layer. `struct front` begins with a `struct call_host`,
 * and is otherwise opaque to handlers and the state machine. A call in a log entry has no front. */
#pragma once

#include "call/call.h"

struct call_host {
    const uint64_t *watches; /* atomic: how many keys the node's sessions watch */
    struct buffer scratch;
    /* Called for each write while any key is watched. */
    void (*key_written)(struct call *c, const struct key *key);
    void (*error_replied)(struct call *c, struct slice text);
    /* NULL if the disk has space for `bytes`, else the error's text. */
    const char *(*room_refusal)(struct call *c, uint64_t bytes);
    bool (*no_touch)(const struct call *c); /* its client has CLIENT NO-TOUCH on */
};

static inline struct call_host *call_host(const struct call *c)
{
    return (struct call_host *)(void *)c->front;
}

/* Invalidates every WATCH of the key. */
static inline void call_touch(struct call *c, const struct key *key)
{
    if (unlikely(__atomic_load_n(call_host(c)->watches, __ATOMIC_RELAXED) != 0))
        call_host(c)->key_written(c, key);
}
