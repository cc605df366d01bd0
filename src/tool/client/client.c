#include "client/client.h"

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "client/fields.h"
#include "client/retry.h"

#define OLDEST_RELEASE "0.7.0" /* whose replies the verbs understand */

bool client_error_is(const struct resp_reply *reply, const char *code)
{
    size_t len = strlen(code);
    return reply->type == RESP_REPLY_ERROR && reply->len >= len &&
           memcmp(reply->data, code, len) == 0 && (reply->len == len || reply->data[len] == ' ');
}

const char *client_advice(const struct resp_reply *error)
{
    static const struct {
        const char *code, *advice;
    } table[] = {
        {"NOAUTH", " (give the password with --password-file or TORC_PASSWORD)"},
        {"WRONGPASS", " (check --user, --password and TORC_PASSWORD)"},
        {"DENIED", " (the server takes only local clients until it has a password)"},
        {"NOPERM", " (log in as another user with --user)"},
        {"LOADING", " (the server is starting; try again in a moment)"},
        {"ERR unknown command 'ADD_BACKUP',",
         " (--primary must be a Torc node, not Redis or Valkey)"},
        {"DISKFULL", " (free some space on the server's disk; writes then resume by themselves)"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
        if (client_error_is(error, table[i].code))
            return table[i].advice;
    }
    static const char at_start[] = "immutable config"; /* Redis' words end in it */
    static const char of_cluster[] = "'election-timeout'";
    if (!client_error_is(error, "ERR CONFIG SET failed") ||
        memmem(error->data, error->len, at_start, sizeof(at_start) - 1) == NULL)
        return "";
    if (memmem(error->data, error->len, of_cluster, sizeof(of_cluster) - 1) != NULL)
        return " (CLUSTER SET election-timeout changes it for the whole cluster)";
    return " (write it into the settings file, and restart the server)";
}

void client_disconnect(struct client *client)
{
    connection_close(client->connection);
    client->connection = NULL;
}

static int exchange(struct client *client, size_t argc, const struct slice *argv,
                    struct failure *failure, struct resp_reply *ret_reply)
{
    connection_queue(client->connection, argc, argv);
    int st = connection_receive(client->connection, failure, ret_reply);
    if (st < 0)
        client_disconnect(client);
    return st;
}

static int exchange_words(struct client *client, size_t argc, const char *const *words,
                          struct failure *failure, struct resp_reply *ret_reply)
{
    MEM_AUTO struct slice *argv = mem_alloc(argc * sizeof(*argv));
    for (size_t i = 0; i < argc; i++)
        argv[i] = slice_str(words[i]);
    return exchange(client, argc, argv, failure, ret_reply);
}

/* A step of the login, which must not be answered with an error. A server that is not ready for it
 * counts as one that can't be reached yet. */
static int require(struct client *client, const char *what, size_t argc, const char *const *words,
                   struct failure *failure)
{
    struct resp_reply reply;
    int st = exchange_words(client, argc, words, failure, &reply);
    if (st < 0)
        return st;
    if (reply.type == RESP_REPLY_ERROR)
        st = failure_set(failure,
                         retry_helps(&reply) && !client->interactive ? ST_CLOSED : ST_DENIED,
                         "%s: %.*s%s", what, (int)reply.len, reply.data, client_advice(&reply));
    resp_reply_free(&reply);
    return st;
}

static int log_in(struct client *client, struct failure *failure)
{
    const char *user = client->user && client->user[0] ? client->user : NULL;
    if (client->password == NULL && user != NULL)
        return failure_set(failure, ST_DENIED,
                           "user %s has no password here: give it with --password-file or "
                           "TORC_PASSWORD.",
                           user);
    if (client->password == NULL)
        return 0;
    const char *with_user[] = {"AUTH", user, client->password};
    const char *without[] = {"AUTH", client->password};
    return require(client, "the server does not let you in", user ? 3 : 2,
                   user ? with_user : without, failure);
}

/* Asks for RESP3; a server that knows no HELLO is spoken to in RESP2. */
static int choose_protocol(struct client *client, struct failure *failure)
{
    if (client->protocol != 3)
        return 0;
    struct resp_reply reply;
    int st = exchange_words(client, 2, (const char *[]){"HELLO", "3"}, failure, &reply);
    if (st < 0)
        return st;
    if (client_error_is(&reply, "ERR") || client_error_is(&reply, "NOPROTO"))
        client->protocol = 2;
    resp_reply_free(&reply);
    return 0;
}

static int use_keyspace(struct client *client, struct failure *failure)
{
    static const char what[] = "can't use that keyspace";
    if (client->keyspace_name[0] != '\0')
        return require(client, what, 3, (const char *[]){"KEYSPACE", "USE", client->keyspace_name},
                       failure);
    if (client->keyspace == 0)
        return 0;
    char number[16];
    snprintf(number, sizeof(number), "%d", client->keyspace);
    return require(client, what, 2, (const char *[]){"SELECT", number}, failure);
}

bool client_is_level(const char *word)
{
    static const char *const levels[] = {"one", "two", "quorum", "all", "default"};
    for (size_t i = 0; i < ARRAY_SIZE(levels); i++)
        if (strcasecmp(levels[i], word) == 0)
            return true;
    return false;
}

void client_set_level(struct client *client, const char *word)
{
    bool given = client_is_level(word) && strcasecmp(word, "default") != 0;
    snprintf(client->level, sizeof(client->level), "%s", given ? word : "");
}

static int use_level(struct client *client, struct failure *failure)
{
    if (client->level[0] == '\0')
        return 0;
    return require(client, "can't use that consistency level", 2,
                   (const char *[]){"CONSISTENCY", client->level}, failure);
}

static int open_one(struct client *client, uint64_t timeout_ms, struct failure *failure)
{
    int st = connection_open(&client->address, &client->secure, timeout_ms, failure,
                             &client->connection);
    if (st == 0)
        st = log_in(client, failure);
    if (st == 0)
        st = choose_protocol(client, failure);
    if (st == 0)
        st = use_keyspace(client, failure);
    if (st == 0)
        st = use_level(client, failure);
    if (st == 0)
        connection_set_timeout(client->connection, client->timeout_ms);
    if (st == ST_DENIED && client->interactive && client->connection != NULL) {
        client->keyspace = 0;
        client->keyspace_name[0] = '\0';
    } else if (st < 0) {
        client_disconnect(client);
    }
    return st;
}

bool client_hello_clustered(const struct resp_reply *hello)
{
    return strcmp(fields_text(hello, "mode"), "cluster") == 0 ||
           fields_int(hello, "torc_member", 0) != 0;
}

/* Like exchange(). If redis-mode makes a member refuse a subcommand of CLUSTER, asks again by
 * CLUSTER SHOW. */
static int exchange_unhidden(struct client *client, size_t argc, const struct slice *argv,
                             struct failure *failure, struct resp_reply *ret_reply)
{
    struct failure ignored;
    struct resp_reply hello, shown;
    int st = exchange(client, argc, argv, failure, ret_reply);
    if (st < 0 || argc != 2 || !slice_is_word(argv[0], "cluster") ||
        !client_error_is(ret_reply, "ERR This instance has cluster support disabled") ||
        exchange_words(client, 1, (const char *[]){"HELLO"}, &ignored, &hello) < 0)
        return st;
    struct slice show[] = {argv[0], slice_str("SHOW"), argv[1]};
    if (client_hello_clustered(&hello) && exchange(client, 3, show, &ignored, &shown) == 0) {
        resp_reply_free(ret_reply);
        *ret_reply = shown;
    }
    resp_reply_free(&hello);
    return 0;
}

static bool has_line(const struct resp_reply *text, const char *line)
{
    return text->data != NULL && memmem(text->data, text->len, line, strlen(line)) != NULL;
}

/* Whether the server has its data, and its cluster is served as far as it sees. */
static bool serves(struct client *client, uint64_t timeout_ms)
{
    struct failure ignored;
    struct resp_reply reply;
    struct slice info[] = {slice_str("CLUSTER"), slice_str("INFO")};
    connection_set_timeout(client->connection, timeout_ms);
    if (exchange_unhidden(client, 2, info, &ignored, &reply) < 0)
        return false;
    bool down = client_error_is(&reply, "LOADING") ||
                (has_line(&reply, "cluster_state:fail") && !has_line(&reply, "cluster_enabled:0"));
    resp_reply_free(&reply);
    if (down || client->connection == NULL)
        return false;
    connection_set_timeout(client->connection, client->timeout_ms);
    return true;
}

/* Also sets client->address to the one that was chosen. */
static int open_first(struct client *client, struct failure *failure)
{
    const struct address_list *all = client->servers;
    unsigned at = 0, answers = all->count;
    int st = ST_CLOSED;
    uint64_t share_ms = client->timeout_ms / all->count;
    while (at + 1 < all->count && !address_equal(&all->items[at], &client->address))
        at++;
    for (unsigned i = 0; i < all->count; i++) {
        unsigned which = (at + i) % all->count;
        client->address = all->items[which];
        st = open_one(client, share_ms, failure);
        if (st == ST_AGAIN || st == ST_DENIED || (st == 0 && serves(client, share_ms)))
            return st;
        answers = st == 0 && answers == all->count ? which : answers;
        client_disconnect(client);
    }
    if (answers < all->count) {
        client->address = all->items[answers];
        return open_one(client, client->timeout_ms, failure);
    }
    return failure_set(failure, st, "none of %u servers answers. The last one: %s", all->count,
                       failure->text);
}

int client_check_release(struct client *client, struct failure *failure)
{
    static const char field[] = "\ntorc_version:";
    REPLY_AUTO struct resp_reply info = {0};
    char release[32];
    if (client->checked)
        return 0;
    int st = exchange_words(client, 2, (const char *[]){"INFO", "server"}, failure, &info);
    if (st < 0)
        return st;
    const char *at = info.data != NULL ? strstr((const char *)info.data, field) : NULL;
    client->checked = at == NULL || sscanf(at + strlen(field), "%31[0-9.]", release) != 1 ||
                      strverscmp(release, OLDEST_RELEASE) >= 0;
    if (client->checked)
        return 0;
    client_disconnect(client);
    return failure_set(failure, ST_DENIED,
                       "the server runs Torc %s, and this command needs " OLDEST_RELEASE
                       " or later. Use the torc of %s for it, or upgrade the server. Plain "
                       "commands, import and export work with this torc.",
                       release, release);
}

int client_connect(struct client *client, struct failure *failure)
{
    int st = 0;
    if (client->connection == NULL) {
        client->checked = false;
        st = client->servers != NULL && client->servers->count > 1
                 ? open_first(client, failure)
                 : open_one(client, client->timeout_ms, failure);
    }
    return st == 0 && client->refuses_old ? client_check_release(client, failure) : st;
}

/* Whether the server does what it is told by closing the connection. */
static bool stops_server(size_t argc, const struct slice *argv)
{
    return slice_is_word(argv[0], "shutdown") && !(argc > 1 && slice_is_word(argv[1], "abort"));
}

int client_call(struct client *client, size_t argc, const struct slice *argv,
                struct failure *failure, struct resp_reply *ret_reply)
{
    static const char stopping[] = "the server is stopping";
    int st = client_connect(client, failure);
    if (st < 0)
        return st;
    st = exchange_unhidden(client, argc, argv, failure, ret_reply);
    if (st != ST_CLOSED || !stops_server(argc, argv))
        return st;
    *ret_reply = (struct resp_reply){.type = RESP_REPLY_STATUS,
                                     .data = (uint8_t *)mem_strdup(stopping),
                                     .len = sizeof(stopping) - 1};
    return 0;
}

int client_call_words(struct client *client, struct failure *failure, struct resp_reply *ret_reply,
                      size_t argc, const char *const *argv)
{
    int st = client_connect(client, failure);
    return st < 0 ? st : exchange_words(client, argc, argv, failure, ret_reply);
}
