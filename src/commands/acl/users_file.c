#include "acl/users_file.h"

#include <stdio.h>

#include "base/check.h"
#include "base/status.h"
#include "base/text.h"

#define RULE_SHOWN_BYTES 80

struct parsing {
    struct users *users;
    bool has_default;
    struct settings *warned;
    char *error;
};

static int refuse(struct parsing *p, const char *where, const char *why)
{
    snprintf(p->error, CONFIG_ERROR_BYTES, "%s: %s", where, why);
    return ST_INVALID;
}

static bool begins(struct slice word, const char *marks)
{
    return word.len > 0 && word.data[0] != '\0' && strchr(marks, word.data[0]) != NULL;
}

/* How many words the first rule has: a selector goes on to its closing parenthesis. */
static int rule_words(const struct slice *words, int count)
{
    int n = 1;
    while (begins(words[0], "(") && n < count &&
           (words[n - 1].len == 0 || words[n - 1].data[words[n - 1].len - 1] != ')'))
        n++;
    return n;
}

/* Names a rule for a message without leaking a password. Quotes a command rule, unless it follows a
 * password; gives only the position of any other. */
static void rule_name(const struct slice *rules, int at, char to[RULE_SHOWN_BYTES])
{
    if (begins(rules[at], "+-") && (at == 0 || !begins(rules[at - 1], "><")))
        snprintf(to, RULE_SHOWN_BYTES, "the rule %.*s", (int)rules[at].len,
                 (const char *)rules[at].data);
    else
        snprintf(to, RULE_SHOWN_BYTES, "rule number %d", at + 1);
}

static int set_rules(struct parsing *p, const char *where, struct user *u,
                     const struct slice *rules, int count)
{
    char why[USER_ERROR_BYTES], rule[RULE_SHOWN_BYTES];
    for (int at = 0, n; at < count; at += n) {
        n = rule_words(rules + at, count - at);
        if (user_set(u, rules + at, n, why) == 0)
            continue;
        rule_name(rules, at, rule);
        if (!begins(rules[at], "+")) {
            snprintf(p->error, CONFIG_ERROR_BYTES, "%s: %s of user %s %s", where, rule, u->name,
                     begins(rules[at], "-")
                         ? "forbids what Torc does not have: correct or remove it"
                     : rules[at].len > 3 && strncasecmp((const char *)rules[at].data, "db=", 3) == 0
                         ? "limits it to databases, and Torc's rules can't: limit its keys instead"
                         : "is not valid here. ACL SETUSER says why");
            return ST_INVALID;
        }
        if (p->warned != NULL)
            config_warn(p->warned,
                        "%s: %s of user %s is ignored: Torc does not have what it allows", where,
                        rule, u->name);
    }
    return 0;
}

static int take_line(struct parsing *p, const char *where, const struct buffer *list)
{
    const struct slice *words = (const struct slice *)list->data;
    int count = (int)(list->len / sizeof(*words));
    if (count < 2 || !slice_is_word(words[0], "user") || !user_name_ok(words[1]) ||
        user_name_secret(words[1]))
        return refuse(p, where, "expected 'user', a name, and rules");
    bool is_default = slice_equal(words[1], slice_str(USERS_DEFAULT));
    if (is_default ? p->has_default : users_find(p->users, words[1]) != NULL)
        return refuse(p, where, "an earlier line has the same user: merge the two");
    p->has_default |= is_default;
    struct user *u = user_create(words[1]);
    if (set_rules(p, where, u, words + 2, count - 2) < 0) {
        user_unref(u);
        return ST_INVALID;
    }
    const char *why;
    struct users *more = users_with(p->users, u, &why);
    if (more == NULL)
        return refuse(p, where, why);
    users_unref(p->users);
    p->users = more;
    return 0;
}

/* Encodes and decodes the users, so that they compare equal to stored ones. */
static int finish(struct parsing *p, int st, struct users **ret_users)
{
    BUFFER_AUTO struct buffer bytes = {0};
    users_encode(p->users, &bytes);
    users_unref(p->users);
    if (st == 0)
        CHECK(users_decode(buffer_slice(&bytes), ret_users) == 0);
    return st;
}

int users_file_parse(const char *path, struct slice bytes, struct settings *warned,
                     struct users **ret_users, char error[CONFIG_ERROR_BYTES])
{
    struct parsing p = {.users = users_create(), .warned = warned, .error = error};
    BUFFER_AUTO struct buffer text = {0}, words = {0};
    char why[TEXT_WHY_BYTES];
    int st = text_read(bytes, &text, why) < 0 ? refuse(&p, path, why) : 0;
    struct slice rest = buffer_slice(&text);
    for (unsigned number = 1; st == 0 && rest.len > 0; number++) {
        struct slice line = text_line(&rest);
        buffer_clear(&words);
        for (struct slice word = slice_word(&line); word.len > 0; word = slice_word(&line))
            buffer_append(&words, &word, sizeof(word));
        char where[CONFIG_WHERE_BYTES];
        snprintf(where, sizeof(where), "%.380s:%u", path, number);
        if (words.len > 0 && !begins(*(const struct slice *)words.data, "#"))
            st = take_line(&p, where, &words);
    }
    return finish(&p, st, ret_users);
}

int users_file_parse_lines(struct slice lines, struct settings *warned, struct users **ret_users,
                           char error[CONFIG_ERROR_BYTES])
{
    struct parsing p = {.users = users_create(), .warned = warned, .error = error};
    int st = 0;
    for (size_t at = 0; st == 0 && at < lines.len;) {
        BUFFER_AUTO struct buffer room = {0}, words = {0};
        const char *where = (const char *)lines.data + at, *line = where + strlen(where) + 1;
        at += strlen(where) + strlen(line) + 2;
        CHECK(config_split_words(slice_str(line), &room, &words) > 0); /* already validated */
        st = take_line(&p, where, &words);
    }
    return finish(&p, st, ret_users);
}

void users_file_text(const struct users *users, struct buffer *out)
{
    for (unsigned i = 0; i < users->count; i++) {
        buffer_printf(out, "user %s ", users->of[i]->name);
        user_text(users->of[i], out);
        buffer_append_u8(out, '\n');
    }
}
