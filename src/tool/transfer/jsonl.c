#include "transfer/jsonl.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/base64.h"
#include "base/json_text.h"
#include "base/text.h"
#include "transfer/json_rows.h"
#include "transfer/json_scan.h"
#include "transfer/label.h"
#include "transfer/part.h"
#include "transfer/records.h"
#include "transfer/role.h"

#define OBJECT_MEMBERS_MIN \
    16 /* that tell an object of keys, whose end is not seen, from a record */

static void append_field(struct buffer *out, const char *name, struct slice bytes)
{
    bool text = json_text_is_utf8(bytes);
    buffer_append_u8(out, '"');
    buffer_append_str(out, name);
    buffer_append_str(out, text ? "\":" : "_b64\":");
    if (text) {
        json_text_append_data(out, bytes);
    } else {
        buffer_append_u8(out, '"');
        base64_append(out, bytes);
        buffer_append_u8(out, '"');
    }
}

static void append_part(struct buffer *out, const struct entry_view *entry)
{
    const struct part_form *form = &part_forms[entry->part.kind];
    struct slice rows = entry->value, row, word;
    buffer_printf(out, "\"type\":\"%s\",\"%s\":[", head_type_name(form->type), form->field);
    while (leaf_take_word(&rows, &row)) {
        buffer_append_str(out, form->words == 1 ? "" : "[");
        while (leaf_take_word(&row, &word)) {
            json_text_append_data(out, word);
            buffer_append_str(out, row.len > 0 ? "," : form->words == 1 ? "" : "]");
        }
        buffer_append_str(out, rows.len > 0 ? "," : "]");
    }
    if (entry->part.number > 1)
        buffer_printf(out, ",\"part\":%" PRIu64, entry->part.number);
    if (entry->part.more)
        buffer_append_str(out, ",\"more\":true");
}

void jsonl_append(struct buffer *out, const struct entry_view *entry)
{
    buffer_append_u8(out, '{');
    append_field(out, "key", entry->key);
    buffer_append_u8(out, ',');
    if (entry->part.kind == PART_STRING)
        append_field(out, "value", entry->value);
    else
        append_part(out, entry);
    if (entry->ttl_ms != ENTRY_FOREVER)
        buffer_printf(out, ",\"ttl_ms\":%" PRId64 ",\"expires_at_ms\":%" PRId64, entry->ttl_ms,
                      entry->expires_at_ms);
    if (entry->keyspace) {
        buffer_append_str(out, ",\"keyspace\":");
        json_text_append(out, slice_str(entry->keyspace));
        buffer_append_str(out, entry->keyspace_siblings ? ",\"keyspace_siblings\":true" : "");
    }
    buffer_append_str(out, "}\n");
}

/* ---- fields ---- */

/* What a line has for each role: texts as they are written, strings with their quotes. */
struct line_fields {
    const struct entry_fields *fields;
    struct role_map map;
    int count;
    struct slice names[ROLE_COUNT], values[ROLE_COUNT], rivals[ROLE_COUNT];
    struct buffer name;                                /* the current one, without quotes */
    struct slice type, part, more, rows[PART_REFUSED]; /* of a collection */
    struct slice foreign_rows; /* where other tools have them, if not in "value" */
    struct entry *entry;
};

static struct slice unquoted(struct slice value)
{
    return value.len > 0 && value.data[0] == '"' ? slice_make(value.data + 1, value.len - 2)
                                                 : value;
}

static void note_part_field(struct line_fields *line, struct slice name, struct slice value)
{
    if (slice_is_word(name, "type"))
        line->type = value;
    else if (slice_is_word(name, "part"))
        line->part = value;
    else if (slice_is_word(name, "more"))
        line->more = value;
    else if (slice_is_word(name, "hash") || slice_is_word(name, "values") ||
             slice_is_word(name, "members") || slice_is_word(name, "entries"))
        line->foreign_rows = value;
    for (int kind = PART_HASH; kind < PART_REFUSED && value.data[0] == '['; kind++)
        if (slice_is_word(name, part_forms[kind].field))
            line->rows[kind] = value;
}

static int on_field(void *ctx, struct slice name, struct slice value, struct failure *failure)
{
    struct line_fields *line = ctx;
    buffer_clear(&line->name);
    json_append_string(&line->name, name);
    note_part_field(line, buffer_slice(&line->name), value);
    label_take(buffer_slice(&line->name), unquoted(value), line->fields, line->entry);
    if (slice_is_word(buffer_slice(&line->name), "keyspace_siblings"))
        line->entry->keyspace_siblings = slice_equal(value, slice_str("true"));
    int i = line->count++;
    role_map_add(&line->map, line->fields, i, buffer_slice(&line->name), true);
    for (int role = ROLE_KEY; role < ROLE_COUNT; role++) {
        if (line->map.rival[role] == i)
            line->rivals[role] = slice_make(name.data + 1, name.len - 2);
        if (line->map.field[role] != i)
            continue;
        line->names[role] = slice_make(name.data + 1, name.len - 2);
        line->values[role] = value;
    }
    return 0;
}

