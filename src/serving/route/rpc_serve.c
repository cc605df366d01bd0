/* Runs other nodes' requests on this node's groups, and answers them.
 *
 * A duplicate message is executed only once. Ids are remembered for as long as a frame can be
 * delayed: the last REACH_WINDOW from each shard of each node. Messages with older ids are dropped,
 * as are those from the sender's earlier incarnation.
 *
 * A late message starts no write after its sender has given up (rpc_deadline.h).
 *
 * A node that can't reach a leader has another node forward its requests. A request is forwarded at
 * most once. */
#include "route/rpc_serve.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "cluster/view/cluster_outdated.h"
#include "command/front_state.h"
#include "group/group_large.h"
#include "group/groups.h"
#include "replica/shown.h"
#include "route/reach.h"
#include "route/route.h"
#include "route/rpc_deadline.h"
#include "route/rpc_format.h"
#include "route/serve/serve.h"

/* Results beyond this size of an answer can't be sent. A write's outcome is then uncertain. */
#define ANSWER_BYTES_MAX (MESSAGE_BYTES_MAX - (1u << 16))

static const char too_long[] = "-ERR the reply is too long to be sent between nodes\r\n";

struct incoming;

struct incoming_part { /* items of one shard of this node */
    struct serve_batch batch;
    struct incoming *of;
    struct serve_item *items;
};

struct incoming {
    struct list_node link; /* in reach.incoming */
    struct front *front;
    uint64_t from, id;
    uint16_t shard; /* the asker's shard */
    unsigned count, left;
    struct rpc_deadline deadline;
    uint64_t link_due_us; /* its answer waits for a link until then, also past the deadline */
    uint64_t told_us;     /* time of the last keepalive; 0 if the asker wants none */
    bool unsent;
    struct route *passed; /* the forwarding route; NULL if served locally */
    uint8_t *body;
    uint64_t counted_bytes;    /* of that, in the node's budget */
    struct shown *after;       /* each item's request.after; NULL if no item has one */
    struct serve_item **order; /* pointers to the parts' items, in request order */
    struct incoming_part *parts[NODE_SHARDS_MAX];
};

/* Returns true and records the id if it is new. */
static bool first_time(struct reach *r, uint64_t from, unsigned shard, uint64_t id)
{
    struct reach_peer *p = reach_peer(r, from);
    struct reach_window *w = p->windows[shard];
    if (w == NULL) {
        w = p->windows[shard] = mem_zalloc(sizeof(*w));
        w->highest = id;
        w->moved_us = front_now_us(r->front);
    }
    if (id > w->highest)
        w->moved_us = front_now_us(r->front);
    if (id + REACH_WINDOW <= w->highest)
        return false;
    if (id > w->highest + REACH_WINDOW) {
        memset(w->seen, 0, sizeof(w->seen));
        w->highest = id;
    }
    for (; w->highest < id; w->highest++) {
        uint64_t bit = (w->highest + 1) % REACH_WINDOW;
        w->seen[bit / 64] &= ~(UINT64_C(1) << bit % 64);
    }
    uint64_t bit = id % REACH_WINDOW, mask = UINT64_C(1) << bit % 64;
    if (w->seen[bit / 64] & mask)
        return false;
    w->seen[bit / 64] |= mask;
    return true;
}

static void answer_add(struct buffer *body, enum serve_outcome outcome, uint64_t leader,
                       struct slice result)
{
    buffer_append_u8(body, (uint8_t)outcome);
    buffer_append_u64(body, leader);
    buffer_append_u32(body, (uint32_t)result.len);
    buffer_append_slice(body, result);
}

static void answer_send(struct front *f, uint64_t to, unsigned shard, uint64_t id,
                        struct slice body)
{
    struct raft_message m = {.code = MESSAGE_ANSWER,
                             .group = shard,
                             .term = rpc_deadline_clock(f->reach),
                             .answer = {.id = id, .body = body}};
    groups_tell(f->node->groups[f->shard->id], to, &m);
}

