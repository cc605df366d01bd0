/* Settings from the file, the environment and the command line, in this order, and the errors and
 * warnings that these three share. No text repeats a value that may be a password. */
#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "node/config_foreign.h"
#include "node/config_redis.h"

#define ENVIRONMENT_PREFIX "TORC_"
#define SHOWN_BYTES_MAX    100

void config_warn(struct settings *s, const char *format, ...)
{
    char text[CONFIG_ERROR_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    if (s->notes.warnings.len <= CONFIG_NOTES_BYTES_MAX)
        buffer_append(&s->notes.warnings, text, strlen(text) + 1);
}

bool config_is_name(struct slice word)
{
    for (size_t i = 0; i < word.len; i++)
        if (!isalnum(word.data[i]) && word.data[i] != '-' && word.data[i] != '_')
            return false;
    return word.len <= CONFIG_NAME_BYTES_MAX;
}

void config_error_unknown(char error[CONFIG_ERROR_BYTES], const char *where, struct slice name)
{
    int spelled = config_find_spelled(name), len = (int)name.len;
    const char *closest = spelled >= 0 ? config_name((unsigned)spelled) : config_closest(name);
    if (config_name_equal(slice_str("tls-port"), name))
        config_error(error,
                     "%s: there is no tls-port: port serves TLS, too, when tls is optional, and "
                     "nothing else when it is required",
                     where);
    else if (!config_is_name(name))
        config_error(error, "%s: expected the name of a setting", where);
    else if (config_redis_is_idle(name))
        config_error(error, "%s: '%.*s' is a directive of Redis that Torc does not have", where,
                     len, (const char *)name.data);
    else if (closest != NULL)
        config_error(error, "%s: unknown setting '%.*s'; did you mean '%s'?", where, len,
                     (const char *)name.data, closest);
    else
        config_error(error, "%s: unknown setting '%.*s'", where, len, (const char *)name.data);
}

/* In a list of nodes, ":8001" is a port of this machine. */
static void add_local_hosts(struct slice list, struct buffer *out)
{
    for (size_t i = 0; i < list.len; i++) {
        bool begins = i == 0 || list.data[i - 1] == ',' || isspace(list.data[i - 1]);
        if (begins && list.data[i] == ':' && i + 1 < list.len && isdigit(list.data[i + 1]))
            buffer_append_str(out, "127.0.0.1");
        buffer_append_u8(out, list.data[i]);
    }
}

int config_set_at(struct settings *s, const char *where, unsigned index, struct slice value,
                  enum config_source source, char error[CONFIG_ERROR_BYTES])
{
    char reason[CONFIG_ERROR_BYTES];
    BUFFER_AUTO struct buffer nodes = {0};
    if (index == CONFIG_INDEX_join) {
        add_local_hosts(value, &nodes);
        value = buffer_slice(&nodes);
    }
    if (config_set(s, index, value, source, reason) == 0)
        return 0;
    /* The first word alone: a lost line end may have joined a password to it. */
    struct slice rest = value, shown = slice_word(&rest);
    if (config_secret(index))
        config_error(error, "%s: bad value for '%s': %s", where, config_name(index), reason);
    else
        config_error(error, "%s: bad value '%.*s%s' for '%s': %s", where,
                     shown.len < SHOWN_BYTES_MAX ? (int)shown.len : SHOWN_BYTES_MAX,
                     shown.len > 0 ? (const char *)shown.data : "", rest.len > 0 ? " ..." : "",
                     config_name(index), reason);
    return ST_INVALID;
}

bool config_looks_quoted(struct slice value)
{
    static const char *const pairs[][2] = {
        {"'", "'"}, {"\"", "\""}, {"\u2018", "\u2019"}, {"\u201c", "\u201d"}};
    for (size_t i = 0; i < ARRAY_SIZE(pairs); i++) {
        size_t len = strlen(pairs[i][0]);
        if (value.len >= 2 * len && memcmp(value.data, pairs[i][0], len) == 0 &&
            memcmp(value.data + value.len - len, pairs[i][1], len) == 0)
            return true;
    }
    return false;
}

static const char *environment_path(char **environment)
{
    static const char start[] = ENVIRONMENT_PREFIX "CONFIG=";
    for (; environment != NULL && *environment != NULL; environment++)
        if (strncmp(*environment, start, strlen(start)) == 0)
            return *environment + strlen(start);
    return "";
}

static int parse_environment(struct settings *s, char **environment, char error[CONFIG_ERROR_BYTES])
{
    for (; environment != NULL && *environment != NULL; environment++) {
        const char *entry = *environment;
        const char *equals = strchr(entry, '=');
        if (strncmp(entry, ENVIRONMENT_PREFIX, strlen(ENVIRONMENT_PREFIX)) != 0 || equals == NULL)
            continue;
        const char *name = entry + strlen(ENVIRONMENT_PREFIX);
        struct slice rest = slice_make(name, (size_t)(equals - name)),
                     value = slice_str(equals + 1);
        if (config_foreign(rest, equals + 1) || slice_equal(rest, slice_str("CONFIG")))
            continue;
        int index = config_find(rest);
        char where[CONFIG_NAME_BYTES_MAX + 32];
        snprintf(where, sizeof(where), "environment %.*s", (int)(equals - entry), entry);
        if (index < 0) {
            config_error_unknown(error, where, rest);
            return ST_INVALID;
        }
        if (config_set_at(s, where, (unsigned)index, value, FROM_ENVIRONMENT, error) != 0)
            return ST_INVALID;
        if (config_looks_quoted(value))
            config_warn(s, "%s: the quotes are part of the value", where);
    }
    return 0;
}

/* A standalone node serves etcd's API only if a power cut undoes no revision. */
static void warn_for_etcd(struct settings *s)
{
    if (s->etcd_address[0] != '\0' && s->join[0] == '\0' && s->expect < 2 && s->persistence &&
        s->fsync != FSYNC_ALWAYS)
        config_warn(s, "etcd-address is set, but a standalone node refuses etcd's calls unless "
                       "fsync is always");
}

/* `appendonly no` alone is Redis' default, with which it keeps snapshots. Beside an evicting policy
 * it may also mean a cache, which with persistence would stop evicting and fill the disk. */
static int settle_appendonly(struct settings *s, char error[CONFIG_ERROR_BYTES])
{
    struct config_notes *n = &s->notes;
    if (n->save == SAVE_UNSAID && s->source[CONFIG_INDEX_save] != FROM_DEFAULT)
        n->save = SAVE_NEVER;
    n->memory_only = !s->appendonly && n->save == SAVE_NEVER;
    if (s->appendonly || n->save != SAVE_UNSAID || n->redis_dump != NULL || s->join[0] != '\0' ||
        s->source[CONFIG_INDEX_persistence] != FROM_DEFAULT ||
        s->maxmemory_policy == POLICY_NOEVICTION)
        return 0;
    config_error(error, "appendonly no with an evicting maxmemory-policy does not say whether to "
                        "keep the data. For a cache in memory, add --no-persistence. To keep it on "
                        "disk, add --persistence yes, and give the keyspace a MAXSIZE");
    return ST_INVALID;
}

/* `tls-auth-clients yes` is Redis' default, and means nothing there without TLS. */
static void relax_unused_tls(struct settings *s)
{
    bool as_redis =
        s->notes.redis_dump != NULL || s->source[CONFIG_INDEX_tls_auth_clients] == FROM_FLAG;
    if (!as_redis || s->tls != TLS_OFF || s->tls_cert_file[0] != '\0' ||
        s->tls_ca_cert_file[0] != '\0' || s->tls_auth_clients == TLS_AUTH_NO)
        return;
    s->tls_auth_clients = TLS_AUTH_NO;
    config_warn(s, "tls-auth-clients is ignored: TLS is off");
}

/* Only quorum keyspaces have these numbers. They take effect only if the node bootstraps. */
static void infer_mode(struct settings *s)
{
    if (s->source[CONFIG_INDEX_mode] == FROM_DEFAULT && s->join[0] != '\0' &&
        (s->read_quorum != 0 || s->write_quorum != 0))
        s->mode = MODE_QUORUM;
}

static int check_no_tcp(const struct settings *s, char error[CONFIG_ERROR_BYTES])
{
    if (s->unixsocket[0] == '\0')
        config_error(error,
                     "%.400s: with port 0 Redis serves only its Unix socket, and Torc has none: "
                     "choose a port",
                     s->file != NULL ? s->file : "flag --include");
    else if (s->join[0] != '\0' || s->expect > 0 || s->found_anew)
        config_error(
            error,
            "port 0 opens only the Unix socket, but a node of a cluster needs TCP: choose a port");
    else
        return 0;
    return ST_INVALID;
}

/* Port 0 means no port beside a Unix socket, and in a redis.conf. Otherwise the system chooses one.
 */
static int settle_socket(struct settings *s, char error[CONFIG_ERROR_BYTES])
{
    struct config_notes *n = &s->notes;
    bool named = s->unixsocket[0] != '\0';
    n->no_tcp = s->port == 0 && (named || (n->no_tcp && s->source[CONFIG_INDEX_port] == FROM_FILE));
    /* A line that came along in a redis.conf must not open a way around client certificates. */
    if (named && n->redis_dump != NULL && !n->no_tcp &&
        s->source[CONFIG_INDEX_unixsocket] != FROM_ENVIRONMENT && s->tls == TLS_REQUIRED &&
        s->tls_auth_clients == TLS_AUTH_YES) {
        config_warn(s, "unixsocket is ignored: clients need a certificate, and the socket would "
                       "admit them without one. To allow that, give the path in TORC_UNIXSOCKET");
        s->unixsocket[0] = '\0';
    }
    if (n->no_tcp && s->source[CONFIG_INDEX_peer_port] != FROM_DEFAULT)
        config_warn(s, "peer-port is ignored: port 0 opens only the Unix socket");
    return n->no_tcp ? check_no_tcp(s, error) : 0;
}

int config_load(struct settings *s, int argc, char **argv, char **environment, config_read_fn *read,
                struct config_request *ret_request, char error[CONFIG_ERROR_BYTES])
{
    struct config_request request = {0};
    const char *path = environment_path(environment);
    BUFFER_AUTO struct buffer room = {0}, list = {0};
    if (config_flags_split(argc, argv, &room, &list, error) < 0)
        return ST_INVALID;
    argv = (char **)list.data;
    argc = (int)(list.len / sizeof(*argv));
    if (argc > 1 && config_is_subcommand(argv[1])) { /* a port or a file may follow */
        argc--;
        argv++;
    }
    int st = config_flags_path(argc, argv, &path, error);
    if (st == 0 && *path != '\0') {
        free(s->file);
        s->file = mem_strdup(path);
    }
    MEM_AUTO const char **includes = mem_zalloc(((size_t)argc + 1) * sizeof(*includes));
    if (st == 0)
        st = config_flags_includes(argc, argv, includes, error);
    if (st == 0)
        st = config_file_read(s, path, includes, read, error);
    if (st == 0)
        st = parse_environment(s, environment, error);
    if (st == 0)
        st = config_flags_parse(s, argc, argv, &request, error);
    relax_unused_tls(s);
    infer_mode(s);
    if (st == 0)
        st = settle_socket(s, error);
    if (st == 0)
        st = settle_appendonly(s, error);
    if (st == 0 && !request.help && !request.version && !request.markdown && !request.hash_password)
        st = config_check(s, error);
    if (st < 0)
        return st;
    if (s->notes.redis_dump != NULL && !s->notes.no_tcp &&
        s->source[CONFIG_INDEX_address] == FROM_DEFAULT)
        config_warn(s,
                    "%s has no bind: Redis would listen on all addresses, and Torc listens only on "
                    "the local ones. Add 'bind *' or 'bind 127.0.0.1'",
                    *path != '\0' ? path : "--include");
    warn_for_etcd(s);
    *ret_request = request;
    return 0;
}
