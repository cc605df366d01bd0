/* Settings of the library cjson, one set for each table that cjson.new() made. */
#pragma once

#include <stdbool.h>

#define JSON_PRECISION_MAX 14 /* significant digits */

enum json_invalid { /* how NaN and infinities are encoded */
                    JSON_INVALID_REFUSED,
                    JSON_INVALID_WRITTEN,
                    JSON_INVALID_NULL,
};

struct json_config {
    int sparse_convert, sparse_ratio, sparse_safe;
    int encode_depth_max, decode_depth_max;
    int encode_invalid; /* enum json_invalid */
    int decode_invalid; /* 0 or 1 */
    int keep_buffer;    /* accepted, but has no effect */
    int precision;
};
