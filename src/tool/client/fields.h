/* The fields of a reply that is a map: as RESP3 has it, or an array of names and values in RESP2.
 * What is missing or of another type reads as nothing; nothing here fails. */
#pragma once

#include "wire/resp_reply.h"

/* NULL: there is no such field, or `map` is NULL. */
const struct resp_reply *fields_get(const struct resp_reply *map, const char *name);
int64_t fields_int(const struct resp_reply *map, const char *name, int64_t missing);
/* The text, up to a NUL; "" when there is none. Lives as long as the reply. */
const char *fields_text(const struct resp_reply *map, const char *name);
/* An item of a list that is a field; NULL behind the last. */
const struct resp_reply *fields_item(const struct resp_reply *map, const char *name, size_t i);
size_t fields_count(const struct resp_reply *map, const char *name);
