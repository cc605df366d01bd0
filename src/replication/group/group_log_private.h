/* Inside of a group's log; included by group_log*.c only.
 *
 *   group_log.c       the entries in memory, recovery, writing, retention
 *   group_log_read.c  entries' data, read back */
#pragma once

#include "group/group_log.h"

#define ENTRY_COPY 0x80 /* in an entry's type */

static inline uint32_t group_log_count(const struct group_log *log)
{
    return log->entries != NULL ? log->entries->count : 0;
}

static inline bool group_log_holds(const struct group_log *log, uint64_t index)
{
    const struct group_log_entries *e = log->entries;
    return e != NULL && index >= e->first && index - e->first < e->count;
}

/* Gives back what was not used since the last call. */
void group_log_window_rest(struct group_log *log);
void group_log_window_free(struct group_log *log);
