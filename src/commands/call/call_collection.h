/* How handlers of commands with CMD_NODES open and save collections (types/collection.h).
 *
 *     OPEN_KEY_AUTO struct open_key hash;
 *     if (!call_open(c, call_key(c, 1), TYPE_HASH, &hash))
 *         return;
 *     for (int i = 2; i < c->argc; i += 2)
 *         added += type_hash_set(&hash.collection, c->argv[i], c->argv[i + 1]);
 *     call_save(c, &hash, EVENT_HSET);
 *     reply_int(c, added);
 *
 * Such a handler need not check each step. If its run fails, on a cold or damaged node or at a
 * limit, its reply and events are dropped and it has written nothing. Then it runs again, or the
 * client gets an error. A loop that would not end after a failure must check call_going().
 *
 * The rule of collection.h holds: all reads and changes come before the first call_save(), and a
 * key that is changed is opened only once. */
#pragma once

#include "call/call.h"
#include "types/collection.h"

#define OPEN_KEYS_MAX 65536 /* keys that one command may have open at once */

struct open_key {
    struct collection collection; /* empty if the key is absent */
    const struct key *key;
    uint64_t expire_ms;            /* the expiry that call_save() gives the key */
    struct deferred_key *deferred; /* call/deferred.h; NULL: it was read from its rows */
    uint64_t due_ms;               /* the time of its stored due row (field_due.h); 0: none */
    bool found;
    bool anew; /* the collection replaces the key's old value */
};

#define OPEN_KEY_AUTO __attribute__((cleanup(open_key_close)))
void open_key_close(struct open_key *k);

/* Returns false if WRONGTYPE was replied or the run has failed; the handler must then return.
 * *ret_key is always safe to close, as is a zeroed open_key. */
bool call_open(struct call *c, const struct key *key, enum head_type type,
               struct open_key *ret_key);
/* Like call_open(), for a typed record that the handler has already read. */
bool call_open_seen(struct call *c, const struct key *key, enum head_type type,
                    const struct record *record, struct open_key *ret_key);
/* Gets a key's type (0 for a string), for commands that accept several types. Counts no hit or
 * miss. Returns 0, ST_NOTFOUND, or a failure such as ST_COLD, after which the handler must
 * return. */
int call_type(struct call *c, const struct key *key, enum head_type *ret_type);
/* Opens an empty collection that replaces the key's value and TTL, as the target of a STORE does.
 * The same key may be open for reading. `found` says whether the key exists. */
bool call_open_anew(struct call *c, const struct key *key, enum head_type type,
                    struct open_key *ret_key);

/* Stores the collection and sends the event, if it has changed and the run has not failed. A key
 * that has become empty is deleted, and the event `del` follows. A target of a STORE that stays
 * empty deletes what the key held, and `del` is its only event. Returns whether it wrote. */
bool call_save(struct call *c, struct open_key *k, enum event event);

/* Returns false if the run has failed, or has just reached its time or size limit. For long loops
 * that read few tree nodes, such as sampling a billion members. Cheap enough for every
 * iteration. */
bool call_going(struct call *c);
/* Checks that the handler may use `bytes` of working memory, for example to sort. Returns false if
 * the run has failed. */
bool call_may_hold(struct call *c, uint64_t bytes);
/* The longest reply of a command on collections. */
uint64_t call_reply_bytes_max(const struct call *c);

/* Builds a key that is not among the arguments (see command_asks_for_keys()). *ret_key borrows
 * `bytes`, which are at most KEY_BYTES_MAX. Returns false if the key is cold or its shard is not
 * held. The run has then failed, but may request more keys until c->trees->stopped. On an overlay
 * such a key reads as absent instead (overlay_rows.h). */
bool call_reach(struct call *c, struct slice bytes, struct key *ret_key);

/* Copies the collection at `from`, whose record is *source, to `to` with its TTL. If the caller
 * deletes `from` afterwards (`moves`) and both keys share a keyspace and partition, the tree only
 * changes its owner. Returns false if the run has failed. */
bool call_copy(struct call *c, const struct key *from, const struct record *source,
               const struct key *to, bool moves);

/* Decodes a typed record; works without CMD_NODES. Returns false after replying with an error. */
bool call_head(struct call *c, const struct key *key, const struct record *record,
               struct head *ret_head);

/* Raw access to the rows of a key's objects (types/nodes.h), for restores. call_node_get() returns
 * 0, ST_NOTFOUND, or ST_COLD, which fails the run. Call call_may_write() after the last get and
 * before the first put of a node or head. It returns false if the run has failed. */
int call_node_get(struct call *c, const struct key *owner, struct slice name,
                  struct slice *ret_value);
bool call_may_write(struct call *c, uint64_t bytes);
void call_node_put(struct call *c, const struct key *owner, struct slice name, struct slice value);

/* The earliest expiry of a hash's fields; 0 if it has none, and for other records. */
static inline uint64_t record_fields_due_ms(const struct record *record)
{
    return record_typed(record) ? head_due_ms(record->value) : 0;
}
/* Deletes the key's due row of old_ms, and puts that of new_ms; 0: none. Whoever writes a head
 * without call_save() calls this first, in the same log record. */
void call_move_due(struct call *c, const struct key *key, uint64_t old_ms, uint64_t new_ms);

/* --- for the places where handlers run (struct call_place) --- */

/* The handler of every command with CMD_NODES; runs c->command->wrapped. Normally that leaves a
 * reply. If c->status is ST_COLD, nothing was written or replied, and c->cold has the cold nodes.
 * ST_AGAIN comes only from call_reach(). Tree node sizes and these limits come from the settings:
 *
 *              standalone           in a cluster (the place has `spaces`)
 *   time       script-time-max      the same (call/limits.c)
 *   reply      64 MiB               64 MiB
 *   writes     256 MiB, free space  cluster-command-bytes-max
 *
 * The commands of one place share the time limit. The place limits their total replies and writes.
 * It must supply read_node() and `random`, and accept typed records and nodes in put(). On an
 * overlay, overlay_rows.typed is set once a head was put. A command that opens no collection needs
 * none of this, so replicas can apply RENAME and similar commands to strings. */
void call_collection_run(struct call *c);

/* The key of a row of the object of `owner`. It borrows `bytes`. */
struct key call_node_key(const struct node *node, const struct key *owner, struct slice bytes);
/* Implements read_node() on an engine. Returns 0, ST_NOTFOUND or ST_COLD. */
int call_node_look(struct engine *e, const struct key *key, unsigned *tier_reads,
                   struct record *ret_record);
