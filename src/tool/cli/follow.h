/* Prints the messages that the server pushes, one per line, until Ctrl-C or the connection ends.
 *
 *          torc subscribe CHANNEL ...                  torc watch PREFIX
 *   tty    news "hello"                                set          "user:1"
 *   raw    news<TAB>hello                               set<TAB>user:1
 *   json   {"channel": "news", "message": "hello"}      {"event": "set", "key": "user:1"}
 *
 * For psubscribe the JSON also has "pattern". torc watch defaults to JSON unless it writes to a
 * terminal. torc monitor prints the server's lines unchanged, or as {"line": ...}. */
#pragma once

#include "client/args.h"
#include "client/client.h"

#define FOLLOW_EVENT_COLUMNS 12 /* column width on a terminal; fits all of Torc's event names */

/* Whether the command is subscribe, psubscribe, ssubscribe or monitor. */
bool follow_knows(struct slice command);
/* Returns the exit code. */
int follow_run(const struct args *args, struct client *client, size_t argc,
               const struct slice *argv);
/* Appends a pattern that matches only the text. */
void follow_append_literally(struct buffer *out, const char *text);
/* Prints notifications for keys that start with the operand, or else for all keys. See watch.h. */
int follow_watch(const struct args *args, struct client *client);
