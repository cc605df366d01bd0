/* Keeps passwords out of the prompt's history and out of the process list.
 *
 * A line may be mistyped, or one that torc refuses, so nothing is parsed. A secret is what follows
 * -a, ACL, AUTH2, or any word that ends in "auth", "pass", "password" or "secret". So is the
 * password of a URL. That also catches some harmless words. */
#pragma once

#include <stdbool.h>

#include "base/slice.h"

bool secrets_in_line(struct slice line);

/* Returns a copy of argv for the caller to free(), and overwrites the secrets in the original. */
char **secrets_hide(int argc, char **argv);
