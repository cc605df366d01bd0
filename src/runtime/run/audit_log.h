/* The audit log file (audit-log-file). A background thread writes it (host/log_writer.h), so no
 * command waits for the disk. If the thread falls behind, lines are dropped, and replaced by one
 * line with their count. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "node/node.h"

/* Call once, before the first client. required: lines stay queued until they can be written, and
 * audit_sink returns false while the queue is full. */
int audit_log_open(const char *path, bool required);
void audit_log_reopen(void);                /* asynchronous; for SIGHUP after log rotation */
void audit_log_close(void);                 /* writes the queued lines, or logs their loss */
unsigned long long audit_log_dropped(void); /* lines dropped so far */
/* Returns the audit log's state, and logs changes of it. Main thread, several times a second. */
enum node_audit audit_log_look(uint64_t now_us);
