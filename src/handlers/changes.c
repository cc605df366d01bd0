/* CHANGES BEGIN and CHANGES READ, at the client's node.
 *
 * A call is made of rounds (command/changes_round.h). The first round of a READ asks all partitions
 * of the cursor, each for an equal share of the count and the bytes. Further rounds give what is
 * left to those that have more. An answer is taken whole, or dropped whole and asked for again.
 *
 * A flush writes no event. A partition whose next event is of a later incarnation, or that has none
 * and has closed the reader's, holds the reader there. When all do, the call reports one `flush`.
 *
 * BLOCK repeats the call until it has an event. A cursor of one partition waits for that
 * partition's head in between (command/waits.h). A wider one pauses, longer while nothing comes: a
 * wait in each of 256 partitions would cost more than the rounds do.
 *
 * A shard spaces the polls of its readers by what they cost, so many readers poll less often. It
 * refuses more than POLLERS_MAX blocked readers of several partitions. */
#include <stdio.h>
#include <stdlib.h>

#include "acl/rights.h"
#include "base/mem.h"
#include "base/planted.h"
#include "command/blocking.h"
#include "command/changes_round.h"
#include "command/handlers.h"
#include "command/pending.h"
#include "command/permit.h"
#include "command/relay_ops.h"
#include "handlers/changes_cursor.h"
#include "node/timing.h"
#include "route/reach.h"

#define COUNT_DEFAULT     1000
#define COUNT_MAX         100000
#define BLOCK_MS_MAX      (INT64_MAX / 4000) /* a longer wait is as long */
#define REPLY_BYTES       (8u << 20)
#define SHARE_BYTES_MIN   4096
#define SHARE_BYTES_MAX   (1u << 20)
#define ROUNDS_MAX        4       /* of a call that has events */
#define ROUND_US          1000000 /* a partition without a leader holds up the others so long */
#define FILTERED_US       1000000 /* a call passes over events that are filtered for so long */
#define PAUSE_US_MIN      20000
#define PAUSE_US_MAX      100000
#define PAUSE_SHARE       16      /* a pause is this part of the time without events */
#define WAIT_US           1000000 /* then a waiting reader looks for a flush, and at its client */
#define POLLERS_MAX       256
#define POLL_GAP_US       40     /* behind a poll; about five times its CPU time in a cluster */
#define POLL_PART_US      10     /* ... and for each of its partitions */
#define POLL_DELAY_US_MAX 800000 /* so that a reader sees CLIENT UNBLOCK within a second */
#define FROM_AHEAD_MS     60000  /* clocks differ: FROM may be so far in the future */

#define GONE_ADVICE       ": begin a new cursor, and read the keys again"

struct found { /* an event of the reply */
    uint16_t partition;
    bool last;
    uint64_t number, id;
    size_t at, len; /* of its row, in reading.rows */
};

struct reading {
    struct call *call; /* NULL: the client is gone */
    struct front *front;
    struct changes_cursor cursor;
    enum history_mode mode;
    uint64_t from_ms;
    uint64_t count;
    uint64_t begin_us, until_us; /* until_us 0: it does not block */

    struct changes_round round;
    bool asking, in_handler, ended;
    bool polls, blocked;    /* it counts in front.changes_pollers; in blocked_clients */
    bool paced;             /* when the timer fires, the round still needs its turn */
    unsigned rounds;        /* since all partitions were asked */
    uint8_t *states;        /* enum history_state, for each partition of the cursor */
    uint32_t *incarnations; /* that they named */
    bool passed;            /* over events that are not shown, in the last round */
    struct buffer found, rows;
    struct env_timer timer;
    struct wait_call wait;
    const struct wait_transport *waits; /* NULL: no wait is under way */
};

static const struct machine_spaces *spaces_of(struct front *f)
{
    return f->group->relay != NULL && f->group->relay->look(f) ? &f->reach->spaces : NULL;
}

static uint64_t found_count(const struct reading *x)
{
    return x->found.len / sizeof(struct found);
}

static struct found *found_at(const struct reading *x, uint64_t i)
{
    return (struct found *)(void *)x->found.data + i;
}

static unsigned count_in(const struct reading *x, enum history_state low, enum history_state high)
{
    unsigned count = 0;
    for (unsigned i = 0; i < x->cursor.count; i++)
        count += x->states[i] >= low && x->states[i] <= high;
    return count;
}

