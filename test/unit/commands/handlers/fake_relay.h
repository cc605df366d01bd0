/* Lets KEYSPACE commands reach the log of fake_cluster.h: node->group->relay = &part_ops. */
#pragma once

#include "command/dispatch.h"
#include "command/gather.h"
#include "command/relay_ops.h"
#include "command/scan/scatter.h"
#include "handlers/fake_cluster.h"
#include "route/reach.h"

/* The minimal relay that KEYSPACE commands need to send their changes to the cluster log. */
static struct reach fake_part[FAKE_SHARDS_MAX];

static bool part_look(struct front *f)
{
    struct reach *r = &fake_part[f->shard->id];
    f->reach = r;
    r->view = f->shard->view;
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        const struct cluster_keyspace *k = cluster_view_db(r->view, db);
        r->spaces.keyspace[db] = k != NULL ? k->id : 0;
    }
    return true;
}

static void part_free(struct front *f)
{
    f->reach = NULL;
}

static void part_turn_end(struct front *f)
{
}

static enum verdict part_take(struct session *s, struct call *c)
{
    if (!(c->command->flags & CMD_KEYSPACES))
        return VERDICT_RUN;
    return dispatch_pending(s, c, NULL) ? VERDICT_GATHERED : VERDICT_PARKED;
}

static bool part_space_gone(const struct session *s)
{
    return s->front->reach->spaces.keyspace[s->db] != s->space;
}

static void part_ask(struct scatter *s)
{
    static struct scatter_part five = {.keys = 5};
    s->parts = &five;
    s->part_count = 1;
    scatter_answered(s, 0);
}

static const struct gather_ops part_gather = {.take = part_take};
static const struct scatter_ops part_scatter = {.ask = part_ask, .release = scatter_free};

static const struct relay_ops part_ops = {
    .look = part_look,
    .free = part_free,
    .turn_end = part_turn_end,
    .gather = &part_gather,
    .space_gone = part_space_gone,
    .scatter = &part_scatter,
};
