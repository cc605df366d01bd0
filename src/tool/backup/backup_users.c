#include "backup/backup_users.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/utc.h"
#include "client/retry.h"

static int refused(const struct resp_reply *reply, struct slice what, struct failure *failure)
{
    return failure_set(failure, retry_helps(reply) ? ST_AGAIN : ST_DENIED, "%.*s: %.*s%s",
                       (int)what.len, (const char *)what.data, (int)reply->len,
                       (const char *)reply->data, client_advice(reply));
}

int backup_users_get(struct client *client, struct failure *failure, struct buffer *ret_users)
{
    BUFFER_AUTO struct buffer users = {0};
    struct resp_reply reply = {0};
    int st = retry_read_words(client, failure, &reply, 2, (const char *[]){"BACKUP", "USERS"});
    if (st == 0 && reply.type != RESP_REPLY_ARRAY)
        st = refused(&reply, slice_str("users can't be read"), failure);
    for (size_t i = 0; st == 0 && i < reply.count; i++) {
        buffer_append_slice(&users, resp_reply_text(&reply.items[i]));
        buffer_append_u8(&users, '\n');
    }
    resp_reply_free(&reply);
    if (st == 0) {
        *ret_users = users;
        users = (struct buffer){0};
    }
    return st;
}

/* Returns the text before the first `at`, and advances *text past that character. */
static struct slice cut(struct slice *text, char at)
{
    const uint8_t *end = text->len > 0 ? memchr(text->data, at, text->len) : NULL;
    struct slice part =
        slice_make(text->data, end != NULL ? (size_t)(end - text->data) : text->len);
    size_t taken = part.len + (end != NULL);
    *text = slice_make(text->data + taken, text->len - taken);
    return part;
}

static struct slice rules_of_default(struct slice users)
{
    while (users.len > 0) {
        struct slice line = cut(&users, '\n');
        cut(&line, ' '); /* "user" */
        if (slice_equal(cut(&line, ' '), slice_str("default")))
            return line;
    }
    return users;
}

/* Whether the rules start with "on nopass". Only the setting `password` protects such a
 * `default`. */
static bool is_open(struct slice rules)
{
    return slice_equal(cut(&rules, ' '), slice_str("on")) &&
           slice_equal(cut(&rules, ' '), slice_str("nopass"));
}

/* --- whether a restore writes users --- */

/* Whether the list has more than `default` with its initial rules, which `reset` adds a flag to. */
static bool has_users(struct slice users)
{
    return users.len > 0 &&
           !slice_equal(users, slice_str("user default on nopass ~* &* +@all\n")) &&
           !slice_equal(users, slice_str("user default on nopass sanitize-payload ~* &* +@all\n"));
}

/* Fails if the target serves a client that shows neither a password nor a certificate. */
static int require_login(const struct client *client, bool can_put, struct failure *failure)
{
    REPLY_AUTO struct resp_reply reply = {0};
    struct client anyone = {.address = client->address,
                            .secure = client->secure,
                            .protocol = 2,
                            .timeout_ms = client->timeout_ms};
    if (client->password != NULL && client->user == NULL)
        return 0; /* an open server refuses that login */
    anyone.secure.cert_file = anyone.secure.key_file = NULL;
    anyone.secure.context = NULL;
    int st = client_call_words(&anyone, failure, &reply, 1, (const char *[]){"PING"});
    client_disconnect(&anyone);
    if (st < 0) /* with certificates, it may refuse the connection */
        return client->secure.cert_file != NULL ? 0 : st;
    if (client_error_is(&reply, "NOAUTH") || client_error_is(&reply, "DENIED"))
        return 0;
    return failure_set(failure, ST_DENIED,
                       "nothing was restored: the backup's server had users or a password, and "
                       "anyone could use the keys here. Set a password here first, or add "
                       "%s--without-users to accept that.",
                       can_put ? "--with-users, or else " : "");
}

static int plan_asked(const struct backup_manifest *m, uint64_t users_ms, struct failure *failure)
{
    char moment[UTC_BYTES];
    if (m->users.len == 0)
        return failure_set(failure, ST_NOTFOUND,
                           "the backup has no users: leave out --with-users. `torc backup create "
                           "--with-users` stores them.");
    utc_text(users_ms, moment);
    if (users_ms != m->moment_ms)
        fprintf(stderr,
                "torc: WARNING: that point in time has no users, so they are restored as of %s. "
                "Users that were deleted since, and passwords that were changed, work again.\n",
                moment);
    return 0;
}

