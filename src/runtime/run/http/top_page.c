#include "run/http/top_page.h"

#include <stdlib.h>

#include "acl/users.h"
#include "base/mem.h"
#include "base/status.h"
#include "command/access/permit.h"
#include "command/session_state.h"
#include "command/unconfirmed.h"
#include "net/os.h"
#include "run/shard/shard_thread.h"
#include "wire/resp_json.h"

#define QUERIES_MAX   (HTTP_READERS_MAX / 4) /* the rest stays free for probes and other pages */
#define WAIT_US       5000000
#define STEP_US       2000

#define LOG_IN_TEXT   "Log in as a user that has a password and may run STATUS and TOP."
#define STOPPING_TEXT "This node is about to stop."

/* A query is free when it is neither awaited nor running. It keeps running after its viewer has
 * left, so at most QUERIES_MAX commands queue up behind a hung shard. */
struct query {
    struct top_page *page;
    struct http_later later; /* the HTTP thread owns this and the next two */
    bool awaited;
    uint64_t due_us;
    atomic_bool running; /* while true, the shard owns the fields below */
    struct env_task task;
    struct env_timer timer;
    struct user *user; /* as it was when its password was checked; NULL: no login */
    struct http_reader viewer;
    struct session *session;
    struct resp_reply_reader *replies;
    struct http_answer answer;
};

struct top_page {
    struct shard_thread *thread;
    bool closed; /* owned by the shard */
    struct query queries[QUERIES_MAX];
};

/* --- on the shard --- */

static void finish(struct query *q)
{
    loop_timer_cancel(q->page->thread->loop, &q->timer);
    session_free(q->session);
    q->session = NULL;
    atomic_store(&q->running, false);
}

static void fail(struct query *q, unsigned status, const char *text)
{
    http_say(&q->answer, status, text);
    finish(q);
}

static void take_reply(struct query *q, const struct resp_reply *reply)
{
    if (reply->type != RESP_REPLY_ERROR) {
        q->answer = (struct http_answer){.status = 200, .type = "application/json"};
        resp_json_append(&q->answer.made, reply);
        finish(q);
        return;
    }
    const char *error = (const char *)reply->data;
    if (!reply_begins(resp_reply_text(reply), "NOPERM "))
        fail(q, 503, error);
    else if (q->user == NULL)
        fail(q, 401, LOG_IN_TEXT);
    else
        fail(q, 403, "This user may not run TOP: ACL SETUSER with +top allows it.");
}

/* Polls the session, so that the shard's turn needs no hook for these rare requests. */
static void step(struct env_timer *timer)
{
    struct query *q = container_of(timer, struct query, timer);
    struct shard_thread *t = q->page->thread;
    struct resp_reply reply;
    session_run(q->session);
    shard_thread_yield(t);
    for (struct iovec piece; session_output(q->session, &piece, 1) > 0;) {
        resp_reply_reader_feed(q->replies, slice_make(piece.iov_base, piece.iov_len));
        session_output_done(q->session, piece.iov_len);
    }
    int st = resp_reply_reader_next(q->replies, &reply);
    if (st == 0) {
        take_reply(q, &reply);
        resp_reply_free(&reply);
    } else if (st != ST_AGAIN || q->session->closing || q->session->reply.exceeded) {
        fail(q, 503, "The session that ran TOP was closed.");
    } else {
        loop_timer(t->loop, timer, loop_now(t->loop).mono_us + STEP_US);
    }
}

static void left_to_step(void *host)
{
}

static bool never_ended(void *host)
{
    return false;
}

static struct session *open_session(struct front *f, const struct http_reader *viewer)
{
    static const struct session_host_ops ops = {
        .wake = left_to_step, .close = left_to_step, .ended = never_ended};
    static const char command[] = "TOP\r\n";
    char peer[PEER_ADDRESS_TEXT_BYTES];
    void *to;
    size_t len;
    peer_address_format(&viewer->address, peer);
    const struct session_options options = {
        .ops = &ops, .peer = peer, .local = "", .fd = -1, .protocol = 3};
    struct session *s = session_create(f, &options);
    session_space(s, &to, &len);
    CHECK(len >= sizeof(command));
    memcpy(to, command, sizeof(command));
    session_received(s, strlen(command));
    return s;
}

