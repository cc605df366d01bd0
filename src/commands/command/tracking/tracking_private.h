/* What the files of this folder share. */
#pragma once

#include "command/tracking/tracked_keys.h"
#include "command/tracking/tracker.h"
#include "command/tracking/tracking.h"

#define TRACKING_OVERDUE_US 500000 /* while another node is silent, caches are emptied so often */
#define ALL_KEYS            slice_make("\0\0\0\0", 4) /* a message without keys */

enum mail_kind {
    MAIL_CHANGE,     /* of the key in `bytes`, by the writer `from` */
    MAIL_REDIRECTED, /* messages of the client `from`, on from_shard, for the client `to` */
    MAIL_BROKEN,     /* the answer to that, if its receiver is gone */
    MAIL_SEEK,       /* redirect.h, from the node `from` */
    MAIL_NODES,      /* tracking_forward() */
};

struct mail {
    struct mail *next;
    enum mail_kind kind;
    unsigned from_shard;
    uint64_t from, to;
    uint32_t keyspace; /* of a change, as in tracking_announce() */
    uint64_t dbs;      /* of redirected keys, as in struct tracker */
    struct slice bytes;
};

struct tracking { /* one per shard */
    struct front *front;
    struct tracked_keys keys;
    struct map64 *trackers; /* by client id */
    struct list_head bcast; /* trackers in BCAST mode */
    struct list_head busy;  /* trackers with held or queued invalidations */
    unsigned clients;       /* trackers that are on */
    struct env_timer timer;
    uint64_t overdue_us; /* when silent leaders last caused all keys to be invalidated */

    struct map64 *links; /* redirect.c's, by a hash of sender and receiver */
    uint64_t next_poll_us;
    bool owes; /* some tracker has `missed` */

    uint32_t incarnations[NODE_SPACES]; /* as of these two: */
    uint64_t spaces_version, view_serial;

    /* tracking_source.c's; a borrower of the shard uses them too */
    struct shard_watcher watcher;
    uint64_t announced_hash; /* of a key whose next put was announced already; 0: none */

    /* All from here on is atomic. */
    bool has_bcast;
    struct mail *inbox; /* the newest first */
    uint64_t inbox_bytes;
    bool overflowed, doubted;
    bool rung; /* `bell` is in the shard's mailbox */
    struct env_task bell;
};

static inline uint64_t tracking_hash(const struct front *f, struct slice key)
{
    return hash_bytes(f->node->hash_seed, key.data, key.len);
}

/* --- tracking.c --- */

/* These two are safe on any shard's thread. */
void tracking_mail(struct front *f, unsigned shard, struct mail mail); /* copies mail.bytes */
void tracking_ring(struct front *f, unsigned shard);                   /* wakes it, for a turn */
/* Turns all that the shard can know of into held invalidations. */
void tracking_catch_up(struct tracking *g);
/* Invalidates up to `most` old keys while the node tracks too many. Returns whether it still does.
 */
bool tracking_trim(struct tracking *g, unsigned most);

/* --- tracking_source.c --- */

void tracking_source_watch(struct tracking *g, bool on);
uint64_t tracking_writer(const struct front *f, uint64_t client);
/* The writer that this client's own changes name. */
static inline uint64_t tracker_writer(const struct tracker *t)
{
    return tracking_writer(t->session->front, t->session->id) + t->uncertain_writes;
}

/* --- tracker.c --- */

struct tracker *tracker_of(struct session *s); /* creates it if there is none */

/* --- redirect.c --- */

void redirect_send(struct tracker *t, struct slice messages);
void redirect_take_mail(struct tracking *g, const struct mail *mail);
bool redirect_turn_end(struct tracking *g); /* returns whether the shard must stay awake */
void redirect_free(struct tracking *g);

/* --- tracker_output.c --- */

/* Whether the client may learn of changes in a keyspace. -1: one that this shard does not know. */
bool tracker_hears(const struct tracker *t, int db);
/* With BCAST: whether the key has one of its prefixes, and its user may read the key. */
bool tracker_matches(const struct tracker *t, struct slice key);
void tracker_invalidate(struct tracker *t, struct slice key);
void tracker_queue_all(struct tracker *t); /* tells a receiver to drop all keys, at once */
/* Queues redirected messages. Returns false if the receiver is gone, or does not listen. */
bool tracker_deliver(struct tracking *g, uint64_t receiver, uint64_t dbs, struct slice messages);
void tracker_break(struct tracker *t); /* tells a client that its redirect has failed */
void tracker_take_mail(struct tracking *g, const struct mail *mail);
void tracker_release(struct tracker *t); /* passes on what is held, due or not */
/* Passes on and writes what is due. Returns true if it should be called again very soon. */
bool tracker_flush(struct tracker *t);
