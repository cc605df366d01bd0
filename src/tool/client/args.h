/* The options of one run of torc, as values. cli/args_parse.h reads them from the command line. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "client/address.h"
#include "client/bench_options.h"
#include "client/entry.h"
#include "client/failure.h"
#include "client/question.h"
#include "client/secure.h"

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
    ARGS_BACKUP,  /* backup/backup.h */
    ARGS_CLUSTER, /* status, ring, and some of cluster: cli/cluster_run.h */
    ARGS_ETCD,    /* cli/etcd_init.h */
    ARGS_TOP,     /* cli/top.h */
    ARGS_CERTS,   /* cli/certs.h */
    ARGS_HELP,
    ARGS_VERSION,
};

enum args_output { OUTPUT_AUTO, OUTPUT_TTY, OUTPUT_RAW, OUTPUT_JSON };
enum args_file_format {
    FILE_BY_NAME,
    FILE_JSONL,
    FILE_CSV,
    FILE_TSV,
    FILE_JSON,
    FILE_JSON_OBJECT,
    FILE_RDB,
};

/* As --format takes it; NULL for FILE_BY_NAME. */
static inline const char *args_format_name(enum args_file_format format)
{
    static const char *const names[] = {NULL, "jsonl", "csv", "tsv", "json", "json-object", "rdb"};
    return names[format];
}

static inline bool args_format_is_table(enum args_file_format format)
{
    return format == FILE_CSV || format == FILE_TSV;
}

/* Texts point into argv or the environment, except `password`, which is owned. */
struct args {
    enum args_action action;
    unsigned __int128 given, given_twice; /* each an option_set (client/options.h): on this line */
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
    bool is_literal; /* the command follows `--` */
    bool stdin_last; /* the last argument comes from the standard input */

    enum args_file_format format;
    const char *key_field, *value_field, *key_prefix, *match;
    const char *encoding; /* of a file or of piped commands; NULL: as it looks */
    char separator;       /* 0: as it looks */
    enum entry_unit ttl_unit;
    bool no_header, resume, dry_run, utc, keys_as_written, no_quotes, guard_formulas;
    bool all; /* keyspaces */
    bool follow, verify, release_ttls;
    const char *source_password_file;
    char source_password[ADDRESS_PASSWORD_BYTES_MAX + 1]; /* for an address without one */
    const char *target;                                   /* of an export as RDB; NULL: not said */
    bool watch, wait;
    bool initial;                   /* of the verb watch, as are: */
    const char *from, *cursor_file; /* NULL: not said */
    struct bench_options bench;
    bool merge, missing, restore, skip_damaged, with_users, new_cluster, partial; /* of backup */
    bool replace, without_users;
    const char *key_file, *endpoint_url;
    const char *into;  /* of backup restore: a keyspace; NULL: not said */
    const char *at;    /* a point in time; NULL: not said */
    uint64_t every_ms; /* 0: not said */
    unsigned keep;     /* backups; 0: not said, or as a time */
    uint64_t keep_ms;
    const char *revision;      /* of etcd init; NULL: not said */
    const char *dir;           /* of certs create; NULL: not said */
    int days;                  /* 0: not said */
    bool in_session;           /* typed at the prompt: the connection is there */
    const struct asker *asker; /* of the prompt; NULL: questions go to the terminal itself */

    int operand_count; /* the command and its arguments; of import and the like, what follows it */
    char **operands;
};

/* Whether an option is given that says how to read JSON or CSV. */
static inline bool args_describe_text(const struct args *args)
{
    return args->key_field || args->value_field || args->no_header || args->encoding ||
           args->separator || args->ttl_unit || args->utc || args->keys_as_written ||
           args->no_quotes || args->format != FILE_BY_NAME;
}
