#include "grpc/lock.h"

#include "grpc/watch.h"

/* --- requests to the store --- */

const void *lock_unpack(struct grpc_call *call, struct proto_arena *arena,
                        const ProtobufCMessageDescriptor *type)
{
    const void *request = proto_unpack(arena, type, call->request);
    if (request == NULL)
        grpc_call_refuse(call, ETCD_ERROR_MALFORMED);
    return request;
}

Etcd__Range lock_queue(struct slice name, struct buffer *bytes)
{
    Etcd__Range range = ETCD__RANGE__INIT;
    buffer_append_slice(bytes, name);
    buffer_append_u8(bytes, '/');
    buffer_append_slice(bytes, name);
    buffer_append_u8(bytes, '/' + 1);
    range.key = proto_binary(slice_make(bytes->data, name.len + 1));
    range.end = proto_binary(slice_make(bytes->data + name.len + 1, name.len + 1));
    range.by = ETCD__RANGE__BY__CREATED;
    range.order = ETCD__RANGE__ORDER__ASCENDING;
    range.limit = 1;
    return range;
}

Etcd__Condition lock_key_is(struct slice key, Etcd__Condition__Field field, int64_t revision)
{
    Etcd__Condition c = ETCD__CONDITION__INIT;
    c.key = proto_binary(key);
    c.field = field;
    c.operand_case = field == ETCD__CONDITION__FIELD__CREATED ? ETCD__CONDITION__OPERAND_CREATED
                                                              : ETCD__CONDITION__OPERAND_MODIFIED;
    c.created = revision; /* the operands share a union */
    return c;
}

void lock_txn_if(struct buffer *txn, Etcd__Condition condition)
{
    proto_put_message(txn, TXN_CONDITIONS, &condition.base);
}

void lock_txn_then(struct buffer *txn, Etcd__Op__KindCase kind, const ProtobufCMessage *op)
{
    size_t begun = proto_begin(txn, TXN_THEN);
    proto_put_message(txn, kind, op);
    proto_end(txn, begun);
}

void lock_ask(struct grpc_client *client, struct pool_asker *asker, const struct user *user,
              enum etcd_call kind, const struct buffer *request)
{
    enum etcd_subcommand subcommand = etcd_subcommand(kind, buffer_slice(request));
    const struct slice argv[] = {slice_str("ETCD"), slice_str(etcd_subcommand_name(subcommand)),
                                 slice_str(ETCD_STORE_KEY), slice_str(etcd_call_name(kind)),
                                 buffer_slice(request)};
    pool_ask(&client->pools[subcommand == ETCD_READ ? POOL_READS : POOL_WRITES], asker, user, argv,
             ARRAY_SIZE(argv));
}

/* In these services, etcd reports the store's errors with the code Unknown. */
bool lock_failed(struct grpc_call *call, const struct resp_reply *reply)
{
    if (reply->type != RESP_REPLY_ERROR)
        return false;
    const char *text = strstr((const char *)reply->data, "etcdserver: ");
    if (text != NULL)
        grpc_call_finish(call, GRPC_UNKNOWN, text);
    else if (!grpc_call_defer(call, reply))
        grpc_call_fail(call, reply);
    return true;
}

/* --- Unlock, Proclaim and Resign --- */

void lock_take_unlock(struct grpc_call *call, struct slice message)
{
    PROTO_ARENA_AUTO struct proto_arena arena = {0};
    BUFFER_AUTO struct buffer request = {0};
    Etcd__Delete del = ETCD__DELETE__INIT;
    const Etcd__Unlock *unlock = lock_unpack(call, &arena, &etcd__unlock__descriptor);
    if (unlock == NULL)
        return;
    del.key = unlock->key;
    proto_pack(&request, &del.base);
    lock_ask(call->client, &call->asker, call->user, ETCD_CALL_DELETE, &request);
}

/* Puts `value` into the leader's key if that still exists. Without a value, deletes the key. */
static void change_leader(struct grpc_call *call, const Etcd__LeaderKey *leader,
                          const ProtobufCBinaryData *value)
{
    BUFFER_AUTO struct buffer txn = {0};
    Etcd__Put put = ETCD__PUT__INIT;
    Etcd__Delete del = ETCD__DELETE__INIT;
    if (leader == NULL) {
        grpc_call_finish(call, GRPC_UNKNOWN, "\"leader\" field must be provided");
        return;
    }
    lock_txn_if(
        &txn, lock_key_is(proto_slice(leader->key), ETCD__CONDITION__FIELD__CREATED, leader->rev));
    put.key = del.key = leader->key;
    if (value != NULL) {
        put.value = *value;
        put.lease = leader->lease;
        put.keep_lease = leader->lease == 0;
        lock_txn_then(&txn, ETCD__OP__KIND_PUT, &put.base);
    } else {
        lock_txn_then(&txn, ETCD__OP__KIND_DEL, &del.base);
    }
    lock_ask(call->client, &call->asker, call->user, ETCD_CALL_TXN, &txn);
}

