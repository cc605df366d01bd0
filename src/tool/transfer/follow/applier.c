#include "transfer/follow/applier.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"
#include "base/number.h"
#include "client/keyspaces.h"
#include "client/now.h"
#include "client/retry.h"
#include "client/sink.h"
#include "types/leaf.h"

#define BATCH_WORDS_MAX       32768
#define BATCH_BYTES_MAX       ((size_t)2 << 20)
#define SESSION_MS_MAX        600000 /* a session lasts an hour; the rest is left for retries */
#define FAILURES_BEFORE_SPLIT 3      /* the batch may be too slow for cluster-timeout */
#define PROBE_TIMEOUT_PART    5

struct step {
    size_t offset, argc; /* in `words` */
    int database;
    bool starts_unit, goes_alone;
};

/* One command, or else the transaction of `count` steps. */
struct request {
    int database;
    size_t argc;
    const struct slice *argv;
    const struct step *steps;
    size_t count, half; /* half: where it can be split; 0: nowhere */
    bool is_uncertain;  /* an attempt may have been applied */
    struct resp_reply reply;
};

void applier_add(struct applier *a, int database, size_t argc, const struct slice *argv)
{
    const struct step step = {
        .offset = a->words.len,
        .argc = argc,
        .database = database,
        .starts_unit = a->steps.len == a->whole_steps * sizeof(step),
        .goes_alone = slice_is_word(argv[0], "flushdb") || slice_is_word(argv[0], "swapdb") ||
                      slice_is_word(argv[0], "function"),
    };
    buffer_append(&a->steps, &step, sizeof(step));
    for (size_t i = 0; i < argc; i++)
        leaf_append_word(&a->words, argv[i]);
    a->word_count += argc;
}

void applier_end_unit(struct applier *a)
{
    a->whole_steps = a->steps.len / sizeof(struct step);
}

bool applier_is_full(const struct applier *a)
{
    return a->word_count >= BATCH_WORDS_MAX || a->words.len >= BATCH_BYTES_MAX;
}

void applier_done(struct applier *a)
{
    buffer_free(&a->steps);
    buffer_free(&a->words);
    buffer_free(&a->argv);
}

/* Valid until the next call. */
static const struct slice *argv_of(struct applier *a, const struct step *step)
{
    struct slice *argv = (void *)buffer_reserve(&a->argv, step->argc * sizeof(*argv));
    struct slice words = leaf_from(buffer_slice(&a->words), step->offset);
    for (size_t i = 0; i < step->argc; i++)
        CHECK(leaf_take_word(&words, &argv[i]));
    return argv;
}

/* --- one attempt. ST_DENIED is a refusal; any other failure may pass --- */

static int check_reply(const struct resp_reply *reply, size_t argc, const struct slice *argv,
                       struct failure *failure)
{
    struct sink_mark name, key = {0};
    if (reply->type != RESP_REPLY_ERROR)
        return 0;
    if (retry_helps(reply) || retry_class_of(reply) == RETRY_LASTING)
        return failure_set(failure, ST_CLOSED, "Torc answers: %s", (const char *)reply->data);
    sink_mark_key(&name, argv[0]);
    if (argc > 1)
        sink_mark_key(&key, argv[1]);
    return failure_set(failure, ST_DENIED, "Torc refuses %s%s%s: %s%s", name.key,
                       argc > 1 ? " " : "", key.key, (const char *)reply->data,
                       client_advice(reply));
}

static int check_step(struct applier *a, const struct resp_reply *reply, const struct step *step,
                      struct failure *failure)
{
    if (reply->type != RESP_REPLY_ERROR)
        return 0;
    return check_reply(reply, step->argc, argv_of(a, step), failure);
}

static int enter_database(struct applier *a, int database, struct failure *failure)
{
    char name[NUMBER_TEXT_MAX];
    bool created = false;
    snprintf(name, sizeof(name), "%d", database);
    int st = client_connect(a->client, failure);
    if (st == 0 && database != APPLIER_OWN_KEYSPACE && database != a->client->keyspace)
        st = keyspaces_use(a->client, name, true, failure, &created);
    if (created)
        keyspaces_tell_created(a->client);
    return st < 0 && st != ST_TIMEOUT ? ST_CLOSED : st; /* a node that is starting refuses SELECT */
}

