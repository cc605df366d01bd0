/* Settings judged together, and described for people. */
#include <string.h>

#include "base/check.h"
#include "base/plural.h"
#include "base/status.h"
#include "node/config.h"
#include "node/config_row.h"
#include "ring/member.h"

static bool set_by_user(const struct settings *s, unsigned index)
{
    return s->source[index] != FROM_DEFAULT;
}

/* The kind of keyspaces that nodes found a cluster with. */
static int check_founding(const struct settings *s, char error[CONFIG_ERROR_BYTES])
{
    int64_t nodes = s->expect > 1 ? s->expect : RING_REPLICAS_MAX;
    int64_t replicas = s->replicas != 0 ? s->replicas : nodes < 3 ? nodes : 3;
    bool reads = s->read_quorum > replicas;
    if (!s->persistence && (s->mode == MODE_QUORUM || s->replicas != 0))
        config_error(error, "%s is for nodes that bootstrap a cluster, and they need persistence",
                     s->mode == MODE_QUORUM ? "mode quorum" : "replicas");
    else if (s->mode != MODE_QUORUM && (s->read_quorum != 0 || s->write_quorum != 0))
        config_error(error,
                     "%s needs mode quorum: in strong keyspaces a majority of the replicas always "
                     "decides",
                     s->read_quorum != 0 ? "read-quorum" : "write-quorum");
    else if (replicas > nodes)
        config_error(error, "replicas (%lld) can't be more than the %lld %s of expect",
                     (long long)replicas, COUNTED((long long)nodes, "node", "nodes"));
    else if (reads || s->write_quorum > replicas)
        config_error(error, "%s (%lld) can't be more than the %lld %s of a key",
                     reads ? "read-quorum" : "write-quorum",
                     (long long)(reads ? s->read_quorum : s->write_quorum),
                     COUNTED((long long)replicas, "replica", "replicas"));
    else if (s->virtual_nodes != 0 && set_by_user(s, CONFIG_INDEX_weight))
        config_error(error, "virtual-nodes and weight say the same, in other units: set one of "
                            "them (150 virtual nodes are a weight of 100)");
    else
        return 0;
    return ST_INVALID;
}

static int check_cluster(const struct settings *s, char error[CONFIG_ERROR_BYTES])
{
    bool joins = s->join[0] != '\0';
    if (!s->persistence && (joins || s->expect > 0))
        config_error(error,
                     "%s needs persistence: what a node of a cluster promised to the others "
                     "must not be gone after a restart",
                     joins ? "join" : "expect");
    else if (s->found_anew && (!s->persistence || s->expect > 0))
        config_error(error, "found-anew is for a data directory that belonged to a cluster: it "
                            "needs persistence, and can't be combined with expect");
    else if (s->expect > 1 && !joins)
        config_error(error,
                     "expect (%lld) needs join: the addresses where the others are to be found",
                     (long long)s->expect);
    else
        return check_founding(s, error);
    return ST_INVALID;
}

static int check_tls(const struct settings *s, char error[CONFIG_ERROR_BYTES])
{
    if (s->tls != TLS_OFF && s->tls_cert_file[0] == '\0')
        config_error(error,
                     "tls needs tls-cert-file: this node's certificate, with its key there or "
                     "in tls-key-file");
    else if (s->tls_key_file[0] != '\0' && s->tls_cert_file[0] == '\0')
        config_error(error, "tls-key-file needs tls-cert-file: the certificate that it belongs to");
    else if (s->peer_tls != TLS_OFF &&
             (s->tls_cert_file[0] == '\0' ||
              (s->peer_tls_ca_cert_file[0] == '\0' && s->tls_ca_cert_file[0] == '\0')))
        config_error(error, "peer-tls needs tls-cert-file, this node's certificate, and "
                            "peer-tls-ca-cert-file, the CA that signs those of nodes");
    else if (s->tls_auth_clients != TLS_AUTH_NO && s->tls_ca_cert_file[0] == '\0')
        config_error(error,
                     "tls-auth-clients needs tls-ca-cert-file: the CA that signs certificates "
                     "of clients");
    else if (s->tls_auth_clients_user != TLS_USER_OFF && s->tls_auth_clients == TLS_AUTH_NO)
        config_error(error, "tls-auth-clients-user needs tls-auth-clients: yes or optional, so "
                            "that clients show a certificate");
    else
        return 0;
    return ST_INVALID;
}

