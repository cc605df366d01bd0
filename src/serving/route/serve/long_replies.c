#include "route/serve/long_replies.h"

#include <stdlib.h>

#include "base/mem.h"
#include "command/blocking/blocking_numbers.h"
#include "route/lane/lane_request.h"
#include "route/reach.h"
#include "route/serve/serve.h"

struct long_reply {
    struct list_node link; /* in long_replies.by_age */
    uint64_t born_ms, salt, number;
    uint64_t until_us;
    size_t len;
    uint8_t result[];
};

struct long_replies {
    struct map64 *by_salt;
    struct list_head by_age; /* the oldest first */
    size_t bytes;
};

struct long_replies *long_replies_create(uint64_t seed)
{
    struct long_replies *all = mem_zalloc(sizeof(*all));
    all->by_salt = map64_create(seed);
    list_init(&all->by_age);
    return all;
}

void long_replies_free(struct long_replies *all)
{
    if (all == NULL)
        return;
    long_replies_trim(all, UINT64_MAX);
    map64_free(all->by_salt);
    free(all);
}

static void drop(struct long_replies *all, struct long_reply *kept)
{
    map64_remove(all->by_salt, kept->salt);
    list_remove(&kept->link);
    all->bytes -= kept->len;
    free(kept);
}

void long_replies_trim(struct long_replies *all, uint64_t now_us)
{
    list_foreach_safe (node, spare, &all->by_age) {
        struct long_reply *kept = list_entry(node, struct long_reply, link);
        if (now_us < kept->until_us && all->bytes <= LONG_REPLIES_BYTES_MAX)
            return;
        drop(all, kept);
    }
}

static void keep(struct long_replies *all, struct front *f, const struct machine_request *q,
                 struct slice result)
{
    struct long_reply *before = map64_get(all->by_salt, q->salt);
    if (result.len > LONG_REPLIES_BYTES_MAX || (before != NULL && before->number > q->number))
        return;
    if (before != NULL)
        drop(all, before);
    struct long_reply *kept = mem_alloc(sizeof(*kept) + result.len);
    *kept = (struct long_reply){.born_ms = q->born_ms,
                                .salt = q->salt,
                                .number = q->number,
                                .until_us = reach_due_us(f),
                                .len = result.len};
    memcpy(kept->result, result.data, result.len);
    map64_put(all->by_salt, q->salt, kept);
    list_node_init(&kept->link);
    list_push_back(&all->by_age, &kept->link);
    all->bytes += result.len;
    long_replies_trim(all, front_now_us(f));
}

static void recall(const struct long_replies *all, const struct machine_request *q,
                   struct serve_item *i)
{
    const struct long_reply *kept = map64_get(all->by_salt, q->salt);
    if (kept == NULL || kept->born_ms != q->born_ms || kept->number != q->number)
        return;
    i->request.result_at = i->batch->results.len;
    i->request.result_len = kept->len;
    buffer_append(&i->batch->results, kept->result, kept->len);
}

/* Returns false unless the item is a numbered attempt of a blocking command. */
static bool try_number(const struct serve_item *i, struct machine_request *ret_number)
{
    struct lane_request q;
    if (!lane_request_open(i->batch->front, i->request.command, &q) || q.opened.op != MACHINE_RUN ||
        q.opened.request.number == 0 || !(q.item.command->flags & CMD_BLOCKING))
        return false;
    *ret_number = q.opened.request;
    return true;
}

static bool is_lost(struct slice result)
{
    enum machine_outcome outcome;
    return machine_result(&result, &outcome) == 0 && outcome == MACHINE_BAD &&
           blocking_number_lost(result);
}

void long_replies_settle(struct long_replies *all, struct serve_item *i)
{
    struct machine_request q;
    struct slice result =
        slice_make(i->batch->results.data + i->request.result_at, i->request.result_len);
    if (result.len > MACHINE_REQUEST_KEPT_BYTES && try_number(i, &q))
        keep(all, i->batch->front, &q, result);
    else if (is_lost(result) && try_number(i, &q))
        recall(all, &q, i);
}
