#include "grpc/gateway.h"

#include "command/access/permit.h"
#include "grpc/json.h"
#include "wire/http_request.h"

#define VALUES_MAX     50000 /* in a body; jansson takes up to 300 bytes for each */
#define TIMEOUT_US_MAX 1e15  /* a longer one never ends */

struct gateway_route {
    const char *path, *method;
    const ProtobufCMessageDescriptor *request, *response; /* NULL: `path` is a prefix, not served */
    bool streams;
};

#define ETCD                     "/etcdserverpb."
#define ELECTION                 "/v3electionpb.Election/"
#define TYPES(request, response) &etcd__##request##__descriptor, &etcd__##response##__descriptor
#define NO_FIELDS(response)      TYPES(watch_progress, response)

static const struct gateway_route routes[] = {
    {"kv/range", ETCD "KV/Range", TYPES(range, range_reply), false},
    {"kv/put", ETCD "KV/Put", TYPES(put, put_reply), false},
    {"kv/txn", ETCD "KV/Txn", TYPES(txn, txn_reply), false},
    {"kv/deleterange", ETCD "KV/DeleteRange", TYPES(delete, delete_reply), false},
    {"kv/compaction", ETCD "KV/Compact", TYPES(compact, bare_reply), false},
    {"watch", ETCD "Watch/Watch", TYPES(watch, watch_reply), true},
    {"lease/grant", ETCD "Lease/LeaseGrant", TYPES(grant, lease_reply), false},
    {"lease/revoke", ETCD "Lease/LeaseRevoke", TYPES(lease, bare_reply), false},
    {"lease/keepalive", ETCD "Lease/LeaseKeepAlive", TYPES(lease, lease_reply), true},
    {"lease/timetolive", ETCD "Lease/LeaseTimeToLive", TYPES(time_to_live, time_to_live_reply),
     false},
    {"lease/leases", ETCD "Lease/LeaseLeases", NO_FIELDS(leases_reply), false},
    {"lock/lock", "/v3lockpb.Lock/Lock", TYPES(lock, lock_reply), false},
    {"lock/unlock", "/v3lockpb.Lock/Unlock", TYPES(unlock, bare_reply), false},
    {"election/campaign", ELECTION "Campaign", TYPES(campaign, campaign_reply), false},
    {"election/proclaim", ELECTION "Proclaim", TYPES(proclaim, bare_reply), false},
    {"election/resign", ELECTION "Resign", TYPES(resign, bare_reply), false},
    {"election/leader", ELECTION "Leader", TYPES(leader, leader_reply), false},
    {"election/observe", ELECTION "Observe", TYPES(leader, leader_reply), true},
    {"auth/authenticate", ETCD "Auth/Authenticate", TYPES(login, login_reply), false},
    {"cluster/member/list", ETCD "Cluster/MemberList", NO_FIELDS(members_reply), false},
    {"maintenance/status", ETCD "Maintenance/Status", NO_FIELDS(status_reply), false},
    {"maintenance/alarm", ETCD "Maintenance/Alarm", TYPES(alarm, bare_reply), false},
    {"maintenance/defragment", ETCD "Maintenance/Defragment", NO_FIELDS(bare_reply), false},
    {"maintenance/snapshot", .method = ETCD "Maintenance/Snapshot"},
    {"maintenance/hash", .method = ETCD "Maintenance/Hash"},
    {"maintenance/transfer-leadership", .method = ETCD "Maintenance/MoveLeader"},
    {"auth/", .method = ETCD "Auth/"},
    {"cluster/", .method = ETCD "Cluster/"},
};

static const struct gateway_route other_route = {"", "", NO_FIELDS(bare_reply), false};

/* By gRPC status code. */
static const uint16_t http_statuses[] = {200, 408, 500, 400, 504, 404, 409, 403, 429,
                                         412, 409, 400, 501, 500, 503, 500, 401};

/* --- pages --- */

static void take_version(struct grpc_call *call, struct slice message)
{
    buffer_append_str(&call->out,
                      "{\"etcdserver\":\"" ETCD_VERSION "\",\"etcdcluster\":\"3.5.0\"}\n");
    grpc_call_finish(call, GRPC_OK, "");
}

/* As in etcd, a node is healthy if a linearizable read succeeds. Its disk must answer, too. */
static void take_health(struct grpc_call *call, struct slice message)
{
    const struct slice argv[] = {slice_str("ETCD"), slice_str("READ"), slice_str(ETCD_STORE_KEY),
                                 slice_str(etcd_call_name(ETCD_CALL_RANGE)),
                                 slice_str("\x0a\x01h\x48\x01") /* key "h", count_only */};
    if (node_disk_hung(call->port->front->node))
        grpc_call_finish(call, GRPC_UNAVAILABLE, "the disk of this node does not answer");
    else
        pool_ask(&call->client->pools[POOL_READS], &call->asker, NULL, argv, ARRAY_SIZE(argv));
}

