/* Versions of a record in a quorum keyspace: which of two wins, and how commands change them.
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
 * The n dots are the record's dots other than its own. They can be read without knowing the kind.
 * Kind 1 is parts, kind 2 is siblings (siblings.h). For kind 1 the rest is
 *
 *   u8 flags (1: the base is a DEL or nothing, 2: there is an expiry)
 *   | u64 stamp, u64 actor, varint counter of the base
 *   | [u64 stamp, u64 actor, varint counter of the expiry]
 *   | varint s | [i64 the base's number, when there are sums and it is a SET]
 *   | s x (u64 actor | varint counter | i64 sum), actors ascending
 *
 * A counter's value is the base's number plus all sums. If additions on two sides of a network
 * split overflow 64 bits, the value is clamped, and further additions in that direction are
 * refused.
 *
 * Floor: a stamp up to which all replicas know all writes. A DEL at or below it counts as no
 * record, and its parts move to the zero base. That holds even while only some replicas have purged
 * it. A record whose latest write and expiry are both at or below it counts as no record, too. So
 * no write may build on a record that had expired at the time of a promised floor: `now_ms` of an
 * edit is at least the time of that floor.
 *
 * Time: merging depends on no time except the floor. For readers, and as a base for INCR, an
 * expired record is a DEL: see version_expired().
 *
 * Slices of a returned record point into *scratch or into the input. They are valid until the next
 * call with the same scratch. Records passed to that call may have slices there. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "replica/dots.h"
#include "replica/shown.h"
#include "store/record.h"

#define VERSION_PARTS_MAX  255u  /* sums per record; beyond this, INCR fails until a SET */
#define VERSION_MERGED_MAX 4096u /* sums after a merge; the highest actors' sums are dropped */

enum version_kind { VERSION_PARTS = 1, VERSION_SIBLINGS = 2 };

struct version_base {
    uint64_t stamp, actor, counter;
};

/* Validates an untrusted record. Returns 0, ST_PROTOCOL, or ST_VERSION for an unknown kind. All
 * functions below take only records that passed this check, or that they made. */
int version_check(const struct record *r);

struct version_base version_base(const struct record *r);
int version_compare(const struct version_base *a, const struct version_base *b); /* <0, 0, >0 */
bool version_plain(const struct record *r);
/* Whether the record is a counter that began on a deleted, absent or expired key. Its base may then
 * have the dot of the expired record. */
bool version_on_delete(const struct record *r);
/* Whether both records have the same dots, and so are the same version. */
bool version_same(const struct record *a, const struct record *b);

/* Whether `seen` has all dots of the record. */
bool version_known(const struct record *r, const struct dots *seen);
/* Whether `seen` has all writes that make up the value. Changes of the TTL are ignored. */
bool version_value_known(const struct record *r, const struct dots *seen);
void version_add(const struct record *r, struct dots *seen);
void version_shown(const struct record *r, struct shown *shown); /* adds r's dots and stamp */

/* Settles the record: removes what this floor has purged. Returns false if nothing is left. */
bool version_settle(struct record *r, uint64_t floor, struct buffer *scratch);

enum version_merged {
    VERSION_NONE,      /* the floor has purged both records */
    VERSION_FIRST,     /* the result is `first`, settled: `other` adds nothing */
    VERSION_OTHER,     /* the result is `other`, settled */
    VERSION_MIXED,     /* the result has parts of both */
    VERSION_TOO_LARGE, /* the siblings don't fit into one record; the result is `first` */
};
/* Either may be NULL: no record. *ret_record may be one of them. */
enum version_merged version_merge(const struct record *first, const struct record *other,
                                  uint64_t floor, struct buffer *scratch,
                                  struct record *ret_record);

/* --- what commands do --- */

/* Collects changes to a key's record. Together they are one write, with one dot and stamp. */
struct version_edit {
    struct record record; /* the current record; may be dead: see version_edit_live() */
    bool present;         /* a record exists, live or not */
    bool changed;
    uint64_t now_ms;
    struct version_base write; /* dot and stamp that changes are made under */
    struct buffer *scratch;
    /* For siblings_edit(): */
    const struct dots *seen; /* the partition clock; set after version_edit_begin() */
    struct shown lacks;      /* dots that contexts named, and that the replica has not seen */
};

/* `held` is the settled local record, or NULL. The stamp of `write` must be above all that the
 * replica has seen. now_ms is capped at that stamp's time. */
void version_edit_begin(struct version_edit *e, const struct record *held,
                        struct version_base write, uint64_t now_ms, struct buffer *scratch);
bool version_edit_live(const struct version_edit *e); /* whether GET would return e->record */
/* expire_ms 0: never. An expiry in the past deletes the key. */
void version_edit_set(struct version_edit *e, struct slice value, uint64_t expire_ms);
void version_edit_delete(struct version_edit *e);
/* Fails without effect. ST_INVALID: the value is not a number. ST_RANGE: the total or this actor's
 * sum would overflow 64 bits. ST_LIMIT: too many parts. */
int version_edit_add(struct version_edit *e, int64_t by, int64_t *ret_total);
/* expire_ms 0: never. An expiry in the past deletes the key. ST_NOTFOUND: no live value. */
int version_edit_expire(struct version_edit *e, uint64_t expire_ms);
/* Like version_edit_expire(), for a default TTL. Any EXPIRE or PERSIST overrides it, even one that
 * has not reached this replica yet. */
int version_edit_expire_default(struct version_edit *e, uint64_t expire_ms);

/* Returns the DEL that is equivalent to an expired record. It has the base's dot. Its stamp is the
 * expiry time, or one tick after the base or the EXPIRE, whichever is latest. Both sides of a
 * network split compute the same DEL. */
struct version_base version_expired(const struct record *r);
