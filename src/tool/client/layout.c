#include "client/layout.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/number.h"

#define GAP        2 /* spaces between columns */
#define INDENT     4
#define INDENT_MAX 20

void layout_clean(struct buffer *out, const char *text)
{
    for (; *text != '\0'; text++)
        buffer_append_u8(out, *text >= 0x20 && *text < 0x7f ? (uint8_t)*text : '.');
}

void layout_ago(struct buffer *out, int64_t ms)
{
    if (ms < 0)
        buffer_append_str(out, "never");
    else if (ms < 1000)
        buffer_printf(out, "%" PRId64 " ms ago", ms);
    else if (ms < 120000)
        buffer_printf(out, "%" PRId64 " s ago", ms / 1000);
    else
        buffer_printf(out, "%" PRId64 " min ago", ms / 60000);
}

void layout_bytes(struct buffer *out, uint64_t bytes)
{
    char text[NUMBER_SIZE_TEXT_BYTES];
    buffer_append_str(out, number_format_size(text, bytes));
}

void layout_count(struct buffer *out, uint64_t count, char separator)
{
    char digits[NUMBER_TEXT_MAX];
    size_t len = number_format_u64(digits, count);
    for (size_t i = 0; i < len; i++) {
        if (i > 0 && (len - i) % 3 == 0)
            buffer_append_u8(out, (uint8_t)separator);
        buffer_append_u8(out, (uint8_t)digits[i]);
    }
}

void table_cell(struct table *t, unsigned column, const struct buffer *text)
{
    if (text->len > t->width[column])
        t->width[column] = (unsigned)text->len;
    buffer_append(&t->cells, text->data, text->len);
    buffer_append_u8(&t->cells, 0);
}

void table_text(struct table *t, unsigned column, const char *text)
{
    BUFFER_AUTO struct buffer cell = {0};
    layout_clean(&cell, text);
    table_cell(t, column, &cell);
}

void table_number(struct table *t, unsigned column, int64_t number)
{
    BUFFER_AUTO struct buffer cell = {0};
    if (t->grouped && number > 0)
        layout_count(&cell, (uint64_t)number, ',');
    else
        buffer_printf(&cell, "%" PRId64, number);
    table_cell(t, column, &cell);
}

/* Counts the columns from `first` on that fit beside the first `keep` ones; at least one. */
static unsigned columns_that_fit(const struct table *t, unsigned first, unsigned width)
{
    unsigned used = 0, end = first;
    for (unsigned i = 0; i < t->keep && first > 0; i++)
        used += t->width[i] + GAP;
    for (; end < t->columns; end++) {
        if (t->hidden & 1u << end)
            continue;
        if (end > first && width > 0 && used + t->width[end] > width)
            break;
        used += t->width[end] + GAP;
    }
    return end - first;
}

bool table_fits(const struct table *t, unsigned width)
{
    return columns_that_fit(t, 0, width) == t->columns;
}

/* Prints a row's first `keep` cells, then `count` cells from `first` on. */
static void print_row(const struct table *t, const char *cell, unsigned first, unsigned count,
                      struct buffer *out)
{
    while (count > 1 && t->hidden & 1u << (first + count - 1))
        count--;
    for (unsigned i = 0; i < first + count; i++, cell += strlen(cell) + 1) {
        if ((i < first && i >= t->keep) || t->hidden & 1u << i)
            continue;
        int pad = (int)(t->width[i] - strlen(cell));
        bool right = t->numbers & 1u << i, last = i + 1 == first + count;
        buffer_printf(out, "%*s%s%*s", right ? pad : 0, "", cell, right || last ? 0 : pad, "");
        buffer_append_str(out, last ? "\n" : "  ");
    }
}

void table_print(struct table *t, unsigned width, struct buffer *out)
{
    if (t->cells.len == 0)
        return;
    const char *end = (const char *)t->cells.data + t->cells.len;
    for (unsigned first = 0, count; first < t->columns; first += count) {
        count = columns_that_fit(t, first, width);
        buffer_append_str(out, first > 0 ? "\n" : "");
        for (const char *row = (const char *)t->cells.data; row < end;) {
            print_row(t, row, first, count, out);
            for (unsigned i = 0; i < t->columns && row < end; i++)
                row += strlen(row) + 1;
        }
    }
    buffer_free(&t->cells);
}

/* Returns the indent of a wrapped line's continuations: aligned with the text after any label. */
static size_t indent_of(const char *line, size_t len)
{
    size_t at = 0;
    while (at + 1 < len && at < INDENT_MAX && !(line[at] == ' ' && line[at + 1] == ' '))
        at++;
    while (at < len && at < INDENT_MAX && line[at] == ' ')
        at++;
    return at < INDENT_MAX && at < len ? at : INDENT;
}

void layout_fit(const struct buffer *page, unsigned width, struct buffer *out)
{
    const char *line = (const char *)page->data, *end = line + page->len;
    while (line < end) {
        const char *stop = memchr(line, '\n', (size_t)(end - line));
        size_t len = stop == NULL ? (size_t)(end - line) : (size_t)(stop - line);
        size_t indent = indent_of(line, len), used = 0;
        while (width > 2 * INDENT_MAX && used + len > width) {
            size_t cut = width - used;
            while (cut > 0 && line[cut] != ' ')
                cut--;
            if (cut == 0 || (used == 0 && cut <= indent))
                break; /* a word that is longer than a line */
            buffer_append(out, line, cut);
            buffer_printf(out, "\n%*s", (int)indent, "");
            line += cut + 1;
            len -= cut + 1;
            used = indent;
        }
        buffer_append(out, line, len);
        buffer_append_u8(out, '\n');
        line += len + 1;
    }
}
