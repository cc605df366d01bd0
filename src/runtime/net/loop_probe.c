#include "net/loop_probe.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/status.h"
#include "net/loop_ring.h"

#define TRIES       2000 /* waits of 1 ms before the child counts as hung */
#define EXIT_SILENT 255  /* exit code: the calls succeeded, but the byte did not arrive */

/* Sends one byte over a socket pair through the ring. Returns an errno value, or 0 on success. */
static int exchange(void)
{
    struct loop_ring *ring;
    struct loop_ring_event event;
    int pair[2], other = 0;
    uint8_t byte = 'x';
    struct iovec iov = {&byte, 1};
    struct msghdr message = {.msg_iov = &iov, .msg_iovlen = 1};
    int epoll_fd = epoll_create1(0), wake_fd = eventfd(0, EFD_NONBLOCK);
    if (epoll_fd < 0 || wake_fd < 0 ||
        socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair) < 0)
        return errno;
    int st = loop_ring_create(epoll_fd, wake_fd, &ring);
    if (st < 0)
        return errno != 0 ? errno : EXIT_SILENT;
    loop_ring_receive(ring, pair[0], &pair);
    loop_ring_send(ring, pair[1], &message, &other);
    for (int i = 0; i < 10; i++) {
        if (loop_ring_wait(ring, 100) < 0)
            return errno;
        while (loop_ring_events(ring, &event, 1) > 0)
            if (event.what == LOOP_RING_RECEIVED)
                return event.result == 1 && *loop_ring_data(ring, event.buffer) == byte
                           ? 0
                           : EXIT_SILENT;
    }
    return EXIT_SILENT;
}

static void wait_a_bit(void)
{
    nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
}

int loop_probe(char ret_reason[LOOP_PROBE_BYTES])
{
    /* If this process inherited SIGCHLD as ignored, the child's exit status would be lost. */
    struct sigaction before, wanted = {.sa_handler = SIG_DFL};
    sigaction(SIGCHLD, &wanted, &before);
    int status = 0;
    pid_t pid = fork(), ended = 0;
    if (pid == 0)
        _exit(exchange());
    for (int i = 0; pid > 0 && ended == 0; i++) {
        ended = waitpid(pid, &status, WNOHANG);
        if (ended == 0 && i < TRIES)
            wait_a_bit();
        else if (ended == 0)
            kill(pid, SIGKILL);
    }
    sigaction(SIGCHLD, &before, NULL);
    if (ended == pid && WIFEXITED(status) && WEXITSTATUS(status) == 0)
        return 0;
    int code = ended == pid && WIFEXITED(status) ? WEXITSTATUS(status) : 0;
    snprintf(ret_reason, LOOP_PROBE_BYTES, "%s",
             pid < 0               ? "no process could be made to try it"
             : code == EXIT_SILENT ? "it takes calls, but does not work"
             : code == ENOMEM
                 ? "Cannot allocate memory: the limit on locked memory (ulimit -l) may be low"
             : code != 0 ? strerror(code)
                         : "a process that asks for it is killed");
    return ST_DENIED;
}
