/* A surviving replica's steps in the rebuild of a group that has lost its majority
 * (cluster/cluster_rebuild.h, raft/rebuild.c). The replica must be running. */
#pragma once

#include "group/group.h"

/* The replica keeps its log and rows, takes the new id, and no longer hears the former members.
 * raft_fenced() says when that is durable. ST_AGAIN, ST_NOSPACE: not now. */
int group_fence(struct group *g, uint64_t id);
/* The fenced replica makes `config` the members of the group, behind all entries that it has.
 * term: the highest of all survivors. ST_NOSPACE: not now; ST_LIMIT: terms are used up. */
int group_rebuild(struct group *g, const struct raft_config *config, uint64_t term);
