#include "sim/cluster/queue/etcd_clients.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "grpc/grpc.h"
#include "ring/slot.h"
#include "sim/check/etcd_history.h"

#define CALLERS       4
#define WATCHERS      4 /* the first one watches all keys and supplies the history's log */
#define SECOND_US     UINT64_C(1000000)
#define PATIENCE_US   (15 * SECOND_US)
#define LAST_LEASE    (ETCD_HISTORY_LEASES - 1)
#define LAST_TTL_S    3
#define LEASE_LATE_US (2 * SECOND_US)
/* A lease's minimum duration. Clocks drift by 5 %, and each clock jump after the first may shorten
 * a lease by up to 500 ms. */
#define LEASE_SURE_US(ttl_s) ((ttl_s)*SECOND_US * 95 / 100 - SECOND_US / 2)

enum { CODE_EXHAUSTED = 8, CODE_UNAVAILABLE = 14 };

struct client {
    struct etcd_clients *all;
    struct world_event event;
    unsigned id;
    struct cluster_host *host; /* NULL: not connected */
    struct grpc_client *connection;
    struct grpc_call *stream; /* NULL: no call is in flight */
    struct buffer in;
    uint64_t called_us;

    enum etcd_call call;              /* callers only: the current call */
    struct etcd_history_call *record; /* NULL unless the call is on keys */
    int64_t number;                   /* lease id, or the revision of a Compact */
    bool knew_lease;                  /* the lease was known as granted before the call */

    struct etcd_history_watch *watch; /* watchers only */
    Etcd__WatchCreate create;
    Etcd__WatchCreate__Skip skip;
    uint64_t deaf_until_us;
};

struct etcd_clients {
    struct queue_scene *scene;
    struct queue_client founder;
    bool founded, judged;
    struct etcd_history history;
    struct etcd_model_dice dice;
    int64_t ttls[ETCD_HISTORY_LEASES];
    uint64_t next_grant_us;
    uint64_t last_granted_us; /* when LAST_LEASE was granted, or a new leader took it over */
    const struct cluster_host *leader; /* of the store; only compared */
    int64_t last_put;                  /* revision of the put with LAST_LEASE */
    bool drained;                      /* all leases before LAST_LEASE have ended */
    struct client clients[CALLERS + WATCHERS];
};

static struct world *world_of(const struct etcd_clients *all)
{
    return all->scene->sim->world;
}

static void report(struct etcd_clients *all)
{
    if (all->history.checker != NULL)
        world_fail(world_of(all), all->history.checker, "%s", all->history.failure);
}

/* --- connections --- */

static void on_ready(void *stream)
{
    process_ready(((struct client *)stream)->host->p);
}

static void on_close(void *host)
{
    CHECK(false); /* the port has no limit on memory here */
}

static void hang_up(struct client *a)
{
    if (a->stream != NULL)
        grpc_call_free(a->stream);
    a->stream = NULL;
    buffer_clear(&a->in);
    world_after(world_of(a->all), &a->event, 1 + queue_draw(a->all->scene, 100000));
}

static void disconnect(struct client *a)
{
    hang_up(a);
    if (a->host != NULL)
        grpc_client_free(a->connection);
    a->host = NULL;
}

/* Usually keeps the connection, or else picks a random node. Returns false if that node is down. */
static bool connect_any(struct client *a)
{
    static const struct grpc_host_ops ops = {.ready = on_ready, .close = on_close};
    struct queue_scene *scene = a->all->scene;
    if (a->host != NULL && queue_draw(scene, 8) > 0)
        return true;
    disconnect(a);
    struct cluster_host *h =
        cluster_sim_life(scene->sim, 1 + queue_draw(scene, scene->standalone ? 1 : 3));
    if (h == NULL || (!scene->standalone && !cluster_view_clustered(h->shard->view)))
        return false;
    const struct grpc_client_options options = {.ops = &ops,
                                                .host = a,
                                                .peer = "10.0.0.9:5000",
                                                .local = "10.0.0.1:2379",
                                                .peer_local = true};
    a->host = h;
    a->connection = grpc_client_create(h->port, &options);
    return true;
}

static void send_bytes(struct client *a, struct slice message)
{
    BUFFER_AUTO struct buffer framed = {0};
    grpc_message_put(&framed, message);
    grpc_call_receive(a->stream, buffer_slice(&framed));
    process_ready(a->host->p);
}

