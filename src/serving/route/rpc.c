/* Requests to other nodes, and their answers: the sender's side. The other one is rpc_serve.c.
 *
 * A message is sent once: whoever gets no answer does not know what came of its writes. Its writes
 * are not begun after its deadline (rpc_deadline.h). Ids go up over restarts; a node whose disk was
 * replaced by an older copy of it may give ids that were used before: it is told so, and goes on
 * above them. */
#include "route/rpc.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "command/front_state.h"
#include "group/groups.h"
#include "node/timing.h"
#include "replica/shown.h"
#include "route/reach.h"
#include "route/rpc_deadline.h"
#include "route/rpc_format.h"
#include "route/rpc_serve.h"

/* At most so many were given by the other life since the one who tells was last asked. */
#define UNHEARD_IDS (UINT64_C(1) << 32)

#define RECOVER_US  60000000 /* a late node must answer in time for so long */
#define RETRY_US    1000000  /* meanwhile it is pinged this often */

struct rpc {
    struct reach *reach;
    struct rpc_owner *owner;
    uint64_t id, node;
    unsigned count;
    uint32_t link;
    bool dropped;       /* perhaps: its id is one of an earlier life's */
    uint64_t queues_us; /* then it still stood in a queue */
    uint16_t group;     /* of its message, which decides the shard that gets it */
    uint64_t sent_us;
};

_Static_assert(SERVE_COORDINATES < ASK_AFTER && RING_REPLICAS_MAX < 16,
               "they fit a byte, with write");

static void item_write(struct buffer *body, const struct route_request *q)
{
    uint8_t kind = q->kind | (q->after != NULL ? ASK_AFTER : 0);
    buffer_append_u16(body, q->partition);
    buffer_append_u8(body, (uint8_t)(q->write | kind << 1 | q->level << 4));
    size_t at = body->len;
    buffer_append_u32(body, 0);
    if (unlikely(q->after != NULL))
        (q->write ? shown_encode_stamped : shown_encode)(body, q->after);
    buffer_append_slice(body, q->command);
    bytes_put_u32(body->data + at, (uint32_t)(body->len - at - 4));
}

static bool is_late(const struct reach *r, uint64_t since_us)
{
    return front_now_us(r->front) - since_us > timing_wait_us(r->front->node, REACH_SILENT_US);
}

/* Only an answer that does come makes its node late. A lost message says nothing about speed. */
static void trip_end(struct reach *r, struct reach_peer *p, uint64_t id)
{
    uint64_t now_us = front_now_us(r->front);
    if (id == p->overdue_id || (id == p->timed_id && is_late(r, p->timed_us)))
        p->late_us = now_us;
    else if (id == p->timed_id && now_us - p->late_us > RECOVER_US)
        p->late_us = 0;
    if (id >= p->timed_id)
        p->timed_id = 0;
}

struct rpc *rpc_send(struct front *f, uint64_t node, const struct route_request *const *requests,
                     unsigned count, const struct rpc_terms *terms, struct rpc_owner *owner)
{
    struct reach *r = f->reach;
    struct buffer *body = &r->body;
    struct rpc *x = mem_zalloc(sizeof(*x));
    CHECK(count > 0 && count <= ASK_ITEMS_MAX);
    *x = (struct rpc){
        r,     owner, ++r->rpc_last,          node,           count, reach_link(r, node),
        false, 0,     requests[0]->partition, front_now_us(f)};
    map64_put(r->rpcs, x->id, x);
    buffer_append_u8(body, ASK_FORMAT);
    buffer_append_u16(body, (uint16_t)count);
    for (unsigned i = 0; i < count; i++)
        item_write(body, requests[i]);
    if (unlikely(terms->writer != 0))
        buffer_append_u64(body, terms->writer);
    struct reach_peer *p = reach_peer(r, node);
    if (p->owed++ == 0)
        p->silent_since_us = x->sent_us;
    struct raft_message m = {
        .code = MESSAGE_ASK,
        .group = requests[0]->partition,
        .ask = {.id = x->id,
                .shard = (uint16_t)f->shard->id,
                .until =
                    (terms->pass ? ASK_UNTIL_PASS : 0) | (terms->queues ? ASK_UNTIL_QUEUES : 0),
                .body = buffer_slice(body)},
    };
    if (terms->due_us != 0)
        rpc_deadline_put(r, node, terms->due_us, &m);
    groups_tell(f->node->groups[f->shard->id], node, &m);
    reach_buffer_rest(body);
    return x;
}

