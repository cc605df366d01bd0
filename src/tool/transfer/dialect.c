#include "transfer/dialect.h"

#include <stdlib.h>
#include <strings.h>

#include "base/check.h"
#include "base/mem.h"
#include "transfer/records.h"

static const char separators[] = ",;\t|";

bool dialect_parse_separator(const char *text, char *ret_separator)
{
    static const struct {
        const char *name;
        char separator;
    } names[] = {{"tab", '\t'}, {"\\t", '\t'}, {"comma", ','}, {"semicolon", ';'}, {"pipe", '|'}};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        if (strcasecmp(text, names[i].name) == 0) {
            *ret_separator = names[i].separator;
            return true;
        }
    }
    if (strlen(text) != 1 || strchr("\"\r\n", text[0]) != NULL || (uint8_t)text[0] >= 0x80)
        return false;
    *ret_separator = text[0];
    return true;
}

/* An iterator over a file's first records, for one candidate separator. */
struct walk {
    struct records records;
    struct slice rest;
    bool whole;    /* rest goes to the end of the file */
    bool open_end; /* the last record returned had no line end */
};

static struct walk walk_begin(struct slice beginning, bool whole, char separator)
{
    return (struct walk){
        .records = {.kind = RECORDS_CSV,
                    .separator = separator,
                    .cr = records_have_cr(RECORDS_CSV, separator, beginning)},
        .rest = beginning,
        .whole = whole,
    };
}

/* A record without a line end may be truncated, so it counts only as the file's first or last. */
static bool walk_next(struct walk *w, bool first, struct slice *ret_record)
{
    if (w->rest.len == 0)
        return false;
    records_next(&w->records);
    bool found = records_find(&w->records, w->rest);
    if (!found && !first && !w->whole)
        return false;
    w->open_end = !found;
    *ret_record = slice_make(w->rest.data, w->records.scanned);
    w->rest = slice_make(w->rest.data + w->records.scanned, w->rest.len - w->records.scanned);
    return true;
}

static bool is_empty(struct slice record)
{
    for (size_t i = 0; i < record.len; i++) {
        if (memchr(" \t\r\n,;|", record.data[i], 8) == NULL)
            return false;
    }
    return true;
}

/* Recognizes a line like "sep=;", quoted or not. */
static bool says_separator(struct slice record, char *ret_separator)
{
    while (record.len > 0 && memchr("\r\n\"", record.data[record.len - 1], 3) != NULL)
        record.len--;
    if (record.len > 0 && record.data[0] == '"')
        record = slice_make(record.data + 1, record.len - 1);
    if (record.len != 5 || strncasecmp((const char *)record.data, "sep=", 4) != 0)
        return false;
    *ret_separator = (char)record.data[4];
    return true;
}

/* Skips leading empty records, and returns their count. *ret_first: the first non-empty one. */
static unsigned skip_empty(struct walk *w, struct slice *ret_first)
{
    unsigned skipped = 0;
    *ret_first = (struct slice){0};
    while (walk_next(w, skipped == 0, ret_first) && is_empty(*ret_first)) {
        *ret_first = (struct slice){0};
        skipped++;
    }
    return skipped;
}

/* Whether a quoted field contains a tab, a newline or a quote. */
static bool needs_its_quotes(const struct csv_row *row)
{
    for (size_t i = 0; i < row->count; i++) {
        struct slice text = csv_field(row, i);
        for (size_t k = 0; row->in_quotes[i] && k < text.len; k++)
            if (memchr("\t\n\"", text.data[k], 3) != NULL)
                return true;
    }
    return false;
}

static bool tsv_quotes_are_text(struct slice beginning, bool whole)
{
    struct csv_row *row = mem_zalloc(sizeof(*row));
    struct walk w = walk_begin(beginning, whole, '\t');
    struct slice record;
    struct failure ignored;
    bool stray = false, quoting = false;
    for (bool first = true; !quoting && walk_next(&w, false, &record); first = false) {
        int st = csv_split(record, '\t', row, &ignored);
        stray = stray || st == ST_INVALID;
        quoting = st == 0 && (needs_its_quotes(row) || (first && row->quoted));
    }
    csv_row_free(row);
    free(row);
    return stray && !quoting;
}

static bool has_no_quotes(struct slice beginning, const struct dialect_options *options,
                          char separator)
{
    return options->no_quotes ||
           (separator == '\t' && tsv_quotes_are_text(beginning, options->whole));
}

/* ---- with a header ---- */

/* Whether a space follows each separator. */
static bool is_spaced(struct slice header, char separator)
{
    bool inside = false, any = false;
    for (size_t i = 0; i < header.len; i++) {
        inside = inside != (header.data[i] == '"');
        if (inside || header.data[i] != (uint8_t)separator)
            continue;
        if (i + 1 == header.len || header.data[i + 1] != ' ')
            return false;
        any = true;
    }
    return any;
}

static bool header_serves(struct slice record, char separator, const struct entry_fields *fields,
                          struct failure *failure)
{
    struct csv_columns *columns = mem_zalloc(sizeof(*columns));
    columns->names.spaced = is_spaced(record, separator);
    int st = csv_read_columns(record, separator, fields, columns, failure);
    csv_row_free(&columns->names);
    free(columns);
    return st == 0;
}

