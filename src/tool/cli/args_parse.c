#include "cli/args_parse.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/number.h"
#include "cli/certs.h"
#include "cli/verbs.h"
#include "client/client.h"
#include "client/options.h"
#include "client/print.h"
#include "file/text_file.h"
#include "transfer/dialect.h"

#define KEEP_MAX     1000000
#define EVERY_MS_MIN 1000
#define EVERY_MS_MAX 600000

static int read_password_file(const char *path, struct failure *failure, char **ret_password)
{
    BUFFER_AUTO struct buffer password = {0};
    char why[TEXT_WHY_BYTES];
    int st = text_file_first_line(path, ARGS_PASSWORD_BYTES_MAX, &password, why);
    if (st < 0)
        return failure_set(failure, st, "can't read the password file %s: %s.", path, why);
    if (password.len == 0)
        return failure_set(failure, ST_INVALID, "the password file %s has an empty first line.",
                           path);
    *ret_password = mem_zalloc(password.len + 1);
    memcpy(*ret_password, password.data, password.len);
    return 0;
}

static void set_password(struct args *args, char *password)
{
    free(args->password);
    args->password = password;
}

static int set_number(const char *name, const char *text, int64_t min, int64_t max,
                      struct failure *failure, int64_t *ret_value)
{
    int64_t value;
    if (number_parse_i64(slice_str(text), &value) < 0 || value < min || value > max)
        return failure_set(failure, ST_INVALID, "--%s must be %lld to %lld, not \"%s\".", name,
                           (long long)min, (long long)max, text);
    *ret_value = value;
    return 0;
}

/* A number is for SELECT, all else a name for KEYSPACE USE. */
static int set_keyspace(struct args *args, const char *value, struct failure *failure)
{
    int64_t number;
    if (number_parse_i64(slice_str(value), &number) == 0) {
        int st = set_number("keyspace", value, 0, ARGS_KEYSPACE_MAX, failure, &number);
        args->keyspace = st < 0 ? args->keyspace : (int)number;
        args->keyspace_name[0] = '\0';
        return st;
    }
    size_t len = strlen(value);
    if (len == 0 || len > ARGS_KEYSPACE_BYTES_MAX)
        return failure_set(failure, ST_INVALID,
                           "--keyspace must be 0 to %d, or a name of 1 to %d bytes, not \"%s\".",
                           ARGS_KEYSPACE_MAX, ARGS_KEYSPACE_BYTES_MAX, value);
    memcpy(args->keyspace_name, value, len + 1);
    return 0;
}

/* Other programs read 6M as months, and a duration reads it as minutes. */
static int refuse_months(uint64_t keep_ms, struct failure *failure)
{
    double n = (double)keep_ms / 60000;
    return failure_set(failure, ST_INVALID,
                       "--keep %gM is ambiguous. Write %gd for months, or %gm for minutes.", n,
                       n * 31, n);
}

