/* The table of gRPC methods, and the handlers that turn calls into ETCD commands. */
#include "grpc/lock.h"
#include "grpc/private.h"
#include "grpc/watch.h"

#define SHORT_BYTES_MAX    1024 /* limit for messages that hold only a few numbers */
#define LOGIN_BYTES_MAX    8192
#define WATCH_BYTES_MAX    (4 * ETCD_KEY_BYTES_MAX)
#define NAME_BYTES_MAX     (4 * ETCD_KEY_BYTES_MAX) /* for messages with a lock's name and key */
#define RENEWALS_MAX       64                       /* lease renewals in flight per stream */
#define ALWAYS_BYTES       (64u << 10) /* responses up to this size bypass client-output-memory */
#define RESPONSE_BYTES_MAX (512u << 20)
#define JSON_BYTES_MAX     (64u << 20) /* of protobuf; it is converted in one step */

enum { RANGE_STALE_OK = 7 }; /* field number in Range */

static struct grpc_call *call_of(struct pool_asker *asker)
{
    return container_of(asker, struct grpc_call, asker);
}

/* --- calls of the store --- */

static void ask(struct grpc_call *call, struct slice request, struct slice cursor)
{
    enum etcd_subcommand subcommand = etcd_subcommand(call->method->call, request);
    const struct slice argv[] = {slice_str("AT"),
                                 slice_str("LOCAL"),
                                 slice_str("ETCD"),
                                 slice_str(etcd_subcommand_name(subcommand)),
                                 slice_str(ETCD_STORE_KEY),
                                 slice_str(etcd_call_name(call->method->call)),
                                 request,
                                 cursor};
    int argc = (int)ARRAY_SIZE(argv) - (cursor.len == 0);
    if (call->pool != POOL_LOCAL_READS || !grpc_login_may(call, argv + 2, argc - 2))
        call->pool = subcommand == ETCD_READ ? POOL_READS : POOL_WRITES;
    int first = call->pool == POOL_LOCAL_READS ? 0 : 2;
    pool_ask(&call->client->pools[call->pool], &call->asker, call->user, argv + first,
             (unsigned)(argc - first));
}

static void take_request(struct grpc_call *call, struct slice message)
{
    ask(call, message, slice_str(""));
}

static bool range_is_serializable(struct slice range)
{
    return proto_find(range, RANGE_STALE_OK).value != 0;
}

/* Whether the Txn has operations, and all of them are serializable Ranges. */
static bool txn_is_serializable(struct slice txn)
{
    struct proto_field list, op;
    bool some = false;
    while (proto_next(&txn, &list)) {
        while (list.number != TXN_CONDITIONS && proto_next(&list.bytes, &op)) {
            if (op.number != ETCD__OP__KIND_RANGE || !range_is_serializable(op.bytes))
                return false;
            some = true;
        }
    }
    return some;
}

/* For calls that this node's replica may answer, with or without a quorum. */
static void take_maybe_local(struct grpc_call *call, struct slice message)
{
    enum etcd_call kind = call->method->call;
    if (kind == ETCD_CALL_STATUS ||
        (kind == ETCD_CALL_TXN ? txn_is_serializable(message) : range_is_serializable(message)))
        call->pool = POOL_LOCAL_READS;
    take_request(call, message);
}

static void reply_whole(struct grpc_call *call, const struct resp_reply *reply)
{
    int64_t revision = reply->items[REPLY_REVISION].integer;
    size_t begun = grpc_reply_begin(call, revision);
    call->port->store_seen = true;
    buffer_append_slice(&call->out, resp_reply_text(&reply->items[REPLY_BODY]));
    if (call->method->call == ETCD_CALL_STATUS)
        grpc_put_status(call->port, &call->out, revision);
    grpc_reply_end(call, begun);
}

/* Writes are never paused, because a large response would then delay lease renewals. Instead, a
 * client that does not read loses large write responses. */
static bool write_response_fits(struct grpc_call *call, size_t bytes)
{
    if (bytes > SHORT_BYTES_MAX && grpc_client_is_full(call->client) &&
        !grpc_port_has_room(call->port))
        grpc_call_finish(
            call, GRPC_RESOURCE_EXHAUSTED,
            "torc: the write took effect, but its response does not fit client-output-memory");
    return !call->finished;
}

