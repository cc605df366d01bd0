/* RANGE, PREFIX and LIST whose reply the server refuses as too large: asked for page by page, and
 * printed raw as one reply would be. Keys written meanwhile may be seen or not. */
#pragma once

#include "client/client.h"

/* Whether `reply` is such a refusal of a command that can be paged: forwards, and LIST without a
 * pattern. */
bool paging_helps(size_t argc, const struct slice *argv, const struct resp_reply *reply);

/* Returns the exit code. newline: behind the last line too. */
int paging_run(struct client *client, size_t argc, const struct slice *argv, bool newline);
