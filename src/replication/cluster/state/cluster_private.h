/* What the parts of the cluster log's state machine share. */
#pragma once

#include "cluster/state/cluster_numbers.h"
#include "cluster/state/cluster_state.h"

struct cluster_state {
    uint64_t id;
    struct ring_map *map;   /* NULL until founded; its epoch is the state's */
    uint64_t replica_last;  /* the last id given to a replica */
    uint32_t keyspace_last; /* the last id given to a keyspace or incarnation */
    uint64_t features;
    uint64_t voters_epoch;
    struct ring_set voters; /* founders may be voters before they are members */
    uint64_t users_epoch;   /* 0: there are none */
    struct buffer users;    /* cluster_users.c's */
    uint64_t libraries_epoch;
    struct buffer libraries, library_senders; /* cluster_libraries.h */
    unsigned member_count, keyspace_count, setting_count;
    struct cluster_keyspace keyspaces[CLUSTER_KEYSPACES_MAX]; /* ascending by id */
    /* With room for just as many as there are, as in struct ring_map. */
    struct cluster_member *members;   /* ascending by id */
    struct cluster_setting *settings; /* ascending by name */
};

/* Each checks everything, refuses or begins the epoch, then changes: it can't fail half way. */
#define X(number, NAME, name)                                                      \
    int cluster_do_##name(struct cluster_state *s, const struct cluster_##name *c, \
                          struct cluster_result *result);
CLUSTER_COMMAND_TABLE(X)
#undef X

/* Fills result->why, cutting what is too long; returns st. */
int cluster_refuse(struct cluster_result *result, int st, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The change is allowed: what follows happens in a new epoch. */
void cluster_begin(struct cluster_state *s);
/* Whether the text can be a name (letters, digits, . _ and -, at least one) or, free, anything
 * printable of at most `most` bytes. */
bool cluster_name_ok(struct slice text);
bool cluster_keyspace_name_ok(struct slice text);
/* SELECT's number that the name is; -1: it is none. */
int cluster_keyspace_number(struct slice name);
/* Whether a keyspace of that name can be given the number; it may be another's. */
bool cluster_keyspace_number_fits(struct slice name, unsigned number);
/* Where a keyspace of that name can be; CLUSTER_KEYSPACES_MAX: nowhere. */
unsigned cluster_keyspace_place(const struct cluster_state *s, struct slice name);
bool cluster_text_ok(struct slice text, unsigned most);
void cluster_copy_text(char *to, struct slice text); /* to is large enough, and all of it is set */

bool cluster_users_ok(struct slice users);

/* There is room for it, or there is one of that name. Name and value are valid. */
void cluster_put_setting(struct cluster_state *s, struct slice name, struct slice value);
void cluster_drop_setting(struct cluster_state *s, struct slice name); /* if there is one */
/* cluster_numbers.h */
void cluster_numbers_put(struct cluster_state *s, uint32_t keyspace,
                         const struct cluster_numbers *n); /* 0: as it is */
void cluster_numbers_drop(struct cluster_state *s, uint32_t keyspace);
/* Words of that setting: "name=value". Those that are not given stay. */
struct cluster_word {
    const char *name;
    uint64_t value; /* 0: there is to be none */
};
/* 0: there is none, or one above `most`. */
uint64_t cluster_word(const struct cluster_state *s, uint32_t keyspace, const char *word,
                      uint64_t most);
/* Where there is no room for another setting, and none of that keyspace, nothing is kept. */
void cluster_words_put(struct cluster_state *s, uint32_t keyspace, const struct cluster_word *words,
                       unsigned count);

/* cluster_flushes.c: the next id, for a keyspace in that place and its rows. There is one when
 * cluster_ids_left() says so of `count` of them. */
uint32_t cluster_next_id(struct cluster_state *s, unsigned layer, unsigned place);
bool cluster_ids_left(const struct cluster_state *s, unsigned count);
/* Founding anew: the node may have rows of incarnations that it has forgotten by a power cut. None
 * of these ids is given again, if WIRE_FEATURE_FLUSHES or WIRE_FEATURE_RESHARD is on, or `always`.
 */
void cluster_ids_skip(struct cluster_state *s, bool always);
/* The keyspace gets another incarnation. stamp 0: nothing outlives that. */
void cluster_flush(struct cluster_state *s, struct cluster_keyspace *k, uint64_t stamp);

struct cluster_member *cluster_find_member(struct cluster_state *s, uint64_t id);
unsigned cluster_member_place(const struct cluster_state *s, uint64_t id); /* where it would be */
/* A copy of the map's member, to be changed and put back. ST_NOTFOUND, ST_AGAIN: refused. */
int cluster_look_member(const struct cluster_state *s, uint64_t id, uint64_t epoch,
                        struct cluster_result *result, struct ring_member *ret_member);
void cluster_put_member(struct cluster_state *s, const struct ring_member *member);
/* How many may be given partitions, not counting `without`. */
unsigned cluster_eligible(const struct cluster_state *s, uint64_t without);
/* A majority of the set is not taken for dead, nor is `without`. */
bool cluster_set_lives(const struct cluster_state *s, const struct ring_set *set, uint64_t without);
/* The node has lost its disk since it was given that replica, and gets another (cluster_shard.c).
 * Not so in layers of MODE QUORUM: there it goes on under its id, and catches up. */
bool cluster_replica_lost(const struct cluster_state *s, unsigned layer,
                          const struct ring_replica *r);
/* cluster_set_lives() of all sets of the row that count. */
bool cluster_row_lives(const struct cluster_state *s, const struct ring_row *row, uint64_t without);
bool cluster_nodes_differ(const struct cluster_nodes *nodes); /* not empty, no 0, none twice */
/* The set of these nodes; who is in `before`, and not to be made anew, keeps its replica; the
 * others get new ids. */
struct ring_set cluster_make_set(struct cluster_state *s, const struct cluster_nodes *nodes,
                                 const struct ring_set *before, uint8_t anew);
const struct cluster_keyspace *cluster_keyspace_in(const struct cluster_state *s, uint32_t id);
/* The keyspace at the epoch the proposer knew. */
int cluster_find_keyspace(struct cluster_state *s, uint32_t id, uint64_t epoch,
                          struct cluster_result *result, struct cluster_keyspace **ret_keyspace);
/* Any keyspace's rows are in it. */
bool cluster_layer_used(const struct cluster_state *s, unsigned layer);
/* The layer of keyspace 0 has as many replicas as there are members until there are enough. */
bool cluster_layer_follows(const struct cluster_state *s, unsigned layer);
/* What leaving or a weight of 0 would take from keyspaces; refused or 0. */
int cluster_check_fewer(const struct cluster_state *s, uint64_t without,
                        struct cluster_result *result);
/* Whether a member of these versions and features (id: instead of the one it replaces) fits the
 * others. */
int cluster_check_version(const struct cluster_state *s, uint64_t id, uint16_t version_min,
                          uint16_t version_max, uint64_t features, struct cluster_result *result);
