/* Parses torc's command line. Client options precede the command, and everything after a server
 * command is sent unchanged. import, export, restore and the cluster pages run in the client, and
 * accept their options anywhere. */
#pragma once

#include <stdio.h>

#include "client/args.h"

/* May reorder argv. On failure *ret_args is untouched. */
int args_parse(int argc, char **argv, struct failure *failure, struct args *ret_args);
/* Parses a line typed at torc's prompt. `ret_args->action` is ARGS_COMMAND for a server command.
 * The result inherits and borrows the options of `session`, so don't free it. */
int args_parse_line(const struct args *session, int argc, char **argv, struct failure *failure,
                    struct args *ret_args);
void args_free(struct args *args);

/* Prints the page of the verb that the operands name, or else the page of all verbs. */
void args_print_help(const struct args *args, FILE *to);
