#include "node/config_redis.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/glob.h"
#include "base/mem.h"
#include "base/number.h"
#include "base/status.h"

#define REDIS_PORT "6379"
#define REDIS_DUMP "dump.rdb"
/* Classes of keyspace events that Torc does not publish. */
#define REDIS_8_EVENTS "ocaSTIV"

enum verdict { IGNORED, DOUBTFUL, NEEDS_JOIN, REFUSED };

#define USE_A_CLUSTER \
    "Remove the line, and give all nodes expect and join: each then serves reads and writes"

/* Directives that take no effect. They are looked up before the settings, because some settings
 * have the same name and another meaning. */
static const struct idle_row {
    const char *name;
    enum verdict verdict;
    const char *harmless; /* a first argument that makes it safe to ignore; NULL: none */
    const char *advice;
} idle_rows[] = {
    {"appendonly", IGNORED, NULL, NULL},
    {"save", IGNORED, NULL, NULL},
    {"io-threads", IGNORED, NULL, NULL},
    {"unixsocketgroup", DOUBTFUL, "",
     "the socket gets the group of torcd, or that of its directory if this has the setgid bit"},
    {"min-replicas-to-write", DOUBTFUL, "0",
     "in a cluster a write needs a majority of the replicas, and a standalone node has none"},
    {"min-slaves-to-write", DOUBTFUL, "0",
     "in a cluster a write needs a majority of the replicas, and a standalone node has none"},
    {"syslog-enabled", DOUBTFUL, "no", "Torc logs to log-file, or to standard error"},
    {"tls-protocols", DOUBTFUL, "", "Torc offers clients TLS 1.2 and 1.3"},
    {"tls-ciphers", DOUBTFUL, "", "Torc's ciphers can't be chosen"},
    {"tls-ciphersuites", DOUBTFUL, "", "Torc's ciphers can't be chosen"},
    {"replicaof", NEEDS_JOIN, "no", "Torc follows no other server. " USE_A_CLUSTER},
    {"slaveof", NEEDS_JOIN, "no", "Torc follows no other server. " USE_A_CLUSTER},
    {"cluster-enabled", NEEDS_JOIN, "no", "Torc forms its clusters by itself. " USE_A_CLUSTER},
    {"sentinel", REFUSED, NULL,
     "this is a file of Sentinel, and each node of Torc answers for itself. Give it the file of "
     "the Redis server"},
    {"loadmodule", DOUBTFUL, NULL,
     "Torc loads no modules. Remove the line if no program uses the module's commands"},
    {"acl-pubsub-default", DOUBTFUL, "resetchannels",
     "a user has only the channels that its rules name. Add &* to the users, and remove the line"},
    {"tls-key-file-pass", REFUSED, "",
     "Torc reads only keys without a password. Write one with openssl pkey, and remove the line"},
    {"tls-ca-cert-dir", REFUSED, "",
     "put the directory's certificates into one file, and name that in tls-ca-cert-file"},
};

/* The other directives of Redis 5 to 8 and Valkey. A setting of such a name takes precedence. */
static const char ignored_patterns[] =
    /* files */
    "aof[-_]* appenddirname appendfilename auto-aof-* dbfilename no-appendfsync-on-rewrite rdb* "
    "sanitize-dump-payload stop-writes-on-bgsave-error "
    /* replication and Redis Cluster */
    "repl-* replica-* slave-* masterauth masteruser primaryauth primaryuser min-*-max-lag "
    "dual-channel-* import-mode propagation-error-behavior slot-migration-* cluster-allow-* "
    "cluster-announce-* cluster-blacklist-ttl cluster-compatibility-* cluster-config-* "
    "cluster-databases cluster-link-* cluster-manual-* cluster-migration-barrier "
    "cluster-node-timeout cluster-port cluster-replica-* cluster-require-full-coverage "
    "cluster-slave-* cluster-slot-* "
    /* memory and encodings */
    "active* array-* disable-thp hash-seed jemalloc-* key-memory-* lazyfree-* lfu-* "
    "maxmemory-clients maxmemory-eviction-tenacity maxmemory-samples "
    "stream-idmp-* vset-* "
    /* the process and its log */
    "*[-_]cpulist acllog-max-len always-show-logo commandlog-* crash-* daemonize dynamic-hz hz "
    "enable-module-command enable-protected-configs extended-redis-compatibility "
    "hide-user-data-from-log ignore-warnings latency-tracking* locale-collate log-format "
    "log-timestamp-format lua-replicate-commands oom-score-* pidfile proc-title-template "
    "set-proc-title shutdown-on-* slowlog-entry-* supervised syslog-* "
    /* deprecated, or hidden from CONFIG GET * */
    "client-default-resp cluster-ping-interval debug-context enable-debug-assert "
    "events-per-io-thread io-threads-always-active key-load-delay list-max-ziplist-* "
    "loading-process-events-* lua-enable-* min-*-avoid-copy-* use-exit-on-panic watchdog-period "
    "cluster-message-gossip-perc lazyexpire-* "
    /* the modules that come with Redis 8 */
    "bf-* cf-* search-* ts-* "
    /* connections */
    "bind-source-addr gopher-enabled io-threads-do-reads lookahead max-new-* mptcp prefetch-* "
    "rdma-* socket-mark-id tls-auto-reload-interval tls-client-* tls-dh-params-file "
    "tls-prefer-server-ciphers tls-session-*";

