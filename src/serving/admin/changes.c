/* The rounds of CHANGES BEGIN and CHANGES READ, at the client's node.
 *
 * A call consists of rounds (command/scan/changes_round.h). The first round of a READ asks all
 * partitions of the cursor, each for an equal share of the count and the bytes. Later rounds divide
 * the remaining budget among the partitions that have more events. An answer is either used whole,
 * or dropped and requested again.
 *
 * A flush writes no event. The reader stops in a partition whose next event has a later
 * incarnation, or that has no more events and has closed the reader's incarnation. Once it has
 * stopped in all partitions, the call reports one `flush`. */
#include <stdlib.h>

#include "acl/rights.h"
#include "admin/changes_private.h"
#include "base/mem.h"
#include "base/planted.h"
#include "command/access/permit.h"
#include "command/pending.h"
#include "node/timing.h"

#define REPLY_BYTES     (8u << 20)
#define SHARE_BYTES_MIN 4096
#define SHARE_BYTES_MAX (1u << 20)
#define LEAN_BYTES      BUDGET_SMALL_BYTES
#define CLAIM_BYTES     (UINT64_C(3) * REPLY_BYTES) /* with its copies */
#define MISSES_MAX      2                           /* then a lean round asks only one partition */
#define ROUNDS_MAX      4       /* after the first one, for a call that has found events */
#define ROUND_US        1000000 /* the longest that a leaderless partition delays a round */
#define FILTERED_US     1000000 /* the longest that a call spends skipping filtered events */

#define GONE_ADVICE     ": begin a new cursor, and read the keys again"

static bool has_more(const struct reading *x)
{
    return count_in(x, HISTORY_MORE, HISTORY_LARGE) > 0;
}

/* --- ending a call --- */

static void answers_free(struct reading *x)
{
    for (unsigned i = 0; i < x->round.count; i++)
        buffer_free(&x->round.parts[i].answer);
    x->round.count = 0;
}

