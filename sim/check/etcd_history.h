/* Checks the history of etcd API clients. Revisions order it, so no search is needed. One watch of
 * all keys, which always resumes, supplies the log: the events of each revision. The checkers:
 *
 *   etcd_log     each revision results from the previous one by one call in the reference model
 *                (etcd_model.h), or by the end of a lease. No value is put twice
 *   etcd_reply   each reply and error matches the model at its revision. That revision is not
 *                below any that a client had seen before the call
 *   etcd_watch   after each reply a watch has received exactly its events up to the reply's
 *                revision. So it is ordered, unique, reliable, atomic and resumable, and progress
 *                does not overtake events. Only a compaction cancels it
 *   lease_early  a lease that was not revoked lasts for its TTL after each renewal
 *
 * Each lease id is granted once. */
#pragma once

#include "sim/check/etcd_model.h"

#define ETCD_HISTORY_LEASES 64

struct etcd_history_call {
    enum etcd_call call;
    struct buffer request, reply; /* the reply as text */
    enum { ETCD_UNCERTAIN, ETCD_ANSWERED, ETCD_FAILED } outcome;
    enum etcd_error error;
    int64_t revision;
    struct etcd_model_terms before; /* what clients knew when the call began */
    int64_t compacting;             /* the highest Compact sent before the call ended */
};

struct etcd_history_watch {
    struct buffer request; /* a WatchCreate */
    int64_t start;         /* first revision; 0: the watch is not created yet */
    int64_t reached;       /* all events up to this revision were received */
    struct buffer text;    /* the received events, as text */
    struct buffer marks;   /* after each reply: `reached`, and the length of the text */
};

struct etcd_history { /* zero-initialized */
    struct etcd_model model;
    struct buffer events, revisions, values;
    struct buffer calls, watches;  /* arrays of pointers */
    int64_t seen;                  /* the highest revision that any client has seen */
    int64_t compacted, compacting; /* the highest Compact answered, and the highest sent */
    struct etcd_history_lease {
        bool granted;                  /* a grant or renewal was acknowledged */
        uint64_t until_us;             /* the lease must not expire before this time */
        uint64_t revoked_us, ended_us; /* first revoke sent; first seen gone. 0: never */
    } leases[ETCD_HISTORY_LEASES];
    const char *checker; /* name of the checker that failed, or NULL */
    char failure[500];
};

void etcd_history_free(struct etcd_history *h);

/* The history owns what these two return. */
struct etcd_history_call *etcd_history_call(struct etcd_history *h, enum etcd_call call,
                                            struct slice request);
struct etcd_history_watch *etcd_history_watch(struct etcd_history *h,
                                              const Etcd__WatchCreate *create);
void etcd_history_saw(struct etcd_history *h, int64_t revision);
void etcd_history_lease_ended(struct etcd_history *h, int64_t id, uint64_t now_us);
void etcd_history_watched(struct etcd_history *h, struct etcd_history_watch *w,
                          const Etcd__WatchReply *reply);
/* Adds a reply of the all-keys watch to the log. Its events must include previous values, and start
 * at the model's next revision. */
void etcd_history_log(struct etcd_history *h, const Etcd__WatchReply *reply, uint64_t now_us);

/* Runs the final checks, and sets h->checker if one fails. The log must have reached h->seen. */
void etcd_history_judge(struct etcd_history *h);
