#include "route/serve/serve_wait.h"

#include <stdlib.h>

#include "base/mem.h"
#include "route/serve/serve_private.h"
#include "route/serve/serve_quorum.h"
#include "route/wait_bytes.h"

struct item_wait {
    struct wait_holder holder;
    struct serve_item *item;
    struct wait *wait;
    uint64_t name; /* its key in reach.waits_by_client, from client and partition */
    uint64_t due_us;
};

void serve_wait_stop(struct serve_item *i)
{
    struct item_wait *w = i->wait;
    if (likely(w == NULL))
        return;
    struct reach *r = i->batch->front->reach;
    if (map64_get(r->waits_by_client, w->name) == w)
        map64_remove(r->waits_by_client, w->name);
    r->sleepers--;
    waits_remove(w->wait);
    free(w->wait);
    free(w);
    i->wait = NULL;
}

static void answer(struct serve_item *i)
{
    BUFFER_AUTO struct buffer news = {0};
    wait_bytes_write_news(&news, i->wait->wait);
    serve_wait_stop(i);
    serve_answer(i, MACHINE_DONE, buffer_slice(&news));
    serve_advance(i->batch);
}

/* Applies the same expiry rule as the blocking command's next attempt will. */
static int holder_read(struct wait_holder *h, const struct key *key, struct record *ret_record)
{
    struct group *g = serve_group(container_of(h, struct item_wait, holder)->item);
    int st = g != NULL ? group_look(g, key, ret_record) : ST_NOTFOUND;
    return st == ST_AGAIN || (st == 0 && !record_live(ret_record, group_now_ms(g))) ? ST_NOTFOUND
                                                                                    : st;
}

static void holder_woken(struct wait_holder *h)
{
    answer(container_of(h, struct item_wait, holder)->item);
}

void serve_wait(struct serve_item *i, struct group *g)
{
    struct serve_batch *b = i->batch;
    struct reach *r = b->front->reach;
    struct wait_terms terms;
    if (r->sleepers == SERVE_WAITS_MAX) {
        serve_refuse(i, "ERR too many clients wait for keys of this shard");
        return;
    }
    struct wait *wait =
        b->count == 1 ? wait_bytes_open(r->machine, g, i->request.command, &terms) : NULL;
    if (wait == NULL) {
        serve_refuse(i, "ERR the request is not a valid wait");
        return;
    }
    uint64_t limit_us = terms.limit_ms * UINT64_C(1000);
    struct item_wait *w = i->wait = mem_alloc(sizeof(*w));
    *w = (struct item_wait){
        .holder = {.read = holder_read, .woken = holder_woken},
        .item = i,
        .wait = wait,
        .name = terms.client ^ (uint64_t)i->request.partition << 48,
        .due_us =
            front_now_us(b->front) + (limit_us < WAIT_LEADERS_US ? limit_us : WAIT_LEADERS_US),
    };
    waits_add(b->front, wait, &w->holder);
    struct item_wait *earlier = map64_put(r->waits_by_client, w->name, w);
    if (earlier != NULL) {
        waits_remove(earlier->wait);
        earlier->due_us = 0;
    }
    r->sleepers++;
    i->state = ITEM_SLEEPS;
    list_remove(&b->link);
    list_push_back(&r->sleeping_batches, &b->link);
    reach_busy(r);
}

void serve_wait_tick(struct reach *r, uint64_t now_us)
{
    struct list_head all;
    list_init(&all);
    list_splice_back(&all, &r->sleeping_batches);
    for (struct list_node *node; (node = list_pop_front(&all)) != NULL;) {
        list_push_back(&r->sleeping_batches, node);
        struct serve_batch *b = list_entry(node, struct serve_batch, link);
        struct serve_item *i = &b->items[0];
        const struct group *g = serve_group(i);
        if (g == NULL || !group_leads(g)) {
            serve_wait_stop(i);
            serve_moved(i, g);
            serve_advance(b);
        } else if (i->wait->due_us <= now_us || b->due_us <= now_us + REACH_SLOW_TICK_US) {
            answer(i);
        }
    }
}
