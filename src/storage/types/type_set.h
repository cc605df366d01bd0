/* Sets. See collection.h for the usage rules and common operations. An intersection walks the
 * smallest set, and looks up each member in the others. */
#pragma once

#include "types/collection.h"

bool type_set_has(struct collection *c, struct slice member);
bool type_set_add(struct collection *c, struct slice member);    /* true: the member is new */
bool type_set_remove(struct collection *c, struct slice member); /* true: the member existed */
