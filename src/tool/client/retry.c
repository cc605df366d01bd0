#include "client/retry.h"

#include <stdio.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/number.h"
#include "client/interrupt.h"
#include "client/now.h"

#define CLUSTER_TIMEOUT_MS  5000 /* the servers' defaults, as in node/timing.h */
#define ELECTION_TIMEOUT_MS 300
#define STANDALONE_LATE_MS  500 /* for the commands that a closed connection has left behind */

static const struct {
    const char *word;
    enum retry_class class;
} errors[] = {
    {"BUSY", RETRY_TEMPORARY},        {"CLOCKSKEW", RETRY_TEMPORARY},
    {"CLUSTERDOWN", RETRY_TEMPORARY}, {"LOADING", RETRY_TEMPORARY},
    {"MASTERDOWN", RETRY_TEMPORARY},  {"NOMASTERLINK", RETRY_TEMPORARY},
    {"NOTSAFE", RETRY_TEMPORARY},     {"SESSIONLIMIT", RETRY_TEMPORARY},
    {"TRYAGAIN", RETRY_TEMPORARY},    {"UNCERTAIN", RETRY_UNCERTAIN},
    {"DISKFULL", RETRY_LASTING},      {"MOVED", RETRY_LASTING},
    {"DENIED", RETRY_FATAL},          {"MISCONF", RETRY_FATAL},
    {"NOAUTH", RETRY_FATAL},          {"NOPERM", RETRY_FATAL},
    {"NOREPLICAS", RETRY_FATAL},      {"OOM", RETRY_FATAL},
    {"READONLY", RETRY_FATAL},
};

enum retry_class retry_class_of(const struct resp_reply *reply)
{
    static const char aborted[] = "EXECABORT Transaction discarded because of:";
    struct resp_reply cause = *reply;
    if (client_error_is(reply, aborted) && reply->len > sizeof(aborted)) {
        cause.data += sizeof(aborted); /* and the space */
        cause.len -= sizeof(aborted);
    }
    for (size_t i = 0; reply->type == RESP_REPLY_ERROR && i < ARRAY_SIZE(errors); i++)
        if (client_error_is(&cause, errors[i].word))
            return errors[i].class;
    return RETRY_OWN;
}

bool retry_helps(const struct resp_reply *reply)
{
    enum retry_class class = retry_class_of(reply);
    return class == RETRY_TEMPORARY || class == RETRY_UNCERTAIN;
}

void retry_accept_applied(struct resp_reply *reply)
{
    static const char *const applied[] = {
        "ERR A node was sent before", "ERR The restore of this key with this token is over.",
        "ERR the keyspace exists already", "ERR Library not found"};
    for (size_t i = 0; i < ARRAY_SIZE(applied); i++)
        if (client_error_is(reply, applied[i]))
            reply->type = RESP_REPLY_STATUS;
}

bool retry_is_loss(int status)
{
    return status == ST_CLOSED || status == ST_TIMEOUT || status == ST_IO;
}

/* `is_silent`: only if it is the first failure. */
static int await_turn(struct retry *r, bool is_silent, struct failure *failure)
{
    if (interrupt_pending())
        return failure_set(failure, ST_AGAIN, "interrupted.");
    bool was_said = r->failures > 0 && r->is_said;
    r->is_said = r->failures > 0 || !is_silent;
    if (r->is_said && !was_said)
        fprintf(stderr, "torc: %s%s Trying again.\n", failure->text, failure_full_stop(failure));
    if (r->failures++ == 0)
        r->since_ms = now_ms();
    else if (r->timeout_ms > 0 && now_ms() - r->since_ms > RETRY_TIMEOUTS * r->timeout_ms)
        return failure->status;
    else
        interrupt_poll(NULL, 0, RETRY_PAUSE_MS);
    return 0;
}

int retry_wait(struct retry *r, struct failure *failure)
{
    return await_turn(r, false, failure);
}

/* The time limit of an uncertain write (docs/reference/guarantees.md). If the user may not ask for
 * it, --timeout stands in: that has to exceed it anyway. */
