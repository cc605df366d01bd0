/* Watched keys; see watch.c. */
#pragma once

#include "command/session_state.h"

void watch_add(struct call *c, int arg); /* the key at argv[arg], which is resident */
bool watches_fit(const struct call *c);  /* all the keys of the WATCH may be watched too */
void watch_clear(struct session *s);
/* Something that was watched was written or has expired since. */
bool watch_broken(const struct session *s, uint64_t now_ms);
void watch_keys(const struct session *s, void (*each)(void *ctx, unsigned db, struct slice bytes),
                void *ctx);
/* Before the database's number means another keyspace: an empty one, or that of `becomes`. All
 * shards are held. Touches each watched key that lives in either, and all if their homes differ. */
void watch_before_change(struct call *c, unsigned db, unsigned becomes);
/* Touches all its watched keys: a watch stays at the shard that had the key, and would miss writes.
 */
void watch_before_rehome(struct call *c, unsigned db);
void watch_sweep(struct front *f);
/* In a cluster a watch is the version that the key's record had: EXEC's entry names it. */
struct watch_version {
    struct list_node link; /* session.versions */
    unsigned db;
    uint16_t partition;
    uint64_t counter, stamp; /* stamp 0: the key was not there; UINT64_MAX, no entry's: but is */
    struct slice key;        /* bytes behind it */
};
void watch_version_add(struct session *s, unsigned db, uint16_t partition, struct slice key,
                       uint64_t counter, uint64_t stamp);
/* The key was not there when it was watched, and has not been seen since. */
bool watch_is_absent(const struct session *s, unsigned db, struct slice key);
/* If so: it is there now, and EXEC will be refused. */
void watch_seen(struct session *s, unsigned db, struct slice key);
/* watch_absent.c: what a command (bytes of machine.h) was answered. */
void watch_answered(struct session *s, struct slice command, struct slice answer);
void watch_front_free(struct front *f);
void watch_touch(struct call *c, const struct key *key); /* the key is written */