static void open_stream(struct client *a, const char *path)
{
    const struct grpc_headers headers = {.path = slice_str(path), .needs_leader = true};
    world_note(world_of(a->all), process_id(a->host->p), "client %u: %s", a->id, path);
    a->stream = grpc_call_create(a->connection, &headers, a);
    a->called_us = queue_now_us(a->all->scene);
}

/* --- callers --- */

static void begin_call(struct client *a, enum etcd_call call, struct slice request)
{
    static const char *const paths[] = {
        [ETCD_CALL_RANGE] = "/etcdserverpb.KV/Range",
        [ETCD_CALL_PUT] = "/etcdserverpb.KV/Put",
        [ETCD_CALL_DELETE] = "/etcdserverpb.KV/DeleteRange",
        [ETCD_CALL_TXN] = "/etcdserverpb.KV/Txn",
        [ETCD_CALL_COMPACT] = "/etcdserverpb.KV/Compact",
        [ETCD_CALL_GRANT] = "/etcdserverpb.Lease/LeaseGrant",
        [ETCD_CALL_REVOKE] = "/etcdserverpb.Lease/LeaseRevoke",
        [ETCD_CALL_KEEPALIVE] = "/etcdserverpb.Lease/LeaseKeepAlive",
        [ETCD_CALL_LEASES] = "/etcdserverpb.Lease/LeaseLeases",
    };
    a->call = call;
    a->record = call <= ETCD_CALL_TXN ? etcd_history_call(&a->all->history, call, request) : NULL;
    open_stream(a, paths[call]);
    send_bytes(a, request);
    grpc_call_end(a->stream);
    world_after(world_of(a->all), &a->event, PATIENCE_US);
}

/* `number` is the lease, or the revision of a Compact. */
static void call_with(struct client *a, enum etcd_call call, int64_t number)
{
    BUFFER_AUTO struct buffer request = {0};
    if (call == ETCD_CALL_GRANT)
        proto_put_number(&request, 1, a->all->ttls[number]);
    proto_put_number(&request, call == ETCD_CALL_GRANT ? 2 : 1, number);
    a->number = number;
    a->knew_lease = call != ETCD_CALL_COMPACT && a->all->history.leases[number].granted;
    begin_call(a, call, buffer_slice(&request));
}

static void call_any(struct client *a)
{
    BUFFER_AUTO struct buffer request = {0};
    struct etcd_clients *all = a->all;
    struct etcd_history *h = &all->history;
    struct etcd_model_dice *dice = &all->dice;
    uint64_t now_us = queue_now_us(all->scene);
    unsigned kind = queue_draw(all->scene, 100);
    int64_t lease = dice->lease_max - queue_draw(all->scene, 8);
    if (now_us >= all->next_grant_us && dice->lease_max + 1 < LAST_LEASE) {
        all->next_grant_us = now_us + SECOND_US * 2 / 3;
        dice->lease_max++;
        dice->lease_min = dice->lease_max > 5 ? dice->lease_max - 5 : 1;
        all->ttls[dice->lease_max] = 2 + queue_draw(all->scene, 4);
        call_with(a, ETCD_CALL_GRANT, dice->lease_max);
    } else if (kind < 1 && lease > 0) {
        if (h->leases[lease].revoked_us == 0)
            h->leases[lease].revoked_us = now_us;
        call_with(a, ETCD_CALL_REVOKE, lease);
    } else if (kind < 10 && lease > 0) {
        call_with(a, ETCD_CALL_KEEPALIVE, lease);
    } else if (kind == 10 && queue_draw(all->scene, 2) == 0) { /* the log must stay readable */
        int64_t revision = etcd_model_revision(&h->model) - queue_draw(all->scene, 20);
        h->compacting = revision > h->compacting ? revision : h->compacting;
        call_with(a, ETCD_CALL_COMPACT, revision);
    } else {
        dice->revision = h->seen;
        enum etcd_call call = etcd_model_draw(dice, &request);
        begin_call(a, call, buffer_slice(&request));
    }
}

/* After healing: waits until no lease is left, then grants LAST_LEASE and puts a key with it. */
static void call_last(struct client *a)
{
    BUFFER_AUTO struct buffer request = {0};
    struct etcd_clients *all = a->all;
    if (!all->drained) {
        call_with(a, ETCD_CALL_LEASES, 0);
    } else if (all->scene->phase == QUEUE_CALM && all->last_granted_us == 0) {
        all->ttls[LAST_LEASE] = LAST_TTL_S;
        call_with(a, ETCD_CALL_GRANT, LAST_LEASE);
    } else if (all->scene->phase == QUEUE_CALM && all->last_put == 0) {
        proto_put_bytes(&request, 1, etcd_model_key(0));
        size_t value = proto_begin(&request, 2);
        buffer_printf(&request, "%" PRIu64, ++all->dice.values);
        proto_end(&request, value);
        proto_put_number(&request, 3, LAST_LEASE);
        begin_call(a, ETCD_CALL_PUT, buffer_slice(&request));
    }
}

