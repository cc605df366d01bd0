#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim/cluster/general/cluster_callers_private.h"

/* --- answers --- */

void caller_wrong(struct sim_caller *a, const char *checker, const char *what,
                  const struct resp_reply *r)
{
    world_fail(a->of->sim->world, checker, "client %u: %s: %.*s", a->id, what, (int)r->len,
               r->data != NULL ? (const char *)r->data : "");
}

static bool begins_with(struct slice text, const char *const *words, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        size_t len = strlen(words[i]);
        if (text.len >= len && memcmp(text.data, words[i], len) == 0)
            return true;
    }
    return false;
}

/* The error says that nothing was carried out. */
static bool is_refusal(struct slice text)
{
    static const char *const surely[] = {"CLUSTERDOWN", "TRYAGAIN",  "DISKFULL", "CLOCKSKEW",
                                         "MOVED",       "EXECABORT", "LOADING"};
    return begins_with(text, surely, ARRAY_SIZE(surely));
}

static bool is_uncertain(struct slice text)
{
    return text.len >= 9 && memcmp(text.data, "UNCERTAIN", 9) == 0;
}

static void failed(struct sim_caller *a, const struct resp_reply *r)
{
    static const char *const forgotten[] = {"SESSIONOVER", "REQUESTOLD", "REPLYGONE",
                                            "ERR the session begins in the future"};
    struct slice text = resp_reply_text(r);
    struct world *w = a->of->sim->world;
    if (prng_below(&a->of->random, 2) == 0 || a->kind == KIND_SWAP || a->kind == KIND_ROW_SWAP)
        cluster_conn_close(&a->conn); /* a WATCH may be left */
    if (is_uncertain(text)) {
        world_mark(w, "answer_uncertain");
        caller_unknown(a);
        return;
    }
    if (a->numbered && begins_with(text, forgotten, ARRAY_SIZE(forgotten))) {
        world_mark(w, "request_forgotten");
        a->session[0] = '\0';
        cluster_conn_close(&a->conn);
        caller_over(a);
        return;
    }
    if (is_refusal(text)) {
        world_mark(w, "answer_refused");
        if (a->repeated) /* this time */
            caller_unknown(a);
        else
            caller_refused(a);
        return;
    }
    caller_wrong(a, "reply", "an error that none should get", r);
}

/* A whole number, or none. */
static bool number_of(const struct resp_reply *r, int64_t *ret_value)
{
    if (r->type == RESP_REPLY_INTEGER)
        *ret_value = r->integer;
    else if (r->type == RESP_REPLY_STRING)
        *ret_value = strtoll((const char *)r->data, NULL, 10);
    else if (r->type == RESP_REPLY_NIL)
        *ret_value = LINEAR_ABSENT;
    else
        return false;
    return true;
}

static void take_sum(struct sim_caller *a, const struct resp_reply *r)
{
    int64_t sum = 0, value;
    for (size_t i = 0; i < r->count; i++) {
        if (r->items[i].type == RESP_REPLY_STATUS)
            continue; /* SELECT's */
        if (!number_of(&r->items[i], &value))
            caller_wrong(a, "reply", "an account is no number", &r->items[i]);
        else
            sum += value != LINEAR_ABSENT ? value : 0;
    }
    if (sum != 0 && !a->of->lossy)
        world_fail(a->of->sim->world, "sum", "the sum of the accounts is %" PRId64, sum);
    caller_succeeded(a, 0);
}

size_t callers_list_read(struct slice list, uint32_t **ret_numbers)
{
    size_t count = list.len / NUMBER_CHARS;
    uint32_t *numbers = mem_zalloc((count + 1) * sizeof(*numbers));
    for (size_t i = 0; i < count; i++) {
        char text[NUMBER_CHARS + 1] = {0};
        memcpy(text, list.data + i * NUMBER_CHARS, NUMBER_CHARS);
        numbers[i] = (uint32_t)strtoul(text, NULL, 16);
    }
    *ret_numbers = numbers;
    return count;
}

static void take_list(struct sim_caller *a, unsigned l, const struct resp_reply *r)
{
    struct cluster_callers *c = a->of;
    struct serial_txn *x = &c->txns[a->txn];
    if (r->type != RESP_REPLY_STRING && r->type != RESP_REPLY_NIL) {
        caller_wrong(a, "reply", "a list is no string", r);
        return;
    }
    uint32_t *numbers;
    x->seen[l] = (uint32_t)callers_list_read(resp_reply_text(r), &numbers);
    x->hash[l] = serial_hash(numbers, x->seen[l]);
    x->reads |= (uint8_t)(1u << l);
    free(c->auditing ? c->last[l] : numbers);
    if (c->auditing) {
        c->last[l] = numbers;
        c->last_count[l] = x->seen[l];
    }
}

static void take_lists(struct sim_caller *a, const struct resp_reply *r)
{
    struct cluster_callers *c = a->of;
    struct serial_txn *x = &c->txns[a->txn];
    size_t at = 0;
    for (unsigned l = 0; l < SERIAL_LISTS; l++) {
        int64_t length;
        if (!(x->appends >> l & 1))
            continue;
        if (at >= r->count || !number_of(&r->items[at++], &length) || length < NUMBER_CHARS)
            caller_wrong(a, "reply", "APPEND gives no length", r);
        else
            x->seen[l] = (uint32_t)(length / NUMBER_CHARS) - 1;
    }
    if (a->kind == KIND_APPEND && a->finds)
        x->reads |= 1u << callers_list_found(x->appends, x->seen[__builtin_ctz(x->appends)] + 1);
    for (unsigned l = 0; l < SERIAL_LISTS; l++) {
        bool looked = a->kind == KIND_LOOK || (x->reads & ~(unsigned)x->appends) >> l & 1;
        if (looked && at < r->count)
            take_list(a, l, &r->items[at++]);
    }
    x->ret = ++c->clock;
    caller_succeeded(a, 0);
}

