/* Arguments that several commands share: cursors of scans, and timeouts of blocking commands. */
#pragma once

#include "call/call.h"

/* Returns false after replying with an error. */
bool call_arg_cursor(struct call *c, int i, uint64_t *ret_cursor);
/* Begins the reply of a scan command. The caller appends the array of results. */
void reply_cursor(struct call *c, uint64_t cursor);

/* Parses the timeout, in seconds, of a blocking command other than XREAD and XREADGROUP. 0 means no
 * timeout. Returns NULL, or the error text. */
const char *call_parse_timeout(struct slice text, uint64_t now_ms, uint64_t *ret_ms);
