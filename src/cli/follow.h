/* What the server tells as it comes, a line each, until Ctrl-C or the connection ends.
 *
 *          torc subscribe CHANNEL ...                  torc watch PREFIX
 *   tty    news "hello"                                set          "user:1"
 *   raw    news<TAB>hello                               set<TAB>user:1
 *   json   {"channel": "news", "message": "hello"}      {"event": "set", "key": "user:1"}
 *
 * JSON of psubscribe has its "pattern", too. torc watch writes JSON also where it is not asked to,
 * but not to a terminal. torc monitor prints the server's lines as they are, or as {"line": ...}.
 */
#pragma once

#include "client/args.h"
#include "client/client.h"

#define FOLLOW_EVENT_COLUMNS 12 /* on a terminal; no event that Torc has is longer */

/* subscribe, psubscribe, ssubscribe, monitor. */
bool follow_knows(struct slice command);
/* Returns the exit code. */
int follow_run(const struct args *args, struct client *client, size_t argc,
               const struct slice *argv);
/* Appends a pattern that matches only the text. */
void follow_append_literally(struct buffer *out, const char *text);
/* Notifications of the keys that begin with the operand; without one, of all. See watch.h. */
int follow_watch(const struct args *args, struct client *client);
