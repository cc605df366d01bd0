/* All keys of a server's keyspace with values and expiries, in no order: SCAN, and pipelined
 * questions about each portion. A key that changes meanwhile may come with either value; one that
 * is there all the time comes at least once, and with is_torc exactly once. A key with siblings
 * comes once for each value. Types of modules are counted and left. */
#pragma once

#include "client/retry.h"
#include "transfer/part.h"

#define SCAN_TYPES_MAX 16
#define SCAN_MOVED     ST_RANGE /* the status of a redirection */

struct scan_counts {
    uint64_t keys, strings, collections;
    uint64_t foreign;  /* left, since another master owns their slots */
    uint64_t vanished; /* expired or deleted while the scan went on */
    struct {
        char type[24];
        uint64_t keys;
    } left[SCAN_TYPES_MAX]; /* by type; the last one takes what has no room */
    size_t left_count;
};

/* The unanswered requests of a scan that outlasts a failover. They are sent again, at any node. */
struct scan_repeats { /* all zero at first, but for retry.timeout_ms */
    struct retry retry;
    struct buffer requests; /* of each, the number of its words and the words */
    size_t answered_bytes;
};

/* Whose keys: how errors call the server, and what they advise. */
struct scan_from {
    struct client *client;
    const char *name;
    const char *(*advice)(const struct resp_reply *error);
    bool only_strings; /* collections are counted and left, too */
    bool is_torc;      /* it may know SCAN ... VALUES, which spares most questions */
    bool is_asking;    /* the node is importing the keys' slots, so ASKING precedes each command */
    const uint16_t *owners; /* of a cluster's slots; 0: none. NULL: the node serves all its keys */
    uint16_t owner;         /* the node's number among them */
    struct scan_repeats *repeats; /* NULL: the first failure ends the scan */
    /* Called with the visitor's context for each key that is counted and left. May be NULL. */
    void (*skipped)(void *ctx, struct slice key, const char *type);
    /* Makes the visitor forget the parts of the unfinished key. Returns false if it can't. A second
     * call changes nothing. May be NULL. */
    bool (*retract)(void *ctx);
};

/* match NULL: all keys. Ends at the first failure, of the server or of `visit`. */
int scan_run(const struct scan_from *from, const char *match, entry_visit visit, void *ctx,
             struct scan_counts *counts, struct failure *failure);

/* The two halves of scan_run(): pages of names, which the visitor may reorder, and the entries of
 * the keys of such a page. With is_torc, a page may have [key, value, expiry time] in place of a
 * string's name. */
typedef int (*names_visit)(void *ctx, struct resp_reply *keys, struct failure *failure);
int scan_names(const struct scan_from *from, const char *match, names_visit visit, void *ctx,
               struct failure *failure);
int scan_keys(const struct scan_from *from, const struct resp_reply *keys, entry_visit visit,
              void *ctx, struct failure *failure);

/* Whether the server tells the expiry times of keys such as this one, and not only their TTLs. */
enum scan_times { SCAN_TIMES_UNASKED, SCAN_TIMES_TOLD, SCAN_TIMES_DENIED, SCAN_TIMES_LACKING };
int scan_ask_times(const struct scan_from *from, struct slice key, struct failure *failure,
                   enum scan_times *ret_times);

/* Queues a command, and waits for the next reply. */
void scan_queue(const struct scan_from *from, size_t argc, const struct slice *argv);
int scan_next(const struct scan_from *from, struct failure *failure, struct resp_reply *ret_reply);
/* The next reply, which must have this type. */
int scan_receive(const struct scan_from *from, const char *command, enum resp_reply_type type,
                 struct failure *failure, struct resp_reply *ret_reply);
/* The failure for a reply that is an error, or not of the expected form. An error that may pass
 * gives SCAN_MOVED or ST_CLOSED. */
int scan_unexpected(const struct scan_from *from, const char *command,
                    const struct resp_reply *reply, struct failure *failure);

/* How many keys there are, for a progress bar; 0 when the server does not say. */
uint64_t scan_estimate(struct client *source);
