#include "base/build.h"

#include <string.h>

#define STAMP_DIGITS_MAX 14

static const char *name = TORC_VERSION;

const char *build_name(void)
{
    return name;
}

void build_set(const char *to)
{
    name = to;
}

int64_t build_stamp(const char *of)
{
    int64_t stamp = 0;
    unsigned digits = 0;
    const char *at = strchr(of, '+');
    for (; at != NULL && *at != '\0' && digits < STAMP_DIGITS_MAX; at++) {
        if (*at < '0' || *at > '9')
            continue;
        stamp = stamp * 10 + (*at - '0');
        digits++;
    }
    return stamp;
}