void rpc_ping(struct front *f, uint64_t node)
{
    static const uint8_t body[ASK_HEAD_BYTES] = {ASK_FORMAT};
    struct reach *r = f->reach;
    struct raft_message m = {
        .code = MESSAGE_ASK,
        .ask = {.id = ++r->rpc_last,
                .shard = (uint16_t)f->shard->id,
                .body = slice_make(body, sizeof(body))},
    };
    struct reach_peer *p = reach_peer(r, node);
    if (p->timed_id == 0) {
        p->timed_id = m.ask.id;
        p->timed_us = front_now_us(f);
    }
    groups_tell(f->node->groups[f->shard->id], node, &m);
}

void rpc_note_waiting(const struct rpc *x)
{
    if (!is_late(x->reach, x->sent_us))
        return;
    struct reach_peer *p = reach_peer(x->reach, x->node);
    p->overdue_id = x->id;
    p->overdue_us = front_now_us(x->reach->front);
}

uint64_t rpc_check_late(struct reach *r, uint64_t node)
{
    struct reach_peer *p = map64_get(r->peers, node);
    if (p == NULL)
        return 0;
    uint64_t now_us = front_now_us(r->front);
    bool awaits_ping = p->timed_id != 0 && is_late(r, p->timed_us);
    bool is_overdue = p->overdue_id != 0 && (!is_late(r, p->overdue_us) || awaits_ping);
    uint64_t late_us = is_overdue ? now_us : p->late_us;
    if (late_us != 0 && now_us - p->pinged_us >= RETRY_US) {
        p->pinged_us = now_us;
        rpc_ping(r->front, node);
    }
    return late_us;
}

void rpc_abandon(struct rpc *x)
{
    struct front *f = x->reach->front;
    struct groups *groups = f->node->groups[f->shard->id];
    uint8_t body[ASK_ABANDON_BYTES] = {ASK_FORMAT};
    bytes_put_u64(body + ASK_HEAD_BYTES, x->id);
    struct raft_message m = {
        .code = MESSAGE_ASK,
        .group = x->group,
        .ask = {.id = ++x->reach->rpc_last,
                .shard = (uint16_t)f->shard->id,
                .body = slice_make(body, sizeof(body))},
    };
    if (groups != NULL)
        groups_tell(groups, x->node, &m);
}

void rpc_drop(struct rpc *x)
{
    struct reach *r = x->reach;
    struct reach_peer *p = reach_peer(r, x->node);
    p->mute |= front_now_us(r->front) - p->silent_since_us >
               timing_wait_us(r->front->node, REACH_SILENT_US);
    p->owed--;
    map64_remove(r->rpcs, x->id);
    free(x);
}

bool rpc_broken(const struct rpc *x)
{
    return x->dropped || reach_link(x->reach, x->node) != x->link;
}

bool rpc_queues(const struct rpc *x)
{
    return x->queues_us != 0 && front_now_us(x->reach->front) - x->queues_us <
                                    timing_wait_us(x->reach->front->node, 3 * ASK_WORD_US);
}

uint64_t rpc_queued_us(const struct rpc *x)
{
    return x->queues_us;
}

/* A message came twice, or ids up to this one were given by another life of this disk: those that
 * wait and went out with such an id are perhaps taken for that life's, and not carried out. That
 * life asked others with higher ones, and their answers may still come: none of them is given. */
