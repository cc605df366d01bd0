/* torc top: sends TOP each second, which keeps the nodes sampling, and prints its reply as tables
 * or JSON. On a terminal or with --watch it prints each reply, and outlasts the loss of its server.
 * Otherwise it prints one, after three seconds.
 *
 * A page for a terminal is ASCII, so a byte is a column. Text that is cut ends in "...". */
#pragma once

#include "client/args.h"
#include "client/client.h"

int top_run(const struct args *args, struct client *client); /* returns the exit code */
