/* A session in a blocking command has a struct block. Event handlers only record what happened and
 * wake the session; blocking_execute() decides the next step. There is one exception: if the
 * command ends while no try is running, the reply is written at once, so that CLIENT PAUSE does not
 * delay a timeout. */
#include "command/blocking/blocking.h"
#include "command/pending.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "call/stream_read.h"
#include "cluster/state/cluster_numbers.h"
#include "command/blocking/blocking_args.h"
#include "command/blocking/blocking_numbers.h"
#include "command/dispatch.h"
#include "command/gather.h"
#include "command/relay_ops.h"
#include "node/shares.h"

#define FAILED_WAIT_PAUSE_US 250000
#define TIMEOUT_MS_MAX       (UINT64_MAX / 4000) /* a longer timeout counts as infinite */
#define REPLY_HEAD_BYTES     64                  /* classifies any reply but a line of marks */

enum { TRY_NONE = -1, TRY_ALL = -2 }; /* other values are the index of a key */

#define KEY_WAIT_BYTES 256 /* the memory of a wait for one key, beside its name */

struct block_wait { /* for the keys of one partition */
    struct wait_call call;
    struct block *block;
    const struct wait_transport *transport;
};

struct block_key {
    enum wait_news news;     /* the wait's result, until a try acts on it */
    struct stream_id after;  /* XREAD's mark */
    struct block_wait *wait; /* NULL: the key has no active wait */
};

struct block {
    struct session *session;
    struct list_node link;         /* front.blocking.all */
    struct list_node unblock_link; /* front.blocking.unblocked */
    struct blocking_args args;
    struct blocking_words words;
    uint64_t bytes; /* for shares_keep() */
    uint64_t since_us;
    uint64_t until_us; /* monotonic deadline; UINT64_MAX: none */
    struct env_timer timer;
    enum blocking_end end;

    int trying;                    /* the running or parked try: a key's index, or TRY_* */
    struct machine_request number; /* the current try's request number; 0: none */
    bool tried;                    /* a try was answered */
    bool blocked;                  /* every key was tried and found empty */
    bool unnumbered;               /* send the next try without a request number */
    bool wait_failed;

    const struct wait_transport *transport; /* used by the latest waits */
    uint32_t keyspace;                      /* the incarnation that the waits refer to */
    struct block_key keys[];
};

static struct shard_metrics *metrics_of(const struct session *s)
{
    return &s->front->node->metrics[s->shard->id];
}

static const struct wait_transport *transport_of(struct front *f)
{
    const struct relay_ops *relay = f->group->relay;
    return relay != NULL && relay->look(f) ? relay->waits : f->group->waits;
}

static int key_with_news(const struct block *b)
{
    for (unsigned i = 0; i < b->args.keys; i++)
        if (b->keys[i].news != WAIT_NOTHING)
            return (int)i;
    return TRY_NONE;
}

/* --- waits --- */

/* `w` has the results for its keys, in their order. */
static void wait_free(struct block_wait *wait, const struct wait *w, enum wait_news otherwise)
{
    struct block *b = wait->block;
    unsigned row = 0;
    for (struct block_key *k = b->keys; k < b->keys + b->args.keys; k++) {
        if (k->wait != wait)
            continue;
        enum wait_news news = w != NULL ? w->rows[row++].news : otherwise;
        k->wait = NULL;
        if (news != WAIT_NOTHING)
            k->news = news;
    }
    CHECK(w == NULL || row == w->count);
    free(wait);
}

/* After a failed wait the keys are tried again, and that try reports the error to the client. */
static void on_wait_done(struct wait_call *call, const struct wait *w)
{
    struct block_wait *wait = container_of(call, struct block_wait, call);
    struct session *s = wait->block->session;
    wait->block->wait_failed |= w == NULL;
    wait_free(wait, w, WAIT_READY);
    if (s->wait == WAIT_KEYS)
        session_wake(s);
}

static void waits_cancel(struct block *b)
{
    for (unsigned i = 0; i < b->args.keys; i++) {
        struct block_wait *wait = b->keys[i].wait;
        if (wait == NULL)
            continue;
        wait->transport->cancel(&wait->call);
        wait_free(wait, NULL, WAIT_NOTHING);
    }
}

