/* Whether a session may be closed without a loss when its client has gone. One that has received
 * writes stays until a reply can't be sent, also if they are behind a long read. */
#pragma once

#include <stdbool.h>

struct session;

/* Whether the session waits for a read, and has received nothing else that is still to be done. */
bool session_only_reads(const struct session *s);
