/* When the replicas of a shard may look up rows for others (replica/replica_give.c).
 *
 * A node that returns asks in all partitions at once, and the rows are looked up on the thread that
 * serves clients. So replicas take turns, a turn of the shard does little of it, and none begins a
 * page while another one waits for the rate. While the shard has commands of clients to run it
 * also rests between two such turns. */
#include "group/quorum_private.h"

#define TURN_LOOKS 128u /* rows in memory */
#define REST_US    24u  /* for each: some 40,000 rows a second, and a tenth of the thread's time */

void quorum_gives(void *ctx)
{
    struct quorum *q = ctx;
    if (!list_linked(&q->gives))
        list_push_back(&q->of->quorums->givers, &q->gives);
    quorum_busy(q);
}

uint64_t quorum_pace_us(void *ctx, uint64_t bytes)
{
    struct quorum *q = ctx;
    struct shard *s = quorum_shard(q);
    return q->of->quorums->give_us = pace_take(&s->node->moves, bytes, s->now_us);
}

void quorum_give_turn(struct quorums *qs)
{
    struct shard *s = qs->of->shard;
    unsigned looks = 0;
    while (looks < TURN_LOOKS && quorum_give_due_us(qs) <= s->now_us) {
        struct quorum *q = list_entry(list_pop_front(&qs->givers), struct quorum, gives);
        if (q->replica != NULL)
            looks += replica_give(q->replica, TURN_LOOKS - looks);
        quorum_busy(q);
    }
    if (looks == 0)
        return;
    uint64_t commands = metrics_read(&s->node->metrics[s->id].commands_processed);
    uint64_t rested_us = s->now_us + (uint64_t)looks * REST_US;
    if (commands != qs->give_commands && rested_us > qs->give_us)
        qs->give_us = rested_us;
    qs->give_commands = commands;
}

uint64_t quorum_give_due_us(const struct quorums *qs)
{
    return list_empty(&qs->givers) ? UINT64_MAX : qs->give_us;
}
