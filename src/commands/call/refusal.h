/* Refusals: errors that Redis would not give, caused by Torc's own limits and resources.
 *
 * A program that was written for Redis does not expect them in the middle of its work. So a refused
 * command undoes the script and the EXEC around it: rows, events and messages. No pcall catches a
 * refusal, and EXEC answers -EXECABORT with its text. Errors that Redis has too, such as WRONGTYPE,
 * use reply_error() and undo nothing.
 *
 * Undoing needs a write buffer, which keeps the first refusal (overlay_rows.h). Scripts always have
 * one, and an EXEC gets one if refusal_possible() holds for any of its commands. */
#pragma once

#include "call/call.h"

#define REFUSAL_TEXT_BYTES   384
#define REFUSAL_EXEC_TEXT    "EXECABORT Transaction discarded because "
#define REFUSAL_EXEC_BYTES   (REFUSAL_TEXT_BYTES + sizeof(REFUSAL_EXEC_TEXT "of: "))

#define REFUSAL_VALUE_TEXT   "ERR string exceeds maximum allowed size (value-bytes-max)"
#define REFUSAL_CLUSTER_TEXT "ERR string exceeds maximum allowed size (cluster-command-bytes-max)"

enum refusal_kind {
    REFUSAL_NONE,
#define REFUSAL(NAME) REFUSAL_##NAME,
#include "call/refusals.def"
};

struct refusal {
    enum refusal_kind kind;
    char text[REFUSAL_TEXT_BYTES]; /* the error reply */
};

/* Replies with a refusal. The handler must have written nothing, and must return next. */
void call_refuse(struct call *c, enum refusal_kind kind, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* call_refuse() for a string that would be longer than call_value_bytes_max(). */
void call_refuse_string(struct call *c);

/* Formats the error of an EXEC that was aborted by the refusal. */
void refusal_exec_text(const struct refusal *r, char ret_text[REFUSAL_EXEC_BYTES]);

/* Returns false if the command, once admitted, can never be refused, whatever its keys hold. */
bool refusal_possible(const struct command *cmd, const struct slice *argv, int argc,
                      uint64_t value_bytes_max);
/* An upper bound of the length to which the offsets of SETRANGE, SETBIT or BITFIELD extend a
 * string. 0 for other commands. */
uint64_t refusal_extended_bytes(const struct command *cmd, const struct slice *argv, int argc);
