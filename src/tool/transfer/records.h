/* Finds the record boundaries in a text. Pure and incremental: no byte is scanned twice.
 *
 *   lines   each line is a record
 *   CSV     each line, but line ends inside quoted fields belong to the record
 *   JSON    objects one after the other, or in an array, over any number of lines; the spaces,
 *           commas and array brackets between them belong to no record
 *   members each "name": value of one JSON object, without the braces and commas
 *
 * Lines end with LF or CRLF, or with a bare CR in texts that use it, as from old Macs. In CSV only
 * the line ends outside quotes decide that. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

enum records_kind { RECORDS_LINES, RECORDS_CSV, RECORDS_JSON, RECORDS_MEMBERS };

/* Set the first four fields, and zero the rest. */
struct records {
    enum records_kind kind;
    char separator; /* CSV only */
    bool spaced;    /* a space after the separator is part of it */
    bool cr;        /* a bare CR also ends a line */

    /* State of the current record: */
    size_t scanned; /* bytes scanned so far */
    size_t begin;   /* the record's offset, after any delimiters */
    uint64_t lines; /* line ends in the scanned bytes */
    uint64_t lines_before;
    int state;
    unsigned depth;
    /* State of the whole text: */
    bool in_array; /* inside the JSON array or object that holds the records */
};

/* Continues scanning `text`, which starts at the previous record's end. Returns true if [begin,
 * scanned) is a complete record. After false, call again with more text appended. */
bool records_find(struct records *r, struct slice text);
/* Resets the state for the next record. */
void records_next(struct records *r);
/* Call after dropping scanned bytes from the front of the text. */
void records_drop(struct records *r, size_t bytes);

/* Whether a text's lines end with a bare CR. `beginning` must include the first line end, or be the
 * whole text, or a long prefix. */
bool records_have_cr(enum records_kind kind, char separator, struct slice beginning);
