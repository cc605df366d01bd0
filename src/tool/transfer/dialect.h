/* Detects a CSV file's dialect from its beginning, before anything is stored. The separator is:
 *
 *   sep=;                  the one declared in the first line, as spreadsheets write it
 *   key;value;ttl_ms       the one that splits the header into the required columns
 *   price;12,50            without a header: the one that gives each line two or three fields
 *
 * The comma is preferred whenever it works. The exception is a file without a header in which
 * another separator precedes the first comma. That is ambiguous, and is refused.
 *
 * Spreadsheets quote the fields of a TSV file as in CSV; databases and scripts don't. In TSV,
 * quotes are literal if a field begins with one and is not properly quoted, and no other field
 * shows that the writer uses quoting. */
#pragma once

#include "transfer/csv.h"

#define DIALECT_ROWS_MAX 1000 /* rows that are examined */

struct dialect_options {
    char separator; /* 0: not given */
    bool no_header;
    bool no_quotes; /* the user has declared quotes literal */
    bool tabs;      /* the file's name or format is TSV */
    bool whole;     /* the beginning is all of the file, so its last line is not cut off */
};

struct dialect {
    char separator;
    bool spaced;    /* a space follows each separator of the header: "key, value" */
    bool no_quotes; /* quotes are literal characters */
    unsigned skip;  /* records to skip before the header or the first data record */
};

/* On ST_INVALID or ENTRY_UNCLEAR, *failure gives the reason and the remedy. */
int dialect_choose(struct slice beginning, const struct dialect_options *options,
                   const struct entry_fields *fields, struct dialect *ret_dialect,
                   struct failure *failure);

/* Parses ",", ";", "tab" and the like. Returns false if the text is not a valid separator. */
bool dialect_parse_separator(const char *text, char *ret_separator);
