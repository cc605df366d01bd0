/* Link internals, for peer_link*.c only. */
#pragma once

#include "net/peer_link.h"

static inline struct peer_link *peer_link_of(struct loop_socket *socket)
{
    return container_of(socket, struct peer_link, socket);
}

static inline uint64_t peer_link_now_us(const struct peer_link *link)
{
    return loop_now(link->set->loop).mono_us;
}

/* peer_link_output.c: the send queue. */
void peer_link_want_flush(struct peer_link *link); /* flushes at the end of the turn */
/* Queues a handshake message ahead of the records that wait for the handshake. */
void peer_link_send_plain(struct peer_link *link, const uint8_t message[HANDSHAKE_BYTES]);
void peer_link_send_empty(struct peer_link *link, enum sealed_kind kind);
/* Drops the queued records that are not sealed yet. Sealed ones are still sent. */
void peer_link_drop_unsealed(struct peer_link *link);
/* Moves the member packets that waited for the handshake of the ended link `from` to `to`. */
void peer_link_move_packets(struct peer_link *from, struct peer_link *to);
void peer_link_sent(struct loop_socket *socket, ssize_t result); /* the socket's callback */
