/* The history of a strong keyspace: its changes, as numbered rows in each partition.
 *
 *   history.c          the rows, and appending to them
 *   history_notes.c    which keys a command has written
 *   machine_history.c  the switch in a partition's gate, and expiry, as commands of its log
 *   history_upkeep.c   proposes those commands, and measures the size
 *   history_recent.c   which due rows are stale, as their key was written again
 *   history_read.c     one partition's part of CHANGES (admin/changes.c)
 *
 * A history has an id from the counter of incarnations, and keeps it through flushes. Its rows are
 * in keyspace id + ROW_KEYSPACE_NODES. So they are replicated, compared and dropped like others.
 *
 *   'H' | be16 place                        the head
 *       u64 next number | u32 crc | u32 incarnation | u64 start_ms | u64 last_ms
 *       | u64 bytes | u64 bytes before | u8 has had due rows
 *   'E' | be16 place | be64 number          an event; the row expires. Empty: history_break()
 *       u32 crc before | u32 incarnation before | u32 incarnation | u8 kind | u8 is new
 *       | u32 position in its command | u64 time_ms | u64 expire_ms | u32 length | key | value
 *   'D' | be16 place | be64 expire_ms | u64 hash of the key     a key is due to expire
 *       u32 incarnation | key
 *
 * A position is a number and a CRC, so a number that was used twice is detected. The CRC depends on
 * the last event alone, with its time, since the row's first field cancels the seed. Before the
 * first event it depends on when the history began.
 *
 * Invariants
 * - An event is in the same entry or log record as its write.
 * - In a partition neither the times nor the incarnations of events decrease.
 * - All events from start_ms on are kept until the retention has passed.
 * - No command's result depends on these rows, so each replica may drop them at its own time. */
#pragma once

#include "base/buffer.h"
#include "store/record.h"

struct group_apply;
struct map64;
struct shard;

#define HISTORY_NAME_BYTES   19
#define HISTORY_VALUES_BYTES (8u << 20) /* limit on the values in one command's events */
/* in a group: the most by which those values may exceed the command's own length */
#define HISTORY_DERIVED_BYTES (16u << 10)

struct history {
    uint32_t keyspace; /* the keyspace's id in a cluster */
    uint32_t id;       /* 0: history is off */
    uint32_t seconds;
};

struct history_head {
    uint64_t next;
    uint32_t crc;
    uint32_t incarnation; /* the last event's incarnation, or the initial one */
    uint64_t start_ms, last_ms;
    /* bytes appended in the retention period that contains last_ms, and in the previous period */
    uint64_t bytes, bytes_before;
    bool has_due; /* false: the history never had a due row in this partition */
};

/* These values are stored on disk. */
enum history_kind { HISTORY_SET = 1, HISTORY_CHANGED, HISTORY_DEL, HISTORY_EXPIRED };

struct history_event {
    uint32_t crc_before, incarnation_before, incarnation;
    enum history_kind kind;
    bool is_new;
    uint32_t position;
    uint64_t time_ms, expire_ms;
    struct slice key, value; /* borrowed */
};

/* The database's history settings, from this shard's view or a standalone node's keyspace map. */
struct history history_of(const struct shard *s, unsigned db);

/* The returned keys point into `name`. */
struct key history_head_key(const struct shard *s, uint32_t id, uint16_t place,
                            uint8_t name[HISTORY_NAME_BYTES]);
struct key history_event_key(const struct shard *s, uint32_t id, uint16_t place, uint64_t number,
                             uint8_t name[HISTORY_NAME_BYTES]);
/* The key of the due row for `key`, which expires at expire_ms. */
struct key history_due_key(const struct shard *s, uint32_t id, const struct key *key,
                           uint64_t expire_ms, uint8_t name[HISTORY_NAME_BYTES]);
/* The lowest possible name of a due row that expires at `ms`. */
struct slice history_due_from(uint16_t place, uint64_t ms, uint8_t name[HISTORY_NAME_BYTES]);
static inline bool history_owns_name(struct slice name) /* false for the rows of trees */
{
    return name.len > 0 && (name.data[0] == 'H' || name.data[0] == 'E' || name.data[0] == 'D');
}

/* Both return false if the row is malformed. */
bool history_head_decode(struct slice value, struct history_head *ret_head);
bool history_event_decode(struct slice value, struct history_event *ret_event);
uint64_t history_event_number(struct slice name); /* UINT64_MAX: not an event row */

/* Estimates the current size of the partition's events. */
uint64_t history_bytes(const struct history *h, const struct history_head *head, uint64_t now_ms);

/* --- writing, for one command --- */

struct history_writer {
    struct shard *shard;
    struct group_apply *apply; /* NULL: on a standalone node, inside an atomic log record */
    /* remaining bytes for values; a larger value is recorded as HISTORY_CHANGED */
    uint64_t values_left;
    /* The number of the command's first event, per history and partition. `name` and `first` are
     * the last used key and value; `firsts` has the others. */
    uint64_t name, first;
    struct map64 *firsts;
};

struct history_change {
    struct key key;
    bool existed;
    uint64_t old_expire_ms;
    struct record record; /* the key's state after the command; a tombstone if it is gone */
};

struct history_due {
    struct key key;
    uint64_t expire_ms;
};

struct history_writer history_writer(struct shard *s, struct group_apply *apply);
void history_writer_end(struct history_writer *w);
/* Reads the key's live record. Returns 0 or ST_NOTFOUND. A standalone node reads a cold row
 * synchronously, which may return an error. */
int history_get(const struct history_writer *w, const struct key *key, struct record *ret_record);

/* Writes the head of a new history. */
void history_start(struct history_writer *w, const struct history *h, uint16_t place,
                   uint32_t incarnation);
/* Call before the retention of `h` grows. Existing events still expire by the old retention, so the
 * history guarantees only later events. */
void history_lengthen(struct history_writer *w, const struct history *h, uint16_t place);
void history_change_add(struct history_writer *w, const struct history *h,
                        const struct history_change *change);
/* Records a gap: the key changed without an event. Readers that reach the gap get an error. */
void history_break(struct history_writer *w, const struct history *h, const struct key *key);

bool history_due_decode(const struct shard *s, uint16_t place, struct slice name,
                        struct slice value, struct history_due *ret_due);
/* If the due row still exists, deletes it and adds an `expired` event. Adds no event if the key is
 * live or `silent` is set. */
void history_expire(struct history_writer *w, const struct history *h,
                    const struct history_due *due, bool silent);
