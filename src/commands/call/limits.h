/* How long one command or script may run, and how much it may write. */
#pragma once

#include "call/call.h"

/* The most that a command or transaction may write as one log record. Leaves space for framing. */
#define ATOMIC_MEBIBYTES_MAX 256
#define ATOMIC_BYTES_MAX     ((uint64_t)ATOMIC_MEBIBYTES_MAX << 20)
#define REPLY_MEBIBYTES_MAX  64 /* of a command on collections */
/* Follows, in an error, a limit that the machine has lowered. */
#define CALL_MEMORY_NOTE " (more memory for the machine or container raises that)"

/* The same, or weight_copied_bytes_max() if that is lower. */
uint64_t call_write_bytes_max(const struct node *node);
/* The same for one command on collections, which also holds the trees that it reads and builds. */
uint64_t call_bulk_write_bytes_max(const struct node *node);
/* What an error says after such a limit: how to raise it, or nothing if it can't be. */
const char *call_write_limit_note(uint64_t bytes_max);

/* The time limit of a script, or of a command on collections. */
uint64_t call_time_ns_max(const struct call *c);
/* The limit on elapsed time in a cluster, for work that is otherwise limited by CPU time. */
uint64_t call_stall_us_max(const struct call *c);
