/* A session's commands in a cluster: see relay.c. */
#pragma once

struct front_group;

/* The node may be of a cluster, by its shards' views. Before the first front. */
void relay_install(struct front_group *group);
