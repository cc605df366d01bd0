#include "net/peers.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/check.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "net/peers_private.h"
#include "net/thread.h"
#include "node/timing.h"

#define TASKS_MAX     65536 /* frames in the mailbox, beside their limit in bytes */
#define BACKLOG       128
#define TICK_US       100000
#define TICK_PHASE_US (BUSY_TURN_US + 5000)
#define FREE_PORTS    8 /* tried when any will do: what TCP has free may be taken for UDP */
#define LOOPBACK      "127.0.0.1 -::1"
#define EVERYWHERE    "*"
#define DEFAULT_PORT  7401
#define OUTPUT_BYTES  (32u << 20)
#define INPUT_BYTES   (64u << 20)
#define HANDSHAKE_MS  5000
#define PING_MS       1000
#define IDLE_MS       10000
#define KEEPALIVE_S   30
#define RETRY_MS      100
#define RETRY_MS_MAX  5000
#define CLOSING_TURNS 1000
#define DIRECT_BYTES  (256u << 10) /* more than that is not sent by a shard's thread */

struct peers_options peers_options_default(void)
{
    return (struct peers_options){
        .port = DEFAULT_PORT,
        .port_option = "--peer-port",
        .limits = {.output_bytes_max = OUTPUT_BYTES,
                   .handshake_ms_max = HANDSHAKE_MS,
                   .ping_ms = PING_MS,
                   .idle_ms_max = IDLE_MS,
                   .keepalive_s = KEEPALIVE_S},
        .retry_ms = RETRY_MS,
        .retry_ms_max = RETRY_MS_MAX,
        .input_bytes_max = INPUT_BYTES,
        .behind_bytes_max = OUTPUT_BYTES,
    };
}

/* --- from any thread --- */

void peers_post(struct peers *p, struct peers_task *task)
{
    mailbox_put_always(&p->tasks, task);
    loop_wake(p->loop);
}

static void run_out(struct peers_task *task, struct peers *p)
{
    struct peer_out *out = container_of(task, struct peer_out, task);
    atomic_fetch_sub_explicit(peer_out_long(out) ? &p->posted_long : &p->posted,
                              peer_out_bytes(out), memory_order_relaxed);
    peers_out(p, out);
}

bool peers_send(struct peers *p, uint64_t node, struct slice frame)
{
    bool is_long = frame.len > PEER_OUT_PART_BYTES;
    atomic_uint_least64_t *posted = is_long ? &p->posted_long : &p->posted;
    uint64_t max = is_long ? PEER_LINK_LONG_BYTES : p->options.limits.output_bytes_max;
    uint64_t before = atomic_load_explicit(posted, memory_order_relaxed);
    if (before > 0 && before + frame.len > max)
        return false; /* not even copied */
    struct peer_out *out = peer_out_make(node, SEALED_FRAME, frame);
    uint64_t len = peer_out_bytes(out);
    struct peers_up *up = is_long ? peers_up(p, node) : NULL;
    if (up != NULL)
        peer_out_count(out, &up->backlog);
    before = atomic_fetch_add_explicit(posted, len, memory_order_relaxed);
    out->task.run = run_out;
    if ((before == 0 || before + len <= max) && mailbox_put(&p->outs, &out->task))
        return true;
    atomic_fetch_sub_explicit(posted, len, memory_order_relaxed);
    peer_out_free(out);
    return false;
}

struct env_backlog peers_backlog(const struct peers *p, uint64_t node)
{
    const struct peers_up *up = peers_up(p, node);
    if (up == NULL)
        return (struct env_backlog){0};
    return (struct env_backlog){atomic_load_explicit(&up->backlog.bytes, memory_order_relaxed),
                                atomic_load_explicit(&up->backlog.moved_us, memory_order_relaxed)};
}

static void run_late(struct peers_task *task, struct peers *p)
{
    struct peer_out *out = container_of(task, struct peer_out, task);
    atomic_fetch_sub_explicit(&p->posted_late, peer_out_bytes(out), memory_order_relaxed);
    peers_out(p, out);
}

/* The limit is each node's: what is published goes to all of them at once. It counts what waits in
 * the mailbox and in the link. */