/* Options that need their argument understood. */
static int apply_parsed(struct args *args, enum option_id id, const char *value,
                        struct failure *failure)
{
    int64_t number = 0;
    char *password = NULL;
    int st = 0;
    if (options[id].section == OPTIONS_BENCH)
        return bench_option(&args->bench, options[id].name, value, failure);
    switch (id) {
    case OPTION_SERVER:
        return address_parse_list(value, failure, &args->servers);
    case OPTION_PORT:
        st = set_number("port", value, 1, 65535, failure, &number);
        for (unsigned i = 0; st == 0 && i < args->servers.count; i++)
            args->servers.items[i].port = (uint16_t)number;
        return st;
    case OPTION_SOCKET:
        args->servers.count = 1;
        return address_of_socket(value, failure, &args->servers.items[0]);
    case OPTION_KEYSPACE:
        args->keyspace_given = true;
        return set_keyspace(args, value, failure);
    case OPTION_CONSISTENCY:
        if (client_is_level(value))
            args->consistency = value;
        else
            return failure_set(failure, ST_INVALID,
                               "--consistency must be one, two, quorum, all or default, not "
                               "\"%s\".",
                               value);
        return 0;
    case OPTION_PASSWORD_FILE:
        st = read_password_file(value, failure, &password);
        if (st == 0)
            set_password(args, password);
        return st;
    case OPTION_KEEP:
        args->keep = 0;
        if (number_parse_duration(slice_str(value), 0, &args->keep_ms) == 0 && args->keep_ms > 0)
            return value[strlen(value) - 1] == 'M' ? refuse_months(args->keep_ms, failure) : 0;
        args->keep_ms = 0;
        if (set_number("keep", value, 1, KEEP_MAX, failure, &number) < 0)
            return failure_set(failure, ST_INVALID,
                               "--keep must be how many backups stay (1 to %d), or for how long, "
                               "like 14d, not \"%s\".",
                               KEEP_MAX, value);
        args->keep = (unsigned)number;
        return 0;
    case OPTION_DAYS:
        st = set_number("days", value, 1, CERTS_DAYS_MAX, failure, &number);
        args->days = (int)number;
        return st;
    case OPTION_TIMEOUT:
        if (number_parse_duration(slice_str(value), 1000, &args->timeout_ms) < 0)
            return failure_set(failure, ST_INVALID,
                               "--timeout must be like 500ms, 10s or 5m, not \"%s\".", value);
        return 0;
    case OPTION_EVERY:
        if (number_parse_duration(slice_str(value), 1000, &args->every_ms) < 0 ||
            args->every_ms < EVERY_MS_MIN || args->every_ms > EVERY_MS_MAX)
            return failure_set(failure, ST_INVALID,
                               "--every must be 1s to 10m, like 60s, not \"%s\".", value);
        return 0;
    case OPTION_FORMAT:
        args->format = args->action == ARGS_EXPORT ? FILE_RDB : FILE_JSON_OBJECT;
        for (; args->format != FILE_BY_NAME; args->format--)
            if (strcmp(value, args_format_name(args->format)) == 0)
                return 0;
        return failure_set(failure, ST_INVALID,
                           "--format must be jsonl, json, json-object, csv or tsv, not \"%s\".",
                           value);
    case OPTION_SEPARATOR:
        if (!dialect_parse_separator(value, &args->separator))
            return failure_set(failure, ST_INVALID,
                               "--separator must be one character, or tab, not \"%s\".", value);
        return 0;
    case OPTION_TTL_UNIT:
        args->ttl_unit = strcmp(value, "ms") == 0     ? ENTRY_UNIT_MS
                         : strcmp(value, "s") == 0    ? ENTRY_UNIT_S
                         : strcmp(value, "none") == 0 ? ENTRY_UNIT_IGNORED
                                                      : ENTRY_UNIT_UNSAID;
        if (args->ttl_unit == ENTRY_UNIT_UNSAID)
            return failure_set(failure, ST_INVALID, "--ttl-unit must be s, ms or none, not \"%s\".",
                               value);
        return 0;
    default:
        CHECK(false);
        return ST_INVALID;
    }
}

