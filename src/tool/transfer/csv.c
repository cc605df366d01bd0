#include "transfer/csv.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/base64.h"
#include "base/check.h"
#include "base/json_text.h"
#include "base/number.h"
#include "base/plural.h"
#include "base/text.h"
#include "client/moment.h"
#include "transfer/label.h"

struct slice csv_field(const struct csv_row *row, size_t i)
{
    size_t start = i ? row->ends[i - 1] : 0;
    return row->ends[i] == start ? slice_make("", 0)
                                 : slice_make(row->bytes.data + start, row->ends[i] - start);
}

void csv_row_free(struct csv_row *row)
{
    buffer_free(&row->bytes);
    row->count = 0;
}

/* A field in quotes; `i` stands behind the opening one. Returns the position behind the closing
 * one, or 0. */
static size_t take_quoted(struct slice record, size_t i, struct buffer *out)
{
    while (i < record.len) {
        uint8_t c = record.data[i++];
        if (c == '"' && (i == record.len || record.data[i] != '"'))
            return i;
        i += c == '"';
        buffer_append_u8(out, c);
    }
    return 0;
}

static int refuse_field(const struct csv_row *row, int status, const char *why,
                        struct failure *failure)
{
    return failure_set(failure, status, "field %zu: %s", row->count + 1, why);
}

/* A field without quotes around it, from `i` to `end`. */
static int take_plain(struct slice record, size_t i, size_t end, struct csv_row *row,
                      struct failure *failure)
{
    size_t text = i;
    while (text < end && record.data[text] == ' ')
        text++;
    if (!row->no_quotes && text > i && text < end && record.data[text] == '"')
        return refuse_field(
            row, ENTRY_UNCLEAR,
            "there is a space before the quote: remove it, quote it too, or say --no-quotes",
            failure);
    if (!row->no_quotes && end - i >= 3 && record.data[i] == '=' && record.data[i + 1] == '"')
        return refuse_field(row, ENTRY_UNCLEAR, "it is a formula of a spreadsheet: save its value",
                            failure);
    buffer_append(&row->bytes, record.data + i, end - i);
    return 0;
}

int csv_split(struct slice record, char separator, struct csv_row *row, struct failure *failure)
{
    buffer_clear(&row->bytes);
    row->count = 0;
    row->quoted = row->quoted_empty = false;
    if (record.len > 0 && record.data[record.len - 1] == '\n')
        record.len--;
    while (record.len > 0 &&
           record.data[record.len - 1] == '\r') /* CRCRLF: two programs added one */
        record.len--;
    for (size_t i = 0;; i++) {
        if (row->count == CSV_COLUMNS_MAX)
            return failure_set(failure, ST_LIMIT, "more than %d columns", CSV_COLUMNS_MAX);
        while (row->spaced && row->count > 0 && i < record.len && record.data[i] == ' ')
            i++;
        size_t before = row->bytes.len;
        row->in_quotes[row->count] = !row->no_quotes && i < record.len && record.data[i] == '"';
        if (row->in_quotes[row->count]) {
            i = take_quoted(record, i + 1, &row->bytes);
            if (i == 0)
                return refuse_field(
                    row, ST_INVALID,
                    "a quote that does not close, so the rest of the file was taken "
                    "for this field (if quotes are text in this file, say --no-quotes)",
                    failure);
            while (i < record.len && record.data[i] == ' ')
                i++;
            if (i < record.len && record.data[i] != (uint8_t)separator)
                return refuse_field(
                    row, ST_INVALID,
                    "there is text after the closing quote (a quote inside of "
                    "quotes is written twice; if quotes are text in this file, say --no-quotes)",
                    failure);
            row->quoted = true;
            row->quoted_empty = row->quoted_empty || row->bytes.len == before;
        } else {
            const uint8_t *end =
                i < record.len ? memchr(record.data + i, separator, record.len - i) : NULL;
            size_t stop = end ? (size_t)(end - record.data) : record.len;
            int st = take_plain(record, i, stop, row, failure);
            if (st < 0)
                return st;
            i = stop;
        }
        row->ends[row->count++] = row->bytes.len;
        if (i == record.len)
            return 0;
    }
}

/* ---- columns ---- */

static bool has(const struct csv_columns *columns, enum role role)
{
    return columns->roles.field[role] >= 0;
}