static bool has_more(const struct reading *x)
{
    return count_in(x, HISTORY_MORE, HISTORY_LARGE) > 0;
}

/* --- the end --- */

static void rest_end(struct reading *x)
{
    struct env *env = x->front->shard->env;
    if (x->timer.armed)
        env->ops->timer_cancel(env, &x->timer);
    if (x->waits != NULL)
        x->waits->cancel(&x->wait);
    x->waits = NULL;
}

static void answers_free(struct reading *x)
{
    for (unsigned i = 0; i < x->round.count; i++)
        buffer_free(&x->round.parts[i].answer);
    x->round.count = 0;
}

static struct shard_metrics *metrics_of(const struct reading *x)
{
    return &x->front->node->metrics[x->front->shard->id];
}

static void reading_free(struct reading *x)
{
    x->front->changes_pollers -= x->polls;
    metrics_sub(&metrics_of(x)->blocked_clients, x->blocked);
    rest_end(x);
    answers_free(x);
    changes_cursor_free(&x->cursor);
    buffer_free(&x->found);
    buffer_free(&x->rows);
    free(x->round.parts);
    free(x->states);
    free(x->incarnations);
    free(x);
}

static void on_cancel(struct call *c)
{
    struct reading *x = c->pending->impl;
    x->call = NULL;
    if (!x->asking || changes_round_cancel(&x->round))
        reading_free(x);
}

/* The reply is written. */
static void finish(struct reading *x)
{
    struct call *c = x->call;
    x->ended = true;
    if (x->in_handler)
        return;
    reading_free(x);
    call_resume(c);
}

static void finish_gone(struct reading *x, const char *why)
{
    metrics_add(&metrics_of(x)->history_gaps, 1);
    reply_error(x->call, "HISTORYGONE %s", why);
    finish(x);
}

static void changes_reply_cursor(struct reading *x)
{
    BUFFER_AUTO struct buffer text = {0};
    changes_cursor_encode(&text, &x->cursor);
    reply_bulk(x->call, buffer_slice(&text));
}

static void reply_event(struct reading *x, const struct found *found)
{
    static const char *const kinds[] = {[HISTORY_SET] = "set",
                                        [HISTORY_CHANGED] = "changed",
                                        [HISTORY_DEL] = "del",
                                        [HISTORY_EXPIRED] = "expired"};
    struct call *c = x->call;
    struct history_event e;
    CHECK(history_event_decode(slice_make(x->rows.data + found->at, found->len), &e));
    reply_array(c, 9);
    reply_text(c, kinds[e.kind]);
    reply_bulk(c, e.key);
    e.kind == HISTORY_SET ? reply_bulk(c, e.value) : reply_null(c);
    e.expire_ms != 0 ? reply_int(c, (int64_t)e.expire_ms) : reply_null(c);
    reply_int(c, (int64_t)e.time_ms);
    reply_int(c, found->partition);
    reply_int(c, (int64_t)found->number);
    reply_int(c, (int64_t)found->id);
    reply_array(c, (uint64_t)e.is_new + found->last);
    if (e.is_new)
        reply_text(c, "new");
    if (found->last)
        reply_text(c, "last");
}

static void reply_flush(struct call *c)
{
    reply_array(c, 9);
    reply_text(c, "flush");
    for (unsigned i = 0; i < 7; i++)
        reply_null(c);
    reply_array(c, 1);
    reply_text(c, "last");
}

static void finish_read(struct reading *x, bool flush)
{
    struct call *c = x->call;
    bool more = flush || has_more(x);
    x->cursor.rests = !more;
    reply_array(c, 4);
    changes_reply_cursor(x);
    reply_array(c, found_count(x) + flush);
    for (uint64_t i = 0; i < found_count(x); i++)
        reply_event(x, found_at(x, i));
    if (flush)
        reply_flush(c);
    reply_array(c, count_in(x, HISTORY_SILENT, HISTORY_SILENT));
    for (unsigned i = 0; i < x->cursor.count; i++)
        if (x->states[i] == HISTORY_SILENT)
            reply_int(c, x->cursor.first + i);
    reply_int(c, more);
    metrics_add(&metrics_of(x)->history_events_read, found_count(x) + flush);
    finish(x);
}

/* --- asking --- */