static int apply(struct args *args, enum option_id id, const char *value, struct failure *failure)
{
    switch (id) {
    case OPTION_USER:
        args->user = value;
        return 0;
    case OPTION_PASSWORD:
        set_password(args, mem_strdup(value));
        return 0;
    case OPTION_TLS:
        args->secure.on = true;
        return 0;
    case OPTION_INSECURE:
        args->secure.insecure = true;
        return 0;
    case OPTION_CACERT:
        args->secure.ca_file = value;
        return 0;
    case OPTION_CERT:
        args->secure.cert_file = value;
        return 0;
    case OPTION_KEY:
        args->secure.key_file = value;
        return 0;
    case OPTION_JSON:
        args->output = OUTPUT_JSON;
        args->protocol = args->protocol ? args->protocol : 3;
        return 0;
    case OPTION_RAW:
    case OPTION_NO_RAW:
        args->output = id == OPTION_RAW ? OUTPUT_RAW : OUTPUT_TTY;
        return 0;
    case OPTION_NO_NEWLINE:
        args->no_newline = true;
        return 0;
    case OPTION_STDIN:
        args->stdin_last = true;
        return 0;
    case OPTION_RESP2:
    case OPTION_RESP3:
        args->protocol = id == OPTION_RESP2 ? 2 : 3;
        return 0;
    case OPTION_HELP:
    case OPTION_VERSION:
        args->action = id == OPTION_HELP ? ARGS_HELP : ARGS_VERSION;
        return 0;
    case OPTION_KEY_FIELD:
        args->key_field = value;
        return 0;
    case OPTION_VALUE_FIELD:
        args->value_field = value;
        return 0;
    case OPTION_KEY_PREFIX:
        args->key_prefix = value;
        return 0;
    case OPTION_MATCH:
        args->match = value;
        return 0;
    case OPTION_ENCODING:
        args->encoding = value;
        return 0;
    case OPTION_ALL:
        args->all = true;
        return 0;
    case OPTION_UTC:
        args->utc = true;
        return 0;
    case OPTION_NO_HEADER:
        args->no_header = true;
        return 0;
    case OPTION_KEYS_AS_WRITTEN:
        args->keys_as_written = true;
        return 0;
    case OPTION_NO_QUOTES:
        args->no_quotes = true;
        return 0;
    case OPTION_GUARD_FORMULAS:
        args->guard_formulas = true;
        return 0;
    case OPTION_RESUME:
        args->resume = true;
        return 0;
    case OPTION_DRY_RUN:
        args->dry_run = true;
        return 0;
    case OPTION_FOLLOW:
        args->follow = true;
        return 0;
    case OPTION_SOURCE_PASSWORD_FILE:
        args->source_password_file = value;
        return 0;
    case OPTION_VERIFY:
        args->verify = true;
        return 0;
    case OPTION_RELEASE_TTLS:
        args->release_ttls = true;
        return 0;
    case OPTION_TARGET:
        args->target = value;
        return 0;
    case OPTION_WATCH:
        args->watch = true;
        return 0;
    case OPTION_WAIT:
        args->wait = true;
        return 0;
    case OPTION_DIR:
        args->dir = value;
        return 0;
    case OPTION_INITIAL:
        args->initial = true;
        return 0;
    case OPTION_FROM:
        args->from = value;
        return 0;
    case OPTION_CURSOR:
        args->cursor_file = value;
        return 0;
    case OPTION_INTO:
        args->into = value;
        return 0;
    case OPTION_REVISION:
        args->revision = value;
        return 0;
    case OPTION_AT:
        args->at = value;
        return 0;
    case OPTION_KEY_FILE:
        args->key_file = value;
        return 0;
    case OPTION_ENDPOINT_URL:
        args->endpoint_url = value;
        return 0;
    case OPTION_MERGE:
        args->merge = true;
        return 0;
    case OPTION_MISSING:
        args->missing = true;
        return 0;
    case OPTION_REPLACE:
        args->replace = true;
        return 0;
    case OPTION_RESTORE:
        args->restore = true;
        return 0;
    case OPTION_SKIP_DAMAGED:
        args->skip_damaged = true;
        return 0;
    case OPTION_NEW_CLUSTER:
        args->new_cluster = true;
        return 0;
    case OPTION_PARTIAL:
        args->partial = true;
        return 0;
    case OPTION_WITH_USERS:
        args->with_users = true;
        return 0;
    case OPTION_WITHOUT_USERS:
        args->without_users = true;
        return 0;
    default:
        return apply_parsed(args, id, value, failure);
    }
}

/* Takes the option at argv[*at] and moves *at behind it. */
static int take_option(struct args *args, int argc, char **argv, int *at, struct failure *failure)
{
    enum option_id id = 0;
    const char *value = NULL;
    int st = options_find(argv[*at], failure, &id, &value);
    if (st < 0)
        return st;
    const struct option_row *row = &options[id];
    if (row->section != OPTIONS_GENERAL && args->action == ARGS_INTERACTIVE)
        return options_refuse_early(id, failure);
    if (args->in_session && id < OPTION_JSON)
        return failure_set(failure, ST_INVALID,
                           "option --%s is for the start of torc; `connect HOST:PORT` talks to "
                           "another server.",
                           row->name);
    if (row->argument != NULL && value == NULL) {
        if (*at + 1 == argc)
            return failure_set(failure, ST_INVALID, "option --%s needs a value: %s.", row->name,
                               row->argument);
        value = argv[++*at];
    }
    ++*at;
    args->given_twice |= args->given & OPTION_BIT(id);
    args->given |= OPTION_BIT(id);
    return apply(args, id, value, failure);
}