static void take_lease_reply(struct client *a, int64_t ttl)
{
    struct etcd_history *h = &a->all->history;
    struct etcd_history_lease *l = &h->leases[a->number];
    uint64_t now_us = queue_now_us(a->all->scene);
    if (ttl == 0) {
        if (a->knew_lease)
            etcd_history_lease_ended(h, a->number, now_us);
        return;
    }
    if (ttl != a->all->ttls[a->number] || (l->ended_us != 0 && l->ended_us < a->called_us))
        world_fail(world_of(a->all), "reply", "lease %" PRId64 " has a TTL of %" PRId64, a->number,
                   ttl);
    uint64_t until_us = a->called_us + LEASE_SURE_US((uint64_t)ttl);
    l->until_us = until_us > l->until_us ? until_us : l->until_us;
    l->granted = true;
    if (a->number == LAST_LEASE)
        a->all->last_granted_us = now_us;
}

static void take_reply(struct client *a, struct slice message)
{
    PROTO_ARENA_AUTO struct proto_arena arena = {0};
    struct etcd_clients *all = a->all;
    struct etcd_history *h = &all->history;
    const Etcd__BareReply *bare = proto_unpack(&arena, &etcd__bare_reply__descriptor, message);
    CHECK(bare != NULL && bare->header != NULL);
    etcd_history_saw(h, bare->header->revision);
    all->scene->done++;
    if (a->record != NULL) {
        a->record->outcome = ETCD_ANSWERED;
        a->record->revision = bare->header->revision;
        etcd_model_show_reply(&a->record->reply, a->call, message);
        if (all->last_granted_us != 0)
            all->last_put = bare->header->revision;
    } else if (a->call == ETCD_CALL_COMPACT) {
        h->compacted = a->number > h->compacted ? a->number : h->compacted;
    } else if (a->call == ETCD_CALL_LEASES) {
        all->drained = bare->base.n_unknown_fields == 0;
    } else if (a->call == ETCD_CALL_REVOKE) {
        take_lease_reply(a, 0);
    } else {
        const Etcd__LeaseReply *lease =
            proto_unpack(&arena, &etcd__lease_reply__descriptor, message);
        take_lease_reply(a, lease->ttl);
    }
}

/* A node that lags may not know the keyspace yet. */
static void take_error(struct client *a, int code, const char *text)
{
    static const enum etcd_error usual[] = {ETCD_ERROR_KEY_NOT_FOUND, ETCD_ERROR_LEASE_NOT_FOUND,
                                            ETCD_ERROR_COMPACTED, ETCD_ERROR_FUTURE};
    world_note(world_of(a->all), 0, "client %u: status %d: %s", a->id, code, text);
    for (size_t i = 0; i < ARRAY_SIZE(usual) && a->watch == NULL; i++) {
        if (code != etcd_error_code(usual[i]) || strcmp(text, etcd_error_text(usual[i])) != 0)
            continue;
        if (a->record != NULL) {
            a->record->outcome = ETCD_FAILED;
            a->record->error = usual[i];
            a->record->compacting = a->all->history.compacting;
        }
        return;
    }
    if (a->all->scene->phase >= QUEUE_CALM ||
        (code != CODE_UNAVAILABLE && code != CODE_EXHAUSTED &&
         strcmp(text, etcd_error_text(ETCD_ERROR_NO_STORE)) != 0))
        world_fail(world_of(a->all), "reply", "client %u got status %d: %s", a->id, code, text);
}

/* --- watchers --- */

static bool is_logger(const struct client *a)
{
    return a->id == CALLERS;
}

static void send_watch(struct client *a, unsigned field, const ProtobufCMessage *message)
{
    BUFFER_AUTO struct buffer request = {0};
    size_t begun = proto_begin(&request, field);
    if (message != NULL)
        proto_pack(&request, message);
    proto_end(&request, begun);
    send_bytes(a, buffer_slice(&request));
}

