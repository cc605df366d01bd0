/* Executing a session's commands; see dispatch.c. */
#pragma once

#include "command/session_state.h"

/* With so much output queued a session executes nothing more until some is sent. Above what a
 * client that writes its whole pipeline before it reads anything can be expected to let pile up. */
#define OUTPUT_PAUSE_BYTES (32u << 20)
/* So much output a session may always queue. With more it asks its host for room, and again each
 * time that it has queued so much more. */
#define OUTPUT_STEP_BYTES (2 * REPLY_CHUNK_BYTES)

enum session_state dispatch_run(struct session *s);
/* Executes the command at hand, with the shards held. */
void dispatch_held(struct session *s);
/* Runs an admitted call, here or elsewhere. false: parked, to be executed again. */
bool dispatch_try(struct session *s, struct call *c);
/* Drops what the session has kept of earlier runs of the command at hand. */
void dispatch_forget_tries(struct session *s);
/* What follows is muted or not, once a command is answered or on its way. */
void dispatch_muted(struct session *s);
/* Runs the handler of a call whose keys and shards are at hand. */
void dispatch_call(struct call *c);
/* Runs what may end later in place of the command's handler, and finishes it. false: parked, it
 * does end later. */
bool dispatch_pending(struct session *s, struct call *c, void (*handler)(struct call *c));
/* Has something done that may end later, before the command at hand is executed again. true: it
 * does, and the session is parked. */
bool dispatch_before(struct session *s, const struct call *c, void (*first)(struct call *c));
/* Finishes a command that had ended later. */
void dispatch_resumed(struct session *s);
/* The setting limits what is written. Keys from before it was lowered can be read and deleted. */
unsigned dispatch_key_bytes_max(const struct front *f, const struct command *cmd);
/* Appends the command's keys to front->keys; false: one is too long. */
bool dispatch_keys(struct front *f, const struct command *cmd, const struct slice *argv, int argc,
                   unsigned db, int *ret_first, int *ret_count);