static void incoming_free(struct incoming *in)
{
    struct budget *budget = &in->front->node->large.budget;
    budget_count(budget, BUDGET_HELD, &in->counted_bytes, 0);
    list_remove(&in->link);
    in->front->reach->queued -= in->told_us != 0;
    route_free(in->passed);
    for (unsigned i = 0; i < NODE_SHARDS_MAX; i++) {
        struct incoming_part *part = in->parts[i];
        if (part == NULL)
            continue;
        budget_count(budget, BUDGET_SERVED, &part->batch.counted_bytes, 0);
        buffer_free(&part->batch.results);
        free(part->items);
        free(part);
    }
    free(in->order);
    free(in->body);
    free(in->after);
    free(in);
}

/* Fits the results of the writes, or of the reads, into *room. An applied write is never reported
 * as refused. A read that does not fit is retried, unless it could never fit. So are all reads
 * after it, or a later read could return older data. */
static void answer_fit(struct incoming *in, bool writes, size_t all, size_t *room)
{
    bool full = false;
    for (unsigned i = 0; i < in->count; i++) {
        struct buffer *results = &in->order[i]->batch->results;
        struct route_request *q = &in->order[i]->request;
        if (q->write != writes || (q->outcome != SERVE_DONE && q->outcome != SERVE_REFUSED))
            continue;
        if (!full && q->result_len <= *room) {
            *room -= q->result_len;
        } else if (writes) {
            q->outcome = q->outcome == SERVE_DONE ? SERVE_UNCERTAIN : SERVE_BUSY;
        } else if (q->result_len > all) {
            q->outcome = SERVE_REFUSED;
            q->result_at = results->len;
            q->result_len = sizeof(too_long) - 1;
            buffer_append(results, too_long, q->result_len);
        } else {
            q->outcome = SERVE_BUSY;
            full = true;
        }
    }
}

/* Results of writes get space first, because writes can't be repeated. */
static void answer_items(struct incoming *in)
{
    struct buffer *body = &in->front->reach->body;
    /* Reserve space for the `too_long` error in every item. */
    size_t all =
        ANSWER_BYTES_MAX - ASK_HEAD_BYTES - in->count * (ASK_ANSWER_HEAD_BYTES + sizeof(too_long));
    size_t room = all;
    answer_fit(in, true, all, &room);
    answer_fit(in, false, all, &room);
    buffer_append_u8(body, ASK_FORMAT);
    buffer_append_u16(body, (uint16_t)in->count);
    for (unsigned i = 0; i < in->count; i++) {
        const struct route_request *q = &in->order[i]->request;
        struct slice result = {0};
        bool says_why = in->order[i]->lacks != SERVE_LACKS_NOTHING && q->result_len == 1;
        if (q->outcome == SERVE_DONE || q->outcome == SERVE_REFUSED || says_why)
            result = slice_make(in->order[i]->batch->results.data + q->result_at, q->result_len);
        answer_add(body, q->outcome, q->leader, result);
    }
    answer_send(in->front, in->from, in->shard, in->id, buffer_slice(body));
    reach_buffer_rest(body);
}

/* Returns false if the answer has to wait for room in its link. The slot keeps other shards from
 * taking the same room. */
static bool answer_large(struct incoming *in)
{
    struct front *f = in->front;
    struct large_slot *slot = &f->node->large.answer;
    if (groups_link_is_full(f->node->groups[f->shard->id], in->from) ||
        !large_slot_take(slot, 0, front_now_us(f)))
        return false;
    answer_items(in);
    large_slot_give(slot);
    return true;
}

/* Returns false if the answer has to wait. A node that has just started may ask before our link to
 * it is up. */
static bool answer_try(struct incoming *in)
{
    if (reach_link(in->front->reach, in->from) == 0)
        return false;
    size_t bytes = 0;
    for (unsigned i = 0; i < in->count; i++)
        bytes += in->order[i]->request.result_len;
    in->front->reach->answered_long |= bytes > in->front->node->large.budget.small_bytes;
    if (unlikely(bytes > in->front->node->large.above_bytes))
        return answer_large(in);
    answer_items(in);
    return true;
}

static void incoming_answer(struct incoming *in)
{
    struct reach *r = in->front->reach;
    bool sent = answer_try(in);
    if (!sent && front_now_us(in->front) < in->link_due_us) {
        r->unsent += !in->unsent;
        in->unsent = true;
        reach_busy(r);
        return;
    }
    r->unsent -= in->unsent;
    if (!sent)
        answer_items(in);
    r->answering--;
    incoming_free(in);
}