static void take_alive(struct grpc_call *call, struct slice message)
{
    buffer_append_str(&call->out, "{\"health\":\"true\",\"reason\":\"\"}\n");
    grpc_call_finish(call, GRPC_OK, "");
}

static void health_done(struct pool_asker *asker, struct resp_reply *reply)
{
    struct grpc_call *call = container_of(asker, struct grpc_call, asker);
    if (reply->type == RESP_REPLY_ERROR)
        grpc_call_fail(call, reply);
    else
        take_alive(call, call->request);
}

static const struct grpc_method version = {.take = take_version, .is_public = true};
static const struct grpc_method alive = {.take = take_alive, .is_public = true};
static const struct grpc_method health = {
    .take = take_health, .done = health_done, .is_public = true};

/* --- requests --- */

static bool take_prefix(struct slice *text, const char *prefix)
{
    if (!reply_begins(*text, prefix))
        return false;
    *text = slice_make(text->data + strlen(prefix), text->len - strlen(prefix));
    return true;
}

static const struct gateway_route *route_of(struct slice path)
{
    if (!take_prefix(&path, "/v3/") && !take_prefix(&path, "/v3beta/"))
        return &other_route;
    if (reply_begins(path, "kv/lease/")) /* etcd's older paths */
        take_prefix(&path, "kv/");
    for (const struct gateway_route *r = routes; r < routes + ARRAY_SIZE(routes); r++)
        if (r->request != NULL ? slice_equal(path, slice_str(r->path))
                               : reply_begins(path, r->path))
            return r;
    return &other_route;
}

/* Browsers send Origin with each POST. After DNS rebinding it equals Host, which is then not local.
 */
static bool is_foreign(const struct grpc_client *client, const struct grpc_headers *headers)
{
    struct slice origin = headers->origin;
    return origin.len > 0 &&
           !(take_prefix(&origin, client->tls ? "https://" : "http://") &&
             slice_equal(origin, headers->host) && http_request_host_is_local(origin));
}

static void on_deadline(struct env_timer *timer)
{
    grpc_call_finish(container_of(timer, struct grpc_call, deadline), GRPC_DEADLINE_EXCEEDED,
                     "context deadline exceeded");
}

/* Returns false if the value of Grpc-Timeout is malformed. 0 sets no deadline. */
static bool set_deadline(struct grpc_call *call, struct slice timeout)
{
    static const char units[] = "HMSmun";
    static const double unit_us[] = {3600e6, 60e6, 1e6, 1e3, 1, 1e-3};
    const char *unit = memchr(units, timeout.data[timeout.len - 1], ARRAY_SIZE(unit_us));
    double us = 0;
    if (unit == NULL || timeout.len < 2)
        return false;
    for (size_t i = 0; i + 1 < timeout.len; i++) {
        if (!isdigit(timeout.data[i]))
            return false;
        us = 10 * us + (timeout.data[i] - '0') * unit_us[unit - units];
    }
    struct front *f = call->port->front;
    call->deadline.fire = on_deadline;
    if (us > 0 && us < TIMEOUT_US_MAX)
        f->shard->env->ops->timer(f->shard->env, &call->deadline, front_now_us(f) + (uint64_t)us);
    return true;
}