static void draw_watch(struct client *a)
{
    struct queue_scene *scene = a->all->scene;
    const struct etcd_history *h = &a->all->history;
    const int64_t starts[] = {0, h->compacted, h->seen - queue_draw(scene, 200)};
    a->create = (Etcd__WatchCreate)ETCD__WATCH_CREATE__INIT;
    etcd_model_draw_keys(&scene->random, &a->create.key, &a->create.end);
    if (a->create.end.len > 0 && a->create.end.data[0] != 0 &&
        slice_compare(proto_slice(a->create.key), proto_slice(a->create.end)) >= 0)
        a->create.end.len = 0; /* an empty range is refused */
    a->create.start = starts[queue_draw(scene, ARRAY_SIZE(starts))];
    a->create.start = a->create.start > 0 ? a->create.start : 0;
    a->create.want_previous = queue_draw(scene, 2);
    a->create.want_progress = queue_draw(scene, 2);
    a->skip = queue_draw(scene, 2);
    a->create.skips = &a->skip;
    a->create.n_skips = queue_draw(scene, 4) == 0;
}

static void begin_watch(struct client *a)
{
    struct etcd_history *h = &a->all->history;
    if (is_logger(a)) {
        a->create = (Etcd__WatchCreate)ETCD__WATCH_CREATE__INIT;
        a->create.key = a->create.end = proto_binary(etcd_model_key(0));
        a->create.want_previous = true;
        a->create.start = etcd_model_revision(&h->model) + 1;
    } else if (a->watch != NULL && a->watch->start != 0 && queue_draw(a->all->scene, 2) == 0) {
        a->create.start = a->watch->reached + 1;
    } else {
        draw_watch(a);
    }
    a->watch = etcd_history_watch(h, &a->create);
    a->deaf_until_us = 0;
    open_stream(a, "/etcdserverpb.Watch/Watch");
    send_watch(a, ETCD__WATCH__KIND_CREATE, &a->create.base);
}

/* Randomly disconnects, requests progress, or pauses reading. No watcher pauses while the cluster
 * settles: it could then read an old error when errors are no longer allowed. */
static void stir_watch(struct client *a)
{
    struct queue_scene *scene = a->all->scene;
    unsigned kind = queue_draw(scene, 30);
    if (kind < (is_logger(a) ? 1 : 4) && scene->phase < QUEUE_CALM)
        disconnect(a);
    else if (kind < 14)
        send_watch(a, ETCD__WATCH__KIND_PROGRESS, NULL);
    else if (kind < 16 && !is_logger(a) && scene->phase != QUEUE_DRAIN)
        a->deaf_until_us = queue_now_us(scene) + queue_draw(scene, 4 * SECOND_US);
    if (a->host != NULL)
        process_ready(a->host->p);
}

/* Returns false if the watch was canceled. */
static bool take_watched(struct client *a, struct slice message)
{
    PROTO_ARENA_AUTO struct proto_arena arena = {0};
    const Etcd__WatchReply *reply = proto_unpack(&arena, &etcd__watch_reply__descriptor, message);
    CHECK(reply != NULL && reply->header != NULL);
    world_note(world_of(a->all), 0, "client %u: at %" PRId64 ", %zu events, created=%d canceled=%d",
               a->id, reply->header->revision, reply->n_events, reply->created, reply->canceled);
    if (reply->id == -1 && a->watch->start == 0)
        return true; /* progress of a stream that has no watch yet */
    etcd_history_watched(&a->all->history, a->watch, reply);
    if (is_logger(a))
        etcd_history_log(&a->all->history, reply, queue_now_us(a->all->scene));
    if (reply->canceled) {
        world_mark(world_of(a->all), "watch_compacted");
        a->watch = NULL;
    }
    report(a->all);
    return !reply->canceled;
}

/* --- callers and watchers --- */

static void receive(struct client *a)
{
    struct slice output, message;
    const char *text;
    int code;
    while ((output = grpc_call_output(a->stream)).len > 0) {
        buffer_append_slice(&a->in, output);
        grpc_call_sent(a->stream, output.len);
    }
    struct slice rest = buffer_slice(&a->in);
    while (grpc_message_take(&rest, &message)) {
        if (a->id < CALLERS) {
            take_reply(a, message);
        } else if (!take_watched(a, message)) {
            hang_up(a);
            return;
        }
    }
    if (rest.len > 0)
        memmove(a->in.data, rest.data, rest.len);
    a->in.len = rest.len;
    if (!grpc_call_status(a->stream, &code, &text))
        return;
    if (code != 0)
        take_error(a, code, text);
    hang_up(a);
}

