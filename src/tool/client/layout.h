/* Formats text for a terminal: human-readable numbers, tables and line wrapping. A width of 0, as
 * for a pipe, means no wrapping. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"

#define TABLE_COLUMNS_MAX 17

/* Appends a server's text safely for a terminal: bytes that are not printable ASCII become dots. */
void layout_clean(struct buffer *out, const char *text);
void layout_ago(struct buffer *out, int64_t ms);       /* "250 ms ago"; "never" if negative */
void layout_bytes(struct buffer *out, uint64_t bytes); /* "1.5 GiB" */
void layout_count(struct buffer *out, uint64_t count, char separator); /* "8,484" */

/* Rows of cells, the columns as wide as their widest cell, right-aligned where they are numbers. */
struct table {
    unsigned columns;
    unsigned numbers; /* bit mask of the numeric columns */
    unsigned hidden;  /* bit mask of the columns that are not printed */
    bool grouped;     /* table_number() writes 8,484 */
    unsigned keep;    /* how many leading columns identify a row */
    unsigned width[TABLE_COLUMNS_MAX];
    struct buffer cells; /* NUL-terminated strings */
};

void table_cell(struct table *t, unsigned column, const struct buffer *text);
void table_text(struct table *t, unsigned column, const char *text);
void table_number(struct table *t, unsigned column, int64_t number);
bool table_fits(const struct table *t, unsigned width);
/* Columns that don't fit continue below, with the first `keep` repeated. Empties the table. */
void table_print(struct table *t, unsigned width, struct buffer *out);

/* Appends the page, wrapping long lines at spaces. */
void layout_fit(const struct buffer *page, unsigned width, struct buffer *out);
