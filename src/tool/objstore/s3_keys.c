#include "objstore/s3_keys.h"

#include <jansson.h>
#include <string.h>

#include "base/status.h"
#include "client/moment.h"
#include "objstore/xml.h"

#define UNUSABLE \
    "a key is too long or has a character that can't be in it, or Expiration is no time"

bool s3_keys_equal(const struct s3_keys *a, const struct s3_keys *b)
{
    return strcmp(a->id, b->id) == 0 && strcmp(a->secret, b->secret) == 0 &&
           strcmp(a->token, b->token) == 0;
}

static bool take_text(struct slice text, char *to, size_t room)
{
    if (text.len >= room)
        return false;
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] <= ' ' || text.data[i] >= 0x7f)
            return false;
        to[i] = (char)text.data[i];
    }
    to[text.len] = '\0';
    return true;
}

/* false: the value is unusable. Unknown fields are ignored. */
static bool take(struct slice name, struct slice value, struct s3_keys *keys)
{
    struct failure ignored;
    int64_t expires_ms;
    if (slice_equal(name, slice_str("AccessKeyId")))
        return take_text(value, keys->id, sizeof(keys->id));
    if (slice_equal(name, slice_str("SecretAccessKey")))
        return take_text(value, keys->secret, sizeof(keys->secret));
    if (slice_equal(name, slice_str("SessionToken")))
        return take_text(value, keys->token, sizeof(keys->token));
    if (!slice_equal(name, slice_str("Expiration")) || value.len == 0)
        return true;
    if (moment_parse(value, false, true, &expires_ms, &ignored) < 0)
        return false;
    keys->expires_ms = expires_ms > 0 ? (uint64_t)expires_ms : 0;
    return true;
}

static const char *lacking(const struct s3_keys *keys)
{
    return keys->id[0] == '\0'       ? "AccessKeyId is missing"
           : keys->secret[0] == '\0' ? "SecretAccessKey is missing"
                                     : NULL;
}

static const char *read_json(struct slice json, bool of_agent, struct s3_keys *keys)
{
    const char *name, *wrong = NULL;
    json_t *value, *all = json_loadb((const char *)json.data, json.len, 0, NULL);
    *keys = (struct s3_keys){0};
    if (!json_is_object(all))
        wrong = "it is no JSON object";
    else if (!of_agent && json_integer_value(json_object_get(all, "Version")) != 1)
        wrong = "Version is not 1";
    json_object_foreach(all, name, value)
    {
        const char *field = of_agent && strcmp(name, "Token") == 0 ? "SessionToken" : name;
        if (wrong == NULL && json_is_string(value) &&
            !take(slice_str(field), slice_str(json_string_value(value)), keys))
            wrong = UNUSABLE;
    }
    json_decref(all);
    return wrong != NULL ? wrong : lacking(keys);
}

const char *s3_keys_of_process(struct slice json, struct s3_keys *keys)
{
    return read_json(json, false, keys);
}

const char *s3_keys_of_agent(struct slice json, struct s3_keys *keys)
{
    return read_json(json, true, keys);
}

static int take_element(void *keys, const struct xml_element *e)
{
    bool is_field = slice_equal(e->parent, slice_str("Credentials"));
    return is_field && !take(e->name, moment_trim(e->text), keys) ? ST_INVALID : 0;
}

const char *s3_keys_of_sts(struct slice text, struct s3_keys *keys)
{
    *keys = (struct s3_keys){0};
    int st = xml_read(text, take_element, keys);
    return st == 0 ? lacking(keys) : st == ST_INVALID ? UNUSABLE : "it is no XML";
}