static const struct {
    const char *name;
    int index;
} renamed[] = {
    {"availability-zone", CONFIG_INDEX_zone},
    {"cluster-announce-ip", CONFIG_INDEX_advertise_host},
    {"commandlog-execution-slower-than", CONFIG_INDEX_slowlog_log_slower_than},
    {"commandlog-slow-execution-max-len", CONFIG_INDEX_slowlog_max_len},
    {"replica-announce-ip", CONFIG_INDEX_advertise_host},
    {"slave-announce-ip", CONFIG_INDEX_advertise_host},
};

static int setting_find(struct slice name)
{
    for (size_t i = 0; i < ARRAY_SIZE(renamed); i++)
        if (slice_is_word(name, renamed[i].name))
            return renamed[i].index;
    return config_find(name);
}

/* --- directives without an effect --- */

/* "module.setting" */
static bool is_of_module(struct slice name)
{
    const uint8_t *dot = name.len > 0 ? memchr(name.data, '.', name.len) : NULL;
    size_t len = dot != NULL ? (size_t)(dot - name.data) : 0;
    if (len == 0 || len + 1 == name.len)
        return false;
    struct slice setting = slice_make(dot + 1, name.len - len - 1);
    return config_is_name(slice_make(name.data, len)) && config_is_name(setting) &&
           config_find(setting) < 0;
}

static const struct idle_row *idle_find(struct slice name)
{
    static const struct idle_row ignored = {.verdict = IGNORED};
    for (size_t i = 0; i < ARRAY_SIZE(idle_rows); i++)
        if (slice_is_word(name, idle_rows[i].name))
            return &idle_rows[i];
    if (is_of_module(name))
        return &ignored;
    if (!config_is_name(name) || setting_find(name) >= 0)
        return NULL;
    for (struct slice rest = slice_str(ignored_patterns); rest.len > 0;)
        if (glob_match(slice_word(&rest), name, true))
            return &ignored;
    return NULL;
}

bool config_redis_is_idle(struct slice name)
{
    return idle_find(name) != NULL;
}

static bool is_refused(struct slice name)
{
    const struct idle_row *row = idle_find(name);
    return row != NULL && row->verdict >= NEEDS_JOIN;
}

static void note_ignored(struct settings *s, struct slice name)
{
    struct buffer *names = &s->notes.ignored;
    for (struct slice rest = buffer_slice(names); rest.len > 0;)
        if (slice_equal(slice_word(&rest), name))
            return;
    if (names->len > CONFIG_NOTES_BYTES_MAX)
        return;
    buffer_printf(names, "%s%.*s", names->len > 0 ? " " : "", (int)name.len,
                  (const char *)name.data);
}

static bool is_harmless(const struct idle_row *row, struct slice value)
{
    if (strcmp(row->name, "replicaof") == 0 || strcmp(row->name, "slaveof") == 0)
        if (value.len == 0 || slice_is_word(value, "no one"))
            return true;
    return row->harmless != NULL && slice_is_word(value, row->harmless);
}

static bool is_blank(struct slice value)
{
    while (value.len > 0 && strchr("\"' ", value.data[value.len - 1]) != NULL)
        value.len--;
    return value.len == 0;
}