static int check_columns(const struct csv_columns *columns, const struct entry_fields *fields,
                         struct failure *failure)
{
    bool whole = fields->key && !fields->value;
    if (!has(columns, ROLE_KEY) && !has(columns, ROLE_KEY_B64))
        return failure_set(failure, ST_INVALID,
                           "no column \"%s\" in the first line; name another with --key-field, or "
                           "say --no-header when the columns are key,value,ttl_ms",
                           fields->key ? fields->key : "key");
    if (!whole && !has(columns, ROLE_VALUE) && !has(columns, ROLE_VALUE_B64))
        return failure_set(failure, ST_INVALID,
                           "no column \"%s\" in the first line; name another with --value-field",
                           fields->value ? fields->value : "value");
    return role_check_expiry(&columns->roles, fields, failure);
}

/* The column that `wanted` means by its number, from 1: where several have the same name. -1: none.
 */
static int find_numbered(const struct csv_row *names, const char *wanted)
{
    int64_t number;
    if (wanted == NULL || number_parse_i64(slice_str(wanted), &number) < 0 || number < 1 ||
        number > (int64_t)names->count)
        return -1;
    for (size_t i = 0; i < names->count; i++) {
        if (role_resembles(csv_field(names, i), slice_str(wanted)))
            return -1; /* it is a name */
    }
    return (int)number - 1;
}

static void map_columns(struct csv_columns *columns, const struct entry_fields *fields)
{
    int key = find_numbered(&columns->names, fields->key);
    int value = find_numbered(&columns->names, fields->value);
    role_map_init(&columns->roles);
    for (int i = 0; i < (int)columns->names.count; i++)
        role_map_add(&columns->roles, fields, i,
                     i == key     ? slice_str(fields->key)
                     : i == value ? slice_str(fields->value)
                                  : csv_field(&columns->names, (size_t)i),
                     false);
}

static int check_rivals(struct csv_columns *columns, const struct entry_fields *fields,
                        struct failure *failure)
{
    enum role role = role_find_rivals(&columns->roles, fields);
    if (role == ROLE_OTHER)
        return 0;
    int a = columns->roles.field[role], b = columns->roles.rival[role];
    struct slice a_name = csv_field(&columns->names, (size_t)a);
    struct slice b_name = csv_field(&columns->names, (size_t)b);
    char what[2 * ROLE_NAME_BYTES + 64], choice[16];
    snprintf(what, sizeof(what), "column %d, \"%.*s\", and column %d, \"%.*s\",", a + 1,
             a_name.len < ROLE_NAME_BYTES ? (int)a_name.len : ROLE_NAME_BYTES - 1,
             (const char *)a_name.data, b + 1,
             b_name.len < ROLE_NAME_BYTES ? (int)b_name.len : ROLE_NAME_BYTES - 1,
             (const char *)b_name.data);
    snprintf(choice, sizeof(choice), "%d", a + 1);
    return role_refuse_rivals(role, fields, what, choice, failure);
}

int csv_read_columns(struct slice record, char separator, const struct entry_fields *fields,
                     struct csv_columns *columns, struct failure *failure)
{
    bool usual = record.len == 0;
    const char *usual_names =
        fields->ttl_unit == ENTRY_UNIT_UNSAID ? "key,value,ttl_ms" : "key,value,ttl";
    int st = csv_split(usual ? slice_str(usual_names) : record, usual ? ',' : separator,
                       &columns->names, failure);
    if (st < 0)
        return st;
    map_columns(columns, fields);
    st = check_rivals(columns, fields, failure);
    static const char first_names[] = "keyvaluettl_mskey_b64value_b64";
    const struct csv_row *names = &columns->names;
    columns->exported = names->count >= 5 && names->ends[4] == sizeof(first_names) - 1 &&
                        memcmp(names->bytes.data, first_names, sizeof(first_names) - 1) == 0;
    columns->own = columns->exported && names->count == 5;
    return st < 0 ? st : check_columns(columns, fields, failure);
}

bool csv_row_is_blank(const struct csv_columns *columns, const struct csv_row *row)
{
    return row->bytes.len == 0 && !row->quoted &&
           !(columns->own && row->count == columns->names.count);
}

