/* A thread that writes log lines, so that no other thread blocks on log output.
 *
 * Lines are copied into a buffer of LOG_WRITER_BYTES, and written with one write(2) each. If a
 * pipe, terminal or disk stalls, only this thread waits. When the buffer is full, further lines are
 * dropped and counted. The line `log_lines_dropped count=N` marks the gap.
 *
 * Guarantees
 * - log_writer_line(), log_writer_tell() and log_writer_wait() never block on a descriptor.
 * - Lines are written in the order in which they were queued.
 * - After log_writer_wait() has returned true, all lines queued before it are written.
 *
 * A line that can't be written counts as dropped. After log_writer_insist() it is retried instead,
 * until the write succeeds. Meanwhile the buffer may fill and drop later lines.
 *
 * Not guaranteed: queued lines are lost if the process is killed. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/logger.h"

#define LOG_WRITER_BYTES (256u << 10)

struct log_writer;

/* Log lines go to `fd`, and log_writer_tell() goes to `people_fd`. The caller owns both. */
int log_writer_create(int fd, int people_fd, struct log_writer **ret_writer);
/* Joins the thread, so it blocks while the output is stalled. Returns the number of queued lines
 * that could not be written. */
uint64_t log_writer_free(struct log_writer *w);

void log_writer_line(void *w, enum log_level level, const char *line, size_t len); /* logger_sink */
/* Queues a line. Returns false if it was dropped. After log_writer_insist(), half of the buffer is
 * reserved for `needed` lines. */
bool log_writer_give(struct log_writer *w, const char *line, size_t len, bool needed);
void log_writer_insist(struct log_writer *w); /* call before the first line */
/* Queues a message for the operator. If `people_fd` is separate and stalls, the message is dropped
 * after a second, so that it does not hold up log lines. */
void log_writer_tell(struct log_writer *w, const char *text, size_t len);
/* Waits until all lines queued so far are written. Returns false on a timeout.
 * Async-signal-safe. */
bool log_writer_wait(struct log_writer *w, unsigned timeout_ms);
/* Has the writer's thread call `run` between two lines. Pending requests coalesce. Any thread. */
void log_writer_call(struct log_writer *w, void (*run)(void));
/* Replaces the format of the drop notice. Call before the first line. */
typedef size_t log_writer_dropped_fn(char line[LOG_LINE_BYTES_MAX], uint64_t count);
void log_writer_say_dropped(struct log_writer *w, log_writer_dropped_fn *format);
uint64_t log_writer_dropped(const struct log_writer *w); /* lines dropped so far */

struct log_writer_state {
    int error;        /* errno of the last write; 0: it succeeded */
    bool drops;       /* a line was dropped, and no space has been freed since */
    bool refuses;     /* like `drops`, for a `needed` line */
    uint64_t waiting; /* upper bound on the queued lines */
};
struct log_writer_state log_writer_state(struct log_writer *w);