void gateway_route(struct grpc_call *call, const struct grpc_headers *headers)
{
    static const char local[] = "serializable=true";
    struct slice path = slice_make(headers->path.data, 0);
    while (path.len < headers->path.len && path.data[path.len] != '?')
        path.len++;
    call->route = route_of(path);
    if (slice_equal(path, slice_str("/version")))
        call->method = &version;
    else if (slice_equal(path, slice_str("/livez")))
        call->method = &alive;
    else if (slice_equal(path, slice_str("/health")) || slice_equal(path, slice_str("/readyz")))
        call->method =
            memmem(path.data, headers->path.len, local, strlen(local)) ? &alive : &health;
    else
        call->method = grpc_method_find(slice_str(call->route->method));
    bool is_api = call->route != &other_route;
    if (slice_equal(headers->verb, slice_str("HEAD"))) {
        call->http_status = 405;
        grpc_call_finish(call, GRPC_OK, ""); /* an error would have a body */
    } else if (is_foreign(call->client, headers)) {
        call->http_status = 403;
        grpc_call_finish(call, GRPC_PERMISSION_DENIED,
                         "torc: web pages may not use this port: the request has a foreign Origin");
    } else if (call->method == NULL && !is_api) {
        grpc_call_finish(call, GRPC_NOT_FOUND,
                         "torc: this port has /version, /health, and etcd's API under /v3/; "
                         "metrics are on http-port");
    } else if (call->method == NULL) {
        grpc_call_finish(call, GRPC_UNIMPLEMENTED,
                         grpc_method_instead(slice_str(call->route->method)));
    } else if (!slice_equal(headers->verb, slice_str(is_api ? "POST" : "GET"))) {
        call->http_status = 405;
        grpc_call_finish(call, GRPC_UNIMPLEMENTED, is_api ? "torc: use POST" : "torc: use GET");
    } else if (is_api && call->client->peer_local && permit_is_open(call->port->front) &&
               headers->host.len > 0 && !http_request_host_is_local(headers->host)) {
        grpc_call_finish(call, GRPC_PERMISSION_DENIED,
                         "torc: no password is set, so the host in the URL must be localhost or a "
                         "loopback address");
    } else if (is_api && headers->timeout.len > 0 && !set_deadline(call, headers->timeout)) {
        grpc_call_finish(call, GRPC_INVALID_ARGUMENT,
                         "torc: Grpc-Timeout must be a whole number and one of the units H, M, S, "
                         "m, u and n, such as 5S");
    }
}

void gateway_convert_request(struct grpc_call *call, struct slice body)
{
    BUFFER_AUTO struct buffer messages = {0}, message = {0};
    char error[GRPC_JSON_ERROR_BYTES];
    bool several = call->method->streams > 0;
    size_t values = 0;
    for (size_t i = 0; i < body.len; i++)
        values += body.data[i] == ',' || body.data[i] == '{' || body.data[i] == '[';
    if (values > VALUES_MAX) {
        grpc_call_exceeded(call, REFUSED_ARGUMENTS);
        grpc_call_refuse(call, ETCD_ERROR_TOO_LARGE);
        return;
    }
    do {
        buffer_clear(&message);
        if (!grpc_json_take(&body, call->route->request, &message, error)) {
            grpc_call_finish(call, several ? GRPC_UNKNOWN : GRPC_INVALID_ARGUMENT,
                             error); /* as etcd */
            return;
        }
        grpc_message_put(&messages, buffer_slice(&message));
    } while (several && body.len > 0);
    buffer_free(&call->in);
    call->in = messages;
    messages = (struct buffer){0};
}

/* --- responses --- */

void gateway_convert_response(struct grpc_call *call, size_t begun)
{
    BUFFER_AUTO struct buffer message = {0};
    size_t first = begun + GRPC_PREFIX_BYTES;
    buffer_append(&message, call->out.data + first, call->out.len - first);
    call->out.len = begun;
    call->http_status = 200;
    buffer_append_str(&call->out, call->route->streams ? "{\"result\":" : "");
    grpc_json_put(&call->out, call->route->response, buffer_slice(&message));
    buffer_append_str(&call->out, call->route->streams ? "}\n" : "\n");
}

void gateway_put_status(struct grpc_call *call)
{
    struct buffer *out = &call->out;
    unsigned status = call->code < ARRAY_SIZE(http_statuses) ? http_statuses[call->code] : 500;
    const struct slice text = slice_str(call->text != NULL ? call->text : "");
    bool unhealthy = call->code != GRPC_OK && (call->method == &health || call->method == &alive);
    if (call->http_status == 0)
        call->http_status = unhealthy ? 503 : status;
    if (call->code == GRPC_OK)
        return;
    if (unhealthy) {
        buffer_append_str(out, "{\"health\":\"false\",\"reason\":");
    } else if (call->route->streams) {
        buffer_printf(
            out,
            "{\"error\":{\"grpc_code\":%d,\"http_code\":%u,\"http_status\":\"%s\",\"message\":",
            call->code, status, http_status_text(status));
    } else {
        buffer_append_str(out, "{\"error\":");
        grpc_json_put_text(out, text);
        buffer_printf(out, ",\"code\":%d,\"message\":", call->code);
    }
    grpc_json_put_text(out, text);
    buffer_append_str(out, call->route->streams ? "}}\n" : "}\n");
}

unsigned grpc_call_http_status(const struct grpc_call *call)
{
    return call->http_status;
}

bool grpc_call_is_streamed(const struct grpc_call *call)
{
    return call->route->streams && (call->out.len > 0 || !call->finished);
}
