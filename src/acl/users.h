/* All users of a node, ascending by name: an immutable snapshot, which who changes them replaces.
 *
 * `default` is always among them. It is whoever has not logged in, and as long as no rule was given
 * for it, it may do everything once the setting `password` was given.
 *
 *   u8 format 1 | u16 n | n x (u8 length | name | u16 length | rules, as user_text() writes them)
 */
#pragma once

#include "acl/user.h"

#define USERS_MAX       4096
#define USERS_BYTES_MAX (UINT64_C(4) << 20) /* of names and rules */
#define USERS_DEFAULT   "default"

/* What logs say for a name that no user has: it may be a password in the wrong place. */
#define USERS_UNKNOWN "(unknown)"

struct users {
    uint32_t refs; /* atomic */
    unsigned count;
    uint64_t bytes;
    const struct user *preset; /* the default one */
    const struct user *of[];
};

struct users *users_create(void); /* `default` alone, as it begins */
struct users *users_ref(struct users *users);
void users_unref(struct users *users); /* NULL is allowed */

const struct user *users_find(const struct users *users, struct slice name); /* NULL: none */
/* Others with this one, whose reference it takes, in place of that with its name. NULL: there are
 * too many, and why. */
struct users *users_with(const struct users *users, struct user *user, const char **ret_why);
struct users *users_without(const struct users *users, const struct user *user);
/* No rule was ever given: nothing but `default`, as it begins. */
bool users_untouched(const struct users *users);
/* Somebody can log in who may change users. */
bool users_changeable(const struct users *users);

void users_encode(const struct users *users, struct buffer *out);
int users_decode(struct slice bytes, struct users **ret_users); /* ST_CORRUPT, ST_VERSION */