int config_check(const struct settings *s, char error[CONFIG_ERROR_BYTES])
{
    if (s->notes.unless_joins.len > 0 && s->join[0] == '\0') {
        config_error(error, "%s", (const char *)s->notes.unless_joins.data);
        return ST_INVALID;
    }
    if (s->audit_log_required && s->audit_log_file[0] == '\0') {
        config_error(error, "audit-log-required needs audit-log-file: where the log is");
        return ST_INVALID;
    }
    if (s->acl_file[0] != '\0' && s->notes.users.len > 0) {
        config_error(error, "%s: users are named here and in acl-file: move this line there",
                     (const char *)s->notes.users.data);
        return ST_INVALID;
    }
    if (s->emergency_login && s->password[0] == '\0') {
        config_error(error, "emergency-login needs a password: the one to log in with");
        return ST_INVALID;
    }
    if (s->log_bytes_max != 0 && s->log_bytes_max < 4 * s->log_segment_bytes) {
        config_error(error,
                     "log-bytes-max (%lld) must be at least four times log-segment-bytes (%lld)",
                     (long long)s->log_bytes_max, (long long)s->log_segment_bytes);
        return ST_INVALID;
    }
    if (s->shards > s->partitions) {
        config_error(error, "shards (%lld) must not exceed partitions (%lld)", (long long)s->shards,
                     (long long)s->partitions);
        return ST_INVALID;
    }
    int st = check_tls(s, error);
    return st < 0 ? st : check_cluster(s, error);
}

#define HELP_COLUMNS 80
#define HELP_INDENT  6

/* The sections of `torcd --help` and docs/reference/settings.md. Each setting is in just one. */
static const struct topic {
    const char *title, *names;
    const char *shared_help; /* NULL: each setting is described by itself */
} topics[] = {
    {"Common settings",
     "port address data-dir password maxmemory fsync redis-mode node-id join expect cluster-secret "
     "http-address",
     NULL},
    {"Clients",
     "redis-version advertise-endpoint sentinel-names sentinel-login max-clients timeout "
     "close-stranded-clients tcp-keepalive tcp-backlog unixsocket "
     "unixsocketperm notify-keyspace-events dbs",
     NULL},
    {"New clusters", "partitions replicas mode read-quorum write-quorum election-timeout", NULL},
    {"Cluster members",
     "peer-port peer-address advertise-host cluster-secret-file zone weight virtual-nodes "
     "cluster-timeout peer-timeout max-clock-skew peer-output-bytes-max peer-input-bytes-max "
     "pubsub-peer-bytes",
     NULL},
    {"Access and auditing",
     "protected-mode acl-file acl-stale-max disabled-commands audit-log-file audit-log "
     "audit-log-keys audit-log-required",
     NULL},
    {"TLS",
     "tls tls-cert-file tls-key-file tls-ca-cert-file tls-auth-clients tls-auth-clients-user "
     "peer-tls peer-tls-ca-cert-file peer-tls-expired",
     NULL},
    {"Memory", "maxmemory-policy table-memory cache-memory block-cache-memory client-output-memory",
     NULL},
    {"Disk and snapshots",
     "persistence log-bytes-max log-segment-bytes cold-rewrite-after snapshot-every snapshot-dir "
     "snapshot-keep appendonly save",
     NULL},
    {"Process", "shards io-threads io-backend shutdown-timeout", NULL},
    {"Limits",
     "key-bytes-max value-bytes-max multi-bytes-max cluster-command-bytes-max proto-max-bulk-len "
     "query-buffer-bytes client-output-buffer-limit pipelined-commands-max pipeline-reorder "
     "script-time-max "
     "script-memory-max script-cache-bytes pubsub-patterns-max pubsub-subscriptions-max "
     "tracking-table-max-keys",
     NULL},
    {"Logs and monitoring",
     "log-level log-file http-port slowlog-log-slower-than slowlog-max-len "
     "latency-monitor-threshold",
     NULL},
    {"etcd's API", "etcd-address etcd-port etcd-keyspace etcd-history", NULL},
    {"Recovery and debugging",
     "heal-damage accept-moved-data found-anew accept-corrupt-log emergency-login "
     "ignore-redis-files enable-debug-command debug-tiny-nodes",
     NULL},
    {"Redis' encodings",
     "hash-max-listpack-entries hash-max-listpack-value list-max-listpack-size list-compress-depth "
     "set-max-intset-entries set-max-listpack-entries set-max-listpack-value "
     "zset-max-listpack-entries zset-max-listpack-value stream-node-max-entries "
     "stream-node-max-bytes hll-sparse-max-bytes",
     SETTING_OF_ENCODINGS},
};

static unsigned take_setting(struct slice *names)
{
    int index = config_find(slice_word(names));
    CHECK(index >= 0);
    return (unsigned)index;
}

static const char *default_text(unsigned index)
{
    const char *initial = config_rows[index].initial;
    /* The table has only the lower bound of this default. */
    if (index == CONFIG_INDEX_cluster_command_bytes_max)
        return "8mb to 64mb";
    return initial[0] == '\0' ? "empty" : initial;
}

