/* The command line. Options of the client itself stand before the command; what follows a command
 * of the server is sent as it is. import, export, restore and the pages about the cluster are the
 * client's own, and take their options anywhere. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "cli/address.h"
#include "cli/bench_options.h"
#include "cli/entry.h"
#include "cli/failure.h"
#include "cli/question.h"
#include "cli/secure.h"

#define ARGS_TIMEOUT_MS         10000
#define ARGS_KEYSPACE_MAX       1023
#define ARGS_KEYSPACE_BYTES_MAX 64
#define ARGS_PASSWORD_BYTES_MAX 4096

enum args_action {
    ARGS_INTERACTIVE,
    ARGS_COMMAND,
    ARGS_IMPORT,
    ARGS_EXPORT,
    ARGS_RESTORE,
    ARGS_BENCH,
    ARGS_WATCH,   /* not at the prompt: there it is the server's WATCH */
    ARGS_BACKUP,  /* cli/backup.h */
    ARGS_CLUSTER, /* status, ring, and some of cluster: cli/cluster_run.h */
    ARGS_HELP,
    ARGS_VERSION,
};

enum args_output { OUTPUT_AUTO, OUTPUT_TTY, OUTPUT_RAW, OUTPUT_JSON };
enum args_file_format { FILE_BY_NAME, FILE_JSONL, FILE_CSV };

/* Texts point into argv or the environment, except `password`, which is owned. */
struct args {
    enum args_action action;
    uint64_t given, given_twice; /* sets of OPTION_BIT() (cli/options.h): on this line */
    struct address_list servers;
    struct secure secure;
    const char *user;
    const char *consistency; /* a level; NULL: not said */
    char *password;          /* NULL: none */
    int keyspace;
    bool keyspace_given;
    char keyspace_name[ARGS_KEYSPACE_BYTES_MAX + 1]; /* "": the number above */
    int protocol;                                    /* 2 or 3 */
    uint64_t timeout_ms;
    enum args_output output;
    bool no_newline;
    bool stdin_last; /* the last argument comes from the standard input */

    enum args_file_format format;
    const char *key_field, *value_field, *key_prefix, *match;
    const char *encoding; /* of a file or of piped commands; NULL: as it looks */
    char separator;       /* 0: as it looks */
    enum entry_unit ttl_unit;
    bool no_header, resume, dry_run, utc, keys_as_written;
    bool all; /* keyspaces */
    bool watch;
    struct bench_options bench;
    bool merge, restore, skip_damaged, with_users, new_cluster, partial; /* of backup */
    const char *key_file, *endpoint_url;
    const char *into;  /* of backup restore: a keyspace; NULL: not said */
    const char *at;    /* a point in time; NULL: not said */
    uint64_t every_ms; /* 0: not said */
    unsigned keep;     /* backups; 0: not said, or as a time */
    uint64_t keep_ms;
    bool in_session;           /* typed at the prompt: the connection is there */
    const struct asker *asker; /* of the prompt; NULL: questions go to the terminal itself */

    int operand_count; /* the command and its arguments; of import and the like, what follows it */
    char **operands;
};

/* May reorder argv. On failure *ret_args is untouched. */
int args_parse(int argc, char **argv, struct failure *failure, struct args *ret_args);
/* Words at the prompt of torc: `ret_args->action` is ARGS_COMMAND when they are the server's. What
 * the session was started with goes for them, too, and stays the session's: ret_args is not freed.
 */
int args_parse_line(const struct args *session, int argc, char **argv, struct failure *failure,
                    struct args *ret_args);
void args_free(struct args *args);

void args_print_help(FILE *to);
