/* Versions of a record in a quorum keyspace: which of two wins, and what a command makes of one.
 *
 * Each record has a BASE: dot and stamp of the SET or DEL that it began with. Of two records under
 * a key the one with the greater base (stamp, actor, counter) wins, compared as numbers. A record
 * may have PARTS, written onto its base later, each under a dot of its own:
 * - sums: what each actor has added in all (INCR and kin), with the last counter of that actor;
 * - an expiry (EXPIRE and kin), with dot and stamp.
 * When two records have the same base, the newer version of each part stays. So merging is
 * commutative, associative and idempotent: replicas that have merged the same records are equal,
 * byte for byte.
 *
 * A plain record (no parts) is its own base, and its `versions` are empty: it costs nothing extra.
 * With parts, actor, counter and stamp of the record are those of its latest write; value and
 * expiry hold the result, so a reader needs to know nothing of parts; and `versions` is
 *
 *   u8 kind | varint n | n x (u64 actor | varint counter) | rest
 *
 * The n dots are those of the record beside its own; readable without knowing the kind. Kind 1 is
 * parts, kind 2 is siblings (siblings.h). Of kind 1 the rest is
 *
 *   u8 flags (1: the base is a DEL or nothing, 2: there is an expiry)
 *   | u64 stamp, u64 actor, varint counter of the base
 *   | [u64 stamp, u64 actor, varint counter of the expiry]
 *   | varint s | [i64 the base's number, when there are sums and it is a SET]
 *   | s x (u64 actor | varint counter | i64 sum), actors ascending
 *
 * A number is its base's and all sums. When two sides of a split have added so much that it leaves
 * 64 bits, it shows the last one on that side, and additions that go further are refused.
 *
 * Floor: a stamp up to which all replicas know all writes. A DEL at or below it counts as no
 * record, and parts on it as parts on nothing (the zero base), also while one replica still has it
 * and another has not. A record whose latest write and expiry are both at or below it counts as no
 * record, too. So nobody may write onto a record that had expired at the time of a floor promised
 * before: `now_ms` of an edit is at least the time of that floor.
 *
 * Time: merging looks at none but the floor. For readers, and as a base for INCR, an expired record
 * is a DEL: see version_expired().
 *
 * Slices of a record that is returned are in *scratch or where they were. They are valid until the
 * next call with the same scratch. Records passed to that call may have slices there. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "replica/dots.h"
#include "replica/shown.h"
#include "store/record.h"

#define VERSION_PARTS_MAX  255u  /* sums of one record; beyond, INCR asks for a SET */
#define VERSION_MERGED_MAX 4096u /* after merging; beyond, those of the highest actors are lost */

enum version_kind { VERSION_PARTS = 1, VERSION_SIBLINGS = 2 };

struct version_base {
    uint64_t stamp, actor, counter;
};

/* 0, or why bytes from outside can't be a record here: ST_PROTOCOL, ST_VERSION (a later kind). All
 * functions below take only records that passed it, or that they made. */
int version_check(const struct record *r);

struct version_base version_base(const struct record *r);
int version_compare(const struct version_base *a, const struct version_base *b); /* <0, 0, >0 */
bool version_plain(const struct record *r);
/* A counter that began on a DEL, on nothing, or on what had expired. The dot of its base may then
 * be that of the expired record. */
bool version_on_delete(const struct record *r);
/* Same dots: the same record. */
bool version_same(const struct record *a, const struct record *b);

/* The dots that the record stands for. */
bool version_known(const struct record *r, const struct dots *seen); /* all of them */
/* All that its value was made of; its time to live may have been changed since. */
bool version_value_known(const struct record *r, const struct dots *seen);
void version_add(const struct record *r, struct dots *seen);
void version_shown(const struct record *r, struct shown *shown); /* to a reader */

/* What is left of a record with this floor; false: nothing. */
bool version_settle(struct record *r, uint64_t floor, struct buffer *scratch);

enum version_merged {
    VERSION_NONE,      /* nothing is left of either */
    VERSION_FIRST,     /* the first as it is (settled): the other brings nothing new */
    VERSION_OTHER,     /* the other as it is (settled) */
    VERSION_MIXED,     /* has something of both */
    VERSION_TOO_LARGE, /* siblings that don't fit into one record: the first as it is */
};
/* Either may be NULL: no record. *ret_record may be one of them. */
enum version_merged version_merge(const struct record *first, const struct record *other,
                                  uint64_t floor, struct buffer *scratch,
                                  struct record *ret_record);

/* --- what commands do --- */

/* Begins with what a key holds and collects changes; all of them together are one write, under one
 * dot and stamp. */
struct version_edit {
    struct record record; /* as it is now; live or not: see version_edit_live() */
    bool present;         /* there is one at all */
    bool changed;
    uint64_t now_ms;
    struct version_base write; /* dot and stamp that changes are made under */
    struct buffer *scratch;
    /* For siblings_edit(): */
    const struct dots *seen; /* the partition clock; set after version_edit_begin() */
    struct shown lacks;      /* dots that contexts named, and that the replica has not seen */
};

/* `held`: what the replica has, settled; NULL: nothing. The stamp of `write` is above all that the
 * replica has seen. A now_ms later than its time counts as its time. */
void version_edit_begin(struct version_edit *e, const struct record *held,
                        struct version_base write, uint64_t now_ms, struct buffer *scratch);
bool version_edit_live(const struct version_edit *e); /* a GET would show e->record */
/* expire_ms 0: never. With a time that is over it is a DEL. */
void version_edit_set(struct version_edit *e, struct slice value, uint64_t expire_ms);
void version_edit_delete(struct version_edit *e);
/* ST_INVALID: the value is no number; ST_RANGE: the total, or what this actor added in all, would
 * leave 64 bits; ST_LIMIT: too many parts. No effect then. */
int version_edit_add(struct version_edit *e, int64_t by, int64_t *ret_total);
/* 0: never. ST_NOTFOUND: there is no live value. A time that is over is a DEL. */
int version_edit_expire(struct version_edit *e, uint64_t expire_ms);
/* The same for what nobody asked for: it gives way to any EXPIRE or PERSIST, also to those that
 * this replica lacks yet. */
int version_edit_expire_default(struct version_edit *e, uint64_t expire_ms);

/* The DEL that an expired record amounts to: stamped at its expiry, or one tick after its base or
 * the EXPIRE that set it, whichever is latest, with the base's dot. Both sides of a split come to
 * the same. */
struct version_base version_expired(const struct record *r);
