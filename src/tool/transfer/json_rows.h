/* The rows of a collection (transfer/part.h) from JSON that has passed json_scan().
 *
 *   Torc's export    ["member", ...]    [["field","value"], ...]    [["member",score], ...]
 *   other tools      {"field":"value"}  [{"field":"f","value":"v"}, ...]
 *                    {"member":score}   [{"member" or "value":"m","score":1}, ...]
 *                    [[score,"member"], ...]
 *
 * A word is a string, a number or {"base64":"..."}. Both functions append to *out, and return false
 * if a row is malformed or there is none. */
#pragma once

#include "client/entry.h"

bool json_rows_take(struct slice json, enum part_kind kind, struct buffer *out);
/* Also takes the forms of other tools. */
bool json_rows_take_foreign(struct slice json, enum part_kind kind, struct buffer *out);
