/* Commands that need all shards, or several, while the thread of one waits for the disk. */
#pragma once

#include <stdbool.h>

struct session;

/* Whether the session's command is to be refused now, and its connection closed. A short stall is
 * waited out, except by the status commands, which must report the disk at once. */
bool held_up_is_refused(const struct session *s);
