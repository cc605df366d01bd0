/* Commands on the rows of a quorum keyspace: the bytes of machine.h, run by the same handlers, on
 * one replica only; the others get what came of it.
 *
 * A write runs for one key at a time and changes a version_edit. What INCR and EXPIRE do to a value
 * are parts of its version, which don't replace the value itself (replica/version.h): the handler's
 * put is taken for that. Commands that need more than this are refused before (MACHINE_BAD). */
#pragma once

#include "machine/machine.h"
#include "replica/version.h"

/* A command that was opened. It points into the bytes. */
struct machine_quorum {
    uint32_t keyspace, incarnation;
    const struct command *command;
    unsigned key_count;
    const struct call_key *keys;
    bool write;
    struct notices *notices; /* set by the caller; NULL: nobody wants events */
};

/* ST_INVALID: no command that can be run so. */
int machine_quorum_open(struct machine *m, unsigned place, struct slice bytes,
                        struct machine_quorum **ret_opened);
void machine_quorum_free(struct machine_quorum *q);

/* What a write does to its key n; the reply replaces what is in *reply. Times to live count from
 * `now_ms`, which may be far beyond the time of the edit's stamp (groups_stamp_ms()). Whether the
 * row has to be known for it, and whether the result is made of it. */
void machine_quorum_write(struct machine *m, const struct machine_quorum *q, unsigned n,
                          struct version_edit *edit, uint64_t now_ms, struct buffer *reply);
bool machine_quorum_looks(const struct machine_quorum *q);
bool machine_quorum_builds(const struct machine_quorum *q);
/* Appends the one reply of all keys to *out. */
void machine_quorum_join(const struct buffer *replies, unsigned count, struct buffer *out);

/* What VGET, VSET and VDEL work on. */
struct machine_siblings {
    uint32_t keyspace;         /* its id */
    struct version_edit *edit; /* of a write */
    struct record held;        /* what call_read() met, live or not; all zero: nothing */
};
/* NULL: the call does not run in a quorum keyspace. */
static inline struct machine_siblings *machine_quorum_siblings(const struct call *c)
{
    return c->place != NULL ? c->place->siblings : NULL;
}

/* A read of records that `get` finds: 0, ST_NOTFOUND, ST_COLD. The reply is appended to *out; else
 * ST_COLD, and *ret_cold is the key. */
struct machine_rows {
    int (*get)(struct machine_rows *rows, const struct key *key, struct record *ret_record);
};
int machine_quorum_read(struct machine *m, const struct machine_quorum *q,
                        struct machine_rows *rows, uint64_t now_ms, struct buffer *out,
                        struct key *ret_cold);
