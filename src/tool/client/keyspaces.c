#include "client/keyspaces.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/number.h"
#include "client/fields.h"
#include "client/retry.h"

#define NAME_OF_NUMBER "db%s" /* name of the keyspace created for a database above 15 */

static void add(struct keyspaces *list, struct slice name, uint64_t keys)
{
    if (name.len > CLIENT_KEYSPACE_BYTES_MAX || list->count == KEYSPACES_MAX)
        return;
    list->rows = mem_realloc(list->rows, (list->count + 1) * sizeof(list->rows[0]));
    struct keyspaces_row *row = &list->rows[list->count++];
    *row = (struct keyspaces_row){.keys = keys};
    memcpy(row->name, name.data, name.len);
}

void keyspaces_add(struct keyspaces *list, const char *name, uint64_t keys)
{
    for (size_t i = 0; i < list->count; i++) {
        if (strcmp(list->rows[i].name, name) == 0) {
            list->rows[i].keys += keys;
            return;
        }
    }
    add(list, slice_str(name), keys);
}

/* Parses INFO lines such as "db0:keys=1,expires=0,avg_ttl=0". */
static void add_info(struct keyspaces *list, struct slice text)
{
    while (text.len > 0) {
        const uint8_t *end = memchr(text.data, '\n', text.len);
        struct slice line = slice_make(text.data, end ? (size_t)(end - text.data) : text.len);
        text =
            slice_make(line.data + line.len + (end != NULL), text.len - line.len - (end != NULL));
        char copy[160], name[CLIENT_KEYSPACE_BYTES_MAX + 1];
        unsigned long long keys;
        snprintf(copy, sizeof(copy), "%.*s", (int)(line.len < 159 ? line.len : 159),
                 (const char *)line.data);
        if (sscanf(copy, "db%64[0-9]:keys=%llu", name, &keys) == 2 && keys > 0)
            add(list, slice_str(name), keys);
    }
}

static int list_databases(struct client *client, struct failure *failure, struct keyspaces *list)
{
    struct resp_reply reply;
    int st = retry_read_words(client, failure, &reply, 2, (const char *[]){"INFO", "keyspace"});
    if (st < 0)
        return st;
    if (reply.data != NULL && reply.type != RESP_REPLY_ERROR)
        add_info(list, resp_reply_text(&reply));
    if (reply.type == RESP_REPLY_ERROR)
        st = failure_set(failure, ST_UNSUPPORTED, "the databases can't be listed: %.*s",
                         (int)reply.len, (const char *)reply.data);
    resp_reply_free(&reply);
    return st;
}

static int add_counted(struct client *client, struct slice name, struct failure *failure,
                       struct keyspaces *list)
{
    struct slice argv[] = {slice_str("KEYSPACE"), slice_str("INFO"), name};
    struct resp_reply reply;
    int st = retry_read(client, 3, argv, failure, &reply);
    if (st < 0)
        return st;
    int64_t keys = reply.type == RESP_REPLY_ERROR ? 0 : fields_int(&reply, "keys", 0);
    if (reply.type == RESP_REPLY_ERROR)
        st = failure_set(failure, ST_DENIED, "the keys of keyspace %.*s can't be counted: %.*s",
                         (int)name.len, (const char *)name.data, (int)reply.len,
                         (const char *)reply.data);
    if (keys > 0)
        add(list, name, (uint64_t)keys);
    resp_reply_free(&reply);
    return st;
}

int keyspaces_list(struct client *client, bool count, struct failure *failure,
                   struct keyspaces *ret_list)
{
    struct keyspaces list = {0};
    struct resp_reply reply;
    int st = retry_read_words(client, failure, &reply, 2, (const char *[]){"KEYSPACE", "LIST"});
    if (st < 0)
        return st;
    bool unknown = reply.type == RESP_REPLY_ERROR &&
                   strstr((const char *)reply.data, "unknown command") != NULL;
    if (reply.type == RESP_REPLY_ERROR && !unknown)
        st = failure_set(failure, ST_DENIED, "the keyspaces can't be listed: %.*s", (int)reply.len,
                         (const char *)reply.data);
    else if (reply.type != RESP_REPLY_ARRAY)
        st = list_databases(client, failure, &list);
    for (size_t i = 0; st == 0 && reply.type == RESP_REPLY_ARRAY && i < reply.count; i++) {
        if (reply.items[i].data != NULL && count)
            st = add_counted(client, resp_reply_text(&reply.items[i]), failure, &list);
        else if (reply.items[i].data != NULL)
            add(&list, resp_reply_text(&reply.items[i]), 0);
    }
    resp_reply_free(&reply);
    if (st < 0)
        keyspaces_free(&list);
    else
        *ret_list = list;
    return st;
}

void keyspaces_free(struct keyspaces *list)
{
    free(list->rows);
    *list = (struct keyspaces){0};
}

bool keyspaces_is_numbered(const char *name)
{
    int64_t number;
    return number_parse_i64(slice_str(name), &number) == 0 && number >= 0 &&
           number < KEYSPACES_NUMBERED;
}

