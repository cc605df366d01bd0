/* Judges what the clients of etcd's API saw. Revisions order the history, so nothing is searched.
 * One watch of all keys, which resumes for ever, supplies the events of each revision. At the end:
 *
 *   etcd_log     each revision is what one call makes of the one before in the plain model
 *                (etcd_model.h), or is the end of a lease. No value is put twice
 *   etcd_reply   each reply and error is the model's at its revision. That revision is not below
 *                one that any client had seen before the call
 *   etcd_watch   at each reply a watch has got exactly its events up to the revision that the reply
 *                stands for. So it is ordered, unique, reliable, atomic and resumable, and progress
 *                does not overtake events. Only a compaction cancels it
 *   lease_early  a lease that nobody revoked lasts for its TTL after each renewal
 *
 * Each id of a lease is granted once. */
#pragma once

#include "sim/check/etcd_model.h"

#define ETCD_HISTORY_LEASES 64

struct etcd_history_call {
    enum etcd_call call;
    struct buffer request, reply; /* the reply as text */
    enum { ETCD_UNCERTAIN, ETCD_ANSWERED, ETCD_FAILED } outcome;
    enum etcd_error error;
    int64_t revision;
    struct etcd_model_terms before; /* what was known when it began */
    int64_t compacting;             /* the highest Compact that had begun when it ended */
};

struct etcd_history_watch {
    struct buffer request; /* a WatchCreate */
    int64_t start;         /* 0: it is not created yet */
    int64_t reached;       /* it has all events up to this revision */
    struct buffer text;    /* of its events */
    struct buffer marks;   /* after each reply: `reached`, and the length of the text */
};

struct etcd_history { /* begins as all zero */
    struct etcd_model model;
    struct buffer events, revisions, values;
    struct buffer calls, watches;  /* pointers */
    int64_t seen;                  /* the highest revision that any client has seen */
    int64_t compacted, compacting; /* the highest Compact that was answered; that has begun */
    struct etcd_history_lease {
        bool granted;                  /* that was answered */
        uint64_t until_us;             /* it lives at least so long */
        uint64_t revoked_us, ended_us; /* a revoke began; it was first seen to be gone; 0: never */
    } leases[ETCD_HISTORY_LEASES];
    const char *checker; /* NULL: nothing is wrong so far */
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
/* A reply to the watch of all keys, with previous values, from the model's next revision on. */
void etcd_history_log(struct etcd_history *h, const Etcd__WatchReply *reply, uint64_t now_us);

/* The log has reached h->seen. Sets h->checker if something is wrong. */
void etcd_history_judge(struct etcd_history *h);
