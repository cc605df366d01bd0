/* Prefetches for several groups at once. It changes nothing.
 *
 * Writes are spread over hundreds of groups, so a group's memory has left the processor's cache by
 * its next step. One group alone would wait for a dozen misses, one after the other. */
#pragma once

struct group;

#define GROUP_PREFETCH_MAX 16 /* groups at once */

/* Prefetches the state that a step of each group touches. */
void group_prefetch_state(struct group *const *groups, unsigned count);
/* Prefetches the committed entries that the groups apply next, and the rows of their commands. Call
 * it after group_prefetch_state(). */
void group_prefetch_rows(struct group *const *groups, unsigned count);
