#include "cli/status_lines.h"

#include <stdlib.h>

#include "base/mem.h"
#include "cli/screen.h"
#include "client/layout.h"

struct status_line {
    const char *label;
    enum status_rank rank;
    struct buffer text;
};

struct buffer *status_lines_add(struct status_lines *lines, const char *label,
                                enum status_rank rank)
{
    lines->items = mem_realloc(lines->items, (lines->count + 1) * sizeof(*lines->items));
    lines->items[lines->count] = (struct status_line){.label = label, .rank = rank};
    return &lines->items[lines->count++].text;
}

void status_lines_free(struct status_lines *lines)
{
    for (size_t i = 0; i < lines->count; i++)
        buffer_free(&lines->items[i].text);
    free(lines->items);
    *lines = (struct status_lines){0};
}

static void append_line(const struct status_line *line, struct buffer *out)
{
    if (line->label != NULL)
        buffer_printf(out, "%-*s", STATUS_LABEL_COLUMNS, line->label);
    buffer_append_slice(out, buffer_slice(&line->text));
    buffer_append_str(out, "\n");
}

void status_lines_print(const struct status_lines *lines, struct buffer *out)
{
    for (size_t i = 0; i < lines->count; i++)
        append_line(&lines->items[i], out);
}

static size_t height_of(const struct status_line *line, unsigned width)
{
    BUFFER_AUTO struct buffer text = {0}, wrapped = {0};
    append_line(line, &text);
    layout_fit(&text, width, &wrapped);
    return screen_count_lines(&wrapped);
}

void status_lines_fit(const struct status_lines *lines, unsigned width, size_t height,
                      bool may_scroll, struct buffer *out)
{
    MEM_AUTO bool *is_omitted = mem_zalloc(lines->count + 1);
    enum status_rank highest = may_scroll ? STATUS_DETAIL : STATUS_REASON;
    size_t total = 0, omitted = 0;
    for (size_t i = 0; i < lines->count; i++)
        total += height_of(&lines->items[i], width);
    for (enum status_rank rank = STATUS_DETAIL; total > height && rank <= highest; rank++) {
        for (size_t i = lines->count; i > 0 && total - omitted >= height; i--) {
            if (lines->items[i - 1].rank != rank)
                continue;
            omitted += height_of(&lines->items[i - 1], width);
            is_omitted[i - 1] = true;
        }
    }
    for (size_t i = 0; i < lines->count; i++)
        if (!is_omitted[i])
            append_line(&lines->items[i], out);
    if (total > height)
        buffer_printf(out, "%zu more lines: see `torc status | cat`\n", omitted);
}
