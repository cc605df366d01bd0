#include "bench/bench.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/plural.h"
#include "bench/bench_keys.h"
#include "bench/bench_renew.h"
#include "bench/bench_report.h"
#include "bench/bench_servers.h"
#include "client/interrupt.h"
#include "client/options.h"
#include "client/print.h"
#include "client/progress.h"

#define LOOK_MS      50
#define THREADS_MAX  64
#define SECOND_NS    UINT64_C(1000000000)
#define WAIT_NS      SECOND_NS /* wait for replies after the run ends */
#define FILL_CLIENTS 8
#define FILL_UNDER   128
#define FILL_BYTES   (64u << 20) /* in flight while filling, unless single values are larger */
#define SENT_BYTES   (1u << 30)  /* memory limit for requests in flight */

struct bench {
    const struct args *args;
    struct client *client;
    struct bench_options options;
    struct load_field *field;
    struct bench_result result;
    struct load_tally before; /* the totals one second ago */
    struct buffer each;       /* struct bench_second */
    struct progress progress; /* progress of the fill phase */
    bool shows, interrupted;
    uint64_t moved_ns; /* when a server was last connected, or a key last stored; see is_stuck() */
    uint64_t made;
};

static const struct mix filling = {.name = "fill", .percent = {[MIX_INSERT] = 100}};

/* --- a run --- */

/* sockets: one per client and server. The threads take ownership. */
static void create(struct bench *b, const struct load_plan *all, unsigned threads,
                   const struct load_socket *sockets, struct load_thread **ret_threads)
{
    for (unsigned i = 0; i < threads; i++) {
        struct load_plan plan = *all;
        plan.clients = all->clients / threads + (i < all->clients % threads);
        plan.rate = all->rate / threads + (i < all->rate % threads);
        plan.seed = load_now_ns() + i;
        ret_threads[i] = load_create(b->field, &plan, sockets);
        sockets += plan.clients * b->field->servers;
    }
}

/* Records the results since the last call as one more second. */
static void take_second(struct bench *b, struct load_thread **threads, unsigned count)
{
    MEM_AUTO struct load_tally *now = mem_zalloc(sizeof(*now));
    MEM_AUTO struct histogram *since = mem_alloc(sizeof(*since)), *all = mem_zalloc(sizeof(*all));
    struct bench_second second = {0};
    uint64_t errors = 0, requests = 0;
    for (unsigned i = 0; i < count; i++)
        load_add(threads[i], now);
    for (unsigned op = 0; op < MIX_COUNT; op++) {
        *since = now->latency_ns[op];
        histogram_less(since, &b->before.latency_ns[op]);
        histogram_merge(all, since);
        second.operations[op] = bench_latency(since);
        second.operations[op].requests = now->in_time[op] - b->before.in_time[op];
        requests += second.operations[op].requests;
        second.errors += now->errors[op] - b->before.errors[op];
        errors += now->errors[op];
    }
    second.all = bench_latency(all);
    second.all.requests = requests;
    buffer_append(&b->each, &second, sizeof(second));
    b->before = *now;
    if (b->shows) {
        BUFFER_AUTO struct buffer line = {0};
        bench_append_second(&line, &second, (unsigned)(b->each.len / sizeof(second)), errors);
        fprintf(stderr, "\r%.*s \033[K", (int)line.len, (const char *)line.data);
    }
}

/* Opens all sockets. Those to unreachable servers stay unconnected, if other servers answer. */
static int open_all(struct bench *b, unsigned clients, struct load_socket *sockets,
                    struct failure *failure)
{
    const struct load_field *f = b->field;
    bool away[LOAD_SERVERS_MAX] = {0}, any = false;
    unsigned wanted = clients * f->servers;
    int st = 0;
    for (unsigned i = 0; i < f->servers; i++)
        away[i] = !load_owns(f, i);
    for (unsigned i = 0; i < wanted; i++)
        sockets[i] = (struct load_socket){.fd = -1};
    for (unsigned i = 0; i < wanted; i++) {
        if (away[i % f->servers])
            continue;
        st = bench_servers_open(b->client, f, i % f->servers, failure, &sockets[i]);
        if (st < 0 && !bench_servers_is_away(st))
            break;
        away[i % f->servers] = st < 0;
        any = any || st == 0;
    }
    if (any && (st == 0 || bench_servers_is_away(st)))
        return 0;
    for (unsigned i = 0; i < wanted; i++)
        load_socket_close(&sockets[i]);
    return st;
}

/* Whether --timeout has passed without a connected server or, while filling, without a stored
 * key. */
static bool is_stuck(struct bench *b, bool fills, struct load_thread **threads, unsigned count)
{
    uint64_t now_ns = load_now_ns(), made = inserts_stored(b->field->inserts);
    unsigned connected = 0;
    for (unsigned i = 0; i < count; i++)
        connected += load_connected(threads[i]);
    if (fills ? made != b->made : connected > 0)
        b->moved_ns = now_ns;
    b->made = made;
    return b->client->timeout_ms > 0 && now_ns - b->moved_ns > b->client->timeout_ms * 1000000;
}

