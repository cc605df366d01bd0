#include "transfer/role.h"

#include <ctype.h>
#include <stdio.h>
#include <strings.h>

#include "base/check.h"
#include "client/moment.h"
#include "transfer/label.h"

static const struct {
    const char *name;
    enum role role;
} names[] = {
    {"key", ROLE_KEY},
    {"value", ROLE_VALUE},
    {"key_b64", ROLE_KEY_B64},
    {"value_b64", ROLE_VALUE_B64},
    {"keyspace", ROLE_KEYSPACE},
    {"formula_guard", ROLE_FORMULA_GUARD},
    {"expires_at_ms", ROLE_EXPIRES_AT_MS},
    {"expire_at_ms", ROLE_EXPIRES_AT_MS},
    {"pexpireat", ROLE_EXPIRES_AT_MS},
    {"pexpiretime", ROLE_EXPIRES_AT_MS},
    {"expires_at", ROLE_EXPIRES_AT},
    {"expire_at", ROLE_EXPIRES_AT},
    {"expires_on", ROLE_EXPIRES_AT},
    {"expiretime", ROLE_EXPIRES_AT},
    {"expires", ROLE_EXPIRES_AT},
    {"expire", ROLE_EXPIRES_AT},
    {"expiry_time", ROLE_EXPIRES_AT},
    {"expiration_time", ROLE_EXPIRES_AT},
    {"expiry", ROLE_EXPIRES_AT},
    {"expiry_date", ROLE_EXPIRES_AT},
    {"expiration", ROLE_EXPIRES_AT},
    {"expiration_date", ROLE_EXPIRES_AT},
    {"ttl_ms", ROLE_TTL_MS},
    {"ttl_milliseconds", ROLE_TTL_MS},
    {"ttl_millis", ROLE_TTL_MS},
    {"time_to_live_ms", ROLE_TTL_MS},
    {"pttl", ROLE_TTL_MS},
    {"ttl_s", ROLE_TTL_S},
    {"ttl_sec", ROLE_TTL_S},
    {"ttl_secs", ROLE_TTL_S},
    {"ttl_seconds", ROLE_TTL_S},
    {"time_to_live_s", ROLE_TTL_S},
    {"time_to_live_seconds", ROLE_TTL_S},
    {"ttl", ROLE_TTL},
    {"time_to_live", ROLE_TTL},
    {"expires_in", ROLE_TTL},
};

bool role_resembles(struct slice a, struct slice b)
{
    static const char between[] = " \t_-()[]";
    size_t i = 0, k = 0;
    for (;;) {
        while (i < a.len && memchr(between, a.data[i], sizeof(between) - 1) != NULL)
            i++;
        while (k < b.len && memchr(between, b.data[k], sizeof(between) - 1) != NULL)
            k++;
        if (i == a.len || k == b.len)
            return i == a.len && k == b.len;
        if (tolower(a.data[i++]) != tolower(b.data[k++]))
            return false;
    }
}

#define NAMED_BY_USER ((int)ARRAY_SIZE(names))

/* Whether `name` is the one that the user gave; then *ret_spelling is set. */
static bool is_named(const char *wanted, struct slice name, int *ret_spelling)
{
    if (wanted == NULL || !role_resembles(name, slice_str(wanted)))
        return false;
    *ret_spelling = slice_equal(name, slice_str(wanted)) ? NAMED_BY_USER : ROLE_RESEMBLES;
    return true;
}

static bool is_whole_record(const struct entry_fields *fields)
{
    return fields->key && !fields->value;
}

/* A record that is stored whole may have any fields: the "ttl" of a DNS record is not its key's.
 * So one that is unclear gets a warning and sets no TTL, unless --ttl-unit asks for TTLs. */
static bool forgives_expiry(const struct entry_fields *fields)
{
    return is_whole_record(fields) && fields->ttl_unit == ENTRY_UNIT_UNSAID;
}

/* Whether a field has the role of its name, given the fields that the user has chosen. In a record
 * that is stored whole, "expiry" and the like may be about a contract or a card, not the key. */
