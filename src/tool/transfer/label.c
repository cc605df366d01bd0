#include "transfer/label.h"

#include "base/base64.h"
#include "base/check.h"
#include "base/number.h"

/* A TTL between these, 31 to 127 years, is likely a Unix time from 2001 to 2096. */
#define TIME_MS_MIN INT64_C(1000000000000)
#define TIME_MS_MAX INT64_C(4000000000000)

enum part_kind label_kind(struct slice type)
{
    static const struct {
        const char *name;
        enum part_kind kind;
    } types[] = {
        {"hash", PART_HASH},         {"set", PART_SET},           {"list", PART_LIST},
        {"zset", PART_ZSET},         {"sortedset", PART_ZSET},    {"stream", PART_ENTRIES},
        {"ReJSON-RL", PART_REFUSED}, {"TSDB-TYPE", PART_REFUSED}, {"timeseries", PART_REFUSED},
    };
    for (size_t i = 0; i < ARRAY_SIZE(types); i++)
        if (slice_is_word(type, types[i].name))
            return types[i].kind;
    return PART_STRING;
}

void label_take(struct slice name, struct slice text, const struct entry_fields *fields,
                struct entry *entry)
{
    if (fields->key != NULL && (fields->value == NULL || slice_is_word(name, fields->key)))
        return; /* the field is stored as data, so it is not a label */
    if (fields->value != NULL && slice_is_word(name, fields->value))
        return;
    if (slice_is_word(name, "type") && label_kind(text) != PART_STRING)
        entry->labels |= LABEL_TYPE;
    if (slice_is_word(name, "db") || slice_is_word(name, "database"))
        entry->has_database |= number_parse_u64(text, &entry->database) == 0;
    if ((slice_is_word(name, "encoding") &&
         (slice_is_word(text, "base64") || slice_is_word(text, "hex"))) ||
        (slice_is_word(name, "base64") && slice_is_word(text, "true")))
        entry->labels |= LABEL_ENCODING;
    if (slice_is_word(name, "flags") || slice_is_word(name, "mod_revision"))
        entry->labels |= LABEL_BASE64_WRITER;
}

void label_settle(struct entry *entry)
{
    BUFFER_AUTO struct buffer decoded = {0};
    if (entry->part.kind != PART_STRING)
        entry->labels &= ~(unsigned)LABEL_TYPE;
    if ((entry->labels & LABEL_BASE64_WRITER) &&
        (entry->value.len == 0 || base64_decode(buffer_slice(&entry->value), &decoded) < 0))
        entry->labels &= ~(unsigned)LABEL_BASE64_WRITER;
    if (entry->has_database && entry->database != 0)
        entry->labels |= LABEL_DATABASE;
    if (entry->ttl_ms > TIME_MS_MIN && entry->ttl_ms < TIME_MS_MAX)
        entry->labels |= LABEL_TTL_IS_TIME;
}

const char *label_warning(enum label label)
{
    switch (label) {
    case LABEL_TYPE:
        return "is stored as a string, although its \"type\" names another type: a collection "
               "needs a JSON record whose \"value\" is an array or object of texts and numbers, "
               "and no --value-field";
    case LABEL_DATABASE:
        return "names another database in \"db\" or \"database\", which is not used: say --all to "
               "put each record into its own, or --keyspace to put all into one";
    case LABEL_ENCODING:
        return "is not decoded, in spite of its field \"encoding\" or \"base64\": to decode "
               "base64, rename \"value\" to \"value_b64\"";
    case LABEL_BASE64_WRITER:
        return "has \"flags\" or \"mod_revision\", as from Consul or etcd, which write base64: to "
               "decode it, rename \"value\" to \"value_b64\", and for etcd \"key\" to \"key_b64\"";
    case LABEL_NESTED:
        return "is stored as a string of JSON, with its \"type\" and \"value\": if the file is a "
               "dump of Redis, import the output of jq -c 'to_entries[] | {key} + .value'";
    case LABEL_TTL_IS_TIME:
        return "has a TTL of over 30 years: if that is a Unix time, rename the field to "
               "\"expires_at\"";
    default:
        CHECK(label == LABEL_TTL_UNIT);
        return "expires as the name of its field says: --ttl-unit applies only to a field without "
               "a unit, such as \"ttl\"";
    }
}
