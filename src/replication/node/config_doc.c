/* Settings judged together, and described for people. */
#include <ctype.h>
#include <stdio.h>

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

static void append_default(const struct config_row *row, struct buffer *out)
{
    buffer_append_str(out, row->initial[0] == '\0' ? "empty" : row->initial);
}

void config_help(struct buffer *out)
{
    for (unsigned i = 0; i < CONFIG_COUNT; i++) {
        const struct config_row *row = &config_rows[i];
        buffer_printf(out, "  --%s", row->name);
        if (row->alias != NULL)
            buffer_printf(out, ", --%s", row->alias);
        buffer_printf(out, "\n      %s [", row->help);
        append_default(row, out);
        buffer_append_str(out, "]\n");
    }
}

static void append_environment_name(const char *name, struct buffer *out)
{
    buffer_append_str(out, "TORC_");
    for (; *name != '\0'; name++)
        buffer_append_u8(out, *name == '-' ? '_' : (uint8_t)toupper(*name));
}

void config_markdown(struct buffer *out)
{
    static const char *const when[] = {
        [WHEN_LIVE] = "any time (`CONFIG SET`)",
        [WHEN_START] = "at start",
        [WHEN_BIRTH] = "when the data directory is made",
    };
    for (unsigned i = 0; i < CONFIG_COUNT; i++) {
        const struct config_row *row = &config_rows[i];
        char allowed[CONFIG_ERROR_BYTES / 2];
        config_allowed(i, allowed, sizeof(allowed));
        /* The parser accepts more, so that server_founding() can refuse it with advice. */
        if (i == CONFIG_INDEX_expect)
            snprintf(allowed, sizeof(allowed), "a number between 0 and 5 inclusive");
        buffer_printf(out, "### `%s`\n\n", row->name);
        buffer_append_u8(out, (uint8_t)toupper(row->help[0]));
        buffer_printf(out, "%s.\n\n- Default: `%s`\n- Value: %s\n- May change: %s\n", row->help + 1,
                      row->initial[0] == '\0' ? "\"\"" : row->initial, allowed, when[row->when]);
        buffer_printf(out, "- Flag `--%s`, environment `", row->name);
        append_environment_name(row->name, out);
        buffer_append_str(out, "`");
        if (row->alias != NULL)
            buffer_printf(out, ", Redis' name `%s`", row->alias);
        buffer_append_str(out, "\n\n");
    }
}
