#include "group/group_large.h"

#include "base/hash.h"
#include "base/status.h"
#include "group/group_private.h"
#include "store/engine_limit.h"

#define LINK_FULL_BYTES (UINT64_C(64) << 20)
#define REPEAT_US       2000000 /* the least time between two copies of a large message */

/* --- the slot for entries --- */

bool group_has_room(const struct group *g)
{
    return raft_has_room(g->raft, g->work->entry_count > 0 ? g->work->entry.len : 0);
}

bool group_claim_large(struct group *g, uint64_t due_us)
{
    struct env *env = g->shard->env;
    if (!group_has_room(g) || shard_pressure_status(g->shard) == ST_AGAIN ||
        !large_slot_take(&g->shard->node->large.entry, due_us, env->ops->now_mono_us(env)))
        return false;
    group_awake(g)->large.claim_index = UINT64_MAX;
    groups_busy(g->of, g);
    return true;
}

static void claim_end(struct group *g)
{
    if (g->work->large.claim_index == 0)
        return;
    g->work->large.claim_index = 0;
    large_slot_give(&g->shard->node->large.entry);
}

/* --- the rows of a waiting entry --- */

static void rows_release(struct group *g)
{
    struct group_large *l = &g->work->large;
    if (l->rows_index == 0)
        return;
    if (l->keeps_rows) {
        engine_cache_keep(g->shard->engine, false);
        large_slot_give(&g->shard->node->large.rows);
    }
    if (g->of->keeper == g)
        g->of->keeper = NULL;
    l->keeps_rows = l->yields_rows = false;
    l->rows_index = 0;
}

/* An entry that meets evictions first becomes the keeper, and stops them only if it meets more. By
 * then the rows that other groups had asked for have come, since fetches run in order. */
void group_rows_awaited(struct group *g)
{
    struct group_large *l = &g->work->large;
    struct large_slot *slot = &g->shard->node->large.rows;
    struct engine_stats stats;
    if (g->of->keeper != NULL && g->of->keeper != g) {
        g->of->pressed = g->pressed = true; /* it has asked for nothing, and waits for the keeper */
        return;
    }
    engine_stats(g->shard->engine, &stats);
    if (l->rows_index != g->applied + 1) {
        rows_release(g);
        l->rows_index = g->applied + 1;
        l->evictions = stats.evictions;
    } else if (g->of->keeper == NULL && stats.evictions != l->evictions) {
        g->of->keeper = g;
        l->evictions = stats.evictions;
    } else if (l->yields_rows) { /* only a round whose fetches were urged may stop evictions */
        l->yields_rows = __atomic_load_n(&slot->taken, __ATOMIC_RELAXED);
    } else if (!l->keeps_rows && stats.evictions != l->evictions) {
        l->keeps_rows = large_slot_take(slot, 0, g->shard->now_us);
        l->yields_rows = !l->keeps_rows;
        if (l->keeps_rows)
            engine_cache_keep(g->shard->engine, true);
    }
}

void group_large_pass(struct group *g)
{
    struct group_work *w = g->work;
    if (w->large.claim_index == UINT64_MAX && w->entry_count == 0) {
        struct raft_status status;
        raft_status(g->raft, &status);
        w->large.claim_index = status.last_index;
    }
    if (!g->leads || g->applied >= w->large.claim_index)
        claim_end(g);
    if (w->rows.left == 0)
        rows_release(g);
}

void group_large_end(struct group *g)
{
    claim_end(g);
    rows_release(g);
}

/* --- messages --- */

bool groups_link_is_full(const struct groups *gs, uint64_t node)
{
    return env_backlog(gs->shard->env, node).bytes > LINK_FULL_BYTES;
}

/* Quorum replicas resend sooner than a large message can be answered. */
static bool is_repeat(struct groups *gs, struct groups_peer *peer, const struct raft_message *m)
{
    uint64_t id = m->code == MESSAGE_Q_WRITE   ? m->q_write.id
                  : m->code == MESSAGE_Q_WROTE ? m->q_wrote.id
                  : m->code == MESSAGE_Q_VALUE ? m->q_value.id
                                               : m->q_rows.stream + m->q_rows.page;
    const uint64_t name[] = {m->code, m->group, m->term, id, groups_payload_bytes(m)};
    uint64_t hash = hash_bytes(0, name, sizeof(name));
    if (hash == peer->large_hash && (gs->shard->now_us < peer->large_us + REPEAT_US ||
                                     env_backlog(gs->shard->env, peer->node).bytes > 0))
        return true;
    peer->large_hash = hash;
    peer->large_us = gs->shard->now_us;
    return false;
}

bool groups_large_leaves(struct groups *gs, struct groups_peer *peer, const struct raft_message *m)
{
    if (m->code == MESSAGE_ASK || m->code == MESSAGE_ANSWER)
        return true;
    return !groups_link_is_full(gs, peer->node) &&
           (m->code == MESSAGE_APPEND || !is_repeat(gs, peer, m));
}
