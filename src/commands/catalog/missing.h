/* The Redis commands and subcommands that Torc lacks, and what to use instead. They get Redis'
 * error text for an unknown command, because tools that probe for commands match on it. ACL rules
 * may name them, without effect. */
#pragma once

#include <stdbool.h>

#include "base/slice.h"

struct command;

struct missing {
    const char *name; /* lower case; "container|sub" */
    bool noscript;    /* Redis does not allow it in scripts */
    const char *instead;
};

/* Looks up a name, ignoring case. `container` is the parent command of a subcommand, otherwise
 * NULL. Returns NULL if the name is not listed. */
const struct missing *missing_find(const struct command *container, struct slice name);
