/* Validates a JSON text (RFC 8259), and visits the raw fields of its outermost object.
 *
 * No tree is built, so a record needs no memory beyond its own bytes. */
#pragma once

#include <stdbool.h>

#include "base/buffer.h"
#include "client/failure.h"

#define JSON_DEPTH_MAX 2048

/* `name` includes its quotes. `value` is raw JSON, without surrounding white space. */
typedef int (*json_visit)(void *ctx, struct slice name, struct slice value,
                          struct failure *failure);

/* Returns ST_INVALID if the text is not a valid JSON object. A negative result of visit() stops the
 * scan, and is returned. */
int json_scan(struct slice text, json_visit visit, void *ctx, struct failure *failure);

int json_check(struct slice text, struct failure *failure); /* json_scan() without a visitor */

/* Parses exactly one "name": value pair. Returns ST_INVALID for anything else. */
int json_scan_member(struct slice text, struct failure *failure, struct slice *ret_name,
                     struct slice *ret_value);

/* The next item of an array that has passed json_scan(). *rest begins as the whole array. */
bool json_take_item(struct slice *rest, struct slice *ret_item);

/* Appends a JSON string, unescaped. `string` includes its quotes, and has passed json_scan(). */
void json_append_string(struct buffer *out, struct slice string);

/* Appends a JSON value without white space between tokens. Numbers and strings are unchanged. */
void json_append_compact(struct buffer *out, struct slice value);
