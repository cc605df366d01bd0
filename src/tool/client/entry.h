/* One key with its value, as import and export carry it. A zeroed struct is empty. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"
#include "base/status.h"

#define ENTRY_FOREVER 0 /* ttl_ms of what does not expire */

/* What a reader of records returns for one that can be read in two ways: its text says which, and
 * the option that settles it. At a file's beginning it refuses the file. */
#define ENTRY_UNCLEAR ST_UNSUPPORTED

/* Where an entry stands in the file that it is read from. */
struct input_place {
    uint64_t offset; /* bytes: of the file, or of its text where that was converted */
    uint64_t line;   /* of the next record, from 1 */
    bool in_array;   /* a JSON array is open, and has to end */
};

/* What an entry's value is (transfer/part.h). Of PART_REFUSED it is the reason. */
enum part_kind {
    PART_STRING,
    PART_HASH,
    PART_SET,
    PART_LIST,
    PART_ZSET,
    PART_ENTRIES,
    PART_COUNTERS,
    PART_GROUPS,
    PART_CONSUMERS,
    PART_PENDING,
    PART_REFUSED,
};

struct entry_part { /* all zero: a string */
    enum part_kind kind;
    uint64_t number; /* within its key, from 1 */
    bool more;       /* parts follow */
};

struct entry {
    struct buffer key, value;
    int64_t ttl_ms;         /* at least 1, or ENTRY_FOREVER */
    int64_t expires_at_ms;  /* since 1970; 0: not said. Goes before ttl_ms */
    struct buffer keyspace; /* a number or a name; "": not said */
    bool keyspace_siblings; /* that keyspace had SIBLINGS */
    bool has_database;
    uint64_t database; /* the field "db" of another tool */
    struct entry_part part;
    struct buffer unused_expiry; /* why a field that may be about expiry has set no TTL */
    unsigned labels;             /* that were not obeyed: a set of enum label (transfer/label.h) */
};

static inline void entry_clear(struct entry *e)
{
    buffer_clear(&e->key);
    buffer_clear(&e->value);
    buffer_clear(&e->keyspace);
    buffer_clear(&e->unused_expiry);
    e->ttl_ms = ENTRY_FOREVER;
    e->expires_at_ms = 0;
    e->labels = 0;
    e->has_database = e->keyspace_siblings = false;
    e->part = (struct entry_part){0};
}

static inline void entry_free(struct entry *e)
{
    buffer_free(&e->key);
    buffer_free(&e->value);
    buffer_free(&e->keyspace);
    buffer_free(&e->unused_expiry);
}

/* The same for writers, which do not own it. */
struct entry_view {
    struct slice key, value;
    int64_t ttl_ms, expires_at_ms; /* both or none, if it is written to a file */
    const char *keyspace;          /* NULL: not said */
    bool keyspace_siblings;        /* its keyspace has SIBLINGS */
    struct entry_part part;
    bool is_sibling; /* of the entry before it: another value of the same key */
};

/* What a number in a column "ttl" is. */
enum entry_unit { ENTRY_UNIT_UNSAID, ENTRY_UNIT_MS, ENTRY_UNIT_S, ENTRY_UNIT_IGNORED };

/* Which fields of a file's records are what, and how they are read. */
struct entry_fields {
    const char *key;   /* this field is the key; alone, the value is the whole record as JSON */
    const char *value; /* this field is the value. NULL: the usual names (transfer/role.h) */
    enum entry_unit ttl_unit;
    bool utc;             /* a date without its time zone is UTC */
    bool keys_as_written; /* 1.2E+11 is a key, not what a spreadsheet left of a long number */
    bool keyspaces;       /* a field "keyspace" counts also where `key` is given */
};