static void take_row(struct sim_caller *a, const struct resp_reply *r)
{
    int64_t values[ROW_KEYS];
    for (size_t i = 0; i < ROW_KEYS; i++) {
        if (i >= r->count || !number_of(&r->items[i], &values[i])) {
            caller_wrong(a, "reply", "a row's key is no number", r);
            return;
        }
    }
    if ((values[0] != values[1] || values[1] != values[2]) && !a->of->lossy)
        world_fail(a->of->sim->world, "torn",
                   "row %" PRIu64 " has %" PRId64 ", %" PRId64 ", %" PRId64 " at once",
                   a->key - ROW_ID, values[0], values[1], values[2]);
    caller_succeeded(a, values[0]);
}

static void prove_later(struct sim_caller *a, enum proof proof)
{
    if (a->second && a->numbered && prng_below(&a->of->number_random, 4) == 0)
        a->proof = proof;
}

/* Whoever asks again, and whatever has changed since. */
static void proved(struct sim_caller *a, const struct resp_reply *r)
{
    bool done = a->proof == PROOF_DONE;
    a->proof = PROOF_NONE;
    if (r->type == RESP_REPLY_ERROR)
        cluster_conn_close(&a->conn); /* with its WATCH */
    else
        world_mark(a->of->sim->world, done ? "done_proved" : "abort_proved");
    if (r->type != RESP_REPLY_ERROR && r->type != (done ? RESP_REPLY_ARRAY : RESP_REPLY_NIL))
        caller_wrong(a, "reply", "a numbered transaction is answered otherwise when sent again", r);
    caller_over(a);
}

/* Of EXEC: its elements; NULL: it is over. */
static bool executed(struct sim_caller *a, const struct resp_reply *r)
{
    if (r->type == RESP_REPLY_NIL) {
        if (!a->second)
            caller_wrong(a, "reply", "EXEC without WATCH found a key written", r);
        world_mark(a->of->sim->world, "watch_broken");
        prove_later(a, PROOF_ABORTED);
        caller_refused(a);
        return false;
    }
    if (r->type != RESP_REPLY_ARRAY) {
        caller_wrong(a, "reply", "EXEC gives no array", r);
        return false;
    }
    for (size_t i = 0; i < r->count; i++) {
        if (r->items[i].type == RESP_REPLY_ERROR) {
            caller_wrong(a, "reply", "a part of a transaction failed", &r->items[i]);
            return false;
        }
    }
    return true;
}

/* A counter only grows, unless it is flushed or its partition is rebuilt. */
static void check_order(struct sim_caller *a, const struct resp_reply *r)
{
    if (r->type != RESP_REPLY_INTEGER)
        return;
    if (r->integer <= a->counted && !a->of->flushes && !a->of->lossy)
        world_fail(a->of->sim->world, "pipeline",
                   "client %u counted k%" PRIu64 " up to %" PRId64 ", and then to %" PRId64, a->id,
                   a->key, a->counted, r->integer);
    a->counted = r->integer;
}

void caller_piped(struct sim_caller *a, const struct resp_reply *r)
{
    struct cluster_callers *c = a->of;
    size_t op = a->op - a->piped--;
    check_order(a, r);
    if (r->type == RESP_REPLY_INTEGER)
        history_return(&c->history, op, ++c->clock, r->integer);
    else if (r->type == RESP_REPLY_ERROR && is_refusal(resp_reply_text(r)))
        history_refused(&c->history, op);
    else if (r->type != RESP_REPLY_ERROR || !is_uncertain(resp_reply_text(r)))
        caller_wrong(a, "reply", "no number in a pipeline", r);
}

void caller_answered(struct sim_caller *a, const struct resp_reply *r)
{
    int64_t value = 0;
    if (a->proof != PROOF_NONE) {
        proved(a, r);
        return;
    }
    if (r->type == RESP_REPLY_ERROR) {
        failed(a, r);
        return;
    }
    if (a->counted > 0)
        check_order(a, r);
    bool swaps = a->kind == KIND_SWAP || a->kind == KIND_ROW_SWAP;
    if (a->kind == KIND_FLUSH) {
        world_mark(a->of->sim->world, "flushed");
        caller_succeeded(a, 0);
        return;
    }
    bool exec = a->second || a->kind == KIND_ROW_GET || a->kind >= KIND_ROW_INCR;
    if (exec && !executed(a, r))
        return;
    prove_later(a, PROOF_DONE);
    if (a->kind == KIND_SUM)
        take_sum(a, r);
    else if (a->kind == KIND_APPEND || a->kind == KIND_LOOK)
        take_lists(a, r);
    else if (a->kind == KIND_ROW_GET || a->kind == KIND_ROW_INCR)
        take_row(a, r);
    else if (a->second || a->kind == KIND_MOVE)
        caller_succeeded(a, 1);
    else if (a->kind == KIND_SET || a->kind == KIND_ROW_SET)
        caller_succeeded(a, 0);
    else if (!number_of(r, &value))
        caller_wrong(a, "reply", "no number", r);
    else if (swaps)
        caller_swap(a, value);
    else
        caller_succeeded(a, value);
}