bool peers_send_behind(struct peers *p, uint64_t node, struct slice frame)
{
    struct peers_up *up = peers_up(p, node);
    if (up == NULL)
        return false;
    uint64_t before = atomic_load_explicit(&up->late, memory_order_relaxed);
    if (before > 0 && before + frame.len > p->options.behind_bytes_max) {
        atomic_fetch_add_explicit(&p->late_full, 1, memory_order_relaxed);
        return false;
    }
    struct peer_out *out = peer_out_make(node, SEALED_FRAME, frame);
    uint64_t len = peer_out_bytes(out);
    peer_out_late(out, &up->late);
    out->task.run = run_late;
    atomic_fetch_add_explicit(&p->posted_late, len, memory_order_relaxed);
    if (mailbox_put(&p->outs, &out->task))
        return true;
    atomic_fetch_sub_explicit(&p->posted_late, len, memory_order_relaxed);
    atomic_fetch_add_explicit(&p->late_full, 1, memory_order_relaxed);
    peer_out_free(out);
    return false;
}

static void run_all(struct peers *p, struct mailbox *tasks)
{
    struct peers_task *task = mailbox_take(tasks);
    while (task != NULL) {
        struct peers_task *next = task->next;
        task->run(task, p);
        task = next;
    }
}

static bool much_posted(const struct peers *p)
{
    return atomic_load_explicit(&p->posted, memory_order_relaxed) +
               atomic_load_explicit(&p->posted_long, memory_order_relaxed) +
               atomic_load_explicit(&p->posted_late, memory_order_relaxed) >
           DIRECT_BYTES;
}

/* The lock, if it is free and the peers are not stopped. */
static bool enter(struct peers *p)
{
    if (pthread_mutex_trylock(&p->lock) != 0)
        return false;
    if (!p->stopped)
        return true;
    pthread_mutex_unlock(&p->lock);
    return false;
}

/* Gives the lock back; what is left to do is for the peers' thread. */
static void leave(struct peers *p, bool done)
{
    done = done && loop_idle(p->loop);
    pthread_mutex_unlock(&p->lock);
    if (!done || !mailbox_empty(&p->outs))
        loop_wake(p->loop);
}

static void finish(struct peers *p)
{
    const struct peers_handlers *handlers = &p->options.handlers;
    if (handlers->turn != NULL)
        handlers->turn(p->options.ctx);
    peer_links_flush(&p->links);
    loop_submit(p->loop);
}

/* Only sends: what is called back while sockets are dispatched is so on the peers' thread. What is
 * to be done before the frames leave is left to it, too. */
void peers_flush(struct peers *p)
{
    if (much_posted(p) || !mailbox_empty(&p->tasks) || !enter(p)) {
        loop_wake(p->loop);
        return;
    }
    loop_clock_update(p->loop);
    run_all(p, &p->outs);
    peer_links_flush(&p->links);
    loop_submit(p->loop);
    leave(p, true);
}

void peers_host(struct peers *p, struct loop *host)
{
    loop_host(host, p->loop);
}

/* What it leaves undone, the peers' thread goes on with. */
void peers_visit(struct peers *p)
{
    if (!enter(p)) { /* its thread may have looked already */
        atomic_store_explicit(&p->called, true, memory_order_seq_cst);
        loop_wake(p->loop);
        return;
    }
    bool all = loop_look(p->loop);
    loop_dispatch(p->loop);
    finish(p);
    leave(p, all);
}

struct order {
    struct peers_task task;
    uint64_t node, cluster, link;
    struct peer_address address;
    struct peer_out *out;
};

static void post_order(struct peers *p, void (*run)(struct peers_task *, struct peers *),
                       struct order order)
{
    struct order *o = mem_dup(&order, sizeof(order));
    o->task.run = run;
    peers_post(p, &o->task);
}

static void run_set(struct peers_task *task, struct peers *p)
{
    struct order *o = container_of(task, struct order, task);
    peers_node_set(p, o->node, &o->address);
    free(o);
}

void peers_set(struct peers *p, uint64_t node, const struct peer_address *address)
{
    post_order(p, run_set, (struct order){.node = node, .address = *address});
}

static void run_accept(struct peers_task *task, struct peers *p)
{
    CHECK(p->options.accept_later);
    p->options.accept_later = false;
    for (unsigned i = 0; i < p->sockets; i++) {
        int st = loop_listen(p->loop, &p->listeners[i], p->listeners[i].fd, peers_accepted, p);
        if (st < 0)
            log_event(LOG_WARNING, "peer_accept_failed", "error=%s", status_text(st));
    }
    free(container_of(task, struct order, task));
}

void peers_accept(struct peers *p)
{
    post_order(p, run_accept, (struct order){0});
}

static void run_tls(struct peers_task *task, struct peers *p)
{
    struct order *o = container_of(task, struct order, task);
    p->options.tls = (enum config_tls)o->node;
    free(o);
}