static bool counts(enum role role, struct slice name, const struct entry_fields *fields)
{
    bool whole = is_whole_record(fields);
    switch (role) {
    case ROLE_KEY:
        return !fields->key;
    case ROLE_KEY_B64:
        return !fields->key || role_resembles(slice_str(fields->key), slice_str("key"));
    case ROLE_VALUE:
        return !whole && !fields->value;
    case ROLE_VALUE_B64:
        return fields->value ? role_resembles(slice_str(fields->value), slice_str("value"))
                             : !whole;
    case ROLE_KEYSPACE:
        return !fields->key || fields->keyspaces;
    case ROLE_FORMULA_GUARD:
        return true;
    case ROLE_EXPIRES_AT:
        if (whole && !role_resembles(name, slice_str("expires_at")))
            return false;
        return !whole || fields->ttl_unit != ENTRY_UNIT_IGNORED;
    default:
        return !whole || fields->ttl_unit != ENTRY_UNIT_IGNORED;
    }
}

static enum role role_of(struct slice name, const struct entry_fields *fields, int *ret_spelling)
{
    if (is_named(fields->key, name, ret_spelling))
        return ROLE_KEY;
    if (is_named(fields->value, name, ret_spelling))
        return ROLE_VALUE;
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        enum role role = names[i].role;
        if (!role_resembles(name, slice_str(names[i].name)))
            continue;
        if (!counts(role, name, fields))
            return ROLE_OTHER;
        *ret_spelling = slice_equal(name, slice_str(names[i].name)) ? (int)i : ROLE_RESEMBLES;
        return role;
    }
    return ROLE_OTHER;
}

/* Whether a word begins at `i`, as in "max-ttl", "maxTtl" and "max ttl"; not in "bottle". */
static bool begins_word(struct slice name, size_t i)
{
    return i == 0 || !isalpha(name.data[i - 1]) ||
           (islower(name.data[i - 1]) && isupper(name.data[i]));
}

static bool is_about_expiry(struct slice name)
{
    static const char *const words[] = {"ttl", "pttl", "expir", "lifetime"};
    for (size_t i = 0; i < name.len; i++) {
        for (size_t w = 0; begins_word(name, i) && w < ARRAY_SIZE(words); w++) {
            size_t len = strlen(words[w]);
            if (name.len - i >= len && strncasecmp((const char *)name.data + i, words[w], len) == 0)
                return true;
        }
    }
    return role_resembles(name, slice_str("valid_until")) ||
           role_resembles(name, slice_str("valid_to"));
}

void role_map_init(struct role_map *map)
{
    map->odd[0] = '\0';
    for (int i = 0; i < ROLE_COUNT; i++) {
        map->field[i] = map->rival[i] = -1;
        map->spelling[i] = ROLE_RESEMBLES;
    }
}

static void note_odd(struct role_map *map, struct slice name)
{
    if (map->odd[0] == '\0')
        snprintf(map->odd, sizeof(map->odd), "%.*s", (int)name.len, (const char *)name.data);
}

void role_map_add(struct role_map *map, const struct entry_fields *fields, int i, struct slice name,
                  bool last_wins)
{
    int spelling = ROLE_RESEMBLES;
    enum role role = role_of(name, fields, &spelling);
    if (role == ROLE_OTHER) {
        if (is_about_expiry(name))
            note_odd(map, name);
        return;
    }
    bool exact = spelling != ROLE_RESEMBLES, had_exact = map->spelling[role] != ROLE_RESEMBLES;
    bool again = exact && spelling == map->spelling[role] && last_wins;
    if (map->field[role] >= 0 && !again && exact == had_exact) {
        map->rival[role] = i;
        if (role >= ROLE_EXPIRES_AT_MS)
            note_odd(map, name);
        return;
    }
    if (had_exact && !exact)
        return;
    if (exact && !had_exact)
        map->rival[role] = -1; /* earlier rivals were only inexact matches */
    map->field[role] = i;
    map->spelling[role] = spelling;
    if (role == ROLE_KEY && fields->key && fields->value && !strcmp(fields->key, fields->value))
        map->field[ROLE_VALUE] = i; /* one field is both key and value */
}

enum role role_find_rivals(struct role_map *map, const struct entry_fields *fields)
{
    for (int role = ROLE_KEY; role < ROLE_COUNT; role++) {
        if (map->rival[role] < 0)
            continue;
        if (role < ROLE_EXPIRES_AT_MS ||
            (fields->ttl_unit != ENTRY_UNIT_IGNORED && !forgives_expiry(fields)))
            return (enum role)role;
        map->field[role] = -1;
    }
    return ROLE_OTHER;
}

