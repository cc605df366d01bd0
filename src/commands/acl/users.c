#include "acl/users.h"

#include <stdlib.h>

#include "acl/rights.h"
#include "base/bytes.h"
#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"

#define USERS_FORMAT 1

/* Allocates space for `room` users. The set owns the references that are added to it. */
static struct users *make(unsigned room)
{
    struct users *users = mem_zalloc(sizeof(*users) + room * sizeof(users->of[0]));
    users->refs = 1;
    return users;
}

static uint64_t bytes_of(const struct user *u)
{
    BUFFER_AUTO struct buffer text = {0};
    user_text(u, &text);
    return strlen(u->name) + text.len;
}

static void append(struct users *users, const struct user *u)
{
    users->of[users->count++] = u;
    if (strcmp(u->name, USERS_DEFAULT) == 0)
        users->preset = u;
}

static void add(struct users *users, const struct user *u)
{
    users->bytes += bytes_of(u);
    append(users, u);
}

static struct user *default_begin(void)
{
    return user_read(slice_str(USERS_DEFAULT), slice_str("on nopass ~* &* +@all"));
}

struct users *users_create(void)
{
    struct users *users = make(1);
    add(users, default_begin());
    return users;
}

struct users *users_ref(struct users *users)
{
    __atomic_add_fetch(&users->refs, 1, __ATOMIC_RELAXED);
    return users;
}

void users_unref(struct users *users)
{
    if (users == NULL || __atomic_sub_fetch(&users->refs, 1, __ATOMIC_ACQ_REL) > 0)
        return;
    for (unsigned i = 0; i < users->count; i++)
        user_unref(users->of[i]);
    user_unref(users->shared);
    free(users);
}

/* The user's index, or its insertion point. */
static unsigned place_of(const struct users *users, struct slice name, bool *ret_found)
{
    unsigned low = 0, high = users->count;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (slice_compare(slice_str(users->of[middle]->name), name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    *ret_found = low < users->count && slice_equal(slice_str(users->of[low]->name), name);
    return low;
}

const struct user *users_find(const struct users *users, struct slice name)
{
    bool found;
    unsigned at = place_of(users, name, &found);
    return found ? users->of[at] : NULL;
}

/* Copies the set, inserting `user` at index `at` and omitting `left_out`. Either may be NULL. */
static struct users *copy(const struct users *users, unsigned at, const struct user *user,
                          const struct user *left_out)
{
    struct users *fresh = make(users->count + 1);
    fresh->bytes = users->bytes - (left_out != NULL ? bytes_of(left_out) : 0);
    fresh->shared = users->shared != NULL ? user_ref(users->shared) : NULL;
    for (unsigned i = 0; i <= users->count; i++) {
        if (i == at && user != NULL)
            add(fresh, user);
        if (i < users->count && users->of[i] != left_out)
            append(fresh, user_ref(users->of[i]));
    }
    return fresh;
}

struct users *users_with(const struct users *users, struct user *user, const char **ret_why)
{
    BUFFER_AUTO struct buffer text = {0};
    bool found;
    unsigned at = place_of(users, slice_str(user->name), &found);
    user_text(user, &text);
    *ret_why = NULL;
    if (text.len > USER_TEXT_BYTES_MAX)
        *ret_why = "the rules of a user have up to 4096 bytes";
    else if (!found && users->count == USERS_MAX)
        *ret_why = "there are 4096 users already: delete some first";
    else if (users->bytes + strlen(user->name) + text.len > USERS_BYTES_MAX)
        *ret_why = "the rules of all users have up to 4 MiB: delete some first";
    if (*ret_why != NULL) {
        user_unref(user);
        return NULL;
    }
    return copy(users, at, user, found ? users->of[at] : NULL);
}

struct users *users_without(const struct users *users, const struct user *user)
{
    CHECK(user != users->preset);
    return copy(users, 0, NULL, user);
}

struct users *users_with_shared(const struct users *users, const struct user *shared)
{
    struct users *fresh = copy(users, 0, NULL, NULL);
    user_unref(fresh->shared);
    fresh->shared = shared != NULL ? user_ref(shared) : NULL;
    return fresh;
}

bool users_untouched(const struct users *users)
{
    struct user *first = default_begin();
    bool untouched = users->count == 1 && user_equal(users->preset, first);
    user_unref(first);
    return untouched;
}

bool users_changeable(const struct users *users)
{
    const struct slice argv[] = {slice_str("acl"), slice_str("setuser"), slice_str("x")};
    const struct command *cmd = command_resolve(argv, ARRAY_SIZE(argv));
    int arg;
    for (unsigned i = 0; i < users->count; i++) {
        const struct user *u = users->of[i];
        bool enters = u->on && (u->no_password || u->passwords.count > 0);
        if (enters && rights_check(u, cmd, argv, ARRAY_SIZE(argv), &arg) == RIGHTS_YES)
            return true;
    }
    return false;
}

/* --- serialization --- */

void users_encode(const struct users *users, struct buffer *out)
{
    BUFFER_AUTO struct buffer text = {0};
    buffer_append_u8(out, USERS_FORMAT);
    buffer_append_u16(out, (uint16_t)users->count);
    for (unsigned i = 0; i < users->count; i++) {
        buffer_clear(&text);
        user_text(users->of[i], &text);
        buffer_append_u8(out, (uint8_t)strlen(users->of[i]->name));
        buffer_append_str(out, users->of[i]->name);
        buffer_append_u16(out, (uint16_t)text.len);
        buffer_append_slice(out, buffer_slice(&text));
    }
}

/* Reads a field with a length prefix of `length_bytes`. Returns false if the input is truncated. */
static bool take(struct slice *left, unsigned length_bytes, struct slice *ret_part)
{
    if (left->len < length_bytes)
        return false;
    size_t len = length_bytes == 1 ? left->data[0] : bytes_get_u16(left->data);
    *ret_part = slice_make(left->data + length_bytes, len);
    if (left->len - length_bytes < len)
        return false;
    *left = slice_make(ret_part->data + len, left->len - length_bytes - len);
    return true;
}

int users_decode(struct slice bytes, struct users **ret_users)
{
    struct slice name, text, last = {0};
    if (bytes.len < 3)
        return ST_CORRUPT;
    if (bytes.data[0] != USERS_FORMAT)
        return ST_VERSION;
    unsigned count = bytes_get_u16(bytes.data + 1);
    struct slice left = slice_make(bytes.data + 3, bytes.len - 3);
    struct users *users = make(count);
    for (unsigned i = 0; i < count; i++) {
        if (!take(&left, 1, &name) || !take(&left, 2, &text) || !user_name_ok(name) ||
            (i > 0 && slice_compare(last, name) >= 0)) {
            users_unref(users);
            return ST_CORRUPT;
        }
        add(users, user_read(name, text));
        last = name;
    }
    if (left.len != 0) {
        users_unref(users);
        return ST_CORRUPT;
    }
    if (users->preset == NULL) { /* a cluster omits `default` until a rule changes it */
        bool found;
        struct users *all =
            copy(users, place_of(users, slice_str(USERS_DEFAULT), &found), default_begin(), NULL);
        users_unref(users);
        users = all;
    }
    *ret_users = users;
    return 0;
}