/* Waits for MULTI's reply: if that failed, pipelined writes would run without their number. */
static int begin_transaction(struct applier *a, struct failure *failure)
{
    REPLY_AUTO struct resp_reply id = {0}, begun = {0};
    bool is_new = a->session[0] == '\0';
    const struct slice session[] = {slice_str("SESSION"), slice_str(is_new ? "NEW" : a->session)};
    const struct slice multi = slice_str("MULTI");
    int st = client_call(a->client, 2, session, failure, &id);
    if (st == 0)
        st = check_reply(&id, 1, session, failure);
    if (st < 0)
        return st;
    if (is_new && id.data != NULL) {
        snprintf(a->session, sizeof(a->session), "%s", (const char *)id.data);
        a->session_ms = now_ms();
    }
    st = client_call(a->client, 1, &multi, failure, &begun);
    return st < 0 ? st : check_reply(&begun, 1, &multi, failure);
}

/* Whether a SELECT follows step i. The last one returns to the first step's database. */
static bool selects_after(const struct request *r, size_t i)
{
    return r->steps[i].database != r->steps[(i + 1) % r->count].database;
}

static void queue_transaction(struct applier *a, const struct request *r)
{
    struct connection *connection = a->client->connection;
    char number[NUMBER_TEXT_MAX];
    for (size_t i = 0; i < r->count; i++) {
        connection_queue(connection, r->steps[i].argc, argv_of(a, &r->steps[i]));
        if (!selects_after(r, i))
            continue;
        snprintf(number, sizeof(number), "%d", r->steps[(i + 1) % r->count].database);
        connection_queue(connection, 2, (struct slice[]){slice_str("SELECT"), slice_str(number)});
    }
    snprintf(number, sizeof(number), "%" PRIu64, a->request);
    connection_queue(connection, 3,
                     (struct slice[]){slice_str("REQ"), slice_str(number), slice_str("EXEC")});
}

static int attempt_transaction(struct applier *a, struct request *r, struct failure *failure)
{
    int st = begin_transaction(a, failure), queued = 0;
    if (st < 0)
        return st;
    queue_transaction(a, r);
    for (size_t i = 0; i < r->count; i++) {
        for (int left = 1 + selects_after(r, i); st == 0 && left > 0; left--) {
            REPLY_AUTO struct resp_reply reply = {0};
            st = connection_receive(a->client->connection, failure, &reply);
            if (queued == 0)
                queued = check_step(a, &reply, &r->steps[i], failure);
        }
    }
    if (st == 0)
        st = connection_receive(a->client->connection, failure, &r->reply);
    r->is_uncertain |= st < 0 || retry_class_of(&r->reply) == RETRY_UNCERTAIN;
    if (st < 0 || client_error_is(&r->reply, "REPLYGONE"))
        return st;
    return queued < 0 ? queued : check_step(a, &r->reply, r->steps, failure);
}

static int attempt_command(struct applier *a, struct request *r, struct failure *failure)
{
    if (r->is_uncertain &&
        (slice_is_word(r->argv[0], "swapdb") || slice_is_word(r->argv[0], "flushdb")))
        return failure_set(
            failure, ST_DENIED,
            "a flush or SWAPDB got no reply, and could still take effect after later writes.");
    int st = client_call(a->client, r->argc, r->argv, failure, &r->reply);
    r->is_uncertain |= st < 0 || retry_class_of(&r->reply) == RETRY_UNCERTAIN;
    if (st < 0 || client_error_is(&r->reply, "ERR Library not found")) /* a repeated DELETE */
        return st;
    return check_reply(&r->reply, r->argc, r->argv, failure);
}

/* --- retries --- */

/* Checks that an open connection still works. A node that hangs is noticed here after a part of the
 * timeout. A write gets all of it, since giving up on one leaves its outcome unknown. */
static int probe(struct client *client, struct failure *failure)
{
    REPLY_AUTO struct resp_reply pong = {0};
    if (client->connection != NULL && connection_is_closed(client->connection))
        client_disconnect(client);
    if (client->connection == NULL || client->servers == NULL || client->servers->count < 2)
        return 0;
    connection_set_timeout(client->connection, client->timeout_ms / PROBE_TIMEOUT_PART);
    int st = client_call_words(client, failure, &pong, 1, (const char *[]){"PING"});
    if (st == 0)
        connection_set_timeout(client->connection, client->timeout_ms);
    return st;
}

