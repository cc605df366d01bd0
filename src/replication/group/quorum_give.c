/* Schedules the row lookups for other replicas' catch-up (replica/replica_give.c).
 *
 * A returning node asks in all partitions at once, and the lookups run on the thread that serves
 * clients. So replicas are served round-robin, with a small budget per turn of the shard. No
 * replica begins a page while another page waits for the rate limit. While the shard runs client
 * commands, it also pauses the lookups after each such turn. */
#include "group/quorum_private.h"

#define TURN_LOOKS 128u /* budget per turn, in in-memory lookups */
#define REST_US    24u  /* pause per lookup: about 40,000 rows/s, and 10% of the thread */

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
