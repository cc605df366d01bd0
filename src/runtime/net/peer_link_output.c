/* A link's send queue. Urgent frames go first, and late (low-priority) frames last. */
#include <stdlib.h>

#include "net/peer_link_private.h"

#define SEAL_BYTES_MAX (1u << 20) /* limit per batch of sealing; a longer record goes alone */
/* A backlog of this size would delay heartbeats too long. */
#define URGENT_BEHIND_BYTES (512u << 10)
#define LATE_BEHIND_BYTES   (64u << 10) /* late frames wait while more than this is queued */

void peer_link_want_flush(struct peer_link *link)
{
    if (!link->socket.closing && !list_linked(&link->output_link))
        list_push_back(&link->set->output, &link->output_link);
}

/* Inserts an urgent record before the ordinary unsealed ones. A handshake message goes before all
 * unsealed records, since they wait for it. */
static void enqueue_first(struct peer_link *link, struct peer_out *out)
{
    struct peer_out **at = &link->head;
    while (*at != NULL && ((*at)->kind == 0 || (*at)->sealed || (out->urgent && (*at)->urgent)))
        at = &(*at)->behind;
    out->behind = *at;
    *at = out;
    if (out->behind == NULL)
        link->tail = out;
    link->queued_bytes += out->len;
    peer_link_want_flush(link);
}

static void enqueue(struct peer_link *link, struct peer_out *out)
{
    if (link->tail == NULL)
        link->head = out;
    else
        link->tail->behind = out;
    for (; out != NULL; out = out->behind) {
        link->tail = out;
        link->queued_bytes += out->len;
        link->long_bytes += peer_out_long(out) ? out->len : 0;
    }
    peer_link_want_flush(link);
}

static bool has_room(const struct peer_link *link, const struct peer_out *out)
{
    uint64_t queued = link->long_bytes, max = PEER_LINK_LONG_BYTES;
    if (!peer_out_long(out)) {
        /* long_bytes still counts the sent bytes of a partly sent record */
        queued = link->queued_bytes > queued ? link->queued_bytes - queued : 0;
        max = link->set->limits.output_bytes_max;
    }
    return queued == 0 || queued + peer_out_bytes(out) <= max;
}

/* Returns the last part of the frame that begins at `out`. */
static struct peer_out *last_part(struct peer_out *out)
{
    while (out->kind == SEALED_PART)
        out = out->behind;
    return out;
}

static void enqueue_late(struct peer_link *link, struct peer_out *out)
{
    if (link->late == NULL)
        link->late = out;
    else
        link->late_tail->behind = out;
    link->late_tail = last_part(out);
    peer_link_want_flush(link);
}

/* Moves whole frames, since the receiver would merge interleaved parts of two frames. */
static void take_late(struct peer_link *link)
{
    while (link->late != NULL && link->queued_bytes < LATE_BEHIND_BYTES) {
        struct peer_out *out = link->late, *last = last_part(out);
        link->late = last->behind;
        last->behind = NULL;
        peer_out_due(out);
        enqueue(link, out);
    }
}

bool peer_link_send(struct peer_link *link, struct peer_out *out)
{
    if (link->output_ends_us != 0) {
        peer_out_free(out);
        return false;
    }
    if (out->late != NULL && !peer_link_ending(link)) {
        enqueue_late(link, out);
        return true;
    }
    if (peer_link_ending(link) || !has_room(link, out)) {
        peer_out_free(out);
        return false;
    }
    if (link->held || link->queued_bytes >= URGENT_BEHIND_BYTES) {
        struct peer_out *urgent = peer_out_urgent(out, link->set->self.cluster);
        if (urgent != NULL)
            enqueue_first(link, urgent);
    }
    enqueue(link, out);
    return true;
}

void peer_link_signal(struct peer_link *link, struct slice signal)
{
    if (!link->up || link->signal_queued || link->output_ends_us != 0 || peer_link_ending(link))
        return;
    struct peer_out *out = peer_out_make(0, SEALED_BUSY, signal);
    out->urgent = link->signal_queued = true;
    enqueue_first(link, out);
}

void peer_link_send_plain(struct peer_link *link, const uint8_t message[HANDSHAKE_BYTES])
{
    enqueue_first(link, peer_out_make_plain(slice_make(message, HANDSHAKE_BYTES)));
}

void peer_link_send_empty(struct peer_link *link, enum sealed_kind kind)
{
    enqueue(link, peer_out_make(0, kind, slice_make(NULL, 0)));
}