bool rpc_serve_busy(const struct reach *r)
{
    return !list_empty(&r->incoming);
}

/* Sends keepalives for queued or running scripts, to the askers that want them. */
static void tell_queued(struct reach *r)
{
    if (likely(r->queued == 0))
        return;
    static const uint8_t body[ASK_HEAD_BYTES] = {ASK_FORMAT};
    uint64_t now_us = front_now_us(r->front);
    list_foreach (node, &r->incoming) {
        struct incoming *in = list_entry(node, struct incoming, link);
        if (in->told_us == 0 || now_us - in->told_us < ASK_WORD_US)
            continue;
        in->told_us = now_us;
        answer_send(r->front, in->from, in->shard, in->id, slice_make(body, sizeof(body)));
    }
}

void rpc_serve_tick(struct reach *r)
{
    tell_queued(r);
    list_foreach_safe (node, spare, &r->incoming) {
        struct incoming *in = list_entry(node, struct incoming, link);
        if (r->unsent == 0)
            return;
        if (in->unsent)
            incoming_answer(in);
    }
}

/* The other parts must not wait for the memory of this one's results. */
static void hurry_others(struct incoming *in, const struct serve_batch *done)
{
    for (unsigned i = 0; unlikely(done->counted_bytes != 0) && i < in->front->node->shards; i++)
        if (in->parts[i] != NULL)
            __atomic_store_n(&in->parts[i]->batch.delays_results, true, __ATOMIC_RELAXED);
}

static void part_done(struct serve_batch *b)
{
    struct incoming *in = container_of(b, struct incoming_part, batch)->of;
    hurry_others(in, b);
    if (--in->left == 0)
        incoming_answer(in);
}

/* Decodes and strips the command's prefix: the writes that the client has seen. */
static bool after_take(struct incoming *in, unsigned at, struct route_request *q)
{
    if (in->after == NULL)
        in->after = mem_zalloc(in->count * sizeof(*in->after));
    q->after = &in->after[at];
    return (q->write ? shown_decode_stamped : shown_decode)(&q->command, &in->after[at]);
}

/* Decodes the body's items into one part per shard. Returns false if the body is malformed. */
static bool incoming_items(struct incoming *in, struct slice body)
{
    const struct node *node = in->front->node;
    unsigned counts[NODE_SHARDS_MAX] = {0};
    struct slice at = body;
    for (unsigned i = 0; i < in->count; i++) {
        if (at.len < ASK_ITEM_HEAD_BYTES)
            return false;
        uint16_t partition = bytes_get_u16(at.data);
        uint32_t len = bytes_get_u32(at.data + 3);
        if (at.len - ASK_ITEM_HEAD_BYTES < len ||
            (at.data[2] >> 1 & (ASK_AFTER - 1)) > SERVE_COORDINATES ||
            at.data[2] >> 4 >= CLUSTER_LEVEL_COUNT)
            return false;
        counts[node_shard_index(node, partition)]++;
        at = slice_make(at.data + ASK_ITEM_HEAD_BYTES + len, at.len - ASK_ITEM_HEAD_BYTES - len);
    }
    if (at.len != 0 && at.len != sizeof(uint64_t))
        return false;
    uint64_t writer = at.len != 0 ? bytes_get_u64(at.data) : 0;
    in->body = mem_dup(body.data, body.len);
    budget_count(&in->front->node->large.budget, BUDGET_HELD, &in->counted_bytes, body.len);
    in->order = mem_zalloc(in->count * sizeof(*in->order));
    const uint8_t *bytes = in->body;
    for (unsigned i = 0; i < in->count; i++) {
        uint16_t partition = bytes_get_u16(bytes);
        uint32_t len = bytes_get_u32(bytes + 3);
        unsigned shard = node_shard_index(node, partition);
        struct incoming_part *part = in->parts[shard];
        if (part == NULL) {
            part = in->parts[shard] = mem_zalloc(sizeof(*part));
            part->of = in;
            part->items = mem_zalloc(counts[shard] * sizeof(*part->items));
            list_node_init(&part->batch.link);
            part->batch.shard = shard;
            part->batch.asker = in->from;
            part->batch.writer = writer;
            part->batch.counts = true;
            part->batch.items = part->items;
            part->batch.done = part_done;
        }
        struct serve_item *item = &part->items[part->batch.count++];
        item->request = (struct route_request){
            .command = slice_make(bytes + ASK_ITEM_HEAD_BYTES, len),
            .partition = partition,
            .write = bytes[2] & 1,
            .kind = bytes[2] >> 1 & (ASK_AFTER - 1),
            .level = bytes[2] >> 4,
        };
        item->batch = &part->batch;
        if (unlikely((bytes[2] >> 1 & ASK_AFTER) != 0) && !after_take(in, i, &item->request))
            return false;
        in->order[i] = item;
        bytes += ASK_ITEM_HEAD_BYTES + len;
    }
    return true;
}

