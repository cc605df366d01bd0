/* Hashes: fields with values. See collection.h for the usage rules and common operations. */
#pragma once

#include "types/collection.h"

bool type_hash_get(struct collection *c, struct slice field, struct slice *ret_value);
/* Returns true if the field is new. */
bool type_hash_set(struct collection *c, struct slice field, struct slice value);
bool type_hash_remove(struct collection *c, struct slice field); /* true: the field existed */