const char *keyspaces_current(const struct client *client, char text[CLIENT_KEYSPACE_BYTES_MAX + 1])
{
    if (client->keyspace_name[0] != '\0')
        return strcpy(text, client->keyspace_name);
    snprintf(text, CLIENT_KEYSPACE_BYTES_MAX + 1, "%d", client->keyspace);
    return text;
}

const struct resp_reply *keyspaces_details(const struct client *client,
                                           const struct resp_reply *list)
{
    char name[CLIENT_KEYSPACE_BYTES_MAX + 1];
    bool by_number = client->keyspace_name[0] == '\0' && client->keyspace >= KEYSPACES_NUMBERED;
    keyspaces_current(client, name);
    for (size_t i = 0; i < list->count; i++)
        if (by_number ? fields_int(&list->items[i], "db", -1) == client->keyspace
                      : strcmp(fields_text(&list->items[i], "name"), name) == 0)
            return &list->items[i];
    return NULL;
}

int keyspaces_check_limit(struct client *client, struct failure *failure, bool *ret_may_evict)
{
    REPLY_AUTO struct resp_reply list = {0}, info = {0};
    char size[NUMBER_SIZE_TEXT_BYTES];
    int st = retry_read_words(client, failure, &list, 3,
                              (const char *[]){"KEYSPACE", "LIST", "DETAILS"});
    const struct resp_reply *details = keyspaces_details(client, &list);
    const char *name = fields_text(details, "name"), *policy = fields_text(details, "policy");
    bool is_quota = strcmp(policy, "noeviction") == 0;
    if (is_quota)
        st =
            retry_read_words(client, failure, &info, 3, (const char *[]){"KEYSPACE", "INFO", name});
    int64_t limit = fields_int(&info, "maxsize", 0);
    if (fields_int(&info, "size", 0) > limit) /* in the words of a refused write */
        return failure_set(failure, ST_DENIED,
                           "the server accepts no writes: OOM keyspace %s is limited to %s, and it "
                           "is full. Delete keys, or raise MAXSIZE with KEYSPACE ALTER",
                           name, number_format_size(size, (uint64_t)limit));
    if (st == 0)
        *ret_may_evict = client_error_is(&list, "NOPERM") || (policy[0] != '\0' && !is_quota);
    return st;
}

/* word: SELECT, USE, CREATE, or DB, which creates a keyspace with the number `name`. */
static int ask(struct client *client, const char *word, const char *name, struct failure *failure)
{
    struct resp_reply reply;
    bool select = strcmp(word, "SELECT") == 0, numbered = strcmp(word, "DB") == 0;
    char given[CLIENT_KEYSPACE_BYTES_MAX + 1];
    snprintf(given, sizeof(given), NAME_OF_NUMBER, name);
    int st = select ? retry_read_words(client, failure, &reply, 2, (const char *[]){word, name})
             : numbered
                 ? retry_call_words(client, failure, &reply, 5,
                                    (const char *[]){"KEYSPACE", "CREATE", given, word, name})
                 : (strcmp(word, "USE") == 0 ? retry_read_words : retry_call_words)(
                       client, failure, &reply, 3, (const char *[]){"KEYSPACE", word, name});
    if (st < 0)
        return st;
    if (reply.type == RESP_REPLY_ERROR)
        st = failure_set(failure, ST_DENIED, "can't use keyspace %s: %.*s", name, (int)reply.len,
                         (const char *)reply.data);
    resp_reply_free(&reply);
    return st;
}

int keyspaces_use(struct client *client, const char *name, bool create, struct failure *failure,
                  bool *ret_created)
{
    int64_t number = 0;
    bool is_number =
        number_parse_i64(slice_str(name), &number) == 0 && number >= 0 && number <= INT16_MAX;
    if (!is_number && (name[0] == '\0' || strlen(name) > CLIENT_KEYSPACE_BYTES_MAX))
        return failure_set(failure, ST_INVALID, "\"%.80s\" is not a keyspace name", name);
    struct failure ignored;
    int st = ask(client, is_number ? "SELECT" : "USE", name, failure);
    if (st == ST_DENIED && is_number && ask(client, "USE", name, &ignored) == 0) {
        is_number = false; /* a name of digits, such as 2026 */
        st = 0;
    }
    *ret_created = false;
    if (st == ST_DENIED && create && !keyspaces_is_numbered(name) &&
        ask(client, is_number ? "DB" : "CREATE", name, failure) == 0) {
        *ret_created = true;
        st = ask(client, is_number ? "SELECT" : "USE", name, failure);
    }
    if (st < 0)
        return st;
    client->keyspace = is_number ? (int)number : 0;
    snprintf(client->keyspace_name, sizeof(client->keyspace_name), "%s", is_number ? "" : name);
    return 0;
}

void keyspaces_tell_created(const struct client *client)
{
    char text[CLIENT_KEYSPACE_BYTES_MAX + 1];
    const char *name = keyspaces_current(client, text);
    if (client->keyspace_name[0] == '\0')
        fprintf(stderr,
                "created keyspace " NAME_OF_NUMBER
                " as database %s; KEYSPACE ALTER changes its replicas and its TTL\n",
                name, name);
    else
        fprintf(stderr,
                "created keyspace %s; KEYSPACE ALTER changes its replicas and its TTL. A database "
                "number is not copied: if it had one, send KEYSPACE ALTER %s DB number\n",
                name, name);
}
