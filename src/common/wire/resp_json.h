/* Converts RESP replies to JSON. Strings that are not UTF-8 become {"base64": "..."}, and errors
 * become {"error": "..."}. Big numbers, infinities and NaN become strings. */
#pragma once

#include "base/buffer.h"
#include "wire/resp_reply.h"

void resp_json_append(struct buffer *out, const struct resp_reply *reply);
