/* Collections as handlers see them: the keys of a command with CMD_NODES (types/collection.h).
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
 * client gets an error. A loop that does not end by itself after a failure asks call_going().
 *
 * The rule of collection.h holds: all reads and changes come before the first call_save(), and a
 * key that is changed is opened only once. */
#pragma once

#include "call/call.h"
#include "types/collection.h"

#define OPEN_KEYS_MAX 65536 /* that one command has open at once */

struct open_key {
    struct collection collection; /* empty if the key is absent */
    const struct key *key;
    uint64_t expire_ms; /* that call_save() gives the key */
    bool found;
    bool anew; /* it replaces what the key holds */
};

#define OPEN_KEY_AUTO __attribute__((cleanup(open_key_close)))
void open_key_close(struct open_key *k);

/* false: the handler returns. WRONGTYPE is replied, or the run has failed. In all cases *ret_key
 * can be closed, and so can one that is all zero. */
bool call_open(struct call *c, const struct key *key, enum head_type type,
               struct open_key *ret_key);
/* The same for a typed record that the handler has read already. */
bool call_open_seen(struct call *c, const struct key *key, enum head_type type,
                    const struct record *record, struct open_key *ret_key);
/* For commands that take several types. *ret_type is 0 for a string; ST_NOTFOUND; ST_COLD or
 * another failure: the handler returns. It counts as no hit or miss. */
int call_type(struct call *c, const struct key *key, enum head_type *ret_type);
/* An empty collection that replaces whatever the key holds, TTL included: the target of a STORE.
 * The same key may be open for reading. `found` says whether it holds anything. */
bool call_open_anew(struct call *c, const struct key *key, enum head_type type,
                    struct open_key *ret_key);

/* Stores the collection and sends the event, if it has changed and the run has not failed. A key
 * that has become empty is deleted, and the event `del` follows. A target of a STORE that stays
 * empty deletes what the key held, and `del` is its only event. Returns whether it wrote. */
bool call_save(struct call *c, struct open_key *k, enum event event);

/* false: the run has failed, or has just reached its limit of time or of bytes. For loops
 * whose work is not in reading nodes, as in a sample of a billion members; cheap enough for each
 * round. */
bool call_going(struct call *c);
/* Whether the handler may keep so many bytes of its own, as for sorting. false: the run has failed.
 */
bool call_may_hold(struct call *c, uint64_t bytes);

/* Makes a key that no argument names, for a command of command_asks_for_keys(). *ret_key borrows
 * the bytes, which are at most KEY_BYTES_MAX. false: it can't be read yet, as it is cold or of a
 * shard that is not held. The run has failed then, but may go on to name more keys until
 * c->trees->stopped. On an overlay such a key reads as absent instead (overlay_rows.h). */
bool call_reach(struct call *c, struct slice bytes, struct key *ret_key);

/* Puts the collection that `from` holds under `to`, with its TTL; *source is its record. If the
 * caller deletes `from` afterwards (`moves`), and both are of one partition, the tree only changes
 * its owner. Otherwise it is copied. false: the run has failed. */
bool call_copy(struct call *c, const struct key *from, const struct record *source,
               const struct key *to, bool moves);

/* Decodes a typed record, also for a command without CMD_NODES. false: an error is replied. */
bool call_head(struct call *c, const struct key *key, const struct record *record,
               struct head *ret_head);

/* For a restore: the rows of a key's objects (types/nodes.h) as they are. A get is 0, ST_NOTFOUND,
 * or ST_COLD: the run has failed. call_may_write() follows the last get, and precedes the first
 * put of a node or head; false: the run has failed. */
int call_node_get(struct call *c, const struct key *owner, struct slice name,
                  struct slice *ret_value);
bool call_may_write(struct call *c, uint64_t bytes);
void call_node_put(struct call *c, const struct key *owner, struct slice name, struct slice value);

/* --- for the places where handlers run (struct call_place) --- */

/* The handler of every command with CMD_NODES: it runs c->command->wrapped. Afterwards either
 * c->status is ST_COLD, nothing was written or replied, and the cold nodes are in c->cold; or there
 * is a reply; ST_AGAIN comes only from call_reach(). It sets the limits and the sizes of nodes by
 * itself, from the settings:
 *
 *              standalone           in a cluster (the place has `spaces`)
 *   time       script-time-max      also a third of election-timeout
 *   reply      64 MiB               64 MiB
 *   writes     256 MiB, free space  cluster-command-bytes-max
 *
 * The commands of one place share the time; the place limits the sum of the others. A place
 * supplies read_node() and `random`, and takes typed records and nodes in put(). On an overlay,
 * overlay_rows.typed tells that a head was put. A command that opens no collection depends on none
 * of this, so RENAME and its kin can be applied to strings by replicas. */
void call_collection_run(struct call *c);

/* read_node() on an engine: 0, ST_NOTFOUND or ST_COLD. */
int call_node_look(struct engine *e, const struct key *key, unsigned *tier_reads,
                   struct record *ret_record);
