#include "transfer/redis_source.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "client/fields.h"
#include "client/retry.h"
#include "transfer/left_behind.h"
#include "types/rdb_bytes.h"

static const char *advice(const struct resp_reply *error)
{
    static const struct {
        const char *code, *advice;
    } table[] = {
        {"NOAUTH", " (write its password into the address: redis://:PASSWORD@host:port/0)"
                   ". Or use --source-password-file or TORC_SOURCE_PASSWORD."},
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

bool redis_source_is_pong(const struct resp_reply *reply)
{
    return reply->type == RESP_REPLY_STATUS || client_error_is(reply, "MISCONF");
}

/* Sends a command, and treats an error reply as a failure. The caller frees *ret_reply. */
static int ask(struct redis_source *s, const char *what, size_t argc, const char *const *words,
               struct failure *failure, struct resp_reply *ret_reply)
{
    int st = client_call_words(&s->client, failure, ret_reply, argc, words);
    if (st < 0 || ret_reply->type != RESP_REPLY_ERROR ||
        (strcmp(words[0], "PING") == 0 && redis_source_is_pong(ret_reply)))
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

/* A provider's masters may share a certificate for the name that the user gives. */
static int connect_verified(struct redis_source *s, struct failure *failure)
{
    int st = client_connect(&s->client, failure);
    if (st != ST_PROTOCOL || !s->url.tls || strcmp(s->client.address.host, s->given_host) == 0)
        return st;
    s->client.secure.name = s->given_host;
    st = client_connect(&s->client, failure);
    s->client.secure.name = NULL;
    return st;
}

static int log_in(struct redis_source *s, struct failure *failure)
{
    static const char refused[] = "does not let you in";
    const char *user = s->url.user, *password = s->url.password;
    if (user[0] != '\0' && password[0] != '\0')
        return tell(s, refused, 3, (const char *[]){"AUTH", user, password}, failure);
    if (password[0] != '\0')
        return tell(s, refused, 2, (const char *[]){"AUTH", password}, failure);
    return tell(s, refused, 1, (const char *[]){"PING"}, failure);
}

static int connect_to(struct redis_source *s, const struct address *address,
                      struct failure *failure)
{
    client_disconnect(&s->client);
    s->client.address = *address;
    snprintf(s->database, sizeof(s->database), "0");
    BUFFER_AUTO struct buffer text = {0};
    address_append(&text, address);
    snprintf(s->name, sizeof(s->name), "the Redis at %.*s", (int)text.len, (char *)text.data);
    int st = connect_verified(s, failure);
    if (st == ST_CLOSED && strstr(failure->text, CONNECTION_HANDSHAKE_CLOSED) == NULL)
        return failure_set(failure, st,
                           "%s refuses connections. Is it running, and is %d its port?", s->name,
                           address->port);
    if (st < 0)
        return failure_set(failure, st, "%s can't be reached: %s", s->name, failure->text);
    st = log_in(s, failure);
    /* The TLS port of a Redis closes the connection, and that of a proxy may not answer. */
    if (!s->url.tls && (retry_is_loss(st) || st == ST_PROTOCOL) && s->node_count == 0)
        return failure_set(failure, st, "%s If that port takes TLS, write rediss://.",
                           failure->text);
    return st;
}

/* ---- Redis Cluster ---- */

/* node_count: it is new. */
static size_t index_of(const struct redis_source *s, const struct address *node)
{
    size_t i = 0;
    while (i < s->node_count && !address_equal(&s->nodes[i], node))
        i++;
    return i;
}

/* `range`: [first slot, last slot, [host, port, id ...], replicas ...]. `own`: the id of the
 * queried node. That node keeps the address that we connected to, since its advertised one may be
 * unreachable, as behind a tunnel or a container's mapped port. */
static bool add_master(struct redis_source *s, const struct resp_reply *range, struct slice own)
{
    if (range->count < 3 || range->items[0].type != RESP_REPLY_INTEGER ||
        range->items[1].type != RESP_REPLY_INTEGER || range->items[2].count < 2 ||
        range->items[2].items[1].type != RESP_REPLY_INTEGER)
        return false;
    const struct resp_reply *host = &range->items[2].items[0];
    int64_t port = range->items[2].items[1].integer;
    int64_t first = range->items[0].integer, last = range->items[1].integer;
    if (port < 1 || port > 65535 || first < 0 || last < first || last >= REDIS_SOURCE_SLOTS ||
        last - first >= s->slots_missing)
        return false;
    s->slots_missing -= (unsigned)(last - first + 1);
    struct address node = {.port = (uint16_t)port};
    bool named = host->data != NULL && host->len > 0 && host->data[0] != '?';
    snprintf(node.host, sizeof(node.host), "%s",
             named ? (const char *)host->data : s->url.address.host);
    if (own.data != NULL && own.len > 0 && range->items[2].count > 2 &&
        slice_equal(resp_reply_text(&range->items[2].items[2]), own))
        node = s->url.address;
    size_t index = index_of(s, &node);
    if (index == REDIS_SOURCE_NODES_MAX)
        return false;
    s->node_count += index == s->node_count;
    s->nodes[index] = node;
    for (int64_t slot = first; slot <= last; slot++)
        s->owners[slot] = (uint16_t)(index + 1);
    return true;
}

static int ask_slots(struct redis_source *s, struct failure *failure, struct resp_reply *ret_reply)
{
    return ask(s, "does not show its cluster", 2, (const char *[]){"CLUSTER", "SLOTS"}, failure,
               ret_reply);
}

uint64_t redis_source_layout(const struct resp_reply *slots)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < slots->count; i++) {
        const struct resp_reply *range = slots->items[i].items;
        if (slots->items[i].count > 2 && range[2].count > 2)
            sum += rdb_crc((uint64_t)range[0].integer * REDIS_SOURCE_SLOTS +
                               (uint64_t)range[1].integer,
                           resp_reply_text(&range[2].items[2]));
    }
    return sum;
}

static int learn_nodes(struct redis_source *s, struct failure *failure)
{
    struct resp_reply reply, own = {0};
    int st = ask_slots(s, failure, &reply);
    if (st < 0)
        return st;
    struct failure ignored; /* without its id, the node's advertised address is used */
    ask(s, "", 2, (const char *[]){"CLUSTER", "MYID"}, &ignored, &own);
    s->slots_missing = REDIS_SOURCE_SLOTS;
    s->layout = redis_source_layout(&reply);
    snprintf(s->own_id, sizeof(s->own_id), "%s", own.data != NULL ? (const char *)own.data : "");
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

int redis_source_check_slots(struct redis_source *s, struct failure *failure)
{
    struct resp_reply nodes = {0}, slots = {0};
    if (!s->is_cluster)
        return 0;
    int st =
        client_call_words(&s->client, failure, &nodes, 2, (const char *[]){"CLUSTER", "NODES"});
    if (st == 0)
        st = ask_slots(s, failure, &slots);
    s->slots_moved |=
        st == 0 && (has_line(&nodes, "->-") || redis_source_layout(&slots) != s->layout);
    s->hides_migrations |= nodes.type == RESP_REPLY_ERROR;
    resp_reply_free(&nodes);
    resp_reply_free(&slots);
    return st;
}

/* ACL rules can't forbid HELLO. A Redis before 6 lacks it, and may have INFO renamed. */
static int learn_mode_without_info(struct redis_source *s, struct failure *failure)
{
    struct resp_reply hello = {0}, slots = {0}, list = {0};
    struct client *c = &s->client;
    int st = client_call_words(c, failure, &hello, 2, (const char *[]){"HELLO", "2"});
    if (st == 0 && hello.type == RESP_REPLY_ERROR)
        st = client_call_words(c, failure, &slots, 2, (const char *[]){"CLUSTER", "SLOTS"});
    if (st == 0 && (strcmp(fields_text(&hello, "mode"), "cluster") == 0 || slots.count > 0)) {
        st = client_call_words(c, failure, &list, 2, (const char *[]){"KEYSPACE", "LIST"});
        s->is_cluster = client_error_is(&list, "ERR"); /* only Torc knows the command */
    }
    resp_reply_free(&hello);
    resp_reply_free(&slots);
    resp_reply_free(&list);
    return st;
}

static int learn(struct redis_source *s, struct failure *failure)
{
    struct resp_reply server = {0}, cluster = {0};
    int st = ask(s, "", 2, (const char *[]){"INFO", "server"}, failure, &server);
    if (st == 0 && !has_line(&server, "torc_version:"))
        st = ask(s, "", 2, (const char *[]){"INFO", "cluster"}, failure, &cluster);
    s->is_cluster = st == 0 && has_line(&cluster, "cluster_enabled:1");
    s->has_stale_counts = has_line(&server, "kvrocks_");
    resp_reply_free(&server);
    resp_reply_free(&cluster);
    if (st == ST_DENIED)
        st = learn_mode_without_info(s, failure);
    if (st < 0)
        return st;
    if (s->is_cluster)
        return learn_nodes(s, failure);
    s->nodes[s->node_count++] = s->url.address;
    return 0;
}

int redis_source_open(const struct address_url *url, const struct args *args, uint64_t timeout_ms,
                      struct failure *failure, struct redis_source **ret_source)
{
    struct redis_source *s = mem_zalloc(sizeof(*s));
    s->url = *url;
    memcpy(s->given_host, url->address.host, sizeof(s->given_host));
    if (url->password[0] == '\0')
        memcpy(s->url.password, args->source_password, sizeof(s->url.password));
    s->client = (struct client){.protocol = 2, .timeout_ms = timeout_ms, .secure = args->secure};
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

struct redis_source *redis_source_at(const struct redis_source *source, const struct address *node)
{
    struct redis_source *s = mem_zalloc(sizeof(*s));
    s->url = source->url;
    s->client = source->client;
    s->client.connection = NULL;
    s->has_stale_counts = source->has_stale_counts;
    memcpy(s->given_host, source->given_host, sizeof(s->given_host));
    if (address_equal(node, &source->client.address))
        s->evictions = source->evictions;
    s->nodes[s->node_count++] = s->url.address = *node;
    return s;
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
    if (st < 0 || strcmp(database, s->database) == 0) /* the user may lack the right to SELECT */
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

int redis_source_select(struct redis_source *s, int number, struct failure *failure)
{
    REPLY_AUTO struct resp_reply reply = {0};
    char name[16];
    snprintf(name, sizeof(name), "%d", number);
    if (strcmp(name, s->database) == 0)
        return 0;
    int st = client_call_words(&s->client, failure, &reply, 2, (const char *[]){"SELECT", name});
    if (st < 0)
        return st;
    if (reply.type != RESP_REPLY_ERROR) {
        snprintf(s->database, sizeof(s->database), "%s", name);
        return 0;
    }
    bool is_absent = client_error_is(&reply, "ERR") && !client_error_is(&reply, "ERR unknown");
    return is_absent ? ST_NOTFOUND : ST_DENIED;
}

/* Lists the selected database, unless SCAN shows that it is empty. A count of 0 proves nothing. */
static int probe_database(struct redis_source *s, bool needs_count, struct failure *failure)
{
    REPLY_AUTO struct resp_reply size = {0}, page = {0};
    int st = client_call_words(&s->client, failure, &size, 1, (const char *[]){"DBSIZE"});
    if (size.type == RESP_REPLY_ERROR && needs_count)
        return ST_DENIED;
    uint64_t keys =
        size.type == RESP_REPLY_INTEGER && size.integer > 0 ? (uint64_t)size.integer : 0;
    if (st == 0 && keys == 0)
        st = client_call_words(&s->client, failure, &page, 2, (const char *[]){"SCAN", "0"});
    bool is_empty = page.count == 2 && page.items[1].count == 0 &&
                    slice_is_word(resp_reply_text(&page.items[0]), "0");
    if (st == 0 && !is_empty)
        keyspaces_add(&s->databases, s->database, keys);
    return st;
}

/* Selects one database after the other, until the server has no more. If INFO has listed none,
 * those that the user may select are enough. */
static int probe_databases(struct redis_source *s, bool has_info, struct failure *failure)
{
    int st = redis_source_select(s, INT32_MAX, failure);
    if (st < 0 && st != ST_NOTFOUND && st != ST_DENIED)
        return st;
    bool has_one = st == 0; /* it ignores SELECT, as Kvrocks does */
    st = 0;
    for (int number = 0; st == 0 && number < KEYSPACES_MAX; number++) {
        st = has_one && number > 0 ? ST_NOTFOUND : redis_source_select(s, number, failure);
        if (st == ST_NOTFOUND && number > 0)
            return 0;
        if (st == 0)
            st = probe_database(s, !has_info, failure);
    }
    if (st < 0 && st != ST_NOTFOUND && st != ST_DENIED)
        return st;
    if (has_info)
        return 0;
    return failure_set(failure, ST_UNSUPPORTED,
                       "%s does not show its databases: allow its user INFO, or SELECT and DBSIZE.",
                       s->name);
}

int redis_source_list(struct redis_source *s, bool count, struct failure *failure)
{
    int st = 0;
    keyspaces_free(&s->databases);
    for (size_t i = 0; st == 0 && i < s->node_count; i++) {
        struct keyspaces list = {0};
        st = s->is_cluster ? redis_source_use(s, i, "0", failure) : 0;
        if (st == 0)
            st = keyspaces_list(&s->client, count, failure, &list);
        if (s->has_stale_counts)
            keyspaces_free(&list);
        if (st == ST_UNSUPPORTED || (st == 0 && list.count == 0))
            st = probe_databases(s, st == 0, failure);
        for (size_t k = 0; k < list.count; k++)
            keyspaces_add(&s->databases, list.rows[k].name, list.rows[k].keys);
        keyspaces_free(&list);
    }
    return st;
}

bool redis_source_is_chosen(const struct redis_source *s, const struct args *args)
{
    return args->all || args->keyspace_given || s->url.has_keyspace;
}

int redis_source_check_choice(struct redis_source *s, const struct args *args,
                              struct failure *failure)
{
    if (redis_source_is_chosen(s, args))
        return 0;
    int listed = redis_source_list(s, true, failure);
    return left_behind_refuse(listed, &s->databases, "end the address with /0", failure);
}

uint64_t redis_source_count_evictions(struct redis_source *s)
{
    static const char field[] = "\nevicted_keys:";
    REPLY_AUTO struct resp_reply info = {0};
    struct failure ignored; /* the next read reports a source that is down */
    uint64_t before = s->evictions;
    if (s->client.connection != NULL)
        client_call_words(&s->client, &ignored, &info, 2, (const char *[]){"INFO", "stats"});
    const char *at = info.data != NULL ? strstr((const char *)info.data, field) : NULL;
    s->evictions = at != NULL ? 1 + strtoull(at + strlen(field), NULL, 10) : 0;
    return before > 0 && s->evictions > before ? s->evictions - before : 0;
}

struct scan_from redis_source_scan(struct redis_source *s)
{
    return (struct scan_from){.client = &s->client, .name = s->name, .advice = advice};
}