/* Whether the database keeps a history that may be read here; else that is replied. */
static bool may_read(struct call *c)
{
    const struct machine_spaces *spaces = spaces_of(c->front);
    if (c->db >= NODE_DBS && session_space_gone(c->session))
        reply_error(c, SPACE_GONE_TEXT);
    else if (spaces != NULL && (c->front->reach->view->removed || spaces->keyspace[c->db] == 0))
        reply_error(c, "CLUSTERDOWN this node does not know the keyspace of database %u", c->db);
    else if (spaces != NULL && (c->front->reach->quorum >> c->db & 1))
        reply_error(c, "NEEDSTRONG replicas of a quorum keyspace see writes in different orders: "
                       "use a strong keyspace, or keyspace notifications");
    else
        return true;
    return false;
}

/* Rights may be taken away while a call blocks. false: an error has been replied. */
static bool is_permitted(const struct reading *x)
{
    struct call *c = x->call;
    const struct slice argv[] = {slice_str("CHANGES"),
                                 slice_str(x->mode == HISTORY_EVENTS ? "READ" : "BEGIN"),
                                 slice_str("")};
    char error[PERMIT_TEXT_BYTES];
    if (c->session->unrestricted)
        return true;
    if (!permit_command(c->session, c->command, argv, 2 + (x->mode == HISTORY_EVENTS), error))
        reply_error(c, "%s", error);
    else if (x->cursor.filter == HISTORY_KEY &&
             !rights_shows_key(c->session->user, c->command, buffer_slice(&x->cursor.text)))
        reply_error(c, "NOPERM this user has no permissions to read the cursor's key");
    else
        return true;
    return false;
}

static bool is_history_here(const struct shard *s, uint32_t id)
{
    for (unsigned db = 0; db < NODE_SPACES && id != 0; db++)
        if (history_of(s, db).id == id)
            return true;
    return false;
}

/* false: the call has ended. */
static bool check_history(struct reading *x)
{
    struct call *c = x->call;
    if (!may_read(c) || !is_permitted(x)) {
        finish(x);
    } else if (x->cursor.history != 0 && history_of(c->shard, c->db).id == x->cursor.history) {
        return true;
    } else if (is_history_here(c->shard, x->cursor.history)) {
        reply_error(c, "ERR the cursor is of another keyspace: SELECT that one first");
        finish(x);
    } else if (spaces_of(x->front) != NULL &&
               x->cursor.history > cluster_state_keyspace_last(c->shard->view->state)) {
        reply_error(c, "TRYAGAIN this node has not heard of the cursor's history. If no node has, "
                       "the cursor is of another cluster");
        finish(x);
    } else {
        finish_gone(x, "the cursor's history was switched off or dropped, or is of another "
                       "server" GONE_ADVICE);
    }
    return false;
}

/* Only one partition may answer with more than its share, so that a round stays small. It is the
 * first in turn that needs it, or else the first. */
static void parts_choose(struct reading *x)
{
    const struct changes_cursor *cursor = &x->cursor;
    struct changes_part *parts = x->round.parts, *alone = NULL;
    unsigned count = 0;
    for (unsigned n = 0; n < cursor->count; n++) {
        unsigned i = (cursor->turn + n) % cursor->count;
        bool large = x->rounds > 0 && x->states[i] == HISTORY_LARGE;
        if (x->rounds > 0 &&
            (large ? alone != NULL : x->states[i] != HISTORY_MORE && x->states[i] != HISTORY_SPLIT))
            continue;
        alone = large ? &parts[count] : alone;
        parts[count++] = (struct changes_part){
            .partition = (uint16_t)(cursor->first + i),
            .ask = {.id = cursor->history,
                    .mode = x->mode,
                    .filter = cursor->filter,
                    .text = buffer_slice(&cursor->text),
                    .from = x->mode == HISTORY_EVENTS ? cursor->positions[i]
                                                      : (struct history_position){x->from_ms, 0},
                    .incarnation = cursor->incarnation,
                    .skips = cursor->skips}};
    }
    CHECK(count > 0);
    uint64_t events = (x->count - found_count(x)) / count,
             bytes = (REPLY_BYTES - x->rows.len) / count;
    bytes = bytes < SHARE_BYTES_MIN   ? SHARE_BYTES_MIN
            : bytes > SHARE_BYTES_MAX ? SHARE_BYTES_MAX
                                      : bytes;
    for (unsigned i = 0; i < count; i++) {
        parts[i].ask.count = events > 0 ? (uint32_t)events : 1;
        parts[i].ask.bytes = (uint32_t)bytes;
    }
    (alone != NULL ? alone : parts)->ask.alone = true;
    x->round.count = count;
}

