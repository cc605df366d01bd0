/* One format for the numbers of a status page on a terminal: 8,484 and 23.6 MiB. The server's
 * sentences have 8484, 8 484 and 23.60M, and stay so for scripts. Only a server's text is read
 * here: torc formats its own numbers where it prints them. */
#pragma once

#include "base/buffer.h"

/* Appends a sentence with its amounts rewritten. Names and dates stay as they are. */
void status_numbers_append(const char *sentence, struct buffer *out);
/* The same for a single node's reply to STATUS, which is a whole page. Only its lines about
 * amounts change, so commands stay as they are. */
void status_numbers_append_page(struct slice page, struct buffer *out);
