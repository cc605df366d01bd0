#include "run/shard/conn_readers.h"

#include <linux/sockios.h>
#include <sys/ioctl.h>

#include "command/backlog.h"
#include "command/front.h"
#include "command/session.h"
#include "node/config.h"
#include "run/shard/conn_private.h"

#define STALL_US            1000000 /* a client that takes no byte for so long has stopped reading */
#define STALL_LONG_US       5000000 /* by then all that stopped at the same time have been noticed */
#define PARTS_SHARE         4 /* replies on their way between shards get a fourth of the limit on top */
#define EARLY_BACKLOG_BYTES (1u << 20) /* until STALL_US: the client may only be a slow reader */

/* client-output-memory */
static uint64_t output_max(const struct shard_thread *t)
{
    const struct settings *s = __atomic_load_n(&t->shared->node->settings, __ATOMIC_ACQUIRE);
    uint64_t chosen = (uint64_t)s->client_output_memory;
    uint64_t max = chosen > 0 ? chosen : t->shared->client_output_bytes;
    return max > 0 ? max : UINT64_MAX;
}

static uint64_t output_sum(const struct shard_thread *t)
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < t->shared->count; i++)
        sum += metrics_read(&t->shared->node->metrics[i].client_output_bytes);
    return sum;
}

bool conn_output_is_over(const struct shard_thread *t)
{
    return output_sum(t) > output_max(t);
}

void conn_readers_share(struct shard_thread *t)
{
    uint64_t clients = atomic_load_explicit(&t->shared->clients, memory_order_relaxed);
    front_share_output(t->front, output_max(t) / PARTS_SHARE / t->shared->count / (clients + 1));
}

static bool waits_for_reader(const struct conn *c)
{
    return c->output_full || c->finishing || backlog_awaits_reader(c->session);
}

static uint64_t deaf_us(const struct conn *c)
{
    return c->awaited.deaf ? loop_now(c->thread->loop).mono_us - c->awaited.taken_us : 0;
}

void conn_readers_receive(struct conn *c)
{
    if (!c->awaited.deaf || c->socket.receiving || c->thread->conns.draining ||
        !waits_for_reader(c) || !backlog_has_room(c->session) ||
        (deaf_us(c) < STALL_US && backlog_bytes(c->session) >= EARLY_BACKLOG_BYTES))
        return;
    c->awaited.receives = true;
    loop_receive(c->thread->loop, &c->socket);
}

/* The kernel's queue shows a slow reader's progress long before the socket takes more. */
uint64_t conn_readers_taken_bytes(const struct conn *c)
{
    int queued = 0;
    if (ioctl(c->socket.fd, SIOCOUTQ, &queued) < 0)
        queued = 0;
    return session_output_sent(c->session) - (uint64_t)queued;
}

static void set_stalled(struct conn *c, bool stalled)
{
    if (stalled == c->stalled)
        return;
    c->stalled = stalled;
    session_stalled(c->session, stalled);
    if (stalled) { /* it may be sending a long pipeline, and the budget holds it back no longer */
        c->room_made = true;
        conn_make_runnable(c);
    }
}

/* Notes whether the client has taken nothing for STALL_US. */
void conn_readers_check(struct conn *c)
{
    if (c->output_bytes == 0 || !c->socket.sending) {
        c->taken_us = 0;
        set_stalled(c, false);
        return;
    }
    uint64_t taken = conn_readers_taken_bytes(c), now_us = loop_now(c->thread->loop).mono_us;
    if (c->taken_us == 0 || taken != c->taken) {
        c->taken = taken;
        c->taken_us = now_us;
    }
    set_stalled(c, now_us - c->taken_us >= STALL_US);
}

/* Notes whether the client reads, and whether it sends. */
static void look_at_awaited(struct conn *c)
{
    struct awaited *a = &c->awaited;
    uint64_t taken = conn_readers_taken_bytes(c), now_us = loop_now(c->thread->loop).mono_us;
    a->deaf = c->socket.sending && a->taken_us != 0 && taken == a->taken;
    if (!a->deaf) {
        a->taken = taken;
        a->taken_us = now_us;
    }
    a->sends = a->deaf && (now_us - a->received_us < STALL_US ||
                           (!c->socket.ended && conn_unread_bytes(&c->socket) > 0));
    if (!a->sends)
        backlog_yield(c->session);
    if (!c->socket.sending && !waits_for_reader(c)) {
        list_remove(&a->link);
        a->taken_us = 0;
    }
}

