/* The command line. Options of the client itself stand before the command; what follows a command
 * of the server is sent as it is. import, export, restore and the pages about the cluster are the
 * client's own, and take their options anywhere. */
#pragma once

#include <stdio.h>

#include "client/args.h"

/* May reorder argv. On failure *ret_args is untouched. */
int args_parse(int argc, char **argv, struct failure *failure, struct args *ret_args);
/* Words at the prompt of torc: `ret_args->action` is ARGS_COMMAND when they are the server's. What
 * the session was started with goes for them, too, and stays the session's: ret_args is not freed.
 */
int args_parse_line(const struct args *session, int argc, char **argv, struct failure *failure,
                    struct args *ret_args);
void args_free(struct args *args);

void args_print_help(FILE *to);