static void on_told(struct reach *r, uint64_t from, uint64_t highest)
{
    size_t at = 0;
    uint64_t id;
    void *value;
    if (highest > r->rpc_last && highest <= INT64_MAX) {
        r->rpc_twice = highest;
        r->rpc_last = highest + UNHEARD_IDS;
    }
    while (r->rpc_twice > 0 && map64_next(r->rpcs, &at, &id, &value)) {
        struct rpc *x = value;
        x->dropped |= x->node == from && id <= r->rpc_twice;
    }
}

struct answer_item {
    uint8_t outcome;
    uint64_t leader;
    struct slice result;
};

static bool answer_next(struct slice *body, struct answer_item *ret_item)
{
    if (body->len < ASK_ANSWER_HEAD_BYTES)
        return false;
    uint32_t len = bytes_get_u32(body->data + 9);
    if (body->len - ASK_ANSWER_HEAD_BYTES < len || body->data[0] > SERVE_UNCERTAIN)
        return false;
    *ret_item = (struct answer_item){
        .outcome = body->data[0],
        .leader = bytes_get_u64(body->data + 1),
        .result = slice_make(body->data + ASK_ANSWER_HEAD_BYTES, len),
    };
    *body = slice_make(body->data + ASK_ANSWER_HEAD_BYTES + len,
                       body->len - ASK_ANSWER_HEAD_BYTES - len);
    return true;
}

static void on_answer(struct front *f, uint64_t from, const struct message_answer *m)
{
    struct reach *r = f->reach;
    struct rpc *x = map64_get(r->rpcs, m->id);
    struct reach_peer *p = reach_peer(r, from);
    p->silent_since_us = front_now_us(f);
    p->mute = false;
    trip_end(r, p, m->id);
    if (unlikely(m->body.len > BUDGET_SMALL_BYTES))
        p->long_answer_us = front_now_us(f);
    reach_confirm_answered(r, from, m->id);
    if (unlikely(r->lease.begin_us != 0))
        libraries_lease_answered(r, from, m->id);
    if (m->id == ASK_TOLD_ID && m->body.len == ASK_TOLD_BYTES && m->body.data[0] == ASK_FORMAT)
        on_told(r, from, bytes_get_u64(m->body.data + ASK_HEAD_BYTES));
    if (x == NULL || x->node != from)
        return; /* not waited for any more */
    struct slice body = m->body;
    struct rpc_owner *owner = x->owner;
    unsigned count = x->count;
    bool good = body.len >= ASK_HEAD_BYTES && body.data[0] == ASK_FORMAT &&
                bytes_get_u16(body.data + 1) == count;
    if (body.len == ASK_HEAD_BYTES && body.data[0] == ASK_FORMAT &&
        bytes_get_u16(body.data + 1) == 0) {
        x->queues_us = front_now_us(f);
        return;
    }
    if (good)
        body = slice_make(body.data + ASK_HEAD_BYTES, body.len - ASK_HEAD_BYTES);
    rpc_drop(x);
    for (unsigned i = 0; i < count; i++) {
        struct answer_item item = {.outcome = SERVE_UNCERTAIN};
        good = good && answer_next(&body, &item);
        owner->answered(owner, i, item.outcome, item.leader, item.result);
    }
    owner->over(owner);
}

void rpc_message(struct front *f, uint64_t from, const struct raft_message *message)
{
    if (!reach_look(f))
        return; /* of no cluster as far as this shard knows: asked too early */
    if (message->code == MESSAGE_ASK) {
        rpc_serve(f, from, message);
    } else if (message->code == MESSAGE_ANSWER) {
        rpc_deadline_heard(f->reach, from, message->term);
        on_answer(f, from, &message->answer);
    }
}

void rpc_free_all(struct reach *r)
{
    size_t at = 0;
    uint64_t id;
    void *value;
    while (map64_next(r->rpcs, &at, &id, &value))
        free(value);
    rpc_serve_free_all(r);
}
