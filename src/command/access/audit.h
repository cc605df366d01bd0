/* The audit log: who logged in, what administrators did, and what users were refused; where wanted,
 * also reads and writes. One JSON object a line:
 *
 *   {"time":"2026-01-31T12:34:56.789Z","node":"n1","seq":7,"user":"app","peer":"10.0.0.5:40112",
 *    "command":"set","keys":["app:1"],"result":"denied"}
 *
 * A command is noted when it is let in, or refused, before it is done. What it says never has a
 * value or a password: of its arguments only keys, and names of users, keyspaces and settings are
 * written, which the table of commands and the code here know; so an unknown command would show its
 * name only.
 *
 * While commands are noted, no session is `unrestricted`: so the log costs nothing when it is off.
 */
#pragma once

#include "command/session_state.h"

#define AUDIT_COMMANDS   (AUDIT_ADMIN | AUDIT_WRITE | AUDIT_READ)
#define AUDIT_NAMES_MAX  16  /* of keys and the like in a line */
#define AUDIT_NAME_BYTES 256 /* of each; the rest is cut */

/* Takes a line; any thread, never blocks. false: it was dropped, as lines are before those that are
 * `needed`: something is refused without them. One for the process, set before the first client
 * comes. NULL: there is no log. */
extern bool (*audit_sink)(struct slice line, bool needed);

/* The reply where the log is required, and can't take a line. */
#define AUDIT_REFUSED_TEXT                                                                  \
    "MISCONF the audit log can't be written, so this is refused (audit-log-required): see " \
    "whether "                                                                              \
    "the disk of audit-log-file is full"

void audit_front_init(struct front *f);
/* If the log has commands like this. The number of arguments is right. false: refuse it. */
bool audit_command(const struct session *s, const struct command *cmd, const struct slice *argv,
                   int argc);
void audit_denied(const struct session *s, const struct command *cmd, const struct slice *argv,
                  int argc);
bool audit_login(const struct session *s, struct slice user, bool allowed); /* likewise */

/* --- what a script calls --- */

/* A script may run several times, so the lines of a run wait for its end. They are given at once,
 * and have to fit the log's buffer: allowed calls beyond these limits are only counted. */
#define AUDIT_CALLS_MAX   500
#define AUDIT_CALLS_BYTES (64u << 10)

struct audit_calls {     /* zeroed is empty */
    struct buffer texts; /* for each: u8 allowed | u32 length | its fields */
    unsigned count;
    uint64_t more;
};

/* Whether the log has reads or writes. */
bool audit_has_data(const struct front *f);
void audit_calls_clear(struct audit_calls *calls);
/* outer: the script, which has a caller. */
void audit_called(const struct call *outer, struct audit_calls *calls, const struct command *cmd,
                  const struct slice *argv, int argc, bool allowed);
/* Before anything of the run takes effect. false: refuse it. */
bool audit_calls_write(const struct call *outer, const struct audit_calls *calls);
