/* Terminates the process when an allocation fails. */
#pragma once

#include <stddef.h>

/* Optional hook that reports the failure. Set it at startup. It must not allocate. */
extern void (*oom_handler)(size_t bytes);

/* Calls the handler, if any. Then prints a line like a failed CHECK, and aborts. `bytes` is the
 * size of the failed allocation. */
_Noreturn void oom_stop(size_t bytes);
