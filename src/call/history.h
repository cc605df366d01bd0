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
 * of keyspace id + ROW_KEYSPACE_NODES. So they are replicated, compared and dropped like others.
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
 * A position is a number and a CRC, so a number that was given twice is noticed. The CRC depends on
 * the last event alone, with its time, since the row's first field cancels the seed. Before the
 * first event it depends on when the history began.
 *
 * Invariants
 * - An event is in the same entry or log record as its write.
 * - In a partition neither the times nor the incarnations of events decrease.
 * - All events from start_ms on are there until the retention has passed.
 * - No command's result depends on these rows, so each replica may drop them at its own time. */
#pragma once

#include "base/buffer.h"
#include "store/record.h"

struct group_apply;
struct map64;
struct shard;

#define HISTORY_NAME_BYTES    19
#define HISTORY_VALUES_BYTES  (8u << 20)  /* in the events of one command, at most */
#define HISTORY_DERIVED_BYTES (16u << 10) /* of these, beyond the length of an entry's command */

struct history {
    uint32_t keyspace; /* its id in a cluster */
    uint32_t id;       /* 0: off */
    uint32_t seconds;
};

struct history_head {
    uint64_t next;
    uint32_t crc;
    uint32_t incarnation; /* of the last event, or at the start */
    uint64_t start_ms, last_ms;
    uint64_t bytes, bytes_before; /* appended in the period of last_ms, and in the one before it */
    bool has_due;                 /* false: the history never had a due row in this partition */
};

/* The numbers are stored. */
enum history_kind { HISTORY_SET = 1, HISTORY_CHANGED, HISTORY_DEL, HISTORY_EXPIRED };

struct history_event {
    uint32_t crc_before, incarnation_before, incarnation;
    enum history_kind kind;
    bool is_new;
    uint32_t position;
    uint64_t time_ms, expire_ms;
    struct slice key, value; /* borrowed */
};

/* What the database has by this shard's view, or on a standalone node by its map. */
struct history history_of(const struct shard *s, unsigned db);

/* These borrow `name`. */
struct key history_head_key(const struct shard *s, uint32_t id, uint16_t place,
                            uint8_t name[HISTORY_NAME_BYTES]);
struct key history_event_key(const struct shard *s, uint32_t id, uint16_t place, uint64_t number,
                             uint8_t name[HISTORY_NAME_BYTES]);
/* Of a key that expires at that time. */
struct key history_due_key(const struct shard *s, uint32_t id, const struct key *key,
                           uint64_t expire_ms, uint8_t name[HISTORY_NAME_BYTES]);
/* The lowest name of a due row of that time. */
struct slice history_due_from(uint16_t place, uint64_t ms, uint8_t name[HISTORY_NAME_BYTES]);
static inline bool history_owns_name(struct slice name) /* it is not that of a tree's row */
{
    return name.len > 0 && (name.data[0] == 'H' || name.data[0] == 'E' || name.data[0] == 'D');
}

/* false: the row is malformed. */
bool history_head_decode(struct slice value, struct history_head *ret_head);
bool history_event_decode(struct slice value, struct history_event *ret_event);
uint64_t history_event_number(struct slice name); /* UINT64_MAX: the name is no event's */

/* About how many bytes the partition's events take now. */
uint64_t history_bytes(const struct history *h, const struct history_head *head, uint64_t now_ms);

/* --- writing, for one command --- */

struct history_writer {
    struct shard *shard;
    struct group_apply *apply; /* NULL: on a standalone node, inside an atomic log record */
    uint64_t values_left;      /* bytes; a longer value makes its event HISTORY_CHANGED */
    /* The number of the command's first event: where it appended last, and elsewhere. */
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
/* The live record: 0 or ST_NOTFOUND. On a standalone node a row that is still cold is waited for,
 * and that may fail. */
int history_get(const struct history_writer *w, const struct key *key, struct record *ret_record);

/* The head of a history that begins. */
void history_start(struct history_writer *w, const struct history *h, uint16_t place,
                   uint32_t incarnation);
/* Before the retention of `h` grows. Its events will still expire by the old one, so the history
 * vouches only for later ones. */
void history_lengthen(struct history_writer *w, const struct history *h, uint16_t place);
void history_change_add(struct history_writer *w, const struct history *h,
                        const struct history_change *change);
/* A change of the key has no event: all readers get an error here. */
void history_break(struct history_writer *w, const struct history *h, const struct key *key);

bool history_due_decode(const struct shard *s, uint16_t place, struct slice name,
                        struct slice value, struct history_due *ret_due);
/* If the due row is still there, it goes. The key gets its event unless it is live, or `silent`. */
void history_expire(struct history_writer *w, const struct history *h,
                    const struct history_due *due, bool silent);
