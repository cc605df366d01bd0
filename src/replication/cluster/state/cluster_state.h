/* What the cluster log agrees on: members, the partition map with the moves in progress, keyspaces,
 * settings of the cluster, and feature switches. A state machine without I/O: whoever applies the
 * same commands in the same order has the same state, byte for byte.
 *
 * Each command that is obeyed makes a new epoch, which what it changed carries; a command that is
 * refused changes nothing and says why in a sentence. Who read an epoch and proposes a change names
 * it: of changes that race one wins and the others get ST_AGAIN.
 *
 * Guarantees
 * - Ids are never reused: of members (as long as the map remembers them, see ring/map.h), replicas,
 *   keyspaces and their incarnations.
 * - A partition is in one move at a time. Its owners, and in the stages where both sets count those
 *   to come too, have a majority that is not taken for dead; so have the voters of this log.
 * - Protocol versions of all members have one in common, and each knows all features that are on.
 *
 * Not guaranteed: that a keyspace has as many replicas as it wants while members are taken for
 * dead; that a stage of a move has been reached on the nodes when it is recorded here: the driver
 * records it after that (and before it, where the next stage is what tells the nodes to go on). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"
#include "cluster/state/cluster_command.h"
#include "node/size_limit.h"
#include "ring/map.h"

#define CLUSTER_NAME_BYTES_MAX      63u /* of members and settings */
#define CLUSTER_VALUE_BYTES_MAX     255u
#define CLUSTER_KEYSPACES_MAX       64u /* NODE_SPACES: each has a place, from which sessions know it */
#define CLUSTER_KEYSPACE_BYTES_MAX  64u /* of the name of one */
#define CLUSTER_TTL_MS_MAX          (UINT64_C(1000000000) * 1000)
#define CLUSTER_HISTORY_SECONDS_MAX (366u * 24 * 3600)
#define CLUSTER_FOUND_HISTORY       (UINT64_C(1) << 63) /* in a keyspace's TTL in CLUSTER_FOUND */
#define CLUSTER_FOUND_LIMIT         (UINT64_C(1) << 62) /* likewise */
#define CLUSTER_REASON_BYTES        256                 /* of a sentence of the status */
#define CLUSTER_SETTINGS_MAX        128u
#define CLUSTER_USERS_BYTES_MAX     (256u << 10) /* of all: each change of the state is sent whole */
#define CLUSTER_USER_NAME_BYTES_MAX 128u
#define CLUSTER_FEATURES_MAX        64u
#define CLUSTER_VOTERS_MAX          5u
#define CLUSTER_FOUND_KEYSPACES_MAX 16u    /* that a cluster begins with */
#define CLUSTER_NUMBER_MAX          32767u /* given to a keyspace; the lowest follows those above */
#define CLUSTER_FOUND_NUMBER        0x40   /* in a keyspace's place in CLUSTER_FOUND */
/* Of keyspaces and their incarnations together; the end of it is an error, not a second round. */
#define CLUSTER_KEYSPACE_ID_MAX UINT32_MAX
/* With WIRE_FEATURE_TYPES all are below this: the ids from 2^31 on are those of their nodes. */
#define CLUSTER_TYPES_ID_END  (0x80000000u - 256)
#define CLUSTER_KEYSPACE_ZERO 1u /* the keyspace "0" that every cluster has; never dropped */

/* What the map does not say of a member. */
struct cluster_member {
    uint64_t id;
    uint64_t heir;     /* RING_REMOVING: who gets its partitions; 0: whoever should */
    uint64_t features; /* that it knows, a bit each */
    /* The life of its data directory: a copy of it, or one that was restored, has another. Then the
     * replicas up to lost_below that are not there any more were there, and are lost. */
    uint64_t birth, lost_below;
    uint16_t version_min, version_max;
    char name[CLUSTER_NAME_BYTES_MAX + 1]; /* no two have the same */
};

struct cluster_keyspace {
    uint32_t id;
    uint32_t incarnation; /* what records carry; no number is one twice */
    uint64_t epoch;
    uint64_t ttl_ms;  /* of keys written without a life of their own; 0: none */
    uint32_t history; /* its id (call/history.h), which no incarnation has; 0: none */
    uint32_t history_seconds;
    struct size_limit limit;
    uint16_t home;   /* of the incarnation (ring/slot.h) */
    uint16_t number; /* given by KEYSPACE ... DB; 0: none */
    uint8_t layer;   /* of the map: mode and replicas */
    uint8_t place;   /* below CLUSTER_KEYSPACES_MAX; SELECT's number where the name is one */
    char name[CLUSTER_KEYSPACE_BYTES_MAX + 1];
    /* Spreading a home (cluster_reshard.h). All are 0 without WIRE_FEATURE_RESHARD. */
    uint32_t next;     /* the incarnation that is being filled; 0: there is no attempt */
    uint64_t copier;   /* the node that has claimed the attempt; 0: none yet */
    bool inherited;    /* the attempt is from before found-anew, and may have switched there */
    uint8_t cancelled; /* enum reshard_reason of the last attempt, until the next one or a flush */
    uint16_t former_home; /* the home before the last switch; a flush keeps it */
    uint64_t sealed_ms;   /* that home's log time at its seal */
    bool atomic;          /* MGET, EXISTS and DEL are atomic over partitions */
};

