/* Whether a session may be closed without a loss when its client has gone. A client that sends
 * writes and closes at once gets them carried out, also behind a long read. */
#pragma once

#include <stdbool.h>

struct session;

/* Whether the session waits for a read, and has received nothing else that is still to be done. */
bool session_only_reads(const struct session *s);
