/* Prefetches for several groups at once. It changes nothing.
 *
 * Writes are spread over hundreds of groups, so a group's memory has left the processor's cache by
 * its next step. One group alone would wait for a dozen misses, one after the other. */
#pragma once

struct group;

#define GROUP_PREFETCH_MAX 16 /* groups at once */

/* What a step of each touches. */
void group_prefetch_state(struct group *const *groups, unsigned count);
/* After that: the committed entries that they apply next, and the rows of their commands. */
void group_prefetch_rows(struct group *const *groups, unsigned count);
