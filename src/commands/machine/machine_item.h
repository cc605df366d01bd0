/* Decodes the commands of a request one by one, and runs their handlers. Replicas do that for log
 * entries; lanes and the coordinators of transactions do it on a write buffer. */
#pragma once

#include "machine/machine_bytes.h"
#include "machine/machine_gate.h"
#include "store/cold_keys.h"

struct machine_item { /* a decoded command; struct machine holds its argv and keys */
    const struct command *command;
    unsigned db;
    const struct slice *argv;
    int argc;
};

struct machine {
    struct group_machine base;
    struct shard *shard;
    struct machine_puts *puts; /* machine_peek.c; NULL until it is needed */
    struct reply reply;
    struct buffer scratch, argv, keys; /* argv holds struct slice; keys holds struct call_key */
    struct cold_keys cold;             /* the cold rows that the last read needed */
    uint64_t asked_ms;                 /* call_place.asked_ms for the next machine_read() */
    bool no_touch;                     /* likewise */
    uint64_t read_ns;     /* the time of the last command that machine_read() ran, if it was long */
    enum machine_way way; /* how to run the commands last seen by machine_each_need() */
    /* A cache that saves apply() from decoding again. It is keyed by the address of the bytes, so
     * it is valid only during the group's call that decoded them. */
    const uint8_t *prepared;      /* the last command that prepare() validated, or NULL */
    struct machine_opened opened; /* the head of `prepared` */
    struct machine_gate gate;     /* the gate as prepare() read it; nothing was applied since */
    struct {
        const uint8_t *at;
        struct slice rest; /* the bytes after the item */
        struct machine_item item;
    } last; /* the item that argv and keys belong to; none if `at` is NULL */
};

static inline uint64_t machine_version_of(int st, const struct record *record)
{
    return st == 0 ? record->stamp : 0;
}

/* Converts the key's partition to its place (ring/slot.h) in the group's layer, or in the
 * keyspace's layer if g is NULL. Returns false if the key is not in the group's partition. */
bool machine_key_place(const struct node *node, const struct group *g,
                       const struct machine_spaces *spaces, unsigned db, struct key *inout_key);
/* Builds a key. Returns false if the request does not name `db`, or if the key is not in the
 * group's partition. If g is NULL, any partition is accepted. */
bool machine_key_in(const struct machine *m, const struct group *g, const struct machine_opened *o,
                    unsigned db, struct slice bytes, struct key *ret_key);
/* Decodes the next command and its keys. Returns false if it is malformed or cannot run here. */
bool machine_next_item(struct machine *m, const struct group *g, const struct machine_opened *o,
                       struct reader *r, struct machine_item *ret_item);
/* Runs the handler; the reply is in m->reply. */
void machine_run_item(struct machine *m, struct call_place *place, const struct machine_item *i,
                      uint64_t now_ms, struct call *ret_call);
/* Moves the contents of m->reply to the end of *out. */
void machine_reply_move(struct machine *m, struct buffer *out);
void machine_reply_drop(struct machine *m);
void machine_result_bad(struct buffer *out);

typedef void machine_need_fn(void *ctx, const struct key *key);
/* Calls `need` for each key of the conditions and commands, with header_only where that suffices.
 * Returns false if the request is invalid, in which case it needs no rows. */
bool machine_each_need(struct machine *m, const struct group *g, const struct machine_opened *o,
                       machine_need_fn *need, void *ctx);
bool machine_is_sound(struct machine *m, const struct group *g, const struct machine_opened *o);
