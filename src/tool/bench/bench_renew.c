#include "bench/bench_renew.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "base/mem.h"
#include "bench/bench_servers.h"
#include "client/now.h"

#define LOOK_MS    50
#define ASK_MS     250   /* interval of polling for slot owners */
#define ASK_FOR_MS 10000 /* keep polling this long after reconnecting: leaders move back late */
#define AWAY_MS    2000  /* later polling interval, while a server has not regained slots */
#define OPEN_MS    1000  /* connect timeout */
#define SILENT_MS  200   /* how long a thread's report of a silent server holds */

struct bench_renew {
    struct client client;
    struct load_field *field;
    struct load_thread **threads;
    unsigned count;
    unsigned informant;           /* the server that is asked for the owners */
    uint64_t lost_ms, asked_ms;   /* 0: never */
    bool owned[LOAD_SERVERS_MAX]; /* the server has had slots */
    _Atomic bool stop;
    pthread_t id;
    struct failure last;
};

/* Reopens the server's lost connections, until one fails. Returns true if any was lost. */
static bool renew_server(struct bench_renew *r, unsigned server)
{
    bool lost = false;
    for (unsigned i = 0; i < r->count; i++)
        for (unsigned link = 0; load_find_lost(r->threads[i], server, &link); link++) {
            struct load_socket socket = {.fd = -1};
            lost = true;
            if (atomic_load(&r->stop) ||
                bench_servers_open(&r->client, r->field, server, &r->last, &socket) < 0)
                return lost;
            load_renew(r->threads[i], link, &socket);
        }
    return lost;
}

static bool is_silent(const struct load_field *f, unsigned server)
{
    uint64_t seen_ns = atomic_load(&f->silent_ns[server]);
    return seen_ns > 0 && load_now_ns() - seen_ns < SILENT_MS * UINT64_C(1000000);
}

/* Starts with the server that answered last, since a stalled one costs OPEN_MS. */
static void ask_owners(struct bench_renew *r)
{
    struct failure ignored;
    for (unsigned i = 0; i < r->field->servers && !atomic_load(&r->stop); i++) {
        if (!is_silent(r->field, r->informant) &&
            bench_servers_look(&r->client, r->field, r->informant, &ignored) == 0)
            return;
        r->informant = (r->informant + 1) % r->field->servers;
    }
}

/* Returns true if a server that once had slots has none now. */
static bool renew_all(struct bench_renew *r)
{
    bool away = false;
    for (unsigned server = 0; server < r->field->servers; server++) {
        bool owns = load_owns(r->field, server);
        r->owned[server] |= owns;
        away |= r->owned[server] && !owns;
        if ((atomic_exchange(&r->field->imports[server], false) || owns) &&
            (is_silent(r->field, server) || renew_server(r, server)))
            r->lost_ms = now_ms();
    }
    return away;
}

static void *run(void *arg)
{
    struct bench_renew *r = arg;
    while (!atomic_load(&r->stop)) {
        bool away = renew_all(r);
        uint64_t now = now_ms();
        bool lately = r->lost_ms > 0 && now < r->lost_ms + ASK_FOR_MS;
        if (r->field->servers > 1 && (lately || away) &&
            now >= r->asked_ms + (lately ? ASK_MS : AWAY_MS)) {
            ask_owners(r);
            r->asked_ms = now_ms();
        }
        nanosleep(&(struct timespec){.tv_nsec = LOOK_MS * 1000000}, NULL);
    }
    return NULL;
}

struct bench_renew *bench_renew_start(const struct client *client, struct load_field *field,
                                      struct load_thread *const *threads, unsigned count)
{
    struct bench_renew *r = mem_zalloc(sizeof(*r));
    r->client = *client;
    if (r->client.timeout_ms == 0 || r->client.timeout_ms > OPEN_MS)
        r->client.timeout_ms = OPEN_MS;
    r->field = field;
    r->threads = mem_alloc(count * sizeof(struct load_thread *));
    memcpy(r->threads, threads, count * sizeof(struct load_thread *));
    r->count = count;
    CHECK(pthread_create(&r->id, NULL, run, r) == 0);
    return r;
}

void bench_renew_stop(struct bench_renew *r, struct failure *ret_last)
{
    atomic_store(&r->stop, true);
    pthread_join(r->id, NULL);
    *ret_last = r->last;
    free(r->threads);
    free(r);
}
