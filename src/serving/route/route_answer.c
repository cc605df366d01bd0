/* Handles a request after it was sent: an answer ends it or causes a retry, and without an answer
 * it times out. route.c has the rules. */
#include <stdio.h>

#include "base/planted.h"
#include "call/weight.h"
#include "command/blocking/blocking_numbers.h"
#include "command/front_state.h"
#include "node/timing.h"
#include "route/excuse.h"
#include "route/push_order.h"
#include "route/reach.h"
#include "route/route_private.h"
#include "route/route_shown.h"
#include "route/route_target.h"
#include "route/rpc.h"

static void item_again(struct route *r, struct route_item *i, uint64_t wait_us)
{
    i->state = ITEM_WAITS;
    i->part = NULL;
    if (i->tries < UINT16_MAX)
        i->tries++;
    i->due_us = front_now_us(r->reach->front) + wait_us;
}

/* The outcome is unknown. Resends reads, and numbered or idempotent writes. */
static void item_unknown(struct route *r, struct route_item *i, uint64_t wait_us)
{
    i->unsure |= i->request.numbered;
    if (i->request.numbered && !PLANTED(blocking_repeat_forgotten))
        machine_mark_repeat(r->bytes.data + i->at);
    i->waited = false;
    bool again =
        !i->request.write || i->request.numbered || r->repeats || PLANTED(route_uncertain_again);
    if (!again)
        route_item_end(r, i, ROUTE_UNCERTAIN);
    else
        item_again(r, i, wait_us);
}

static __attribute__((noinline)) void refuse_heavy(struct route *r, struct route_item *i)
{
    char text[REFUSAL_EXEC_BYTES], reply[REFUSAL_EXEC_BYTES + 3];
    const struct node *node = r->reach->front->node;
    weight_refusal(node, weight_copied_bytes_max(node), false, text);
    snprintf(reply, sizeof(reply), "-%s\r\n", text);
    route_item_refuse(r, i, reply);
}

void route_item_done(struct route *r, struct route_item *i, uint64_t asked, struct slice result)
{
    enum machine_outcome outcome;
    if (result.len > 0 && result.data[0] == MACHINE_SHOWN && !r->raw)
        result = route_shown_learn(r->reach, i->request.partition, asked, i->request.after, result);
    if (machine_result(&result, &outcome) != 0) {
        route_item_end(r, i, i->request.write ? ROUTE_UNCERTAIN : ROUTE_UNREACHED);
        return;
    }
    if (outcome == MACHINE_STALE && !r->raw) {
        item_again(r, i, RETRY_US);
        if (r->queues && !r->met_stale && !i->unsure)
            route_set_due(r); /* it may have queued beyond its deadline, and must outlast a seal */
        r->met_stale = true;
        /* The keyspace was flushed. The local replica is healthy, so the retry goes to it again. */
        if (asked == r->reach->self && route_is_quorum(r->reach, i->request.partition))
            i->tries--;
        return;
    }
    if (unlikely(outcome == MACHINE_TYPED) && !r->raw) {
        machine_send_to_lane(r->bytes.data + i->at);
        item_again(r, i, 0);
        return;
    }
    if (unlikely(i->unsure) && outcome == MACHINE_BAD &&
        (reply_begins(result, "-SESSIONOVER ") || reply_begins(result, "-EXECABORT "))) {
        route_item_end(r, i, ROUTE_UNCERTAIN); /* an earlier copy may have been carried out */
        return;
    }
    /* The leader does not have the reply, so only the first answer can bring it. */
    if (unlikely(i->first != NULL) && blocking_number_lost(result)) {
        i->part = i->first;
        i->first = NULL;
        i->needs_first = true;
        return;
    }
    if (unlikely(r->results_bytes_max != 0) && r->results.len + result.len > r->results_bytes_max) {
        refuse_heavy(r, i);
        return;
    }
    if (r->raw) /* keep the outcome byte */
        result = slice_make(result.data - 1, result.len + 1);
    i->request.result_at = r->results.len;
    i->request.result_len = result.len;
    buffer_append_slice(&r->results, result);
    route_item_end(r, i,
                   outcome == MACHINE_DONE || outcome == MACHINE_SHOWN || r->raw ? ROUTE_DONE
                   : outcome == MACHINE_BROKEN                                   ? ROUTE_BROKEN
                                                                                 : ROUTE_REFUSED);
}

