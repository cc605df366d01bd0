#include "objstore/s3_process.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/buffer.h"
#include "client/interrupt.h"
#include "client/now.h"

#define OUTPUT_BYTES_MAX (64u << 10)
#define CHECK_MS         10 /* interval of polling for the process's exit */
#define NAME             "the profile's credential_process"

/* Returns an errno. The command starts with no blocked signals, and the default for SIGPIPE. */
static int spawn(const char *command, int output, pid_t *ret_pid)
{
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t signals;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    sigemptyset(&signals);
    posix_spawnattr_setsigmask(&attributes, &signals);
    sigaddset(&signals, SIGPIPE);
    posix_spawnattr_setsigdefault(&attributes, &signals);
    int err = posix_spawn(ret_pid, "/bin/sh", &actions, &attributes,
                          (char *[]){"sh", "-c", (char *)command, NULL}, environ);
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&actions);
    return err;
}

/* Reads the available bytes. Returns false at the end of the pipe. */
static bool read_some(int fd, struct buffer *out)
{
    ssize_t n = 1;
    while (out->len <= OUTPUT_BYTES_MAX && (n = read(fd, buffer_reserve(out, 4096), 4096)) > 0)
        out->len += (size_t)n;
    return n != 0;
}

/* Reads output until the process exits, not until the pipe closes: an agent that it has started may
 * keep that open. On return the process no longer exists. */
static int collect(pid_t pid, int fd, uint64_t timeout_ms, struct failure *failure,
                   struct buffer *out)
{
    uint64_t begun_ms = now_ms();
    int st = 0, status = 0;
    for (bool ended = false; !ended && st == 0;) {
        ended = waitpid(pid, &status, WNOHANG) != 0;
        struct pollfd output = {.fd = read_some(fd, out) ? fd : -1, .events = POLLIN};
        if (out->len > OUTPUT_BYTES_MAX)
            st = failure_set(failure, ST_DENIED, NAME " prints more than %u bytes.",
                             OUTPUT_BYTES_MAX);
        else if (interrupt_pending())
            st = failure_set(failure, ST_AGAIN, "interrupted.");
        else if (!ended && timeout_ms > 0 && now_ms() - begun_ms > timeout_ms)
            st = failure_set(failure, ST_DENIED,
                             NAME " has not ended within %llu ms (--timeout allows more).",
                             (unsigned long long)timeout_ms);
        else if (!ended)
            interrupt_poll(&output, 1, CHECK_MS);
        if (st < 0 && !ended) {
            kill(pid, SIGKILL);
            waitpid(pid, NULL, 0);
        }
    }
    if (st == 0 && status != 0)
        st = failure_set(failure, ST_DENIED, NAME " has failed with %s %d.",
                         WIFEXITED(status) ? "exit status" : "signal",
                         WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
    return st;
}

int s3_process_keys(const char *command, uint64_t timeout_ms, struct failure *failure,
                    struct s3_keys *ret_keys)
{
    BUFFER_AUTO struct buffer out = {0};
    struct s3_keys keys;
    int ends[2];
    pid_t pid;
    if (pipe2(ends, O_CLOEXEC) < 0)
        return failure_set(failure, ST_DENIED, "can't start " NAME ": %s.", strerror(errno));
    fcntl(ends[0], F_SETFL, O_NONBLOCK);
    int err = spawn(command, ends[1], &pid);
    close(ends[1]);
    int st = err == 0 ? collect(pid, ends[0], timeout_ms, failure, &out)
                      : failure_set(failure, ST_DENIED, "can't start " NAME ": %s.", strerror(err));
    close(ends[0]);
    const char *wrong = st == 0 ? s3_keys_of_process(buffer_slice(&out), &keys) : NULL;
    if (wrong != NULL)
        st = failure_set(failure, ST_DENIED, "the output of " NAME " can't be used: %s.", wrong);
    if (st == 0)
        *ret_keys = keys;
    explicit_bzero(&keys, sizeof(keys));
    if (out.len > 0)
        explicit_bzero(out.data, out.len);
    return st;
}