/* Of the clients that can't finish sending, only the one with the longest backlog is closed in a
 * tick. Its memory may be enough for the others. */
void conn_readers_tick(struct shard_thread *t)
{
    struct conn *worst = NULL;
    list_foreach_safe (node, spare, &t->conns.awaited) {
        struct conn *c = list_entry(node, struct conn, awaited.link);
        look_at_awaited(c);
        conn_readers_receive(c);
        if (deaf_us(c) >= CONN_DEAF_US_MAX && waits_for_reader(c) &&
            !backlog_has_room(c->session) && !c->socket.ended &&
            conn_unread_bytes(&c->socket) > 0 &&
            (worst == NULL || backlog_bytes(c->session) > backlog_bytes(worst->session)))
            worst = c;
    }
    if (worst != NULL) {
        backlog_refused(worst->session);
        conn_close(worst);
    }
}

/* Whether a client may be closed for client-output-memory. One that still sends its pipeline will
 * read afterwards, so it is spared until the replies exceed the limit by half. */
static bool has_stopped(const struct conn *c)
{
    if (!c->stalled || conn_readers_taken_bytes(c) != c->taken)
        return false;
    return !c->awaited.sends || deaf_us(c) >= CONN_DEAF_US_MAX ||
           output_sum(c->thread) / 3 * 2 > output_max(c->thread);
}

/* Of the clients that have stopped reading, the one that wants most. No pause holds subscribers
 * back: so the largest of them goes first while they alone exceed the thread's share. NULL: there
 * is none that may be closed. */
static struct conn *greediest(const struct shard_thread *t)
{
    struct conn *stalled = NULL, *subscriber = NULL;
    uint64_t most = 0, most_of_all = 0, subscribed = 0;
    list_foreach (node, &t->conns.all) {
        struct conn *c = list_entry(node, struct conn, link);
        if (c->output_bytes == 0 || !session_may_evict(c->session))
            continue;
        if (session_is_subscribed(c->session)) {
            subscribed += c->output_bytes;
            if (subscriber == NULL || c->output_bytes > subscriber->output_bytes)
                subscriber = c;
        }
        uint64_t wanted = session_output_wanted(c->session);
        most_of_all = wanted > most_of_all ? wanted : most_of_all;
        if (wanted > most && has_stopped(c)) {
            most = wanted;
            stalled = c;
        }
    }
    if (subscribed > output_max(t) / t->shared->count)
        return subscriber;
    /* Ticks notice clients one by one: a far greedier one may be about to be noticed. */
    bool early = stalled != NULL && most < most_of_all / 2 &&
                 loop_now(t->loop).mono_us - stalled->taken_us < STALL_LONG_US;
    return early ? NULL : stalled;
}

/* Whether this thread has to close clients, since all threads' together hold too much, and its own
 * the most. Those hold more than their share then. */
static bool has_to_evict(const struct shard_thread *t)
{
    for (unsigned i = 0; i < t->shared->count; i++)
        if (metrics_read(&t->shared->node->metrics[i].client_output_bytes) >
            t->metrics->client_output_bytes)
            return false;
    return conn_output_is_over(t);
}

/* The thread that holds most may have nobody to close. A client here that is paused, and sends on
 * before it reads, would wait for good then. */
static struct conn *paused_for_long(const struct shard_thread *t)
{
    list_foreach (node, &t->conns.held) {
        struct conn *c = list_entry(node, struct conn, held_link);
        if (loop_now(t->loop).mono_us - c->taken_us >= STALL_LONG_US &&
            session_may_evict(c->session) && has_stopped(c))
            return c;
    }
    return NULL;
}

void conn_readers_limit(struct shard_thread *t)
{
    struct conn *c;
    while (t->conns.may_evict && conn_output_is_over(t) &&
           (c = has_to_evict(t) ? greediest(t) : paused_for_long(t)) != NULL) {
        session_evicted(c->session);
        conn_close(c);
    }
    t->conns.may_evict = false;
    if (list_empty(&t->conns.held) || conn_output_is_over(t))
        return;
    struct list_node *node;
    while ((node = list_pop_front(&t->conns.held)) != NULL) {
        c = list_entry(node, struct conn, held_link);
        c->room_made = true;
        conn_make_runnable(c);
    }
}
