/* Which commands wait during CLIENT PAUSE. A pause of writes lets a script through if it is
 * declared no-writes, also inside a transaction. */
#pragma once

#include "command/session_state.h"

/* Call during a pause. Returns true if the command must not run now, and is executed again. */
bool pause_parks(struct session *s, struct call *c);
