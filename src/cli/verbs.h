/* What the client does itself, beside sending commands: import, export, restore, and the pages and
 * changes of the cluster. One table (cli/verbs.def) for the command line, for lines at the prompt
 * of torc, for its help and for the shell's completion. */
#pragma once

#include "base/buffer.h"
#include "base/slice.h"
#include "client/args.h"
#include "client/client.h"

/* ARGS_COMMAND when the words are the server's; ARGS_HELP for --help behind the first of two words.
 * argc > 0. */
enum args_action verbs_find(int argc, char *const *argv);

#define VERBS_NAME_BYTES 32

/* The verb's words as the table has them, such as "backup create"; "" if the words are no verb. */
void verbs_name(int argc, char *const *argv, char ret_name[VERBS_NAME_BYTES]);

/* One of the actions above; returns the exit code. */
int verbs_run(const struct args *args, struct client *client);

/* Lines "  <start>import FILE ...   what it does" of all, or of those that start with `topic`.
 * False: there is none. */
bool verbs_append_help(struct slice topic, const char *start, struct buffer *out);

/* The words that can follow `before` ("" or "cluster "), one call for each. */
void verbs_complete(struct slice before, void (*found)(void *ctx, const char *word), void *ctx);
