/* One partition's part of CHANGES: finds a start position, or the events after a position. It
 * runs at the partition's leader, or at its shard on a standalone node, and keeps no state
 * afterwards. Events in memory are point reads; a scan takes over at the first cold event.
 *
 * In a cluster it is MACHINE_CHANGES, whose head (machine.h) names the database:
 *
 *   ask:     u32 history | u8 enum history_mode | u8 enum history_filter | u8 alone | u8 skips
 *            | u64 number | u32 crc | u32 incarnation | u32 count | u32 bytes | u32 length | text
 *   answer:  u8 enum history_state | u64 number | u32 crc | u32 incarnation
 *            | n x (u64 number | u32 length | event row)
 *
 * The answer's position is after all events that were read, including filtered ones. It is between
 * two commands, unless the state is HISTORY_SPLIT. */
#pragma once

#include "base/reader.h"
#include "call/history.h"
#include "store/cold_rows.h"

#define HISTORY_ALONE_BYTES (16u << 20) /* a command with more event bytes is split */

/* The values of these enums are sent between nodes. Cursors also contain the filter's value. */
enum history_mode {
    HISTORY_EVENTS,
    HISTORY_FROM_NOW,    /* returns the current incarnation; HISTORY_MORE while the gate drains */
    HISTORY_FROM_OLDEST, /* this and FROM_TIME return the preceding event's incarnation */
    HISTORY_FROM_TIME,   /* `number` is a Unix time in milliseconds */
};

enum history_filter { HISTORY_ALL, HISTORY_KEY, HISTORY_PREFIX };

enum history_state {
    HISTORY_AT_HEAD,
    HISTORY_MORE,
    HISTORY_SPLIT,   /* more events of the same command follow */
    HISTORY_LARGE,   /* the next command is longer than `bytes`: ask with `alone` */
    HISTORY_FLUSHED, /* the reader's incarnation was flushed; the answer has the next one */
    HISTORY_GONE,    /* the position is no longer in this history */
    HISTORY_BROKEN,  /* the next command was too large to get events */
    HISTORY_FOREIGN, /* the position never was in this history: the data went back in time */
    HISTORY_SILENT,  /* the partition does not have this history, or its disk failed */
};

struct history_position {
    uint64_t number; /* the next event's number */
    uint32_t crc;    /* the previous event's CRC */
};

struct history_ask {
    uint32_t id;
    enum history_mode mode;
    enum history_filter filter;
    struct slice text; /* the key or prefix; borrowed */
    struct history_position from;
    uint32_t incarnation;  /* an event of a later incarnation ends the read */
    bool skips;            /* skip events of earlier incarnations; else they give HISTORY_FOREIGN */
    uint32_t count, bytes; /* limits on events returned and bytes read; applied between commands */
    bool alone;            /* the first command may exceed `bytes` */
};

struct history_answer {
    enum history_state state;
    struct history_position to;
    uint32_t incarnation;
    struct reader events;
};

void history_ask_encode(struct buffer *out, const struct history_ask *ask);
bool history_ask_decode(struct slice bytes, struct history_ask *ret_ask);
bool history_answer_decode(struct slice bytes, struct history_answer *ret_answer);

struct history_read {
    /* set by the caller, in a zeroed struct */
    struct shard *shard;
    uint16_t place;
    struct history history; /* the partition's current history */
    uint32_t incarnation;   /* all earlier incarnations are closed */
    bool drains;            /* closed incarnations may still get events (machine_gate.c) */
    uint64_t now_ms;
    struct history_ask ask;
    void (*done)(struct history_read *r);

    struct buffer answer; /* the caller frees it after the read has finished */

    struct history_head head;
    struct history_position at, mark; /* mark: where the current command began */
    size_t mark_len;                  /* the length of the answer at `mark` */
    uint64_t low, looked_bytes;
    uint32_t count, found_incarnation;
    unsigned fetches;
    bool has_head, ended, running;
    struct cold_rows rows;
    struct engine_scan scan;
    bool scanning;
    int st;
};

/* Call on the shard's thread. Returns true if the answer is ready; otherwise done() runs later. */
bool history_read_go(struct history_read *r);
void history_read_cancel(struct history_read *r); /* frees the answer too */