/* Sends one wait for the key `first` and the later ones of its partition. */
static void wait_send(struct block *b, const struct call *c, unsigned first)
{
    MEM_AUTO struct wait_row *rows = mem_alloc((b->args.keys - first) * sizeof(*rows));
    struct block_wait *wait = mem_alloc(sizeof(*wait));
    uint64_t now_us = front_now_us(c->front);
    unsigned count = 0;
    *wait = (struct block_wait){
        .call = {.db = c->db,
                 .client = c->client_id,
                 .limit_us = b->until_us > now_us ? b->until_us - now_us : 0,
                 .done = on_wait_done},
        .block = b,
        .transport = b->transport,
    };
    for (unsigned i = first; i < b->args.keys; i++) {
        if (b->keys[i].wait != NULL || c->keys[i].key.partition != c->keys[first].key.partition)
            continue;
        b->keys[i].wait = wait;
        rows[count++] = (struct wait_row){.key = c->keys[i].key, .after = b->keys[i].after};
    }
    struct slice group = b->args.group != 0 ? c->argv[b->args.group] : slice_str("");
    b->transport->send(c->front, &wait->call,
                       wait_create(b->args.kind, group, b->since_us, rows, count));
}

/* Cancels the active waits and returns true if the database's incarnation or transport has
 * changed. */
static bool waits_follow_keyspace(struct block *b)
{
    struct session *s = b->session;
    const struct wait_transport *transport = transport_of(s->front);
    uint32_t keyspace = transport->keyspace(s->front, s->db);
    if (b->transport == transport && b->keyspace == keyspace)
        return false;
    waits_cancel(b);
    b->transport = transport;
    b->keyspace = keyspace;
    return true;
}

/* Parks the session, unless a wait ends at once. */
static void wait_for_keys(struct block *b, const struct call *c)
{
    struct session *s = b->session;
    waits_follow_keyspace(b);
    session_park(s, WAIT_KEYS);
    for (unsigned i = 0; i < b->args.keys && s->wait == WAIT_KEYS; i++)
        if (b->keys[i].wait == NULL)
            wait_send(b, c, i);
}

/* --- ending a command --- */

void blocking_free(struct session *s)
{
    struct block *b = s->block;
    if (b == NULL)
        return;
    waits_cancel(b);
    if (b->timer.armed)
        s->shard->env->ops->timer_cancel(s->shard->env, &b->timer);
    if (b->blocked)
        metrics_sub(&metrics_of(s)->blocked_clients, 1);
    list_remove(&b->link);
    list_remove(&b->unblock_link);
    shares_keep(s->front->node, b->bytes, 0);
    free(b->words.argv);
    free(b);
    s->block = NULL;
}

static bool is_client_gone(const struct block *b)
{
    const struct session *s = b->session;
    return s->front->draining || s->killed || (b->tried && s->ops->ended(s->host));
}

/* Ends the command after its reply is written. Inside session_run(), the caller advances the
 * batch. */
static void finish(struct block *b)
{
    struct session *s = b->session;
    s->closing |= b->end == BLOCKING_CLOSE || (b->blocked && is_client_gone(b));
    s->active_us = s->shard->now_us;
    s->batch_at += !s->running;
    dispatch_muted(s);
    blocking_free(s);
}

static void write_error(struct session *s, const char *text)
{
    reply_write_error(&s->reply, slice_str(text));
    metrics_add(&metrics_of(s)->error_replies, 1);
    errors_count(&s->front->errors, slice_str(text));
}

/* Replies with an error that ends a wait. Counts the failure, since the last try counted as a
 * success. */
static void write_failure(struct session *s, const char *text)
{
    s->front->stats[s->batch[s->batch_at].command->id].failed++;
    write_error(s, text);
}

static void finish_empty(struct block *b)
{
    if (b->end == BLOCKING_TIMEOUT)
        reply_write_null_array(&b->session->reply);
    else if (b->end == BLOCKING_ERROR)
        write_failure(b->session, UNBLOCKED_TEXT);
    finish(b);
}

/* A timeout applies only once each key was tried. */
static bool has_to_end(const struct block *b)
{
    return b->end == BLOCKING_CLOSE || (b->end != BLOCKING_GOES_ON && b->blocked);
}

static void interrupt(struct block *b, enum blocking_end end)
{
    struct session *s = b->session;
    CHECK(!s->running);
    if (end > b->end)
        b->end = end;
    bool rests = s->wait == WAIT_KEYS || s->wait == WAIT_PAUSE || s->wait == WAIT_DELAY;
    if (!rests || !has_to_end(b))
        return;
    session_wake(s);
    finish_empty(b);
}

