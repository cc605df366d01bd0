/* How long one command or script may run, and how much it may write. */
#pragma once

#include "call/call.h"

/* What a command or a transaction may write as one log record, with room for its framing. */
#define ATOMIC_MEBIBYTES_MAX 256
#define ATOMIC_BYTES_MAX     ((uint64_t)ATOMIC_MEBIBYTES_MAX << 20)

/* How long a script may run, or a command on collections. */
uint64_t call_time_ns_max(const struct call *c, bool in_cluster);
/* In a cluster: by the clock, for work that is otherwise limited by its processor time. */
uint64_t call_stall_us_max(const struct call *c);