static void prefer_next_server(struct client *client)
{
    const struct address_list *all = client->servers;
    for (unsigned i = 0; all != NULL && i < all->count; i++) {
        if (address_equal(&all->items[i], &client->address)) {
            client->address = all->items[(i + 1) % all->count];
            return;
        }
    }
}

/* Returns ST_RANGE if nothing was applied, and its halves should be tried. */
static int send_request(struct applier *a, struct request *r, struct failure *failure)
{
    struct retry retry = {.timeout_ms = a->client->timeout_ms};
    for (;;) {
        int st = probe(a->client, failure);
        if (st == 0)
            st = enter_database(a, r->database, failure);
        if (st == 0)
            st = (r->argv != NULL ? attempt_command : attempt_transaction)(a, r, failure);
        if (st == 0)
            return 0;
        bool may_split = r->half > 0 && !r->is_uncertain && r->reply.type == RESP_REPLY_ERROR;
        resp_reply_free(&r->reply);
        client_disconnect(a->client);
        if (st == ST_TIMEOUT)
            prefer_next_server(a->client);
        if (may_split && (st == ST_DENIED || retry.failures >= FAILURES_BEFORE_SPLIT))
            return ST_RANGE;
        if (st == ST_DENIED || retry_wait(&retry, failure) < 0)
            return failure->status;
    }
}

int applier_call(struct applier *a, int database, size_t argc, const struct slice *argv,
                 struct failure *failure, struct resp_reply *ret_reply)
{
    struct request r = {.database = database, .argc = argc, .argv = argv};
    int st = send_request(a, &r, failure);
    if (st == 0)
        *ret_reply = r.reply;
    return st;
}

static int check_results(struct applier *a, const struct request *r, struct failure *failure)
{
    if (client_error_is(&r->reply, "REPLYGONE")) {
        a->lost_replies += r->count;
        return 0;
    }
    for (size_t i = 0, at = 0; i < r->count; i++) {
        for (int left = 1 + selects_after(r, i); left > 0; left--) {
            if (at == r->reply.count)
                return failure_set(failure, ST_PROTOCOL, "Torc's reply to EXEC is too short.");
            const struct resp_reply *reply = &r->reply.items[at++];
            a->empty_replies += reply->type == RESP_REPLY_ARRAY && reply->count == 0;
            if (check_step(a, reply, &r->steps[i], failure) < 0)
                return ST_DENIED;
        }
    }
    return 0;
}

static int apply_batch(struct applier *a, const struct step *steps, size_t count,
                       struct failure *failure)
{
    struct request r = {.database = steps[0].database, .steps = steps, .count = count};
    for (size_t i = 1; i < count && r.half < count / 2; i++)
        if (steps[i].starts_unit)
            r.half = i;
    if (now_ms() - a->session_ms > SESSION_MS_MAX)
        a->session[0] = '\0';
    a->request++;
    int st = send_request(a, &r, failure);
    if (st == 0)
        st = check_results(a, &r, failure);
    resp_reply_free(&r.reply);
    if (st != ST_RANGE)
        return st;
    st = apply_batch(a, steps, r.half, failure);
    return st < 0 ? st : apply_batch(a, steps + r.half, count - r.half, failure);
}

int applier_flush(struct applier *a, struct failure *failure)
{
    const struct step *steps = (const void *)a->steps.data;
    int st = 0;
    for (size_t at = 0, end; st == 0 && at < a->whole_steps; at = end) {
        const struct step *first = &steps[at];
        end = at + 1;
        if (first->goes_alone) {
            REPLY_AUTO struct resp_reply reply = {0};
            st = applier_call(a, first->database, first->argc, argv_of(a, first), failure, &reply);
            continue;
        }
        while (end < a->whole_steps && !steps[end].goes_alone)
            end++;
        st = apply_batch(a, first, end - at, failure);
    }
    buffer_clear(&a->steps);
    buffer_clear(&a->words);
    a->whole_steps = a->word_count = 0;
    return st;
}
