#include "cli/cluster_figures.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_text.h"
#include "base/mem.h"
#include "cli/cluster_run.h"
#include "client/fields.h"

#define LINE_BYTES_MAX 128

/* The value of a line "name:value"; false: there is none. */
static bool look_up(struct slice info, const char *name, char to[LINE_BYTES_MAX])
{
    size_t len = strlen(name);
    for (size_t at = 0; at < info.len;) {
        const uint8_t *line = info.data + at;
        const uint8_t *end = memchr(line, '\n', info.len - at);
        size_t bytes = end == NULL ? info.len - at : (size_t)(end - line);
        at += bytes + 1;
        if (bytes > 0 && line[bytes - 1] == '\r')
            bytes--;
        if (bytes <= len || memcmp(line, name, len) != 0 || line[len] != ':' ||
            bytes - len - 1 >= LINE_BYTES_MAX)
            continue;
        memcpy(to, line + len + 1, bytes - len - 1);
        to[bytes - len - 1] = '\0';
        return true;
    }
    return false;
}

void cluster_figures_read(struct slice info, struct cluster_figures *ret_figures)
{
    char text[LINE_BYTES_MAX];
    struct cluster_figures f = {.hit_permille = -1, .read_us = -1, .write_us = -1};
    f.known = look_up(info, "torc_version", text);
    if (f.known)
        snprintf(f.version, sizeof(f.version), "%.*s", FIGURES_VERSION_MAX - 1, text);
    if (look_up(info, "instantaneous_ops_per_sec", text))
        f.requests_per_s = strtoll(text, NULL, 10);
    if (look_up(info, "used_memory_rss", text))
        f.memory_bytes = strtoull(text, NULL, 10);
    if (look_up(info, "history_bytes", text))
        f.history_bytes = strtoull(text, NULL, 10);
    bool any = (look_up(info, "cache_hits", text) && strtoull(text, NULL, 10) > 0) ||
               (look_up(info, "cache_misses", text) && strtoull(text, NULL, 10) > 0);
    if (any && look_up(info, "cache_hit_rate", text))
        f.hit_permille = (int64_t)(strtod(text, NULL) * 1000 + 0.5);
    if (look_up(info, "total_commands_processed", text))
        f.requests = strtoll(text, NULL, 10);
    if (look_up(info, "latency_reads", text) && strtoull(text, NULL, 10) > 0 &&
        look_up(info, "latency_read_p99_us", text))
        f.read_us = strtoll(text, NULL, 10);
    if (look_up(info, "latency_writes", text) && strtoull(text, NULL, 10) > 0 &&
        look_up(info, "latency_write_p99_us", text))
        f.write_us = strtoll(text, NULL, 10);
    *ret_figures = f;
}

static uint64_t look_up_number(struct slice info, const char *name)
{
    char text[LINE_BYTES_MAX];
    return look_up(info, name, text) ? strtoull(text, NULL, 10) : 0;
}

static void append_text(struct slice info, const char *name, const char *as, struct buffer *out)
{
    char text[LINE_BYTES_MAX];
    bool known = look_up(info, name, text) && json_text_is_utf8(slice_str(text));
    buffer_printf(out, ",\"%s\":", as);
    json_text_append(out, slice_str(known ? text : ""));
}

/* Of all databases and keyspaces: lines "db0:keys=12,expires=..." and "keyspace_NAME:keys=...". */
static uint64_t count_keys(struct slice info)
{
    static const char mark[] = ":keys=";
    size_t len = sizeof(mark) - 1;
    uint64_t keys = 0;
    for (size_t at = 0; at + len < info.len; at++) {
        if (memcmp(info.data + at, mark, len) != 0)
            continue;
        uint64_t here = 0;
        for (at += len; at < info.len && info.data[at] >= '0' && info.data[at] <= '9'; at++)
            here = here * 10 + (uint64_t)(info.data[at] - '0');
        keys += here;
    }
    return keys;
}

int cluster_figures_health(struct slice page, struct slice *ret_reason)
{
    static const struct {
        const char *word;
        int code;
    } words[] = {{"ok", CLI_OK}, {"degraded", CLUSTER_EXIT_DEGRADED}, {"down", CLUSTER_EXIT_DOWN}};
    static const char name[] = "\nhealth ";
    const char *at = memmem(page.data, page.len, name, sizeof(name) - 1);
    *ret_reason = slice_make(NULL, 0);
    if (at == NULL)
        return CLI_OK;
    const char *end = (const char *)page.data + page.len;
    for (at += sizeof(name) - 1; at < end && *at == ' ';)
        at++;
    const char *stop = memchr(at, '\n', (size_t)(end - at));
    size_t len = (size_t)((stop == NULL ? end : stop) - at);
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
        size_t word = strlen(words[i].word);
        if (len < word || memcmp(at, words[i].word, word) != 0)
            continue;
        bool more = len > word + 2 && (at[word] == ':' || at[word] == ';');
        *ret_reason = more ? slice_make(at + word + 2, len - word - 2) : slice_make(NULL, 0);
        return words[i].code;
    }
    return CLI_OK;
}

