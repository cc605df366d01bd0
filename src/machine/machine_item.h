/* Decodes the commands of a request one by one, and runs their handlers. Replicas do that for log
 * entries; lanes and the coordinators of transactions do it on a write buffer. */
#pragma once

#include "machine/machine_bytes.h"
#include "machine/machine_gate.h"
#include "store/cold_keys.h"

struct machine_item { /* a command that was read; argv and keys are in the machine */
    const struct command *command;
    unsigned db;
    const struct slice *argv;
    int argc;
};

struct machine {
    struct group_machine base;
    struct shard *shard;
    struct reply reply;
    struct buffer scratch, argv, keys; /* struct slice, struct call_key */
    struct cold_keys cold;             /* what the last read met on disk only */
    enum machine_way way;              /* of the commands that machine_each_need() saw last */
    /* What apply() need not read again. Bytes are known by their address, so this is of use only in
     * the call of the group in which they were read. */
    const uint8_t *prepared;      /* the command that prepare() found sound last; NULL: none */
    struct machine_opened opened; /* its head, */
    struct machine_gate gate;     /* and the gate: nothing was applied since */
    struct {
        const uint8_t *at;
        struct slice rest; /* behind it */
        struct machine_item item;
    } last; /* the item that argv and keys are of; at NULL: none */
};

static inline uint64_t machine_version_of(int st, const struct record *record)
{
    return st == 0 ? record->stamp : 0;
}

/* From a key's partition to its place: in the group's layer, or, g NULL, in that of its keyspace.
 * false: it is of another partition than the group. */
bool machine_key_place(const struct node *node, const struct group *g,
                       const struct machine_spaces *spaces, unsigned db, struct key *inout_key);
/* false: the database is not named, or the key is of another partition; g NULL: of any. */
bool machine_key_in(const struct machine *m, const struct group *g, const struct machine_opened *o,
                    unsigned db, struct slice bytes, struct key *ret_key);
/* The next command with its keys. false: it makes no sense here. */
bool machine_next_item(struct machine *m, const struct group *g, const struct machine_opened *o,
                       struct reader *r, struct machine_item *ret_item);
/* Runs the handler; the reply is in m->reply. */
void machine_run_item(struct machine *m, struct call_place *place, const struct machine_item *i,
                      uint64_t now_ms, struct call *ret_call);
/* Moves what was replied behind what is in *out. */
void machine_reply_move(struct machine *m, struct buffer *out);
void machine_reply_drop(struct machine *m);
void machine_result_bad(struct buffer *out);

typedef void machine_need_fn(void *ctx, const struct key *key);
/* The rows that conditions and commands need. false: it makes no sense, and needs nothing. */
bool machine_each_need(struct machine *m, const struct group *g, const struct machine_opened *o,
                       machine_need_fn *need, void *ctx);
bool machine_is_sound(struct machine *m, const struct group *g, const struct machine_opened *o);
