#include "load/load.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "load/load_private.h"

#define EVENTS      256
#define LOOK_NS     50000000 /* longest time between checks of links and end time */
#define AWAY_NS     1000000  /* interval between checks of unavailable servers */
#define UNSENT_STEP 4096     /* batches for estimating the latency of unsent requests */

uint64_t load_now_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

bool load_owns(const struct load_field *f, unsigned server)
{
    for (unsigned slot = 0; slot < HASH_SLOTS; slot++)
        if (atomic_load_explicit(&f->owners[slot], memory_order_relaxed) == server)
            return true;
    return false;
}

/* --- requests --- */

/* Starts one request. Returns false if no work is left. */
static bool begin(struct load_thread *t, uint32_t client, uint64_t due_ns, uint64_t now_ns)
{
    struct load_field *f = t->field;
    enum mix_op op = mix_pick(t->plan.mix, (unsigned)prng_below(&t->random, 100));
    struct pending p = {.due_ns = due_ns, .asked_ns = now_ns, .op = (uint8_t)op};
    p.request.kind = op == MIX_INCR                         ? REQUEST_INCR
                     : op == MIX_SCAN                       ? REQUEST_RANGE
                     : op == MIX_UPDATE || op == MIX_INSERT ? REQUEST_SET
                                                            : REQUEST_GET;
    if (op == MIX_INSERT) {
        if (!inserts_begin(f->inserts, &p.request.key))
            return false;
    } else {
        p.request.key = spread_draw(&t->spread, &t->random, inserts_there(f->inserts));
    }
    link_ask(t, client, &p);
    return true;
}

static uint64_t due_ns(const struct load_thread *t, uint64_t number)
{
    return t->field->start_ns + (uint64_t)((double)number * 1e9 / (double)t->plan.rate);
}

static bool may_begin(const struct load_thread *t)
{
    return t->ready_out < t->ready_in && t->aside < LOAD_ASIDE_MAX;
}

static void begin_all(struct load_thread *t, uint64_t now_ns)
{
    link_ask_parked(t);
    while (may_begin(t) && !t->spent) {
        uint64_t due = t->plan.rate == 0 ? now_ns : due_ns(t, t->begun);
        if (due > now_ns || due >= atomic_load(&t->field->end_ns))
            return;
        t->spent = !begin(t, t->ready[t->ready_out++ % load_slots(t)], due, now_ns);
        t->begun++;
    }
}

/* --- requests that are unanswered at the end --- */

/* How many requests were due before the end. */
static uint64_t due_count(const struct load_thread *t)
{
    uint64_t end_ns = atomic_load(&t->field->end_ns), count;
    count = (uint64_t)((double)(end_ns - t->field->start_ns) * (double)t->plan.rate / 1e9);
    while (count > 0 && due_ns(t, count - 1) >= end_ns)
        count--;
    while (due_ns(t, count) < end_ns)
        count++;
    return count;
}

/* Counts the unsent requests first to last - 1, divided among the operations as in the mix. */
static void add_unsent(struct load_thread *t, uint64_t first, uint64_t last, uint64_t now_ns)
{
    uint64_t percent = 0;
    for (unsigned op = 0; op < MIX_COUNT; op++) {
        uint64_t before = last * percent / 100 - first * percent / 100;
        percent += t->plan.mix->percent[op];
        uint64_t count = last * percent / 100 - first * percent / 100 - before;
        t->tally.unanswered[op] += count;
        histogram_add_many(&t->tally.latency_ns[op], now_ns - due_ns(t, first), count);
    }
}

static void add_waiting(struct load_thread *t, const struct pending *p, uint64_t now_ns)
{
    t->tally.unanswered[p->op]++;
    histogram_add(&t->tally.latency_ns[p->op], now_ns - p->due_ns);
}

static void add_parked(struct load_thread *t, const struct buffer *list, size_t at, uint64_t now_ns)
{
    for (; at < list->len; at += sizeof(struct pending))
        add_waiting(t, (const struct pending *)(const void *)(list->data + at), now_ns);
}

