/* The weight of commands: an upper bound on the memory that running them at once takes, beyond
 * their own bytes. It is worked out from their arguments and the lengths of their keys' values:
 *
 *   the values that are loaded + the values that are written + twice the values in replies
 *
 * A key that several commands name is loaded once and rewritten in place. A command that needs only
 * headers (command_reads_headers()) weighs nothing, but later ones see the length that it leaves.
 *
 * Tree nodes, and what scripts do, are not weighed. They are measured while they run, against
 * call_write_bytes_max(). */
#pragma once

#include "base/map.h"
#include "call/call.h"
#include "call/refusal.h"

/* The commands leave a value of at most max(its former length, floor) + added bytes. */
struct weight_key {
    uint64_t hash;
    uint64_t floor, added;
    uint64_t length, written; /* so far: its bound, and how much of that is counted as written */
    bool loaded, replaced;    /* replaced: its former length does not matter any more */
};

struct weight {
    /* The length of the key's value before the first command. Called once at most for a key. */
    uint64_t (*stored)(struct weight *w, const struct key *key);
    uint64_t value_bytes_max;
    uint64_t loaded_bytes, written_bytes, reply_bytes;
    struct buffer keys;    /* struct weight_key */
    struct map64 *by_hash; /* one more than the index, of those after the first few */
};

/* `keys` are those of the command, in the order of its arguments. */
void weight_add(struct weight *w, const struct command *cmd, const struct slice *argv, int argc,
                const struct call_key *keys, size_t key_count);
void weight_free(struct weight *w); /* the sums stay */

static inline uint64_t weight_bytes(const struct weight *w)
{
    return w->loaded_bytes + w->written_bytes + 2 * w->reply_bytes;
}

/* The most that one command or EXEC may weigh: a quarter of the smallest member's machine or
 * control group, whatever maxmemory is. It has room for any command on one key of the longest value
 * that a cluster takes. UINT64_MAX: the memory is unknown, and nothing is weighed. */
uint64_t weight_bytes_max(const struct node *node);
/* The same with an eighth, for what is copied more often: a transaction across partitions, and the
 * writes of a script. */
uint64_t weight_copied_bytes_max(const struct node *node);
/* The most keys that one request may name across partitions. */
uint64_t weight_keys_max(const struct node *node);
/* The error for a request beyond the limit `most`. `exec`: as the reply to an EXEC. */
void weight_refusal(const struct node *node, uint64_t most, bool exec,
                    char ret_text[REFUSAL_EXEC_BYTES]);

/* --- on a standalone node --- */

/* A header that is on disk only counts as absent, and gives the call the status ST_COLD. */
struct weight_alone {
    struct weight weight;
    struct call *call;
};

struct weight_alone weight_alone_begin(struct call *c);
bool weight_alone_exceeds(const struct weight_alone *a);
/* For a handler that loads many values. false: it must return, being refused or ST_COLD. */
bool weight_admits(struct call *c);
