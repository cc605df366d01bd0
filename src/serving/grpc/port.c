/* The port and its clients: their memory, the timer, and the store's upkeep. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "acl/users.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/number.h"
#include "call/db_number.h"
#include "cluster/view/cluster_view.h"
#include "grpc/lock.h"
#include "grpc/private.h"
#include "grpc/tail.h"
#include "grpc/watch.h"
#include "node/shares.h"

#define CLIENT_OUTPUT_BYTES_MAX (64u << 20) /* beyond it the client's reads and watchers wait */
#define SHORT_PART              8           /* of SHARE_ETCD_REQUESTS, on top of it */
#define UNREAD_S                2           /* output stuck for this long counts as unread */

/* --- memory --- */

static bool fits(const struct grpc_client *client, uint64_t bytes, bool is_short)
{
    uint64_t own = client->bytes + bytes;
    uint64_t all_max = shares_limit(client->port->front->node, SHARE_ETCD_REQUESTS);
    all_max += is_short ? all_max / SHORT_PART : 0;
    return own <= GRPC_CLIENT_BYTES_MIN || (client->admitted && own <= GRPC_CLIENT_BYTES_MAX &&
                                            client->port->bytes + bytes <= all_max);
}

bool grpc_client_fits(const struct grpc_client *client, uint64_t bytes)
{
    return fits(client, bytes, false);
}

bool grpc_client_fits_short(const struct grpc_client *client, uint64_t bytes)
{
    return fits(client, bytes, true);
}

void grpc_client_count(struct grpc_client *client, int64_t bytes)
{
    client->bytes += (uint64_t)bytes;
    client->port->bytes += (uint64_t)bytes;
    metrics_add(&client->port->metrics->etcd_request_bytes, (uint64_t)bytes);
}

bool grpc_client_is_full(const struct grpc_client *client)
{
    return client->output_bytes > CLIENT_OUTPUT_BYTES_MAX;
}

/* `body`, the pages of unfinished responses, does not count towards pausing reads: only more reads
 * can finish those responses. */
void grpc_client_count_output(struct grpc_client *client, int64_t out, int64_t body)
{
    client->output_bytes += (uint64_t)out;
    metrics_add(&client->port->metrics->client_output_bytes, (uint64_t)(out + body));
    pool_pause(&client->pools[POOL_READS], grpc_client_is_full(client));
    pool_pause(&client->pools[POOL_LOCAL_READS], grpc_client_is_full(client));
}

bool grpc_port_has_room(const struct grpc_port *port)
{
    const struct grpc_port_options *options = &port->pools.options;
    return options->has_room == NULL || options->has_room(options->ctx);
}

bool grpc_client_has_room(const struct grpc_client *client)
{
    return !grpc_client_is_full(client) && grpc_port_has_room(client->port);
}

static uint64_t unread_bytes(const struct grpc_client *client)
{
    uint64_t bytes = 0;
    list_foreach (node, &client->calls) {
        const struct grpc_call *call = list_entry(node, struct grpc_call, link);
        bytes += call->unread_s >= UNREAD_S ? call->out.len : 0;
    }
    return bytes;
}

/* Closes the clients that hold at least half as much unread output as the worst one. */
static void close_unread(struct grpc_port *port)
{
    uint64_t most = 0;
    list_foreach (node, &port->clients) {
        uint64_t bytes = unread_bytes(list_entry(node, struct grpc_client, link));
        most = bytes > most ? bytes : most;
    }
    list_foreach (node, &port->clients) {
        struct grpc_client *client = list_entry(node, struct grpc_client, link);
        if (client->closed || unread_bytes(client) <= most / 2)
            continue;
        metrics_add(&port->metrics->output_memory_disconnections, 1);
        log_event(LOG_NOTICE, "client_closed",
                  "reason=client-output-memory address=%s bytes=%" PRIu64, client->peer,
                  client->output_bytes);
        client->closed = true;
        client->ops->close(client->host);
    }
}

/* --- clients --- */