static void add_unanswered(struct load_thread *t)
{
    uint64_t now_ns = load_now_ns(); /* past end_ns, whichever thread set that */
    pthread_mutex_lock(&t->lock);
    for (unsigned i = 0; i < t->link_count; i++)
        for (struct link *link = &t->links[i]; link->answered < link->asked; link->answered++)
            add_waiting(t, &link->ring[link->answered % t->plan.underway], now_ns);
    add_parked(t, &t->parked, 0, now_ns);
    add_parked(t, &t->again, t->again_taken, now_ns);
    uint64_t due = t->plan.rate > 0 ? due_count(t) : 0, step = due / UNSENT_STEP + 1;
    for (uint64_t first = t->begun; first < due; first += step)
        add_unsent(t, first, first + step < due ? first + step : due, now_ns);
    pthread_mutex_unlock(&t->lock);
}

/* --- the thread --- */

/* Uses ppoll(), since epoll_wait()'s milliseconds are too coarse to send requests on schedule. */
static void wait_until(struct load_thread *t, uint64_t next_ns)
{
    uint64_t now_ns = load_now_ns(), left_ns = next_ns > now_ns ? next_ns - now_ns : 0;
    struct pollfd fd = {.fd = t->epoll, .events = POLLIN};
    struct timespec left = {(time_t)(left_ns / 1000000000), (long)(left_ns % 1000000000)};
    ppoll(&fd, 1, &left, NULL);
}

/* Returns when the thread must wake even if no reply arrives. */
static uint64_t wake_ns(const struct load_thread *t, uint64_t now_ns)
{
    uint64_t next_ns = now_ns + (link_any_away(t) ? AWAY_NS : LOOK_NS);
    uint64_t end_ns = atomic_load(&t->field->end_ns);
    if (now_ns < end_ns && end_ns < next_ns)
        next_ns = end_ns;
    if (t->plan.rate == 0 || t->spent || !may_begin(t))
        return next_ns;
    uint64_t due = due_ns(t, t->begun);
    return due < end_ns && due < next_ns ? due : next_ns;
}

static bool is_over(struct load_thread *t, uint64_t now_ns)
{
    if (atomic_load(&t->field->abandon))
        return true;
    if (!t->spent && now_ns < atomic_load(&t->field->end_ns))
        return false;
    if (t->ended_ns == 0)
        t->ended_ns = now_ns;
    unsigned idle = (unsigned)(t->ready_in - t->ready_out) + t->spent;
    return (idle == load_slots(t) && t->aside == 0) ||
           (t->plan.wait_ns > 0 && now_ns >= t->ended_ns + t->plan.wait_ns);
}

static void *run(void *arg)
{
    struct load_thread *t = arg;
    struct epoll_event events[EVENTS];
    struct rusage used;
    uint64_t now_ns;
    prctl(PR_SET_TIMERSLACK, 1);
    for (;;) {
        t->turn_ns = now_ns = load_now_ns();
        if (now_ns >= t->looked_ns + LOOK_NS) {
            t->looked_ns = now_ns;
            link_look_all(t, now_ns);
        } else if (now_ns >= t->looked_away_ns + AWAY_NS) {
            t->looked_away_ns = now_ns;
            link_look_away(t, now_ns);
        }
        begin_all(t, now_ns); /* includes unsent requests that were due before the end */
        if (is_over(t, now_ns))
            break;
        while (t->dirty_count > 0)
            link_flush(t, t->dirty[--t->dirty_count]);
        wait_until(t, wake_ns(t, now_ns));
        t->turn_ns = load_now_ns();
        int count = epoll_wait(t->epoll, events, EVENTS, 0);
        for (int i = 0; i < count; i++) {
            struct link *link = events[i].data.ptr;
            if ((events[i].events & EPOLLOUT) && !link->dirty) /* dirty links flush next turn */
                link_flush(t, link);
            if (link->state == LINK_UP && (events[i].events & ~(uint32_t)EPOLLOUT))
                link_receive(t, link);
        }
    }
    add_unanswered(t);
    getrusage(RUSAGE_THREAD, &used);
    t->busy = ((double)(used.ru_utime.tv_sec + used.ru_stime.tv_sec) +
               (double)(used.ru_utime.tv_usec + used.ru_stime.tv_usec) / 1e6) *
              1e9 / (double)(now_ns - t->field->start_ns + 1);
    atomic_store(&t->over, true);
    return NULL;
}

