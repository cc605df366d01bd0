/* A double as text, in the two forms that versions of Redis reply with. Both parse back to the same
 * double. */
#pragma once

#include <stdbool.h>

#include "base/slice.h"

#define DOUBLE_TEXT_BYTES 32

/* With `shortest`, as from Redis 7.2 on: 0.1. Otherwise as "%.17g": 0.10000000000000001. The result
 * points into `to`. */
struct slice double_text(char to[DOUBLE_TEXT_BYTES], double value, bool shortest);