static int apply_environment(struct args *args, struct failure *failure)
{
    const char *server = getenv("TORC_SERVER"), *password = getenv("TORC_PASSWORD");
    const char *ca_file = getenv("TORC_CACERT");
    if (ca_file != NULL && ca_file[0] != '\0')
        args->secure = (struct secure){.on = true,
                                       .ca_file = ca_file,
                                       .cert_file = getenv("TORC_CERT"),
                                       .key_file = getenv("TORC_KEY")};
    args->user = getenv("TORC_USER");
    if (password != NULL && password[0] != '\0')
        set_password(args, mem_strdup(password));
    if (server == NULL || server[0] == '\0')
        return 0;
    int st = address_parse_list(server, failure, &args->servers);
    return st < 0 ? failure_set(failure, st, "TORC_SERVER: %s", failure->text) : 0;
}

/* Refuses what `verb` would ignore. The last value of a repeated option counts, which lets a line
 * override an alias; but two selections of keys would be read as their union. */
static int check_given(const struct args *args, const char *verb, struct failure *failure)
{
    if (args->action == ARGS_HELP || args->action == ARGS_VERSION)
        return 0;
    int st = options_check(args->given, verb, failure);
    if (st < 0)
        return st;
    if (args->wait && args->watch)
        return failure_set(failure, ST_INVALID,
                           "--wait ends, and --watch does not: give one of them.");
    if (args->given_twice & OPTION_BIT(OPTION_MATCH))
        return failure_set(failure, ST_INVALID, "--match takes one pattern: run torc for each.");
    if ((args->given_twice & OPTION_BIT(OPTION_KEYSPACE)) && args->action == ARGS_BACKUP)
        return failure_set(failure, ST_INVALID, "--keyspace takes one name: run torc for each.");
    if ((args->given & OPTION_BIT(OPTION_RESP3)) && args->action == ARGS_BENCH)
        return failure_set(failure, ST_INVALID, "bench speaks RESP2 only: leave out --resp3.");
    return 0;
}

static int take_source_password(struct args *args, struct failure *failure)
{
    MEM_AUTO char *filed = NULL;
    const char *path = args->source_password_file;
    struct address_url url = {0};
    bool is_server = args->operand_count == 1 && strstr(args->operands[0], "://") != NULL;
    int st = is_server && path != NULL ? address_parse_url(args->operands[0], failure, &url) : 0;
    if (path != NULL && (!is_server || url.password[0] != '\0'))
        return failure_set(
            failure, ST_INVALID,
            "--source-password-file needs redis://[user@]host:port, without a password.");
    if (st == 0 && path != NULL)
        st = read_password_file(path, failure, &filed);
    const char *password = filed != NULL ? filed : getenv("TORC_SOURCE_PASSWORD");
    if (st < 0 || !is_server || password == NULL)
        return st;
    if (strlen(password) > ADDRESS_PASSWORD_BYTES_MAX)
        return failure_set(failure, ST_INVALID, "the source's password may have %d bytes at most.",
                           ADDRESS_PASSWORD_BYTES_MAX);
    snprintf(args->source_password, sizeof(args->source_password), "%s", password);
    return 0;
}

/* The words and options of an action of the client's own, which begins at argv[at]. */
static int parse_verb(struct args *args, int argc, char **argv, int at, struct failure *failure)
{
    char verb[VERBS_NAME_BYTES];
    int st = 0;
    char **words = argv + at;
    verbs_name(argc - at, words, verb);
    at += args->action != ARGS_CLUSTER; /* whose first word says what */
    args->operands = argv + at;
    args->operand_count = 0;
    while (st == 0 && at < argc && args->action != ARGS_HELP) {
        if (argv[at][0] == '-' && argv[at][1] != '\0')
            st = take_option(args, argc, argv, &at, failure);
        else
            args->operands[args->operand_count++] = argv[at++];
    }
    if (args->action == ARGS_HELP) { /* its topic is the verb */
        args->operands = words;
        args->operand_count = strchr(verb, ' ') != NULL ? 2 : 1;
    }
    if (st == 0)
        st = check_given(args, verb, failure);
    return st == 0 && args->action == ARGS_IMPORT ? take_source_password(args, failure) : st;
}