/* --- forwarding to the leader --- */

static void passed_back(void *owner)
{
    static const uint8_t outcomes[] = {
        [ROUTE_DONE] = SERVE_DONE,           [ROUTE_BROKEN] = SERVE_DONE,
        [ROUTE_REFUSED] = SERVE_REFUSED,     [ROUTE_UNREACHED] = SERVE_BUSY,
        [ROUTE_UNCERTAIN] = SERVE_UNCERTAIN, [ROUTE_PASSED] = SERVE_BUSY,
        [ROUTE_GONE] = SERVE_BUSY,           [ROUTE_REHOMED] = SERVE_BUSY,
    };
    struct incoming *in = owner;
    for (unsigned i = 0; i < in->count; i++) {
        struct buffer *results = &in->order[i]->batch->results;
        struct route_request *q = &in->order[i]->request;
        struct slice result = route_result(in->passed, i);
        q->outcome = outcomes[route_outcome(in->passed, i)];
        q->result_at = results->len;
        q->result_len = result.len;
        buffer_append_slice(results, result);
    }
    route_free(in->passed);
    in->passed = NULL;
    incoming_answer(in);
}

/* Requests for this node's own replica or shard can't be forwarded. */
static bool may_pass(const struct incoming *in)
{
    const struct node *node = in->front->node;
    for (unsigned i = 0; i < in->count; i++) {
        const struct route_request *q = &in->order[i]->request;
        if (q->kind == SERVE_LOCAL || q->kind == SERVE_COORDINATES ||
            q->partition >= node->places || q->partition == node->partitions)
            return false;
    }
    return true;
}

static void incoming_pass(struct incoming *in)
{
    struct route *r = in->passed = route_create(in->front);
    route_raw(r);
    route_passes(r, in->deadline.due_us);
    for (unsigned i = 0; i < in->count; i++) {
        const struct route_request *q = &in->order[i]->request;
        struct buffer *bytes;
        route_add(r, q->partition, q->write, &bytes);
        buffer_append_slice(bytes, q->command);
        route_added(r);
        route_last(r)->kind = q->kind;
        route_last(r)->level = q->level;
    }
    in->front->reach->answering++;
    if (route_go(r, passed_back, in))
        passed_back(in);
}

void rpc_serve_stop(struct reach *r)
{
    list_foreach (node, &r->incoming) {
        struct incoming *in = list_entry(node, struct incoming, link);
        route_free(in->passed);
        in->passed = NULL;
    }
}

/* --- receiving --- */

static void incoming_begin(struct incoming *in)
{
    struct reach *r = in->front->reach;
    struct incoming_part *parts[NODE_SHARDS_MAX];
    unsigned count = 0;
    for (unsigned i = 0; i < in->front->node->shards; i++)
        if (in->parts[i] != NULL)
            parts[count++] = in->parts[i];
    r->answering++;
    in->left = count + 1;
    for (unsigned i = 0; i < count; i++) {
        parts[i]->batch.due_us = in->deadline.due_us;
        parts[i]->batch.last_us = in->deadline.last_us;
        if (serve_send(&parts[i]->batch, in->front)) {
            hurry_others(in, &parts[i]->batch);
            in->left--;
        }
    }
    if (--in->left == 0)
        incoming_answer(in);
}

/* Unlike answer_busy(), this waits for the link, which a node that has just started may lack. */
static void incoming_refuse(struct incoming *in)
{
    for (unsigned i = 0; i < in->count; i++)
        in->order[i]->request.outcome = SERVE_BUSY;
    in->front->reach->answering++;
    incoming_answer(in);
}

