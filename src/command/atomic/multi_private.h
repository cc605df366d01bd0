/* The queue of a transaction; included by multi*.c only. */
#pragma once

#include "call/call.h"

struct queued {
    const struct command *command;
    struct slice *argv; /* one block with the bytes */
    int argc;
    uint64_t audited; /* a hash of the calls of a script that the audit log has; 0: none */
};

struct multi {
    struct queued *queue;
    int count, cap;
    int ran; /* commands that EXEC has run to their end before it missed a row */
    uint64_t bytes;
    bool spoiled, writes, grows, takes, all, scripts;
    bool unkeyed;                  /* a command is not multi_is_keyed() */
    struct call_key *keys;         /* of all, for EXEC */
    uint32_t counted[NODE_SPACES]; /* keyspaces that DBSIZE is asked about, for EXEC */
    unsigned counted_count, count_rounds;
    int key_count, key_cap;
    char exec_word[sizeof("exec")]; /* multi_show_at_end() */
};

struct spaces { /* what the commands queued so far make of the keyspace map */
    uint32_t id[NODE_SPACES];
    uint16_t home[NODE_SPACES];
    bool fresh[NODE_SPACES]; /* emptied by the transaction */
    unsigned db;
    const struct shard *shard; /* resolves numbers: db_number.h */
};

/* Malformed arguments may name no key. Then the handler only replies an error. */
static inline bool multi_is_keyed(const struct queued *q)
{
    uint32_t flags = q->command->flags;
    return q->command->first > 0 && !(flags & CMD_SESSION) &&
           (!(flags & CMD_MOVABLE) || command_keys(q->command, q->argv, q->argc).at != 0);
}

void multi_spaces_follow(struct spaces *at, const struct queued *q);