/* The first SIGINT ends the load. A second one also ends the wait for replies. */
static void look_at_interrupt(struct bench *b)
{
    if (!interrupt_pending())
        return;
    atomic_store(&b->field->abandon, b->interrupted);
    b->interrupted = true;
    interrupt_clear();
}

static void end_now(struct load_field *f)
{
    uint64_t now_ns = load_now_ns();
    if (now_ns < atomic_load(&f->end_ns))
        atomic_store(&f->end_ns, now_ns);
}

static bool all_over(struct load_thread *const *threads, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        if (!load_is_over(threads[i]))
            return false;
    return true;
}

/* Supervises the run until all threads finish. Returns false if the run got stuck. */
static bool attend(struct bench *b, bool fills, struct load_thread **threads, unsigned count)
{
    struct load_field *f = b->field;
    uint64_t second_ns = f->start_ns + SECOND_NS;
    bool stuck = false;
    b->moved_ns = f->start_ns;
    while (!all_over(threads, count)) {
        uint64_t now_ns = load_now_ns(), left_ms = (second_ns - now_ns) / 1000000 + 1;
        interrupt_poll(NULL, 0, second_ns > now_ns && left_ms < LOOK_MS ? (int)left_ms : LOOK_MS);
        uint64_t made = inserts_stored(f->inserts);
        if (fills)
            progress_update(&b->progress, made, b->options.keys, made);
        else if (load_now_ns() >= second_ns && second_ns <= atomic_load(&f->end_ns)) {
            take_second(b, threads, count);
            second_ns += SECOND_NS;
        }
        look_at_interrupt(b);
        stuck = stuck || is_stuck(b, fills, threads, count);
        if (b->interrupted || stuck)
            end_now(f);
        if (stuck || (b->interrupted && fills))
            atomic_store(&f->abandon, true);
    }
    end_now(f);
    return !stuck;
}

static int run(struct bench *b, const struct load_plan *plan, unsigned threads, uint64_t for_ns,
               struct failure *failure)
{
    struct load_field *f = b->field;
    struct load_thread *running[THREADS_MAX];
    struct failure last;
    MEM_AUTO struct load_socket *sockets =
        mem_alloc((size_t)plan->clients * f->servers * sizeof(*sockets));
    int st = open_all(b, plan->clients, sockets, failure);
    if (st < 0)
        return st;
    create(b, plan, threads, sockets, running);
    f->start_ns = load_now_ns();
    atomic_store(&f->end_ns, for_ns > 0 ? f->start_ns + for_ns : UINT64_MAX);
    for (unsigned i = 0; i < threads; i++)
        load_start(running[i]);
    struct bench_renew *renew = bench_renew_start(b->client, f, running, threads);
    bool stuck = !attend(b, plan->mix == &filling, running, threads);
    bench_renew_stop(renew, &last);
    b->result.seconds = (double)(atomic_load(&f->end_ns) - f->start_ns) / 1e9;
    for (unsigned i = 0; i < threads; i++) {
        double busy;
        load_end(running[i], &b->result.tally, &busy);
        b->result.busy = busy > b->result.busy ? busy : b->result.busy;
    }
    if (!stuck)
        return 0;
    if (last.text[0] != '\0')
        return failure_set(failure, ST_CLOSED, "gave up after %" PRIu64 " ms. %s",
                           b->client->timeout_ms, last.text);
    return failure_set(failure, ST_TIMEOUT,
                       "%s%s did not answer within %" PRIu64 " ms. --timeout waits longer.",
                       f->names[0], f->servers > 1 ? ", or another node of its cluster," : "",
                       b->client->timeout_ms);
}

/* Writes the keys that the run will read, unless they exist with values of the right size. */
static int fill(struct bench *b, struct failure *failure)
{
    const struct bench_options *o = &b->options;
    enum bench_keys keys;
    int st = bench_keys_look(b->client, b->field, o->keys, o->value_bytes, failure, &keys);
    if (st < 0 || keys == BENCH_KEYS_THERE)
        return st;
    uint64_t under = FILL_BYTES / FILL_CLIENTS / o->value_bytes;
    struct load_plan plan = {
        .mix = &filling,
        .clients = FILL_CLIENTS,
        .underway = under > FILL_UNDER ? FILL_UNDER
                    : under > 0        ? (unsigned)under
                                       : 1,
        .value_bytes = o->value_bytes,
        .repeats = true,
    };
    b->field->inserts = inserts_create(0, o->keys, false);
    fprintf(stderr, "torc: makes %" PRIu64 " %s \"bench:...\" %s.\n",
            COUNTED(o->keys, "key", "keys"),
            keys == BENCH_KEYS_LACK ? "first" : "again, as values there have other sizes");
    progress_start(&b->progress, 0);
    st = run(b, &plan, 1, 0, failure);
    progress_end(&b->progress);
    uint64_t made = inserts_stored(b->field->inserts);
    if (st == 0 && made < o->keys && !b->interrupted)
        st = failure_set(failure, ST_INVALID, "only %" PRIu64 " %s could be made: %s",
                         COUNTED(made, "key", "keys"), b->result.tally.error);
    b->result.tally = (struct load_tally){0};
    b->result.busy = b->result.seconds = 0;
    return st;
}

