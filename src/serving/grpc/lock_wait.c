/* Lock and Campaign. A waiter takes these steps, each of which is one call of the store:
 *
 *   grant   only if the request names no lease
 *   put     joins the queue. If the key exists, it keeps its place
 *   check   reads the key before its own. Without one, the call succeeds. Otherwise the waiter
 *           checks again when either key changes, so a release wakes only the next waiter
 *   delete  only if the call ends without success. It outlasts the call and its connection
 *
 * A delete may be late, and the client may have called again with the same lease, at any node. The
 * delete must not release what that call has acquired. So each call writes the key, unlike in etcd,
 * and deletes only the version that it wrote. After a put with an unknown outcome, that version is
 * unknown, and the key is left to the client's next call or to its lease. */
#include <inttypes.h>
#include <stdlib.h>

#include "acl/user.h"
#include "base/mem.h"
#include "grpc/lock.h"
#include "grpc/watch.h"

#define DEFAULT_TTL_S 60 /* as in etcd */

struct lock_waiter {
    struct grpc_client *client;
    struct grpc_call *call; /* NULL: it has ended */
    struct list_node link;  /* in client->waiters */
    struct pool_asker asker;
    struct user *user;
    struct buffer key; /* only the name until the lease is known */
    size_t name_len;
    int64_t lease;
    int64_t created, written; /* revisions of the key's creation and of the put; 0 before the put */
    bool acquired;
};

static struct slice name_of(const struct lock_waiter *w)
{
    return slice_make(w->key.data, w->name_len);
}

static void waiter_free(struct lock_waiter *w)
{
    pool_cancel(&w->asker);
    list_remove(&w->link);
    grpc_client_count(w->client, -(int64_t)(sizeof(*w) + w->name_len));
    user_unref(w->user);
    buffer_free(&w->key);
    free(w);
}

/* --- leaving --- */

static void on_deleted(struct pool_asker *asker, struct resp_reply *reply)
{
    if (reply->type != RESP_REPLY_ERROR || !grpc_error_is_transient(reply))
        waiter_free(container_of(asker, struct lock_waiter, asker));
}

/* A key that an earlier call created stays if it is first, because that call may have succeeded.
 * The delete runs as the port's own user: the call may have ended because its user lost a right. */
static void ask_delete(struct lock_waiter *w)
{
    BUFFER_AUTO struct buffer txn = {0}, outer = {0}, bytes = {0};
    Etcd__Delete del = ETCD__DELETE__INIT;
    del.key = proto_binary(buffer_slice(&w->key));
    lock_txn_if(&txn,
                lock_key_is(buffer_slice(&w->key), ETCD__CONDITION__FIELD__MODIFIED, w->written));
    lock_txn_then(&txn, ETCD__OP__KIND_DEL, &del.base);
    if (w->created != w->written) {
        const Etcd__Range queue = lock_queue(name_of(w), &bytes);
        Etcd__Condition is_first =
            lock_key_is(proto_slice(queue.key), ETCD__CONDITION__FIELD__CREATED, w->created - 1);
        is_first.relation = ETCD__CONDITION__RELATION__GREATER;
        is_first.end = queue.end;
        lock_txn_if(&outer, is_first);
        size_t begun = proto_begin(&outer, TXN_OTHERWISE);
        proto_put_bytes(&outer, ETCD__OP__KIND_TXN, buffer_slice(&txn));
        proto_end(&outer, begun);
    }
    w->asker.done = on_deleted;
    lock_ask(w->client, &w->asker, NULL, ETCD_CALL_TXN, outer.len > 0 ? &outer : &txn);
}

void lock_waiter_leave(struct lock_waiter *w)
{
    if (w == NULL)
        return;
    w->call = NULL;
    if (w->written == 0 && pool_is_running(&w->asker))
        return; /* on_joining() calls this again */
    pool_cancel(&w->asker);
    if (w->written == 0 || w->acquired)
        waiter_free(w);
    else
        ask_delete(w);
}

void lock_waiters_tick(struct grpc_client *client)
{
    list_foreach (node, &client->waiters) {
        struct lock_waiter *w = list_entry(node, struct lock_waiter, link);
        if (w->call == NULL && w->asker.count == 0)
            ask_delete(w);
    }
}

void lock_waiters_free(struct grpc_client *client)
{
    list_foreach_safe (node, spare, &client->waiters)
        waiter_free(list_entry(node, struct lock_waiter, link));
}

/* --- waiting --- */

static void reply_acquired(struct lock_waiter *w, int64_t revision)
{
    enum { RESULT = 2 }; /* in LockReply and CampaignReply */
    struct grpc_call *call = w->call;
    bool campaigns = call->method->take == lock_take_campaign;
    Etcd__LeaderKey leader = ETCD__LEADER_KEY__INIT;
    leader.name = proto_binary(name_of(w));
    leader.key = proto_binary(buffer_slice(&w->key));
    leader.rev = w->created;
    leader.lease = w->lease;
    size_t begun = grpc_reply_begin(call, campaigns ? w->written : revision);
    if (campaigns)
        proto_put_message(&call->out, RESULT, &leader.base);
    else
        proto_put_bytes(&call->out, RESULT, buffer_slice(&w->key));
    grpc_reply_end(call, begun);
    w->acquired = true;
    grpc_call_finish(call, GRPC_OK, "");
}