struct grpc_client *grpc_client_create(struct grpc_port *port,
                                       const struct grpc_client_options *options)
{
    static const struct pool_options kinds[POOL_COUNT] = {
        [POOL_READS] = {.sessions_max = 2, .batch_max = 64},
        [POOL_LOCAL_READS] = {.sessions_max = 1, .batch_max = 64},
        [POOL_WRITES] = {.sessions_max = 4, .batch_max = 256},
        [POOL_LOGINS] = {.sessions_max = 1, .batch_max = 1, .logs_in = true},
    };
    struct grpc_client *client = mem_zalloc(sizeof(*client));
    client->port = port;
    client->ops = options->ops;
    client->host = options->host;
    client->peer_local = options->peer_local;
    client->tls = options->tls;
    snprintf(client->peer, sizeof(client->peer), "%s", options->peer);
    snprintf(client->local, sizeof(client->local), "%s", options->local);
    list_init(&client->calls);
    list_init(&client->large);
    list_init(&client->waiters);
    for (unsigned i = 0; i < POOL_COUNT; i++) {
        struct pool_options pool = kinds[i];
        pool.peer = client->peer;
        pool.local = client->local;
        pool.peer_local = client->peer_local;
        pool.severed = options->severed;
        pool_init(&client->pools[i], &port->pools, &pool);
    }
    list_push_back(&port->clients, &client->link);
    metrics_add(&port->metrics->etcd_clients, 1);
    if (options->certificate != NULL)
        grpc_login_certificate(client, options->certificate);
    return client;
}

void grpc_client_free(struct grpc_client *client)
{
    if (client == NULL)
        return;
    CHECK(list_empty(&client->calls));
    client->closed = client->lingers = true;
    for (unsigned i = 0; i < POOL_COUNT; i++) /* its waiters for locks have to clean up */
        client->pools[i].options.severed = NULL;
    if (!list_empty(&client->waiters))
        return; /* each_second() tries again */
    CHECK(client->bytes == 0);
    CHECK(client->output_bytes == 0);
    for (unsigned i = 0; i < POOL_COUNT; i++)
        pool_free(&client->pools[i]);
    list_remove(&client->link);
    metrics_sub(&client->port->metrics->etcd_clients, 1);
    free(client->certified);
    free(client);
}

bool grpc_client_is_admitted(const struct grpc_client *client)
{
    return client->admitted;
}

/* --- upkeep --- */

/* A cluster syncs each write of a strong keyspace. Without persistence, no store survives a power
 * cut. */
bool grpc_port_is_unsafe(const struct grpc_port *port)
{
    const struct node *node = port->front->node;
    return node->durable && !node->commit_on_sync &&
           !cluster_view_clustered(port->front->shard->view);
}

bool grpc_port_lost_store(const struct grpc_port *port)
{
    return __atomic_load_n(&port->front->node->etcd_deleted, __ATOMIC_RELAXED);
}

static void report_store(struct grpc_port *port, bool deleted)
{
    port->store_seen = true;
    if (deleted == grpc_port_lost_store(port))
        return;
    __atomic_store_n(&port->front->node->etcd_deleted, deleted, __ATOMIC_RELAXED);
    if (deleted)
        log_event(LOG_ERROR, "etcd_store_deleted", "keyspace=%s",
                  grpc_settings(port)->etcd_keyspace);
    else
        log_event(LOG_NOTICE, "etcd_store_found", "keyspace=%s",
                  grpc_settings(port)->etcd_keyspace);
}

static void upkeep_send(struct grpc_port *port, bool writes)
{
    char seconds[NUMBER_TEXT_MAX];
    const struct slice argv[] = {
        slice_str("ETCD"), slice_str(writes ? "UPKEEP" : "DUE"), slice_str(ETCD_STORE_KEY),
        slice_make(seconds, number_format_i64(seconds, grpc_settings(port)->etcd_history))};
    port->upkeep_writes = writes;
    port->upkeep_expects = port->store_seen;
    pool_ask(&port->upkeep_pool, &port->upkeep, NULL, argv, ARRAY_SIZE(argv));
}

static void upkeep_done(struct pool_asker *asker, struct resp_reply *reply)
{
    struct grpc_port *port = container_of(asker, struct grpc_port, upkeep);
    if (reply->type == RESP_REPLY_INTEGER)
        report_store(port, false);
    else if (port->upkeep_expects && tail_says_gone(resp_reply_text(reply)))
        report_store(port, true);
    if (reply->type != RESP_REPLY_INTEGER)
        port->upkeep_pause = GRPC_TICKS_PER_S;
    else if (reply->integer != 0 && !port->draining)
        upkeep_send(port, !port->upkeep_writes);
}

