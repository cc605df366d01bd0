/* Commands for other shards of a standalone node: see shards.c. */
#pragma once

struct front_group;

/* Also installs scans and counts (scatter_shards.c). Call before the first session is created. */
void shards_install(struct front_group *group);
