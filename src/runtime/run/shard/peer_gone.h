/* Whether a TCP peer that has sent its FIN has closed its socket, or only shut down its sending
 * side and still waits for replies. The FIN is the same in both cases.
 *
 * - For a peer in this network namespace the kernel knows whether a process still has the socket.
 * - Any other peer answers a keepalive probe with a reset once its system has dropped the closed
 *   socket, which takes Linux a minute. So it gets these probes more often.
 * - A Unix socket tells the two cases apart by itself.
 *
 * A peer that still waits is never taken for gone. */
#pragma once

#include "net/local_peer.h"

struct loop_socket;

/* Whether the peer has sent its FIN, and the socket's owner has received all that came before.
 * Always false over TLS, whose layer may hold input. */
bool peer_sent_no_more(const struct loop_socket *socket);
/* Call only while no output is pending, and a reset would lose nothing. If this returns false, the
 * reset may follow. Never blocks. */
bool peer_is_gone(int fd);
/* Whether a reset or a local close has come, even if the loop has not seen it. Sends no probes. */
bool peer_has_closed(int fd);
