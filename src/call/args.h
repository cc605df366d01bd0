/* Arguments that several commands share: cursors of scans, and timeouts of blocking commands. */
#pragma once

#include "call/call.h"

/* false: the error is replied. */
bool call_arg_cursor(struct call *c, int i, uint64_t *ret_cursor);
/* Begins the reply of a step. The array of what it found follows. */
void reply_cursor(struct call *c, uint64_t cursor);

/* The timeout in seconds of all but XREAD and XREADGROUP; 0: none. NULL, or an error's text. */
const char *call_parse_timeout(struct slice text, uint64_t now_ms, uint64_t *ret_ms);
