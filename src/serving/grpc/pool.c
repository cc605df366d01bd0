#include "grpc/pool.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/number.h"
#include "base/status.h"
#include "command/access/permit.h"

#define BATCH_BYTES_MAX (4u << 20)
#define IDLE_S          10 /* a session that is idle for this long is freed */
#define PIECES          16

struct pool_command {
    struct list_node link;       /* in the pool's queue, then in its session's `sent` */
    struct list_node asker_link; /* in asker->commands, unless cancelled */
    struct pool_asker *asker;    /* NULL: cancelled */
    const struct user *user;
    struct buffer bytes; /* the RESP command; empty once fed to a session */
};

enum keyspace { KEYSPACE_NONE, KEYSPACE_ASKED, KEYSPACE_SELECTED };

struct pool_session {
    struct pool *pool;
    struct session *session;
    struct resp_reply_reader *reader;
    struct list_head sent; /* struct pool_command */
    enum session_state state;
    enum keyspace keyspace;
    bool runnable, closed;
    unsigned idle_s;
};

static void want_run(struct pool *pool)
{
    if (!list_linked(&pool->run_link))
        list_push_back(&pool->set->runnable, &pool->run_link);
}

static void want_replies(struct pool *pool)
{
    if (!list_linked(&pool->reply_link))
        list_push_back(&pool->set->replying, &pool->reply_link);
}

/* --- commands --- */

static void put_length(struct buffer *out, char type, size_t length)
{
    char digits[NUMBER_TEXT_MAX];
    buffer_append_u8(out, (uint8_t)type);
    buffer_append(out, digits, number_format_u64(digits, length));
    buffer_append(out, "\r\n", 2);
}

static void put_command(struct buffer *out, const struct slice *argv, unsigned argc)
{
    size_t bytes = NUMBER_TEXT_MAX;
    for (unsigned i = 0; i < argc; i++)
        bytes += argv[i].len + NUMBER_TEXT_MAX;
    buffer_reserve(out, bytes);
    put_length(out, '*', argc);
    for (unsigned i = 0; i < argc; i++) {
        put_length(out, '$', argv[i].len);
        buffer_append_slice(out, argv[i]);
        buffer_append(out, "\r\n", 2);
    }
}

static void command_free(struct pool_command *command)
{
    list_remove(&command->link);
    buffer_free(&command->bytes);
    free(command);
}

static void command_answer(struct pool_command *command, struct resp_reply *reply)
{
    struct pool_asker *asker = command->asker;
    list_remove(&command->asker_link);
    command_free(command);
    if (asker == NULL)
        return;
    asker->count--;
    asker->done(asker, reply);
}

/* Fails all commands in the list, except those that the done() callbacks add meanwhile. */
static void commands_fail(struct list_head *commands, struct slice error)
{
    struct resp_reply reply = {RESP_REPLY_ERROR, .data = (uint8_t *)error.data, .len = error.len};
    struct list_head failed;
    list_init(&failed);
    list_splice_back(&failed, commands);
    for (struct list_node *node; (node = list_first(&failed)) != NULL;)
        command_answer(list_entry(node, struct pool_command, link), &reply);
}

void pool_asker_init(struct pool_asker *asker,
                     void (*done)(struct pool_asker *, struct resp_reply *))
{
    *asker = (struct pool_asker){.done = done};
    list_init(&asker->commands);
}

void pool_ask(struct pool *pool, struct pool_asker *asker, const struct user *user,
              const struct slice *argv, unsigned argc)
{
    struct pool_command *command = mem_alloc(sizeof(*command));
    *command = (struct pool_command){.asker = asker, .user = user};
    put_command(&command->bytes, argv, argc);
    list_push_back(&pool->queue, &command->link);
    list_push_back(&asker->commands, &command->asker_link);
    asker->count++;
    want_run(pool);
}

void pool_cancel(struct pool_asker *asker)
{
    for (struct list_node *node; (node = list_pop_front(&asker->commands)) != NULL;) {
        struct pool_command *command = list_entry(node, struct pool_command, asker_link);
        command->asker = NULL;
        if (command->bytes.len > 0)
            command_free(command);
    }
    asker->count = 0;
}

bool pool_is_running(const struct pool_asker *asker)
{
    struct list_node *node = list_first(&asker->commands);
    return node != NULL && list_entry(node, struct pool_command, asker_link)->bytes.len == 0;
}

/* --- a session --- */

static void on_wake(void *host)
{
    struct pool_session *ps = host;
    ps->runnable = true;
    want_run(ps->pool);
    want_replies(ps->pool);
}

static void on_close(void *host)
{
    ((struct pool_session *)host)->closed = true;
    on_wake(host);
}

static bool on_ended(void *host)
{
    return false;
}

static const struct session_host_ops host_ops = {
    .wake = on_wake, .close = on_close, .ended = on_ended};