static int ask_late_ms(struct client *client, struct failure *failure, uint64_t *ret_ms)
{
    REPLY_AUTO struct resp_reply hello = {0}, timeout = {0}, election = {0};
    uint64_t ms = client->timeout_ms > CLUSTER_TIMEOUT_MS ? client->timeout_ms : CLUSTER_TIMEOUT_MS;
    uint64_t election_ms = 0;
    int st = client_call_words(client, failure, &hello, 1, (const char *[]){"HELLO"});
    bool is_cluster = client_hello_clustered(&hello);
    if (is_cluster)
        st = client_call_words(client, failure, &timeout, 3,
                               (const char *[]){"CONFIG", "GET", "cluster-timeout"});
    if (timeout.count == 2 &&
        number_parse_duration(resp_reply_text(&timeout.items[1]), 1, &ms) == 0 &&
        ms == CLUSTER_TIMEOUT_MS) /* only the default grows */
        st = client_call_words(client, failure, &election, 3,
                               (const char *[]){"CLUSTER", "GET", "election-timeout"});
    if (number_parse_duration(resp_reply_text(&election), 1, &election_ms) == 0 &&
        election_ms > ELECTION_TIMEOUT_MS)
        ms += 2 * (election_ms - ELECTION_TIMEOUT_MS);
    if (st == 0)
        *ret_ms = is_cluster ? ms : STANDALONE_LATE_MS;
    return st;
}

int retry_reconnect(struct retry *r, struct client *client, bool is_uncertain,
                    struct failure *failure)
{
    uint64_t failed_ms = now_ms(), late_ms = 0;
    bool is_closed = client->connection != NULL ? connection_is_closed(client->connection)
                                                : failure->status != ST_TIMEOUT;
    int st;
    do {
        client_disconnect(client);
        if (await_turn(r, is_closed, failure) < 0)
            return failure->status;
        st = client_connect(client, failure);
        if (st == 0 && is_uncertain)
            st = ask_late_ms(client, failure, &late_ms);
    } while (st < 0 && st != ST_DENIED); /* also a host name that is gone for a while */
    if (st == 0 && now_ms() - failed_ms + STANDALONE_LATE_MS < late_ms)
        fprintf(stderr, "torc: %s%s Waiting up to %.1f s, since writes may still take effect.\n",
                failure->text, failure_full_stop(failure), (double)late_ms / 1000);
    while (st == 0 && now_ms() - failed_ms < late_ms)
        if (interrupt_poll(NULL, 0, RETRY_PAUSE_MS) < 0 && interrupt_pending())
            st = failure_set(failure, ST_AGAIN, "interrupted.");
    if (st == 0 && connection_is_closed(client->connection)) /* by the server's `timeout` */
        return retry_reconnect(r, client, false, failure);
    return st;
}

static int call(struct client *client, bool writes, size_t argc, const struct slice *argv,
                struct failure *failure, struct resp_reply *ret_reply)
{
    bool was_uncertain = false;
    for (struct retry retry = {.timeout_ms = client->timeout_ms};;) {
        struct resp_reply reply = {0};
        int st = client_call(client, argc, argv, failure, &reply);
        bool has_reply = st == 0;
        bool is_due = client->retries && (has_reply ? retry_helps(&reply) : retry_is_loss(st));
        bool is_uncertain = writes && retry_class_of(&reply) != RETRY_TEMPORARY;
        if (was_uncertain)
            retry_accept_applied(&reply);
        if (is_due && has_reply)
            failure_set(failure, ST_CLOSED, "the server answers: %s", (const char *)reply.data);
        if (is_due) {
            was_uncertain |= is_uncertain;
            st = retry_reconnect(&retry, client, is_uncertain, failure);
            client->retries = st == 0;
        }
        if (has_reply && (!is_due || st == ST_CLOSED)) {
            *ret_reply = reply;
            return 0;
        }
        resp_reply_free(&reply);
        if (st < 0)
            return st;
    }
}

static int call_words(struct client *client, bool writes, size_t argc, const char *const *words,
                      struct failure *failure, struct resp_reply *ret_reply)
{
    MEM_AUTO struct slice *argv = mem_alloc(argc * sizeof(*argv));
    for (size_t i = 0; i < argc; i++)
        argv[i] = slice_str(words[i]);
    return call(client, writes, argc, argv, failure, ret_reply);
}

int retry_call(struct client *client, size_t argc, const struct slice *argv,
               struct failure *failure, struct resp_reply *ret_reply)
{
    return call(client, true, argc, argv, failure, ret_reply);
}

int retry_call_words(struct client *client, struct failure *failure, struct resp_reply *ret_reply,
                     size_t argc, const char *const *words)
{
    return call_words(client, true, argc, words, failure, ret_reply);
}

int retry_read(struct client *client, size_t argc, const struct slice *argv,
               struct failure *failure, struct resp_reply *ret_reply)
{
    return call(client, false, argc, argv, failure, ret_reply);
}

int retry_read_words(struct client *client, struct failure *failure, struct resp_reply *ret_reply,
                     size_t argc, const char *const *words)
{
    return call_words(client, false, argc, words, failure, ret_reply);
}
