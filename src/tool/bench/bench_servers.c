#include "bench/bench_servers.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NODE_WORDS 8 /* words before the slots in a line of CLUSTER NODES */

static const struct resp_reply *item(const struct resp_reply *array, size_t at)
{
    static const struct resp_reply none;
    return array->type == RESP_REPLY_ARRAY && at < array->count ? &array->items[at] : &none;
}

/* Returns the server's index, or f->servers if it is unknown. */
static unsigned find(const struct load_field *f, const char *name)
{
    unsigned at = 0;
    while (at < f->servers && strcmp(f->names[at], name) != 0)
        at++;
    return at;
}

/* Like find(), but adds an unknown server unless the table is full. */
static unsigned add(struct load_field *f, const char *name)
{
    unsigned at = find(f, name);
    if (at == f->servers && at < LOAD_SERVERS_MAX) {
        snprintf(f->names[at], sizeof(f->names[at]), "%s", name);
        f->servers++;
    }
    return at;
}

/* node: [host, port, ...]. An empty host means the host of `asked`. */
static void name_of(const struct client *asked, const struct resp_reply *node,
                    char ret_name[LOAD_SERVER_BYTES])
{
    const struct resp_reply *host = item(node, 0);
    bool named = host->data != NULL && host->len > 0 && host->len <= ADDRESS_HOST_BYTES_MAX;
    snprintf(ret_name, LOAD_SERVER_BYTES, "%.*s:%" PRId64,
             named ? (int)host->len : (int)strlen(asked->address.host),
             named ? (const char *)host->data : asked->address.host, item(node, 1)->integer);
}

/* A row of CLUSTER SLOTS: from, to, master, replicas. */
static int take_slots(struct load_field *f, const struct resp_reply *row, unsigned server,
                      struct failure *failure)
{
    int64_t from = item(row, 0)->integer, to = item(row, 1)->integer;
    if (from < 0 || to < from || to >= HASH_SLOTS || server >= LOAD_SERVERS_MAX)
        return failure_set(
            failure, ST_LIMIT,
            "the cluster's list of slots can't be used: it has more than %u masters, "
            "or is damaged.",
            LOAD_SERVERS_MAX);
    for (int64_t slot = from; slot <= to; slot++)
        atomic_store(&f->owners[slot], (uint8_t)server);
    return 0;
}

/* A master that was just added has no slots, so CLUSTER SLOTS leaves it out; ASK and MOVED will
 * name it. Its line in CLUSTER NODES is "id host:port@bus master - ping pong epoch connected". A
 * server that refuses the command adds none. */
static void add_empty_masters(struct client *client, struct load_field *f)
{
    struct resp_reply reply;
    struct failure ignored;
    if (client_call_words(client, &ignored, &reply, 2, (const char *[]){"CLUSTER", "NODES"}) < 0)
        return;
    BUFFER_AUTO struct buffer text = {0};
    if (reply.type != RESP_REPLY_ERROR && reply.data != NULL)
        buffer_append(&text, reply.data, reply.len);
    buffer_append_u8(&text, '\0');
    resp_reply_free(&reply);
    char *rest = (char *)text.data, *line;
    while ((line = strsep(&rest, "\n")) != NULL) {
        char *words[NODE_WORDS];
        unsigned count = 0;
        while (count < NODE_WORDS && line != NULL)
            words[count++] = strsep(&line, " ");
        if (count == NODE_WORDS && line == NULL && strstr(words[2], "master") != NULL &&
            words[1][0] != ':')
            add(f, strsep(&words[1], "@"));
    }
}

int bench_servers_find(struct client *client, struct load_field *f, struct failure *failure,
                       unsigned *ret_masters)
{
    struct resp_reply reply;
    char name[LOAD_SERVER_BYTES];
    int st = client_call_words(client, failure, &reply, 2, (const char *[]){"CLUSTER", "SLOTS"});
    if (st < 0)
        return st;
    /* With --socket all requests take the socket, and its node routes them. */
    size_t rows = reply.type == RESP_REPLY_ARRAY && !client->address.is_socket ? reply.count : 0;
    for (size_t i = 0; st == 0 && i < rows; i++) {
        name_of(client, item(&reply.items[i], 2), name);
        st = take_slots(f, &reply.items[i], add(f, name), failure);
    }
    unsigned masters = f->servers;
    for (size_t i = 0; st == 0 && i < rows; i++)
        for (size_t replica = 3; replica < reply.items[i].count; replica++) {
            name_of(client, item(&reply.items[i], replica), name);
            add(f, name);
        }
    resp_reply_free(&reply);
    if (st == 0 && f->servers > 1)
        add_empty_masters(client, f);
    if (f->servers <= 1) {
        BUFFER_AUTO struct buffer own = {0};
        address_append(&own, &client->address);
        buffer_append_u8(&own, '\0');
        f->servers = 0;
        masters = 1 + add(f, (const char *)own.data);
    }
    *ret_masters = masters;
    return st;
}

int bench_servers_look(const struct client *client, struct load_field *f, unsigned at,
                       struct failure *failure)
{
    struct resp_reply reply;
    struct client asker = bench_servers_client(client, f, at);
    int st = client_call_words(&asker, failure, &reply, 2, (const char *[]){"CLUSTER", "SLOTS"});
    client_disconnect(&asker);
    if (st < 0)
        return st;
    for (size_t i = 0; reply.type == RESP_REPLY_ARRAY && i < reply.count; i++) {
        char name[LOAD_SERVER_BYTES];
        name_of(&asker, item(&reply.items[i], 2), name);
        unsigned server = find(f, name);
        if (server < f->servers)
            take_slots(f, &reply.items[i], server, failure);
    }
    resp_reply_free(&reply);
    return 0;
}

struct client bench_servers_client(const struct client *like, const struct load_field *f,
                                   unsigned server)
{
    struct client client = *like;
    client.connection = NULL;
    client.servers = NULL;
    client.protocol = 2;
    const char *name = f->names[server], *colon = strrchr(name, ':');
    if (f->servers > 1) { /* names are in MOVED's format: no brackets, even around ::1 */
        snprintf(client.address.host, sizeof(client.address.host), "%.*s", (int)(colon - name),
                 name);
        client.address.port = (uint16_t)strtoul(colon + 1, NULL, 10);
    }
    return client;
}

int bench_servers_greet(struct client *client, struct failure *failure)
{
    struct resp_reply reply;
    int st = client_call_words(client, failure, &reply, 1, (const char *[]){"PING"});
    if (st < 0)
        return st;
    if (reply.type == RESP_REPLY_ERROR && !client_error_is(&reply, "NOPERM")) {
        BUFFER_AUTO struct buffer name = {0};
        address_append(&name, &client->address);
        st = failure_set(failure, ST_DENIED, "%.*s says: %.*s%s", (int)name.len,
                         (const char *)name.data, (int)reply.len, (const char *)reply.data,
                         client_advice(&reply));
        client_disconnect(client);
    }
    resp_reply_free(&reply);
    return st;
}

int bench_servers_open(const struct client *like, const struct load_field *f, unsigned server,
                       struct failure *failure, struct load_socket *ret_socket)
{
    struct client client = bench_servers_client(like, f, server);
    int st = bench_servers_greet(&client, failure);
    if (st == 0)
        ret_socket->fd = connection_take_socket(client.connection, &ret_socket->tls);
    return st;
}

bool bench_servers_is_away(int st)
{
    return st == ST_CLOSED || st == ST_TIMEOUT || st == ST_IO;
}