int config_redis_idle(struct settings *s, const char *where, struct slice name, struct slice value,
                      char error[CONFIG_ERROR_BYTES])
{
    const struct idle_row *row = idle_find(name);
    CHECK(row != NULL);
    if (slice_is_word(name, "appendonly"))
        s->appendonly = !slice_is_word(value, "no");
    if (slice_is_word(name, "save")) /* without a shell, "" arrives with its quotes */
        s->notes.save = is_blank(value) ? SAVE_NEVER : SAVE_SOMETIMES;
    if (row->verdict == IGNORED || is_harmless(row, value)) {
        note_ignored(s, name);
    } else if (row->verdict == DOUBTFUL) {
        config_warn(s, "%s: %s is ignored: %s", where, row->name, row->advice);
    } else {
        config_error(error, "%s: Redis' %s can't be ignored: %s", where, row->name, row->advice);
        if (row->verdict == REFUSED)
            return ST_INVALID;
        if (s->notes.unless_joins.len == 0)
            buffer_append(&s->notes.unless_joins, error, strlen(error) + 1);
        note_ignored(s, name);
    }
    return 0;
}

/* --- directives with an effect --- */

static enum config_source source_of(const struct config_redis *r)
{
    return r->of_flags ? FROM_FLAG : FROM_FILE;
}

void config_redis_user(struct settings *s, const char *where, struct slice line)
{
    buffer_append(&s->notes.users, where, strlen(where) + 1);
    buffer_append_slice(&s->notes.users, line);
    buffer_append_u8(&s->notes.users, '\0');
}

char *config_redis_path(const struct config_redis *r, struct slice path)
{
    struct buffer out = {0};
    size_t len = strlen(r->dir);
    if (len > 0 && path.len > 0 && path.data[0] != '/')
        buffer_printf(&out, "%s%s", r->dir, r->dir[len - 1] == '/' ? "" : "/");
    buffer_append_slice(&out, path);
    buffer_append_u8(&out, '\0');
    return (char *)out.data;
}

static bool is_path(unsigned index)
{
    return index == CONFIG_INDEX_unixsocket ||
           glob_match(slice_str("*-file"), slice_str(config_name(index)), false);
}

bool config_redis_takes_words(int index)
{
    return index == CONFIG_INDEX_address || index == CONFIG_INDEX_peer_address ||
           index == CONFIG_INDEX_http_address || index == CONFIG_INDEX_join ||
           index == CONFIG_INDEX_output_limits || index == CONFIG_INDEX_disabled_commands;
}

static void copy_word(char to[CONFIG_VALUE_BYTES_MAX], struct slice word)
{
    snprintf(to, CONFIG_VALUE_BYTES_MAX, "%.*s", (int)word.len, (const char *)word.data);
}

static int set_words(struct config_redis *r, struct settings *s, const char *where, unsigned index,
                     const struct slice *words, unsigned count, char error[CONFIG_ERROR_BYTES])
{
    BUFFER_AUTO struct buffer value = {0};
    for (unsigned i = 0; i < count; i++) {
        bool any_ipv6 = index == CONFIG_INDEX_address &&
                        (slice_is_word(words[i], "::*") || slice_is_word(words[i], "-::*"));
        buffer_append_str(&value, i > 0 ? " " : "");
        buffer_append(&value, words[i].data, words[i].len - any_ipv6);
    }
    int st = config_set_at(s, where, index, buffer_slice(&value), source_of(r), error);
    if (st < 0)
        return st;
    r->starts_at_dir[index] = is_path(index);
    if (index == CONFIG_INDEX_data_dir)
        copy_word(r->dir, words[0]);
    if (index == CONFIG_INDEX_port)
        r->no_plain_port = s->port == 0;
    return 0;
}

static int set_tls_port(struct config_redis *r, const char *where, struct slice value,
                        char error[CONFIG_ERROR_BYTES])
{
    snprintf(r->tls_where, sizeof(r->tls_where), "%s", where);
    if (number_parse_i64(value, &r->tls_port) == 0 && r->tls_port >= 0 && r->tls_port <= UINT16_MAX)
        return 0;
    config_error(error, "%s: tls-port must be a number between 0 and 65535", where);
    return ST_INVALID;
}

static int set_peer_tls(const struct config_redis *r, struct settings *s, const char *where,
                        struct slice value, char error[CONFIG_ERROR_BYTES])
{
    if (slice_is_word(value, "no")) /* tls-replication and tls-cluster: either may turn it on */
        return 0;
    return config_set_at(s, where, CONFIG_INDEX_peer_tls, value, source_of(r), error);
}