bool csv_row_is_header(const struct csv_columns *columns, const struct csv_row *row)
{
    const struct csv_row *names = &columns->names;
    if (row->count < 2 || row->count > names->count)
        return false;
    for (size_t i = 0; i < row->count; i++) {
        struct slice text = csv_field(row, i);
        if (!slice_equal(i == 0 ? text_unmarked(text) : text, csv_field(names, i)) ||
            row->in_quotes[i] != names->in_quotes[i])
            return false;
    }
    return true;
}

/* ---- entries ---- */

static size_t skip_digits(struct slice text, size_t i)
{
    while (i < text.len && isdigit(text.data[i]))
        i++;
    return i;
}

/* The first characters that OWASP lists for CSV injection, also behind white space, which some
 * spreadsheets trim. A signed number such as -1.5 is no formula. */
static bool is_formula(struct slice text)
{
    size_t i = 0;
    if (text.len > 0 && (text.data[0] == '\t' || text.data[0] == '\r'))
        return true;
    while (i < text.len && (isspace(text.data[i]) || text.data[i] == '\0'))
        i++;
    if (i == text.len || memchr("=+-@", text.data[i], 4) == NULL)
        return false;
    size_t end = skip_digits(text, i + 1);
    if (text.data[i] == '=' || text.data[i] == '@' || end == i + 1)
        return true;
    if (end < text.len && text.data[end] == '.')
        end = skip_digits(text, end + 1);
    return end < text.len;
}

static bool gets_guard(struct slice text)
{
    return text.len > 0 && (text.data[0] == '\'' || is_formula(text));
}

/* Field `i` without the spaces after its separator, if the header has some there, too. */
static struct slice unspaced(const struct csv_columns *columns, const struct csv_row *row, size_t i)
{
    struct slice text = csv_field(row, i), name = csv_field(&columns->names, i);
    bool spaced = i > 0 && name.len > 0 && name.data[0] == ' ' && !columns->names.in_quotes[i];
    while (spaced && !row->in_quotes[i] && text.len > 0 && text.data[0] == ' ')
        text = slice_make(text.data + 1, text.len - 1);
    return text;
}

/* Field `i` without its guard against formulas. */
static struct slice cell(const struct csv_columns *columns, const struct csv_row *row, size_t i)
{
    struct slice text = unspaced(columns, row, i);
    int guard = columns->roles.field[ROLE_FORMULA_GUARD];
    bool guarded = guard >= 0 && (size_t)guard < row->count &&
                   slice_is_word(csv_field(row, (size_t)guard), "yes");
    if (!guarded || text.len == 0 || text.data[0] != '\'')
        return text;
    struct slice rest = slice_make(text.data + 1, text.len - 1);
    return gets_guard(rest) ? rest : text; /* some spreadsheets have removed it already */
}

/* The field with this role; what a short record lacks is empty. */
static struct slice role_field(const struct csv_columns *columns, const struct csv_row *row,
                               enum role role)
{
    int i = columns->roles.field[role];
    return i >= 0 && (size_t)i < row->count ? cell(columns, row, (size_t)i) : (struct slice){0};
}

/* A plain column, or its _b64 twin when that is not empty. */
static int take(const struct csv_columns *columns, const struct csv_row *row, enum role role,
                enum role twin, struct buffer *out, struct failure *failure)
{
    struct slice plain = role_field(columns, row, role), coded = role_field(columns, row, twin);
    int i = columns->roles.field[role], k = columns->roles.field[twin];
    bool has_plain = i >= 0 && (size_t)i < row->count, has_coded = k >= 0 && (size_t)k < row->count;
    if (!has_plain && !has_coded) {
        struct slice name = csv_field(&columns->names, (size_t)(i >= 0 ? i : k));
        return failure_set(failure, ST_INVALID, "the line has no column \"%.*s\"",
                           name.len > 60 ? 60 : (int)name.len, (const char *)name.data);
    }
    if (coded.len == 0) {
        buffer_append_slice(out, plain);
        return 0;
    }
    const char *what = role == ROLE_KEY ? "key" : "value";
    if (plain.len > 0)
        return failure_set(failure, ST_INVALID, "both \"%s\" and \"%s_b64\" are set", what, what);
    if (base64_decode(coded, out) < 0)
        return failure_set(failure, ST_INVALID, "\"%s_b64\" is not base64", what);
    return 0;
}