int args_parse_line(const struct args *session, int argc, char **argv, struct failure *failure,
                    struct args *ret_args)
{
    struct args args = *session;
    args.in_session = true;
    args.given = args.given_twice = 0;
    args.action = verbs_find(argc, argv);
    int st = args.action == ARGS_COMMAND ? 0 : parse_verb(&args, argc, argv, 0, failure);
    if (st == 0)
        *ret_args = args;
    return st;
}

/* What follows a command goes to the server, so `torc del k --dry-run` would delete k. */
static int check_delete(const struct args *args, struct failure *failure)
{
    struct slice command = slice_str(args->operands[0]);
    if (!slice_is_word(command, "del") && !slice_is_word(command, "delete") &&
        !slice_is_word(command, "unlink"))
        return 0;
    for (int i = 1; i < args->operand_count; i++)
        if (strcmp(args->operands[i], "--dry-run") == 0)
            return failure_set(failure, ST_INVALID,
                               "%s has no --dry-run; `exists` counts the keys. If that is the name "
                               "of a key, write `torc -- %s ...`.",
                               args->operands[0], args->operands[0]);
    return 0;
}

/* Also one that is out of range: it is refused, and not sent to the default server. */
static bool is_port(const char *text)
{
    return text[0] != '\0' && text[strspn(text, "0123456789")] == '\0';
}

static bool is_bare_host(const char *text)
{
    struct failure ignored;
    struct address address = {0};
    struct in6_addr ip;
    return address_parse(text, &ignored, &address) == 0 &&
           (strcmp(text, "localhost") == 0 || inet_pton(AF_INET, address.host, &ip) == 1 ||
            inet_pton(AF_INET6, address.host, &ip) == 1);
}

/* How many of the words name the server: "HOST PORT", "HOST:PORT", "IP" or none. No command is
 * called localhost, or has a digit, a dot or a colon in its name. */
static int server_words(option_set given, int count, char **words)
{
    if (given & OPTION_BIT(OPTION_SERVER))
        return 0;
    if (given & OPTION_BIT(OPTION_PORT))
        return is_bare_host(words[0]);
    const char *colon = strrchr(words[0], ':');
    bool is_host = strcmp(words[0], "localhost") == 0 || strpbrk(words[0], "0123456789.:") != NULL;
    if (is_host && count > 1 && is_port(words[1]))
        return 2;
    return (colon != NULL && is_port(colon + 1)) || is_bare_host(words[0]);
}

static int take_server(struct args *args, int count, char **argv, int *at, struct failure *failure)
{
    int st = apply(args, OPTION_SERVER, argv[*at], failure);
    if (st == 0 && count == 2)
        st = apply(args, OPTION_PORT, argv[*at + 1], failure) == 0
                 ? 0
                 : failure_set(failure, ST_INVALID, "%s is not a port: it must be 1 to 65535.",
                               argv[*at + 1]);
    args->given |= OPTION_BIT(OPTION_SERVER);
    *at += count;
    return st;
}

/* `add-backup --primary A --backup B` is another spelling of `-h A ADD_BACKUP B`. */
static int parse_add_backup(struct args *args, int argc, char **argv, int at,
                            struct failure *failure)
{
    static char command[] = "ADD_BACKUP";
    char *verb = argv[at];
    int st = 0;
    args->action = ARGS_COMMAND;
    args->operands[0] = command;
    args->operand_count = 1;
    for (at++; st == 0 && at < argc;) {
        char *name = argv[at] + strspn(argv[at], "-");
        if (name == argv[at])
            args->operands[args->operand_count++] = argv[at++];
        else if (strncmp(name, "backup=", strlen("backup=")) == 0)
            args->operands[args->operand_count++] = strchr(argv[at++], '=') + 1;
        else if (strcmp(name, "backup") == 0)
            at++;
        else
            st = take_option(args, argc, argv, &at, failure);
    }
    if (args->action == ARGS_HELP) {
        args->operands[0] = verb;
        args->operand_count = 1;
    }
    if (st == 0 && args->action == ARGS_COMMAND && args->operand_count != 2)
        return failure_set(failure, ST_INVALID, "add-backup takes one --backup HOST:PORT.");
    return st < 0 ? st : check_given(args, OPTIONS_COMMAND, failure);
}