static void ask(struct reading *x)
{
    if (!check_history(x))
        return;
    parts_choose(x);
    x->round.due_us = x->mode != HISTORY_EVENTS
                          ? 0
                          : front_now_us(x->front) + timing_wait_us(x->front->node, ROUND_US);
    x->asking = true;
    changes_round_go(&x->round);
}

/* --- between rounds --- */

static void ask_in(struct reading *x, uint64_t us)
{
    uint64_t now_us = front_now_us(x->front), due_us = now_us + us;
    if (x->until_us > now_us && x->until_us < due_us)
        due_us = x->until_us;
    x->front->shard->env->ops->timer(x->front->shard->env, &x->timer, due_us);
}

/* How long the poll waits for its turn. A call that times out earlier takes none. */
static uint64_t poll_delay_us(struct reading *x)
{
    struct front *f = x->front;
    uint64_t now_us = front_now_us(f);
    uint64_t us = f->changes_poll_us > now_us ? f->changes_poll_us - now_us : 0;
    us = us < POLL_DELAY_US_MAX ? us : POLL_DELAY_US_MAX;
    if (now_us + us < x->until_us)
        f->changes_poll_us = now_us + us + POLL_GAP_US + x->cursor.count * POLL_PART_US;
    return now_us < x->until_us ? us : 0;
}

static void on_timer(struct env_timer *timer)
{
    struct reading *x = container_of(timer, struct reading, timer);
    uint64_t delay_us = x->paced ? poll_delay_us(x) : 0;
    x->paced = false;
    rest_end(x);
    delay_us > 0 ? ask_in(x, delay_us) : ask(x);
}

static void count_blocked(struct reading *x)
{
    metrics_add(&metrics_of(x)->blocked_clients, !x->blocked);
    x->blocked = true;
}

static void poll_in(struct reading *x, uint64_t us)
{
    count_blocked(x);
    x->paced = true;
    ask_in(x, us);
}

static void on_waited(struct wait_call *call, const struct wait *w)
{
    struct reading *x = container_of(call, struct reading, wait);
    x->waits = NULL;
    ask_in(x, w != NULL ? 0 : PAUSE_US_MAX);
}

static void wait_for_head(struct reading *x)
{
    struct front *f = x->front;
    const struct machine_spaces *spaces = spaces_of(f);
    uint8_t name[HISTORY_NAME_BYTES];
    unsigned db = x->call->db, layer = spaces != NULL ? spaces->layer[db] : 0;
    uint16_t place = (uint16_t)slot_place(layer, x->cursor.first, f->node->partitions);
    const struct wait_row row = {.key = history_head_key(f->shard, x->cursor.history, place, name),
                                 .after = {x->cursor.history, x->cursor.positions[0].number}};
    count_blocked(x);
    ask_in(x, WAIT_US);
    x->wait = (struct wait_call){
        .db = db, .client = x->call->client_id, .limit_us = WAIT_US, .done = on_waited};
    x->waits = spaces != NULL ? f->group->relay->waits : f->group->waits;
    x->waits->send(f, &x->wait, wait_create(WAIT_FOR_EVENTS, slice_str(""), 0, &row, 1));
}

static void rest(struct reading *x)
{
    uint64_t us = (front_now_us(x->front) - x->begin_us) / PAUSE_SHARE;
    x->rounds = 0;
    if (x->cursor.count == 1 && x->states[0] == HISTORY_AT_HEAD && !x->passed)
        wait_for_head(x);
    else
        poll_in(x, us < PAUSE_US_MIN ? PAUSE_US_MIN : us > PAUSE_US_MAX ? PAUSE_US_MAX : us);
}

/* --- answers --- */

static bool is_full(const struct reading *x)
{
    return found_count(x) >= x->count || x->rows.len >= REPLY_BYTES;
}