static void append_object(const struct csv_columns *columns, const struct csv_row *row,
                          struct buffer *out)
{
    bool any = false;
    for (size_t i = 0; i < columns->names.count && i < row->count; i++) {
        struct slice name = unspaced(columns, &columns->names, i), text = cell(columns, row, i);
        if (name.len == 0 && text.len == 0)
            continue; /* a spreadsheet's line may end with separators */
        buffer_append_u8(out, any ? ',' : '{');
        json_text_append_data(out, name);
        buffer_append_u8(out, ':');
        json_text_append_data(out, text);
        any = true;
    }
    buffer_append_u8(out, '}');
}

/* Spreadsheets end rows with separators for cells that are empty; anything else has no name. */
static bool has_nameless(const struct csv_columns *columns, const struct csv_row *row)
{
    return row->count > columns->names.count &&
           row->bytes.len > row->ends[columns->names.count - 1];
}

static int take_expiry(const struct csv_columns *columns, const struct csv_row *row,
                       const struct entry_fields *fields, struct entry *entry,
                       struct failure *failure)
{
    struct slice texts[ROLE_COUNT], names[ROLE_COUNT];
    for (int role = ROLE_EXPIRES_AT_MS; role < ROLE_COUNT; role++) {
        int i = columns->roles.field[role];
        texts[role] = role_field(columns, row, role);
        names[role] = i < 0 ? (struct slice){0} : csv_field(&columns->names, (size_t)i);
    }
    return role_take_expiry(texts, names, fields, entry, failure);
}

/* 1.23457E+11, 1,23457E+11, 1E+11: so spreadsheets show and save long numbers. */
static bool is_rounded(struct slice text)
{
    text = moment_trim(text);
    size_t start = text.len > 0 && text.data[0] == '-', i = skip_digits(text, start);
    if (i == start)
        return false;
    if (i < text.len && (text.data[i] == '.' || text.data[i] == ','))
        i = skip_digits(text, i + 1);
    return i + 2 < text.len && tolower(text.data[i]) == 'e' && text.data[i + 1] == '+' &&
           skip_digits(text, i + 2) == text.len;
}

/* Many long numbers become one key when they are rounded. In quotes it is a text, as an export
 * writes it; but a decimal comma has to be quoted in any case. */
static int check_rounded(const struct csv_columns *columns, const struct csv_row *row,
                         const struct entry_fields *fields, struct failure *failure)
{
    struct slice text = role_field(columns, row, ROLE_KEY);
    if (fields->keys_as_written || text.data == NULL || !is_rounded(text))
        return 0;
    if (row->in_quotes[columns->roles.field[ROLE_KEY]] &&
        (columns->exported || memchr(text.data, ',', text.len) == NULL))
        return 0;
    return failure_set(
        failure, ENTRY_UNCLEAR,
        "the key %.*s looks like a long number that a spreadsheet has rounded: "
        "format its column as text, so that all digits show, and save the file again; or say "
        "--keys-as-written to take such keys as they are",
        text.len > 40 ? 40 : (int)text.len, (const char *)text.data);
}

/* A row of a spreadsheet that has no key is a subtotal or a remark, and the next one of its kind
 * would overwrite it. An empty key that was exported stands in quotes. */
static int check_key(const struct csv_columns *columns, const struct csv_row *row,
                     const struct entry_fields *fields, struct slice key, struct failure *failure)
{
    if (key.len > 0 || (!fields->key && (columns->own || row->quoted_empty)))
        return 0;
    return failure_set(failure, ST_INVALID, "\"%s\" is empty", fields->key ? fields->key : "key");
}

int csv_entry(const struct csv_columns *columns, const struct csv_row *row,
              const struct entry_fields *fields, struct entry *entry, struct failure *failure)
{
    entry_clear(entry);
    if (has_nameless(columns, row))
        return failure_set(failure, ST_INVALID, "%zu %s where the header names %zu",
                           COUNTED(row->count, "field", "fields"), columns->names.count);
    int st = take(columns, row, ROLE_KEY, ROLE_KEY_B64, &entry->key, failure);
    if (st == 0)
        st = check_key(columns, row, fields, buffer_slice(&entry->key), failure);
    if (st == 0)
        st = check_rounded(columns, row, fields, failure);
    if (st < 0)
        return st;
    if (fields->key && !fields->value) {
        append_object(columns, row, &entry->value);
        role_note_unused_expiry(&columns->roles, fields, entry);
    } else {
        st = take(columns, row, ROLE_VALUE, ROLE_VALUE_B64, &entry->value, failure);
    }
    buffer_append_slice(&entry->keyspace, role_field(columns, row, ROLE_KEYSPACE));
    for (size_t i = 0; !columns->exported && i < columns->names.count && i < row->count; i++)
        label_take(unspaced(columns, &columns->names, i), unspaced(columns, row, i), fields, entry);
    return st < 0 ? st : take_expiry(columns, row, fields, entry, failure);
}

