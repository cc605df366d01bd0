#include "command/reserve.h"

#include "command/admit.h"
#include "types/head.h"

struct size {
    int64_t bytes;
    uint64_t elements;
};

/* A head tells the size of its whole collection, so no node is read. */
static struct size size_of(const struct key *key, const struct record *record)
{
    struct head head;
    if (record == NULL)
        return (struct size){0};
    struct size size = {.bytes = (int64_t)(key->bytes.len + record->value.len), .elements = 1};
    if (record_typed(record) && head_decode(record->value, &head) == 0) {
        size.bytes += (int64_t)head_node_bytes(&head);
        size.elements = head.roots[TREE_FIRST].count;
    }
    return size;
}

static bool has_ttl(const struct record *record)
{
    return record != NULL && record_expiry(record) != 0;
}

void reserve_weigh(struct reserve_weight *w, const struct command *cmd, const struct key *key,
                   const struct record *before, const struct record *after)
{
    struct size old = size_of(key, before), new = size_of(key, after);
    int64_t grown_bytes = new.bytes - old.bytes;
    enum reserve_need need = reserve_need_of(cmd);
    if (need == RESERVE_ADDS && after != NULL) {
        /* Trimming by XADD earns no credit, or a producer would sometimes be admitted. */
        w->grown_bytes += grown_bytes > 0 ? grown_bytes : 0;
        w->adds |= grown_bytes > 0 || !has_ttl(before) || !has_ttl(after);
        return;
    }
    w->grown_bytes += grown_bytes;
    w->unlocks |= after == NULL && has_ttl(before);
    if (old.elements > new.elements)
        w->taken += old.elements - new.elements;
    else if (before != NULL) /* XACK and XREADGROUP leave the count as it is */
        w->taken++;
}

enum reserve_need reserve_need(const struct reserve_weight *w)
{
    if (w->most != RESERVE_ADDS || !w->measures)
        return w->most;
    /* A worker that can't finish a job would do it again. So what clearly shrinks the data needs no
     * reserve. */
    if (w->grown_bytes < -RESERVE_ELEMENT_BYTES)
        return RESERVE_DELETES;
    int64_t allowed_bytes = (int64_t)(RESERVE_REQUEST_BYTES + w->taken * RESERVE_ELEMENT_BYTES);
    if (w->unlocks)
        allowed_bytes += RESERVE_RESULT_BYTES;
    bool moves = !w->adds || (w->taken > 0 && w->grown_bytes <= allowed_bytes);
    return moves ? RESERVE_MOVES : RESERVE_ADDS;
}

void reserve_charge(struct node *node, const struct reserve_weight *w)
{
    if (w->measures && reserve_need(w) != RESERVE_ADDS && node_has_reserve(node))
        __atomic_sub_fetch(&node->reserve_bytes, w->grown_bytes, __ATOMIC_RELAXED);
}

/* --- on a standalone node --- */

static bool memory_is_full(const struct call *c)
{
    bool full = shard_pressure_status(c->shard) == ST_NOMEM;
    shard_foreach (i, c->held)
        full |= shard_pressure_status(node_shard(c->node, i)) == ST_NOMEM;
    return full;
}

bool reserve_is_near(const struct call *c)
{
    return c->node->durable ? node_disk_tight(c->node) : memory_is_full(c);
}

static const char *memory_refusal(struct call *c, const struct reserve_weight *w, bool needs_memory)
{
    int64_t *used_bytes = &c->front->reserve_used_bytes;
    if (!memory_is_full(c)) {
        *used_bytes = 0;
        return NULL;
    }
    if (!needs_memory)
        return NULL;
    if (reserve_need(w) == RESERVE_ADDS || *used_bytes + w->grown_bytes > RESERVE_MEMORY_BYTES)
        return OOM_TEXT;
    *used_bytes += w->grown_bytes;
    return NULL;
}

const char *reserve_refusal(struct call *c, const struct reserve_weight *w, uint64_t bytes,
                            bool needs_memory)
{
    if (!c->node->durable)
        return memory_refusal(c, w, needs_memory);
    const char *why = admit_room_refusal(c, reserve_need(w), bytes);
    if (why == NULL)
        reserve_charge(c->node, w);
    return why;
}
