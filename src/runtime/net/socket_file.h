/* A listening Unix socket, and its file.
 *
 * - No client can connect before the file has its mode.
 * - An existing file is replaced only if it is a socket that refuses connections, as after a crash.
 * - Closing removes the file, unless another one has taken its place. */
#pragma once

#include <sys/types.h>

#include "net/listener.h"

struct socket_file;

/* mode 0: as the umask allows. ST_EXISTS: another process listens there. Else ST_INVALID. */
int socket_file_open(const char *path, mode_t mode, int backlog, struct socket_file **ret_file,
                     char error[LISTENER_ERROR_BYTES]);
/* A further descriptor of the socket, which the caller closes; or a negative status. */
int socket_file_dup(const struct socket_file *file);
void socket_file_close(struct socket_file *file); /* NULL is allowed */