static int check_rivals(struct line_fields *line, struct failure *failure)
{
    enum role role = role_find_rivals(&line->map, line->fields);
    if (role == ROLE_OTHER)
        return 0;
    struct slice a = line->names[role], b = line->rivals[role];
    char what[2 * ROLE_NAME_BYTES + 16], choice[ROLE_NAME_BYTES + 2];
    int a_len = a.len < ROLE_NAME_BYTES ? (int)a.len : ROLE_NAME_BYTES - 1;
    int b_len = b.len < ROLE_NAME_BYTES ? (int)b.len : ROLE_NAME_BYTES - 1;
    snprintf(what, sizeof(what), "\"%.*s\" and \"%.*s\"", a_len, (const char *)a.data, b_len,
             (const char *)b.data);
    snprintf(choice, sizeof(choice), "'%.*s'", a_len, (const char *)a.data);
    return role_refuse_rivals(role, line->fields, what, choice, failure);
}

static bool is_string(struct slice value)
{
    return value.len > 0 && value.data[0] == '"';
}

static bool is_null(struct slice value)
{
    return slice_equal(value, slice_str("null"));
}

static bool is_whole(struct slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if (!isdigit(text.data[i]) && text.data[i] != '-')
            return false;
    return text.len > 0;
}

/* Strings bare, all else as JSON, as it is written but for the space in it: no number is changed.
 */
static void append_value(struct buffer *out, struct slice value)
{
    if (is_string(value))
        json_append_string(out, value);
    else
        json_append_compact(out, value);
}

/* A table that was converted to JSON has "" or null in the cells that were empty. */
static bool is_filled(struct slice value)
{
    return value.len > 0 && !is_null(value) && !slice_equal(value, slice_str("\"\""));
}

/* Whether the _b64 twin of a field has the bytes. */
static bool is_coded(struct slice plain, struct slice coded)
{
    return plain.len == 0 || is_filled(coded);
}

static int take_b64(const struct line_fields *line, enum role role, const char *name,
                    struct buffer *out, struct failure *failure)
{
    bool is_key = role == ROLE_KEY_B64;
    struct slice value = line->values[role], plain = line->values[is_key ? ROLE_KEY : ROLE_VALUE];
    const char *wanted = is_key ? line->fields->key : line->fields->value;
    if (value.len == 0)
        return failure_set(failure, ST_INVALID, "no field \"%s\"%s", name,
                           wanted   ? ""
                           : is_key ? "; name another with --key-field, or say --format "
                                      "json-object for one object of keys and values"
                                    : "; name another with --value-field");
    BUFFER_AUTO struct buffer text = {0};
    if (is_string(value))
        json_append_string(&text, value);
    if (!is_string(value) || base64_decode(buffer_slice(&text), out) < 0)
        return failure_set(failure, ST_INVALID, "\"%s_b64\" is not base64", name);
    if (!is_filled(plain))
        return 0;
    buffer_clear(&text);
    append_value(&text, plain);
    if (!slice_equal(buffer_slice(&text), buffer_slice(out)))
        return failure_set(failure, ST_INVALID,
                           "both \"%s\" and \"%s_b64\" are set, and they differ", name, name);
    return 0;
}

static int take_key(const struct line_fields *line, struct buffer *out, struct failure *failure)
{
    const char *name = line->fields->key ? line->fields->key : "key";
    struct slice value = line->values[ROLE_KEY];
    if (is_coded(value, line->values[ROLE_KEY_B64]))
        return take_b64(line, ROLE_KEY_B64, name, out, failure);
    if (!is_string(value) && !is_whole(value))
        return failure_set(failure, ST_INVALID, "\"%s\" is neither a text nor a whole number",
                           name);
    append_value(out, value);
    if (out->len == 0 && line->fields->key) /* the next such record would overwrite it */
        return failure_set(failure, ST_INVALID, "\"%s\" is empty", name);
    return 0;
}