void lock_take_proclaim(struct grpc_call *call, struct slice message)
{
    PROTO_ARENA_AUTO struct proto_arena arena = {0};
    const Etcd__Proclaim *proclaim = lock_unpack(call, &arena, &etcd__proclaim__descriptor);
    if (proclaim != NULL)
        change_leader(call, proclaim->leader, &proclaim->value);
}

void lock_take_resign(struct grpc_call *call, struct slice message)
{
    PROTO_ARENA_AUTO struct proto_arena arena = {0};
    const Etcd__Resign *resign = lock_unpack(call, &arena, &etcd__resign__descriptor);
    if (resign != NULL)
        change_leader(call, resign->leader, NULL);
}

void lock_write_done(struct pool_asker *asker, struct resp_reply *reply)
{
    struct grpc_call *call = container_of(asker, struct grpc_call, asker);
    if (lock_failed(call, reply))
        return;
    /* The reply of a Txn whose condition has failed has no fields. */
    if (call->method->take == lock_take_proclaim && reply->items[REPLY_BODY].len == 0) {
        grpc_call_finish(call, GRPC_UNKNOWN, "election: not leader");
        return;
    }
    grpc_reply_end(call, grpc_reply_begin(call, reply->items[REPLY_REVISION].integer));
    grpc_call_finish(call, GRPC_OK, "");
}

/* --- Leader and Observe --- */

/* An observer reads the leader as of each event that wakes it, so it sees every value. */
void lock_take_leader(struct grpc_call *call, struct slice message)
{
    PROTO_ARENA_AUTO struct proto_arena arena = {0};
    BUFFER_AUTO struct buffer bytes = {0}, request = {0};
    const Etcd__Leader *leader = lock_unpack(call, &arena, &etcd__leader__descriptor);
    if (leader == NULL)
        return;
    Etcd__Range first = lock_queue(proto_slice(leader->name), &bytes);
    first.revision = call->woken_at;
    proto_pack(&request, &first.base);
    lock_ask(call->client, &call->asker, call->user, ETCD_CALL_RANGE, &request);
}

/* Sends the leader in a RangeReply, and returns its key. Without a leader, the key is empty. */
static struct slice reply_leader(struct grpc_call *call, const struct resp_reply *reply,
                                 int64_t revision)
{
    enum { PAIR_KEY = 1, PAIR = 2 }; /* PAIR is in both RangeReply and LeaderReply */
    const struct slice pair = proto_find(resp_reply_text(&reply->items[REPLY_BODY]), PAIR).bytes;
    if (pair.len > 0) {
        size_t begun = grpc_reply_begin(call, revision);
        proto_put_bytes(&call->out, PAIR, pair);
        grpc_reply_end(call, begun);
    }
    return proto_find(pair, PAIR_KEY).bytes;
}

void lock_leader_done(struct pool_asker *asker, struct resp_reply *reply)
{
    struct grpc_call *call = container_of(asker, struct grpc_call, asker);
    if (lock_failed(call, reply))
        return;
    if (reply_leader(call, reply, reply->items[REPLY_REVISION].integer).len > 0)
        grpc_call_finish(call, GRPC_OK, "");
    else
        grpc_call_finish(call, GRPC_UNKNOWN, "election: no leader");
}

void lock_observe_done(struct pool_asker *asker, struct resp_reply *reply)
{
    enum { NAME = 1 };
    struct grpc_call *call = container_of(asker, struct grpc_call, asker);
    BUFFER_AUTO struct buffer bytes = {0};
    if (reply->type == RESP_REPLY_ERROR &&
        strstr((const char *)reply->data, etcd_error_text(ETCD_ERROR_COMPACTED)) != NULL) {
        call->woken_at = 0;
        lock_take_leader(call, call->request);
        return;
    }
    if (lock_failed(call, reply))
        return;
    int64_t revision = call->woken_at != 0 ? call->woken_at : reply->items[REPLY_REVISION].integer;
    const struct slice key = reply_leader(call, reply, revision);
    const Etcd__Range queue = lock_queue(proto_find(call->request, NAME).bytes, &bytes);
    Etcd__WatchCreate change = ETCD__WATCH_CREATE__INIT;
    change.key = key.len > 0 ? proto_binary(key) : queue.key;
    if (key.len == 0)
        change.end = queue.end;
    watch_await(call, revision, &change, 1);
}