static bool response_fits(struct grpc_call *call, size_t bytes)
{
    if (call->pool == POOL_WRITES)
        return write_response_fits(call, bytes);
    if (bytes <= ALWAYS_BYTES)
        return true;
    if (bytes > (call->route != NULL ? JSON_BYTES_MAX : RESPONSE_BYTES_MAX)) {
        grpc_call_exceeded(call, REFUSED_READS);
        grpc_call_finish(
            call, GRPC_RESOURCE_EXHAUSTED,
            call->route != NULL
                ? "torc: the response would exceed 64 MiB: read it in pages, with a limit"
                : "torc: the response would exceed 512 MiB: read it in pages, with a limit");
        return false;
    }
    if (!grpc_port_has_room(call->port))
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED,
                         "torc: the response does not fit client-output-memory now: try again, or "
                         "read it in pages, with a limit");
    return !call->finished;
}

static void unary_done(struct pool_asker *asker, struct resp_reply *reply)
{
    struct grpc_call *call = call_of(asker);
    if (reply->type == RESP_REPLY_ERROR && call->pool == POOL_LOCAL_READS) {
        call->pool = POOL_READS; /* this node has no replica, or one that is behind */
        buffer_free(&call->body);
        take_request(call, call->request);
        return;
    }
    if (reply->type == RESP_REPLY_ERROR) {
        if (!grpc_call_defer(call, reply))
            grpc_call_fail(call, reply);
        return;
    }
    const struct slice body = resp_reply_text(&reply->items[REPLY_BODY]),
                       cursor = resp_reply_text(&reply->items[REPLY_CURSOR]);
    if (!response_fits(call, call->body.len + body.len))
        return;
    if (cursor.len > 0 || call->body.len > 0)
        grpc_reply_add_page(call, body);
    if (cursor.len > 0) {
        ask(call, call->request, cursor);
        return;
    }
    if (call->body.len > 0)
        grpc_reply_pages(call, reply->items[REPLY_REVISION].integer);
    else
        reply_whole(call, reply);
    grpc_call_finish(call, GRPC_OK, "");
}

static void renewal_done(struct pool_asker *asker, struct resp_reply *reply)
{
    struct grpc_call *call = call_of(asker);
    if (reply->type == RESP_REPLY_ERROR) {
        grpc_call_fail(call, reply);
        return;
    }
    reply_whole(call, reply);
    grpc_call_pump(call);
}

/* --- calls that the node answers by itself --- */

static void take_nothing(struct grpc_call *call, struct slice message)
{
    grpc_reply_end(call, grpc_reply_begin(call, 0));
    grpc_call_finish(call, GRPC_OK, "");
}

/* The standard gRPC health check, used by Kubernetes probes. Reports only whether the node has
 * started, and has not lost its store. */
static void take_health(struct grpc_call *call, struct slice message)
{
    enum { STATUS = 1, SERVING = 1, NOT_SERVING = 2 };
    size_t begun = call->out.len;
    buffer_append(&call->out, "\0\0\0\0", GRPC_PREFIX_BYTES);
    bool serves = !node_loading(call->port->front->node) && !grpc_port_lost_store(call->port);
    proto_put_number(&call->out, STATUS, serves ? SERVING : NOT_SERVING);
    grpc_reply_end(call, begun);
    grpc_call_finish(call, GRPC_OK, "");
}

static void take_alarm(struct grpc_call *call, struct slice message)
{
    PROTO_ARENA_AUTO struct proto_arena arena = {0};
    const Etcd__Alarm *alarm = proto_unpack(&arena, &etcd__alarm__descriptor, message);
    if (alarm == NULL)
        grpc_call_refuse(call, ETCD_ERROR_MALFORMED);
    else if (alarm->action == ETCD__ALARM__ACTION__RAISE)
        grpc_call_finish(call, GRPC_UNIMPLEMENTED,
                         "torc: there are no alarms: `torc status` shows problems");
    else
        take_nothing(call, message);
}

static void take_members(struct grpc_call *call, struct slice message)
{
    size_t begun = grpc_reply_begin(call, 0);
    grpc_put_members(call->client, &call->out);
    grpc_reply_end(call, begun);
    grpc_call_finish(call, GRPC_OK, "");
}

/* --- the table --- */

#define PACKAGE  "/etcdserverpb."
#define LOCK     "/v3lockpb.Lock/"
#define ELECTION "/v3electionpb.Election/"
#define STORE(path, take, bytes_max, name)                                           \
    {                                                                                \
        PACKAGE path, take, unary_done, bytes_max, 0, ETCD_CALL_##name, false, false \
    }