static int take_value(const struct line_fields *line, struct buffer *out, struct failure *failure)
{
    const char *name = line->fields->value ? line->fields->value : "value";
    struct slice value = line->values[ROLE_VALUE];
    if (is_coded(value, line->values[ROLE_VALUE_B64]))
        return take_b64(line, ROLE_VALUE_B64, name, out, failure);
    if (is_null(value))
        return failure_set(failure, ST_INVALID, "\"%s\" is null", name);
    append_value(out, value);
    return 0;
}

/* ---- parts of collections ---- */

/* PART_STRING: the line is no part of a collection. */
static enum part_kind kind_of(const struct line_fields *line)
{
    if (line->values[ROLE_VALUE].len > 0 || line->values[ROLE_VALUE_B64].len > 0 ||
        line->fields->value != NULL || !is_string(line->type))
        return PART_STRING;
    struct slice type = slice_make(line->type.data + 1, line->type.len - 2);
    for (int kind = PART_HASH; kind < PART_REFUSED; kind++)
        if (line->rows[kind].len > 0 && slice_is_word(type, head_type_name(part_forms[kind].type)))
            return kind;
    return PART_STRING;
}

static int take_part(const struct line_fields *line, enum part_kind kind, struct entry *entry,
                     struct failure *failure)
{
    const struct part_form *form = &part_forms[kind];
    struct entry_part part = {kind, 1, slice_equal(line->more, slice_str("true"))};
    for (int other = PART_HASH; other < PART_REFUSED; other++)
        if (line->rows[other].len > 0 && line->rows[other].data != line->rows[kind].data)
            return failure_set(failure, ST_INVALID,
                               "\"%s\" and \"%s\" each need a line of their own", form->field,
                               part_forms[other].field);
    if (line->part.len > 0 && (number_parse_u64(line->part, &part.number) < 0 || part.number == 0))
        return failure_set(failure, ST_INVALID, "\"part\" is not a number from 1 on");
    if (line->more.len > 0 && !part.more && !slice_equal(line->more, slice_str("false")))
        return failure_set(failure, ST_INVALID, "\"more\" is neither true nor false");
    if (!json_rows_take(line->rows[kind], kind, &entry->value))
        return failure_set(failure, ST_INVALID, "\"%s\" is empty, or not what a %s has there",
                           form->field, head_type_name(form->type));
    entry->part = part;
    return 0;
}

/* Whether it is an array that begins with an array or object, as a dump of a stream does. */
static bool holds_containers(struct slice json)
{
    struct slice first;
    return json_take_item(&json, &first) && (first.data[0] == '[' || first.data[0] == '{');
}

/* A line that is no part of Torc's export: a string, or a whole collection of another tool. */
static int take_typed_value(const struct line_fields *line, struct entry *entry,
                            struct failure *failure)
{
    enum part_kind kind = label_kind(unquoted(line->type));
    struct slice rows =
        line->values[ROLE_VALUE].len > 0 ? line->values[ROLE_VALUE] : line->foreign_rows;
    if (kind == PART_STRING || kind == PART_REFUSED || line->fields->value != NULL ||
        is_filled(line->values[ROLE_VALUE_B64]))
        return take_value(line, &entry->value, failure);
    if (rows.len == 0 || (rows.data[0] != '[' && rows.data[0] != '{')) {
        /* "value" overrides Torc's own "elements", without a warning. */
        if (line->rows[kind].len > 0)
            entry->labels &= ~(unsigned)LABEL_TYPE;
        return take_value(line, &entry->value, failure);
    }
    if (json_rows_take_foreign(rows, kind, &entry->value)) {
        entry->part = (struct entry_part){.kind = kind, .number = 1};
        return 0;
    }
    if ((kind == PART_ENTRIES && holds_containers(rows)) || line->values[ROLE_VALUE].len == 0)
        return failure_set(failure, ST_INVALID,
                           "\"type\" is %s, but its elements are in an unknown form: import a "
                           "snapshot or from redis:// instead",
                           head_type_name(part_forms[kind].type));
    buffer_clear(&entry->value); /* no dump has such elements, so this is a document */
    return take_value(line, &entry->value, failure);
}

/* ---- lines ---- */

static int take_expiry(const struct line_fields *line, struct entry *entry, struct failure *failure)
{
    BUFFER_AUTO struct buffer texts = {0};
    size_t ends[ROLE_COUNT + 1] = {0};
    struct slice slices[ROLE_COUNT] = {{0}};
    for (int role = ROLE_EXPIRES_AT_MS; role < ROLE_COUNT; role++) {
        if (line->map.field[role] >= 0)
            append_value(&texts, line->values[role]);
        ends[role + 1] = texts.len;
    }
    if (texts.len == 0)
        return 0;
    for (int role = ROLE_EXPIRES_AT_MS; role < ROLE_COUNT; role++)
        slices[role] = slice_make(texts.data + ends[role], ends[role + 1] - ends[role]);
    return role_take_expiry(slices, line->names, line->fields, entry, failure);
}

