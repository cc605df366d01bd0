/* MONITOR: sends each monitoring connection a line for every command of this node's clients.
 *
 *   +1700000000.123456 [0 127.0.0.1:50000] "set" "a" "1"
 *   +1700000000.123470 [0 lua] "get" "a"
 *
 * A command is shown when it is admitted; a queued one when its EXEC runs it, followed by EXEC. A
 * script may run several times, so its calls are collected and shown once, on the node that ran it.
 * Commands with CMD_ADMIN are not shown, and neither are the passwords of AUTH and HELLO.
 *
 * Each shard with monitors has one inbox, which all shards add to without a lock. So a line that
 * was made after another one is shown after it, whatever their shards. The queues of pubsub.h do
 * not guarantee that, and a script's calls could overtake its EVAL.
 *
 * No command waits for a monitor. One that falls behind is closed, at its output limit or at
 * SHARE_MONITOR_INBOX. Without monitors a command costs one atomic load. */
#pragma once

#include "command/session_state.h"

#define MONITOR_LINE_BYTES   (60u << 10) /* the arguments beyond it are only counted */
#define MONITOR_SCRIPT_BYTES (1u << 20)  /* per script run; further calls are only counted */

struct monitor_inbox *monitor_inboxes_create(void); /* for struct front_group */
void monitor_inboxes_free(struct monitor_inbox *inboxes);

/* Whether the node has a monitor. */
static inline bool monitor_is_on(const struct front *f)
{
    return unlikely(__atomic_load_n(&f->group->monitored, __ATOMIC_RELAXED) != 0);
}

void monitor_leave(struct session *s); /* on RESET or disconnect; safe for any session */

/* Shows an admitted request, only once even if it is executed again. */
void monitor_request(struct session *s, struct request *q, const struct call *c);
/* Shows a command of the session now, if there is a monitor. */
void monitor_command(const struct session *s, const struct command *cmd, const struct slice *argv,
                     int argc);
/* Like monitor_command(), but buffers the line in `n`. */
void monitor_note(struct notices *n, const struct call *c);
/* Sends complete lines to all monitors. Safe on any shard. */
void monitor_send(struct front *f, struct slice lines);

/* --- what one run of a script has called --- */

struct monitor_calls {
    struct buffer lines;
    uint64_t more; /* calls beyond MONITOR_SCRIPT_BYTES */
};

void monitor_calls_add(struct monitor_calls *calls, const struct call *called);
/* Returns the lines, valid until `calls` is next used. `outer` is the script's call. */
struct slice monitor_calls_end(struct monitor_calls *calls, const struct call *outer);
void monitor_calls_clear(struct monitor_calls *calls); /* also frees the memory */
