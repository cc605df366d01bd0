#include "transfer/left_behind.h"

#include "base/check.h"
#include "client/fields.h"
#include "client/quote.h"

#define SHOWN_USERS_MAX 10

int left_behind_refuse(int listed, const struct keyspaces *in_use, const char *way,
                       struct failure *failure)
{
    BUFFER_AUTO struct buffer others = {0};
    if (listed == ST_AGAIN)
        return listed;
    if (listed < 0)
        return failure_set(failure, listed,
                           "whether other keyspaces hold keys is not known: %.400s%s To take only "
                           "database 0, %s.",
                           failure->text, failure_full_stop(failure), way);
    for (size_t i = 0; i < in_use->count; i++)
        if (strcmp(in_use->rows[i].name, "0") != 0)
            buffer_printf(&others, "%s%s", others.len > 0 ? ", " : "", in_use->rows[i].name);
    if (others.len == 0)
        return 0;
    buffer_append_u8(&others, '\0');
    return failure_set(failure, ST_INVALID,
                       "other keyspaces hold keys too: %.400s. Say --all to take every one. To "
                       "take only database 0, %s.",
                       (const char *)others.data, way);
}

/* After a failure the reply is nil. */
static struct resp_reply ask(struct client *server, size_t argc, const char *const *words)
{
    struct resp_reply reply = {0};
    struct failure ignored;
    if (server->connection != NULL)
        client_call_words(server, &ignored, &reply, argc, words);
    return reply;
}

static void tell_users(struct client *source, struct client *target)
{
    const char *list[] = {"ACL", "USERS"};
    REPLY_AUTO struct resp_reply users = ask(source, ARRAY_SIZE(list), list), known = {0};
    BUFFER_AUTO struct buffer text = {0};
    size_t count = 0;
    if (users.count > 1)
        known = ask(target, ARRAY_SIZE(list), list);
    for (size_t i = 0; i < users.count; i++) {
        struct slice name = resp_reply_text(&users.items[i]);
        bool is_known = slice_equal(name, slice_str("default"));
        for (size_t k = 0; k < known.count; k++)
            is_known |= slice_equal(name, resp_reply_text(&known.items[k]));
        if (is_known || ++count > SHOWN_USERS_MAX)
            continue;
        buffer_append_str(&text, count > 1 ? ", " : "");
        quote_append(&text, name);
    }
    if (count > SHOWN_USERS_MAX)
        buffer_printf(&text, " and %zu more", count - SHOWN_USERS_MAX);
    if (count > 0)
        fprintf(stderr,
                "torc: not copied: user%s %.*s. The source's ACL LIST shows the rules for `torc "
                "acl setuser`.\n",
                count > 1 ? "s" : "", (int)text.len, (const char *)text.data);
}

/* INFO shows the policy also where CONFIG is forbidden. Without maxmemory it has no effect. */
static void tell_policy(const char *info, struct client *target)
{
    char policy[32];
    const char *at = strstr(info, "\nmaxmemory_policy:");
    if (at == NULL || sscanf(at, "\nmaxmemory_policy:%31[a-z-]", policy) != 1 ||
        strcmp(policy, "noeviction") == 0 || strstr(info, "\nmaxmemory:0\r") != NULL)
        return;
    REPLY_AUTO struct resp_reply own = ask(target, 2, (const char *[]){"INFO", "memory"});
    if (own.data == NULL || strstr((const char *)own.data, policy) == NULL)
        fprintf(stderr,
                "torc: not copied: maxmemory-policy %s. After the import, limit a cache with `torc "
                "keyspace alter NAME maxsize SIZE policy POLICY`.\n",
                policy);
}

static void tell_notifications(struct client *source, struct client *target)
{
    static const char setting[] = "notify-keyspace-events";
    const char *get[] = {"CONFIG", "GET", setting};
    REPLY_AUTO struct resp_reply wanted = ask(source, ARRAY_SIZE(get), get);
    const char *letters = fields_text(&wanted, setting);
    if (strpbrk(letters, "KE") == NULL) /* nothing is published without one of these */
        return;
    REPLY_AUTO struct resp_reply own = ask(target, ARRAY_SIZE(get), get);
    if (letters[strspn(letters, fields_text(&own, setting))] != '\0')
        quote_fprintf(stderr,
                      "torc: not copied: %s %.40s. After the import, set it with `torc config "
                      "set`.\n",
                      setting, letters);
}

void left_behind_tell(struct client *source, struct client *target)
{
    REPLY_AUTO struct resp_reply reply = ask(source, 1, (const char *[]){"INFO"});
    const char *info = reply.data != NULL ? (const char *)reply.data : "";
    if (strstr(info, "torc_version:") != NULL)
        return;
    tell_users(source, target);
    tell_policy(info, target);
    tell_notifications(source, target);
}