static void on_turned(struct cluster_host *h)
{
    struct etcd_clients *all = h->sim->ctx;
    for (struct client *a = all->clients; a < all->clients + ARRAY_SIZE(all->clients); a++)
        if (a->host == h && a->stream != NULL && !process_dying(h->p) &&
            queue_now_us(all->scene) >= a->deaf_until_us)
            receive(a);
}

static void on_stopping(struct cluster_host *h)
{
    struct etcd_clients *all = h->sim->ctx;
    for (struct client *a = all->clients; a < all->clients + ARRAY_SIZE(all->clients); a++)
        if (a->host == h)
            disconnect(a);
}

static void on_timer(struct world_event *event)
{
    struct client *a = container_of(event, struct client, event);
    struct etcd_clients *all = a->all;
    bool busy = all->scene->phase == QUEUE_BUSY;
    world_after(world_of(all), event, 1 + queue_draw(all->scene, SECOND_US / 2));
    if (a->stream != NULL)
        (a->id < CALLERS ? disconnect : stir_watch)(a);
    else if (!all->founded || !(busy || a->id == 0 || a->id >= CALLERS) || !connect_any(a))
        return;
    else if (a->id >= CALLERS)
        begin_watch(a);
    else
        (busy ? call_any : call_last)(a);
}

static void on_founded(struct queue_client *a, uint32_t arg, enum queue_outcome outcome,
                       const struct resp_reply *r)
{
    container_of(a, struct etcd_clients, founder)->founded |= outcome == QUEUE_DONE;
}

static void found(struct queue_client *a)
{
    if (!container_of(a, struct etcd_clients, founder)->founded)
        queue_send(a, on_founded, 0, "ETCD INIT " ETCD_STORE_KEY);
}

struct etcd_clients *etcd_clients_new(struct queue_scene *scene)
{
    struct etcd_clients *all = mem_zalloc(sizeof(*all));
    all->scene = scene;
    all->dice = (struct etcd_model_dice){.random = &scene->random, .lease_min = 1};
    scene->sim->etcd_keyspace = "q";
    scene->sim->ctx = all;
    scene->sim->turned = on_turned;
    scene->sim->stopping = on_stopping;
    queue_client_begin(&all->founder, scene, found, 200000);
    for (unsigned i = 0; i < ARRAY_SIZE(all->clients); i++) {
        all->clients[i] = (struct client){.all = all, .id = i, .event.fire = on_timer};
        hang_up(&all->clients[i]);
    }
    return all;
}

void etcd_clients_free(struct etcd_clients *all)
{
    for (struct client *a = all->clients; a < all->clients + ARRAY_SIZE(all->clients); a++) {
        CHECK(a->host == NULL);
        world_cancel(world_of(all), &a->event);
        buffer_free(&a->in);
    }
    queue_client_end(&all->founder);
    etcd_history_free(&all->history);
    free(all);
}

/* Leaders are still balanced after the faults, and a new leader starts each TTL again. */
static void follow_leader(struct etcd_clients *all)
{
    struct cluster_sim *sim = all->scene->sim;
    const struct cluster_keyspace *k =
        cluster_state_keyspace(cluster_sim_newest(sim), slice_str(sim->etcd_keyspace));
    const struct cluster_host *leader = cluster_sim_leader(sim, slot_home_partition(k->home));
    if (leader != all->leader && all->last_granted_us != 0)
        all->last_granted_us = queue_now_us(all->scene);
    all->leader = leader;
}

static bool last_lease_has_ended(struct etcd_clients *all)
{
    const struct etcd_model *model = &all->history.model;
    if (all->last_put != 0 && etcd_model_revision(model) > all->last_put)
        return true;
    if (!all->scene->standalone)
        follow_leader(all);
    if (all->last_granted_us != 0 &&
        queue_now_us(all->scene) > all->last_granted_us + LAST_TTL_S * SECOND_US + LEASE_LATE_US)
        world_fail(world_of(all), "lease_late", "a key outlives its lease by 2 s");
    return false;
}

bool etcd_clients_ready(struct etcd_clients *all)
{
    struct etcd_history *h = &all->history;
    for (unsigned i = 1; i < CALLERS; i++)
        if (all->clients[i].stream != NULL)
            return false;
    if (all->scene->phase == QUEUE_CALM && !last_lease_has_ended(all))
        return false;
    if (!all->drained || etcd_model_revision(&h->model) < h->seen)
        return false;
    if (all->scene->phase == QUEUE_AUDIT && !all->judged) {
        all->judged = true;
        etcd_history_judge(h);
        report(all);
    }
    return true;
}
