/* Writes what is made from tables: `torc-generate commands` and the like, see main(), prints one of
 * them. tools/generate puts each where it belongs, and adds the functions of the completion.
 * Runs at build time only; it reads the table of commands itself and links no handler. */
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/json_text.h"
#include "catalog/command.h"
#include "client/options.h"
#include "cluster/state/cluster_setting.h"
#include "node/config.h"
#include "wire/member_message.h"
#include "wire/message.h"

struct entry {
    const char *name;
    enum command_group group;
    const char *since, *complexity, *summary, *syntax;
    bool container;
};

static const struct entry entries[] = {
#define ROW(row_container, name, does, arity, flags, first, last, step, access, group, since, \
            complexity, summary, syntax, ...)                                                 \
    {name, group, since, complexity, summary, syntax, row_container},
#define CMD(...)               ROW(false, __VA_ARGS__)
#define CONTAINER(...)         ROW(true, __VA_ARGS__)
#define SUB(of_container, ...) ROW(false, __VA_ARGS__)
#include "catalog/commands.def"
#undef ROW
};

static const struct {
    const char *title;
    enum command_group group;
    bool syntax_only; /* Redis' commands of this group do what they do in Redis */
} groups[] = {
    {"Keys and values", GROUP_PLAIN, false},
    {"Strings", GROUP_STRING, true},
    {"Bits", GROUP_BITMAP, true},
    {"Hashes", GROUP_HASH, true},
    {"Lists", GROUP_LIST, true},
    {"Sets", GROUP_SET, true},
    {"Sorted sets", GROUP_ZSET, true},
    {"Streams", GROUP_STREAM, true},
    {"Geospatial", GROUP_GEO, true},
    {"HyperLogLogs", GROUP_HYPERLOGLOG, true},
    {"Transactions", GROUP_TRANSACTIONS, true},
    {"Publish and subscribe", GROUP_PUBSUB, true},
    {"Keys", GROUP_GENERIC, false},
    {"Scripts", GROUP_SCRIPTING, false},
    {"Connection", GROUP_CONNECTION, false},
    {"Server", GROUP_SERVER, false},
    {"Cluster", GROUP_CLUSTER, false},
    {"etcd's store", GROUP_ETCD, false},
};

/* "config|set" as a person types it: "CONFIG SET". */
static void append_typed_name(struct buffer *out, const char *name)
{
    for (; *name != '\0'; name++) {
        char c = *name;
        if (c == '|')
            c = ' ';
        else if (c >= 'a' && c <= 'z')
            c = (char)(c - 'a' + 'A');
        buffer_append_u8(out, (uint8_t)c);
    }
}

/* Inside a table's cell | ends the cell, and < begins a tag. */
static void append_cell(struct buffer *out, const char *text, bool code)
{
    if (code)
        buffer_append_u8(out, '`');
    for (; *text != '\0'; text++) {
        if (*text == '|')
            buffer_append_u8(out, '\\');
        if (*text == '<' && !code)
            buffer_append_u8(out, '\\');
        buffer_append_u8(out, (uint8_t)*text);
    }
    if (code)
        buffer_append_u8(out, '`');
}

/* Torc's own commands carry its version, 0.x. So does SENTINEL, which redis-server lacks. */
static bool is_own(const struct entry *e)
{
    return e->since[0] == '0' && strstr(e->name, "sentinel|") == NULL;
}

/* Commands that only nodes and torc's verbs send. BACKUP REPORT is also for operators. */
static bool is_internal(const struct entry *e)
{
    static const char *const names[] = {
        "hpurge",     "restorerows",        "backup|begin",   "backup|read",
        "backup|end", "backup|endsessions", "backup|cluster", "backup|users",
        "etcd|read",  "etcd|write",         "etcd|free",      "etcd|events",
        "etcd|due",   "etcd|upkeep",
    };
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        if (strcmp(e->name, names[i]) == 0)
            return true;
    return false;
}

static void append_command(struct buffer *out, const struct entry *e, bool syntax_only)
{
    buffer_append_str(out, "- `");
    append_typed_name(out, e->name);
    buffer_printf(out, "%s%s`", e->syntax[0] != '\0' ? " " : "", e->syntax);
    if (!syntax_only) {
        buffer_append_str(out, ": ");
        append_cell(out, e->summary, false);
        buffer_append_u8(out, '.');
    }
    buffer_append_u8(out, '\n');
}

static void append_title(struct buffer *out, const char *title, const char *table)
{
    buffer_printf(out, "# %s\n\n<!-- Generated from %s by tools/generate. Do not edit. -->\n\n",
                  title, table);
}

