/* A partition's part in spreading a home (route/reshard/reshard.h). The head of each request names
 * one keyspace with its next incarnation, J. No request here opens J. After the head:
 *
 *   FILL    u64 sequence | u64 time | u8 last | rows to the end: u8 enum fill_kind
 *           | varint expire_ms | varint length | key | varint length | value
 *   FILLED  u64 index; a read
 *   SEAL, UNSEAL  nothing; only the leader makes these
 *
 * FILL puts a page of rows, without reading them and without events. Pages apply once each, in
 * sequence from 1. The result is MACHINE_DONE | u64 index of the entry, also for a repeated page;
 * MACHINE_LATE unless the entry's stamp is above `time`; MACHINE_STALE for a gap, an older attempt,
 * or an opened J. The counter is a row outside J, since replicas drop J at different times:
 *
 *   ROW_KEYSPACE_CLOSED:  be16 place | be32 keyspace  ─▶  u32 J | u64 sequence | u8 last
 *
 * FILLED gives MACHINE_DONE | u8 all members hold the log up to the index | u8 J is open.
 *
 * SEAL makes the gate refuse the incarnations below J. It gives MACHINE_LOCKED while a transaction
 * holds locks, whose writes would be lost. UNSEAL lifts the seal of its own J only. */
#pragma once

#include "machine/machine_bytes.h"

#define MACHINE_FILL_KEY_BYTES 6

/* These values are stored in the log. */
enum fill_kind { FILL_STRING = 1, FILL_HEAD, FILL_DELETE, FILL_NODE, FILL_NODE_DELETE };

struct fill_row {
    enum fill_kind kind;
    uint64_t expire_ms; /* 0: never */
    struct slice key, value;
};

struct fill_page {
    uint64_t sequence;
    uint64_t time; /* the stamp of the home's last applied entry */
    bool last;
    struct slice rows;
};

void machine_reshard_write_head(struct buffer *out, enum machine_op op, uint32_t keyspace,
                                uint32_t next);
void machine_fill_write_page(struct buffer *out, const struct fill_page *page);
void machine_fill_write_row(struct buffer *out, const struct fill_row *row);
/* The lowest stamp with which the FILL applies; 0 if it is malformed. */
uint64_t machine_fill_stamp_min(struct slice command);

struct key machine_fill_key(const struct group *g, uint32_t keyspace,
                            uint8_t bytes[MACHINE_FILL_KEY_BYTES]); /* of the counter */
/* 0: this replica has the incarnation's last page, or has opened it. Else ST_AGAIN, or ST_COLD for
 * the gate or the counter. */
int machine_filled(struct group *g, uint32_t keyspace, uint32_t incarnation);

/* --- for the machine --- */

static inline bool machine_reshard_is(unsigned op)
{
    return op >= MACHINE_FILL && op <= MACHINE_UNSEAL;
}

void machine_reshard_prepare(struct group_apply *apply, const struct machine_opened *o);
void machine_reshard_apply(struct group_apply *apply, const struct machine_opened *o,
                           struct buffer *out);
enum machine_outcome machine_reshard_read(struct group *g, const struct machine_opened *o,
                                          struct buffer *out);