static int take_all(const struct line_fields *line, struct slice text, struct entry *entry,
                    struct failure *failure)
{
    int st = take_key(line, &entry->key, failure);
    if (st < 0)
        return st;
    if (line->fields->key && !line->fields->value) {
        buffer_append_slice(&entry->value, text);
        role_note_unused_expiry(&line->map, line->fields, entry);
    } else {
        enum part_kind kind = kind_of(line);
        st = kind == PART_STRING ? take_typed_value(line, entry, failure)
                                 : take_part(line, kind, entry, failure);
    }
    if (is_filled(line->values[ROLE_KEYSPACE]))
        append_value(&entry->keyspace, line->values[ROLE_KEYSPACE]);
    if (st == 0)
        st = role_check_expiry(&line->map, line->fields, failure);
    return st < 0 ? st : take_expiry(line, entry, failure);
}

static struct slice trim(struct slice line)
{
    while (line.len > 0 && isspace(line.data[line.len - 1]))
        line.len--;
    while (line.len > 0 && isspace(line.data[0]))
        line = slice_make(line.data + 1, line.len - 1);
    return line;
}

int jsonl_parse(struct slice text, const struct entry_fields *fields, struct entry *entry,
                struct failure *failure)
{
    struct line_fields line = {.fields = fields, .entry = entry};
    entry_clear(entry);
    role_map_init(&line.map);
    text = trim(text_unmarked(text));
    int st = json_scan(text, on_field, &line, failure);
    if (st == 0)
        st = check_rivals(&line, failure);
    if (st == 0)
        st = take_all(&line, text, entry, failure);
    buffer_free(&line.name);
    return st;
}

/* ---- one object of keys and values ---- */

struct nested {
    bool has_type, has_value;
};

static int on_nested_field(void *ctx, struct slice name, struct slice value,
                           struct failure *failure)
{
    struct nested *nested = ctx;
    nested->has_value |= slice_is_word(name, "\"value\"");
    if (slice_is_word(name, "\"type\""))
        nested->has_type =
            slice_is_word(value, "\"string\"") || label_kind(unquoted(value)) != PART_STRING;
    return 0;
}

int jsonl_parse_member(struct slice text, struct entry *entry, struct failure *failure)
{
    struct slice name, value;
    entry_clear(entry);
    int st = json_scan_member(text, failure, &name, &value);
    if (st < 0)
        return st;
    if (is_null(value))
        return failure_set(failure, ST_INVALID, "the value of %.*s is null",
                           name.len > 60 ? 60 : (int)name.len, (const char *)name.data);
    json_append_string(&entry->key, name);
    append_value(&entry->value, value);
    struct nested nested = {0};
    if (value.data[0] == '{' && json_scan(value, on_nested_field, &nested, failure) == 0 &&
        nested.has_type && nested.has_value)
        entry->labels |= LABEL_NESTED;
    return 0;
}

/* Whether a member is the key of a record, or an array of records. */
static bool belongs_to_records(struct slice name, struct slice value)
{
    const struct entry_fields usual = {0};
    struct entry entry = {0};
    struct failure ignored;
    struct slice item;
    name = slice_make(name.data + 1, name.len - 2);
    if (role_resembles(name, slice_str("key")) || role_resembles(name, slice_str("key_b64")))
        return true;
    bool wraps = value.data[0] == '[' && json_take_item(&value, &item) &&
                 jsonl_parse(item, &usual, &entry, &ignored) != ST_INVALID;
    entry_free(&entry);
    return wraps;
}

bool jsonl_is_one_object(struct slice beginning, bool whole)
{
    struct records object = {.kind = RECORDS_JSON}, member = {.kind = RECORDS_MEMBERS};
    struct slice text = trim(beginning), name, value;
    struct failure ignored;
    if (text.len == 0 || text.data[0] != '{')
        return false;
    bool ends = records_find(&object, text);
    if (ends && (object.scanned < text.len || !whole))
        return false;
    size_t members = 0;
    for (; records_find(&member, text); records_next(&member)) {
        struct slice record = slice_make(text.data + member.begin, member.scanned - member.begin);
        int st = json_scan_member(record, &ignored, &name, &value);
        if (st < 0 ? members == 0 : belongs_to_records(name, value))
            return false;
        members++;
        text = slice_make(text.data + member.scanned, text.len - member.scanned);
    }
    return ends || members >= OBJECT_MEMBERS_MIN;
}
