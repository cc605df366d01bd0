#include "net/socket_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"

struct socket_file {
    int fd; /* while it is open, no other file gets the inode's number */
    struct sockaddr_un address;
    struct stat made; /* zeroed until the file exists */
};

static int stream_socket(void)
{
    return socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
}

/* Returns 0 if the path is free now, else an errno. */
static int remove_stale(const struct sockaddr_un *address)
{
    struct stat found;
    if (lstat(address->sun_path, &found) < 0)
        return errno == ENOENT ? 0 : errno;
    if (!S_ISSOCK(found.st_mode))
        return ENOTSOCK;
    int fd = stream_socket();
    if (fd < 0)
        return errno;
    int err = connect(fd, (const struct sockaddr *)address, sizeof(*address)) < 0 ? errno : 0;
    close(fd);
    if (err == ECONNREFUSED)
        return unlink(address->sun_path) < 0 ? errno : 0;
    return err == 0 || err == EAGAIN ? EADDRINUSE : err; /* EAGAIN: its backlog is full */
}

/* Returns 0 or an errno. */
static int listen_at(struct socket_file *file, const char *path, mode_t mode, int backlog)
{
    if (strlen(path) >= sizeof(file->address.sun_path))
        return ENAMETOOLONG;
    memcpy(file->address.sun_path, path, strlen(path) + 1);
    int err = remove_stale(&file->address);
    if (err != 0)
        return err;
    file->fd = stream_socket();
    if (file->fd < 0 ||
        bind(file->fd, (const struct sockaddr *)&file->address, sizeof(file->address)) < 0 ||
        lstat(path, &file->made) < 0 || (mode != 0 && chmod(path, mode) < 0) ||
        listen(file->fd, backlog) < 0)
        return errno;
    return 0;
}

static const char *explain(int err)
{
    switch (err) {
    case ENAMETOOLONG:
        return "the path has more than 107 bytes. Choose a shorter one";
    case ENOENT:
        return "its directory does not exist. Create it, or choose another path";
    case ENOTSOCK:
        return "this file exists, and is not a socket. Choose another path";
    case EADDRINUSE:
        return "it is in use. Stop the other server, or choose another path";
    case EACCES:
    case EROFS:
        return "torcd may not write there. Choose another path; the service has /run/torc";
    default:
        return strerror(err);
    }
}

int socket_file_open(const char *path, mode_t mode, int backlog, struct socket_file **ret_file,
                     char error[LISTENER_ERROR_BYTES])
{
    CHECK(path[0] != '\0');
    struct socket_file *file = mem_alloc(sizeof(*file));
    *file = (struct socket_file){.fd = -1, .address.sun_family = AF_UNIX};
    int err = listen_at(file, path, mode, backlog);
    if (err != 0) {
        snprintf(error, LISTENER_ERROR_BYTES, "can't listen on socket %.120s: %s", path,
                 explain(err));
        socket_file_close(file);
        return err == EADDRINUSE ? ST_EXISTS : ST_INVALID;
    }
    *ret_file = file;
    return 0;
}

int socket_file_dup(const struct socket_file *file)
{
    int fd = fcntl(file->fd, F_DUPFD_CLOEXEC, 0);
    return fd < 0 ? status_from_errno(errno) : fd;
}

void socket_file_close(struct socket_file *file)
{
    struct stat found;
    if (file == NULL)
        return;
    if (S_ISSOCK(file->made.st_mode) && lstat(file->address.sun_path, &found) == 0 &&
        found.st_dev == file->made.st_dev && found.st_ino == file->made.st_ino)
        unlink(file->address.sun_path); /* if this fails, the next start replaces the file */
    if (file->fd >= 0)
        close(file->fd);
    free(file);
}