static struct pool_session *session_open(struct pool *pool)
{
    const struct pool_options *o = &pool->options;
    struct pool_session *ps = mem_zalloc(sizeof(*ps));
    const struct session_options options = {.ops = &host_ops,
                                            .host = ps,
                                            .peer = o->peer,
                                            .local = o->local,
                                            .fd = -1,
                                            .peer_local = o->peer_local};
    ps->pool = pool;
    ps->session = session_create(pool->set->front, &options);
    ps->session->lib_name = mem_strdup("etcd-port");
    ps->session->of_etcd_port = true;
    ps->reader = resp_reply_reader_create(&resp_reply_default_limits);
    ps->keyspace = o->logs_in ? KEYSPACE_SELECTED : KEYSPACE_NONE;
    list_init(&ps->sent);
    return ps;
}

static void session_close(struct pool_session **slot)
{
    struct pool_session *ps = *slot;
    *slot = NULL;
    session_free(ps->session);
    commands_fail(&ps->sent, slice_str("UNCERTAIN the session was closed"));
    resp_reply_reader_free(ps->reader);
    free(ps);
}

static bool is_idle(const struct pool_session *ps)
{
    return ps->state == SESSION_IDLE && list_empty(&ps->sent) && ps->keyspace != KEYSPACE_ASKED &&
           !ps->closed;
}

static void feed(struct pool_session *ps, struct buffer *bytes)
{
    for (size_t at = 0, len; at < bytes->len; at += len) {
        void *to;
        session_space(ps->session, &to, &len);
        len = len < bytes->len - at ? len : bytes->len - at;
        memcpy(to, bytes->data + at, len);
        session_received(ps->session, len);
    }
    buffer_free(bytes);
    ps->runnable = true;
    ps->idle_s = 0;
}

static void ask_keyspace(struct pool_session *ps)
{
    const struct pool_set *set = ps->pool->set;
    const struct settings *s = __atomic_load_n(&set->front->node->settings, __ATOMIC_ACQUIRE);
    const struct slice argv[] = {slice_str("KEYSPACE"), slice_str("USE"),
                                 slice_str(s->etcd_keyspace)};
    struct buffer bytes = {0};
    put_command(&bytes, argv, ARRAY_SIZE(argv));
    permit_internal(ps->session, set->own);
    ps->keyspace = KEYSPACE_ASKED;
    feed(ps, &bytes);
}

/* Switches the session to `user`. Returns false if the user was deleted while the command was
 * queued. */
static bool become(struct pool_session *ps, const struct user *user)
{
    const struct pool_set *set = ps->pool->set;
    if (ps->pool->options.logs_in)
        permit_begin(ps->session, false);
    else if (user == NULL)
        permit_internal(ps->session, set->own);
    else if ((user = users_find(set->front->users, slice_str(user->name))) != NULL)
        permit_login(ps->session, user);
    else
        return false;
    return true;
}

static void begin_batch(struct pool_session *ps)
{
    struct pool *pool = ps->pool;
    struct pool_command *command = list_entry(list_first(&pool->queue), struct pool_command, link);
    const struct user *user = command->user;
    const struct pool_asker *last = NULL;
    size_t count = 0, bytes = 0;
    if (!become(ps, user)) {
        list_remove(&command->link);
        list_push_back(&ps->sent, &command->link);
        commands_fail(&ps->sent, slice_str("NOPERM the user was deleted"));
        return;
    }
    list_foreach_safe (node, spare, &pool->queue) {
        command = list_entry(node, struct pool_command, link);
        bool full = count >= pool->options.batch_max || bytes >= BATCH_BYTES_MAX;
        if (command->user != user || (full && command->asker != last))
            return;
        count++;
        bytes += command->bytes.len;
        last = command->asker;
        list_remove(node);
        list_push_back(&ps->sent, node);
        feed(ps, &command->bytes);
    }
}

static void take_reply(struct pool_session *ps, struct resp_reply *reply)
{
    bool failed = reply->type == RESP_REPLY_ERROR;
    if (ps->keyspace == KEYSPACE_ASKED) {
        ps->keyspace = failed ? KEYSPACE_NONE : KEYSPACE_SELECTED;
        if (failed)
            commands_fail(&ps->pool->queue, resp_reply_text(reply));
        return;
    }
    if (failed && reply_begins(resp_reply_text(reply), "NOKEYSPACE "))
        ps->keyspace = KEYSPACE_NONE;
    if (!list_empty(&ps->sent)) /* an unsolicited reply says why the session closes */
        command_answer(list_entry(list_first(&ps->sent), struct pool_command, link), reply);
}