static void item_moved(struct route *r, struct route_item *i, uint64_t asked, uint64_t leader)
{
    bool news = leader != 0 && leader != asked;
    i->waited = false;
    if (news)
        reach_learn(r->reach->front, i->request.partition, leader);
    if (i->request.after != NULL)
        i->passed_by |= route_owner_bit(r->reach, i->request.partition, asked);
    /* In a quorum keyspace any other owner can serve the request. */
    bool other = news || route_is_quorum(r->reach, i->request.partition);
    item_again(r, i, other && i->tries < ROUTE_AT_ONCE ? 0 : RETRY_US);
    i->request.leader = news ? leader : 0;
}

void route_item_back(struct route *r, struct route_part *part, unsigned n,
                     enum serve_outcome outcome, uint64_t leader, struct slice result)
{
    struct route_item *i = route_item_of(r, part->items[n]);
    /* The first attempt was answered after a retry was sent. Use a long reply: the partition does
     * not store it, so the retry may not get it. Ignore a short one: an attempt that found nothing
     * is not recorded, so the retry may still pop an element. */
    if (unlikely(i->first == part)) {
        i->first = NULL;
        if (i->state != ITEM_ENDED && outcome == SERVE_DONE &&
            result.len > MACHINE_REQUEST_KEPT_BYTES)
            i->part = part;
    }
    if (i->part != part)
        return; /* this attempt was abandoned */
    uint64_t asked = part->rpc != NULL ? part->node : r->reach->self;
    const struct budget *budget = &r->reach->front->node->large.budget;
    part->result_bytes += result.len;
    if (unlikely(outcome == SERVE_BUSY || part->drops || budget_is_tight(budget)) &&
        route_defers(r, part, i, outcome, result.len))
        return;
    switch (outcome) {
    case SERVE_DONE:
        if (!part->pass)
            reach_learn(r->reach->front, i->request.partition, asked);
        route_item_done(r, i, asked, result);
        route_count_memory(r);
        return;
    case SERVE_MOVED:
        item_moved(r, i, asked, leader);
        return;
    case SERVE_BUSY:
        i->waited |= leader == asked; /* sticky: the last attempt may arrive after its deadline */
        if (leader == asked && result.len == 1)
            i->lacked = result.data[0];
        item_again(r, i, RETRY_US);
        return;
    case SERVE_REFUSED:
        if (i->unsure) {
            item_again(r, i, RETRY_US);
            return;
        }
        i->request.result_at = r->results.len;
        i->request.result_len = result.len;
        buffer_append_slice(&r->results, result);
        route_item_end(r, i, ROUTE_REFUSED);
        return;
    case SERVE_UNCERTAIN:
        item_unknown(r, i, RETRY_US);
        return;
    }
}

static bool is_recent(const struct route *r, uint64_t at_us, uint64_t now_us)
{
    return at_us != 0 && now_us < at_us + timing_wait_us(r->reach->front->node, REACH_HEARD_US);
}

/* On a narrow link the parts of long frames come so rarely that the node seems silent. */
static bool carries_parts(const struct route *r, uint64_t node, uint64_t now_us)
{
    return node != 0 &&
           is_recent(r, env_backlog(r->reach->front->shard->env, node).moved_us, now_us);
}

/* Whether the item's answer is late because long ones are still arriving ahead of it. */
static bool is_behind_long_answers(struct route *r, const struct route_item *i, uint64_t now_us)
{
    if (i->state != ITEM_SENT || i->part->rpc == NULL || rpc_broken(i->part->rpc))
        return false;
    return is_recent(r, reach_peer(r->reach, i->part->node)->long_answer_us, now_us) ||
           carries_parts(r, i->part->node, now_us);
}

/* Handles an item whose target is unresponsive. A read is retried elsewhere. A write becomes
 * uncertain if another node leads by now, or if its link broke.
 *
 * A numbered write is resent at once, through a third node if necessary. A pipeline is not, since
 * it may have more replies than a partition stores. */
