/* A thread that writes log lines, so that no other thread waits for whoever reads them.
 *
 * A line is copied into a buffer of LOG_WRITER_BYTES; the thread writes what is there, one write(2)
 * a line. While the reader of a pipe or terminal stands still, or the disk of a file hangs, only
 * this thread waits. When the buffer is full, further lines are dropped and counted. Behind the
 * lines that were kept, `log_lines_dropped count=N` stands in their place.
 *
 * Guarantees
 * - log_writer_line(), log_writer_tell() and log_writer_wait() never wait for a descriptor.
 * - Lines are written in the order in which they were given.
 * - After log_writer_wait() has returned true, all that was given before is written.
 *
 * A line that can't be written counts as dropped. Unless log_writer_insist() was called: then it is
 * tried again until it can, so that the buffer fills and further lines are dropped.
 *
 * Not guaranteed: lines that were not yet written are lost with the process when it is killed. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/logger.h"

#define LOG_WRITER_BYTES (256u << 10)

struct log_writer;

/* Lines go to `fd`, text for people to `people_fd`; both stay the caller's. */
int log_writer_create(int fd, int people_fd, struct log_writer **ret_writer);
/* Waits for the thread, and so for the readers. Returns how many lines were still waiting, and
 * could not be written. */
uint64_t log_writer_free(struct log_writer *w);

void log_writer_line(void *w, enum log_level level, const char *line, size_t len); /* logger_sink */
/* The same; false: it was dropped. Where log_writer_insist() was called, half of the buffer is for
 * lines that are `needed`: others can't take their place. */
bool log_writer_give(struct log_writer *w, const char *line, size_t len, bool needed);
void log_writer_insist(struct log_writer *w); /* before the first line */
/* Text for people. Where it goes elsewhere than the lines do, and its reader stands still, it is
 * dropped after a second, so that the lines go on. */
void log_writer_tell(struct log_writer *w, const char *text, size_t len);
/* Until all that was given before is written, at most so long. May be called by a signal's handler.
 */
bool log_writer_wait(struct log_writer *w, unsigned timeout_ms);
/* `run` is called by the thread, between two lines; from any thread. Calls that come before it ran
 * count as one. */
void log_writer_call(struct log_writer *w, void (*run)(void));
/* How it is told that lines were dropped: not as a log line. Before the first one. */
typedef size_t log_writer_dropped_fn(char line[LOG_LINE_BYTES_MAX], uint64_t count);
void log_writer_say_dropped(struct log_writer *w, log_writer_dropped_fn *format);
uint64_t log_writer_dropped(const struct log_writer *w); /* lines, so far */

struct log_writer_state {
    int error;        /* errno of the last write; 0: it succeeded */
    bool drops;       /* a line had no room, and the thread has made none since */
    bool refuses;     /* the same of a line that was `needed` */
    uint64_t waiting; /* lines, at most */
};
struct log_writer_state log_writer_state(struct log_writer *w);
