/* Holds (shard.h): a claim travels from shard to shard, and stops their threads. */
#include "node/shard_loan.h"
#include "node/shard_private.h"

/* Gives shard `on` to the hold. Unless it is the home shard, it first logs its batch, and its
 * thread then stops until the release. */
static void hold_take(struct shard_hold *hold, struct shard *on)
{
    state_of(on)->holder = hold;
    if (on != hold->home) {
        shard_return(on);
        shard_batch_write(on);
        on->held = true;
    }
    hold->next++;
}

/* Visits the shards in ascending order, and ends on the home shard. A shard that is already held
 * queues the claim, which resumes when that shard is released. */
static void hold_visit(struct env_task *task, struct shard *on)
{
    struct shard_hold *hold = container_of(task, struct shard_hold, task);
    for (;;) {
        while (hold->next < on->node->shards && !(hold->mask >> hold->next & 1))
            hold->next++;
        bool all = hold->next == on->node->shards;
        unsigned to = all ? hold->home->id : hold->next;
        if (to != on->id) {
            CHECK(on->env->ops->post(on->env, to, &hold->task, true));
            return;
        }
        if (all) {
            shard_foreach (i, hold->mask)
                shard_follow_clocks(on, node_shard(on->node, i));
            hold->ready(hold);
            return;
        }
        if (state_of(on)->holder != NULL) {
            list_push_back(&state_of(on)->claims, &hold->link);
            return;
        }
        hold_take(hold, on); /* unless `on` is home, this thread may now only post the task */
    }
}

static void hold_init(struct shard *s, struct shard_hold *hold, uint64_t mask)
{
    hold->home = s;
    hold->mask = mask;
    hold->next = 0;
    hold->task.run = hold_visit;
    __atomic_add_fetch(&state_of(s)->claims_made, 1, __ATOMIC_RELAXED);
}

void shard_acquire(struct shard *s, struct shard_hold *hold, uint64_t mask)
{
    shard_write_out(s);
    hold_init(s, hold, mask);
    hold_visit(&hold->task, s);
}

void shard_ping(struct shard *s, struct shard_hold *hold, unsigned shard)
{
    hold_init(s, hold, 0);
    CHECK(s->env->ops->post(s->env, shard, &hold->task, true));
}

static void hold_next(struct shard *s)
{
    struct shard_state *state = state_of(s);
    struct list_node *node = state->holder == NULL ? list_pop_front(&state->claims) : NULL;
    if (node != NULL)
        hold_visit(&list_entry(node, struct shard_hold, link)->task, s);
}

void shard_release(struct shard_hold *hold)
{
    struct shard *home = hold->home;
    shard_return(home);
    shard_batch_write(home);
    uint64_t mask = hold->mask;
    for (unsigned i = 0; i < home->node->shards; i++) {
        struct shard *s = node_shard(home->node, i);
        if (!(mask >> i & 1))
            continue;
        state_of(s)->holder = NULL;
        if (s == home)
            continue;
        shard_follow_clocks(s, home);
        shard_follow_log(s, home);
        home->env->ops->unhold(home->env, i); /* `s` must not be accessed after this */
    }
    __atomic_sub_fetch(&state_of(home)->claims_made, 1, __ATOMIC_RELEASE);
    if (mask >> home->id & 1)
        hold_next(home);
}

unsigned shard_claims(const struct shard *s)
{
    const struct shard_state *state = s->impl;
    return __atomic_load_n(&state->claims_made, __ATOMIC_ACQUIRE);
}

void shard_unheld(struct shard *s)
{
    CHECK(s->held);
    s->held = false;
    hold_next(s);
}