void load_socket_close(struct load_socket *socket)
{
    if (socket->fd >= 0)
        close(socket->fd);
    tls_free(socket->tls);
}

struct load_thread *load_create(struct load_field *field, const struct load_plan *plan,
                                const struct load_socket *sockets)
{
    struct load_thread *t = mem_zalloc(sizeof(*t));
    *t = (struct load_thread){.field = field,
                              .plan = *plan,
                              .link_count = plan->clients * field->servers,
                              .random = prng_make(plan->seed),
                              .spread = spread_make(plan->spread)};
    pthread_mutex_init(&t->lock, NULL);
    t->epoll = epoll_create1(EPOLL_CLOEXEC);
    CHECK(t->epoll >= 0);
    t->links = mem_zalloc(t->link_count * sizeof(*t->links));
    t->dirty = mem_zalloc(t->link_count * sizeof(struct link *));
    t->ready = mem_zalloc(load_slots(t) * sizeof(*t->ready));
    t->received = mem_alloc(LOAD_RECEIVE_BYTES);
    t->secured = mem_alloc(LOAD_RECEIVE_BYTES);
    t->values = request_values_make(plan->value_bytes, &t->random);
    for (unsigned i = 0; i < t->link_count; i++) {
        t->links[i].socket = sockets[i];
        t->links[i].client = i / field->servers;
        t->links[i].ring = mem_zalloc(plan->underway * sizeof(struct pending));
        t->links[i].state = sockets[i].fd >= 0 ? LINK_GIVEN : LINK_LOST;
    }
    for (unsigned i = 0; i < load_slots(t); i++)
        load_put_ready(t, i % plan->clients);
    t->turn_ns = t->looked_ns = load_now_ns();
    link_look_all(t, t->turn_ns); /* activates the sockets */
    return t;
}

void load_start(struct load_thread *t)
{
    CHECK(pthread_create(&t->id, NULL, run, t) == 0);
}

void load_add(struct load_thread *t, struct load_tally *to)
{
    pthread_mutex_lock(&t->lock);
    for (unsigned op = 0; op < MIX_COUNT; op++) {
        histogram_merge(&to->latency_ns[op], &t->tally.latency_ns[op]);
        to->in_time[op] += t->tally.in_time[op];
        to->errors[op] += t->tally.errors[op];
        to->unanswered[op] += t->tally.unanswered[op];
    }
    to->other_size += t->tally.other_size;
    to->missing += t->tally.missing;
    if (to->error[0] == '\0')
        memcpy(to->error, t->tally.error, sizeof(to->error));
    pthread_mutex_unlock(&t->lock);
}

bool load_is_over(const struct load_thread *t)
{
    return atomic_load(&t->over);
}

unsigned load_connected(const struct load_thread *t)
{
    return atomic_load(&t->connected);
}

bool load_find_lost(const struct load_thread *t, unsigned server, unsigned *link)
{
    for (; *link < t->link_count; ++*link)
        if (*link % t->field->servers == server && atomic_load(&t->links[*link].state) == LINK_LOST)
            return true;
    return false;
}

void load_renew(struct load_thread *t, unsigned link, const struct load_socket *socket)
{
    t->links[link].socket = *socket;
    atomic_store(&t->links[link].state, LINK_GIVEN);
}

void load_end(struct load_thread *t, struct load_tally *tally, double *ret_busy)
{
    pthread_join(t->id, NULL);
    load_add(t, tally);
    *ret_busy = t->busy;
    for (unsigned i = 0; i < t->link_count; i++) {
        load_socket_close(&t->links[i].socket);
        buffer_free(&t->links[i].out);
        free(t->links[i].ring);
    }
    close(t->epoll);
    pthread_mutex_destroy(&t->lock);
    request_values_done(&t->values);
    buffer_free(&t->parked);
    buffer_free(&t->again);
    free(t->links);
    free(t->dirty);
    free(t->ready);
    free(t->received);
    free(t->secured);
    free(t);
}