/* Returns the user to run TOP as, or NULL. A viewer without a login is `default` only if a client
 * without a password or certificate would be. */
static const struct user *user_of(const struct front *f, const struct user *login)
{
    if (login == NULL) {
        const struct settings *s = __atomic_load_n(&f->node->settings, __ATOMIC_ACQUIRE);
        bool certified = s->tls == TLS_REQUIRED && s->tls_auth_clients == TLS_AUTH_YES;
        return permit_is_open(f) && !certified ? f->users->preset : NULL;
    }
    const struct user *now = users_find(f->users, slice_str(login->name));
    return unconfirmed_login_stands(login, now) ? now : NULL;
}

static void begin(struct env_task *task, struct shard *on)
{
    struct query *q = container_of(task, struct query, task);
    struct shard_thread *t = q->page->thread;
    const struct user *user = t->live ? user_of(t->front, q->user) : NULL;
    if (q->page->closed) {
        fail(q, 503, STOPPING_TEXT);
    } else if (!t->live) {
        fail(q, 503, "This node is still starting.");
    } else if (user == NULL) {
        fail(q, 401, LOG_IN_TEXT);
    } else {
        q->session = open_session(t->front, &q->viewer);
        permit_login(q->session, user);
        step(&q->timer);
    }
}

static void close_sessions(struct shard_thread *t, void *ctx)
{
    struct top_page *page = ctx;
    page->closed = true;
    for (struct query *q = page->queries; q < page->queries + QUERIES_MAX; q++)
        if (q->session != NULL)
            fail(q, 503, STOPPING_TEXT);
}

/* --- on the HTTP thread --- */

static bool on_poll(struct http_later *later, struct http_answer *ret_answer)
{
    struct query *q = container_of(later, struct query, later);
    if (!atomic_load(&q->running)) {
        *ret_answer = q->answer;
        q->answer = (struct http_answer){0};
    } else if (os_mono_us() >= q->due_us) {
        http_say(ret_answer, 503, "TOP did not reply in time: a shard is busy or stalled.");
    } else {
        return false;
    }
    return true;
}

static void on_release(struct http_later *later)
{
    container_of(later, struct query, later)->awaited = false;
}

/* Frees what the query's last use has left. */
static void query_done(struct query *q)
{
    user_unref(q->user);
    resp_reply_reader_free(q->replies);
    buffer_free(&q->answer.made);
}

void top_page_ask(struct top_page *page, const struct user *user, const struct http_reader *reader,
                  struct http_answer *ret_answer)
{
    for (struct query *q = page->queries; q < page->queries + QUERIES_MAX; q++) {
        if (q->awaited || atomic_load(&q->running))
            continue;
        query_done(q);
        q->user = user != NULL ? user_ref(user) : NULL;
        q->replies = resp_reply_reader_create(&resp_reply_default_limits);
        q->viewer = *reader;
        q->due_us = os_mono_us() + WAIT_US;
        q->awaited = true;
        atomic_store(&q->running, true);
        shard_thread_post(page->thread, &q->task);
        ret_answer->later = &q->later;
        return;
    }
    http_say(ret_answer, 503, "Too many requests are waiting for TOP.");
}

/* --- on the main thread --- */

struct top_page *top_page_create(struct shard_thread *thread)
{
    struct top_page *page = mem_zalloc(sizeof(*page));
    page->thread = thread;
    for (struct query *q = page->queries; q < page->queries + QUERIES_MAX; q++)
        *q = (struct query){
            .page = page, .later = {on_poll, on_release}, .task.run = begin, .timer.fire = step};
    return page;
}

void top_page_close(struct top_page *page)
{
    if (page->thread->started)
        shard_thread_call(page->thread, close_sessions, page);
}

void top_page_free(struct top_page *page)
{
    if (page == NULL)
        return;
    top_page_close(page); /* after a failed start the shard still runs */
    for (struct query *q = page->queries; q < page->queries + QUERIES_MAX; q++)
        query_done(q);
    free(page);
}
