/* Carries busy signals (node/busy.h), and keeps the links open while a local shard is busy. */
#include "net/peers_private.h"

#define RENEW_US 2000000 /* how long after its arrival a signal may be renewed */

static void excuse_paused_links(struct peers *p)
{
    list_foreach (at, &p->links.all) {
        const struct peer_link *link = list_entry(at, struct peer_link, all_link);
        if (link->paused && p->options.handlers.busy_unread != NULL)
            p->options.handlers.busy_unread(p->options.ctx, link->handshake.peer.node);
    }
}

bool peers_busy_look(struct peers *p)
{
    if (p->options.handlers.busy_look == NULL)
        return false;
    struct busy_look look = p->options.handlers.busy_look(p->options.ctx);
    p->stalled = look.stalled;
    if (look.stalled != 0 && p->paused) {
        busy_name_all(&look);
        excuse_paused_links(p);
    }
    size_t at = 0;
    uint64_t node;
    void *value;
    while (look.signals && map64_next(p->nodes, &at, &node, &value)) {
        struct peer_link *link = ((struct peer *)value)->out;
        if (link != NULL)
            peer_link_signal(link, slice_make(look.signal, sizeof(look.signal)));
    }
    return look.again;
}

int peers_busy_in(struct peers *p, struct peer_link *link, struct slice signal)
{
    const struct peers_handlers *h = &p->options.handlers;
    if (h->busy_heard == NULL)
        return 0;
    if (signal.len >= sizeof(link->signal)) {
        memcpy(link->signal, signal.data, sizeof(link->signal));
        link->signal_until_us = link->heard_us + RENEW_US;
    }
    return h->busy_heard(p->options.ctx, link->handshake.peer.node, signal);
}

void peers_busy_renew(struct peers *p, struct peer_link *link)
{
    if (link->heard_us < link->signal_until_us)
        p->options.handlers.busy_heard(p->options.ctx, link->handshake.peer.node,
                                       slice_make(link->signal, sizeof(link->signal)));
}

uint64_t peers_busy_shedding(const struct peers *p, size_t frame_bytes)
{
    uint64_t waiting = atomic_load_explicit(&p->waiting, memory_order_relaxed);
    uint64_t max = p->options.input_bytes_max;
    return waiting > max / 2 || waiting + frame_bytes > max ? p->stalled : 0;
}