static void append_wrapped(struct slice text, struct buffer *out)
{
    size_t column = 0;
    while (text.len > 0) {
        struct slice word = slice_word(&text);
        if (column > 0 && column + 1 + word.len > HELP_COLUMNS) {
            buffer_append_u8(out, '\n');
            column = 0;
        }
        int spaces = column == 0 ? HELP_INDENT : 1;
        buffer_printf(out, "%*s%.*s", spaces, "", (int)word.len, (const char *)word.data);
        column += (size_t)spaces + word.len;
    }
    buffer_append_u8(out, '\n');
}

static void append_topic_help(const struct topic *topic, struct buffer *out)
{
    buffer_printf(out, "\n%s:\n", topic->title);
    for (struct slice names = slice_str(topic->names); names.len > 0;) {
        unsigned index = take_setting(&names);
        const struct config_row *row = &config_rows[index];
        buffer_printf(out, "  --%s", row->name);
        if (row->alias != NULL)
            buffer_printf(out, ", --%s", row->alias);
        buffer_append_u8(out, '\n');
        if (topic->shared_help != NULL)
            continue;
        BUFFER_AUTO struct buffer text = {0};
        buffer_printf(&text, "%s [%s]", row->help, default_text(index));
        append_wrapped(buffer_slice(&text), out);
    }
    if (topic->shared_help != NULL)
        append_wrapped(slice_str(topic->shared_help), out);
}

void config_help(struct buffer *out)
{
    for (size_t i = 0; i < ARRAY_SIZE(topics); i++)
        append_topic_help(&topics[i], out);
}

static void append_bound(enum config_kind kind, int64_t value, struct buffer *out)
{
    static const char *const sizes[] = {"b", "kb", "mb", "gb"};
    const char *unit = kind == KIND_SECONDS ? "s" : kind == KIND_MILLIS ? "ms" : "";
    if (kind == KIND_BYTES) {
        size_t size = 0;
        for (; value > 0 && value % 1024 == 0 && size + 1 < ARRAY_SIZE(sizes); size++)
            value /= 1024;
        unit = sizes[size];
    }
    buffer_printf(out, "%lld%s", (long long)value, unit);
}

/* A shorter form of config_allowed(), whose phrases are part of error replies. */
static void append_values(unsigned index, struct buffer *out)
{
    const struct config_row *row = &config_rows[index];
    /* The parser accepts more, so that server_founding() can refuse it with advice. */
    int64_t max = index == CONFIG_INDEX_expect ? 5 : row->max;
    char allowed[CONFIG_ERROR_BYTES / 2];
    if (row->kind == KIND_BOOL) {
        buffer_append_str(out, "yes, no");
    } else if (max == 0) {
        config_allowed(index, allowed, sizeof(allowed));
        const char *list = strstr(allowed, ": ");
        buffer_append_str(out, list != NULL ? list + 2 : allowed);
    } else if (row->kind == KIND_TEXT || row->kind == KIND_SECRET) {
        buffer_printf(out, "text(%lld)", (long long)max);
    } else if (max == INT64_MAX || max == row->min) {
        buffer_append_str(out, max == row->min ? "only " : "from ");
        append_bound(row->kind, row->min, out);
    } else {
        append_bound(row->kind, row->min, out);
        buffer_append_str(out, "–");
        append_bound(row->kind, max, out);
    }
}

static void append_names(const struct config_row *row, struct buffer *out)
{
    buffer_printf(out, "`%s`", row->name);
    if (row->alias != NULL)
        buffer_printf(out, " (`%s`)", row->alias);
}

static void append_topic_markdown(const struct topic *topic, struct buffer *out)
{
    static const char *const when[] = {
        [WHEN_LIVE] = "live", [WHEN_START] = "restart", [WHEN_BIRTH] = "never"};
    struct slice names = slice_str(topic->names);
    buffer_printf(out, "\n## %s\n\n", topic->title);
    if (topic->shared_help != NULL) {
        buffer_printf(out, "These are accepted with %s: ", topic->shared_help);
        while (names.len > 0) {
            append_names(&config_rows[take_setting(&names)], out);
            buffer_append_str(out, names.len > 0 ? ", " : ".\n");
        }
        return;
    }
    buffer_append_str(
        out, "| Setting | Meaning | Default | Values | Changes |\n|---|---|---|---|---|\n");
    while (names.len > 0) {
        unsigned index = take_setting(&names);
        const struct config_row *row = &config_rows[index];
        buffer_append_str(out, "| ");
        append_names(row, out);
        buffer_printf(out, " | %s | %s | ", row->help, default_text(index));
        append_values(index, out);
        buffer_printf(out, " | %s |\n", when[row->when]);
    }
}

void config_markdown(struct buffer *out)
{
    for (size_t i = 0; i < ARRAY_SIZE(topics); i++)
        append_topic_markdown(&topics[i], out);
}
