/* What the kernel knows of the socket at the other end, if that is in this network namespace
 * (sock_diag(7)). No call blocks. */
#pragma once

#include <stdbool.h>

#include "net/peer_address.h"

enum local_owner {
    OWNER_UNKNOWN, /* the kernel finds no such socket, or can't be asked */
    OWNER_NONE,    /* its process has closed it */
    OWNER_OTHER,   /* another account, or one that this user namespace can't name */
    OWNER_SAME,    /* the account of this process */
};

enum local_owner local_peer_of_connection(int fd);
/* fd: the UDP socket that has received a datagram from that address. */
enum local_owner local_peer_of_datagram(int fd, const struct peer_address *from);
/* Whether the peer sends no more, even if the loop has not seen that, or input is still unread. */
bool peer_has_ended(int fd);
