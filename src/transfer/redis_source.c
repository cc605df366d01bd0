#include "transfer/redis_source.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

static const char *advice(const struct resp_reply *error)
{
    static const struct {
        const char *code, *advice;
    } table[] = {
        {"NOAUTH", " (write its password into the address: redis://:PASSWORD@host:port/0)"},
        {"WRONGPASS",
         " (check user and password in redis://user:password@host:port; %40 stands for @)"},
        {"NOPERM", " (name a user who may read: redis://user:password@host:port)"},
        {"LOADING", " (it is starting; try again in a moment)"},
        {"MOVED", " (its cluster moves slots; copy again when that is done)"},
        {"ASK", " (its cluster moves slots; copy again when that is done)"},
        {"CLUSTERDOWN", " (a part of its cluster is down)"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
        if (client_error_is(error, table[i].code))
            return table[i].advice;
    }
    return "";
}

/* A question whose answer must not be an error. *ret_reply is the caller's. */
static int ask(struct redis_source *s, const char *what, size_t argc, const char *const *words,
               struct failure *failure, struct resp_reply *ret_reply)
{
    int st = client_call_words(&s->client, failure, ret_reply, argc, words);
    if (st < 0 || ret_reply->type != RESP_REPLY_ERROR)
        return st;
    st = failure_set(failure, ST_DENIED, "%s %s: %.*s%s", s->name, what, (int)ret_reply->len,
                     (const char *)ret_reply->data, advice(ret_reply));
    resp_reply_free(ret_reply);
    return st;
}

static int tell(struct redis_source *s, const char *what, size_t argc, const char *const *words,
                struct failure *failure)
{
    struct resp_reply reply;
    int st = ask(s, what, argc, words, failure, &reply);
    if (st == 0)
        resp_reply_free(&reply);
    return st;
}

static int connect_to(struct redis_source *s, const struct address *address,
                      struct failure *failure)
{
    static const char refused[] = "does not let you in";
    client_disconnect(&s->client);
    s->client.address = *address;
    snprintf(s->database, sizeof(s->database), "0");
    BUFFER_AUTO struct buffer text = {0};
    address_append(&text, address);
    snprintf(s->name, sizeof(s->name), "the Redis at %.*s", (int)text.len, (char *)text.data);
    int st = client_connect(&s->client, failure);
    if (st == ST_CLOSED)
        return failure_set(failure, st,
                           "%s refuses connections. Is it running, and is %d its port?", s->name,
                           address->port);
    if (st < 0)
        return failure_set(failure, st, "%s can't be reached: %s", s->name, failure->text);
    const char *user = s->url.user, *password = s->url.password;
    if (user[0] != '\0' && password[0] != '\0')
        return tell(s, refused, 3, (const char *[]){"AUTH", user, password}, failure);
    if (password[0] != '\0')
        return tell(s, refused, 2, (const char *[]){"AUTH", password}, failure);
    return tell(s, refused, 1, (const char *[]){"PING"}, failure);
}

/* ---- its cluster ---- */

static bool is_known(const struct redis_source *s, const struct address *node)
{
    for (size_t i = 0; i < s->node_count; i++) {
        if (s->nodes[i].port == node->port && strcmp(s->nodes[i].host, node->host) == 0)
            return true;
    }
    return false;
}

/* [first slot, last slot, [host, port, id ...], replicas ...]; `own`: the id of the node that was
 * asked. That one is where it was asked: what it calls itself may not lead there from here, as
 * behind a tunnel, or the mapped port of a container. */
static bool add_master(struct redis_source *s, const struct resp_reply *range, struct slice own)
{
    if (range->count < 3 || range->items[0].type != RESP_REPLY_INTEGER ||
        range->items[1].type != RESP_REPLY_INTEGER || range->items[2].count < 2 ||
        range->items[2].items[1].type != RESP_REPLY_INTEGER)
        return false;
    const struct resp_reply *host = &range->items[2].items[0];
    int64_t port = range->items[2].items[1].integer;
    int64_t slots = range->items[1].integer - range->items[0].integer + 1;
    if (port < 1 || port > 65535 || slots < 1 || slots > s->slots_missing)
        return false;
    s->slots_missing -= (unsigned)slots;
    struct address node = {.port = (uint16_t)port};
    bool named = host->data != NULL && host->len > 0 && host->data[0] != '?';
    snprintf(node.host, sizeof(node.host), "%s",
             named ? (const char *)host->data : s->url.address.host);
    if (own.len > 0 && range->items[2].count > 2 &&
        slice_equal(resp_reply_text(&range->items[2].items[2]), own))
        node = s->url.address;
    if (is_known(s, &node))
        return true;
    if (s->node_count == REDIS_SOURCE_NODES_MAX)
        return false;
    s->nodes[s->node_count++] = node;
    return true;
}

static int learn_nodes(struct redis_source *s, struct failure *failure)
{
    struct resp_reply reply, own = {0};
    int st = ask(s, "does not show its cluster", 2, (const char *[]){"CLUSTER", "SLOTS"}, failure,
                 &reply);
    if (st < 0)
        return st;
    struct failure ignored; /* then it is where it says */
    ask(s, "", 2, (const char *[]){"CLUSTER", "MYID"}, &ignored, &own);
    s->slots_missing = REDIS_SOURCE_SLOTS;
    bool good = true;
    for (size_t i = 0; good && i < reply.count; i++)
        good = add_master(s, &reply.items[i], resp_reply_text(&own));
    resp_reply_free(&reply);
    resp_reply_free(&own);
    if (!good || s->node_count == 0)
        return failure_set(failure, ST_PROTOCOL, "%s shows no cluster that can be copied.",
                           s->name);
    return 0;
}

static bool has_line(const struct resp_reply *info, const char *line)
{
    return info->data != NULL && memmem(info->data, info->len, line, strlen(line)) != NULL;
}

static int learn(struct redis_source *s, struct failure *failure)
{
    struct resp_reply server = {0}, cluster = {0};
    struct failure ignored; /* a user who may not see it can still read keys */
    bool torc = ask(s, "", 2, (const char *[]){"INFO", "server"}, &ignored, &server) == 0 &&
                has_line(&server, "torc_version:");
    s->is_cluster = !torc &&
                    ask(s, "", 2, (const char *[]){"INFO", "cluster"}, &ignored, &cluster) == 0 &&
                    has_line(&cluster, "cluster_enabled:1");
    resp_reply_free(&server);
    resp_reply_free(&cluster);
    if (s->is_cluster)
        return learn_nodes(s, failure);
    s->nodes[s->node_count++] = s->url.address;
    return 0;
}

int redis_source_open(const struct address_url *url, const struct secure *secure,
                      uint64_t timeout_ms, struct failure *failure,
                      struct redis_source **ret_source)
{
    struct redis_source *s = mem_zalloc(sizeof(*s));
    s->url = *url;
    s->client = (struct client){.protocol = 2, .timeout_ms = timeout_ms, .secure = *secure};
    s->client.secure.on = url->tls;
    int st = connect_to(s, &url->address, failure);
    if (st == 0)
        st = learn(s, failure);
    if (st < 0) {
        redis_source_close(s);
        s = NULL;
    }
    *ret_source = s;
    return st;
}

void redis_source_close(struct redis_source *s)
{
    if (s == NULL)
        return;
    client_disconnect(&s->client);
    keyspaces_free(&s->databases);
    explicit_bzero(s->url.password, sizeof(s->url.password));
    free(s);
}

int redis_source_use(struct redis_source *s, size_t i, const char *database,
                     struct failure *failure)
{
    bool there = s->client.connection != NULL && s->client.address.port == s->nodes[i].port &&
                 strcmp(s->client.address.host, s->nodes[i].host) == 0;
    int st = there ? 0 : connect_to(s, &s->nodes[i], failure);
    if (st < 0 || strcmp(database, s->database) == 0) /* who may read may not be let SELECT */
        return st;
    char what[100];
    bool number = database[strspn(database, "0123456789")] == '\0';
    snprintf(what, sizeof(what), "has no database %.80s", database);
    st = number ? tell(s, what, 2, (const char *[]){"SELECT", database}, failure)
                : tell(s, what, 3, (const char *[]){"KEYSPACE", "USE", database}, failure);
    if (st == 0)
        snprintf(s->database, sizeof(s->database), "%s", database);
    return st;
}

int redis_source_list(struct redis_source *s, bool count, struct failure *failure)
{
    keyspaces_free(&s->databases);
    return s->is_cluster ? 0 : keyspaces_list(&s->client, count, failure, &s->databases);
}

struct scan_from redis_source_scan(struct redis_source *s)
{
    return (struct scan_from){.client = &s->client, .name = s->name, .advice = advice};
}
