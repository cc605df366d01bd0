#include "node/shard_loan.h"

#include "base/planted.h"
#include "node/config.h"
#include "node/shard_private.h"

/* A lender is woken for engine upkeep once borrowers have accessed this many bytes of its rows. */
#define UPKEEP_BYTES (UINT64_C(512) << 10)

static void loan_begin(struct shard *s, unsigned id)
{
    struct shard *lender = node_shard(s->node, id);
    CHECK(lender != s);
    shard_write_out(s);
    s->loans |= UINT64_C(1) << id;
    /* The borrower's writes need an uncommitted turn, and must not delay one that has ended. */
    if (lender->committed_turn == lender->turn || state_of(lender)->ended_turn == lender->turn)
        lender->turn++;
    shard_follow_clocks(s, lender);
    metrics_add(&s->node->metrics[s->id].shard_loans, 1);
}

bool shard_borrow_new(struct shard *s, unsigned lender)
{
    if (!shard_may_borrow(s) || !s->env->ops->latch(s->env, lender, 0))
        return false;
    loan_begin(s, lender);
    return true;
}

/* Whether a write leaves work for the end of the lender's turn: blocked clients, events of expired
 * keys, a flush or an eviction. */
static bool acts_on_writes(const struct shard *lender)
{
    const struct settings *settings = __atomic_load_n(&lender->node->settings, __ATOMIC_ACQUIRE);
    for (const struct shard_watcher *w = lender->watchers; w != NULL; w = w->next)
        if (!w->polls)
            return true;
    return lender->notices != NULL || (!lender->node->durable && settings->maxmemory != 0) ||
           engine_pressure(lender->engine) > 0;
}

void shard_return(struct shard *s)
{
    if (!PLANTED(deferred_past_loan))
        shard_write_out(s);
    uint64_t written = state_of(s)->wrote_to & s->loans;
    state_of(s)->wrote_to = 0;
    if (written != 0 && !PLANTED(single_loan_ends_unlogged))
        shard_batch_write(s);
    while (s->loans != 0) { /* descending, so a waiter that gets one latch finds the next free */
        unsigned i = 63 - (unsigned)__builtin_clzll(s->loans);
        s->loans &= ~(UINT64_C(1) << i);
        struct shard *lender = node_shard(s->node, i);
        bool wrote = written >> i & 1;
        shard_follow_clocks(lender, s);
        if (wrote)
            shard_follow_log(lender, s);
        bool wake =
            state_of(lender)->used_bytes >= UPKEEP_BYTES || (wrote && acts_on_writes(lender));
        s->env->ops->unlatch(s->env, i, wake);
    }
}

void shard_lend_begin(struct shard *s)
{
    shard_batch_write(s);
    shard_return(s);
    s->env->ops->unlatch(s->env, s->id, false);
}

void shard_lend_end(struct shard *s)
{
    CHECK(s->env->ops->latch(s->env, s->id, UINT64_MAX));
}

static uint64_t borrow_in_order(struct shard *s, uint64_t lenders)
{
    struct env *env = s->env;
    uint64_t own = UINT64_C(1) << s->id, taken = 0, busy = 0;
    shard_lend_begin(s);
    uint64_t until_us = env->ops->now_mono_us(env) + SHARD_LOAN_WAIT_US;
    shard_foreach (i, lenders | own) {
        if (!env->ops->latch(env, i, until_us)) {
            busy = UINT64_C(1) << i;
            break;
        }
        taken |= UINT64_C(1) << i;
    }
    if (busy == 0) {
        shard_foreach (i, lenders)
            loan_begin(s, i);
        return 0;
    }
    shard_foreach (i, taken)
        env->ops->unlatch(env, i, false);
    shard_lend_end(s);
    return busy != own ? busy : lenders & -lenders; /* never report the caller's own shard */
}

uint64_t shard_borrow_all(struct shard *s, uint64_t lenders)
{
    shard_foreach (i, lenders & ~s->loans)
        if (!shard_borrow_new(s, i))
            return borrow_in_order(s, lenders);
    return 0;
}

void shard_share(struct shard *s)
{
    struct env *env = s->env;
    if (!shard_may_borrow(s) || shard_held(s))
        return;
    if (env->ops->wanted(env, UINT64_C(1) << s->id)) {
        shard_lend_begin(s);
        shard_lend_end(s);
    } else if (s->loans != 0 && env->ops->wanted(env, s->loans)) {
        shard_return(s);
    }
}
