/* Executing a session's commands; see dispatch.c. */
#pragma once

#include "command/session_state.h"

/* A session with this much queued output pauses until some is sent. The limit is high enough for a
 * client that writes its whole pipeline before it reads any reply. */
#define OUTPUT_PAUSE_BYTES (32u << 20)
/* A session may always queue this much output. For each further step of this size it needs its
 * host's permission (session_has_room()). */
#define OUTPUT_STEP_BYTES (2 * REPLY_CHUNK_BYTES)

enum session_state dispatch_run(struct session *s);
/* Executes the current command, with the shards held. */
void dispatch_held(struct session *s);
/* Runs or forwards an admitted call. Returns false if it was parked, to be executed again. */
bool dispatch_try(struct session *s, struct call *c);
/* Drops the state that the session kept from earlier runs of the current command. */
void dispatch_forget_tries(struct session *s);
/* Sets whether the next reply is muted (CLIENT REPLY). Call once a command is answered or
 * forwarded. */
void dispatch_muted(struct session *s);
/* Runs the handler of a call whose keys and shards are available. */
void dispatch_call(struct call *c);
/* Runs `handler`, which may suspend, instead of the command's own, and finishes the command.
 * Returns false if it suspended and the session is parked. */
bool dispatch_pending(struct session *s, struct call *c, void (*handler)(struct call *c));
/* Runs the preparatory step `first`. Returns true if it suspended: the session is then parked, and
 * executes the current command again afterwards. */
bool dispatch_before(struct session *s, const struct call *c, void (*first)(struct call *c));
/* Finishes a command that was suspended. */
void dispatch_resumed(struct session *s);
/* The command's key length limit. The setting applies only to writes, so keys written before it was
 * lowered can still be read and deleted. */
unsigned dispatch_key_bytes_max(const struct front *f, const struct command *cmd);
/* Appends the command's keys to front->keys. Returns false if a key is too long. */
bool dispatch_keys(struct front *f, const struct command *cmd, const struct slice *argv, int argc,
                   unsigned db, int *ret_first, int *ret_count);
