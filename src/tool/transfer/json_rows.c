#include "transfer/json_rows.h"

#include <ctype.h>

#include "base/base64.h"
#include "transfer/json_scan.h"
#include "transfer/part.h"

static bool is_string(struct slice value)
{
    return value.len > 0 && value.data[0] == '"';
}

static bool is_number(struct slice value)
{
    return value.len > 0 && (value.data[0] == '-' || isdigit(value.data[0]));
}

static int on_base64(void *ctx, struct slice name, struct slice value, struct failure *failure)
{
    BUFFER_AUTO struct buffer text = {0};
    if (!slice_is_word(name, "\"base64\"") || !is_string(value))
        return ST_INVALID;
    json_append_string(&text, value);
    return base64_decode(buffer_slice(&text), ctx);
}

static bool add_word(struct buffer *row, struct slice item, struct buffer *scratch)
{
    struct failure ignored;
    buffer_clear(scratch);
    if (is_string(item))
        json_append_string(scratch, item);
    else if (is_number(item))
        buffer_append_slice(scratch, item);
    else if (json_scan(item, on_base64, scratch, &ignored) < 0 || scratch->len == 0)
        return false;
    leaf_append_word(row, buffer_slice(scratch));
    return true;
}

/* A smaller number is more likely a TTL or a time in seconds, which would drop the field. */
static bool is_expiry(struct slice word)
{
    const uint64_t year_2001_ms = UINT64_C(1000000000000);
    uint64_t ms;
    return number_parse_u64(word, &ms) == 0 && ms >= year_2001_ms;
}

bool json_rows_take(struct slice json, enum part_kind kind, struct buffer *out)
{
    unsigned words = part_forms[kind].words;
    BUFFER_AUTO struct buffer row = {0}, scratch = {0};
    for (struct slice item, word; json_take_item(&json, &item); buffer_clear(&row)) {
        size_t count = 0;
        if (words == 1)
            count = add_word(&row, item, &scratch);
        for (; words != 1 && json_take_item(&item, &word); count++)
            if (!add_word(&row, word, &scratch))
                return false;
        if (kind == PART_HASH && count == words + 1 && is_expiry(buffer_slice(&scratch)))
            count--;
        if (words != 0 ? count != words : count < 3 || count % 2 == 0)
            return false;
        leaf_append_word(out, buffer_slice(&row));
    }
    return out->len > 0;
}

/* --- the pairs of hashes and sorted sets, as other tools write them --- */

struct pair {
    enum part_kind kind;
    struct slice first, second;
};

static int add_pair(void *out, struct slice first, struct slice second, struct failure *failure)
{
    BUFFER_AUTO struct buffer row = {0}, scratch = {0};
    if (!add_word(&row, first, &scratch) || !add_word(&row, second, &scratch))
        return ST_INVALID;
    leaf_append_word(out, buffer_slice(&row));
    return 0;
}

static int on_pair_field(void *ctx, struct slice name, struct slice value, struct failure *failure)
{
    struct pair *pair = ctx;
    if (slice_is_word(name, pair->kind == PART_HASH ? "\"value\"" : "\"score\""))
        pair->second = value;
    else if (pair->first.len == 0)
        pair->first = value;
    else
        return ST_INVALID; /* a third field, such as a TTL, would be lost */
    return 0;
}

static bool take_pair(struct slice item, struct pair *pair)
{
    struct failure ignored;
    struct slice third;
    if (item.data[0] == '{')
        return json_scan(item, on_pair_field, pair, &ignored) == 0 && pair->first.len > 0 &&
               pair->second.len > 0;
    if (!json_take_item(&item, &pair->first) || !json_take_item(&item, &pair->second))
        return false;
    if (pair->kind == PART_ZSET && is_number(pair->first) && is_string(pair->second))
        *pair = (struct pair){PART_ZSET, pair->second, pair->first};
    return !json_take_item(&item, &third);
}

bool json_rows_take_foreign(struct slice json, enum part_kind kind, struct buffer *out)
{
    struct failure ignored;
    if (kind != PART_HASH && kind != PART_ZSET)
        return json_rows_take(json, kind, out);
    if (json.data[0] == '{')
        return json_scan(json, add_pair, out, &ignored) == 0 && out->len > 0;
    for (struct slice item; json_take_item(&json, &item);) {
        struct pair pair = {.kind = kind};
        if (!take_pair(item, &pair) || add_pair(out, pair.first, pair.second, &ignored) < 0)
            return false;
    }
    return out->len > 0;
}
