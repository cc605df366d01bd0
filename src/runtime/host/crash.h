/* The crash report: log lines for SIGSEGV, SIGBUS, SIGILL, SIGFPE and SIGABRT, on any thread.
 *
 *   TIME error crashed signal=SIGSEGV origin=fault version=0.5.0+20270102.084500 thread=torc-shard
 *   TIME error crash_frame number=0 object=torcd address=0x1d2f41 function=cmd_get+0x31
 *
 * Guarantees
 * - The handler takes no lock and allocates nothing. It runs on a stack of its own, so a stack
 *   overflow is reported too. For that this module defines pthread_create().
 * - The process ends by the first signal within CRASH_REPORT_S_MAX, even if the log is blocked or
 *   the handler faults. If several threads crash, only the first one reports.
 * - The report has no registers and no memory contents, since those may hold keys or values.
 * - A library's failed assert() becomes a failed CHECK, so its text reaches the log.
 * - A signal that already has a handler, such as a sanitizer's, keeps it.
 *
 * Not guaranteed: other threads run on during the report, and their lines may come in between.
 * jemalloc's background threads have no stack for the handler. */
#pragma once

#define CRASH_REPORT_S_MAX 2

/* Call once, on the main thread. The handler first calls `flush`, which must be async-signal-safe.
 * It then writes to `fd`, and begins each line with `prefix`, which must be static. */
void crash_prepare(int fd, const char *prefix, void (*flush)(void));
