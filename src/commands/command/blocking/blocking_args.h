/* Parses what a blocking command (blocking.h) waits for, and builds the arguments of its tries. */
#pragma once

#include "call/call.h"
#include "command/blocking/waits.h"

struct blocking_args {
    enum wait_kind kind;
    uint64_t timeout_ms;    /* 0: none */
    unsigned keys;          /* how many of the call's keys, from the first, it waits for */
    bool moves;             /* BLMOVE and BRPOPLPUSH: the second key is the target */
    int group, block;       /* streams: argv indexes of the group and the timeout; 0: none */
    struct stream_id after; /* ETCD EVENTS: wait for a revision above after.ms */
};

struct blocking_words { /* storage for the arguments of a try */
    struct slice *argv; /* has as many elements as the command's argv */
    struct call_key key;
    char id[STREAM_ID_TEXT_MAX];
};

/* Returns false if the call does not block: it lacks BLOCK, or its handler will reject it. */
bool blocking_args_parse(const struct call *c, struct blocking_args *ret_args);
/* These rewrite *c into a try of all its keys, or of only the key at index `key`. For that key,
 * XREAD reads the entries after `after`. */
void blocking_args_all(struct call *c, const struct blocking_args *args, struct blocking_words *to);
void blocking_args_one(struct call *c, const struct blocking_args *args, unsigned key,
                       struct stream_id after, struct blocking_words *to);
