/* Asynchronous commands. The call stays on the heap, and its session waits, until call_resume(). If
 * the client disconnects first, the `cancel` callback runs instead. */
#include "command/pending.h"

#include <stdlib.h>

#include "command/dispatch.h"

void call_suspend(struct call *c, void (*cancel)(struct call *c))
{
    CHECK(c->pending != NULL);
    c->suspended = true;
    c->pending->cancel = cancel;
}

void call_resume(struct call *c)
{
    CHECK(c->suspended);
    c->suspended = false;
    c->pending->cancel = NULL;
    dispatch_resumed(c->session);
}

static void clear_holder(struct call *c)
{
    struct call **holder = c->pending->impl;
    CHECK(*holder == c);
    *holder = NULL;
}

void call_await(struct call **holder)
{
    call_suspend(*holder, clear_holder);
    (*holder)->pending->impl = holder;
}

void call_await_end(struct call **holder)
{
    struct call *c = *holder;
    if (c != NULL && c->pending->cancel == clear_holder && c->pending->impl == holder)
        call_resume(c);
}

void pending_free(struct call_pending *p)
{
    free(p->call.state);
    free(p);
}

void pending_cancel(struct session *s)
{
    struct call_pending *p = s->pending;
    if (p == NULL)
        return;
    s->pending = NULL;
    if (p->cancel != NULL)
        p->cancel(&p->call);
    pending_free(p);
}