/* ---- writing ---- */

enum {
    COLUMN_KEY,
    COLUMN_VALUE,
    COLUMN_TTL,
    COLUMN_KEY_B64,
    COLUMN_VALUE_B64,
    COLUMN_EXPIRES,
    COLUMN_KEYSPACE
};

void csv_append_header(struct buffer *out, const struct csv_style *style)
{
    static const char *const names[] = {"key",       "value",         "ttl_ms",  "key_b64",
                                        "value_b64", "expires_at_ms", "keyspace"};
    buffer_append_str(out, names[0]);
    for (size_t i = 1; i < ARRAY_SIZE(names) - !style->keyspace; i++)
        buffer_printf(out, "%c%s", style->separator, names[i]);
    if (style->guard)
        buffer_printf(out, "%cformula_guard", style->separator);
    buffer_append_str(out, "\r\n");
}

static void append_cell(struct buffer *out, struct slice text, char separator, bool quoted,
                        bool guarded)
{
    const char special[] = {separator, '"', '\r', '\n'};
    for (size_t i = 0; i < text.len && !quoted; i++)
        quoted = memchr(special, text.data[i], sizeof(special)) != NULL;
    if (quoted)
        buffer_append_u8(out, '"');
    if (guarded && gets_guard(text))
        buffer_append_u8(out, '\'');
    if (!quoted) {
        buffer_append_slice(out, text);
        return;
    }
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] == '"')
            buffer_append_u8(out, '"');
        buffer_append_u8(out, text.data[i]);
    }
    buffer_append_u8(out, '"');
}

/* Into the plain cell if the bytes are text, else into the coded one, by way of *scratch. */
static void place(struct slice bytes, struct buffer *scratch, struct slice *plain,
                  struct slice *coded)
{
    if (json_text_is_utf8(bytes)) {
        *plain = bytes;
        return;
    }
    base64_append(scratch, bytes);
    *coded = buffer_slice(scratch);
}

bool csv_append(struct buffer *out, const struct csv_style *style, const struct entry_view *entry)
{
    BUFFER_AUTO struct buffer key = {0}, value = {0};
    struct slice cells[COLUMN_KEYSPACE + 1] = {{0}};
    size_t count = ARRAY_SIZE(cells) - !style->keyspace;
    char ttl[24], expires[24];
    place(entry->key, &key, &cells[COLUMN_KEY], &cells[COLUMN_KEY_B64]);
    place(entry->value, &value, &cells[COLUMN_VALUE], &cells[COLUMN_VALUE_B64]);
    if (entry->ttl_ms != ENTRY_FOREVER) {
        snprintf(ttl, sizeof(ttl), "%" PRId64, entry->ttl_ms);
        snprintf(expires, sizeof(expires), "%" PRId64, entry->expires_at_ms);
        cells[COLUMN_TTL] = slice_str(ttl);
        cells[COLUMN_EXPIRES] = slice_str(expires);
    }
    if (entry->keyspace != NULL)
        cells[COLUMN_KEYSPACE] = slice_str(entry->keyspace);
    bool formula = false;
    for (size_t i = 0; i < count; i++)
        formula = formula || is_formula(cells[i]);
    /* Without quotes these keys could be taken for an empty row, or for a rounded number. */
    bool quoted = entry->key.len == 0 ||
                  (style->separator == '\t' && entry->key.data[0] == ' ' && key.len == 0) ||
                  is_rounded(cells[COLUMN_KEY]);
    for (size_t i = 0; i < count; i++) {
        if (i > 0)
            buffer_append_u8(out, (uint8_t)style->separator);
        append_cell(out, cells[i], style->separator, i == COLUMN_KEY && quoted,
                    formula && style->guard);
    }
    if (style->guard)
        buffer_printf(out, "%c%s", style->separator, formula ? "yes" : "");
    buffer_append_str(out, "\r\n");
    return formula;
}