static void take_events(struct reading *x, uint16_t partition, struct history_answer *a)
{
    const struct session *s = x->call->session;
    uint64_t first = found_count(x);
    while (a->events.left.len > 0) {
        struct found found = {.partition = partition, .number = reader_u64(&a->events)};
        struct slice row = reader_bytes(&a->events);
        struct history_event e;
        CHECK(history_event_decode(row, &e)); /* history_answer_decode() has seen it */
        if (!s->unrestricted && !rights_shows_key(s->user, x->call->command, e.key))
            continue;
        found.id = found.number - e.position;
        found.last = a->state != HISTORY_SPLIT;
        found.at = x->rows.len;
        found.len = row.len;
        if (found_count(x) > first && found_at(x, found_count(x) - 1)->id == found.id)
            found_at(x, found_count(x) - 1)->last = false;
        buffer_append(&x->found, &found, sizeof(found));
        buffer_append_slice(&x->rows, row);
    }
}

static void take_answers(struct reading *x)
{
    struct changes_cursor *cursor = &x->cursor;
    bool turned = false;
    x->passed = false;
    for (const struct changes_part *p = x->round.parts; p < x->round.parts + x->round.count; p++) {
        unsigned i = p->partition - cursor->first;
        struct history_answer a = {.state = HISTORY_SILENT};
        history_answer_decode(buffer_slice(&p->answer), &a);
        bool dropped = a.events.left.len > 0 && is_full(x);
        x->states[i] = (uint8_t)(dropped ? HISTORY_MORE : a.state);
        x->incarnations[i] = a.incarnation;
        if (!turned && (dropped || a.state == HISTORY_LARGE)) /* it goes first next time */
            cursor->turn = (uint16_t)i;
        turned |= dropped || a.state == HISTORY_LARGE;
        if (dropped || a.state >= HISTORY_GONE)
            continue;
        x->passed |= a.to.number != cursor->positions[i].number;
        cursor->positions[i] = a.to;
        take_events(x, p->partition, &a);
    }
    answers_free(x);
}

/* FROM NOW needs one incarnation: a snapshot may still show the older one of two. Of earlier
 * positions the newest counts, as the keyspace was flushed by then. */
static void begun(struct reading *x)
{
    unsigned silent = count_in(x, HISTORY_SILENT, HISTORY_SILENT);
    bool same = true;
    for (unsigned i = 0; i < x->cursor.count; i++) {
        same &= x->incarnations[i] == x->incarnations[0];
        if (i == 0 || x->incarnations[i] > x->cursor.incarnation)
            x->cursor.incarnation = x->incarnations[i];
    }
    x->cursor.skips = !same || has_more(x);
    if (silent > 0)
        reply_error(x->call,
                    "TRYAGAIN %u of %u partitions did not answer, or have not started "
                    "their history yet",
                    silent, x->cursor.count);
    else if (!same && x->mode == HISTORY_FROM_NOW)
        reply_error(x->call, "TRYAGAIN the keyspace was flushed meanwhile");
    else
        changes_reply_cursor(x);
    finish(x);
}

/* Moves the cursor to the next incarnation, if all partitions have reached it. */
static bool take_flush(struct reading *x)
{
    unsigned reached = count_in(x, HISTORY_FLUSHED, HISTORY_FLUSHED);
    if (reached < (PLANTED(history_flush_early) ? 1 : x->cursor.count))
        return false;
    x->cursor.incarnation = UINT32_MAX;
    x->cursor.skips = PLANTED(history_flush_early);
    for (unsigned i = 0; i < x->cursor.count; i++)
        if (x->states[i] == HISTORY_FLUSHED && x->incarnations[i] < x->cursor.incarnation)
            x->cursor.incarnation = x->incarnations[i];
    return true;
}

static void read_on(struct reading *x)
{
    const struct session *s = x->call->session;
    uint64_t now_us = front_now_us(x->front);
    enum blocking_end unblocked = x->call->pending->unblocked;
    if (unblocked == BLOCKING_ERROR) { /* the client still has its cursor */
        reply_error(x->call, UNBLOCKED_TEXT);
        finish(x);
        return;
    }
    bool flush = take_flush(x), empty = !flush && found_count(x) == 0;
    bool blocks = empty && now_us < x->until_us && unblocked == BLOCKING_GOES_ON &&
                  !x->front->draining && !s->ops->ended(s->host);
    bool may_go_on = empty ? blocks || now_us - x->begin_us < FILTERED_US
                           : !flush && !is_full(x) && x->rounds < ROUNDS_MAX;
    if (may_go_on && has_more(x))
        ask_in(x, 0); /* other clients have their turn */
    else if (blocks)
        rest(x);
    else
        finish_read(x, flush);
}