void peers_set_tls(struct peers *p, enum config_tls tls)
{
    post_order(p, run_tls, (struct order){.node = tls});
}

uint64_t peers_plain(const struct peers *p)
{
    return atomic_load_explicit(&p->plain, memory_order_relaxed);
}

enum peers_lack peers_lack(const struct peers *p)
{
    return (enum peers_lack)atomic_load_explicit(&p->lack, memory_order_relaxed);
}

static void run_forget(struct peers_task *task, struct peers *p)
{
    struct order *o = container_of(task, struct order, task);
    peers_node_forget(p, o->node);
    free(o);
}

void peers_forget(struct peers *p, uint64_t node)
{
    post_order(p, run_forget, (struct order){.node = node});
}

static void run_cluster(struct peers_task *task, struct peers *p)
{
    struct order *o = container_of(task, struct order, task);
    p->links.self.cluster = o->cluster;
    free(o);
}

void peers_set_cluster(struct peers *p, uint64_t cluster)
{
    post_order(p, run_cluster, (struct order){.cluster = cluster});
}

static void run_stream(struct peers_task *task, struct peers *p)
{
    struct order *o = container_of(task, struct order, task);
    peers_stream_out(p, o->link, &o->address, o->out);
    free(o);
}

void peers_stream(struct peers *p, uint64_t link, uint64_t node, const struct peer_address *address,
                  struct slice packet)
{
    CHECK(packet.len <= DATAGRAM_STREAM_BYTES_MAX);
    struct peer_out *out = peer_out_make(node, SEALED_MEMBER, packet);
    post_order(p, run_stream, (struct order){.link = link, .address = *address, .out = out});
}

void peers_probe(struct peers *p, const struct peer_address *address, struct slice packet)
{
    CHECK(packet.len <= DATAGRAM_STREAM_BYTES_MAX);
    struct peer_out *out = peer_out_make(0, SEALED_MEMBER, packet);
    out->probe = true;
    post_order(p, run_stream, (struct order){.address = *address, .out = out});
}

void peers_counters(struct peers *p, struct peers_counters *ret_counters)
{
    pthread_mutex_lock(&p->published_lock);
    *ret_counters = p->published;
    pthread_mutex_unlock(&p->published_lock);
    uint64_t late = atomic_load_explicit(&p->late_full, memory_order_relaxed);
    ret_counters->frames_dropped_full += late;
    ret_counters->frames_dropped_late += late;
}

const struct datagram_mac *peers_datagram_mac(const struct peers *p)
{
    return &p->datagram_mac.mac;
}

unsigned peers_port(const struct peers *p)
{
    return p->port;
}

static bool listened_on(const struct peers *p, unsigned i, struct peer_address *ret_address)
{
    ret_address->len = sizeof(ret_address->at);
    return getsockname(p->listeners[i].fd, (struct sockaddr *)&ret_address->at,
                       &ret_address->len) == 0;
}

bool peers_at(const struct peers *p, const struct peer_address *address)
{
    for (unsigned i = 0; i < p->sockets; i++) {
        struct peer_address own;
        char a[PEER_ADDRESS_TEXT_BYTES], b[PEER_ADDRESS_TEXT_BYTES];
        if (!listened_on(p, i, &own) || own.at.ss_family != address->at.ss_family ||
            peer_address_port(&own) != peer_address_port(address))
            continue;
        peer_address_host(&own, a);
        peer_address_host(address, b);
        if (strcmp(a, b) == 0 || (peer_address_wildcard(&own) && peer_address_here(address)))
            return true;
    }
    return false;
}

void peers_first_address(const struct peers *p, struct peer_address *ret_address)
{
    CHECK(p->sockets > 0);
    CHECK(listened_on(p, 0, ret_address));
}

bool peers_stopped(const struct peers *p)
{
    return p->stopped;
}

struct loop *peers_loop(struct peers *p)
{
    return p->loop;
}

/* --- the thread --- */

static bool nothing_to_do(void *ctx)
{
    struct peers *p = ctx;
    if (atomic_exchange_explicit(&p->called, false, memory_order_seq_cst))
        return false;
    return mailbox_empty(&p->tasks) && mailbox_empty(&p->outs) && !peers_may_resume(p) &&
           !atomic_load_explicit(&p->stop, memory_order_seq_cst);
}

static void run_tasks(struct peers *p)
{
    run_all(p, &p->tasks);
    run_all(p, &p->outs);
}