static void take_replies(struct pool_session *ps)
{
    struct iovec iov[PIECES];
    struct resp_reply reply;
    for (int count, st; (count = session_output(ps->session, iov, PIECES)) > 0;) {
        size_t bytes = 0;
        for (int i = 0; i < count; i++) {
            resp_reply_reader_feed(ps->reader, slice_make(iov[i].iov_base, iov[i].iov_len));
            bytes += iov[i].iov_len;
        }
        session_output_done(ps->session, bytes);
        ps->runnable |= ps->state == SESSION_OUTPUT_FULL;
        while ((st = resp_reply_reader_next(ps->reader, &reply)) == 0) {
            take_reply(ps, &reply);
            resp_reply_free(&reply);
        }
        ps->closed |= st != ST_AGAIN;
    }
    if (session_output_pending(ps->session) > 0)
        want_replies(ps->pool); /* the pending replies wait for a commit */
    else
        ps->closed |= ps->state == SESSION_CLOSING;
}

static void run(struct pool_session *ps)
{
    const struct grpc_port_options *options = &ps->pool->set->options;
    if (!ps->runnable || ps->closed)
        return;
    ps->runnable = false;
    ps->state = session_run(ps->session);
    ps->runnable |= ps->state == SESSION_MORE;
    if (options->yield != NULL)
        options->yield(options->ctx);
    take_replies(ps);
}

/* --- a pool --- */

static bool has_work(const struct pool *pool)
{
    return !list_empty(&pool->queue) && !pool->paused;
}

/* Frees closed sessions, and marks the pool runnable if it has work for the next turn. */
static void pool_settle(struct pool *pool)
{
    for (unsigned i = 0; i < pool->options.sessions_max; i++) {
        if (pool->sessions[i] != NULL && pool->sessions[i]->closed)
            session_close(&pool->sessions[i]);
        const struct pool_session *ps = pool->sessions[i];
        if (ps == NULL ? has_work(pool) : ps->runnable || (is_idle(ps) && has_work(pool)))
            want_run(pool);
    }
}

static bool is_severed(const struct pool *pool)
{
    return pool->options.severed != NULL &&
           __atomic_load_n(pool->options.severed, __ATOMIC_ACQUIRE);
}

static void pool_run(struct pool *pool)
{
    for (unsigned i = 0; i < pool->options.sessions_max && !is_severed(pool); i++) {
        if (pool->sessions[i] == NULL && has_work(pool))
            pool->sessions[i] = session_open(pool);
        struct pool_session *ps = pool->sessions[i];
        if (ps == NULL)
            continue;
        run(ps);
        if (is_idle(ps) && has_work(pool) && ps->keyspace == KEYSPACE_NONE) {
            ask_keyspace(ps);
            run(ps);
        }
        if (is_idle(ps) && has_work(pool) && ps->keyspace == KEYSPACE_SELECTED) {
            begin_batch(ps);
            run(ps);
        }
    }
    pool_settle(pool);
}

void pool_init(struct pool *pool, struct pool_set *set, const struct pool_options *options)
{
    CHECK(options->sessions_max <= POOL_SESSIONS_MAX);
    *pool = (struct pool){.set = set, .options = *options};
    list_init(&pool->queue);
    list_node_init(&pool->run_link);
    list_node_init(&pool->reply_link);
}

void pool_free(struct pool *pool)
{
    CHECK(list_empty(&pool->queue));
    for (unsigned i = 0; i < POOL_SESSIONS_MAX; i++)
        if (pool->sessions[i] != NULL)
            session_close(&pool->sessions[i]);
    list_remove(&pool->run_link);
    list_remove(&pool->reply_link);
}

void pool_pause(struct pool *pool, bool paused)
{
    bool resumes = pool->paused && !paused;
    pool->paused = paused;
    if (resumes)
        want_run(pool);
}

void pool_tick(struct pool *pool)
{
    for (unsigned i = 0; i < POOL_SESSIONS_MAX; i++) {
        struct pool_session *ps = pool->sessions[i];
        if (ps != NULL && (!session_tick(ps->session) || (is_idle(ps) && ++ps->idle_s > IDLE_S)))
            ps->closed = true;
    }
    pool_settle(pool);
}

/* --- all pools --- */

void pool_set_init(struct pool_set *set, struct front *front,
                   const struct grpc_port_options *options)
{
    *set = (struct pool_set){
        .front = front, .options = *options, .own = permit_almighty("(etcd-port)")};
    set->options.secret = (struct slice){0};
    list_init(&set->runnable);
    list_init(&set->replying);
}

void pool_set_free(struct pool_set *set)
{
    user_unref(set->own);
}

void pool_set_run(struct pool_set *set)
{
    struct list_head batch;
    list_init(&batch);
    list_splice_back(&batch, &set->runnable);
    for (struct list_node *node; (node = list_pop_front(&batch)) != NULL;)
        pool_run(list_entry(node, struct pool, run_link));
}

void pool_set_collect(struct pool_set *set)
{
    struct list_head batch;
    list_init(&batch);
    list_splice_back(&batch, &set->replying);
    for (struct list_node *node; (node = list_pop_front(&batch)) != NULL;) {
        struct pool *pool = list_entry(node, struct pool, reply_link);
        for (unsigned i = 0; i < pool->options.sessions_max; i++)
            if (pool->sessions[i] != NULL)
                take_replies(pool->sessions[i]);
        pool_settle(pool);
    }
}
