/* Parses the commands of a replication stream, and adapts them to Torc. It does no I/O.
 *
 * A source sends effects: a script comes as its writes between MULTI and EXEC, SPOP as SREM, an
 * expiry as DEL. So nearly all commands can be applied as they are. */
#pragma once

#include "transfer/follow/held.h"

#define COMMANDS_UNIT_BYTES_MAX ((size_t)96 << 20) /* Torc takes 64 MiB of arguments */
#define COMMANDS_WORDS_MAX      (1 << 20)

struct command_words { /* all zero at first; the caller frees `memory` */
    struct slice *argv;
    size_t argc;
    struct buffer memory;
    char time[24];          /* the text of a rewritten argument */
    bool stream_may_differ; /* set by commands_adapt(); see recheck.h */
};

/* Both take from the start of *in, and leave it unchanged on failure: ST_AGAIN if more bytes are
 * needed, ST_PROTOCOL, or ST_LIMIT. A unit is one command, or all from MULTI to EXEC. */
int commands_take(struct slice *in, struct command_words *words);
int commands_take_unit(struct slice *in, struct command_words *scratch, struct slice *ret_unit);

/* Copies the array, but not the bytes. */
void commands_set(struct command_words *words, size_t argc, const struct slice *argv);

/* Whether the result depends on the server: on how it orders ties, or on its locale. */
bool commands_may_differ(const struct command_words *words);

/* Holds the expiry time that a write sets, and notes that in *held. A relative one, from Redis 6,
 * counts from now_ms. Also removes options that have no effect on a replica, and that Torc may
 * refuse. A write that would have another effect in Torc becomes a script. Returns ST_RANGE for a
 * time that could not be told from a held one. */
int commands_adapt(struct command_words *words, int64_t now_ms, struct held *held);
