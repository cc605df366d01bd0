/* A spin lock, for sections that only copy or update a little memory. It starts as false. */
#pragma once

#include <stdbool.h>

static inline void spin_lock(bool *locked)
{
    while (__atomic_test_and_set(locked, __ATOMIC_ACQUIRE))
        continue;
}

static inline void spin_unlock(bool *locked)
{
    __atomic_clear(locked, __ATOMIC_RELEASE);
}