static void append_groups(struct buffer *out, bool own)
{
    for (size_t g = 0; g < ARRAY_SIZE(groups); g++) {
        bool titled = false;
        for (size_t i = 0; i < ARRAY_SIZE(entries); i++) {
            const struct entry *e = &entries[i];
            if (e->group != groups[g].group || is_own(e) != own || e->container || is_internal(e) ||
                strstr(e->name, "|help") != NULL)
                continue;
            if (!titled)
                buffer_printf(out, "\n### %s%s\n\n", groups[g].title, own ? " (Torc)" : "");
            titled = true;
            append_command(out, e, !own && groups[g].syntax_only);
        }
    }
}

static void print_commands(struct buffer *out)
{
    append_groups(out, true);
    buffer_append_str(out, "\n## Redis' commands\n");
    append_groups(out, false);
    buffer_append_str(out,
                      "\n## Internal commands\n\n"
                      "Nodes, the etcd port and the verbs of `torc` send these. You may see them "
                      "in logs and statistics, or need to allow them in an ACL rule.\n\n");
    for (size_t i = 0; i < ARRAY_SIZE(entries); i++)
        if (is_internal(&entries[i]))
            append_command(out, &entries[i], false);
    buffer_append_u8(out, '\n');
}

static void append_cluster_settings(struct buffer *out)
{
    static const struct {
        uint64_t initial;
        const char *help;
    } rows[] = {
#define X(NAME, name, kind, initial, min, max, help) {initial, help},
        CLUSTER_SETTING_TABLE(X)
#undef X
    };
    buffer_append_str(out, "\n## Cluster settings\n\n"
                           "The cluster log stores these for all nodes. `CLUSTER SET name value` "
                           "at any node changes one, and `CLUSTER GET` shows them.\n\n"
                           "| Setting | Meaning | Default | Value |\n|---|---|---|---|\n");
    for (enum cluster_setting_id id = 0; id < CLUSTER_SETTING_COUNT; id++) {
        char initial[32], allowed[128];
        cluster_setting_format(id, rows[id].initial, initial);
        cluster_setting_allowed(id, allowed, sizeof(allowed));
        buffer_printf(out, "| `%s` | ", cluster_setting_name(id));
        append_cell(out, rows[id].help, false);
        buffer_printf(out, " | `%s` | %s |\n", initial[0] != '\0' ? initial : "\"\"", allowed);
    }
}

static void print_settings(struct buffer *out)
{
    config_markdown(out);
    append_cluster_settings(out);
    buffer_append_u8(out, '\n');
}

/* --- the verbs and options of torc --- */

static void append_verbs(struct buffer *out)
{
    static const struct {
        const char *first, *second, *syntax, *help;
    } rows[] = {
#define X(action, first, second, words_max, syntax, help, ...) {first, second, syntax, help},
#include "cli/verbs.def"
#undef X
    };
    buffer_append_str(out, "\n## Verbs\n\n| Verb | Arguments | Description |\n|---|---|---|\n");
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        buffer_printf(out, "| `%s%s%s` | ", rows[i].first, rows[i].second[0] != '\0' ? " " : "",
                      rows[i].second);
        append_cell(out, rows[i].syntax, true);
        buffer_append_str(out, " | ");
        append_cell(out, rows[i].help, false);
        buffer_append_str(out, " |\n");
    }
}

static void append_options(struct buffer *out, enum options_section section, const char *title)
{
    static const struct {
        const char *name, *argument, *verbs, *help;
        enum options_section section;
        char letter;
    } rows[] = {
#define X(id, name, letter, argument, section, verbs, help) \
    {name, argument, verbs, help, OPTIONS_##section, letter},
#include "client/options.def"
#undef X
    };
    buffer_printf(
        out, "\n### %s\n\n| Option | Value | Description | Taken by |\n|---|---|---|---|\n", title);
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        if (rows[i].section != section)
            continue;
        buffer_append_str(out, "| ");
        if (rows[i].letter != 0)
            buffer_printf(out, "`-%c`, ", rows[i].letter);
        buffer_printf(out, "`--%s` | ", rows[i].name);
        if (rows[i].argument != NULL)
            append_cell(out, rows[i].argument, true);
        buffer_append_str(out, " | ");
        append_cell(out, rows[i].help, false);
        buffer_printf(out, " | %s |\n", rows[i].verbs != NULL ? rows[i].verbs : "all");
    }
}

