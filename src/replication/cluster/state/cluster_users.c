/* The cluster's ACL users. The cluster log stores their rules as opaque text, which each node
 * parses with acl/user.h. The encoding is that of acl/users.h:
 *
 *   u8 format 1 | u16 n | n x (u8 length | name | u16 length | rules), ascending by name
 *
 * The buffer is empty until the first command that changes users. */
#include <stdlib.h>

#include "base/bytes.h"
#include "base/status.h"
#include "cluster/state/cluster_private.h"
#include "wire/version.h"

#define USERS_FORMAT 1
#define HEAD_BYTES   3

/* Consumes the next user from *left. Returns false at the end, or if the bytes are truncated. */
static bool next(struct slice *left, struct slice *ret_name, struct slice *ret_rules)
{
    size_t name = left->len > 0 ? left->data[0] : 0;
    if (left->len < name + 3)
        return false;
    size_t rules = bytes_get_u16(left->data + 1 + name);
    if (left->len - name - 3 < rules)
        return false;
    *ret_name = slice_make(left->data + 1, name);
    *ret_rules = slice_make(left->data + 3 + name, rules);
    *left = slice_make(ret_rules->data + rules, left->len - name - 3 - rules);
    return true;
}

static bool name_ok(struct slice name)
{
    for (size_t i = 0; i < name.len; i++)
        if (name.data[i] <= ' ' || name.data[i] == 0x7f)
            return false;
    return name.len > 0 && name.len <= CLUSTER_USER_NAME_BYTES_MAX;
}

bool cluster_users_ok(struct slice users)
{
    struct slice name, rules, last = {0};
    if (users.len < HEAD_BYTES || users.data[0] != USERS_FORMAT ||
        users.len > CLUSTER_USERS_BYTES_MAX)
        return false;
    unsigned left_count = bytes_get_u16(users.data + 1);
    struct slice left = slice_make(users.data + HEAD_BYTES, users.len - HEAD_BYTES);
    for (; left_count > 0 && next(&left, &name, &rules); left_count--) {
        if (!name_ok(name) || (last.len > 0 && slice_compare(last, name) >= 0))
            return false;
        last = name;
    }
    return left_count == 0 && left.len == 0;
}

static void add(struct buffer *out, struct slice name, struct slice rules)
{
    buffer_append_u8(out, (uint8_t)name.len);
    buffer_append_slice(out, name);
    buffer_append_u16(out, (uint16_t)rules.len);
    buffer_append_slice(out, rules);
    bytes_put_u16(out->data + 1, (uint16_t)(bytes_get_u16(out->data + 1) + 1));
}

static struct slice behind_head(struct slice users)
{
    return users.len > 0 ? slice_make(users.data + HEAD_BYTES, users.len - HEAD_BYTES) : users;
}

static void begin(struct buffer *out)
{
    buffer_append_u8(out, USERS_FORMAT);
    buffer_append_u16(out, 0);
}

static bool is_among(struct slice name, struct slice names)
{
    while (names.len > 0) {
        const uint8_t *space = memchr(names.data, ' ', names.len);
        size_t len = space != NULL ? (size_t)(space - names.data) : names.len;
        if (slice_equal(slice_make(names.data, len), name))
            return true;
        len += space != NULL;
        names = slice_make(names.data + len, names.len - len);
    }
    return false;
}

static int check(const struct cluster_state *s, uint64_t epoch, struct cluster_result *result)
{
    if (!(s->features >> WIRE_FEATURE_USERS & 1))
        return cluster_refuse(result, ST_VERSION, "feature %u is not on", WIRE_FEATURE_USERS);
    if (epoch != s->users_epoch)
        return cluster_refuse(result, ST_AGAIN, "the users have changed meanwhile");
    return 0;
}

/* Takes ownership of `users`, even on failure. */
static int keep(struct cluster_state *s, struct buffer *users, struct cluster_result *result)
{
    if (!cluster_users_ok(buffer_slice(users))) {
        bool many = users->len > CLUSTER_USERS_BYTES_MAX;
        buffer_free(users);
        return cluster_refuse(result, many ? ST_LIMIT : ST_INVALID,
                              many ? "the rules of all users have up to %u KiB: delete some first"
                                   : "a user has a name without spaces (the limit is %u KiB)",
                              CLUSTER_USERS_BYTES_MAX >> 10);
    }
    cluster_begin(s);
    buffer_free(&s->users);
    s->users = *users;
    s->users_epoch = ring_map_epoch(s->map);
    return 0;
}

int cluster_do_users_begin(struct cluster_state *s, const struct cluster_users_begin *c,
                           struct cluster_result *result)
{
    struct buffer users = {0};
    int st = check(s, 0, result);
    if (st != 0)
        return st;
    buffer_append_slice(&users, c->users);
    return keep(s, &users, result);
}

int cluster_do_user_set(struct cluster_state *s, const struct cluster_user_set *c,
                        struct cluster_result *result)
{
    struct slice name, rules, left = behind_head(buffer_slice(&s->users));
    struct buffer users = {0};
    bool added = false;
    int st = check(s, c->epoch, result);
    if (st != 0)
        return st;
    begin(&users);
    while (next(&left, &name, &rules)) {
        int order = slice_compare(name, c->name);
        if (order >= 0 && !added)
            add(&users, c->name, c->rules);
        added |= order >= 0;
        if (order != 0)
            add(&users, name, rules);
    }
    if (!added)
        add(&users, c->name, c->rules);
    return keep(s, &users, result);
}

int cluster_do_user_drop(struct cluster_state *s, const struct cluster_user_drop *c,
                         struct cluster_result *result)
{
    struct slice name, rules, left = behind_head(buffer_slice(&s->users));
    struct buffer users = {0};
    int st = check(s, c->epoch, result);
    if (st != 0)
        return st;
    begin(&users);
    while (next(&left, &name, &rules)) {
        if (is_among(name, c->names))
            result->value++;
        else
            add(&users, name, rules);
    }
    return keep(s, &users, result);
}

uint64_t cluster_state_users(const struct cluster_state *s, struct slice *ret_users)
{
    *ret_users = buffer_slice(&s->users);
    return s->users_epoch;
}
