/* One partition's part of CHANGES: where a reader begins, or the events behind its position. It
 * runs at the partition's leader, or at its shard on a standalone node, and keeps nothing
 * afterwards. Events in memory are point reads; behind a cold one a scan takes over.
 *
 * In a cluster it is MACHINE_CHANGES, whose head (machine.h) names the database:
 *
 *   ask:     u32 history | u8 enum history_mode | u8 enum history_filter | u8 alone | u8 skips
 *            | u64 number | u32 crc | u32 incarnation | u32 count | u32 bytes | u32 length | text
 *   answer:  u8 enum history_state | u64 number | u32 crc | u32 incarnation
 *            | n x (u64 number | u32 length | event row)
 *
 * The answer's position is behind all events that were looked at, filtered ones too. It is between
 * two commands, unless the state is HISTORY_SPLIT. */
#pragma once

#include "base/reader.h"
#include "call/history.h"
#include "store/cold_rows.h"

#define HISTORY_ALONE_BYTES (16u << 20) /* of one command's events; then they are split */

/* The numbers of these enums are sent between nodes; those of filters are in cursors too. */
enum history_mode {
    HISTORY_EVENTS,
    HISTORY_FROM_NOW,    /* the answer has the current incarnation; MORE: the gate drains */
    HISTORY_FROM_OLDEST, /* these two: the answer has that of the event before */
    HISTORY_FROM_TIME,   /* `number` is a Unix time in milliseconds */
};

enum history_filter { HISTORY_ALL, HISTORY_KEY, HISTORY_PREFIX };

enum history_state {
    HISTORY_AT_HEAD,
    HISTORY_MORE,
    HISTORY_SPLIT,   /* more, of the same command */
    HISTORY_LARGE,   /* the next command is longer than `bytes`: ask with `alone` */
    HISTORY_FLUSHED, /* the reader's incarnation is over; the answer has the next one */
    HISTORY_GONE,    /* the position is no longer in this history */
    HISTORY_BROKEN,  /* the next command was too large to get events */
    HISTORY_FOREIGN, /* the position never was in this history: the data went back in time */
    HISTORY_SILENT,  /* the partition does not have this history, or its disk failed */
};

struct history_position {
    uint64_t number; /* of the next event */
    uint32_t crc;    /* of the one before it */
};

struct history_ask {
    uint32_t id;
    enum history_mode mode;
    enum history_filter filter;
    struct slice text; /* the key or prefix; borrowed */
    struct history_position from;
    uint32_t incarnation;  /* an event of a later one ends it */
    bool skips;            /* events of earlier ones are passed over; else they are foreign */
    uint32_t count, bytes; /* events to return, and bytes to look at; for whole commands */
    bool alone;            /* the first command may be longer */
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
    struct history history; /* that the partition has */
    uint32_t incarnation;   /* all before it are closed */
    bool drains;            /* ... but may still get events (machine_gate.c) */
    uint64_t now_ms;
    struct history_ask ask;
    void (*done)(struct history_read *r);

    struct buffer answer; /* the caller's to free, when it is done */

    struct history_head head;
    struct history_position at, mark; /* mark: where the current command began, */
    size_t mark_len;                  /* ... and the length of the answer there */
    uint64_t low, looked_bytes;
    uint32_t count, found_incarnation;
    unsigned fetches;
    bool has_head, ended, running;
    struct cold_rows rows;
    struct engine_scan scan;
    bool scanning;
    int st;
};

/* On the shard's own thread. true: the answer is there; else done() runs later. */
bool history_read_go(struct history_read *r);
void history_read_cancel(struct history_read *r); /* frees the answer too */
