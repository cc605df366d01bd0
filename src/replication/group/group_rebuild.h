/* A surviving replica's steps in the rebuild of a group that has lost its majority
 * (cluster/state/cluster_rebuild.h, raft/rebuild.c). The replica must be running. */
#pragma once

#include "group/group.h"

/* The replica keeps its log and rows, takes the new id, and ignores the former members.
 * raft_fenced() says when that is durable. On ST_AGAIN or ST_NOSPACE, retry later. */
int group_fence(struct group *g, uint64_t id);
/* The fenced replica appends `config` to its log as the group's new membership. `term` is the
 * highest term of all survivors. ST_NOSPACE: retry later. ST_LIMIT: terms are used up. */
int group_rebuild(struct group *g, const struct raft_config *config, uint64_t term);