static void on_round(struct changes_round *round)
{
    struct reading *x = container_of(round, struct reading, round);
    x->asking = false;
    if (x->call == NULL) {
        reading_free(x);
        return;
    }
    if (spaces_of(x->front) == NULL)
        x->call->gate = x->front->shard->turn;
    x->rounds++;
    take_answers(x);
    if (!check_history(x))
        return;
    if (count_in(x, HISTORY_FOREIGN, HISTORY_FOREIGN) > 0)
        finish_gone(x, "the keyspace went back to an earlier state, as after a restore or a power "
                       "cut" GONE_ADVICE);
    else if (count_in(x, HISTORY_BROKEN, HISTORY_BROKEN) > 0)
        finish_gone(x, "one command wrote too many keys for a standalone node to keep its "
                       "events" GONE_ADVICE);
    else if (count_in(x, HISTORY_GONE, HISTORY_GONE) > 0)
        finish_gone(x, x->mode != HISTORY_EVENTS
                           ? "the history does not reach back to that time: use FROM OLDEST"
                           : "the cursor's next events are older than the retention" GONE_ADVICE);
    else if (x->mode != HISTORY_EVENTS)
        begun(x);
    else
        read_on(x);
}

/* --- the commands --- */

static struct reading *reading_create(struct call *c)
{
    struct reading *x = mem_zalloc(sizeof(*x));
    x->call = c;
    x->front = c->front;
    x->count = COUNT_DEFAULT;
    x->begin_us = front_now_us(c->front);
    x->round = (struct changes_round){.front = c->front, .db = c->db, .done = on_round};
    x->timer.fire = on_timer;
    return x;
}

/* sound false: an error has been replied. */
static void reading_run(struct reading *x, bool sound)
{
    struct call *c = x->call;
    x->ended = !sound;
    x->in_handler = true;
    if (sound) {
        x->round.parts = mem_alloc(x->cursor.count * sizeof(*x->round.parts));
        x->states = mem_zalloc(x->cursor.count);
        x->incarnations = mem_zalloc(x->cursor.count * sizeof(*x->incarnations));
        /* Else a reader that keeps up would ask all leaders as fast as they answer. */
        if (x->until_us != 0 && x->cursor.rests && x->cursor.count > 1)
            poll_in(x, PAUSE_US_MIN);
        else
            ask(x);
    }
    x->in_handler = false;
    if (x->ended) {
        reading_free(x);
        return;
    }
    c->pending->impl = x;
    c->pending->blocks = x->until_us != 0;
    call_suspend(c, on_cancel);
}

static bool parse_from(struct call *c, int i, struct reading *x)
{
    int64_t ms = 0;
    x->mode = call_arg_is(c, i, "now")      ? HISTORY_FROM_NOW
              : call_arg_is(c, i, "oldest") ? HISTORY_FROM_OLDEST
                                            : HISTORY_FROM_TIME;
    bool sound = x->mode != HISTORY_FROM_TIME ||
                 call_arg_range(c, i, 0, INT64_MAX,
                                "ERR FROM is NOW, OLDEST, or a Unix time in milliseconds", &ms);
    x->from_ms = (uint64_t)ms;
    if (!sound || x->from_ms <= front_wall_ms(c->front) + FROM_AHEAD_MS)
        return sound;
    reply_error(c, "ERR FROM is in the future: it is a Unix time in milliseconds");
    return false;
}

static bool parse_filter(struct call *c, int i, struct changes_cursor *cursor)
{
    bool key = call_arg_is(c, i - 1, "key");
    unsigned most = key ? KEY_BYTES_MAX : CHANGES_PREFIX_BYTES_MAX;
    if (call_arg(c, i).len > most) {
        reply_error(c, "ERR a %s has %u bytes at most", key ? "KEY" : "PREFIX", most);
        return false;
    }
    cursor->filter = key ? HISTORY_KEY : HISTORY_PREFIX;
    buffer_append_slice(&cursor->text, call_arg(c, i));
    return true;
}

