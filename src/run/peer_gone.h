/* Whether a TCP peer that has sent its FIN has closed its socket, or only shut down its sending
 * side and still waits for replies. The FIN is the same in both cases.
 *
 * - For a peer in this network namespace the kernel knows whether a process still has the socket.
 * - Any other peer reveals it only by resetting the connection when it gets data, and no byte may
 *   be added to the replies. So it gets one byte of urgent data, which read() skips. Some proxies
 *   and firewalls mishandle that. Therefore it is sent only to a peer that had waited a while
 * before its FIN, as a client does that times out. `printf ... | nc` sends its FIN at once.
 *
 * A peer that still waits is never taken for gone. Not noticed: a remote peer that closes right
 * after its request, or behind a proxy, or long after it has shut down its sending side. */
#pragma once

#include <stdbool.h>

struct loop_socket;

/* Whether the peer has sent its FIN, and the socket's owner has received all that came before. */
bool peer_sent_no_more(const struct loop_socket *socket);
/* Call only while no output is pending, and a reset would lose nothing. If this returns false, the
 * reset may follow. *probed is the connection's own, and starts as false. Never blocks. */
bool peer_is_gone(int fd, bool *probed);