/* Gives a better error if the header is on a later line, as in reports that start with a title. */
static int explain(struct slice beginning, bool whole, char separator,
                   const struct entry_fields *fields, struct failure *failure)
{
    struct walk w = walk_begin(beginning, whole, separator);
    struct slice record;
    uint64_t line = 1;
    for (int i = 0; i < 20 && walk_next(&w, i == 0, &record); i++) {
        struct failure ignored;
        for (const char *s = separators; *s; s++) {
            if (i > 0 && header_serves(record, *s, fields, &ignored))
                return failure_set(
                    failure, ST_INVALID,
                    "the names of the columns are in line %llu: remove what is above.",
                    (unsigned long long)line);
        }
        line += w.records.lines;
    }
    return failure->status;
}

static int choose_by_header(struct slice beginning, bool whole, char wanted,
                            const struct entry_fields *fields, struct dialect *ret_dialect,
                            struct failure *failure)
{
    const char one[] = {wanted, '\0'};
    struct failure first_failure = {0};
    for (const char *s = wanted ? one : separators; *s; s++) {
        struct walk w = walk_begin(beginning, whole, *s);
        struct slice header;
        unsigned skip = skip_empty(&w, &header);
        if (header.len == 0)
            return failure_set(
                failure, ST_INVALID,
                "the file is empty: a CSV file begins with the names of its columns.");
        struct failure why = {0};
        if (header_serves(header, *s, fields, &why)) {
            *ret_dialect =
                (struct dialect){.separator = *s, .spaced = is_spaced(header, *s), .skip = skip};
            return 0;
        }
        if (first_failure.status == 0 || why.status == ENTRY_UNCLEAR)
            first_failure = why;
    }
    *failure = first_failure;
    return explain(beginning, whole, wanted ? wanted : ',', fields, failure);
}

/* ---- without a header ---- */

/* Whether `separator` splits each record into a key, a value and an optional TTL. *ret_first: no
 * comma precedes a record's first separator. */
static bool lines_fit(struct slice beginning, const struct dialect_options *options, char separator,
                      bool *ret_first)
{
    struct csv_row *row = mem_zalloc(sizeof(*row));
    struct walk w = walk_begin(beginning, options->whole, separator);
    struct slice record;
    struct failure ignored;
    bool fit = true, any = false;
    row->no_quotes = has_no_quotes(beginning, options, separator);
    w.records.kind = row->no_quotes ? RECORDS_LINES : RECORDS_CSV;
    *ret_first = true;
    for (int i = 0; fit && i < DIALECT_ROWS_MAX && walk_next(&w, i == 0, &record); i++) {
        if (is_empty(record))
            continue;
        int st = csv_split(record, separator, row, &ignored);
        if (st < 0 && any && w.open_end)
            break; /* an unclosed quote at the end says nothing about the other records */
        any = true;
        fit = st == 0 && row->count >= 2 && row->count <= 3;
        struct slice key = fit ? csv_field(row, 0) : (struct slice){0};
        *ret_first = *ret_first && (key.len == 0 || memchr(key.data, ',', key.len) == NULL);
    }
    csv_row_free(row);
    free(row);
    return fit && any;
}

static int choose_by_lines(struct slice beginning, const struct dialect_options *options,
                           struct dialect *ret_dialect, struct failure *failure)
{
    bool first, ignored, commas = lines_fit(beginning, options, ',', &ignored);
    ret_dialect->separator = ',';
    for (const char *s = separators + 1; *s; s++) {
        if (!lines_fit(beginning, options, *s, &first) || !first || (commas && *s == '|'))
            continue;
        if (commas)
            return failure_set(
                failure, ENTRY_UNCLEAR,
                "the lines can be read with %s or with commas between the fields: say "
                "--separator %s or --separator comma.",
                *s == ';' ? "semicolons" : "tabs", *s == ';' ? "semicolon" : "tab");
        ret_dialect->separator = *s;
        break;
    }
    return 0;
}

static bool first_has_tab(struct slice beginning, bool whole)
{
    struct walk w = walk_begin(beginning, whole, '\t');
    struct slice first;
    skip_empty(&w, &first);
    return first.len > 0 && memchr(first.data, '\t', first.len) != NULL;
}

int dialect_choose(struct slice beginning, const struct dialect_options *options,
                   const struct entry_fields *fields, struct dialect *ret_dialect,
                   struct failure *failure)
{
    struct dialect dialect = {0};
    struct slice first;
    char said = 0;
    struct walk w = walk_begin(beginning, options->whole, ',');
    bool has_line = walk_next(&w, true, &first) && says_separator(first, &said);
    if (has_line)
        beginning = w.rest;
    char wanted = options->separator ? options->separator : said;
    int st = 0;
    if (!options->no_header)
        st = choose_by_header(beginning, options->whole, wanted, fields, &dialect, failure);
    else if (wanted)
        dialect.separator = wanted;
    else if (options->tabs && first_has_tab(beginning, options->whole))
        dialect.separator = '\t';
    else
        st = choose_by_lines(beginning, options, &dialect, failure);
    if (st < 0)
        return st;
    dialect.skip += has_line;
    dialect.no_quotes = has_no_quotes(beginning, options, dialect.separator);
    *ret_dialect = dialect;
    return 0;
}
