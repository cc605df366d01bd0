#include "route/serve/serve_weight.h"

#include "command/fetch.h"
#include "group/group_weight.h"
#include "machine/machine_item.h"
#include "route/serve/serve_private.h"
#include "route/serve/serve_quorum.h"
#include "route/txn/txn.h"
#include "store/engine_limit.h"

/* After so many fetches a key is weighed unread. Then a leader that can't read it stops when it
 * applies the entry, and another replica takes over. */
#define UNREAD_ROUNDS 3
#define HEAVY_PART    4 /* these are parts of weight_copied_bytes_max() */
#define REPLIES_PART  8
#define DRAINS        2 /* a note of growth may outlast its entry by one commit */

static void fetch(struct serve_item *i)
{
    engine_cache_recall(i->batch->front->shard->engine, i->rounds);
    if (++i->rounds > FETCH_ROUNDS_MAX)
        serve_refuse(i, FETCH_ROUNDS_TEXT);
    else
        serve_fetch_keys(i, &i->batch->front->reach->machine->cold);
}

static uint64_t weight_max_of(const struct serve_item *i)
{
    const struct node *node = i->batch->front->node;
    bool locks = i->request.command.len > 1 && machine_op_locks(i->request.command.data[1]);
    return locks ? weight_copied_bytes_max(node) : weight_bytes_max(node);
}

static void refuse(struct serve_item *i)
{
    char text[REFUSAL_EXEC_BYTES];
    weight_refusal(i->batch->front->node, weight_max_of(i),
                   i->request.command.data[1] == MACHINE_EXEC, text);
    serve_refuse(i, text);
}

/* An earlier copy of a numbered request may be what has made the values so long. */
static void refuse_unless_answered(struct serve_item *i, struct group *g)
{
    BUFFER_AUTO struct buffer said = {0};
    struct machine *m = i->batch->front->reach->machine;
    if (machine_recall_command(m, g, i->request.command, &said) == MACHINE_COLD)
        fetch(i);
    else if (said.len > 0 && i->request.kind == SERVE_PLAIN)
        serve_answer(i, said.data[0], slice_make(said.data + 1, said.len - 1));
    else
        refuse(i);
}

static bool replies_fit(struct serve_item *i, uint64_t bytes)
{
    static const uint8_t no_holder[MACHINE_TXN_NAME_BYTES + 2];
    struct serve_batch *b = i->batch;
    if (likely(bytes == 0 || b->promised_bytes == 0) ||
        b->promised_bytes + bytes <= (i->tries_locks
                                          ? txn_part_bytes_max(b->front)
                                          : weight_copied_bytes_max(b->front->node) / REPLIES_PART))
        return true;
    if (i->tries_locks)
        serve_answer(i, MACHINE_LOCKED, slice_make(no_holder, sizeof(no_holder)));
    else
        serve_end(i, SERVE_BUSY);
    return false;
}

bool serve_weigh(struct serve_item *i, struct group *g, struct machine_weight *ret_weight)
{
    struct machine *m = i->batch->front->reach->machine;
    uint64_t most = weight_max_of(i);
    struct machine_weight w;
    machine_weigh(m, g, i->request.command, most, false, &w);
    bool assumes = unlikely(i->rounds >= UNREAD_ROUNDS) && m->cold.count == 1 &&
                   weight_bytes(&w.weight) <= most;
    if (assumes) {
        weight_free(&w.weight);
        machine_weigh(m, g, i->request.command, most, true, &w);
    }
    bool exceeds = weight_bytes(&w.weight) > most;
    if (unlikely(m->cold.count > 0) && (assumes ? exceeds : !exceeds)) {
        fetch(i);
    } else if (unlikely(w.unsure || (exceeds && i->drains < DRAINS))) {
        i->drains = w.unsure ? 0 : i->drains + 1;
        i->rounds++;
        serve_move_time(i, g); /* the entries before it may also shorten its values */
    } else if (unlikely(exceeds)) {
        refuse_unless_answered(i, g);
    } else if (replies_fit(i, w.weight.reply_bytes)) {
        *ret_weight = w;
        return true;
    }
    weight_free(&w.weight);
    return false;
}

bool serve_is_heavy(const struct serve_item *i, uint64_t bytes)
{
    return unlikely(bytes > GROUP_ENTRY_WEIGHT_SOFT) &&
           bytes > weight_copied_bytes_max(i->batch->front->node) / HEAVY_PART;
}