static void on_checked(struct pool_asker *asker, struct resp_reply *reply)
{
    struct lock_waiter *w = container_of(asker, struct lock_waiter, asker);
    PROTO_ARENA_AUTO struct proto_arena arena = {0};
    if (lock_failed(w->call, reply))
        return;
    int64_t revision = reply->items[REPLY_REVISION].integer;
    const Etcd__TxnReply *txn = proto_unpack(&arena, &etcd__txn_reply__descriptor,
                                             resp_reply_text(&reply->items[REPLY_BODY]));
    if (txn == NULL || (txn->held && (txn->n_replies != 1 ||
                                      txn->replies[0]->kind_case != ETCD__OP_REPLY__KIND_RANGE))) {
        grpc_call_finish(w->call, GRPC_INTERNAL, "torc: the store's reply is malformed");
    } else if (!txn->held) {
        grpc_call_finish(w->call, GRPC_UNKNOWN, "mutex: session is expired");
    } else if (txn->replies[0]->range->n_pairs == 0) {
        reply_acquired(w, revision);
    } else {
        Etcd__WatchCreate keys[] = {ETCD__WATCH_CREATE__INIT, ETCD__WATCH_CREATE__INIT};
        keys[0].key = txn->replies[0]->range->pairs[0]->key;
        keys[1].key = proto_binary(buffer_slice(&w->key));
        watch_await(w->call, revision, keys, ARRAY_SIZE(keys));
    }
}

static void ask_check(struct lock_waiter *w)
{
    BUFFER_AUTO struct buffer txn = {0}, bytes = {0};
    Etcd__Range before = lock_queue(name_of(w), &bytes);
    before.order = ETCD__RANGE__ORDER__DESCENDING;
    before.created_max = w->created - 1;
    before.keys_only = true;
    lock_txn_if(&txn,
                lock_key_is(buffer_slice(&w->key), ETCD__CONDITION__FIELD__CREATED, w->created));
    lock_txn_then(&txn, ETCD__OP__KIND_RANGE, &before.base);
    w->asker.done = on_checked;
    lock_ask(w->client, &w->asker, w->user, ETCD_CALL_TXN, &txn);
}

/* --- joining the queue --- */

/* Takes the reply of the grant or of the put. */
static void on_joining(struct pool_asker *asker, struct resp_reply *reply)
{
    enum { LEASE_ID = 2, PUT_PREVIOUS = 2, PAIR_CREATED = 2 };
    struct lock_waiter *w = container_of(asker, struct lock_waiter, asker);
    if (reply->type != RESP_REPLY_ERROR) {
        const struct slice body = resp_reply_text(&reply->items[REPLY_BODY]);
        if (w->lease == 0) {
            w->lease = proto_find(body, LEASE_ID).value;
        } else {
            int64_t created = proto_find(proto_find(body, PUT_PREVIOUS).bytes, PAIR_CREATED).value;
            w->written = reply->items[REPLY_REVISION].integer;
            w->created = created != 0 ? created : w->written;
        }
    }
    if (w->call == NULL)
        lock_waiter_leave(w);
    else if (!lock_failed(w->call, reply))
        grpc_call_resume(w->call);
}

static void ask_grant(struct lock_waiter *w)
{
    BUFFER_AUTO struct buffer request = {0};
    Etcd__Grant grant = ETCD__GRANT__INIT;
    grant.ttl = DEFAULT_TTL_S;
    proto_pack(&request, &grant.base);
    lock_ask(w->client, &w->asker, w->user, ETCD_CALL_GRANT, &request);
}

static void ask_put(struct lock_waiter *w, ProtobufCBinaryData value)
{
    BUFFER_AUTO struct buffer request = {0};
    Etcd__Put put = ETCD__PUT__INIT;
    w->key.len = w->name_len;
    buffer_printf(&w->key, "/%s%" PRIx64, w->lease < 0 ? "-" : "", /* Go's %x is signed */
                  w->lease < 0 ? -(uint64_t)w->lease : (uint64_t)w->lease);
    put.key = proto_binary(buffer_slice(&w->key));
    put.value = value;
    put.lease = w->lease;
    put.want_previous = true;
    proto_pack(&request, &put.base);
    lock_ask(w->client, &w->asker, w->user, ETCD_CALL_PUT, &request);
}

/* Sends the next step, or repeats one that was deferred. */
static void advance(struct grpc_call *call, ProtobufCBinaryData name, int64_t lease,
                    ProtobufCBinaryData value)
{
    struct lock_waiter *w = call->waiter;
    if (w == NULL) {
        w = call->waiter = mem_alloc(sizeof(*w));
        *w = (struct lock_waiter){.client = call->client,
                                  .call = call,
                                  .user = user_ref(call->user),
                                  .name_len = name.len,
                                  .lease = lease};
        buffer_append_slice(&w->key, proto_slice(name));
        pool_asker_init(&w->asker, on_joining);
        list_push_back(&w->client->waiters, &w->link);
        grpc_client_count(w->client, (int64_t)(sizeof(*w) + w->name_len));
    }
    if (w->lease == 0)
        ask_grant(w);
    else if (w->written == 0)
        ask_put(w, value);
    else
        ask_check(w);
}

void lock_take_lock(struct grpc_call *call, struct slice message)
{
    PROTO_ARENA_AUTO struct proto_arena arena = {0};
    const Etcd__Lock *lock = lock_unpack(call, &arena, &etcd__lock__descriptor);
    if (lock != NULL)
        advance(call, lock->name, lock->lease, (ProtobufCBinaryData){0});
}

void lock_take_campaign(struct grpc_call *call, struct slice message)
{
    PROTO_ARENA_AUTO struct proto_arena arena = {0};
    const Etcd__Campaign *campaign = lock_unpack(call, &arena, &etcd__campaign__descriptor);
    if (campaign != NULL)
        advance(call, campaign->name, campaign->lease, campaign->value);
}