static void reading_free(struct reading *x)
{
    x->front->changes_pollers -= x->polls;
    metrics_sub(&metrics_of(x)->blocked_clients, x->blocked);
    changes_rest_end(x);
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

static bool awaits_room(const struct reading *x)
{
    return list_linked(&x->call->session->budget.link);
}

/* The caller has written the reply. */
static void finish(struct reading *x)
{
    struct call *c = x->call;
    if (awaits_room(x)) {
        list_remove(&c->session->budget.link);
        session_budget_unclaim(c->session);
    }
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

static void finish_read(struct reading *x, bool flush)
{
    bool more = flush || has_more(x);
    x->cursor.rests = !more;
    changes_reply_events(x, flush, more);
    metrics_add(&metrics_of(x)->history_events_read, found_count(x) + flush);
    finish(x);
}

/* --- asking --- */

/* Whether the database is a strong keyspace known to this node. If not, replies with an error. */
bool changes_may_read(struct call *c)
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

/* Rights may be revoked while a call blocks. Returns false after an error reply. */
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

/* Ends the call with an error and returns false if the cursor's history can't be read. */
static bool check_history(struct reading *x)
{
    struct call *c = x->call;
    if (!changes_may_read(c) || !is_permitted(x)) {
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

/* Only one partition may exceed its share, so that a round stays small. It is the first one from
 * cursor->turn on with HISTORY_LARGE, or else the round's first. */
static void parts_choose(struct reading *x, uint32_t lean_bytes)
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
    if (x->lean && x->misses == MISSES_MAX)
        count = 1;
    uint64_t events = (x->count - found_count(x)) / count,
             bytes = (REPLY_BYTES - x->rows.len) / count;
    bytes = bytes < SHARE_BYTES_MIN   ? SHARE_BYTES_MIN
            : bytes > SHARE_BYTES_MAX ? SHARE_BYTES_MAX
                                      : bytes;
    for (unsigned i = 0; i < count; i++) {
        parts[i].ask.count = events > 0 ? (uint32_t)events : 1;
        parts[i].ask.bytes = x->lean ? lean_bytes / count : (uint32_t)bytes;
    }
    (alone != NULL ? alone : parts)->ask.alone = !x->lean;
    x->round.count = count;
}

static void on_room(struct call *c)
{
    changes_rest_end(c->pending->impl);
    changes_ask(c->pending->impl);
}

/* The deadline of BLOCK and CLIENT UNBLOCK also end a wait for room. */
static void on_no_room(struct reading *x)
{
    enum blocking_end unblocked = x->call->pending->unblocked;
    if (unblocked == BLOCKING_ERROR) {
        reply_error(x->call, UNBLOCKED_TEXT);
        finish(x);
    } else if (unblocked != BLOCKING_GOES_ON || front_now_us(x->front) >= x->until_us) {
        finish_read(x, false);
    } else {
        changes_ask_in(x, ROUND_US);
    }
}

static bool lacks_room(const struct reading *x)
{
    const struct budget *b = &x->front->node->large.budget;
    uint64_t own = x->call->session->budget.reserved;
    uint64_t taken =
        metrics_read(&b->bytes[BUDGET_RESERVED]) + metrics_read(&b->bytes[BUDGET_LOADED]);
    return budget_is_tight(b) && own + budget_free(b, taken) < CLAIM_BYTES;
}

/* A round claims room for a whole reply. Most polls find little or nothing, so a READ starts with a
 * lean round, which claims nothing and never waits. While a whole reply lacks room, later rounds
 * are lean too, and claim a share of what is free. Only an event that exceeds that waits. */
void changes_ask(struct reading *x)
{
    if (!check_history(x))
        return;
    if (awaits_room(x)) {
        on_no_room(x);
        return;
    }
    bool first = x->mode == HISTORY_EVENTS && x->rounds == 0;
    x->misses = first ? 0 : x->misses;
    x->lean = first || (x->mode == HISTORY_EVENTS && x->misses <= MISSES_MAX && lacks_room(x));
    uint64_t share = first ? LEAN_BYTES : budget_share(&x->front->node->large.budget);
    share = share < SHARE_BYTES_MAX ? share : SHARE_BYTES_MAX;
    if (!first && x->mode != HISTORY_FROM_NOW &&
        !session_budget_claim(x->call->session, x->lean ? x->rows.len + share : REPLY_BYTES,
                              on_room)) {
        if (x->until_us != 0)
            changes_ask_in(x, ROUND_US);
        return;
    }
    parts_choose(x, (uint32_t)share);
    x->round.due_us = x->mode != HISTORY_EVENTS
                          ? 0
                          : front_now_us(x->front) + timing_wait_us(x->front->node, ROUND_US);
    x->asking = true;
    changes_round_go(&x->round);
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
        CHECK(history_event_decode(row, &e)); /* validated by history_answer_decode() */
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
        /* Short events must not fill each reply ahead of a long one whose turn it is. */
        bool dropped = a.events.left.len > 0 && (is_full(x) || (x->lean && turned));
        x->states[i] =
            (uint8_t)(dropped || (x->lean && a.state == HISTORY_LARGE) ? HISTORY_MORE : a.state);
        x->incarnations[i] = a.incarnation;
        if (!turned &&
            (dropped || a.state == HISTORY_LARGE)) /* ask this partition first next time */
            cursor->turn = (uint16_t)i;
        turned |= dropped || a.state == HISTORY_LARGE;
        if (dropped || a.state >= HISTORY_GONE)
            continue;
        x->passed |= a.to.number != cursor->positions[i].number;
        cursor->positions[i] = a.to;
        take_events(x, p->partition, &a);
    }
    answers_free(x);
    x->misses = turned ? x->misses + 1 : 0;
    if (x->lean && x->rows.len == 0) /* it must hold no room while it waits for more */
        session_budget_reserve(x->call->session, 0);
}

/* Completes CHANGES BEGIN. FROM NOW needs all partitions in one incarnation, or the client's
 * snapshot might still show the older one. An earlier start uses the newest incarnation, since the
 * keyspace had been flushed by then. */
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
    bool was_cut = x->lean && (x->rounds == 1 || x->misses > 0);
    bool would_wait = x->misses > MISSES_MAX && lacks_room(x);
    bool may_go_on = empty ? blocks || was_cut || now_us - x->begin_us < FILTERED_US
                           : !flush && !is_full(x) && x->rounds <= ROUNDS_MAX && !would_wait;
    if (may_go_on && has_more(x))
        changes_ask_in(x, 0); /* yields to other clients */
    else if (blocks)
        changes_rest(x);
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

/* --- starting a call --- */

struct reading *changes_create(struct call *c)
{
    struct reading *x = mem_zalloc(sizeof(*x));
    x->call = c;
    x->front = c->front;
    x->count = CHANGES_COUNT_DEFAULT;
    x->begin_us = front_now_us(c->front);
    x->round = (struct changes_round){.front = c->front, .db = c->db, .done = on_round};
    x->timer.fire = changes_on_timer;
    return x;
}

void changes_run(struct reading *x, bool sound)
{
    struct call *c = x->call;
    x->ended = !sound;
    x->in_handler = true;
    if (sound) {
        x->round.parts = mem_alloc(x->cursor.count * sizeof(*x->round.parts));
        x->states = mem_zalloc(x->cursor.count);
        x->incarnations = mem_zalloc(x->cursor.count * sizeof(*x->incarnations));
        changes_ask_first(x);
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