static void on_timeout(struct env_timer *timer)
{
    interrupt(container_of(timer, struct block, timer), BLOCKING_TIMEOUT);
}

/* --- tries --- */

static void take_marks(struct block *b, struct slice reply)
{
    unsigned first = b->trying == TRY_ALL ? 0 : (unsigned)b->trying;
    unsigned end = b->trying == TRY_ALL ? b->args.keys : first + 1;
    for (unsigned i = first; i < end; i++)
        stream_read_take_mark(&reply, &b->keys[i].after);
}

/* In Redis 7.4, XREADGROUP runs again when its stream or group is gone, and fails as usual. */
static bool try_reports_loss(const struct block *b)
{
    return b->args.kind == WAIT_FOR_GROUP && settings_redis_74(b->session->front->settings);
}

/* Whether the try found nothing. Once the client is blocked, a key of another type counts as empty,
 * and the wait reports a deleted stream or group. But a move's WRONGTYPE is an error, since it
 * concerns the target. */
static bool found_nothing(struct block *b, struct slice reply)
{
    static const char *const nulls[] = {"*-1\r", "$-1\r", "_\r"};
    for (size_t i = 0; i < ARRAY_SIZE(nulls); i++)
        if (reply_begins(reply, nulls[i]))
            return true;
    if (b->args.kind == WAIT_FOR_STREAM && stream_read_has_marks(reply)) {
        take_marks(b, reply);
        return true;
    }
    if (PLANTED(blocking_repeats_unnumbered) && reply_begins(reply, "-UNCERTAIN "))
        return true;
    return b->blocked && !b->args.moves && !try_reports_loss(b) &&
           (reply_begins(reply, "-WRONGTYPE ") || reply_begins(reply, "-NOGROUP "));
}

/* Returns the try's request session to the shard's pool. Returns true if the partition refused that
 * session, so that the try must be repeated without a number. */
static bool settle_number(struct block *b, struct slice reply)
{
    struct machine_request used = b->number;
    b->number.number = 0;
    b->unnumbered = used.number != 0 && blocking_number_refused(reply);
    if (used.number != 0 && !b->unnumbered)
        blocking_number_return(b->session->front, used);
    return b->unnumbered;
}

bool blocking_is_endless(const struct session *s)
{
    return s->block->until_us == UINT64_MAX;
}

static bool lacked_room(struct slice reply)
{
    return reply_begins(reply, "-" BLOCKING_NO_ROOM_TEXT) ||
           reply_begins(reply, "-" BLOCKING_NO_TXN_ROOM_TEXT);
}

void blocking_replied(struct session *s, struct reply_mark mark)
{
    struct block *b = s->block;
    BUFFER_AUTO struct buffer head = {0};
    size_t marks = b->args.kind == WAIT_FOR_STREAM ? b->args.keys : 0;
    CHECK(b->trying != TRY_NONE);
    reply_copy_since(&s->reply, mark, REPLY_HEAD_BYTES + marks * (STREAM_ID_TEXT_MAX + 1), &head);
    struct slice reply = buffer_slice(&head);
    timing_end(s->front); /* the timing state points to the try's arguments */
    bool waited = blocking_is_endless(s) && lacked_room(reply);
    bool again = settle_number(b, reply) || waited, lost = blocking_number_lost(reply);
    bool empty = found_nothing(b, reply) || (PLANTED(blocking_nil_hides_pop) && has_to_end(b));
    if (again || lost || empty || s->reply.muted)
        reply_truncate(&s->reply, mark);
    b->tried |= waited; /* so a client that has left is noticed */
    if (again)
        return;
    if (lost)
        write_error(s, "UNCERTAIN the leader changed while the command was served, and its reply "
                       "was too long to be kept: elements may have been taken");
    if (!empty) {
        finish(b);
        return;
    }
    b->trying = TRY_NONE;
    b->tried = true;
    if (!b->blocked && key_with_news(b) == TRY_NONE) {
        b->blocked = true;
        metrics_add(&metrics_of(s)->blocked_clients, 1);
    }
    if (has_to_end(b))
        finish_empty(b);
}

/* Runs the try with its own request number, and with replies on even if the client has muted
 * them. */
