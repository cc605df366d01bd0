/* Text for a terminal: figures as people read them, tables, and lines no longer than a terminal is
 * wide. A width of 0 is that of a pipe: lines are as long as they are. */
#pragma once

#include <stdint.h>

#include "base/buffer.h"

#define TABLE_COLUMNS_MAX 17

/* Texts of a server go to a terminal: what is no printable ASCII is shown as a dot. */
void layout_clean(struct buffer *out, const char *text);
void layout_ago(struct buffer *out, int64_t ms);       /* 250 ms ago; negative: never */
void layout_bytes(struct buffer *out, uint64_t bytes); /* 1.5 GiB */

/* Rows of cells, the columns as wide as their widest cell, right-aligned where they are numbers. */
struct table {
    unsigned columns;
    unsigned numbers; /* a bit a column */
    unsigned keep;    /* the first ones, which name the row */
    unsigned width[TABLE_COLUMNS_MAX];
    struct buffer cells; /* each with a NUL behind it */
};

void table_cell(struct table *t, unsigned column, const struct buffer *text);
void table_text(struct table *t, unsigned column, const char *text);
void table_number(struct table *t, unsigned column, int64_t number);
/* Columns that don't fit follow below, the first `keep` again before them. Empties the table. */
void table_print(struct table *t, unsigned width, struct buffer *out);

/* The page with its long lines broken at spaces. */
void layout_fit(const struct buffer *page, unsigned width, struct buffer *out);
