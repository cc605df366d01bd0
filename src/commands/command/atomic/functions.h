/* The function libraries that a shard sees, and the changes that FUNCTION asks for.
 *
 * FCALL is a script (eval.h) whose text is found by a function's name. Each shard builds an index
 * of the names, and compiles a library when it first calls one of its functions. It keeps both
 * until the libraries change, so the cost of a call does not depend on their size. */
#pragma once

#include "call/call.h"
#include "node/libraries.h"

#define FUNCTIONS_NOT_FOUND_TEXT "ERR Function not found"

static inline bool functions_calls(const struct command *cmd)
{
    return cmd->does == DO_fcall || cmd->does == DO_fcall_ro;
}

static inline bool functions_changes(const struct command *cmd)
{
    return cmd->group == GROUP_SCRIPTING && (cmd->flags & CMD_WRITE);
}

/* The set of libraries. It is valid until the command ends, waits, or changes it. */
struct slice functions_libraries(const struct front *f);
uint64_t functions_epoch(const struct front *f); /* of that set in the cluster log, or 0 */
/* For how long this shard has had that epoch; UINT64_MAX for 0. */
uint64_t functions_age_us(struct front *f);
/* A function's flags (enum script_flag); 0 if there is no such function. */
unsigned functions_flags(struct front *f, struct slice name);
/* Appends the payload of FUNCTION DUMP. */
void functions_dump(struct slice set, struct buffer *out);

/* Frees the shard's index and compiled code. Call after a standalone node's libraries change. */
void functions_forget(struct front *f);
/* Calls functions_forget() if the view has other libraries than at the last call. */
void functions_follow(struct front *f);

/* --- functions_load.c --- */

/* Encodes the change that FUNCTION LOAD, RESTORE, DELETE or FLUSH asks for. It runs the top level
 * of each new library. Returns false after replying with an error. */
bool functions_read_change(struct call *c, struct buffer *change);
/* The name of the library in a FUNCTION LOAD that functions_read_change() has accepted. */
struct slice functions_loaded_name(const struct call *c);