static bool run_try(struct block *b, struct call *c)
{
    struct session *s = b->session;
    const struct wait_transport *transport = transport_of(s->front);
    struct machine_request own = session_request(s);
    enum reply_mode mode = s->reply_mode;
    bool muted = s->reply.muted;
    if (b->number.number == 0 && transport->log_now_ms != NULL && !b->unnumbered &&
        (c->command->flags & CMD_WRITE) && !PLANTED(blocking_repeats_unnumbered))
        b->number = blocking_number_take(s->front, transport->log_now_ms(s->front));
    session_set_request(s, &b->number);
    s->reply_mode = REPLIES_ON;
    s->reply.muted = false;
    bool ran = dispatch_try(s, c);
    session_set_request(s, &own);
    s->reply_mode = mode;
    s->reply.muted = muted;
    return ran;
}

static void try_keys(struct block *b, const struct call *whole)
{
    struct session *s = b->session;
    struct call c = *whole;
    if (b->trying == TRY_ALL)
        blocking_args_all(&c, &b->args, &b->words);
    else
        blocking_args_one(&c, &b->args, (unsigned)b->trying, b->keys[b->trying].after, &b->words);
    struct reply_mark mark = reply_mark(&s->reply);
    if (!run_try(b, &c))
        return;
    if (s->gather != NULL)
        gather_send(s); /* calls blocking_replied(), now or later */
    else
        blocking_replied(s, mark);
}

/* Chooses the next try. Returns false if the session was parked or the command is over. */
static bool choose_try(struct block *b, const struct call *c)
{
    struct session *s = b->session;
    if (is_client_gone(b))
        b->end = BLOCKING_CLOSE;
    if (has_to_end(b)) {
        finish_empty(b);
        return false;
    }
    if (b->trying != TRY_NONE)
        return true;
    if (b->wait_failed) {
        b->wait_failed = false;
        session_delay(s, FAILED_WAIT_PAUSE_US);
        return false;
    }
    int key = key_with_news(b);
    if (key == TRY_NONE) {
        wait_for_keys(b, c);
        return false;
    }
    if (b->keys[key].news != WAIT_READY && !try_reports_loss(b)) {
        write_failure(s, b->keys[key].news == WAIT_NO_KEY
                             ? "UNBLOCKED the stream key no longer exists"
                             : "NOGROUP the consumer group this client was blocked on no longer "
                               "exists");
        finish(b);
        return false;
    }
    b->keys[key].news = WAIT_NOTHING;
    b->trying = key;
    return true;
}

/* Runs at most one try per turn. After an empty try, the wait begins in the same turn. */
bool blocking_execute(struct session *s, struct call *c)
{
    CHECK(s->gather == NULL);
    if (!choose_try(s->block, c))
        return s->block == NULL;
    try_keys(s->block, c);
    struct block *b = s->block;
    if (b != NULL && b->trying == TRY_NONE && key_with_news(b) == TRY_NONE &&
        s->front->keys_of == s)
        wait_for_keys(b, c);
    return b == NULL;
}

/* --- starting a command --- */

/* Whether to try the keys one at a time, since a pop on several partitions would be a
 * transaction. */
static bool tries_keys_apart(const struct call *c, const struct blocking_args *args)
{
    if (!c->front->clustered || c->command->group == GROUP_STREAM)
        return false;
    for (unsigned i = 1; i < args->keys; i++)
        if (c->keys[i].key.partition != c->keys[0].key.partition)
            return true;
    return false;
}

static uint64_t block_bytes(const struct call *c)
{
    uint64_t bytes = 0;
    for (int i = 0; i < c->key_count; i++)
        bytes += KEY_WAIT_BYTES + 3 * c->keys[i].key.bytes.len; /* request, wait and map */
    return bytes;
}

