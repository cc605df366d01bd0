/* The arguments of a blocking command (blocking.h): what it waits for, and the words of its tries.
 */
#pragma once

#include "call/call.h"
#include "command/blocking/waits.h"

struct blocking_args {
    enum wait_kind kind;
    uint64_t timeout_ms;    /* 0: none */
    unsigned keys;          /* it waits for so many of the call's first keys */
    bool moves;             /* BLMOVE and BRPOPLPUSH: the second key is the target */
    int group, block;       /* of streams: the indexes of these arguments; 0: none */
    struct stream_id after; /* of ETCD EVENTS: what its wait has to exceed */
};

struct blocking_words { /* what the call of a try points to */
    struct slice *argv; /* as long as the command's */
    struct call_key key;
    char id[STREAM_ID_TEXT_MAX];
};

/* false: the call does not block. It lacks BLOCK, or its handler is going to refuse it. */
bool blocking_args_parse(const struct call *c, struct blocking_args *ret_args);
/* Makes *c a try of all its keys, or of the key with that index alone. XREAD reads that key behind
 * `after`. */
void blocking_args_all(struct call *c, const struct blocking_args *args, struct blocking_words *to);
void blocking_args_one(struct call *c, const struct blocking_args *args, unsigned key,
                       struct stream_id after, struct blocking_words *to);
