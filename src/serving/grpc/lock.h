/* The Lock and Election services. They use the keys of the recipes in etcd's Go client, so both
 * kinds of clients share a lock or an election:
 *
 *   NAME/LEASE   one key for each contender, attached to its lease; LEASE is hexadecimal
 *
 * The key that was created first holds the lock, or leads. So the queue is in the store, and
 * outlasts failovers. lock_wait.c has the two calls that wait in it, and lock.c all others. */
#pragma once

#include "grpc/private.h"

/* The take() and done() callbacks of struct grpc_method. */
void lock_take_lock(struct grpc_call *call, struct slice message);
void lock_take_campaign(struct grpc_call *call, struct slice message);
void lock_take_unlock(struct grpc_call *call, struct slice message);
void lock_take_proclaim(struct grpc_call *call, struct slice message);
void lock_take_resign(struct grpc_call *call, struct slice message);
void lock_take_leader(struct grpc_call *call, struct slice message); /* also for Observe */
void lock_write_done(struct pool_asker *asker, struct resp_reply *reply);
void lock_leader_done(struct pool_asker *asker, struct resp_reply *reply);
void lock_observe_done(struct pool_asker *asker, struct resp_reply *reply);

/* Call when the waiter's call ends. The waiter stays in client->waiters until its key is deleted.
 * NULL is allowed. */
void lock_waiter_leave(struct lock_waiter *w);
void lock_waiters_tick(struct grpc_client *client); /* repeats deletes that have failed */
void lock_waiters_free(struct grpc_client *client); /* leaves their keys to their leases */

/* --- for lock_wait.c --- */

/* Decodes the call's request. Returns NULL after refusing the call. */
const void *lock_unpack(struct grpc_call *call, struct proto_arena *arena,
                        const ProtobufCMessageDescriptor *type);
/* Returns the Range of the first key in the queue of `name`. It points into the empty `bytes`. */
Etcd__Range lock_queue(struct slice name, struct buffer *bytes);
/* Returns the condition that the key's CREATED or MODIFIED revision equals `revision`. */
Etcd__Condition lock_key_is(struct slice key, Etcd__Condition__Field field, int64_t revision);
/* Each appends a field of a Txn. */
void lock_txn_if(struct buffer *txn, Etcd__Condition condition);
void lock_txn_then(struct buffer *txn, Etcd__Op__KindCase kind, const ProtobufCMessage *op);
/* Sends a call of the store through the client's sessions. */
void lock_ask(struct grpc_client *client, struct pool_asker *asker, const struct user *user,
              enum etcd_call kind, const struct buffer *request);
/* Returns true if the reply is an error. The call is then deferred or finished. */
bool lock_failed(struct grpc_call *call, const struct resp_reply *reply);
