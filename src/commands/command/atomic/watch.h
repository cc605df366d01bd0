/* Watched keys; see watch.c. */
#pragma once

#include "command/session_state.h"

void watch_add(struct call *c, int arg); /* the key at argv[arg], which is resident */
bool watches_fit(struct call *c);        /* the WATCH's keys; if not, it replies with an error */
void watch_clear(struct session *s);
/* Whether a watched key was written or has expired since WATCH. */
bool watch_broken(const struct session *s, uint64_t now_ms);
void watch_keys(const struct session *s, void (*each)(void *ctx, unsigned db, struct slice bytes),
                void *ctx);
/* Call with all shards held, before `db` is flushed or swapped with `becomes`. Invalidates the
 * watches on keys that exist in either keyspace, or all its watches if the two homes differ. */
void watch_before_change(struct call *c, unsigned db, unsigned becomes);
/* Invalidates all watches in `db`: a watch stays on the key's old shard, and would miss writes. */
void watch_before_rehome(struct call *c, unsigned db);
void watch_sweep(struct front *f);
/* In a cluster a watch is the key's version at WATCH. EXEC's log entry carries it as a
 * condition. */
struct watch_version {
    struct list_node link; /* session.versions */
    unsigned db;
    bool exempt; /* from SHARE_KEPT, when it was added */
    /* stamp 0: the key was absent. UINT64_MAX, which no record has: it was absent, but seen
     * since */
    uint64_t counter, stamp;
    struct slice key; /* stored right after this struct */
};
void watch_version_add(struct session *s, unsigned db, struct slice key, uint64_t counter,
                       uint64_t stamp);
/* A watch from before the node became a member has no version, and misses the cluster's writes. If
 * the session has one, this adds a condition that fails. */
void watch_fail_standalone(struct session *s);
/* Whether the key was absent at WATCH, and this session has not seen it since. */
bool watch_is_absent(const struct session *s, unsigned db, struct slice key);
/* Records that the key exists now. If it was watched as absent, EXEC will fail. */
void watch_seen(struct session *s, unsigned db, struct slice key);
/* Checks whether the answer to a command (encoded as in machine.h) shows a key that was watched as
 * absent. Defined in watch_absent.c. */
void watch_answered(struct session *s, struct slice command, struct slice answer);
void watch_front_free(struct front *f);
void watch_touch(struct call *c, const struct key *key); /* call when the key is written */