static void item_overdue(struct route *r, struct route_item *i)
{
    struct route_part *part = i->part;
    if (part->rpc == NULL)
        return;
    if (!r->sleeps && route_is_quorum(r->reach, i->request.partition))
        rpc_note_waiting(part->rpc);
    bool broken = rpc_broken(part->rpc);
    if (!broken && !reach_unheard(r->reach, part->node))
        return;
    bool other = !part->pass && route_other_leads(r->reach, i->request.partition, part->node);
    if (!broken && !other && !route_is_quorum(r->reach, i->request.partition) &&
        excuse_silence(r->reach, part->node))
        return;
    if (r->patient && !other && is_behind_long_answers(r, i, front_now_us(r->reach->front)))
        return;
    if (!i->request.write || r->repeats || r->impatient || broken || other) {
        item_unknown(r, i, 0);
    } else if (i->request.numbered && part->count == 1 && !i->needs_first) {
        i->first = i->first != NULL ? i->first : part;
        item_unknown(r, i, 0);
    }
}

/* Whether the item's target is responsive, and can still be expected to report the outcome. */
static bool word_comes(struct route *r, const struct route_item *i, uint64_t now_us)
{
    const struct route_part *part = i->part;
    if (i->state != ITEM_SENT || now_us >= r->last_us)
        return false;
    if (part->rpc == NULL)
        return true;
    return !rpc_broken(part->rpc) && reach_heard(r->reach, part->node) &&
           (now_us < r->due_us + WORD_US || rpc_queues(part->rpc));
}

/* Whether the item's answer is delayed by a busy shard. This outlasts the leader's own wait. */
static bool is_excused(struct route *r, const struct route_item *i)
{
    const struct route_part *part = i->part;
    uint64_t due_us = r->last_us, within_us = EXCUSE_COMMIT_US + WORD_US;
    if (i->state != ITEM_SENT || PLANTED(busy_answer_unawaited))
        return false;
    if (part->rpc != NULL) {
        if (rpc_broken(part->rpc) ||
            !(reach_heard(r->reach, part->node) || excuse_silence(r->reach, part->node)))
            return false;
        due_us = rpc_queued_us(part->rpc) > r->due_us ? rpc_queued_us(part->rpc) : r->due_us;
    }
    return excuse_shard(r->reach, part->node, BUSY_ANY, due_us, within_us) ||
           excuse_partition(r->reach, i->request.partition, due_us, within_us);
}

static void give_up(struct route *r, uint64_t now_us)
{
    for (unsigned n = 0; n < route_item_count(r); n++) {
        const struct route_item *i = route_item_of(r, n);
        if (i->barrier && (word_comes(r, i, now_us) || is_excused(r, i)))
            return; /* the other items were sent with it, or have yet to begin */
    }
    push_order_give_up(r);
    for (unsigned n = 0; n < route_item_count(r); n++) {
        struct route_item *i = route_item_of(r, n);
        if (i->deferred || word_comes(r, i, now_us) || is_excused(r, i))
            continue;
        bool is_behind = is_behind_long_answers(r, i, now_us);
        if (is_behind && r->patient && now_us < r->due_us + ROUTE_QUEUE_US)
            continue;
        if (is_behind ||
            (i->state != ITEM_ENDED && !i->waited && !i->unsure &&
             carries_parts(r, route_leader_hint(r->reach, i->request.partition), now_us))) {
            i->waited = true;
            i->lacked = SERVE_LACKS_LINK;
        }
        if (i->state == ITEM_SENT && i->request.write)
            route_item_end(r, i, ROUTE_UNCERTAIN);
        else if (i->state != ITEM_ENDED)
            route_item_end(r, i, ROUTE_UNREACHED);
    }
    if (r->left == 0)
        route_parts_drop(r);
}

static void tick(struct route *r, uint64_t now_us)
{
    /* A removed node's view no longer advances. It waits only for answers that are under way. */
    if (unlikely(r->reach->view->removed) && now_us < r->due_us) {
        r->due_us = now_us;
        r->last_us = now_us + WORD_US;
    }
    if (now_us >= r->due_us)
        give_up(r, now_us);
    for (unsigned n = 0; n < route_item_count(r); n++)
        if (route_item_of(r, n)->state == ITEM_SENT)
            item_overdue(r, route_item_of(r, n));
    route_step_over(r);
}

void route_tick(struct reach *reach, uint64_t now_us)
{
    struct list_head all;
    list_init(&all);
    list_splice_back(&all, &reach->routes);
    for (struct list_node *node; (node = list_pop_front(&all)) != NULL;) {
        list_push_back(&reach->routes, node);
        struct route *r = list_entry(node, struct route, link);
        if (!r->gone && !r->over && r->left > 0)
            tick(r, now_us);
    }
}
