/* The audit log records logins, administrative commands and denied commands, and optionally reads
 * and writes. Each line is a JSON object:
 *
 *   {"time":"2026-01-31T12:34:56.789Z","node":"n1","seq":7,"user":"app","peer":"10.0.0.5:40112",
 *    "command":"set","keys":["app:1"],"result":"denied"}
 *
 * A command is logged when it is admitted or denied, before it runs. A line never contains a value
 * or a password. The only arguments logged are those known to be keys (by the command table) or
 * names of users, keyspaces and settings (by audit.c). An unknown command would show only its name.
 *
 * While commands are audited, no session is `unrestricted`. So the fast path for unrestricted
 * sessions needs no audit check, and the log costs nothing when it is off. */
#pragma once

#include "command/session_state.h"

#define AUDIT_COMMANDS   (AUDIT_ADMIN | AUDIT_WRITE | AUDIT_READ)
#define AUDIT_NAMES_MAX  16  /* keys or other names per line */
#define AUDIT_NAME_BYTES 256 /* longer names are truncated */

/* Queues a line from any thread, without blocking. Returns false if the line was dropped. `needed`
 * lines are dropped last, since a request is refused without them. Set once per process, before the
 * first client connects. NULL if there is no audit log. */
extern bool (*audit_sink)(struct slice line, bool needed);

/* The reply when audit-log-required is set and a line cannot be written. */
#define AUDIT_REFUSED_TEXT                                                                  \
    "MISCONF the audit log can't be written, so this is refused (audit-log-required): see " \
    "whether "                                                                              \
    "the disk of audit-log-file is full"

void audit_front_init(struct front *f);
/* Logs the command if its class is audited. Its arity must be valid. Returns false if a required
 * line was dropped; the caller must then refuse the command. */
bool audit_command(const struct session *s, const struct command *cmd, const struct slice *argv,
                   int argc);
void audit_denied(const struct session *s, const struct command *cmd, const struct slice *argv,
                  int argc);
/* Returns false if a required line was dropped; the caller must then refuse the login. */
bool audit_login(const struct session *s, struct slice user, bool allowed);

/* --- what a script calls --- */

/* A script may run several times, so its lines are held until a run ends. They are written together
 * and must fit the log's buffer, so allowed calls beyond these limits are only counted. */
#define AUDIT_CALLS_MAX   500
#define AUDIT_CALLS_BYTES (64u << 10)

struct audit_calls {     /* zeroed is empty */
    struct buffer texts; /* per call: u8 allowed | u32 length | JSON fields */
    unsigned count;
    uint64_t more;
};

/* Whether reads or writes are audited. */
bool audit_has_data(const struct front *f);
void audit_calls_clear(struct audit_calls *calls);
/* Records a command that a script calls. `outer` is the script's call, and must have a `caller`. */
void audit_called(const struct call *outer, struct audit_calls *calls, const struct command *cmd,
                  const struct slice *argv, int argc, bool allowed);
/* Logs the recorded calls, before the run takes effect. Returns false if the script must be
 * refused. */
bool audit_calls_write(const struct call *outer, const struct audit_calls *calls);
