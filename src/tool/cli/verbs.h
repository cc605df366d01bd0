/* Verbs are the commands that the client implements itself: import, export, restore, and showing or
 * changing the cluster. One table (cli/verbs.def) drives the command line, torc's prompt, the help
 * and shell completion. */
#pragma once

#include "base/buffer.h"
#include "base/slice.h"
#include "client/args.h"
#include "client/client.h"
#include "client/options.h"

/* Returns ARGS_COMMAND for a server command, and ARGS_HELP if --help follows the first word of a
 * two-word verb. Requires argc > 0. */
enum args_action verbs_find(int argc, char *const *argv);

/* Whether `word`, an argument of the server command `first second`, asks for its help. That holds
 * for --help in CLUSTER's subcommands, except KEYSLOT, whose argument is a key. */
bool verbs_is_server_help(struct slice first, struct slice second, struct slice word);

#define VERBS_NAME_BYTES 32

/* The verb's words as the table has them, such as "backup create"; "" if the words are no verb. */
void verbs_name(int argc, char *const *argv, char ret_name[VERBS_NAME_BYTES]);

/* Runs the verb in args->action, and returns the exit code. */
int verbs_run(const struct args *args, struct client *client);

/* Appends a line like "  <start>import FILE ...   what it does" for each verb that starts with
 * `topic`, which may be empty. Returns false if none does. */
bool verbs_append_help(struct slice topic, const char *start, struct buffer *out);

/* Appends the help page of the verb `topic`. For a first word such as "backup", the page lists its
 * verbs. Returns false for any other topic. */
bool verbs_append_page(struct slice topic, struct buffer *out);

/* The options that the action accepts only with a warning, as they have no effect on it. */
option_set verbs_unused_options(enum args_action action);

/* The words that can follow `before` ("" or "cluster "), one call for each. */
void verbs_complete(struct slice before, void (*found)(void *ctx, const char *word), void *ctx);
