/* All users of a node, sorted by name. The set is immutable: a change makes a new one.
 *
 * It always contains `default`, the user of connections that have not logged in. Until a rule
 * changes it, `default` has all rights, and is protected only by the setting `password`, or by the
 * cluster's password, which replaces that.
 *
 *   u8 format 1 | u16 n | n x (u8 length | name | u16 length | rules, as user_text() writes
 * them) */
#pragma once

#include "acl/user.h"

#define USERS_MAX       4096
#define USERS_BYTES_MAX (UINT64_C(4) << 20) /* total size of names and rules */
#define USERS_DEFAULT   "default"

/* Logged in place of an unknown user name, which may be a misplaced password. */
#define USERS_UNKNOWN "(unknown)"

struct users {
    uint32_t refs; /* atomic */
    unsigned count;
    uint64_t bytes;
    const struct user *preset; /* the user `default` */
    /* Has the passwords that replace the setting; NULL: the setting applies. It is not encoded. */
    const struct user *shared;
    const struct user *of[];
};

/* The user whose passwords admit `u`. */
static inline const struct user *users_login(const struct users *users, const struct user *u)
{
    return u == users->preset && u->no_password && users->shared != NULL ? users->shared : u;
}

struct users *users_create(void); /* only `default`, with its initial rules */
struct users *users_ref(struct users *users);
void users_unref(struct users *users); /* NULL is allowed */

const struct user *users_find(const struct users *users, struct slice name); /* NULL: none */
/* Returns a copy in which `user` is added, or replaces the user with its name. Takes over the
 * reference to `user`. At a limit, returns NULL and sets *ret_why. */
struct users *users_with(const struct users *users, struct user *user, const char **ret_why);
struct users *users_without(const struct users *users, const struct user *user);
/* Returns a copy with its own reference to `shared`, which may be NULL. */
struct users *users_with_shared(const struct users *users, const struct user *shared);
/* Whether the set has only `default`, with its initial rules. */
bool users_untouched(const struct users *users);
/* Whether some user can log in and run ACL SETUSER. */
bool users_changeable(const struct users *users);

void users_encode(const struct users *users, struct buffer *out);
int users_decode(struct slice bytes, struct users **ret_users); /* ST_CORRUPT, ST_VERSION */
