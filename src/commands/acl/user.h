/* A user: whether it may log in, its passwords, and its rights. Rules change it, with the syntax of
 * Redis' ACL SETUSER:
 *
 *   on off  >password <password #hash !hash nopass resetpass
 *   +command -command +command|subcommand +@category -@category  allcommands nocommands
 *   ~pattern %R~pattern %W~pattern allkeys resetkeys  &pattern allchannels resetchannels
 *   ( ... )  a selector: another rule set. One set alone must allow the whole command
 *
 * Differences from Redis: `#$argon2id$...` is also a valid hash. For the user `default`, nopass
 * means that the setting `password` applies, or the cluster's password.
 *
 * user_text() serializes a user as rules, without plaintext passwords. Users are stored and sent as
 * that text. Command rules are kept unexpanded, so they also cover commands that an upgrade adds.
 * rights.h checks commands against the rules.
 *
 * A user is reference counted, and immutable once it is shared. */
#pragma once

#include "base/buffer.h"
#include "catalog/command.h"

#define USER_NAME_BYTES_MAX 128
#define USER_TEXT_BYTES_MAX 4096
#define USER_HASH_BYTES     64 /* SHA-256, hexadecimal */
#define USER_ERROR_BYTES    512

struct user_item { /* a pattern, a password or a rule */
    char *text;
    size_t len;
    uint8_t access; /* for a key pattern: enum command_access */
    bool begins;    /* a prefix pattern, "text*": only `len - 1` bytes are compared */
    /* The command of a first-argument rule such as "+select|0"; otherwise NULL. */
    const struct command *command;
};

struct user_items {
    struct user_item *at;
    unsigned count;
};

struct user_part {                               /* a rule set: the root rules or a selector */
    uint64_t commands[(COMMANDS_MAX + 63) / 64]; /* bitmap of allowed commands, by id */
    bool all_commands;                           /* the rules begin with +@all, not with -@all */
    bool all_keys, all_channels;
    struct user_items rules, keys, channels;
};

struct user {
    uint32_t refs;     /* atomic */
    bool unrestricted; /* a part allows everything */
    bool on, no_password, sanitize, skip_sanitize;
    char *name;
    struct user_items passwords;
    struct user_part *parts; /* the root rules, then the selectors */
    unsigned part_count;
};

struct user *user_create(struct slice name); /* disabled, and without rights */
struct user *user_ref(const struct user *u);
void user_unref(const struct user *u); /* NULL is allowed */

/* No spaces or control characters, not empty, not too long. */
bool user_name_ok(struct slice name);
/* Whether the name looks like a misplaced password or hash rule. New users can't have such a
 * name. */
bool user_name_secret(struct slice name);
/* Applies the rules. On ST_INVALID, `error` has the message for the client, and the user is partly
 * changed. */
int user_set(struct user *u, const struct slice *words, int count, char error[USER_ERROR_BYTES]);

void user_text(const struct user *u, struct buffer *out);
bool user_equal(const struct user *a, const struct user *b); /* compares user_text() */
/* Parses a stored user, which a newer build may have written. Rules about unknown commands are
 * skipped. Any other unknown rule leaves the user without rights. */
struct user *user_read(struct slice name, struct slice text);

/* As ACL GETUSER shows them: "-@all +get", "~app:* %R~b", "&news". */
void user_commands_text(const struct user_part *part, struct buffer *out);
void user_keys_text(const struct user_part *part, struct buffer *out);
void user_channels_text(const struct user_part *part, struct buffer *out);

/* SHA-256 in hexadecimal, without a terminator. */
void user_hash(struct slice password, char ret_hash[USER_HASH_BYTES]);
/* Compares the password with the user's SHA-256 hashes, in constant time. Ignores Argon2 hashes. */
bool user_password_is(const struct user *u, struct slice password);