static void print_torc(struct buffer *out)
{
    append_title(out, "The `torc` tool", "src/tool/cli/verbs.def and src/tool/client/options.def");
    buffer_append_str(
        out, "`torc [options] command [argument ...]` sends one [command](commands.md) to "
             "a server, or runs one of the verbs below.\n\n"
             "```console\n$ torc -h 127.0.0.1:7400 set planet mars\nOK\n"
             "$ echo 'get planet' | torc -h 127.0.0.1:7400\n\"mars\"\n```\n\n"
             "Without a command, `torc` reads commands at a prompt or from a pipe.\n"
             "`torc VERB --help` shows one verb's options, an example and its exit codes.\n\n"
             "An argument `-` is read from standard input, except as the start of a "
             "range. `torc -- COMMAND` sends a command that has the name of a verb.\n");
    append_verbs(out);
    buffer_append_str(out, "\n## Options\n\n"
                           "General options go before the command, the others after their verb. An "
                           "option that would have no effect is refused, or gets a warning.\n"
                           "In the last column, " OPTIONS_COMMAND
                           " is one command for the server, and " OPTIONS_PROMPT
                           " is `torc` without a command.\n");
    append_options(out, OPTIONS_GENERAL, "General");
    append_options(out, OPTIONS_FILES, "[Import and export](import.md)");
    append_options(out, OPTIONS_WATCH, "[Watch](../develop/events.md)");
    append_options(out, OPTIONS_CLUSTER,
                   "[Cluster](../operations/cluster.md) and [etcd](../develop/etcd.md)");
    append_options(out, OPTIONS_BENCH, "[Bench](#measure-a-server)");
    append_options(out, OPTIONS_BACKUP, "[Backup](../operations/backup.md)");
}

/* --- messages between nodes, for src/common/wire/README.md --- */

struct message_row {
    const char *name, *sender, *receiver, *purpose;
};

static const struct message_row link_messages[] = {
#define X(code, NAME, name, sender, receiver, purpose) {#name, sender, receiver, purpose},
    MESSAGE_TABLE(X)
#undef X
};

static const struct message_row datagram_messages[] = {
#define X(code, NAME, name, sender, receiver, purpose) {#name, sender, receiver, purpose},
    MEMBER_TABLE(X)
#undef X
};

static void append_messages(struct buffer *out, const char *title, const struct message_row *rows,
                            size_t count)
{
    buffer_printf(out, "\n%s\n\n| Message | Sender | Receiver | Purpose |\n|---|---|---|---|\n",
                  title);
    for (size_t i = 0; i < count; i++) {
        const char *const cells[] = {rows[i].sender, rows[i].receiver, rows[i].purpose};
        buffer_append_str(out, "| ");
        append_cell(out, rows[i].name, true);
        for (size_t k = 0; k < ARRAY_SIZE(cells); k++) {
            buffer_append_str(out, " | ");
            append_cell(out, cells[k], false);
        }
        buffer_append_str(out, " |\n");
    }
}

static void print_messages(struct buffer *out)
{
    append_messages(out, "In frames over TCP (`src/common/wire/messages.def`):", link_messages,
                    ARRAY_SIZE(link_messages));
    append_messages(
        out, "Between members, by UDP and for `sync` by TCP (`src/common/wire/members.def`):",
        datagram_messages, ARRAY_SIZE(datagram_messages));
    buffer_append_str(out, "\n");
}

/* --- metrics --- */

static void print_metrics(struct buffer *out)
{
    static const char *const rows[][4] = {
#define SECTION(title)                       {title},
#define METRIC(id, type, name, labels, help) {name, #type, labels, help},
#include "run/http/metrics.def"
    };
    append_title(out, "Metrics", "src/runtime/run/http/metrics.def");
    buffer_append_str(
        out,
        "A node with `http-address` serves these metrics at `/metrics`, in Prometheus' format:\n\n"
        "```console\n$ curl -s http://127.0.0.1:7402/metrics | grep '^torc_ready'\n"
        "torc_ready 1\n```\n\n"
        "[Monitoring](../operations/monitoring.md) shows how to scrape them.\n\n"
        "Every node reports its own view of cluster-wide values such as "
        "`torc_partitions_unserved`, so take their maximum, not their sum.\n"
        "Counters start at 0 when a node starts, and after `CONFIG RESETSTAT`.\n");
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        if (rows[i][1] == NULL) {
            buffer_printf(out,
                          "\n## %s\n\n| Metric | Type | Labels | Meaning |\n|---|---|---|---|\n",
                          rows[i][0]);
            continue;
        }
        buffer_printf(out, "| `%s` | %s | ", rows[i][0], rows[i][1]);
        append_cell(out, rows[i][2], rows[i][2][0] != '\0');
        buffer_append_str(out, " | ");
        append_cell(out, rows[i][3], false);
        buffer_append_str(out, " |\n");
    }
}

