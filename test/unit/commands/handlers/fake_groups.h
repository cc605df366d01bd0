/* Groups for tests of the command layer, as fake_engine.h is an engine: what commands ask of them,
 * answered from plain fields. Defines all of group/group.h and groups.h that src/commands/command
 * calls, so the real ones are not linked. */
#pragma once

#include <stdlib.h>

#include "base/mem.h"
#include "base/status.h"
#include "group/group_barrier.h"
#include "group/groups.h"
#include "group/quorums.h"

struct group {
    uint64_t self, leader; /* nodes; 0: none known */
    struct raft_config config;
    uint64_t transferred_to; /* a replica's id */
    int transfer_status;
    uint64_t applied;
};

struct groups {
    struct group *of[1024]; /* by number; NULL: none here */
};

struct group *groups_find(const struct groups *gs, uint32_t group)
{
    return gs->of[group];
}

/* No keyspace of MODE quorum has replicas here. */
void groups_tell(struct groups *gs, uint64_t node, const struct raft_message *message)
{
    /* No other node exists, so the message is lost. */
}

struct quorum *quorums_find(const struct groups *gs, uint32_t place)
{
    return NULL;
}

struct replica *quorum_replica(struct quorum *q)
{
    return NULL;
}

uint64_t group_leader_node(const struct group *g)
{
    return g->leader;
}

bool group_leads(const struct group *g)
{
    return g->leader == g->self;
}

bool group_applies_own(const struct group_apply *apply)
{
    return false;
}

bool group_led_at(const struct group *g, uint64_t ms)
{
    return group_leads(g);
}

bool group_time_comes(struct group *g, uint64_t ms)
{
    return group_leads(g);
}

const struct raft_config *group_config(const struct group *g)
{
    return &g->config;
}

int group_transfer(struct group *g, uint64_t to)
{
    if (g->transfer_status == 0)
        g->transferred_to = to;
    return g->transfer_status;
}

bool group_transfer_to_fit(struct group *g)
{
    return false;
}

int group_transfer_pinned(struct group *g, uint64_t to)
{
    return group_transfer(g, to);
}

void group_status(const struct group *g, struct group_status *ret_status)
{
    *ret_status = (struct group_status){.raft.applied = g->applied};
}

bool group_sending(const struct group *g, uint64_t to, struct group_sending *ret_sending)
{
    return false;
}

uint64_t group_now_ms(const struct group *g)
{
    return 0; /* nothing expires */
}

const struct raft *group_raft(const struct group *g)
{
    return NULL;
}

/* What a history asks of a group. These tests have one only on a standalone node. */
bool group_settled(const struct group *g)
{
    return false;
}

uint32_t group_id(const struct group *g)
{
    abort();
}

struct key group_key(const struct group *g, uint32_t keyspace, struct slice bytes)
{
    abort();
}

int group_look(struct group *g, const struct key *key, struct record *ret_record)
{
    abort();
}

int group_barrier(struct group *g, struct group_proposal *p)
{
    abort();
}

int group_propose(struct group *g, struct group_proposal *p, struct slice command)
{
    abort();
}

void group_cancel(struct group_proposal *p)
{
    abort();
}

void group_need(struct group_apply *apply, const struct key *key)
{
    abort();
}

int group_get(struct group_apply *apply, const struct key *key, struct record *ret_record)
{
    abort();
}

void group_put(struct group_apply *apply, const struct key *key, struct slice value,
               uint64_t expire_ms)
{
    abort();
}

void group_delete(struct group_apply *apply, const struct key *key)
{
    abort();
}