/* i: where the numbers of PART are; 0: it was not given. */
static bool choose_partitions(struct call *c, int i, struct changes_cursor *cursor)
{
    const struct machine_spaces *spaces = spaces_of(c->front);
    uint16_t home = spaces != NULL ? spaces->home[c->db] : node_home(c->node, c->db);
    unsigned first = 0, count = c->node->partitions;
    int64_t part = 0, parts = 1;
    char error[120];
    if (home != SLOT_NO_HOME || cursor->filter == HISTORY_KEY) {
        first = slot_partition_in(slot_of(buffer_slice(&cursor->text)), home, count);
        count = 1;
    }
    snprintf(error, sizeof(error),
             "ERR PART i n needs 0 <= i < n, and n at most %u, the number of "
             "partitions to be read",
             count);
    if (i != 0 && (!call_arg_range(c, i + 1, 1, count, error, &parts) ||
                   !call_arg_range(c, i, 0, parts - 1, error, &part)))
        return false;
    cursor->first = (uint16_t)(first + part * count / parts);
    cursor->count = (uint16_t)(first + (part + 1) * count / parts - cursor->first);
    cursor->positions = mem_zalloc(cursor->count * sizeof(*cursor->positions));
    return true;
}

static bool parse_begin(struct call *c, struct reading *x)
{
    int part = 0;
    for (int i = 2; i < c->argc; i += 2) {
        bool more = i + 1 < c->argc, sound = true;
        if (more && x->mode == HISTORY_EVENTS && call_arg_is(c, i, "from")) {
            sound = parse_from(c, i + 1, x);
        } else if (more && x->cursor.filter == HISTORY_ALL &&
                   (call_arg_is(c, i, "key") || call_arg_is(c, i, "prefix"))) {
            sound = parse_filter(c, i + 1, &x->cursor);
        } else if (i + 2 < c->argc && part == 0 && call_arg_is(c, i, "part")) {
            part = ++i;
        } else {
            reply_syntax_error(c);
            sound = false;
        }
        if (!sound)
            return false;
    }
    x->mode = x->mode == HISTORY_EVENTS ? HISTORY_FROM_NOW : x->mode;
    return may_read(c) && choose_partitions(c, part, &x->cursor);
}

void cmd_changes_begin(struct call *c)
{
    struct reading *x = reading_create(c);
    bool sound = parse_begin(c, x);
    x->cursor.history = history_of(c->shard, c->db).id;
    if (sound && x->cursor.history == 0)
        reply_error(c, "NOHISTORY this keyspace keeps no history: KEYSPACE ALTER name HISTORY "
                       "seconds starts one");
    reading_run(x, sound && x->cursor.history != 0);
}

static bool parse_read(struct call *c, struct reading *x)
{
    int64_t count = 0, ms = -1;
    for (int i = 3; i < c->argc; i += 2) {
        bool more = i + 1 < c->argc, sound = false;
        if (more && count == 0 && call_arg_is(c, i, "count"))
            sound = call_arg_range(c, i + 1, 1, COUNT_MAX, "ERR COUNT is 1 to 100000", &count);
        else if (more && ms < 0 && call_arg_is(c, i, "block"))
            sound = call_arg_range(c, i + 1, 0, INT64_MAX,
                                   "ERR BLOCK is a number of milliseconds, 0 for no limit", &ms);
        else
            reply_syntax_error(c);
        if (!sound)
            return false;
    }
    x->count = count != 0 ? (uint64_t)count : COUNT_DEFAULT;
    if (ms >= 0)
        x->until_us = ms == 0 || ms > BLOCK_MS_MAX ? UINT64_MAX : x->begin_us + (uint64_t)ms * 1000;
    if (changes_cursor_decode(call_arg(c, 2), c->node->partitions, &x->cursor))
        return true;
    reply_error(c, "ERR this is not a cursor: pass it exactly as CHANGES returned it");
    return false;
}

/* false: an error has been replied. */
static bool admit_poller(struct reading *x)
{
    if (x->until_us == 0 || x->cursor.count == 1)
        return true;
    if (x->front->changes_pollers == POLLERS_MAX) {
        reply_error(x->call,
                    "TRYAGAIN %u readers of several partitions are blocked on this shard already: "
                    "use a cursor with KEY, a keyspace with PARTITIONS 1, or another node",
                    POLLERS_MAX);
        return false;
    }
    x->front->changes_pollers++;
    x->polls = true;
    return true;
}

void cmd_changes_read(struct call *c)
{
    struct reading *x = reading_create(c);
    reading_run(x, parse_read(c, x) && admit_poller(x));
}

void cmd_changes_help(struct call *c)
{
    reply_help(c);
}
