/* The queue of a transaction; included by multi*.c only. */
#pragma once

#include "call/call.h"

struct queued {
    const struct command *command;
    struct slice *argv; /* one allocation that also holds the arguments' bytes */
    int argc;
    uint64_t audited; /* hash of the script's calls that were already audited; 0: none */
};

struct multi {
    struct queued *queue;
    int count, cap;
    int ran;     /* commands that EXEC completed before it missed a row */
    unsigned db; /* after the queued SELECTs */
    uint64_t bytes;
    bool spoiled, writes, grows, takes, all, scripts;
    bool unkeyed;                  /* a command is not multi_is_keyed() */
    struct call_key *keys;         /* the keys of all commands, for EXEC */
    uint32_t counted[NODE_SPACES]; /* the keyspaces of queued DBSIZE commands */
    unsigned counted_count, count_rounds;
    int key_count, key_cap;
    char exec_word[sizeof("exec")]; /* multi_show_at_end() */
};

struct spaces { /* the keyspace map as the commands so far would leave it */
    uint32_t id[NODE_SPACES];
    uint16_t home[NODE_SPACES];
    bool fresh[NODE_SPACES]; /* emptied by the transaction */
    unsigned db;
    const struct session *session;
};

/* Malformed arguments may name no key. Then the handler only replies an error. */
static inline bool multi_is_keyed(const struct queued *q)
{
    uint64_t flags = q->command->flags;
    return q->command->first > 0 && !(flags & CMD_SESSION) &&
           (!(flags & CMD_MOVABLE) || command_keys(q->command, q->argv, q->argc).at != 0);
}

void multi_spaces_follow(struct spaces *at, const struct queued *q);
