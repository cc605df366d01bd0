#include "cli/top.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/check.h"
#include "client/fields.h"
#include "client/format.h"
#include "client/interrupt.h"
#include "client/layout.h"
#include "client/quote.h"

#define EVERY_MS    1000
#define ONCE_ROUNDS 3
#define KEY_ROWS    20 /* other lists get a quarter as many */
#define COLUMNS_MAX 9
#define PIPE_WIDTH  240 /* a key gets a third of the width */

/* clang-format off */
static const struct list {
    const char *name;
    struct {
        const char *field, *title;
    } columns[COLUMNS_MAX];
} lists[] = {
    {"keys", {{"key", "KEY"}, {"keyspace", "DB"}, {"per_s", "REQ/S"}, {"writes_per_s", "WRITES/S"},
              {"client", "TOP CLIENT"}, {"client_per_s", "ITS REQ/S"}, {"node", "NODE"},
              {"name", "NAME"}, {"partition", "PARTITION"}}},
    {"clients", {{"client", "CLIENT"}, {"per_s", "REQ/S"}, {"writes_per_s", "WRITES/S"},
                 {"node", "NODE"}, {"name", "NAME"}, {"user", "USER"}}},
    {"commands", {{"command", "COMMAND"}, {"per_s", "REQ/S"}}},
    {"partitions", {{"partition", "PARTITION"}, {"per_s", "REQ/S"}, {"writes_per_s", "WRITES/S"},
                    {"leader", "LEADER"}}},
    {"slow", {{"command", "SLOW COMMAND"}, {"took_us", "MICROSECONDS"}, {"age_s", "SECONDS AGO"},
              {"client", "CLIENT"}, {"node", "NODE"}, {"key", "KEY"}}},
};
/* clang-format on */

static void add_cell(struct table *t, const struct resp_reply *row, const char *field,
                     unsigned column, unsigned width)
{
    const struct resp_reply *value = fields_get(row, field);
    if (value != NULL && value->type == RESP_REPLY_INTEGER) {
        t->numbers |= 1U << column;
        table_number(t, column, value->integer);
    } else if (value != NULL && strcmp(field, "key") == 0) {
        BUFFER_AUTO struct buffer cell = {0};
        quote_append(&cell, resp_reply_text(value));
        bool wide = cell.len > width / 3;
        cell.len = wide ? width / 3 : cell.len;
        buffer_append_str(&cell, wide || fields_int(row, "key_cut", 0) != 0 ? "..." : "");
        table_cell(t, column, &cell);
    } else {
        table_text(t, column, fields_text(row, field)[0] != '\0' ? fields_text(row, field) : "-");
    }
}

static void append_list(const struct resp_reply *top, const struct list *list, size_t rows,
                        unsigned width, struct buffer *out)
{
    struct table t = {0};
    const struct resp_reply *row;
    for (; t.columns < COLUMNS_MAX && list->columns[t.columns].title != NULL; t.columns++)
        table_text(&t, t.columns, list->columns[t.columns].title);
    for (size_t i = 0; i < rows && (row = fields_item(top, list->name, i)) != NULL; i++)
        for (unsigned column = 0; column < t.columns; column++)
            add_cell(&t, row, list->columns[column].field, column, width);
    buffer_append_str(out, "\n");
    table_print(&t, 0, out);
}

static void append_nodes(const struct resp_reply *top, struct buffer *out)
{
    BUFFER_AUTO struct buffer missing = {0};
    const struct resp_reply *node;
    uint64_t per_s = 0;
    int64_t ms = 0;
    for (size_t i = 0; (node = fields_item(top, "nodes", i)) != NULL; i++) {
        per_s += (uint64_t)fields_int(node, "per_s", 0);
        ms = fields_int(node, "sampled_ms", 0) > ms ? fields_int(node, "sampled_ms", 0) : ms;
        if (strcmp(fields_text(node, "state"), "ok") != 0)
            buffer_printf(&missing, "%s %s (%s)",
                          missing.len > 0 ? "," : "; not counted:", fields_text(node, "node"),
                          fields_text(node, "state"));
    }
    buffer_printf(out, "%" PRIu64 " requests/s in the last %" PRId64 " s", per_s, ms / 1000);
    quote_append_line(out, buffer_slice(&missing));
    buffer_append_str(out, "\n");
}

/* A terminal gets as many rows as fit, and cuts lines at its edge. */
static void append_page(const struct resp_reply *top, struct buffer *out)
{
    struct winsize size = {0};
    bool terminal = ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0;
    unsigned width = size.ws_col > 0 ? size.ws_col : PIPE_WIDTH;
    size_t rows = KEY_ROWS, others = ARRAY_SIZE(lists) - 1, headings = 2 + 2 * ARRAY_SIZE(lists);
    while (size.ws_row > 0 && rows > 4 && headings + rows + others * (rows / 4) > size.ws_row)
        rows--;
    buffer_append_str(out, terminal ? "\x1b[H\x1b[J\x1b[?7l" : "");
    append_nodes(top, out);
    for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
        append_list(top, &lists[i], i == 0 ? rows : rows / 4, width, out);
    buffer_append_str(out, terminal ? "\x1b[?7h" : "\n");
}

static int ask(struct client *client, struct failure *failure, struct resp_reply *top)
{
    int st = client_call_words(client, failure, top, 1, (const char *[]){"TOP"});
    if (st < 0 || top->type != RESP_REPLY_ERROR)
        return st;
    if (strstr((const char *)top->data, "unknown command") != NULL)
        return failure_set(failure, ST_DENIED,
                           "this server has no TOP: upgrade it, or name an upgraded node with -h.");
    return failure_set(failure, client_error_is(top, "NOPERM") ? ST_DENIED : ST_AGAIN, "%s%s",
                       (const char *)top->data, client_advice(top));
}

int top_run(const struct args *args, struct client *client)
{
    bool json = args->output == OUTPUT_JSON, live = args->watch || (!json && isatty(STDOUT_FILENO));
    if (args->operand_count > 0) {
        fprintf(stderr, "torc: top takes no argument: leave out \"%s\"\n", args->operands[0]);
        return CLI_ERROR;
    }
    interrupt_install();
    for (uint64_t round = 0; !interrupt_pending(); round++) {
        REPLY_AUTO struct resp_reply top = {0};
        BUFFER_AUTO struct buffer out = {0};
        struct failure failure;
        int st = ask(client, &failure, &top);
        if (st < 0 && !interrupt_pending()) {
            failure_print(&failure);
            if (!live || round == 0 || st == ST_DENIED)
                return CLI_ERROR;
        } else if (st == 0 && round >= (live ? 1 : ONCE_ROUNDS)) {
            (json ? format_json : append_page)(&top, &out);
            if (fwrite(out.data, 1, out.len, stdout) != out.len || fflush(stdout) != 0)
                return CLI_ERROR;
            if (!live)
                return CLI_OK;
        }
        interrupt_poll(NULL, 0, EVERY_MS);
    }
    return CLI_INTERRUPTED;
}
