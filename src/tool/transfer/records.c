#include "transfer/records.h"

#include <string.h>

enum csv_state { CSV_START, CSV_PLAIN, CSV_QUOTED, CSV_QUOTE_IN_QUOTED };
enum json_state { JSON_BETWEEN, JSON_INSIDE, JSON_STRING, JSON_ESCAPE };

void records_next(struct records *r)
{
    r->scanned = r->begin = 0;
    r->lines = r->lines_before = 0;
    r->state = 0;
    r->depth = 0;
}

void records_drop(struct records *r, size_t bytes)
{
    r->scanned -= bytes;
    r->begin = r->begin > bytes ? r->begin - bytes : 0;
}

static bool is_line_end(const struct records *r, uint8_t c)
{
    return c == '\n' || (r->cr && c == '\r');
}

static bool find_line(struct records *r, struct slice text)
{
    if (!r->cr) {
        const uint8_t *from = text.data + r->scanned;
        const uint8_t *end =
            text.len > r->scanned ? memchr(from, '\n', text.len - r->scanned) : NULL;
        r->scanned = end ? (size_t)(end - text.data) + 1 : text.len;
        r->lines += end != NULL;
        return end != NULL;
    }
    while (r->scanned < text.len) {
        if (is_line_end(r, text.data[r->scanned++])) {
            r->lines++;
            return true;
        }
    }
    return false;
}

/* A quote is special only at the start of a field, so 27" is plain text. */
static bool find_csv(struct records *r, struct slice text)
{
    while (r->scanned < text.len) {
        uint8_t c = text.data[r->scanned++];
        bool end = is_line_end(r, c);
        r->lines += end;
        if (r->state == CSV_QUOTED) {
            if (c == '"')
                r->state = CSV_QUOTE_IN_QUOTED;
            continue;
        }
        if (end)
            return true;
        if (c == (uint8_t)r->separator)
            r->state = CSV_START;
        else if (c == ' ' && r->spaced && r->state == CSV_START)
            continue;
        else if (c == '"' && r->state != CSV_PLAIN)
            r->state = CSV_QUOTED;
        else
            r->state = CSV_PLAIN;
    }
    return false;
}

/* Returns true at the last byte of a top-level value. */
static bool ends_json(struct records *r, uint8_t c)
{
    bool opens = c == '{' || c == '[', closes = c == '}' || c == ']';
    if (r->depth == 0 && (closes || c == ',')) { /* a number or literal ended before `c` */
        r->scanned -= r->scanned - 1 > r->begin;
        return true;
    }
    r->depth += opens;
    r->depth -= closes;
    if (c == '"')
        r->state = JSON_STRING;
    return closes && r->depth == 0 && r->kind == RECORDS_JSON;
}

static bool find_json(struct records *r, struct slice text)
{
    bool members = r->kind == RECORDS_MEMBERS;
    uint8_t open = members ? '{' : '[', close = members ? '}' : ']';
    while (r->scanned < text.len) {
        uint8_t c = text.data[r->scanned];
        bool space = c == ' ' || c == '\t' || c == '\n' || c == '\r';
        if (r->state == JSON_BETWEEN) {
            if (!space && c != ',' && c != open && c != close)
                r->state = JSON_INSIDE;
            r->in_array = c == open || (r->in_array && c != close);
            r->begin = r->scanned;
            r->lines_before = r->lines;
        }
        r->scanned++;
        r->lines += is_line_end(r, c);
        if (r->state == JSON_STRING)
            r->state = c == '"' ? JSON_INSIDE : c == '\\' ? JSON_ESCAPE : JSON_STRING;
        else if (r->state == JSON_ESCAPE)
            r->state = JSON_STRING;
        else if (r->state == JSON_INSIDE && ends_json(r, c))
            return true;
        else if (r->state == JSON_INSIDE && r->depth == 0 && !members && is_line_end(r, c))
            return true;
    }
    if (r->state == JSON_BETWEEN)
        r->begin = r->scanned;
    return false;
}

bool records_find(struct records *r, struct slice text)
{
    return r->kind == RECORDS_CSV     ? find_csv(r, text)
           : r->kind == RECORDS_LINES ? find_line(r, text)
                                      : find_json(r, text);
}

/* Considers only line ends outside quotes: spreadsheets on Macs write CR after a row, but LF inside
 * a cell. */
static bool csv_has_cr(char separator, struct slice beginning)
{
    struct records r = {.kind = RECORDS_CSV, .separator = separator, .cr = true};
    bool any = false;
    while (records_find(&r, beginning)) {
        if (beginning.data[r.scanned - 1] == '\n')
            return false;
        any = true;
        beginning = slice_make(beginning.data + r.scanned, beginning.len - r.scanned);
        records_next(&r);
    }
    return any;
}

bool records_have_cr(enum records_kind kind, char separator, struct slice beginning)
{
    if (kind == RECORDS_CSV)
        return csv_has_cr(separator, beginning);
    if (beginning.len == 0 || memchr(beginning.data, '\n', beginning.len) != NULL)
        return false;
    struct records first = {.kind = kind, .separator = separator, .cr = true};
    if (!records_find(&first, beginning))
        return false;
    if (kind != RECORDS_LINES)
        return true;
    size_t quotes = 0; /* a CR inside quotes is data */
    for (size_t i = 0; i < first.scanned; i++)
        quotes += beginning.data[i] == '"' && (i == 0 || beginning.data[i - 1] != '\\');
    return quotes % 2 == 0;
}
