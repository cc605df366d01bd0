#include "client/interrupt.h"

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "client/now.h"

static const int exits[] = {SIGTERM, SIGHUP};

static volatile sig_atomic_t came;
static volatile sig_atomic_t exit_signal; /* the first of `exits` that came; 0: none */
static atomic_uint_fast64_t came_at_ms;
static sigset_t caught;    /* blocked, except in ppoll */
static sigset_t open_mask; /* what ppoll waits under */
static bool installed;
static volatile sig_atomic_t wanted_key, key_came;

static void on_signal(int number)
{
    if (exit_signal != 0)
        return;
    if (number != SIGINT)
        exit_signal = number;
    if (!came)
        came_at_ms = now_ms();
    came = 1;
}

static void catch_signal(int number)
{
    struct sigaction action = {.sa_handler = on_signal};
    sigemptyset(&action.sa_mask);
    sigaddset(&caught, number);
    sigdelset(&open_mask, number);
    sigprocmask(SIG_BLOCK, &caught, NULL);
    sigaction(number, &action, NULL);
}

void interrupt_install(void)
{
    if (installed)
        return;
    installed = true;
    sigemptyset(&caught);
    sigprocmask(SIG_BLOCK, NULL, &open_mask);
    catch_signal(SIGINT);
}

void interrupt_defer_exit(void)
{
    interrupt_install();
    for (size_t i = 0; i < ARRAY_SIZE(exits); i++) {
        struct sigaction before;
        if (sigaction(exits[i], NULL, &before) == 0 && before.sa_handler != SIG_IGN)
            catch_signal(exits[i]);
    }
}

void interrupt_allow_exit(void)
{
    sigset_t allowed;
    sigemptyset(&allowed);
    for (size_t i = 0; i < ARRAY_SIZE(exits); i++) {
        if (!sigismember(&caught, exits[i]))
            continue;
        signal(exits[i], SIG_DFL);
        sigdelset(&caught, exits[i]);
        sigaddset(&allowed, exits[i]);
    }
    fflush(stdout);
    sigprocmask(SIG_UNBLOCK, &allowed, NULL);
    if (exit_signal == 0)
        return;
    raise(exit_signal);
    _exit(128 + exit_signal); /* the first process of a container outlives its own signal */
}

bool interrupt_pending(void)
{
    if (!came && installed) {
        sigset_t waiting;
        sigpending(&waiting);
        sigandset(&waiting, &waiting, &caught);
        if (!sigisemptyset(&waiting)) /* let it in */
            ppoll(NULL, 0, &(struct timespec){0}, &open_mask);
    }
    return came;
}

bool interrupt_overdue(uint64_t begun_ms, uint64_t grace_ms)
{
    return interrupt_pending() && now_ms() - came_at_ms >= grace_ms &&
           now_ms() - begun_ms >= grace_ms;
}

void interrupt_clear(void)
{
    if (interrupt_pending())
        came = key_came = 0;
}

void interrupt_again(void)
{
    came = 1;
}

void interrupt_set_key(unsigned char key)
{
    wanted_key = key;
}

bool interrupt_was_key(void)
{
    return key_came;
}

static int poll_with_key(struct pollfd *fds, nfds_t count, const struct timespec *timeout)
{
    CHECK(installed);
    CHECK(count <= 1);
    struct pollfd both[2] = {{.fd = STDIN_FILENO, .events = POLLIN}};
    if (count == 1)
        both[1] = *fds;
    int ready = ppoll(both, count + 1, timeout, &open_mask);
    if (count == 1)
        *fds = both[1];
    if (ready <= 0 || both[0].revents == 0)
        return ready;
    unsigned char key;
    if (read(STDIN_FILENO, &key, 1) != 1) {
        wanted_key = 0;
    } else if (key == wanted_key) {
        key_came = 1;
        on_signal(SIGINT);
    }
    errno = EINTR;
    return -1;
}

int interrupt_poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
    if (came) {
        errno = EINTR;
        return -1;
    }
    struct timespec timeout = {timeout_ms / 1000, (long)(timeout_ms % 1000) * 1000000};
    if (wanted_key != 0)
        return poll_with_key(fds, count, timeout_ms < 0 ? NULL : &timeout);
    return ppoll(fds, count, timeout_ms < 0 ? NULL : &timeout, installed ? &open_mask : NULL);
}