static int measure(struct bench *b, struct failure *failure)
{
    const struct bench_options *o = &b->options;
    struct load_plan plan = {
        .mix = b->result.mix,
        .spread = o->spread,
        .clients = (unsigned)o->clients,
        .underway = (unsigned)o->pipeline,
        .rate = o->rate,
        .value_bytes = o->value_bytes,
        .wait_ns = WAIT_NS,
        .patience_ns = b->client->timeout_ms * 1000000,
    };
    if (mix_writes(b->result.mix) && o->clients * o->pipeline * o->value_bytes > SENT_BYTES)
        return failure_set(failure, ST_LIMIT,
                           "%" PRIu64 " requests under way with values of %" PRIu64
                           " bytes need more than 1 GiB here: take fewer --clients or a smaller "
                           "--pipeline.",
                           o->clients * o->pipeline, o->value_bytes);
    uint64_t threads = o->threads > 0 ? o->threads : 1;
    threads = threads > o->clients ? o->clients : threads;
    threads = o->rate > 0 && threads > o->rate ? o->rate : threads;
    uint64_t next = o->keys;
    int st = b->result.mix->percent[MIX_INSERT] > 0
                 ? bench_keys_next(b->client, b->field, o->keys, failure, &next)
                 : 0;
    if (st < 0)
        return st;
    inserts_free(b->field->inserts);
    b->field->inserts = inserts_create(next, LOAD_KEYS_MAX, true);
    b->shows = isatty(STDERR_FILENO);
    st = run(b, &plan, (unsigned)threads, o->for_ms * 1000000, failure);
    if (b->shows)
        fputs("\r\033[K", stderr);
    return st;
}

/* `failure` is NULL if the run succeeded. */
static void print(struct bench *b, const struct failure *failure)
{
    struct bench_result *r = &b->result;
    BUFFER_AUTO struct buffer text = {0};
    r->options = &b->options;
    r->server = b->field->names[0];
    r->failure = failure != NULL ? failure->text : NULL;
    r->each = (const struct bench_second *)(const void *)b->each.data;
    r->each_count = (unsigned)(b->each.len / sizeof(struct bench_second));
    if (b->args->output == OUTPUT_JSON)
        bench_append_json(&text, r);
    else if (r->seconds > 0)
        bench_append_table(&text, r);
    print_buffer(stdout, &text);
}

/* Many clients need many sockets. */
static void raise_limit(void)
{
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur < files.rlim_max) {
        files.rlim_cur = files.rlim_max;
        setrlimit(RLIMIT_NOFILE, &files);
    }
}

static int run_all(struct bench *b, struct failure *failure)
{
    struct secure *secure = &b->client->secure;
    int st = secure->on ? secure_load(secure, failure, &secure->context) : 0;
    if (st == 0)
        st = bench_servers_greet(b->client, failure);
    if (st == 0)
        st = bench_servers_find(b->client, b->field, failure, &b->result.servers);
    client_disconnect(b->client);
    if (st == 0 && mix_reads(b->result.mix))
        st = fill(b, failure);
    return st < 0 || b->interrupted ? st : measure(b, failure);
}

int bench_run(const struct args *args, struct client *client)
{
    struct failure failure;
    struct bench b = {.args = args, .client = client, .options = args->bench};
    const char *name = args->operand_count > 0 ? args->operands[0] : "a";
    b.result.mix = mix_find(slice_str(name));
    if (args->operand_count > 1 || b.result.mix == NULL) {
        failure_set(&failure, ST_INVALID,
                    "bench takes one of a, b, c, d, e, f (the loads of YCSB), get, set and incr, "
                    "not \"%s\".",
                    args->operands[args->operand_count - 1]);
        failure_print(&failure);
        return CLI_ERROR;
    }
    if (!mix_reads(b.result.mix) && !mix_writes(b.result.mix))
        options_warn_unused(args->given, OPTION_VALUE_BYTES, "on counters");
    if (b.options.threads > b.options.clients ||
        (b.options.rate > 0 && b.options.threads > b.options.rate))
        options_warn_unused(args->given, OPTION_THREADS,
                            "beyond the number of --clients or --rate");
    if (!b.options.spread_given)
        b.options.spread = b.result.mix->spread;
    interrupt_install();
    raise_limit();
    b.field = mem_zalloc(sizeof(*b.field));
    int st = run_all(&b, &failure);
    print(&b, st < 0 ? &failure : NULL);
    tls_context_unref(client->secure.context);
    client->secure.context = NULL;
    inserts_free(b.field->inserts);
    free(b.field);
    buffer_free(&b.each);
    if (st < 0)
        failure_print(&failure);
    bool errors = b.result.tally.error[0] != '\0' || bench_unanswered(&b.result.tally) > 0;
    return b.interrupted || st == ST_AGAIN ? CLI_INTERRUPTED
           : st < 0 || errors              ? CLI_ERROR
                                           : CLI_OK;
}