static void upkeep_tick(struct grpc_port *port)
{
    if (port->upkeep_pause > 0)
        port->upkeep_pause--;
    else if (port->upkeep.count == 0 && !port->draining && !grpc_port_is_unsafe(port) &&
             (port->store_seen ||
              db_by_name(port->front->shard, slice_str(grpc_settings(port)->etcd_keyspace)) >= 0))
        upkeep_send(port, false);
}

/* --- the port --- */

static void timer_arm(struct grpc_port *port)
{
    struct env *env = port->front->shard->env;
    env->ops->timer(env, &port->timer, front_now_us(port->front) + GRPC_TICK_MS * UINT64_C(1000));
}

static void each_second(struct grpc_port *port)
{
    pool_tick(&port->upkeep_pool);
    list_foreach_safe (node, spare, &port->clients) {
        struct grpc_client *client = list_entry(node, struct grpc_client, link);
        for (unsigned i = 0; i < POOL_COUNT; i++)
            pool_tick(&client->pools[i]);
        list_foreach (of_call, &client->calls)
            grpc_call_tick(list_entry(of_call, struct grpc_call, link));
        lock_waiters_tick(client);
        if (client->lingers)
            grpc_client_free(client);
    }
    if (!grpc_port_has_room(port))
        close_unread(port);
}

/* Timeouts are counted in ticks, so a stall of this process does not time out clients. */
static void on_tick(struct env_timer *timer)
{
    struct grpc_port *port = container_of(timer, struct grpc_port, timer);
    if (++port->ticks % GRPC_TICKS_PER_S == 0)
        each_second(port);
    for (struct list_node *node; (node = list_pop_front(&port->deferred)) != NULL;)
        grpc_call_resume(list_entry(node, struct grpc_call, deferred_link));
    upkeep_tick(port);
    watches_tick(port->watches);
    timer_arm(port);
}

struct grpc_port *grpc_port_create(struct front *front, const struct grpc_port_options *options)
{
    struct grpc_port *port = mem_zalloc(sizeof(*port));
    port->front = front;
    port->metrics = &front->node->metrics[front->shard->id];
    port->users = users_ref(front->users);
    port->timer.fire = on_tick;
    list_init(&port->clients);
    list_init(&port->deferred);
    pool_set_init(&port->pools, front, options);
    pool_init(&port->upkeep_pool, &port->pools,
              &(struct pool_options){1, 1, .peer = "etcd-upkeep:0", .local = "etcd-port:0"});
    pool_asker_init(&port->upkeep, upkeep_done);
    grpc_login_secret(port, options->secret, options->secret_is_own);
    port->watches = watches_create(port);
    timer_arm(port);
    return port;
}

void grpc_port_free(struct grpc_port *port)
{
    if (port == NULL)
        return;
    struct env *env = port->front->shard->env;
    list_foreach_safe (node, spare, &port->clients) {
        struct grpc_client *client = list_entry(node, struct grpc_client, link);
        CHECK(client->lingers);
        lock_waiters_free(client);
        grpc_client_free(client);
    }
    if (port->timer.armed)
        env->ops->timer_cancel(env, &port->timer);
    watches_free(port->watches);
    pool_cancel(&port->upkeep);
    pool_free(&port->upkeep_pool);
    pool_set_free(&port->pools);
    users_unref(port->users);
    explicit_bzero(port, sizeof(*port)); /* wipes the token keys */
    free(port);
}

void grpc_port_run(struct grpc_port *port)
{
    pool_set_run(&port->pools);
}

void grpc_port_collect(struct grpc_port *port)
{
    if (unlikely(port->users != port->front->users || port->provisional))
        grpc_login_follow(port);
    pool_set_collect(&port->pools);
    watches_serve(port->watches);
}

bool grpc_port_busy(const struct grpc_port *port)
{
    return !list_empty(&port->pools.runnable) || watches_busy(port->watches);
}

void grpc_port_drain(struct grpc_port *port)
{
    port->draining = true;
    list_foreach (node, &port->clients) {
        list_foreach (of_call, &list_entry(node, struct grpc_client, link)->calls) {
            struct grpc_call *call = list_entry(of_call, struct grpc_call, link);
            if (grpc_call_is_lasting(call))
                grpc_call_finish(call, GRPC_UNAVAILABLE, STOPPED_TEXT);
        }
    }
}