static void publish(struct peers *p)
{
    p->counters.links = p->links.counters;
    pthread_mutex_lock(&p->published_lock);
    p->published = p->counters;
    pthread_mutex_unlock(&p->published_lock);
}

static void turn(struct peers *p)
{
    loop_wait(p->loop, UINT64_MAX, nothing_to_do, p);
    if (peers_may_resume(p))
        peers_resume(p);
    run_tasks(p);
    loop_dispatch(p->loop);
    loop_fire_timers(p->loop);
    finish(p);
    publish(p);
}

static void on_tick(struct env_timer *timer)
{
    struct peers *p = container_of(timer, struct peers, tick);
    peers_tick(p);
    if (p->links.tls != NULL) {
        struct tls_context *context = peers_tls_context(p);
        tls_port_end_revoked(&p->tls, context);
        tls_context_unref(context);
    }
    /* Shards send pulses at multiples of TICK_US. A turn that has kept one from doing so counts as
     * long by the next tick. */
    uint64_t every_us = peers_busy_look(p) ? BUSY_LOOK_US : TICK_US;
    uint64_t due_us = timing_next_us(loop_now(p->loop).mono_us - TICK_PHASE_US, every_us);
    loop_timer(p->loop, timer, due_us + TICK_PHASE_US);
}

static void *body(void *argument)
{
    struct peers *p = argument;
    thread_name("torc-peers");
    pthread_mutex_lock(&p->lock);
    loop_clock_update(p->loop);
    loop_timer(p->loop, &p->tick, loop_now(p->loop).mono_us + TICK_US);
    while (!atomic_load_explicit(&p->stop, memory_order_relaxed))
        turn(p);
    pthread_mutex_unlock(&p->lock);
    return NULL;
}

/* --- life --- */

static void sockets_close(struct peers *p)
{
    for (unsigned i = 0; i < p->sockets; i++) {
        int fd = p->listeners[i].fd;
        loop_unlisten(p->loop, &p->listeners[i]);
        if (fd >= 0)
            close(fd);
    }
    peers_udp_close(p);
    loop_dispatch(p->loop);
    p->sockets = 0;
}

/* Each listener with a socket for datagrams beside it. ST_EXISTS: taken for one of them. */
static int sockets_open(struct peers *p, char error[PEERS_ERROR_BYTES])
{
    struct peers_options *o = &p->options;
    struct listener_set *set = mem_zalloc(sizeof(*set));
    int st = listener_open(o->addresses, o->port, BACKLOG, 1, o->port_option, set, error);
    for (unsigned i = 0; st == 0 && i < set->count; i++) {
        if (p->sockets == PEERS_ADDRESSES_MAX) {
            snprintf(error, PEERS_ERROR_BYTES, "too many addresses for peers, at most %d",
                     PEERS_ADDRESSES_MAX);
            st = ST_LIMIT;
            break;
        }
        st = peers_udp_open(p, set->fds[i]);
        if (st < 0) {
            snprintf(error, PEERS_ERROR_BYTES, "can't receive datagrams on port %u: %s; see %s",
                     set->port, status_text(st), o->port_option);
            break;
        }
        st = loop_listen(p->loop, &p->listeners[p->sockets], set->fds[i], peers_accepted, p);
        if (st == 0 && o->accept_later) {
            loop_unlisten(p->loop, &p->listeners[p->sockets]);
            p->listeners[p->sockets].fd = set->fds[i];
        }
        if (st == 0)
            set->fds[i] = -1; /* the loop's from now on */
        p->sockets++;
    }
    p->port = set->port;
    listener_close(set);
    free(set);
    if (st < 0)
        sockets_close(p);
    return st;
}

static bool all_loopback(const struct peers *p)
{
    struct peer_address at;
    for (unsigned i = 0; i < p->sockets; i++)
        if (!listened_on(p, i, &at) || !peer_address_loopback(&at))
            return false;
    return true;
}

static int options_check(struct peers_options *o, char error[PEERS_ERROR_BYTES])
{
    if (o->addresses == NULL || o->addresses[0] == '\0')
        o->addresses = o->secret.len > 0 ? EVERYWHERE : LOOPBACK;
    CHECK(o->shards > 0 && o->shards <= PEERS_SHARDS_MAX);
    CHECK(o->self.node != 0 && o->self.boot != 0 && o->self.process != 0);
    if (o->secret.len == 0 || o->secret.len >= CONFIG_CLUSTER_SECRET_BYTES_MIN)
        return 0;
    snprintf(error, PEERS_ERROR_BYTES,
             "the cluster secret is too short: it needs at least %d bytes, best random ones",
             CONFIG_CLUSTER_SECRET_BYTES_MIN);
    return ST_SETTING;
}

