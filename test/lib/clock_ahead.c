/* For LD_PRELOAD: the wall clock of one process is CLOCK_AHEAD_MS ahead of the machine's (or
 * behind: negative), and gains CLOCK_GAINS_PPM; the monotonic clock is as it is. libfaketime does
 * more, but not under jemalloc, which looks at the clock before libfaketime has begun.
 *
 * CLOCK_AHEAD_LINK names a symbolic link whose target is a number of further milliseconds: by
 * replacing it a test steps the clock.
 *
 * CLOCK_PAUSE_LINK names another such link. Whenever its number changes, each thread sleeps that
 * long at its next read of the wall clock: after the read, or before it if the number is negative.
 */
#define _GNU_SOURCE
#include <stdint.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define NS 1000000000

static int64_t setting(const char *name)
{
    const char *text = getenv(name);
    return text == NULL ? 0 : strtoll(text, NULL, 10);
}

static int64_t linked_ms(const char *name)
{
    char text[24] = {0};
    const char *link = getenv(name);
    return link != NULL && readlink(link, text, sizeof(text) - 1) > 0 ? strtoll(text, NULL, 10) : 0;
}

static int64_t read_ns(clockid_t clock)
{
    struct timespec now = {0};
    syscall(SYS_clock_gettime, clock, &now);
    return (int64_t)now.tv_sec * NS + now.tv_nsec;
}

static int64_t begun_ns;

__attribute__((constructor)) static void begin(void)
{
    begun_ns = read_ns(CLOCK_MONOTONIC);
}

static int64_t wall_ns(void)
{
    int64_t ran_ns = begun_ns == 0 ? 0 : read_ns(CLOCK_MONOTONIC) - begun_ns;
    return read_ns(CLOCK_REALTIME) +
           (setting("CLOCK_AHEAD_MS") + linked_ms("CLOCK_AHEAD_LINK")) * 1000000 +
           ran_ns / 1000000 * setting("CLOCK_GAINS_PPM");
}

static int64_t paused_wall_ns(void)
{
    static __thread int64_t paused_ms __attribute__((tls_model("initial-exec"))); /* no malloc */
    int64_t pause_ms = linked_ms("CLOCK_PAUSE_LINK"), before_ns = wall_ns();
    if (pause_ms == paused_ms)
        return before_ns;
    paused_ms = pause_ms;
    usleep((useconds_t)llabs(pause_ms) * 1000);
    return pause_ms > 0 ? before_ns : wall_ns();
}

int clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    int wall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
    int64_t ns = wall ? paused_wall_ns() : read_ns(clock);
    *ret_time = (struct timespec){ns / NS, ns % NS};
    return 0;
}

int gettimeofday(struct timeval *restrict ret_time, void *restrict zone)
{
    int64_t ns = wall_ns();
    *ret_time = (struct timeval){ns / NS, ns % NS / 1000};
    return 0;
}

time_t time(time_t *ret_time)
{
    time_t now = wall_ns() / NS;
    if (ret_time != NULL)
        *ret_time = now;
    return now;
}