int backup_users_plan(struct client *client, const struct backup_manifest *m, uint64_t users_ms,
                      const struct backup_restore_options *o, struct failure *failure,
                      bool *ret_puts)
{
    BUFFER_AUTO struct buffer there = {0};
    const struct slice users = buffer_slice(&m->users);
    bool stored = has_users(users), whole = backup_selection_is_all(&o->only);
    bool current = stored && users_ms == m->moment_ms;
    *ret_puts = o->with_users;
    if (o->with_users) {
        int st = plan_asked(m, users_ms, failure);
        bool opens = st == 0 && m->had_login && is_open(rules_of_default(users));
        return opens ? require_login(client, false, failure) : st;
    }
    if (o->without_users || !(stored || m->had_users || m->had_login))
        return 0;
    int st = backup_users_get(client, failure, &there);
    if (st < 0 && st != ST_DENIED)
        return st;
    bool has_own = st == ST_DENIED || has_users(buffer_slice(&there));
    bool by_rules = stored && !is_open(rules_of_default(users));
    *ret_puts = whole && current && !has_own;
    bool may_open =
        *ret_puts ? m->had_login && !by_rules : m->had_login || by_rules || (!current && !has_own);
    st = may_open ? require_login(client, whole && by_rules, failure) : 0;
    if (st < 0 || *ret_puts || !whole)
        return st;
    if (m->had_users && !stored && !has_own)
        fputs("torc: the backup lacks the users that its server had: create them again.\n", stderr);
    else if (stored && !slice_equal(users, buffer_slice(&there)))
        fputs("torc: this server's users stay as they are. --with-users restores the backup's.\n",
              stderr);
    return 0;
}

unsigned backup_users_count(struct slice users)
{
    unsigned lines = 0;
    for (size_t i = 0; i < users.len; i++)
        lines += users.data[i] == '\n';
    return lines;
}

/* --- writing users --- */

/* Appends only the login rules (on, off, passwords) if of_login, else only the other rules. */
static void append_rules(struct buffer *out, struct slice rules, bool of_login)
{
    while (rules.len > 0) {
        struct slice word = cut(&rules, ' ');
        bool login = slice_equal(word, slice_str("on")) || slice_equal(word, slice_str("off")) ||
                     slice_equal(word, slice_str("nopass")) ||
                     (word.len > 0 && word.data[0] == '#');
        if (login != of_login)
            continue;
        buffer_append_slice(out, word);
        buffer_append_u8(out, ' ');
    }
}

static int put_user(struct client *client, struct slice name, struct slice rules,
                    struct failure *failure)
{
    size_t count = 4, most = 5;
    for (size_t i = 0; i < rules.len; i++)
        most += rules.data[i] == ' ';
    MEM_AUTO struct slice *words = mem_alloc(most * sizeof(*words));
    words[0] = slice_str("ACL");
    words[1] = slice_str("SETUSER");
    words[2] = name;
    words[3] = slice_str("reset");
    while (rules.len > 0) {
        struct slice word = cut(&rules, ' ');
        if (word.len > 0)
            words[count++] = word;
    }
    struct resp_reply reply = {0};
    int st = retry_call(client, count, words, failure, &reply);
    if (st == 0 && reply.type == RESP_REPLY_ERROR)
        st = refused(&reply, name, failure);
    resp_reply_free(&reply);
    return st;
}

/* The backup lacks the setting `password`, which may have protected `default`. If the target
 * protects that user by ACL rules, they are kept. Otherwise the restore could open the server. */
static int put_default(struct client *client, struct slice rules, struct failure *failure)
{
    BUFFER_AUTO struct buffer there = {0}, mixed = {0};
    const struct slice name = slice_str("default");
    if (!is_open(rules))
        return put_user(client, name, rules, failure);
    int st = backup_users_get(client, failure, &there);
    if (st < 0)
        return st;
    struct slice own = rules_of_default(buffer_slice(&there));
    if (is_open(own))
        return put_user(client, name, rules, failure);
    fprintf(stderr, "torc: user default logs in as before: the backup has no password for it. With "
                    "`ACL SETUSER default on nopass` only the setting `password` counts.\n");
    append_rules(&mixed, own, true);
    append_rules(&mixed, rules, false);
    return put_user(client, name, buffer_slice(&mixed), failure);
}

/* The order of restoring users. `default` may lose its rights only once another user can manage
 * users. */
static unsigned turn_of(struct slice name, struct slice own)
{
    return slice_equal(name, own) ? 2 : slice_equal(name, slice_str("default")) ? 1 : 0;
}

int backup_users_put(struct client *client, struct slice users, struct failure *failure,
                     unsigned *ret_count)
{
    struct resp_reply own = {0};
    unsigned count = 0;
    int st = retry_read_words(client, failure, &own, 2, (const char *[]){"ACL", "WHOAMI"});
    if (st == 0 && own.type == RESP_REPLY_ERROR)
        st = refused(&own, slice_str("users can't be made"), failure);
    for (unsigned turn = 0; turn < 3; turn++) {
        struct slice left = users;
        while (st == 0 && left.len > 0) {
            struct slice line = cut(&left, '\n');
            cut(&line, ' '); /* "user" */
            struct slice name = cut(&line, ' ');
            if (turn_of(name, resp_reply_text(&own)) != turn)
                continue;
            st = slice_equal(name, slice_str("default")) ? put_default(client, line, failure)
                                                         : put_user(client, name, line, failure);
            count += st == 0;
        }
    }
    resp_reply_free(&own);
    if (st == 0)
        *ret_count = count;
    else
        fputs("torc: all keys are restored, but not all users. To finish, run the same command "
              "with --with-users, and with --merge unless it has --replace.\n",
              stderr);
    return st;
}