static const struct grpc_method methods[] = {
    STORE("KV/Range", take_maybe_local, ETCD_REQUEST_BYTES_MAX, RANGE),
    STORE("KV/Put", take_request, ETCD_REQUEST_BYTES_MAX, PUT),
    STORE("KV/Txn", take_maybe_local, ETCD_REQUEST_BYTES_MAX, TXN),
    STORE("KV/DeleteRange", take_request, ETCD_REQUEST_BYTES_MAX, DELETE),
    STORE("KV/Compact", take_request, SHORT_BYTES_MAX, COMPACT),
    STORE("Lease/LeaseGrant", take_request, SHORT_BYTES_MAX, GRANT),
    STORE("Lease/LeaseRevoke", take_request, SHORT_BYTES_MAX, REVOKE),
    STORE("Lease/LeaseTimeToLive", take_request, SHORT_BYTES_MAX, TIMETOLIVE),
    STORE("Lease/LeaseLeases", take_request, SHORT_BYTES_MAX, LEASES),
    STORE("Maintenance/Status", take_maybe_local, SHORT_BYTES_MAX, STATUS),
    {PACKAGE "Lease/LeaseKeepAlive", take_request, renewal_done, SHORT_BYTES_MAX, RENEWALS_MAX,
     ETCD_CALL_KEEPALIVE, false, false},
    {PACKAGE "Watch/Watch", watch_take, watch_done, WATCH_BYTES_MAX, .streams = 1},
    {LOCK "Lock", lock_take_lock, .bytes_max = NAME_BYTES_MAX},
    {LOCK "Unlock", lock_take_unlock, lock_write_done, .bytes_max = NAME_BYTES_MAX},
    {ELECTION "Campaign", lock_take_campaign, .bytes_max = ETCD_REQUEST_BYTES_MAX},
    {ELECTION "Proclaim", lock_take_proclaim, lock_write_done, .bytes_max = ETCD_REQUEST_BYTES_MAX},
    {ELECTION "Resign", lock_take_resign, lock_write_done, .bytes_max = NAME_BYTES_MAX},
    {ELECTION "Leader", lock_take_leader, lock_leader_done, .bytes_max = NAME_BYTES_MAX},
    {ELECTION "Observe", lock_take_leader, lock_observe_done, .bytes_max = NAME_BYTES_MAX},
    {PACKAGE "Auth/Authenticate", grpc_login_take, grpc_login_done, .bytes_max = LOGIN_BYTES_MAX},
    {PACKAGE "Cluster/MemberList", take_members, .bytes_max = SHORT_BYTES_MAX,
     .admits_guests = true},
    {PACKAGE "Maintenance/Alarm", take_alarm, .bytes_max = SHORT_BYTES_MAX},
    {PACKAGE "Maintenance/Defragment", take_nothing, .bytes_max = SHORT_BYTES_MAX},
    {"/grpc.health.v1.Health/Check", take_health, .bytes_max = SHORT_BYTES_MAX, .is_public = true},
};

static const struct {
    const char *begin, *text;
} missing[] = {
    {PACKAGE "Auth/", "torc: users and their rights are Torc's: see ACL SETUSER"},
    {PACKAGE "Cluster/", "torc: members are Torc's nodes: see `torc help` on joining and leaving"},
    {PACKAGE "Maintenance/Snapshot", "torc: use `torc backup` in place of a snapshot"},
    {PACKAGE "Maintenance/Hash", "torc: Torc compares its replicas by itself: see `torc status`"},
    {PACKAGE "Maintenance/MoveLeader",
     "torc: Torc places its leaders; a node that stops hands over"},
    {PACKAGE "KV/RangeStream", "torc: use Range with a limit"},
};

const struct grpc_method *grpc_method_find(struct slice path)
{
    for (size_t i = 0; i < ARRAY_SIZE(methods); i++)
        if (slice_equal(path, slice_str(methods[i].path)))
            return &methods[i];
    return NULL;
}

const char *grpc_method_instead(struct slice path)
{
    for (size_t i = 0; i < ARRAY_SIZE(missing); i++)
        if (reply_begins(path, missing[i].begin))
            return missing[i].text;
    return "torc: unknown method: this port serves KV, Watch and Lease of etcd's v3 API";
}