static int rename_command(struct settings *s, const char *where, const struct slice *names,
                          unsigned count, enum config_source source, char error[CONFIG_ERROR_BYTES])
{
    BUFFER_AUTO struct buffer list = {0};
    if (count != 2 || names[0].len == 0) {
        config_error(error, "%s: expected two words, as in: rename-command FLUSHALL \"\"", where);
        return ST_INVALID;
    }
    if (names[1].len > 0) /* the new name is a secret, so don't log it */
        config_warn(s,
                    "%s: the command is switched off, and its new name does not work. To keep it "
                    "for some users, use ACL rules instead",
                    where);
    buffer_printf(&list, "%s%s", s->disabled_commands, s->disabled_commands[0] != '\0' ? " " : "");
    buffer_append_slice(&list, names[0]);
    return config_set_at(s, where, CONFIG_INDEX_disabled_commands, buffer_slice(&list), source,
                         error);
}

/* Settings for which Redis allows larger values, and clamping to Torc's maximum is harmless. */
static bool is_capped(int index)
{
    return index == CONFIG_INDEX_max_clients || index == CONFIG_INDEX_tcp_backlog ||
           index == CONFIG_INDEX_tcp_keepalive || index == CONFIG_INDEX_slowlog_max_len ||
           index == CONFIG_INDEX_shutdown_timeout ||
           index == CONFIG_INDEX_latency_monitor_threshold;
}

/* Appends `value`, or the nearest supported value if only Redis accepts it. */
static void nearest_value(int index, struct slice value, struct buffer *out)
{
    int64_t number;
    if (is_capped(index) && number_parse_i64(value, &number) == 0 &&
        number > config_rows[index].max) {
        buffer_printf(out, "%lld", (long long)config_rows[index].max);
    } else if (index == CONFIG_INDEX_maxmemory_policy && slice_is_word(value, "allkeys-lrm")) {
        buffer_append_str(out, "allkeys-lru");
    } else if (index == CONFIG_INDEX_maxmemory_policy && slice_is_word(value, "volatile-lrm")) {
        buffer_append_str(out, "volatile-lru");
    } else if (index == CONFIG_INDEX_notify_keyspace_events) {
        for (size_t i = 0; i < value.len; i++)
            if (memchr(REDIS_8_EVENTS, value.data[i], strlen(REDIS_8_EVENTS)) == NULL)
                buffer_append_u8(out, value.data[i]);
    } else {
        buffer_append_slice(out, value);
    }
}

int config_redis_line(struct config_redis *r, struct settings *s, const char *where,
                      const struct slice *words, unsigned count, int *ret_index,
                      char error[CONFIG_ERROR_BYTES])
{
    CHECK(count >= 2);
    struct slice name = words[0], value = words[1];
    int index = setting_find(name);
    int64_t number;
    *ret_index = -1;
    if (slice_is_word(name, "dbfilename"))
        copy_word(r->dump, value);
    if (is_refused(name) && glob_match(slice_str("tls-*"), name, true)) {
        if (config_redis_idle(s, where, name, value, r->tls_error) < 0)
            config_warn(s, "%s: %s is ignored: %s", where, idle_find(name)->name,
                        r->of_flags ? "TLS is off" : "the file leaves TLS off");
        return 0;
    }
    if (config_redis_is_idle(name))
        return config_redis_idle(s, where, name, value, error);
    if (slice_is_word(name, "rename-command"))
        return rename_command(s, where, words + 1, count - 1, source_of(r), error);
    if (slice_is_word(name, "tls-port"))
        return set_tls_port(r, where, value, error);
    if (slice_is_word(name, "tls-replication") || slice_is_word(name, "tls-cluster"))
        return set_peer_tls(r, s, where, value, error);
    if (index < 0) {
        config_error_unknown(error, where, name);
        return ST_INVALID;
    }
    if (count > 2 && !config_redis_takes_words(index)) {
        config_error(error,
                     "%s: '%.*s' takes one value. Quote a value that has spaces, and give a "
                     "comment its own line",
                     where, (int)name.len, (const char *)name.data);
        return ST_INVALID;
    }
    if (index == CONFIG_INDEX_dbs && number_parse_i64(value, &number) == 0 && number > 0) {
        if (number > s->dbs)
            config_warn(s,
                        "%s: Torc starts with the databases 0 to %d. Create each further one that "
                        "is used, as in KEYSPACE CREATE name DB %d",
                        where, (int)s->dbs - 1, (int)s->dbs);
        else if (number < s->dbs)
            note_ignored(s, name);
        return 0;
    }
    *ret_index = index;
    if (index == CONFIG_INDEX_script_time_max && number_parse_i64(value, &number) == 0 &&
        (number <= 0 || number > config_rows[index].max)) {
        s->script_time_max = config_rows[index].max;
        s->source[index] = source_of(r);
        config_warn(s, "%s: %.*s: Torc ends a script after %d ms at most, and uses that limit",
                    where, (int)name.len, (const char *)name.data, (int)s->script_time_max);
        return 0;
    }
    BUFFER_AUTO struct buffer nearest = {0};
    nearest_value(index, value, &nearest);
    if (!slice_equal(value, buffer_slice(&nearest))) {
        config_warn(s, "%s: %.*s: Torc uses '%.*s', the nearest value that it supports", where,
                    (int)name.len, (const char *)name.data, (int)nearest.len,
                    nearest.len > 0 ? (const char *)nearest.data : "");
        return config_set_at(s, where, (unsigned)index, buffer_slice(&nearest), source_of(r),
                             error);
    }
    char named[CONFIG_ERROR_BYTES]; /* so that errors also show the name used in the file */
    if (!slice_is_word(name, config_name((unsigned)index))) {
        snprintf(named, sizeof(named), "%s: %.*s", where, (int)name.len, (const char *)name.data);
        where = named;
    }
    return set_words(r, s, where, (unsigned)index, words + 1, count - 1, error);
}

