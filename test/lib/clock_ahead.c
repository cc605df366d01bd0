/* For LD_PRELOAD: the wall clock of one process is CLOCK_AHEAD_MS ahead of the machine's (or
 * behind: negative), and gains CLOCK_GAINS_PPM; the monotonic clock is as it is. libfaketime does
 * more, but not under jemalloc, which looks at the clock before libfaketime has begun.
 *
 * CLOCK_AHEAD_LINK names a symbolic link whose target is a number of further milliseconds: by
 * replacing it a test steps the clock. */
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

static int64_t stepped_ms(void)
{
    char text[24] = {0};
    const char *link = getenv("CLOCK_AHEAD_LINK");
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
    return read_ns(CLOCK_REALTIME) + (setting("CLOCK_AHEAD_MS") + stepped_ms()) * 1000000 +
           ran_ns / 1000000 * setting("CLOCK_GAINS_PPM");
}

int clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    int wall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
    int64_t ns = wall ? wall_ns() : read_ns(clock);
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
