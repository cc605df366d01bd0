/* Records the error replies that report a limit of time or size (node/refused.h).
 *
 * A request may run several times, and be refused on another shard or node. So it is
 * counted where its reply reaches the session, and the limit is recognized by the error's text,
 * which no release changes. test/suites/refusals checks that each refusal counts once. */
#pragma once

#include "base/slice.h"

struct command;
struct session;

/* `error` is any error reply, without its `-`. `cmd` is NULL if the request could not be parsed,
 * and `argc` is 0 if the arguments are not known. */
void limit_errors_note(const struct session *s, struct slice error, const struct command *cmd,
                       const struct slice *argv, int argc);
/* Whether status may show this session the clients, scripts and keys of refused requests. That
 * needs the rights to CLIENT LIST and SLOWLOG GET, which show the same. */
bool limit_errors_shows_clients(const struct session *s);