/* --- after the last line --- */

static void set_default(const struct config_redis *r, struct settings *s, unsigned index,
                        const char *value)
{
    char error[CONFIG_ERROR_BYTES];
    if (s->source[index] == FROM_DEFAULT)
        CHECK(config_set(s, index, slice_str(value), source_of(r), error) == 0);
}

/* Redis has a port for TLS and one for plain clients. Torc has one port for both. */
int config_redis_end_tls(const struct config_redis *r, struct settings *s,
                         char error[CONFIG_ERROR_BYTES])
{
    if (r->tls_error[0] != '\0' &&
        (r->tls_port != 0 || s->tls != TLS_OFF || s->peer_tls != TLS_OFF)) {
        config_error(error, "%s", r->tls_error);
        return ST_INVALID;
    }
    if (r->tls_port == 0)
        return 0;
    if (s->port != 0 && s->port != r->tls_port) {
        if (r->of_flags)
            config_error_unknown(error, r->tls_where, slice_str("tls-port"));
        else
            config_error(
                error,
                "%s: Torc has one port for TLS and plain clients. For TLS alone add 'port 0'. "
                "For both set 'port %d', and move the plain clients there",
                r->tls_where, (int)r->tls_port);
        return ST_INVALID;
    }
    /* The flags override a file that asks for less TLS. */
    if (r->of_flags &&
        (s->tls == TLS_OFF || (s->port == 0 && s->source[CONFIG_INDEX_tls] != FROM_FLAG)))
        s->source[CONFIG_INDEX_tls] = FROM_DEFAULT;
    set_default(r, s, CONFIG_INDEX_tls, s->port == 0 ? "required" : "optional");
    set_default(r, s, CONFIG_INDEX_tls_auth_clients, "yes");
    s->port = r->tls_port;
    return 0;
}

int config_redis_end(struct config_redis *r, struct settings *s, const char *path,
                     char error[CONFIG_ERROR_BYTES])
{
    for (unsigned i = 0; i < CONFIG_COUNT; i++) {
        char value[CONFIG_VALUE_BYTES_MAX];
        if (!r->starts_at_dir[i])
            continue;
        MEM_AUTO char *whole = config_redis_path(r, slice_make(value, config_format(s, i, value)));
        if (config_set_at(s, path, i, slice_str(whole), source_of(r), error) < 0)
            return ST_INVALID;
    }
    free(s->notes.redis_dump);
    s->notes.redis_dump = config_redis_path(r, slice_str(r->dump[0] ? r->dump : REDIS_DUMP));
    set_default(r, s, CONFIG_INDEX_port, REDIS_PORT);
    s->notes.no_tcp = r->no_plain_port;
    return config_redis_end_tls(r, s, error);
}
