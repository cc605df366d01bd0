#include "host/cold_tier.h"

#include <stdio.h>
#include <string.h>

#include "base/status.h"
#include "net/thread.h"

struct opening {
    const struct tier_rocks_options *options;
    char *error;
    size_t error_bytes;
    struct tier *tier;
    int status;
};

static void *body(void *argument)
{
    struct opening *o = argument;
    thread_background();
    o->status = tier_rocks_open(o->options, o->error, o->error_bytes, &o->tier);
    return NULL;
}

int cold_tier_open(const struct tier_rocks_options *options, char *error, size_t error_bytes,
                   struct tier **ret_tier)
{
    struct opening opening = {.options = options, .error = error, .error_bytes = error_bytes};
    pthread_t thread;
    int err = thread_start(&thread, body, &opening);
    if (err != 0) {
        snprintf(error, error_bytes, "no thread can be started: %s", strerror(err));
        return status_from_errno(err);
    }
    pthread_join(thread, NULL);
    if (opening.status == 0)
        *ret_tier = opening.tier;
    return opening.status;
}