/* Turns `cluster WORD ... --help` into `help cluster WORD`. */
static void redirect_to_help(struct args *args)
{
    static char help[] = "help";
    char **words = args->operands;
    for (int i = 2; i < args->operand_count; i++) {
        if (!verbs_is_server_help(slice_str(words[0]), slice_str(words[1]), slice_str(words[i])))
            continue;
        words[2] = words[1];
        words[1] = words[0];
        words[0] = help;
        args->operand_count = 3;
        return;
    }
}

static int parse(int argc, char **argv, struct failure *failure, struct args *args)
{
    int st = apply_environment(args, failure), at = 1;
    bool is_command = false; /* said with "--" */
    while (st == 0 && at < argc && !is_command) {
        int words = server_words(args->given, argc - at, argv + at);
        is_command = strcmp(argv[at], "--") == 0;
        if (is_command)
            at++;
        else if (argv[at][0] == '-' && argv[at][1] != '\0')
            st = take_option(args, argc, argv, &at, failure);
        else if (words > 0)
            st = take_server(args, words, argv, &at, failure);
        else
            break;
    }
    if (st < 0 || args->action != ARGS_INTERACTIVE) /* --help, --version */
        return st;
    args->operands = argv + at;
    args->operand_count = argc - at;
    if (args->operand_count == 0)
        return check_given(args, OPTIONS_PROMPT, failure);
    if (!is_command && strcmp(argv[at], "add-backup") == 0)
        return parse_add_backup(args, argc, argv, at, failure);
    args->action = is_command ? ARGS_COMMAND : verbs_find(argc - at, argv + at);
    if (args->action != ARGS_COMMAND)
        return parse_verb(args, argc, argv, at, failure);
    args->is_literal = is_command;
    if (!is_command)
        redirect_to_help(args);
    st = is_command ? 0 : check_delete(args, failure);
    return st < 0 ? st : check_given(args, OPTIONS_COMMAND, failure);
}

/* --cacert and --cert imply --tls, but in a copy from rediss:// they may be meant for the source
 * alone. --insecure does not: other programs mean "without TLS" by it. */
static int settle_secure(struct args *args, struct failure *failure)
{
    struct secure *s = &args->secure;
    if (args->action == ARGS_IMPORT && args->operand_count == 1 &&
        strncmp(args->operands[0], "rediss://", strlen("rediss://")) == 0)
        return 0;
    s->on = s->on || s->ca_file != NULL || s->cert_file != NULL;
    if (s->on || (!s->insecure && s->key_file == NULL))
        return 0;
    return failure_set(failure, ST_INVALID, "%s is about TLS: add --tls.",
                       s->insecure ? "--insecure" : "--key");
}

/* A socket has no TLS. Its options still count where torc may also connect to other servers. */
static int check_socket(const struct args *args, struct failure *failure)
{
    option_set tls = OPTION_BIT(OPTION_TLS) | OPTION_BIT(OPTION_CACERT) | OPTION_BIT(OPTION_CERT);
    bool one_server = args->action == ARGS_COMMAND || args->action == ARGS_EXPORT ||
                      args->action == ARGS_WATCH || args->action == ARGS_TOP ||
                      args->action == ARGS_ETCD || args->action == ARGS_BENCH;
    if (args->given & (OPTION_BIT(OPTION_SERVER) | OPTION_BIT(OPTION_PORT)))
        return failure_set(failure, ST_INVALID, "--socket names the server: leave out -h and -p.");
    if ((args->given & tls) && one_server)
        return failure_set(failure, ST_INVALID,
                           "a socket has no TLS: leave out --tls and the certificates, or use -h.");
    return 0;
}

int args_parse(int argc, char **argv, struct failure *failure, struct args *ret_args)
{
    struct args args = {
        .servers = {.count = 1, .items = {{.host = "127.0.0.1", .port = ADDRESS_PORT}}},
        .timeout_ms = ARGS_TIMEOUT_MS,
        .bench = bench_defaults,
    };
    int st = parse(argc, argv, failure, &args);
    if (st == 0 && (args.given & OPTION_BIT(OPTION_SOCKET)))
        st = check_socket(&args, failure);
    if (st == 0)
        st = settle_secure(&args, failure);
    if (st < 0) {
        args_free(&args);
        return st;
    }
    args.protocol = args.protocol ? args.protocol : 2;
    *ret_args = args;
    return 0;
}

