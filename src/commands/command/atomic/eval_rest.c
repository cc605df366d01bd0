/* Rests between long runs in a cluster. A shard commits its writes, answers other nodes and serves
 * other clients only between runs. So after slow scripts or commands none starts for a while. */
#include "command/atomic/eval.h"

#include "call/limits.h"
#include "command/atomic/eval_private.h"
#include "node/busy.h"
#include "node/timing.h"

#define TURN_US      20000  /* run time in a turn after which no further run starts */
#define REST_PART    4      /* the rest is the excess time divided by this */
#define REST_US_MAX  100000 /* since a rest stops all lanes of the shard */
#define HOLD_POLL_US 1000
#define ORDER_US     100 /* spreads the wake-ups after a rest */

static void count(struct front *f, uint64_t took_ns, bool read)
{
    struct eval *e = eval_of(f);
    e->turn_ns = (e->turn == f->shard->turn ? e->turn_ns : 0) + took_ns;
    e->turn = f->shard->turn;
    uint64_t turn_us = e->turn_ns / 1000;
    if (likely(turn_us < TURN_US))
        return;
    /* A run that timed out is usually sent again. The full rest lets an operator in. */
    const struct call c = {.node = f->node, .shard = f->shard};
    uint64_t rest_us = (turn_us - TURN_US) / REST_PART;
    if (rest_us > REST_US_MAX && took_ns < call_time_ns_max(&c))
        rest_us = REST_US_MAX;
    uint64_t next_us = front_now_us(f) + 1;
    e->reads_us = next_us + (read ? rest_us + HOLD_POLL_US : 0); /* lanes go first */
    if (next_us + rest_us < e->rest_us)
        return; /* a read during a longer rest */
    e->rest_us = next_us + rest_us;
    e->yields_us = e->rest_us + (rest_us >= REST_US_MAX ? turn_us : 0);
}

void eval_count_ns(struct front *f, uint64_t took_ns)
{
    if (unlikely(took_ns != 0))
        count(f, took_ns, false);
}

void eval_count_read_ns(struct front *f, uint64_t took_ns)
{
    if (unlikely(took_ns != 0))
        count(f, took_ns, true);
}

void eval_late_turn_end(struct front *f)
{
    struct eval *e = f->eval;
    if (e == NULL || e->turn != f->shard->turn || e->yields_us <= e->rest_us)
        return;
    uint64_t rest_us = front_now_us(f) + REST_US_MAX;
    if (rest_us > e->rest_us) {
        e->yields_us += rest_us - e->rest_us;
        e->rest_us = rest_us;
    }
}

/* A hold takes the shards one by one. If each began another long run meanwhile, the first would be
 * held for the sum of these runs. */
static bool hold_waits(const struct node *node)
{
    for (unsigned i = 0; i < node->shards; i++)
        if (shard_claims(node->shard[i]) > 0)
            return true;
    return false;
}

/* This also stops shards that have had no long run themselves. */
static bool hold_is_overdue(const struct node *node)
{
    return unlikely(busy_held_long(node)) && hold_waits(node);
}

bool eval_read_waits(const struct front *f)
{
    return (f->eval != NULL && shard_turn_us(f->shard) < f->eval->reads_us) ||
           hold_is_overdue(f->node);
}

bool eval_rests(const struct front *f)
{
    const struct eval *e = f->eval;
    if (likely(e == NULL || e->yields_us <= shard_turn_us(f->shard)))
        return hold_is_overdue(f->node);
    return shard_turn_us(f->shard) < e->rest_us || hold_waits(f->node);
}

uint64_t eval_wake_us(const struct front *f, unsigned waits)
{
    uint64_t now_us = front_now_us(f), rest_us = f->eval != NULL ? f->eval->rest_us : 0;
    if (rest_us <= shard_turn_us(f->shard))
        rest_us = timing_next_us(now_us, HOLD_POLL_US);
    return (rest_us > now_us ? rest_us : now_us) + 1 + ORDER_US / (waits + 1);
}
