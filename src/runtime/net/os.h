/* The operating system's clocks and random numbers; any thread. The deterministic cores must use
 * node/env.h instead. */
#pragma once

#include <stdint.h>
#include <sys/random.h>
#include <time.h>

#include "base/check.h"

static inline uint64_t os_clock_us(clockid_t clock)
{
    struct timespec t;
    clock_gettime(clock, &t);
    return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

static inline uint64_t os_mono_us(void)
{
    return os_clock_us(CLOCK_MONOTONIC);
}

static inline uint64_t os_mono_ms(void)
{
    return os_mono_us() / 1000;
}

static inline uint64_t os_wall_ms(void)
{
    return os_clock_us(CLOCK_REALTIME) / 1000;
}

/* Never 0, which means "none" in ids. */
static inline uint64_t os_random(void)
{
    uint64_t value = 0;
    while (value == 0)
        CHECK(getrandom(&value, sizeof(value), 0) == sizeof(value));
    return value;
}
