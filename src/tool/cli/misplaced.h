/* Options of torc that a person has typed behind a command for the server, which would take them
 * for data: `torc del cart -n 3` deletes three keys of database 0.
 *
 * Only commands at a terminal are checked, since a script may pass any word as data. A word in the
 * place of a value is data there too, and so are negative numbers and the rules of ACL. */
#pragma once

#include "cli/docs.h"

/* Returns the index of the first such option, or 0. */
size_t misplaced_find(size_t argc, const struct slice *argv);

/* Prints the command's help if argv[at] asks for it, and else an error. `escape` says how to send
 * the word as data. *docs is fetched if it is NULL and needed. Returns the exit code. */
int misplaced_answer(struct client *client, struct docs **docs, const struct slice *argv, size_t at,
                     const char *escape);
