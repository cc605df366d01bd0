/* Commands for other shards of a node that stands alone: see shards.c. */
#pragma once

struct front_group;

/* Also the scans and counts of such a node (scatter_shards.c). Before the first session. */
void shards_install(struct front_group *group);