int role_refuse_rivals(enum role role, const struct entry_fields *fields, const char *what,
                       const char *choice, struct failure *failure)
{
    if (role == ROLE_KEY)
        return failure_set(failure, ENTRY_UNCLEAR,
                           "%s may both be the key: say which it is, as with --key-field %s%s",
                           what, choice,
                           fields->key || fields->value ? "" : " --value-field value");
    if (role == ROLE_VALUE)
        return failure_set(failure, ENTRY_UNCLEAR,
                           "%s may both be the value: say which it is, as with --value-field %s",
                           what, choice);
    if (role < ROLE_EXPIRES_AT_MS)
        return failure_set(failure, ENTRY_UNCLEAR, "%s mean the same: rename one", what);
    return failure_set(failure, ENTRY_UNCLEAR,
                       "%s may both say when keys expire: rename one, or say --ttl-unit none for "
                       "keys that last",
                       what);
}

static bool has_only_odd_expiry(const struct role_map *map, const struct entry_fields *fields)
{
    bool known = fields->ttl_unit == ENTRY_UNIT_IGNORED;
    for (int role = ROLE_EXPIRES_AT_MS; role < ROLE_COUNT; role++)
        known = known || map->field[role] >= 0;
    return !known && map->odd[0] != '\0';
}

void role_note_unused_expiry(const struct role_map *map, const struct entry_fields *fields,
                             struct entry *entry)
{
    if (has_only_odd_expiry(map, fields))
        buffer_printf(&entry->unused_expiry,
                      "\"%s\" is stored as data: if keys should expire, give them one field "
                      "called ttl_s, ttl_ms or expires_at",
                      map->odd);
}

int role_check_expiry(const struct role_map *map, const struct entry_fields *fields,
                      struct failure *failure)
{
    if (is_whole_record(fields) || !has_only_odd_expiry(map, fields))
        return 0;
    return failure_set(
        failure, ENTRY_UNCLEAR,
        "\"%s\" may say when keys expire: call it ttl_s, ttl_ms or expires_at, or say "
        "--ttl-unit none for keys that last",
        map->odd);
}

/* Whether the text means "no value". Databases write "", \N or null. Redis and its dumps give -1 as
 * the TTL, PTTL or PEXPIRETIME of a key that never expires. */
static bool is_nothing(struct slice text)
{
    return text.len == 0 || slice_equal(text, slice_str("\\N")) ||
           slice_equal(text, slice_str("-1")) || role_resembles(text, slice_str("null"));
}

static bool contradicts(enum entry_unit unit, int role)
{
    return unit == ENTRY_UNIT_IGNORED || (unit == ENTRY_UNIT_S && role == ROLE_TTL_MS) ||
           (unit == ENTRY_UNIT_MS && role == ROLE_TTL_S);
}

int role_take_expiry(const struct slice texts[ROLE_COUNT],
                     const struct slice field_names[ROLE_COUNT], const struct entry_fields *fields,
                     struct entry *entry, struct failure *failure)
{
    for (int role = ROLE_EXPIRES_AT_MS; role < ROLE_COUNT; role++) {
        struct slice text = moment_trim(texts[role]);
        if (is_nothing(text) || (role == ROLE_TTL && fields->ttl_unit == ENTRY_UNIT_IGNORED))
            continue;
        struct failure why;
        int st;
        if (role <= ROLE_EXPIRES_AT)
            st = moment_parse(text, role == ROLE_EXPIRES_AT_MS, fields->utc, &entry->expires_at_ms,
                              &why);
        else
            st = moment_parse_span(text,
                                   role == ROLE_TTL_MS  ? ENTRY_UNIT_MS
                                   : role == ROLE_TTL_S ? ENTRY_UNIT_S
                                                        : fields->ttl_unit,
                                   &entry->ttl_ms, &why);
        buffer_clear(&entry->unused_expiry);
        if (contradicts(fields->ttl_unit, role) && texts[ROLE_TTL].len == 0)
            entry->labels |= LABEL_TTL_UNIT;
        if (st == 0)
            return 0;
        failure_set(failure, st, "\"%.*s\": %s",
                    field_names[role].len > 60 ? 60 : (int)field_names[role].len,
                    (const char *)field_names[role].data, why.text);
        if (!forgives_expiry(fields))
            return st;
        buffer_append_str(&entry->unused_expiry, failure->text);
    }
    return 0;
}
