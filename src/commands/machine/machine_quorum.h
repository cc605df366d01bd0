/* Runs commands on the rows of a quorum keyspace, with the encoding of machine.h and the usual
 * handlers. Only one replica runs a command; the others receive the resulting record.
 *
 * A write runs for one key at a time and changes a version_edit. Increments and expiry changes are
 * separate parts of a version, and don't replace the value (replica/version.h). So the put of INCR
 * or EXPIRE is converted to such a part. Commands that need more are refused earlier
 * (MACHINE_BAD). */
#pragma once

#include "machine/machine.h"
#include "replica/version.h"

/* A decoded command. It points into the encoded bytes. */
struct machine_quorum {
    uint32_t keyspace, incarnation;
    const struct command *command;
    unsigned key_count;
    const struct call_key *keys;
    bool write;
    struct notices *notices; /* set by the caller; NULL: events are off */
};

/* Returns ST_INVALID if the bytes are not a command that can run in a quorum keyspace. */
int machine_quorum_open(struct machine *m, unsigned place, struct slice bytes,
                        struct machine_quorum **ret_opened);
void machine_quorum_free(struct machine_quorum *q);

/* Runs a write for its key n, and replaces *reply with the reply. TTLs count from `now_ms`, which
 * may be far later than the edit's stamp (groups_stamp_ms()).
 * machine_quorum_looks() returns whether the write must read the existing row.
 * machine_quorum_builds() returns whether the new record is derived from that row. */
void machine_quorum_write(struct machine *m, const struct machine_quorum *q, unsigned n,
                          struct version_edit *edit, uint64_t now_ms, struct buffer *reply);
bool machine_quorum_looks(const struct machine_quorum *q);
bool machine_quorum_builds(const struct machine_quorum *q);
/* Merges the per-key replies into one, and appends it to *out. */
void machine_quorum_join(const struct buffer *replies, unsigned count, struct buffer *out);

/* What VGET, VSET and VDEL work on. */
struct machine_siblings {
    uint32_t keyspace;         /* the keyspace's id */
    struct version_edit *edit; /* set for a write */
    struct record held;        /* the record that call_read() found, live or not; else zeroed */
};
/* Returns NULL outside a quorum keyspace. */
static inline struct machine_siblings *machine_quorum_siblings(const struct call *c)
{
    return c->place != NULL ? c->place->siblings : NULL;
}

/* The source of records for machine_quorum_read(); `get` returns 0, ST_NOTFOUND or ST_COLD. The
 * read appends its reply to *out, or returns ST_COLD with the cold key in *ret_cold. */
struct machine_rows {
    int (*get)(struct machine_rows *rows, const struct key *key, struct record *ret_record);
};
int machine_quorum_read(struct machine *m, const struct machine_quorum *q,
                        struct machine_rows *rows, uint64_t now_ms, struct buffer *out,
                        struct key *ret_cold);