static int start(struct peers *p, char error[PEERS_ERROR_BYTES])
{
    int st = options_check(&p->options, error);
    if (st < 0)
        return st;
    peer_mac_init_handshake(&p->handshake_mac, p->options.secret);
    peer_mac_init(&p->datagram_mac, p->options.secret);
    st = sockets_open(p, error);
    for (int i = 1; i < FREE_PORTS && p->options.port == 0 && st == ST_EXISTS; i++)
        st = sockets_open(p, error);
    if (st < 0)
        return st;
    if (p->options.secret.len == 0 && !all_loopback(p)) {
        snprintf(error, PEERS_ERROR_BYTES,
                 "without a cluster secret peers are served on loopback addresses only, and '%s' "
                 "is more: set cluster-secret, the same on all nodes",
                 p->options.addresses);
        return ST_SETTING;
    }
    peers_referral_make(p);
    int err = thread_start(&p->thread, body, p);
    p->started = err == 0;
    if (err != 0)
        snprintf(error, PEERS_ERROR_BYTES, "can't start the thread for peers: %s", strerror(err));
    return err == 0 ? 0 : status_from_errno(err);
}

int peers_start(const struct peers_options *options, struct peers **ret_peers,
                char error[PEERS_ERROR_BYTES])
{
    struct loop *loop;
    uint64_t seeds[2];
    int st = loop_create(&loop);
    if (st < 0) {
        snprintf(error, PEERS_ERROR_BYTES, "can't make the loop for peers: %s", status_text(st));
        return st;
    }
    CHECK(getrandom(seeds, sizeof(seeds), 0) == sizeof(seeds));
    struct peers *p = mem_zalloc(sizeof(*p));
    p->options = *options;
    p->loop = loop;
    p->nodes = map64_create(seeds[0]);
    p->prng = prng_make(seeds[1]);
    p->tick.fire = on_tick;
    p->tasks = mailbox_make(struct peers_task, next, TASKS_MAX);
    p->outs = mailbox_make(struct peers_task, next, TASKS_MAX);
    pthread_mutex_init(&p->lock, NULL);
    loop_share(loop, &p->lock);
    p->links = (struct peer_link_set){.loop = loop,
                                      .ops = &peers_link_ops,
                                      .owner = p,
                                      .self = options->self,
                                      .mac = &p->handshake_mac.mac,
                                      .tls = options->tls != TLS_OFF ? &p->tls : NULL,
                                      .tls_context = peers_tls_context,
                                      .same_account = options->secret.len == 0,
                                      .limits = options->limits};
    peer_link_set_init(&p->links);
    tls_port_init(&p->tls, loop, NULL, peers_tls_told);
    pthread_mutex_init(&p->published_lock, NULL);
    st = start(p, error);
    if (st < 0) {
        peers_free(p);
        return st;
    }
    *ret_peers = p;
    return 0;
}

/* The links, here, as the thread is gone. */
static void links_close(struct peers *p)
{
    pthread_mutex_lock(&p->lock);
    p->options.handlers = (struct peers_handlers){0};
    p->stopped = true;
    run_tasks(p);
    peers_close_all(p);
    for (int i = 0; i < CLOSING_TURNS && p->links.count > 0; i++)
        loop_dispatch(p->loop);
    CHECK(p->links.count == 0);
    publish(p);
    pthread_mutex_unlock(&p->lock);
}

void peers_stop(struct peers *p)
{
    if (p == NULL || !p->started)
        return;
    atomic_store_explicit(&p->stop, true, memory_order_seq_cst);
    loop_wake(p->loop);
    pthread_join(p->thread, NULL);
    p->started = false;
    links_close(p);
    sockets_close(p);
}

void peers_free(struct peers *p)
{
    if (p == NULL)
        return;
    CHECK(!p->started);
    CHECK(atomic_load(&p->waiting) == 0);
    sockets_close(p);
    run_tasks(p);
    size_t at = 0;
    uint64_t id;
    void *peer;
    while (map64_next(p->nodes, &at, &id, &peer))
        free(peer);
    map64_free(p->nodes);
    tls_port_free(&p->tls);
    loop_free(p->loop);
    pthread_mutex_destroy(&p->published_lock);
    pthread_mutex_destroy(&p->lock);
    peer_mac_wipe(&p->handshake_mac);
    peer_mac_wipe(&p->datagram_mac);
    free(p->datagrams);
    free(p);
}