int cluster_figures_alone(struct slice info, struct slice page, struct buffer *out)
{
    static const struct {
        const char *name, *as;
    } numbers[] = {
        {"uptime_in_seconds", "uptime_s"},
        {"tcp_port", "port"},
        {"used_memory_rss", "memory_bytes"},
        {"total_system_memory", "memory_bytes_max"},
        {"connected_clients", "clients"},
        {"total_commands_processed", "commands"},
        {"instantaneous_ops_per_sec", "requests_per_s"},
    };
    struct slice reason;
    int code = cluster_figures_health(page, &reason);
    bool loading = look_up_number(info, "loading") != 0;
    buffer_printf(out, "{\"health\":\"%s\",\"reasons\":[",
                  code == CLUSTER_EXIT_DOWN       ? "down"
                  : code == CLUSTER_EXIT_DEGRADED ? "degraded"
                                                  : "ok");
    if (reason.len > 0)
        json_text_append(out, reason);
    buffer_append_str(out, "]");
    append_text(info, "node_id", "self", out);
    append_text(info, "torc_version", "version", out);
    append_text(info, "fsync", "fsync", out);
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
        buffer_printf(out, ",\"%s\":%llu", numbers[i].as,
                      (unsigned long long)look_up_number(info, numbers[i].name));
    uint64_t expires_s = look_up_number(info, "tls_certificate_expires_s");
    if (expires_s > 0)
        buffer_printf(out, ",\"certificate_expires_s\":%llu", (unsigned long long)expires_s);
    if (!loading)
        buffer_printf(out, ",\"keys\":%llu", (unsigned long long)count_keys(info));
    buffer_append_str(out, "}\n");
    return code;
}

/* Over a connection of its own. */
static bool ask(const struct client *through, const struct address *address, size_t argc,
                const struct slice *argv, struct resp_reply *ret_reply)
{
    struct failure failure;
    struct client client = {
        .address = *address,
        .secure = through->secure,
        .user = through->user,
        .password = through->password,
        .protocol = 2,
        .timeout_ms = FIGURES_TIMEOUT_MS,
    };
    int st = client_call(&client, argc, argv, &failure, ret_reply);
    client_disconnect(&client);
    return st == 0;
}

static bool ask_figures(const struct client *through, const struct address *address,
                        struct cluster_figures *f)
{
    struct resp_reply reply;
    if (!ask(through, address, 1, (struct slice[]){slice_str("INFO")}, &reply))
        return false;
    if (reply.data != NULL && reply.type != RESP_REPLY_ERROR)
        cluster_figures_read(resp_reply_text(&reply), f);
    resp_reply_free(&reply);
    return true;
}

bool cluster_figures_name(struct slice nodes, const char *id, char *ret_name, size_t size)
{
    const uint8_t *line = id[0] == '\0' ? NULL : memmem(nodes.data, nodes.len, id, strlen(id));
    if (line == NULL || (line > nodes.data && line[-1] != '\n'))
        return false;
    struct slice rest = slice_make(line, (size_t)(nodes.data + nodes.len - line));
    slice_word(&rest);
    struct slice address = slice_word(&rest);
    const uint8_t *comma = address.len == 0 ? NULL : memchr(address.data, ',', address.len);
    size_t len = comma == NULL ? 0 : (size_t)(address.data + address.len - comma - 1);
    if (len == 0 || len >= size)
        return false;
    memcpy(ret_name, comma + 1, len);
    ret_name[len] = '\0';
    return true;
}

/* At its IP address; where its certificate is not for that, by the name that clients are told. */
static void ask_member(const struct client *through, const struct resp_reply *m,
                       struct cluster_figures *f)
{
    struct failure failure;
    struct resp_reply nodes;
    struct address address;
    if (address_parse(fields_text(m, "address"), &failure, &address) < 0 ||
        ask_figures(through, &address, f) || !through->secure.on ||
        !ask(through, &through->address, 2,
             (struct slice[]){slice_str("CLUSTER"), slice_str("NODES")}, &nodes))
        return;
    if (nodes.data != NULL && cluster_figures_name(resp_reply_text(&nodes), fields_text(m, "id"),
                                                   address.host, sizeof(address.host)))
        ask_figures(through, &address, f);
    resp_reply_free(&nodes);
}

struct cluster_figures *cluster_figures_gather(const struct client *through,
                                               const struct resp_reply *status, size_t *ret_count)
{
    size_t count = fields_count(status, "members");
    struct cluster_figures *all = mem_zalloc((count + 1) * sizeof(*all));
    for (size_t i = 0; i < count && i < FIGURES_MEMBERS_MAX; i++) {
        const struct resp_reply *m = fields_item(status, "members", i);
        if (strcmp(fields_text(m, "reach"), "alive") == 0)
            ask_member(through, m, &all[i]);
    }
    *ret_count = count;
    return all;
}
