#include "command/access/password_start.h"

#include <stdio.h>
#include <string.h>

#include "acl/users.h"
#include "base/bytes.h"
#include "base/status.h"

void password_digest(const char *setting, char ret_digest[CLUSTER_DIGEST_BYTES])
{
    memset(ret_digest, 0, CLUSTER_DIGEST_BYTES);
    if (config_is_hash(slice_str(setting)))
        snprintf(ret_digest, CLUSTER_DIGEST_BYTES, "%s", setting);
    else if (setting[0] != '\0')
        user_hash(slice_str(setting), ret_digest);
}

struct user *password_user(const char *digest, const char *second)
{
    BUFFER_AUTO struct buffer rules = {0};
    buffer_printf(&rules, "on %s%s", digest[0] != '\0' ? "#" : "nopass", digest);
    if (digest[0] != '\0' && second[0] != '\0')
        buffer_printf(&rules, " #%s", second);
    return user_read(slice_str(USERS_DEFAULT), buffer_slice(&rules));
}

void password_start_encode(const struct password_start *start, struct buffer *out)
{
    buffer_append_u64(out, start->epoch);
    buffer_append(out, start->setting, strlen(start->setting) + 1);
    buffer_append(out, start->digest, strlen(start->digest) + 1);
}

static bool take_digest(struct slice *left, char to[CLUSTER_DIGEST_BYTES])
{
    size_t len = strnlen((const char *)left->data, left->len);
    if (len == left->len || len >= CLUSTER_DIGEST_BYTES)
        return false;
    memcpy(to, left->data, len + 1);
    *left = slice_make(left->data + len + 1, left->len - len - 1);
    return true;
}

int password_start_decode(struct slice stored, const char *setting,
                          struct password_start *ret_start)
{
    struct password_start start = {0};
    char now[CLUSTER_DIGEST_BYTES];
    if (stored.len > 0) {
        if (stored.len < sizeof(start.epoch))
            return ST_CORRUPT;
        start.epoch = bytes_get_u64(stored.data);
        stored = slice_make(stored.data + sizeof(start.epoch), stored.len - sizeof(start.epoch));
        if (!take_digest(&stored, start.setting) || !take_digest(&stored, start.digest))
            return ST_CORRUPT;
    }
    password_digest(setting, now);
    if (now[0] != '\0' || start.digest[0] == '\0') {
        start.edited = start.epoch != 0 && now[0] != '\0' && strcmp(now, start.setting) != 0;
        memcpy(start.setting, now, sizeof(now));
    }
    *ret_start = start;
    return 0;
}
