/* A session's commands in a cluster: see relay.c. */
#pragma once

struct front_group;

/* Installs cluster routing, which applies once the shards' views show a cluster. Call before the
 * first front is created. */
void relay_install(struct front_group *group);
