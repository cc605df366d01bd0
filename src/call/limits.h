/* How long one command or script may run, and how much it may write. */
#pragma once

#include "call/call.h"

/* The most that a command or transaction may write as one log record. Leaves space for framing. */
#define ATOMIC_MEBIBYTES_MAX 256
#define ATOMIC_BYTES_MAX     ((uint64_t)ATOMIC_MEBIBYTES_MAX << 20)

/* The time limit of a script, or of a command on collections. */
uint64_t call_time_ns_max(const struct call *c, bool in_cluster);
/* The limit on elapsed time in a cluster, for work that is otherwise limited by CPU time. */
uint64_t call_stall_us_max(const struct call *c);
