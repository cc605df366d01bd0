#include "transfer/source.h"

#include <stdlib.h>
#include <strings.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/text.h"
#include "transfer/csv.h"
#include "transfer/dialect.h"
#include "transfer/foreign.h"
#include "transfer/json_scan.h"
#include "transfer/jsonl.h"
#include "transfer/label.h"

#define SLACK_BYTES (1u << 20) /* a record's allowed size beyond its key and value */

struct source {
    const struct args *args;
    enum args_file_format format;
    struct entry_fields fields;
    struct input *input;
    struct records records; /* splits the file into records */
    struct csv_columns columns;
    struct csv_row row;
    struct entry entry;
    struct snapshot snapshot; /* all zero for a text file */
};

enum args_file_format source_format(const struct args *args, const char *path)
{
    static const struct {
        const char *end;
        enum args_file_format format;
    } names[] = {{".csv", FILE_CSV},     {".tsv", FILE_TSV},      {".tab", FILE_TSV},
                 {".jsonl", FILE_JSONL}, {".ndjson", FILE_JSONL}, {".json", FILE_JSON}};
    size_t len = strlen(path);
    if (args->format != FILE_BY_NAME)
        return args->format;
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        size_t n = strlen(names[i].end);
        if (len > n && strcasecmp(path + len - n, names[i].end) == 0)
            return names[i].format;
    }
    return strcmp(path, "-") == 0 ? FILE_JSONL : FILE_BY_NAME;
}

struct input *source_input(struct source *s)
{
    return s->input;
}

struct snapshot *source_snapshot(struct source *s)
{
    return s->snapshot.input != NULL ? &s->snapshot : NULL;
}

void source_limit(struct source *s, uint64_t value_bytes_max, uint64_t key_bytes_max)
{
    /* escaping may double each byte, as in "" or \n */
    uint64_t bytes = 2 * (value_bytes_max + key_bytes_max) + SLACK_BYTES;
    input_limit(s->input, bytes < INPUT_RECORD_BYTES_MAX ? (size_t)bytes : INPUT_RECORD_BYTES_MAX,
                !args_format_is_table(s->format));
}

void source_close(struct source *s)
{
    if (s == NULL)
        return;
    input_close(s->input);
    csv_row_free(&s->columns.names);
    csv_row_free(&s->row);
    entry_free(&s->entry);
    free(s);
}

/* ---- one record ---- */

static bool is_blank(struct slice record)
{
    for (size_t i = 0; i < record.len; i++) {
        if (memchr(" \t\r\n", record.data[i], 4) == NULL)
            return false;
    }
    return true;
}

/* Returns ST_NOTFOUND for an empty record. */
static int parse(struct source *s, struct slice record, struct failure *failure)
{
    if (is_blank(record))
        return ST_NOTFOUND;
    int st;
    if (s->records.kind == RECORDS_MEMBERS) {
        st = jsonl_parse_member(record, &s->entry, failure);
    } else if (!args_format_is_table(s->format)) {
        st = jsonl_parse(record, &s->fields, &s->entry, failure);
    } else {
        st = csv_split(record, s->records.separator, &s->row, failure);
        if (st == 0 && csv_row_is_blank(&s->columns, &s->row))
            return ST_NOTFOUND;
        if (st == 0 && csv_row_is_header(&s->columns, &s->row))
            st = s->args->no_header
                     ? failure_set(failure, ENTRY_UNCLEAR,
                                   "it names columns: leave out --no-header, or put its fields in "
                                   "quotes if it is data")
                     : failure_set(failure, ST_INVALID,
                                   "it names the columns again, as where files were put together: "
                                   "remove it");
        if (st == 0)
            st = csv_entry(&s->columns, &s->row, &s->fields, &s->entry, failure);
    }
    if (st == 0 && s->entry.keyspace.len > 0 && !s->args->all && !s->args->keyspace_given)
        st = failure_set(failure, ENTRY_UNCLEAR,
                         "it names a keyspace: say --all to put each record into its own, or "
                         "--keyspace to put all into one");
    return st;
}

int source_next(struct source *s, struct failure *failure, const struct entry **ret_entry,
                uint64_t *ret_line)
{
    for (;;) {
        struct slice record;
        int st = input_next(s->input, failure, &record, ret_line);
        if (st < 0 && st != ST_LIMIT)
            return st;
        if (st == 0)
            st = parse(s, record, failure);
        if (st == ST_NOTFOUND)
            continue;
        if (st == 0)
            label_settle(&s->entry);
        *ret_entry = st == 0 ? &s->entry : NULL;
        return 0;
    }
}

/* ---- opening ---- */

/* Returns RECORDS_JSON, not RECORDS_LINES, if objects span lines, are in an array, or have commas
 * between them. */
static enum records_kind json_kind(struct slice beginning)
{
    struct records line = {.kind = RECORDS_LINES}, object = {.kind = RECORDS_JSON};
    struct failure ignored;
    while (beginning.len > 0 && is_blank(slice_make(beginning.data, 1)))
        beginning = slice_make(beginning.data + 1, beginning.len - 1);
    if (beginning.len > 0 && beginning.data[0] == '[')
        return RECORDS_JSON;
    line.cr = records_have_cr(RECORDS_LINES, 0, beginning);
    if (records_find(&line, beginning) &&
        json_check(slice_make(beginning.data, line.scanned), &ignored) == 0)
        return RECORDS_LINES;
    bool whole = records_find(&object, beginning) &&
                 json_check(slice_make(beginning.data, object.scanned), &ignored) == 0;
    return whole ? RECORDS_JSON : RECORDS_LINES;
}

