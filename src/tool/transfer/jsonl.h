/* JSON Lines: one JSON object a line.
 *
 *   {"key":"a","value":"text","ttl_ms":1500,"expires_at_ms":1797772978507}     when it expires
 *   {"key_b64":"/w==","value_b64":"AAE="}                                      what is no UTF-8
 *   {"key":"h","type":"hash","elements":[["f","v"],["g",{"base64":"/w=="}]],"more":true}
 *   {"key":"h","type":"hash","elements":[["h","w"]],"part":2}                  transfer/part.h
 *
 * A line with a value is a string, unless "type" names a collection and the value is an array or an
 * object (transfer/json_rows.h).
 * Reading, fields are known by their names (transfer/role.h); a value may also be a number or a
 * boolean (stored as its text), an object or an array (stored as compact JSON); a key may be a
 * number. With fields->key alone, the whole line is the value, exactly as it stands. */
#pragma once

#include "base/slice.h"
#include "client/entry.h"
#include "client/failure.h"

void jsonl_append(struct buffer *out, const struct entry_view *entry);

/* One line, without its end, into *entry (cleared first). ST_INVALID with the reason,
 * ENTRY_UNCLEAR. */
int jsonl_parse(struct slice line, const struct entry_fields *fields, struct entry *entry,
                struct failure *failure);

/* The same for a member of one object of keys and values: "a":"text". */
int jsonl_parse_member(struct slice text, struct entry *entry, struct failure *failure);

/* Whether a file that begins so is one object of keys and values, and neither a record nor a
 * wrapper around records. `whole`: this is all of the file. */
bool jsonl_is_one_object(struct slice beginning, bool whole);