struct panel {
    const char *title, *unit, *query, *legend; /* unit NULL: a row of them begins */
};

static const struct panel panels[] = {
#define SECTION(title)                    {title, NULL, NULL, NULL},
#define PANEL(title, unit, query, legend) {title, unit, query, legend},
#define METRIC(...)
#include "run/http/metrics.def"
};

/* With what stands for `$of` and `$t` in Grafana. */
static void append_query(struct buffer *out, const char *query)
{
    BUFFER_AUTO struct buffer text = {0};
    for (; *query != '\0'; query++) {
        if (strncmp(query, "$of", 3) == 0) {
            buffer_append_str(&text, "job=~\"$job\",instance=~\"$instance\"");
            query += 2;
        } else if (strncmp(query, "[$t]", 4) == 0) {
            buffer_append_str(&text, "[$__rate_interval]");
            query += 3;
        } else {
            buffer_append_u8(&text, (uint8_t)*query);
        }
    }
    json_text_append(out, buffer_slice(&text));
}

#define PANEL_COLUMNS 3
#define PANEL_WIDTH   8 /* of Grafana's 24 */
#define PANEL_HEIGHT  7

static void append_panel(struct buffer *out, const struct panel *p, unsigned id, unsigned column,
                         unsigned y)
{
    buffer_printf(out, "    {\"id\": %u, \"type\": \"%s\", \"title\": ", id,
                  p->unit == NULL ? "row" : "timeseries");
    json_text_append(out, slice_str(p->title));
    if (p->unit == NULL) {
        buffer_printf(out,
                      ", \"collapsed\": false, \"panels\": [], \"gridPos\": {\"x\": 0, \"y\": %u, "
                      "\"w\": 24, \"h\": 1}}",
                      y);
        return;
    }
    buffer_printf(out,
                  ", \"gridPos\": {\"x\": %u, \"y\": %u, \"w\": %u, \"h\": %u},\n"
                  "     \"datasource\": {\"type\": \"prometheus\", \"uid\": \"${datasource}\"},\n"
                  "     \"fieldConfig\": {\"defaults\": {\"unit\": \"%s\"}, \"overrides\": []},\n"
                  "     \"targets\": [{\"refId\": \"A\", \"legendFormat\": ",
                  column * PANEL_WIDTH, y, PANEL_WIDTH, PANEL_HEIGHT, p->unit);
    json_text_append(out, slice_str(p->legend));
    /* Grafana makes $__rate_interval four times this. Without it, it assumes a scrape each 15 s,
     * and has no two samples for a rate at Prometheus' default of a minute. */
    if (strstr(p->query, "[$t]") != NULL)
        buffer_append_str(out, ", \"interval\": \"1m\"");
    buffer_append_str(out, ",\n       \"expr\": ");
    append_query(out, p->query);
    buffer_append_str(out, "}]}");
}

static void print_dashboard(struct buffer *out)
{
    unsigned column = 0, y = 0;
    buffer_append_str(
        out,
        "{\n  \"title\": \"Torc\",\n  \"uid\": \"torc\",\n  \"tags\": [\"torc\"],\n"
        "  \"description\": \"Made from src/runtime/run/http/metrics.def by tools/generate.\",\n"
        "  \"schemaVersion\": 37,\n  \"editable\": true,\n  \"refresh\": \"10s\",\n"
        "  \"time\": {\"from\": \"now-1h\", \"to\": \"now\"},\n  \"templating\": {\"list\": [\n"
        "    {\"name\": \"datasource\", \"type\": \"datasource\", \"query\": \"prometheus\"},\n"
        "    {\"name\": \"job\", \"type\": \"query\", \"refresh\": 2, \"multi\": true, "
        "\"includeAll\": true,\n     \"datasource\": {\"type\": \"prometheus\", \"uid\": "
        "\"${datasource}\"}, \"query\": \"label_values(torc_build_info, job)\"},\n"
        "    {\"name\": \"instance\", \"type\": \"query\", \"refresh\": 2, \"multi\": true, "
        "\"includeAll\": true,\n     \"datasource\": {\"type\": \"prometheus\", \"uid\": "
        "\"${datasource}\"}, \"query\": \"label_values(torc_build_info{job=~\\\"$job\\\"}, "
        "instance)\"}\n  ]},\n  \"panels\": [\n");
    for (unsigned i = 0; i < ARRAY_SIZE(panels); i++) {
        bool row = panels[i].unit == NULL;
        if (column == PANEL_COLUMNS || (row && column > 0)) {
            column = 0;
            y += PANEL_HEIGHT;
        }
        buffer_append_str(out, i == 0 ? "" : ",\n");
        append_panel(out, &panels[i], i + 1, column, y);
        y += row;
        column += !row;
    }
    buffer_append_str(out, "\n  ]\n}\n");
}