static void answer_busy(struct front *f, uint64_t from, const struct message_ask *m, unsigned count)
{
    BUFFER_AUTO struct buffer body = {0};
    buffer_append_u8(&body, ASK_FORMAT);
    buffer_append_u16(&body, (uint16_t)count);
    for (unsigned i = 0; i < count; i++)
        answer_add(&body, SERVE_BUSY, 0, slice_make(NULL, 0));
    answer_send(f, from, m->shard, m->id, buffer_slice(&body));
}

/* Reports a dropped ASK if its sender seems to reuse old ids. A duplicate that arrives moments
 * after the original gets no answer. */
static void answer_dropped(struct front *f, uint64_t from, unsigned shard)
{
    BUFFER_AUTO struct buffer body = {0};
    const struct reach_window *w = reach_peer(f->reach, from)->windows[shard];
    if (front_now_us(f) - w->moved_us < REACH_TELL_US)
        return;
    buffer_append_u8(&body, ASK_FORMAT);
    buffer_append_u16(&body, 0);
    buffer_append_u64(&body, w->highest);
    answer_send(f, from, shard, ASK_TOLD_ID, buffer_slice(&body));
}

static void abandon(struct reach *r, uint64_t from, unsigned shard, uint64_t id)
{
    list_foreach (node, &r->incoming) {
        struct incoming *in = list_entry(node, struct incoming, link);
        if (in->id != id || in->from != from || in->shard != shard)
            continue;
        for (unsigned i = 0; i < NODE_SHARDS_MAX; i++)
            if (in->parts[i] != NULL)
                serve_abandon(&in->parts[i]->batch);
    }
}

void rpc_serve(struct front *f, uint64_t from, const struct raft_message *ask)
{
    struct reach *r = f->reach;
    const struct message_ask *m = &ask->ask;
    if (m->body.len < ASK_HEAD_BYTES || m->body.data[0] != ASK_FORMAT ||
        m->shard >= NODE_SHARDS_MAX)
        return;
    unsigned count = bytes_get_u16(m->body.data + 1);
    if (count > ASK_ITEMS_MAX)
        return;
    if (!first_time(r, from, m->shard, m->id)) {
        answer_dropped(f, from, m->shard);
        return;
    }
    if (count == 0 && m->body.len == ASK_ABANDON_BYTES)
        abandon(r, from, m->shard, bytes_get_u64(m->body.data + ASK_HEAD_BYTES));
    if (count == 0 || r->answering >= REACH_INCOMING_MAX + r->sleepers) {
        answer_busy(f, from, m, count);
        return;
    }
    struct incoming *in = mem_zalloc(sizeof(*in));
    *in =
        (struct incoming){.front = f, .from = from, .id = m->id, .shard = m->shard, .count = count};
    list_node_init(&in->link);
    list_push_back(&r->incoming, &in->link);
    struct slice items = slice_make(m->body.data + ASK_HEAD_BYTES, m->body.len - ASK_HEAD_BYTES);
    if (!incoming_items(in, items)) {
        incoming_free(in);
        return;
    }
    in->deadline = rpc_deadline_take(r, ask);
    in->link_due_us = reach_due_us(f);
    if (m->until & ASK_UNTIL_QUEUES) {
        in->told_us = front_now_us(f) - ASK_WORD_US / 2;
        r->queued++;
    }
    if (cluster_outdated_view(r->view, from, groups_frame_epoch(f->node->groups[f->shard->id])))
        incoming_refuse(in);
    else if (m->until & ASK_UNTIL_PASS && front_now_us(f) < in->deadline.due_us && may_pass(in))
        incoming_pass(in);
    else
        incoming_begin(in);
}

void rpc_serve_free_all(struct reach *r)
{
    for (struct list_node *node; (node = list_first(&r->incoming)) != NULL;) {
        struct incoming *in = list_entry(node, struct incoming, link);
        for (unsigned i = 0; i < NODE_SHARDS_MAX; i++)
            if (in->parts[i] != NULL)
                serve_cancel(&in->parts[i]->batch);
        incoming_free(in);
    }
}
