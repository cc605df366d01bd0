/* The parts of a link, for peer_link*.c only. */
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

/* peer_link_output.c: what waits to be sent, and in which order it goes. */
void peer_link_want_flush(struct peer_link *link); /* at the turn's end */
/* Before all records that wait for the handshake that this is part of. */
void peer_link_send_plain(struct peer_link *link, const uint8_t message[HANDSHAKE_BYTES]);
void peer_link_send_empty(struct peer_link *link, enum sealed_kind kind);
/* What would be sealed next is not sent any more; what is under way is. */
void peer_link_drop_unsealed(struct peer_link *link);
/* Member packets that wait for the handshake of `from`, which has ended. */
void peer_link_move_packets(struct peer_link *from, struct peer_link *to);
void peer_link_sent(struct loop_socket *socket, ssize_t result); /* the socket's callback */
