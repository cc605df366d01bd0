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

/* --- client-output-memory --- */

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

/* --- when the client last read --- */

/* The kernel's queue shows a slow reader's progress long before the socket takes more. */
uint64_t conn_readers_taken_bytes(const struct conn *c)
{
    int queued = 0;
    if (ioctl(c->socket.fd, SIOCOUTQ, &queued) < 0)
        queued = 0;
    return session_output_sent(c->session) - (uint64_t)queued;
}

static uint64_t now_us(const struct conn *c)
{
    return loop_now(c->thread->loop).mono_us;
}

/* A client with no send under way has nothing to answer for, and counts as reading. */
static void note_reading(struct conn *c)
{
    struct conn_reader *r = &c->reader;
    uint64_t taken = conn_readers_taken_bytes(c);
    if (c->socket.sending && r->taken_us != 0 && taken == r->taken)
        return;
    r->taken = taken;
    r->taken_us = now_us(c);
}

/* For how long a watched client has read nothing. */
static uint64_t unread_us(const struct conn *c)
{
    return now_us(c) - c->reader.taken_us;
}

/* --- deaf clients --- */

static bool waits_for_reader(const struct conn *c)
{
    return c->output_full || c->finishing || backlog_awaits_reader(c->session);
}

/* Only the time in which the session has waited for the client counts. */
static uint64_t deaf_us(const struct conn *c)
{
    if (!c->reader.deaf)
        return 0;
    return c->reader.taken_us > c->reader.awaited_us ? unread_us(c)
                                                     : now_us(c) - c->reader.awaited_us;
}

void conn_readers_receive(struct conn *c)
{
    if (!c->reader.deaf || c->socket.receiving || c->thread->conns.draining ||
        !waits_for_reader(c) || !backlog_has_room(c->session) ||
        (deaf_us(c) < STALL_US && backlog_bytes(c->session) >= EARLY_BACKLOG_BYTES))
        return;
    c->reader.receives = true;
    loop_receive(c->thread->loop, &c->socket);
}

/* Decides whether the client is deaf, and whether it sends. */
static void check_awaited(struct conn *c)
{
    struct conn_reader *r = &c->reader;
    note_reading(c);
    r->deaf = r->awaited_us != 0 && unread_us(c) > 0;
    if (r->awaited_us == 0)
        r->awaited_us = now_us(c);
    r->sends = r->deaf && (now_us(c) - r->received_us < STALL_US ||
                           (!c->socket.ended && conn_unread_bytes(&c->socket) > 0));
    if (!r->sends)
        backlog_yield(c->session);
    if (!c->socket.sending && !waits_for_reader(c)) {
        list_remove(&c->awaited_link);
        r->awaited_us = r->taken_us = 0;
    }
}

/* Of the clients that can't finish sending, only the one with the longest backlog is closed in a
 * tick. Its memory may be enough for the others. */
void conn_readers_tick(struct shard_thread *t)
{
    struct conn *worst = NULL;
    list_foreach_safe (node, spare, &t->conns.awaited) {
        struct conn *c = list_entry(node, struct conn, awaited_link);
        check_awaited(c);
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

/* --- stalled clients --- */

void conn_readers_check(struct conn *c)
{
    bool watched = c->output_bytes > 0 && c->socket.sending;
    if (watched)
        note_reading(c);
    else if (c->reader.awaited_us == 0) /* else each tick keeps the record */
        c->reader.taken_us = 0;
    bool stalled = watched && unread_us(c) >= STALL_US;
    if (stalled == c->reader.stalled)
        return;
    c->reader.stalled = stalled;
    session_stalled(c->session, stalled);
    if (stalled) { /* it may be sending a long pipeline, and the budget holds it back no longer */
        c->room_made = true;
        conn_make_runnable(c);
    }
}

/* The verdict may be a second old, and the client may have read since. */
static bool is_still_stalled(const struct conn *c)
{
    return c->reader.stalled && c->reader.taken_us != 0 && unread_us(c) >= STALL_US &&
           conn_readers_taken_bytes(c) == c->reader.taken;
}

/* Whether a client may be closed for client-output-memory. One that still sends its pipeline will
 * read afterwards, so it is spared until the replies exceed the limit by half. */
static bool has_stopped(const struct conn *c)
{
    if (!is_still_stalled(c))
        return false;
    return !c->reader.sends || deaf_us(c) >= CONN_DEAF_US_MAX ||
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
    bool early = stalled != NULL && most < most_of_all / 2 && unread_us(stalled) < STALL_LONG_US;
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
        if (unread_us(c) >= STALL_LONG_US && session_may_evict(c->session) && has_stopped(c))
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
