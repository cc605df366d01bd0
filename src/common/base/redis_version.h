/* The versions of Redis that Torc can present itself as, by the setting redis-version. Clients
 * choose their commands by the version. docs/reference/redis-versions.md lists its effects. */
#pragma once

#include <stdbool.h>

struct redis_version {
    const char *text;
    int number; /* a byte each for major, minor and patch */
};

static inline struct redis_version redis_version(bool redis_74)
{
    return redis_74 ? (struct redis_version){"7.4.7", 0x070407}
                    : (struct redis_version){"7.0.15", 0x07000f};
}