static int begin_csv(struct source *s, struct slice beginning, struct failure *failure)
{
    struct dialect dialect;
    struct slice record = {0};
    const struct dialect_options options = {.separator = s->args->separator,
                                            .no_header = s->args->no_header,
                                            .no_quotes = s->args->no_quotes,
                                            .tabs = s->format == FILE_TSV,
                                            .whole = input_is_whole(s->input)};
    uint64_t line;
    int st = dialect_choose(text_unmarked(beginning), &options, &s->fields, &dialect, failure);
    if (st < 0)
        return st;
    s->records = (struct records){.kind = dialect.no_quotes ? RECORDS_LINES : RECORDS_CSV,
                                  .separator = dialect.separator,
                                  .spaced = dialect.spaced};
    s->row.spaced = s->columns.names.spaced = dialect.spaced;
    s->row.no_quotes = dialect.no_quotes;
    st = input_set_records(s->input, &s->records, failure);
    for (unsigned i = 0; st == 0 && i < dialect.skip + !options.no_header; i++)
        st = input_next(s->input, failure, &record, &line);
    if (options.no_header)
        record = (struct slice){0};
    return st < 0 ? st
                  : csv_read_columns(text_unmarked(record), s->records.separator, &s->fields,
                                     &s->columns, failure);
}

static int begin_json(struct source *s, struct slice beginning, const char *path,
                      struct failure *failure)
{
    const struct args *args = s->args;
    bool has_fields = args->key_field || args->value_field || args->ttl_unit || args->utc;
    if (args->separator != 0 || args->no_header || args->keys_as_written || args->no_quotes)
        return failure_set(
            failure, ST_INVALID,
            "--separator, --no-header, --no-quotes and --keys-as-written are for CSV, and %s is "
            "read as JSON: leave them out, or say --format csv.",
            path);
    if (s->format == FILE_JSON_OBJECT && has_fields)
        return failure_set(failure, ST_INVALID,
                           "an object of keys and values has no fields: leave out --key-field, "
                           "--value-field, --ttl-unit and --utc.");
    bool is_object =
        s->format == FILE_JSON_OBJECT || (s->format == FILE_JSON && !has_fields &&
                                          jsonl_is_one_object(beginning, input_is_whole(s->input)));
    s->records.kind = is_object ? RECORDS_MEMBERS : json_kind(beginning);
    return input_set_records(s->input, &s->records, failure);
}

/* Parses the first records in advance. If one is ambiguous, the whole file is refused. */
static int rehearse(struct source *s, struct failure *failure)
{
    struct slice text;
    int st = input_beginning(s->input, failure, &text);
    if (st < 0)
        return st;
    struct records records = s->records;
    records.cr = records_have_cr(records.kind, records.separator, text);
    uint64_t line = input_place(s->input).line;
    while (records_find(&records, text) ||
           (input_is_whole(s->input) && records.scanned > records.begin)) {
        struct failure why;
        struct slice record =
            slice_make(text.data + records.begin, records.scanned - records.begin);
        if (parse(s, record, &why) == ENTRY_UNCLEAR)
            return failure_set(failure, ST_INVALID, "line %llu: %s. Nothing was stored.",
                               (unsigned long long)(line + records.lines_before), why.text);
        line += records.lines;
        text = slice_make(text.data + records.scanned, text.len - records.scanned);
        records_next(&records);
    }
    return 0;
}

static int begin(struct source *s, const char *path, struct failure *failure)
{
    struct slice beginning;
    int st = input_beginning(s->input, failure, &beginning);
    bool is_snapshot = st == 0 && foreign_is_snapshot(beginning, path);
    if (st == 0 && !is_snapshot)
        st = foreign_check(beginning, path, failure);
    if (is_snapshot) {
        s->snapshot = (struct snapshot){.args = s->args, .input = s->input, .path = path};
        return snapshot_check(&s->snapshot, failure);
    }
    if (st == 0 && s->format == FILE_BY_NAME)
        st = failure_set(failure, ST_INVALID,
                         "the name %s tells no format: say --format jsonl or --format csv.", path);
    if (st == 0)
        st = input_check(s->input, failure);
    if (st == 0)
        st = input_beginning(s->input, failure, &beginning); /* a pipe may have more data by now */
    if (st < 0)
        return st;
    if (args_format_is_table(s->format) && foreign_is_json(beginning))
        return failure_set(failure, ST_INVALID,
                           "%s is JSON, not CSV: say --format jsonl. Nothing was stored.", path);
    st = args_format_is_table(s->format) ? begin_csv(s, beginning, failure)
                                         : begin_json(s, beginning, path, failure);
    return st < 0 ? st : rehearse(s, failure);
}

int source_open(const struct args *args, const char *path, struct failure *failure,
                struct source **ret_source)
{
    struct source *s = mem_zalloc(sizeof(*s));
    s->args = args;
    s->format = source_format(args, path);
    s->fields = (struct entry_fields){.key = args->key_field,
                                      .value = args->value_field,
                                      .ttl_unit = args->ttl_unit,
                                      .utc = args->utc,
                                      .keys_as_written = args->keys_as_written,
                                      .keyspaces = args->all};
    int st = input_open(path, args->encoding, failure, &s->input);
    if (st == ST_ISDIR)
        foreign_check_folder(path, failure);
    if (st == 0)
        st = begin(s, path, failure);
    if (st < 0) {
        source_close(s);
        return st;
    }
    source_limit(s, SOURCE_VALUE_BYTES_MAX, SOURCE_KEY_BYTES_MAX);
    *ret_source = s;
    return 0;
}