struct cluster_setting {
    char name[CLUSTER_NAME_BYTES_MAX + 1];
    char value[CLUSTER_VALUE_BYTES_MAX + 1];
};

struct cluster_state;

struct cluster_state *cluster_state_create(void); /* before CLUSTER_FOUND: epoch 0, no map */
void cluster_state_free(struct cluster_state *s);

void cluster_state_apply(struct cluster_state *s, struct slice command,
                         struct cluster_result *ret_result);

/* All of it (cluster_code.c). One state has one encoding. ST_VERSION; ST_PROTOCOL: malformed, or no
 * state that commands lead to. */
void cluster_state_encode(struct buffer *out, const struct cluster_state *s);
int cluster_state_decode(struct slice bytes, struct cluster_state **ret_state);
/* NULL, or the guarantee above that is broken; for tests. */
const char *cluster_state_broken(const struct cluster_state *s);

/* --- looking; what is returned is the state's, good until it changes --- */

uint64_t cluster_state_id(const struct cluster_state *s); /* 0: not founded */
uint64_t cluster_state_epoch(const struct cluster_state *s);
const struct ring_map *cluster_state_map(const struct cluster_state *s); /* NULL: not founded */
/* Ascending by id, as in the map. */
const struct cluster_member *cluster_state_members(const struct cluster_state *s,
                                                   unsigned *ret_count);
const struct cluster_member *cluster_state_member(const struct cluster_state *s, uint64_t id);
/* The first member whose build lacks the feature, or NULL. */
const struct cluster_member *cluster_state_member_without(const struct cluster_state *s,
                                                          unsigned feature);
/* Ascending by id. */
const struct cluster_keyspace *cluster_state_keyspaces(const struct cluster_state *s,
                                                       unsigned *ret_count);
const struct cluster_keyspace *cluster_state_keyspace(const struct cluster_state *s,
                                                      struct slice name);
/* The one that was given this number, which is not 0; NULL: none. */
const struct cluster_keyspace *cluster_state_numbered(const struct cluster_state *s,
                                                      unsigned number);
/* The one in the place; NULL: none. */
const struct cluster_keyspace *cluster_state_place(const struct cluster_state *s, unsigned place);
/* The layers of the map that keyspaces have their rows in: a bit each. */
unsigned cluster_state_layers(const struct cluster_state *s);
/* The layer that a new strong keyspace would get. replicas 0: as keyspace 0. */
unsigned cluster_state_layer_for(const struct cluster_state *s, unsigned replicas);
/* The layer is one of keyspaces of MODE QUORUM, for good: its partitions have no Raft groups. */
bool cluster_state_is_quorum(const struct cluster_state *s, unsigned layer);
/* No keyspace has this incarnation or history, and none ever will: its rows may go. */
bool cluster_state_dropped(const struct cluster_state *s, uint32_t incarnation);
/* Whether ids from ROW_KEYSPACE_NODES on are those of nodes (store/record.h), which are dropped
 * with their incarnation. Else they are incarnations themselves. */
bool cluster_state_has_trees(const struct cluster_state *s);
/* No keyspace or incarnation has a greater id: who names one knows a later state than this. */
uint32_t cluster_state_keyspace_last(const struct cluster_state *s);
/* No replica has a greater id: a replica that has is of a later state than this. */
uint64_t cluster_state_replica_last(const struct cluster_state *s);
/* NULL: the default. */
const char *cluster_state_setting(const struct cluster_state *s, const char *name);
/* As acl/users.h reads them; the epoch of the last change, 0: there are none. */
uint64_t cluster_state_users(const struct cluster_state *s, struct slice *ret_users);
uint64_t cluster_state_features(const struct cluster_state *s);
/* 0: the feature is on, or can be switched on. Else result->why says why not. */
int cluster_feature_check(const struct cluster_state *s, unsigned feature,
                          struct cluster_result *result);
const struct ring_set *cluster_state_voters(const struct cluster_state *s, uint64_t *ret_epoch);
/* The latest protocol version that all members speak. 0: there are no members. */
uint16_t cluster_state_version(const struct cluster_state *s);
