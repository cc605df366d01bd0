#include "command/scan/changes_round.h"

#include <stdlib.h>

#include "base/mem.h"
#include "cluster/view/cluster_view.h"
#include "command/front_state.h"
#include "command/relay_ops.h"

#define TRIP_READS_MAX 8 /* that wait for the disk at once: each loads a row of any length */

/* --- on a standalone node --- */

struct trip_read {
    struct history_read read;
    struct trip *trip;
    struct changes_part *part;
};

struct trip { /* a round trip to one shard */
    struct env_task task;
    struct changes_round *round;
    struct shard *owner;
    uint64_t lsn; /* the events found are logged below this position */
    unsigned count, begun, waiting;
    struct trip_read reads[];
};

static void trips_count_down(struct changes_round *round)
{
    if (--round->trips == 0)
        round->done(round);
}

static void trip_pass(struct trip *t, struct shard *from, struct shard *to,
                      void (*run)(struct env_task *task, struct shard *on))
{
    t->task.run = run;
    if (from == to)
        run(&t->task, to);
    else
        CHECK(from->env->ops->post(from->env, to->id, &t->task, true));
}

static void trip_back(struct env_task *task, struct shard *on)
{
    struct trip *t = container_of(task, struct trip, task);
    struct changes_round *round = t->round;
    for (unsigned i = 0; i < t->count; i++)
        t->reads[i].part->answer = t->reads[i].read.answer;
    shard_await(on, t->lsn);
    free(t);
    trips_count_down(round);
}

static void trip_arrived(struct env_task *task, struct shard *on);

static void on_read(struct history_read *r)
{
    struct trip *t = container_of(r, struct trip_read, read)->trip;
    t->waiting--;
    trip_arrived(&t->task, t->owner);
}

/* Begins the next reads, or sends the trip back after the last. */
static void trip_arrived(struct env_task *task, struct shard *on)
{
    struct trip *t = container_of(task, struct trip, task);
    unsigned db = t->round->db;
    /* A node that has just bootstrapped a cluster returns nothing. The next round asks its
     * groups. */
    const struct history h =
        cluster_view_clustered(on->view) ? (struct history){0} : history_of(on, db);
    while (t->begun < t->count && t->waiting < TRIP_READS_MAX) {
        struct trip_read *x = &t->reads[t->begun++];
        x->read = (struct history_read){.shard = on,
                                        .place = x->part->partition,
                                        .history = h,
                                        .incarnation = node_keyspace(on->node, db),
                                        .now_ms = on->now_ms,
                                        .ask = x->part->ask,
                                        .done = on_read};
        t->waiting += !history_read_go(&x->read);
    }
    if (t->waiting > 0)
        return;
    if (on != t->round->front->shard)
        t->lsn = shard_settle(on);
    trip_pass(t, on, t->round->front->shard, trip_back);
}

static void ask_shards(struct changes_round *round)
{
    struct node *node = round->front->node;
    struct changes_part *end = round->parts + round->count;
    unsigned counts[NODE_SHARDS_MAX] = {0};
    for (const struct changes_part *p = round->parts; p < end; p++)
        counts[node_shard_index(node, p->partition)]++;
    round->trips = 1; /* an extra count, dropped once all trips are sent */
    for (unsigned shard = 0; shard < node->shards; shard++) {
        if (counts[shard] == 0)
            continue;
        struct trip *t = mem_alloc(sizeof(*t) + counts[shard] * sizeof(t->reads[0]));
        *t = (struct trip){.round = round, .owner = node_shard(node, shard)};
        for (struct changes_part *p = round->parts; p < end; p++)
            if (node_shard_index(node, p->partition) == shard)
                t->reads[t->count++] = (struct trip_read){.trip = t, .part = p};
        round->trips++;
        trip_pass(t, round->front->shard, t->owner, trip_arrived);
    }
    trips_count_down(round);
}

/* --- public functions --- */

void changes_round_go(struct changes_round *round)
{
    const struct relay_ops *relay = round->front->group->relay;
    CHECK(round->count > 0);
    if (relay != NULL && relay->look(round->front))
        relay->changes(round);
    else
        ask_shards(round);
}

bool changes_round_cancel(struct changes_round *round)
{
    if (round->route != NULL)
        round->front->group->relay->changes_cancel(round);
    return round->trips == 0;
}
