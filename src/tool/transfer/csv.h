/* CSV as RFC 4180 has it, and as others write it: fields end with a separator, records with a line
 * end; a field may stand in double quotes, inside which a quote is written twice and line ends are
 * data. A quote inside a field that does not begin with one is data too: 27" wide.
 *
 *   key,value,ttl_ms,key_b64,value_b64,expires_at_ms      the header names the columns, in any
 * order a,text,1500,,,1797772978507
 *   ,,,/w==,AAE=,                                         what is no UTF-8 is in the _b64 columns
 *
 * What the columns are is decided by their names (transfer/role.h). With fields->key alone, the
 * value is the record as a JSON object of its columns.
 *
 * A spreadsheet runs a cell such as =1+1. A guarded export puts ' before it, and has "yes" in the
 * row's column formula_guard. In such a row a cell that begins with ' gets one more, so that an
 * import can tell the guard from text. */
#pragma once

#include <stdbool.h>

#include "base/slice.h"
#include "client/entry.h"
#include "client/failure.h"
#include "transfer/role.h"

#define CSV_COLUMNS_MAX 1024

/* Fields of one record, or the names of the columns. Owns its bytes. */
struct csv_row {
    size_t count;
    size_t ends[CSV_COLUMNS_MAX]; /* in bytes; field i starts where i-1 ends */
    struct buffer bytes;
    bool quoted;                     /* some field was */
    bool quoted_empty;               /* some field was written as "" */
    bool in_quotes[CSV_COLUMNS_MAX]; /* which fields were, of the first `count` */
    bool spaced;    /* set by the owner: a space behind a separator belongs to it */
    bool no_quotes; /* set by the owner: quotes are text */
};

struct slice csv_field(const struct csv_row *row, size_t i);
void csv_row_free(struct csv_row *row);

/* One record, with or without its line end. ST_INVALID with the reason, ST_LIMIT, ENTRY_UNCLEAR. */
int csv_split(struct slice record, char separator, struct csv_row *row, struct failure *failure);

struct csv_columns {
    struct csv_row names;
    struct role_map roles;
    bool exported; /* the header is one of an export */
    bool own;      /* ... that did not quote an empty key yet */
};

/* The columns that a header's record names; with a record of length 0, key,value,ttl_ms (the
 * third in fields->ttl_unit, if that is said). Fails when
 * they can't serve: what `fields` names is not there. */
int csv_read_columns(struct slice record, char separator, const struct entry_fields *fields,
                     struct csv_columns *columns, struct failure *failure);

/* Whether a record is a row of a spreadsheet in which nothing was filled in. */
bool csv_row_is_blank(const struct csv_columns *columns, const struct csv_row *row);

/* Whether a record names the columns again, as where files were put together. Quotes around a field
 * tell that it is data, unless the header has them, too. */
bool csv_row_is_header(const struct csv_columns *columns, const struct csv_row *row);

/* The entry of one record (cleared first). ENTRY_UNCLEAR, too, for a key that a spreadsheet seems
 * to have rounded. */
int csv_entry(const struct csv_columns *columns, const struct csv_row *row,
              const struct entry_fields *fields, struct entry *entry, struct failure *failure);

/* How an export is written. */
struct csv_style {
    char separator;
    bool keyspace; /* it has this column */
    bool guard;    /* against formulas */
};

void csv_append_header(struct buffer *out, const struct csv_style *style);
/* Returns whether a spreadsheet would run one of the entry's cells, were it not guarded. */
bool csv_append(struct buffer *out, const struct csv_style *style, const struct entry_view *entry);