static void block_create(struct session *s, const struct call *c, const struct blocking_args *args)
{
    struct env *env = s->shard->env;
    struct block *b = s->block = mem_zalloc(sizeof(*b) + args->keys * sizeof(b->keys[0]));
    b->session = s;
    b->args = *args;
    b->bytes = block_bytes(c);
    shares_keep(c->node, 0, b->bytes);
    b->words.argv = mem_alloc((size_t)c->argc * sizeof(*c->argv));
    b->since_us = env->ops->now_wall_us != NULL ? env->ops->now_wall_us(env)
                                                : env->ops->now_wall_ms(env) * 1000;
    b->keys[0].after = args->after;
    b->until_us = UINT64_MAX;
    b->timer.fire = on_timeout;
    b->trying = tries_keys_apart(c, args) ? TRY_NONE : TRY_ALL;
    for (unsigned i = 0; i < args->keys && b->trying == TRY_NONE; i++)
        b->keys[i].news = WAIT_READY;
    list_node_init(&b->unblock_link);
    list_push_back(&s->front->blocking.all, &b->link);
    if (args->timeout_ms == 0 || args->timeout_ms > TIMEOUT_MS_MAX)
        return;
    b->until_us = front_now_us(s->front) + args->timeout_ms * 1000;
    env->ops->timer(env, &b->timer, b->until_us);
}

enum verdict blocking_begin(struct session *s, struct call *c)
{
    struct blocking_args args;
    if (s->block != NULL || !blocking_args_parse(c, &args))
        return VERDICT_RUN;
    if (s->batch[s->batch_at].level != CLUSTER_LEVEL_DEFAULT && blocking_refused(c, "at"))
        return VERDICT_DONE;
    if (args.block != 0 && slice_equal(c->argv[args.block], slice_str(STREAM_READ_TRY))) {
        reply_error(c, "ERR timeout is not an integer or out of range");
        return VERDICT_DONE;
    }
    if (args.keys > BLOCKING_KEYS_MAX) {
        reply_error(c, "ERR a command can block on at most %d keys", BLOCKING_KEYS_MAX);
        return VERDICT_DONE;
    }
    if (!shares_may_keep(c->node, 0, block_bytes(c))) {
        reply_error(c, SHARES_KEPT_TEXT);
        return VERDICT_DONE;
    }
    if (gather_first(s))
        return VERDICT_PARKED;
    c->reply = &s->reply;
    block_create(s, c, &args);
    return VERDICT_RUN;
}

/* --- events --- */

bool blocking_is_blocked(const struct session *s)
{
    return s->block != NULL && s->block->blocked;
}

bool blocking_unblock(struct session *s, enum blocking_end end)
{
    if (s->pending != NULL && s->pending->blocks) {
        s->pending->blocks = false;
        s->pending->unblocked = end;
        return true;
    }
    if (!blocking_is_blocked(s) || list_linked(&s->block->unblock_link))
        return false;
    if (end > s->block->end)
        s->block->end = end;
    list_push_back(&s->front->blocking.unblocked, &s->block->unblock_link);
    return true;
}

void blocking_tick(struct session *s)
{
    interrupt(s->block, is_client_gone(s->block) ? BLOCKING_CLOSE : BLOCKING_GOES_ON);
    if (reply_pending(&s->reply) == 0)
        reply_trim(&s->reply);
}

/* Restarts the waits after FLUSHDB, SWAPDB or cluster bootstrap. These write no key, and so would
 * wake no waiter. */
static void follow_keyspaces(struct front *f)
{
    struct front_blocking *blocking = &f->blocking;
    uint64_t version = node_keyspaces_version(f->node);
    const struct wait_transport *transport = transport_of(f);
    if (blocking->version == version && blocking->view == f->shard->view &&
        blocking->transport == transport)
        return;
    blocking->version = version;
    blocking->view = f->shard->view;
    blocking->transport = transport;
    list_foreach (node, &blocking->all) {
        struct block *b = list_entry(node, struct block, link);
        if (waits_follow_keyspace(b) && b->session->wait == WAIT_KEYS)
            session_wake(b->session);
    }
}

void blocking_turn_end(struct front *f)
{
    if (likely(list_empty(&f->blocking.all)))
        return;
    for (struct list_node *node; (node = list_pop_front(&f->blocking.unblocked)) != NULL;)
        interrupt(list_entry(node, struct block, unblock_link), BLOCKING_GOES_ON);
    follow_keyspaces(f);
}

void blocking_drain(struct front *f)
{
    list_foreach_safe (node, spare, &f->blocking.all)
        interrupt(list_entry(node, struct block, link), BLOCKING_CLOSE);
}

void blocking_front_free(struct front *f)
{
    CHECK(list_empty(&f->blocking.all));
    if (f->group->waits != NULL)
        f->group->waits->free(f);
    waits_free(f);
    buffer_free(&f->blocking.numbers);
}
