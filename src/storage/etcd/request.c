#include "etcd/request.h"

#include "etcd/history.h"
#include "etcd/leases.h"
#include "etcd/txn.h"

static const ProtobufCMessageDescriptor *const request_types[ETCD_CALL_COUNT] = {
    [ETCD_CALL_RANGE] = &etcd__range__descriptor,
    [ETCD_CALL_PUT] = &etcd__put__descriptor,
    [ETCD_CALL_DELETE] = &etcd__delete__descriptor,
    [ETCD_CALL_TXN] = &etcd__txn__descriptor,
    [ETCD_CALL_COMPACT] = &etcd__compact__descriptor,
    [ETCD_CALL_GRANT] = &etcd__grant__descriptor,
    [ETCD_CALL_REVOKE] = &etcd__lease__descriptor,
    [ETCD_CALL_KEEPALIVE] = &etcd__lease__descriptor,
    [ETCD_CALL_TIMETOLIVE] = &etcd__time_to_live__descriptor,
    [ETCD_CALL_LEASES] = &etcd__watch_progress__descriptor, /* a message without fields */
    [ETCD_CALL_STATUS] = &etcd__watch_progress__descriptor,
};

static enum etcd_error revoke(struct etcd *e, const Etcd__Lease *lease, struct slice cursor,
                              struct etcd_reply *reply)
{
    bool more = false;
    enum etcd_error error = etcd_lease_revoke(e, lease->id, cursor.len > 0, &more);
    if (more)
        buffer_append_str(&reply->cursor, "more");
    return error;
}

static enum etcd_error run_unpaged(struct etcd *e, enum etcd_call call, struct proto_arena *arena,
                                   const void *message, struct buffer *out)
{
    switch (call) {
    case ETCD_CALL_PUT:
        return etcd_put(e, message, out);
    case ETCD_CALL_DELETE:
        return etcd_delete(e, message, out);
    case ETCD_CALL_TXN:
        return etcd_txn(e, arena, message, out);
    case ETCD_CALL_COMPACT:
        return etcd_history_compact(e, ((const Etcd__Compact *)message)->revision);
    case ETCD_CALL_GRANT:
        return etcd_lease_grant(e, message, out);
    case ETCD_CALL_KEEPALIVE:
        etcd_lease_keep_alive(e, ((const Etcd__Lease *)message)->id, out);
        return ETCD_OK;
    case ETCD_CALL_TIMETOLIVE:
        return etcd_lease_time_to_live(e, message, out);
    case ETCD_CALL_LEASES:
        return etcd_lease_list(e, out);
    default: /* STATUS. Nothing is left to defragment, so both sizes are the same. */
        proto_put_number(out, 3, (int64_t)head_node_bytes(&e->nodes->head));
        proto_put_number(out, 9, (int64_t)head_node_bytes(&e->nodes->head));
        return ETCD_OK;
    }
}

enum etcd_error etcd_request_run(struct etcd *e, enum etcd_call call, struct slice request,
                                 struct slice cursor, struct etcd_reply *reply)
{
    PROTO_ARENA_AUTO struct proto_arena arena = {0};
    enum etcd_error error;
    if (request.len > ETCD_REQUEST_BYTES_MAX)
        return ETCD_ERROR_TOO_LARGE;
    const void *message = proto_unpack(&arena, request_types[call], request);
    if (message == NULL)
        return arena.full ? ETCD_ERROR_TOO_LARGE : ETCD_ERROR_MALFORMED;
    if (call == ETCD_CALL_RANGE) {
        error = etcd_range_check(message);
        return error != ETCD_OK ? error : etcd_range_page(e, message, cursor, reply);
    }
    if (call == ETCD_CALL_REVOKE)
        error = revoke(e, message, cursor, reply);
    else
        error = cursor.len > 0 ? ETCD_ERROR_BAD_CURSOR
                               : run_unpaged(e, call, &arena, message, &reply->body);
    etcd_commit(e);
    reply->revision = e->head.revision;
    return error;
}

bool etcd_request_upkeep(struct etcd *e, int64_t keep_ms)
{
    bool more = etcd_lease_upkeep(e);
    more |= etcd_history_upkeep(e, keep_ms);
    etcd_commit(e);
    return more;
}
