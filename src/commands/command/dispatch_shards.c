#include "command/dispatch_shards.h"

#include "call/db_number.h"
#include "command/dispatch.h"
#include "command/gather.h"
#include "command/pubsub/pubsub.h"
#include "node/shard_loan.h"

/* How many times a command waits for a busy shard before it stops that shard's thread. */
#define PINGS_MAX 4

/* The shards of the target key of COPY or MOVE. They may differ from the source's if either
 * database has a home partition. */
static uint64_t other_db_shards(const struct call *c)
{
    uint64_t mask = 0;
    for (uint64_t dbs = db_targets(c->shard, c->command, c->argv, c->argc); dbs != 0;
         dbs &= dbs - 1) {
        struct key key =
            node_key(c->node, (unsigned)__builtin_ctzll(dbs), db_target_key(c->command, c->argv));
        mask |= UINT64_C(1) << node_shard_index(c->node, key.partition);
    }
    return mask;
}

uint64_t dispatch_key_shards(const struct call *c)
{
    uint64_t mask = unlikely(c->command->flags & CMD_OTHER_DB) ? other_db_shards(c) : 0;
    for (int i = 0; i < c->key_count; i++)
        mask |= UINT64_C(1) << node_shard_index(c->node, c->keys[i].key.partition);
    return mask;
}

static void on_hold(struct shard_hold *hold)
{
    struct session *s = container_of(hold, struct session, hold);
    if (s->dead) {
        shard_release(hold);
        session_destroy(s);
        return;
    }
    if (hold->mask == 0) {
        shard_release(hold);
        session_wake(s);
        return;
    }
    s->holding = true;
    s->wait = WAIT_NONE;
    dispatch_held(s);
}

static struct shard_hold *park(struct session *s)
{
    s->hold = (struct shard_hold){.ready = on_hold};
    list_node_init(&s->hold.link);
    session_park(s, WAIT_HOLD);
    return &s->hold;
}

static void hold_shards(struct session *s, uint64_t others)
{
    CHECK(others != 0); /* ensures that on_hold() runs asynchronously */
    metrics_add(&s->front->node->metrics[s->shard->id].shard_holds, 1);
    shard_acquire(s->shard, park(s), others | UINT64_C(1) << s->shard->id);
}

void dispatch_hold_end(struct session *s)
{
    s->holding = false;
    shard_release(&s->hold);
}

/* Whether the command costs about as much as reading its arguments and writing its reply. */
static bool is_quick(const struct command *cmd)
{
    if (cmd->group == GROUP_STRING)
        return cmd->does != DO_lcs;
    return (cmd->flags & (CMD_FAST | CMD_BLOCKING)) == CMD_FAST || (cmd->flags & CMD_BLIND) ||
           cmd->does == DO_del;
}

bool dispatch_borrows(const struct session *s, const struct command *cmd, unsigned shard)
{
    /* Events of a key keep their order if one shard publishes them. */
    bool publishes = s->shard->notices != NULL && (cmd->flags & CMD_WRITE);
    return is_quick(cmd) && !publishes && !s->forwards && shard_borrow(s->shard, shard);
}

static bool batch_stays_at(const struct front *f, unsigned shard)
{
    for (int i = 0; i < f->key_count; i++)
        if (node_shard_index(f->node, f->keys[i].key.partition) != shard)
            return false;
    return true;
}

bool dispatch_script_borrows(const struct session *s, unsigned shard)
{
    /* The messages of scripts on one key keep their order if one shard publishes them. */
    if (s->forwards || batch_stays_at(s->front, shard) || pubsub_subscriptions(s->front) > 0)
        return false;
    if ((s->shard->loans & ~(UINT64_C(1) << shard | s->shards_wanted)) != 0)
        shard_return(s->shard);
    return shard_borrow(s->shard, shard);
}

void dispatch_prefetch_shards(struct session *s)
{
    const struct front *f = s->front;
    for (unsigned at = s->batch_at; at < s->batch_len; at++) {
        const struct request *q = &s->batch[at];
        for (int i = q->key_first; i < q->key_first + q->key_count; i++) {
            unsigned shard = node_shard_index(f->node, f->keys[i].key.partition);
            if (shard == s->shard->id || (!f->clustered && dispatch_borrows(s, q->command, shard)))
                engine_prefetch(node_shard(f->node, shard)->engine, f->keys[i].key.hash);
        }
    }
    uint64_t usable = s->shard->loans | UINT64_C(1) << s->shard->id;
    for (int i = 0; i < f->key_count; i++) {
        unsigned shard = node_shard_index(f->node, f->keys[i].key.partition);
        if (usable >> shard & 1)
            engine_prefetch_record(node_shard(f->node, shard)->engine, f->keys[i].key.hash);
    }
}

/* Returns false if the command must be executed again. */
static bool borrow_shards(struct session *s, uint64_t lenders)
{
    if (s->shards_busy != 0 && !s->holding) {
        hold_shards(s, s->shards_busy);
        return false;
    }
    timing_end(s->front); /* don't charge the wait to earlier commands */
    uint64_t busy = shard_borrow_all(s->shard, lenders);
    if (busy != 0 && !s->holding && s->pings++ < PINGS_MAX)
        shard_ping(s->shard, park(s), (unsigned)__builtin_ctzll(busy));
    else
        s->shards_busy |= busy;
    return busy == 0;
}

bool dispatch_shards_gain(struct session *s, struct call *c, bool all)
{
    struct shard *home = s->shard;
    all |= s->wants_node;
    uint64_t needed = all ? UINT64_MAX >> (64 - c->node->shards) : dispatch_key_shards(c);
    needed = (needed | s->shards_wanted) & ~(UINT64_C(1) << home->id);
    if (all || (!is_quick(c->command) && (home->loans & ~needed) != 0))
        shard_return(home);
    uint64_t lenders = s->holding ? needed & ~s->hold.mask : needed;
    if ((lenders & ~home->loans) != 0) {
        if (s->gather != NULL) /* the gathered commands must be sent first */
            return false;
        if (all || s->front->clustered || !shard_may_borrow(home)) {
            if (!s->holding) /* else release first: shards are acquired in ascending order */
                hold_shards(s, needed);
            return false;
        }
        if (!borrow_shards(s, lenders))
            return false;
    }
    c->held = needed;
    c->now_ms = home->now_ms;
    return true;
}
