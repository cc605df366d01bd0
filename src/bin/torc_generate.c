/* Writes what is made from tables: `torc-generate commands` and the like, see main(), prints one of
 * them. tools/generate puts each where it belongs, and adds the functions of the completion.
 * Runs at build time only; it reads the table of commands itself and links no handler. */
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/json_text.h"
#include "catalog/command.h"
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
            complexity, summary, syntax)                                                      \
    {name, group, since, complexity, summary, syntax, row_container},
#define CMD(...)               ROW(false, __VA_ARGS__)
#define CONTAINER(...)         ROW(true, __VA_ARGS__)
#define SUB(of_container, ...) ROW(false, __VA_ARGS__)
#include "catalog/commands.def"
#undef ROW
};

static const struct {
    enum command_group group;
    const char *title, *text;
} groups[] = {
    {GROUP_PLAIN, "Plain verbs", "Torc's own words for the basics, and what needs keys in order."},
    {GROUP_STRING, "Strings", "As Redis 7.0 has them."},
    {GROUP_BITMAP, "Bits", "As Redis 7.0 has them."},
    {GROUP_GENERIC, "Keys", "As Redis 7.0 has them."},
    {GROUP_TRANSACTIONS, "Transactions", "Atomic over all keys of the node."},
    {GROUP_PUBSUB, "Publish and subscribe",
     "As Redis 7.0 has them, at any node; [pubsub.md](pubsub.md) says what is promised."},
    {GROUP_CONNECTION, "Connection", "About the connection that sends them, and the others."},
    {GROUP_SERVER, "Server", "Figures, settings, snapshots."},
    {GROUP_CLUSTER, "Cluster",
     "What clients of Redis Cluster ask, and Torc's own words for members, partitions and "
     "keyspaces.\n"
     "A node is named by its name, its id, a beginning of either, or `myself`."},
    {GROUP_SCRIPTING, "Scripts",
     "As Redis 7.0 has them, at any node; [scripts.md](scripts.md) says what they can call, and "
     "their limits."},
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

static void append_command(struct buffer *out, const struct entry *e)
{
    BUFFER_AUTO struct buffer call = {0};
    append_typed_name(&call, e->name);
    if (e->syntax[0] != '\0')
        buffer_printf(&call, " %s", e->syntax);
    buffer_append_u8(&call, '\0');
    buffer_append_str(out, "| ");
    append_cell(out, (const char *)call.data, true);
    buffer_append_str(out, " | ");
    append_cell(out, e->summary, false);
    buffer_printf(out, " | %s | %s |\n", e->complexity, e->since);
}

static void print_commands(struct buffer *out)
{
    buffer_append_str(out,
                      "# Commands\n\n"
                      "Made from `src/catalog/commands.def` by `tools/generate`; do not edit.\n\n"
                      "`Since` names the version of Redis whose command this is, or 0.1.0 of Torc "
                      "for Torc's own.\nWhere a reply differs from Redis', "
                      "[deviations.md](deviations.md) says so.\n");
    for (size_t g = 0; g < ARRAY_SIZE(groups); g++) {
        buffer_printf(out, "\n## %s\n\n%s\n\n", groups[g].title, groups[g].text);
        buffer_append_str(out, "| Command | Does | Cost | Since |\n|---|---|---|---|\n");
        for (size_t i = 0; i < ARRAY_SIZE(entries); i++)
            if (entries[i].group == groups[g].group && !entries[i].container)
                append_command(out, &entries[i]);
    }
}

static void print_settings(struct buffer *out)
{
    buffer_append_str(out, "# Settings\n\n"
                           "Made from `src/node/config_table.h` by `tools/generate`; do not "
                           "edit.\n\n"
                           "A setting is taken from the flag, else the environment, else the "
                           "file, else its default.\nThe file holds lines `name = value`; sizes "
                           "take `kb`, `mb`, `gb`, times `ms`, `s`, `m`, `h`, `d`.\n"
                           "A comment is a line of its own that begins with `#` or `;`: behind a "
                           "value they are part of the value.\n"
                           "The file is UTF-8, or UTF-16 as Windows saves it; `CONFIG REWRITE` "
                           "writes UTF-8.\n\n");
    config_markdown(out);
    while (out->len > 1 && out->data[out->len - 2] == '\n')
        out->len--;
}

/* --- messages between nodes, for ARCHITECTURE.md --- */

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
    append_messages(out, "In frames over TCP (`src/wire/messages.def`):", link_messages,
                    ARRAY_SIZE(link_messages));
    append_messages(out, "Between members, by UDP and for `sync` by TCP (`src/wire/members.def`):",
                    datagram_messages, ARRAY_SIZE(datagram_messages));
    buffer_append_str(out, "\n");
}

/* --- metrics --- */

static void print_metrics(struct buffer *out)
{
    static const char *const rows[][4] = {
#define METRIC(id, type, name, labels, help) {name, #type, labels, help},
#include "run/metrics.def"
    };
    buffer_append_str(out, "\n| Metric | Type | Labels | Is |\n|---|---|---|---|\n");
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        buffer_append_str(out, "| ");
        append_cell(out, rows[i][0], true);
        buffer_printf(out, " | %s |%s", rows[i][1], rows[i][2][0] != '\0' ? " " : "");
        if (rows[i][2][0] != '\0')
            append_cell(out, rows[i][2], true);
        buffer_append_str(out, " | ");
        append_cell(out, rows[i][3], false);
        buffer_append_str(out, " |\n");
    }
    buffer_append_str(out, "\n");
}

struct panel {
    const char *title, *unit, *query, *legend; /* unit NULL: a row of them begins */
};

static const struct panel panels[] = {
#define SECTION(title)                    {title, NULL, NULL, NULL},
#define PANEL(title, unit, query, legend) {title, unit, query, legend},
#define METRIC(...)
#include "run/metrics.def"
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
        "  \"description\": \"Made from src/run/metrics.def by tools/generate.\",\n"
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
#define X(action, first, second, words_max, syntax, help) {first, second},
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
        if (verbs[i][1][0] == '\0' && !is_entry(verbs[i][0], ""))
            buffer_printf(out, " %s", verbs[i][0]);
    for (size_t i = 0; i < ARRAY_SIZE(entries); i++)
        if (strchr(entries[i].name, '|') == NULL)
            buffer_printf(out, " %s", entries[i].name);
}

static void append_sub_words(struct buffer *out)
{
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
                        "commands|settings|completion|messages|metrics|dashboard\n");
        return 2;
    }
    return fwrite(out.data, 1, out.len, stdout) == out.len && fflush(stdout) == 0 ? 0 : 1;
}
