/* The ETCD commands, through which the gRPC port uses etcd's store. `key` holds the store. Numbers
 * are decimal, and messages are those of schema.proto.
 *
 * ETCD READ|WRITE|FREE key call request [cursor]  ->  [revision, body, cursor]
 *   Runs one call of ETCD_CALLS; etcd_subcommand() says which of the three takes it. FREE also
 *   works on a full disk. `request` is the client's message, unchecked. `body` is the reply without
 *   its field 1, the Header, whose revision is `revision`. If the returned cursor is not empty, the
 *   call is unfinished: send the same command again with that cursor. The reply is then all bodies
 *   joined, with the last revision. Only RANGE and REVOKE return cursors.
 *
 * ETCD EVENTS key revision position [RANGE first end] [BLOCK ms]
 *     ->  [newest revision, compacted, next revision, next position, events]
 *   Returns the events from that revision and position on, with previous values; etcd_event_next()
 *   parses them. Begin at position 0, and continue with the two `next` numbers. All earlier events
 *   have been returned, or lay outside RANGE (whose arguments are as in the message Range). A reply
 *   ends at the first revision boundary after ETCD_PAGE_BYTES or ETCD_PAGE_ENTRIES. It ends inside
 *   a revision (next position > 0) only at four times these limits. If revision < compacted, the
 *   reply has no events, and `next` repeats the request. With BLOCK (0: no limit) the command waits
 *   until that revision exists, and replies null at the timeout.
 *
 * ETCD DUE key seconds     ->  1 if UPKEEP has work, else 0. A read, which also fetches its rows.
 * ETCD UPKEEP key seconds  ->  1 if more work is left, else 0. Repeating it is harmless.
 *   One step: advances the lease clock, ends expired leases, deletes compacted versions, and
 *   compacts what is older than `seconds` (0: never). Send DUE every ETCD_UPKEEP_MS. If it returns
 *   1, send UPKEEP. If UPKEEP returns 1, send DUE again at once.
 *
 * ETCD INIT key [REVISION n]  ->  the revision. Creates the store if it is absent. REVISION raises
 *   the revision to n, and compacts to it.
 * ETCD GET key name [REVISION n]  ->  the value, or null
 * ETCD RANGE key first end [REVISION n] [LIMIT n]  ->  [[name, value, revision] ...]
 *   An empty `first` or `end` means no bound.
 *
 * Errors of the store are `-ETCD <gRPC status code> <text>`, from ETCD_ERRORS; nothing was written.
 * All other errors are those of any command on a collection. */
#pragma once

#include "base/slice.h"

#define ETCD_STORE_KEY         "store" /* in the keyspace that the port serves */

#define ETCD_REQUEST_BYTES_MAX (1536u << 10)
#define ETCD_KEY_BYTES_MAX     (64u << 10)
#define ETCD_TXN_OPS_MAX       128
#define ETCD_TXN_DEPTH_MAX     16
#define ETCD_PAGE_BYTES        (1u << 20)
#define ETCD_PAGE_ENTRIES      10000
#define ETCD_UPKEEP_MS         200

/* X(name): the name is the argument `call`. */
#define ETCD_CALLS(X)                                 \
    X(RANGE)      /* Range -> RangeReply */           \
    X(PUT)        /* Put -> PutReply */               \
    X(DELETE)     /* Delete -> DeleteReply */         \
    X(TXN)        /* Txn -> TxnReply */               \
    X(COMPACT)    /* Compact -> BareReply */          \
    X(GRANT)      /* Grant -> LeaseReply */           \
    X(REVOKE)     /* Lease -> BareReply */            \
    X(KEEPALIVE)  /* Lease -> LeaseReply */           \
    X(TIMETOLIVE) /* TimeToLive -> TimeToLiveReply */ \
    X(LEASES)     /* nothing -> LeasesReply */        \
    X(STATUS)     /* nothing -> StatusReply with bytes and bytes_used */

/* X(name, gRPC status code, text). Clients compare the texts that begin with "etcdserver". */
#define ETCD_ERRORS(X)                                                                          \
    X(NO_KEY, 3, "etcdserver: key is not provided")                                             \
    X(KEY_NOT_FOUND, 3, "etcdserver: key not found")                                            \
    X(VALUE_PROVIDED, 3, "etcdserver: value is provided")                                       \
    X(LEASE_PROVIDED, 3, "etcdserver: lease is provided")                                       \
    X(TOO_MANY_OPS, 3, "etcdserver: too many operations in txn request")                        \
    X(DUPLICATE_KEY, 3, "etcdserver: duplicate key given in txn request")                       \
    X(BAD_SORT, 3, "etcdserver: invalid sort option")                                           \
    X(TOO_LARGE, 3, "etcdserver: request is too large")                                         \
    X(COMPACTED, 11, "etcdserver: mvcc: required revision has been compacted")                  \
    X(FUTURE, 11, "etcdserver: mvcc: required revision is a future revision")                   \
    X(LEASE_NOT_FOUND, 5, "etcdserver: requested lease not found")                              \
    X(LEASE_EXISTS, 9, "etcdserver: lease already exists")                                      \
    X(TTL_TOO_LARGE, 11, "etcdserver: too large lease TTL")                                     \
    X(MALFORMED, 3, "torc: the request is not a well-formed message of this call")              \
    X(KEY_TOO_LONG, 3, "torc: a key may have at most 64 KiB")                                   \
    X(TOO_DEEP, 3, "torc: transactions may be nested at most 16 deep")                          \
    X(TOO_MUCH, 8, "torc: too much data for one Txn, delete or sort: use a smaller range")      \
    X(BAD_CURSOR, 3, "torc: the cursor is not one that this call returned")                     \
    X(WRONG_SUBCOMMAND, 3, "torc: this call writes more than the subcommand allows: use WRITE") \
    X(NO_STORE, 9, "torc: there is no etcd store in this keyspace: run `torc etcd init`")

#define X(name) ETCD_CALL_##name,
enum etcd_call { ETCD_CALLS(X) ETCD_CALL_COUNT };
#undef X

#define X(name, code, text) ETCD_ERROR_##name,
enum etcd_error { ETCD_OK, ETCD_ERRORS(X) };
#undef X

/* Each subcommand also accepts the calls of those before it. */
enum etcd_subcommand { ETCD_READ, ETCD_FREE, ETCD_WRITE };

const char *etcd_call_name(enum etcd_call call);
const char *etcd_subcommand_name(enum etcd_subcommand subcommand);
int etcd_error_code(enum etcd_error error);
const char *etcd_error_text(enum etcd_error error);

/* Returns the first subcommand that accepts the call. A Txn is a READ if no branch writes, and a
 * FREE if none puts. For a malformed request, the returned subcommand reports the error when it
 * runs. */
enum etcd_subcommand etcd_subcommand(enum etcd_call call, struct slice request);

struct etcd_event { /* borrows from the reply */
    int64_t revision;
    bool deleted;
    struct slice key;
    struct slice message; /* an Event */
    size_t short_len;     /* length of `message` without its trailing `previous` field */
};

/* Consumes the next event from the `events` of an ETCD EVENTS reply. Returns false at the end. */
bool etcd_event_next(struct slice *events, struct etcd_event *ret_event);
