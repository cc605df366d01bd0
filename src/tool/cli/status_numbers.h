/* One format for the numbers of a status page on a terminal: 8,484 and 23.6 MiB. The server's
 * sentences have 8484, 8 484 and 23.60M, and stay so for scripts. */
#pragma once

#include "base/buffer.h"

/* Rewrites the amounts in the page's sentences. Names, dates and commands stay as they are. */
void status_numbers_unify(struct buffer *page);
