#include "cli/top.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/check.h"
#include "cli/quit_key.h"
#include "cli/screen.h"
#include "client/fields.h"
#include "client/format.h"
#include "client/interrupt.h"
#include "client/layout.h"
#include "client/print.h"
#include "client/quote.h"

#define EVERY_MS    1000
#define ONCE_ROUNDS 3
#define KEY_ROWS    20 /* other lists get a quarter as many */
#define COLUMNS_MAX 9
#define PIPE_WIDTH  240 /* a key gets a third of the width */
#define KEY_LEN_MIN 12  /* when a hot key is shortened to keep its node in view */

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

static bool is_key(const char *field)
{
    return strcmp(field, "key") == 0;
}

/* Here and below, `width` is 0 for a pipe. */
static void add_cell(struct table *t, const struct resp_reply *row, const char *field,
                     unsigned column, unsigned width, size_t key_len_max)
{
    const struct resp_reply *value = fields_get(row, field);
    if (value != NULL && value->type == RESP_REPLY_INTEGER) {
        t->numbers |= 1U << column;
        table_number(t, column, value->integer);
        return;
    }
    BUFFER_AUTO struct buffer cell = {0};
    bool key = value != NULL && is_key(field);
    if (key)
        quote_append(&cell, resp_reply_text(value));
    else
        layout_clean(&cell, fields_text(row, field)[0] != '\0' ? fields_text(row, field) : "-");
    size_t len_max = key ? key_len_max : width / 3;
    bool wide = (key || width > 0) && cell.len > len_max;
    cell.len = wide ? len_max : cell.len;
    if (wide || (key && fields_int(row, "key_cut", 0) != 0))
        buffer_append_str(&cell, SCREEN_CUT_MARK);
    table_cell(t, column, &cell);
}

/* Makes a table of the list's first `columns` columns, and of its key wherever that is. */
static struct table make_table(const struct resp_reply *top, const struct list *list, size_t rows,
                               unsigned columns, unsigned width, size_t key_len_max)
{
    struct table t = {.grouped = width > 0};
    const char *fields[COLUMNS_MAX] = {0};
    const struct resp_reply *row;
    unsigned count = 0;
    for (unsigned i = 0; i < COLUMNS_MAX && list->columns[i].field != NULL; i++) {
        if (i >= columns && !is_key(list->columns[i].field))
            continue;
        fields[count] = list->columns[i].field;
        table_text(&t, count++, list->columns[i].title);
    }
    t.columns = count;
    for (size_t i = 0; i < rows && (row = fields_item(top, list->name, i)) != NULL; i++)
        for (unsigned column = 0; column < count; column++)
            add_cell(&t, row, fields[column], column, width, key_len_max);
    return t;
}

static void append_list(const struct resp_reply *top, const struct list *list, size_t rows,
                        unsigned width, struct buffer *out)
{
    unsigned columns = COLUMNS_MAX;
    size_t key_len_max = (width > 0 ? width : PIPE_WIDTH) / 3;
    struct table t = make_table(top, list, rows, columns, width, key_len_max);
    while (columns > 1 && !table_fits(&t, width)) {
        buffer_free(&t.cells);
        bool node_is_last =
            list == &lists[0] && strcmp(list->columns[columns - 1].field, "node") == 0;
        if (node_is_last && key_len_max > KEY_LEN_MIN)
            key_len_max--;
        else
            columns--;
        t = make_table(top, list, rows, columns, width, key_len_max);
    }
    buffer_append_str(out, "\n");
    table_print(&t, 0, out);
}

static void append_lists(const struct resp_reply *top, size_t key_rows, unsigned width,
                         struct buffer *out)
{
    for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
        append_list(top, &lists[i], i == 0 ? key_rows : key_rows / 4, width, out);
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
    if (screen_width() > 0)
        layout_count(out, per_s, ',');
    else
        buffer_printf(out, "%" PRIu64, per_s);
    buffer_printf(out, " requests/s in the last %" PRId64 " s", ms / 1000);
    quote_append_line(out, buffer_slice(&missing));
}

/* The terminal's last line stays free for the cursor. */
static void append_screen(const struct resp_reply *top, struct winsize size, bool q_quits,
                          struct buffer *out)
{
    BUFFER_AUTO struct buffer nodes = {0}, heading = {0}, page = {0};
    unsigned width = size.ws_col > 0 ? size.ws_col : PIPE_WIDTH;
    size_t lines = size.ws_row > 0 ? size.ws_row - 1U : SIZE_MAX, key_rows = KEY_ROWS;
    append_nodes(top, &nodes);
    buffer_append_u8(&nodes, '\0');
    layout_clean(&heading, (const char *)nodes.data);
    buffer_append_str(&heading, q_quits ? "; q quits\n" : "\n");
    do {
        buffer_clear(&page);
        layout_fit(&heading, width, &page);
        append_lists(top, key_rows, width, &page);
    } while (screen_count_lines(&page) > lines && --key_rows >= 4);
    buffer_append_u8(&page, '\0');
    buffer_append_str(out, "\x1b[H\x1b[J");
    screen_clip((const char *)page.data, width, lines, out);
}

static void append_page(const struct resp_reply *top, bool q_quits, struct buffer *out)
{
    struct winsize size = {0};
    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0) {
        append_screen(top, size, q_quits, out);
        return;
    }
    append_nodes(top, out);
    buffer_append_str(out, "\n");
    append_lists(top, KEY_ROWS, 0, out);
    buffer_append_str(out, "\n");
}

static int ask(struct client *client, struct failure *failure, struct resp_reply *top)
{
    int st = client_call_words(client, failure, top, 1, (const char *[]){"TOP"});
    if (st < 0 || top->type != RESP_REPLY_ERROR)
        return st;
    return failure_set(failure, client_error_is(top, "NOPERM") ? ST_DENIED : ST_AGAIN, "%s%s",
                       (const char *)top->data, client_advice(top));
}

static int show(struct client *client, bool json, bool live)
{
    for (uint64_t round = 0; !interrupt_pending(); round++) {
        REPLY_AUTO struct resp_reply top = {0};
        BUFFER_AUTO struct buffer out = {0};
        struct failure failure;
        bool q_quits = live && quit_key_enable();
        int st = ask(client, &failure, &top);
        if (st < 0 && !interrupt_pending()) {
            failure_print(&failure);
            if (!live || round == 0 || st == ST_DENIED)
                return CLI_ERROR;
        } else if (st == 0 && round >= (live ? 1 : ONCE_ROUNDS)) {
            json ? format_json(&top, &out) : append_page(&top, q_quits, &out);
            if (!print_buffer(stdout, &out) || fflush(stdout) != 0)
                return CLI_ERROR;
            if (!live)
                return CLI_OK;
        }
        screen_pause(EVERY_MS);
    }
    return interrupt_was_key() ? CLI_OK : CLI_INTERRUPTED;
}

int top_run(const struct args *args, struct client *client)
{
    bool json = args->output == OUTPUT_JSON, live = args->watch || (!json && isatty(STDOUT_FILENO));
    if (args->operand_count > 0) {
        fprintf(stderr, "torc: top takes no argument: leave out \"%s\"\n", args->operands[0]);
        return CLI_ERROR;
    }
    interrupt_install();
    int code = show(client, json, live);
    quit_key_disable();
    return code;
}
