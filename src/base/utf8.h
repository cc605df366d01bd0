/* UTF-8 as RFC 3629 has it: no overlong forms, no surrogates, nothing above U+10FFFF. */
#pragma once

#include <stdbool.h>

#include "base/slice.h"

/* How many bytes from the start are whole, valid sequences. */
size_t utf8_valid_bytes(struct slice text);

/* Whether `rest`, which follows the valid bytes, is a sequence that more input could complete. */
bool utf8_may_go_on(struct slice rest);
