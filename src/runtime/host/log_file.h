/* Where log lines go: standard error, or a file that can be moved away and reopened (SIGHUP). A
 * thread writes them (host/log_writer.h), and text for people on standard error: nobody who logs
 * waits for the reader or the disk. Where systemd's journal reads, lines carry their level for it.
 *
 * What was logged before the process ends is written first: at an orderly end and at _exit() by
 * log_file_wait(), which their callers call, at a failed CHECK and a crash before its report
 * (host/crash.h). Each waits for LOG_FILE_WAIT_MS at most. */
#pragma once

#define LOG_FILE_WAIT_MS 1000

/* "": standard error. 0 or a negative status. Once, before other threads log. */
int log_file_open(const char *path);
void log_file_reopen(void); /* soon */
void log_file_wait(void);   /* any thread, and signals' handlers */
/* On standard error, a line for people; also before log_file_open(). "torcd: " begins an error. */
void log_file_tell(const char *format, ...) __attribute__((format(printf, 1, 2)));
unsigned long long log_file_dropped(void); /* lines, so far */