void peer_link_move_packets(struct peer_link *from, struct peer_link *to)
{
    while (from->head != NULL) {
        struct peer_out *out = from->head;
        from->head = out->behind;
        out->behind = NULL;
        if (out->kind == SEALED_MEMBER && !out->sealed)
            enqueue(to, out);
        else
            peer_out_free(out);
    }
}

/* Seals the records that can be sent now, and fills link->iov. Until the link is up, only handshake
 * messages are sent. */
static int gather(struct peer_link *link)
{
    int count = 0;
    size_t sealed = 0, skip = link->head_sent;
    for (struct peer_out *out = link->head; out != NULL && count < PEER_LINK_PIECES;
         out = out->behind, skip = 0) {
        if (out->kind != 0 && !out->sealed) {
            if (!link->up || (link->held && !out->urgent) ||
                (sealed > 0 && sealed + out->len > SEAL_BYTES_MAX))
                break;
            sealed_close(&link->send, out->bytes, out->kind, out->len - SEALED_OVERHEAD_BYTES);
            out->sealed = true;
            sealed += out->len;
            link->set->counters.records_out++;
        }
        link->iov[count++] =
            (struct iovec){.iov_base = out->bytes + skip, .iov_len = out->len - skip};
    }
    return count;
}

static void flush(struct peer_link *link)
{
    if (link->socket.closing || link->socket.sending)
        return;
    if (unlikely(link->late != NULL) && link->up && !link->finishing)
        take_late(link);
    int count = gather(link);
    if (count > 0) {
        link->sent_us = peer_link_now_us(link);
        loop_send(link->set->loop, &link->socket, link->iov, count);
    } else if (link->finishing && link->head == NULL) {
        peer_link_close(link, link->end);
    } else if (link->output_ends_us != 0 && link->head == NULL && !link->told_end) {
        link->told_end = true;
        loop_socket_end(&link->socket);
    }
}

void peer_link_sent(struct loop_socket *socket, ssize_t result)
{
    struct peer_link *link = peer_link_of(socket);
    if (result < 0) {
        peer_link_close(link, link->up ? PEER_LINK_CLOSED : PEER_LINK_UNREACHABLE);
        return;
    }
    link->set->counters.bytes_out += (uint64_t)result;
    link->sent_us = peer_link_now_us(link);
    link->queued_bytes -= (uint64_t)result;
    size_t left = link->head_sent + (size_t)result;
    while (link->head != NULL && left >= link->head->len) {
        struct peer_out *out = link->head;
        left -= out->len;
        link->head = out->behind;
        if (out->backlog != NULL)
            atomic_store_explicit(&out->backlog->moved_us, link->sent_us, memory_order_relaxed);
        if (out->kind == SEALED_PONG)
            link->pong_queued = false;
        if (out->kind == SEALED_BUSY)
            link->signal_queued = false;
        if (out->kind == SEALED_PING && link->waits_us == 0)
            link->waits_us = peer_link_now_us(link);
        link->long_bytes -= peer_out_long(out) ? out->len : 0;
        peer_out_free_part(out);
    }
    link->head_sent = left;
    if (link->head == NULL)
        link->tail = NULL;
    flush(link);
}

void peer_links_flush(struct peer_link_set *set)
{
    struct list_head batch;
    struct list_node *node;
    list_init(&batch);
    list_splice_back(&batch, &set->output);
    while ((node = list_pop_front(&batch)) != NULL)
        flush(list_entry(node, struct peer_link, output_link));
}

void peer_link_hold(struct peer_link *link, bool held)
{
    link->held = held;
    if (!held)
        peer_link_want_flush(link);
}

void peer_link_end_output(struct peer_link *link)
{
    link->output_ends_us = peer_link_now_us(link);
    peer_link_want_flush(link);
}

static void drop_unsealed(struct peer_link *link, bool probes_only)
{
    struct peer_out **at = &link->head, *out;
    link->tail = NULL;
    while ((out = *at) != NULL) {
        if (out->kind == 0 || out->sealed || (probes_only && !out->probe)) {
            link->tail = out;
            at = &out->behind;
            continue;
        }
        *at = out->behind;
        link->queued_bytes -= out->len;
        link->long_bytes -= peer_out_long(out) ? out->len : 0;
        peer_out_free_part(out);
    }
}

void peer_link_drop_unsealed(struct peer_link *link)
{
    drop_unsealed(link, false);
}

void peer_link_drop_probes(struct peer_link *link)
{
    drop_unsealed(link, true);
}