void args_free(struct args *args)
{
    if (args->password != NULL)
        explicit_bzero(args->password, strlen(args->password));
    free(args->password);
    args->password = NULL;
    explicit_bzero(args->source_password, sizeof(args->source_password));
}

static void print_overview(FILE *to)
{
    fputs("torc: the client of the Torc key-value store\n"
          "\n"
          "  torc [options]                        type commands, or pipe them in\n"
          "  torc [options] command [argument ...] run one command\n"
          "  torc HOST PORT ...                    the same as -h HOST:PORT\n",
          to);
    BUFFER_AUTO struct buffer own = {0};
    verbs_append_help(slice_make(NULL, 0), "torc ", &own);
    print_buffer(to, &own);
    fputs(
        "\n"
        "Commands, among the many that Redis has:\n"
        "  put KEY VALUE      get KEY      delete KEY      batch KEY VALUE [KEY VALUE ...]\n"
        "  range START END    list         status          help COMMAND\n"
        "  add-backup --primary HOST:PORT --backup HOST:PORT\n"
        "\n"
        "An argument `-` is read from the standard input, to its end (except in a range, in which\n"
        "it is the start). `torc -- COMMAND` sends a command that has the name of one of torc's "
        "own.\n"
        "`torc VERB --help` shows one verb's options, an example and its exit codes.\n"
        "\n"
        "Options, before the command:\n",
        to);
    options_print(to, OPTIONS_GENERAL);
    fputs("\nOptions of import and export:\n", to);
    options_print(to, OPTIONS_FILES);
    fputs("\nOptions of watch, in a keyspace with a HISTORY:\n", to);
    options_print(to, OPTIONS_WATCH);
    fputs("\nOptions of status, top, ring, cluster, certs and etcd init:\n", to);
    options_print(to, OPTIONS_CLUSTER);
    fputs("\nOptions of bench:\n", to);
    options_print(to, OPTIONS_BENCH);
    fputs("\nOptions of backup, whose DIRECTORY may be s3://BUCKET/PREFIX, too:\n", to);
    options_print(to, OPTIONS_BACKUP);
    fputs(
        "\n"
        "An option that a command would ignore is refused, or gets a warning. Those that say\n"
        "how to reach the server are accepted everywhere, though restore, backup list and\n"
        "backup prune need none.\n"
        "\n"
        "FILE is JSON Lines, {\"key\":\"a\",\"value\":\"b\",\"ttl_ms\":1000}, or CSV with the "
        "columns\n"
        "key,value,ttl_ms, by its name (.csv) or --format; `-` is the standard input or output.\n"
        "CSV holds only strings. FILE may also be a snapshot of Redis or Valkey (dump.rdb).\n"
        "Bytes that are not text are in \"key_b64\" and \"value_b64\". What an import that stopped "
        "has\n"
        "done is in FILE.torc-import, where --resume finds it.\n"
        "\n"
        "Exit codes:  0 done   1 not found: the reply was nil, or 0 where that means that nothing "
        "was done\n"
        "             2 an error: wrong usage, no connection, or the server or a record said no\n"
        "             of backup restore --skip-damaged: 1 some rows were missing\n"
        "             of backup restore --match: 1 no key matches\n"
        "             of backup create, verify and restore: 1 the backup is partial\n"
        "             of import --verify: 1 the two differ\n"
        "             of status: 0 ok   1 degraded   3 down\n"
        "             130 interrupted\n"
        "\n"
        "Examples:\n"
        "  torc put nickname sandpiper && torc get nickname\n"
        "  torc put page - < index.html\n"
        "  torc import packages.jsonl --key-field Package --key-prefix pkg:\n"
        "  torc -n 3 export backup.csv --match 'user:*'\n",
        to);
}

void args_print_help(const struct args *args, FILE *to)
{
    BUFFER_AUTO struct buffer topic = {0}, page = {0};
    for (int i = 0; i < args->operand_count; i++)
        buffer_printf(&topic, "%s%s", i > 0 ? " " : "", args->operands[i]);
    if (verbs_append_page(buffer_slice(&topic), &page))
        print_buffer(to, &page);
    else
        print_overview(to);
}