/* --- completion --- */

/* What the client does itself: first words, and second ones, "" where there is none. */
static const char *const verbs[][2] = {
#define X(action, first, second, words_max, syntax, help, ...) {first, second},
#include "cli/verbs.def"
#undef X
};

static bool is_entry(const char *first, const char *second)
{
    char name[64];
    snprintf(name, sizeof(name), "%s%s%s", first, second[0] != '\0' ? "|" : "", second);
    for (size_t i = 0; i < ARRAY_SIZE(entries); i++)
        if (strcmp(entries[i].name, name) == 0)
            return true;
    return false;
}

static void append_first_words(struct buffer *out)
{
    for (size_t i = 0; i < ARRAY_SIZE(verbs); i++)
        if (!is_entry(verbs[i][0], ""))
            buffer_printf(out, " %s", verbs[i][0]);
    for (size_t i = 0; i < ARRAY_SIZE(entries); i++)
        if (strchr(entries[i].name, '|') == NULL)
            buffer_printf(out, " %s", entries[i].name);
}

static void append_sub_words(struct buffer *out)
{
    for (size_t i = 0; i < ARRAY_SIZE(verbs); i++)
        if (verbs[i][1][0] != '\0' && !is_entry(verbs[i][0], ""))
            buffer_printf(out, "    [%s]=\"%s\"\n", verbs[i][0], verbs[i][1]);
    for (size_t i = 0; i < ARRAY_SIZE(entries); i++) {
        size_t len = strlen(entries[i].name);
        bool any = false;
        for (size_t k = i + 1; k < ARRAY_SIZE(entries); k++) {
            if (strncmp(entries[k].name, entries[i].name, len) != 0 || entries[k].name[len] != '|')
                continue;
            if (!any)
                buffer_printf(out, "    [%s]=\"", entries[i].name);
            buffer_printf(out, "%s%s", any ? " " : "", entries[k].name + len + 1);
            any = true;
        }
        for (size_t k = 0; any && k < ARRAY_SIZE(verbs); k++)
            if (strcmp(verbs[k][0], entries[i].name) == 0 && verbs[k][1][0] != '\0' &&
                !is_entry(verbs[k][0], verbs[k][1]))
                buffer_printf(out, " %s", verbs[k][1]);
        if (any)
            buffer_append_str(out, "\"\n");
    }
}

static void print_completion(struct buffer *out)
{
    buffer_append_str(out, "# Completion of torc and torcd for bash.\n"
                           "# Made from the tables of commands and settings by tools/generate; "
                           "do not edit.\n"
                           "\n_torc_commands=\"help batch");
    append_first_words(out);
    buffer_append_str(out, "\"\ndeclare -gA _torc_subcommands=(\n");
    append_sub_words(out);
    buffer_append_str(out, ")\n_torcd_settings=\"");
    for (unsigned i = 0; i < CONFIG_COUNT; i++)
        buffer_printf(out, "%s--%s", i == 0 ? "" : " ", config_name(i));
    buffer_append_str(out, "\"\n\n");
}

int main(int argc, char **argv)
{
    BUFFER_AUTO struct buffer out = {0};
    const char *what = argc == 2 ? argv[1] : "";
    if (strcmp(what, "commands") == 0) {
        print_commands(&out);
    } else if (strcmp(what, "settings") == 0) {
        print_settings(&out);
    } else if (strcmp(what, "torc") == 0) {
        print_torc(&out);
    } else if (strcmp(what, "completion") == 0) {
        print_completion(&out);
    } else if (strcmp(what, "messages") == 0) {
        print_messages(&out);
    } else if (strcmp(what, "metrics") == 0) {
        print_metrics(&out);
    } else if (strcmp(what, "dashboard") == 0) {
        print_dashboard(&out);
    } else {
        fprintf(stderr, "usage: torc-generate "
                        "commands|settings|torc|completion|messages|metrics|dashboard\n");
        return 2;
    }
    return fwrite(out.data, 1, out.len, stdout) == out.len && fflush(stdout) == 0 ? 0 : 1;
}
