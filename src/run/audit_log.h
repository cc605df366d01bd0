/* The file of the audit log, audit-log-file. A thread writes it (host/log_writer.h): no command
 * waits for a disk. When it does not keep up, lines are dropped and counted, and a line in their
 * place says how many. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "node/node.h"

/* Once, before the first client. required: lines wait until they can be written, and who asks for
 * one when too many do is told. */
int audit_log_open(const char *path, bool required);
void audit_log_reopen(void);                /* soon: SIGHUP, when the file was moved away */
void audit_log_close(void);                 /* writes what waits, or logs that it is lost */
unsigned long long audit_log_dropped(void); /* lines, so far */
/* How it is; changes are logged. Main thread, some times a second. */
enum node_audit audit_log_look(uint64_t now_us);
