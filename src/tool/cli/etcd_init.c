#include "cli/etcd_init.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"
#include "base/number.h"
#include "base/status.h"
#include "client/fields.h"
#include "client/keyspaces.h"
#include "etcd/commands.h"

#define KEYSPACE_DEFAULT "etcd" /* the default of the setting etcd-keyspace */

/* An error reply is ST_DENIED. */
static int call(struct client *client, size_t argc, const char *const *argv,
                struct failure *failure, struct resp_reply *ret_reply)
{
    int st = client_call_words(client, failure, ret_reply, argc, argv);
    if (st < 0 || ret_reply->type != RESP_REPLY_ERROR)
        return st;
    st = failure_set(failure, ST_DENIED, "the server refuses %s %s: %.*s%s", argv[0], argv[1],
                     (int)ret_reply->len, ret_reply->data, client_advice(ret_reply));
    resp_reply_free(ret_reply);
    return st;
}

/* Gets the keyspace that the server's etcd port serves. */
static int ask_served(struct client *client, struct failure *failure,
                      char name[CLIENT_KEYSPACE_BYTES_MAX + 1])
{
    struct resp_reply reply;
    int st = call(client, 3, (const char *[]){"CONFIG", "GET", "etcd-keyspace"}, failure, &reply);
    if (st < 0)
        return st;
    struct slice text =
        reply.count == 2 ? resp_reply_text(&reply.items[1]) : slice_str(KEYSPACE_DEFAULT);
    snprintf(name, CLIENT_KEYSPACE_BYTES_MAX + 1, "%.*s", (int)text.len, (const char *)text.data);
    resp_reply_free(&reply);
    return 0;
}

static int choose_keyspace(const struct args *args, struct client *client, struct failure *failure,
                           char name[CLIENT_KEYSPACE_BYTES_MAX + 1])
{
    char number[CLIENT_KEYSPACE_BYTES_MAX + 1];
    if (!args->keyspace_given)
        return ask_served(client, failure, name);
    snprintf(name, CLIENT_KEYSPACE_BYTES_MAX + 1, "%s", keyspaces_current(client, number));
    return 0;
}

/* Whether `text` is the database number of the keyspace `name`. */
static bool is_number_of(struct client *client, const char *text, const char *name)
{
    struct failure ignored;
    struct resp_reply reply;
    int64_t number;
    if (number_parse_i64(slice_str(text), &number) < 0 ||
        call(client, 3, (const char *[]){"KEYSPACE", "INFO", name}, &ignored, &reply) < 0)
        return false;
    bool same = fields_int(&reply, "db", -1) == number;
    resp_reply_free(&reply);
    return same;
}

/* Only a warning: another node may serve that keyspace, or this node after a restart. */
static void warn_unless_served(struct client *client, const char *name)
{
    char served[CLIENT_KEYSPACE_BYTES_MAX + 1];
    struct failure failure;
    if (ask_served(client, &failure, served) < 0)
        fprintf(stderr,
                "torc: WARNING: can't check that the setting etcd-keyspace names keyspace %s: %s\n",
                name, failure.text);
    else if (strcmp(name, served) != 0 && !is_number_of(client, name, served))
        fprintf(stderr,
                "torc: WARNING: this node's etcd port serves keyspace %s, not %s. Change the "
                "setting etcd-keyspace, or run `torc etcd init` without -n.\n",
                served, name);
}

/* The etcd store is in one partition anyway. With PARTITIONS 1 the cluster chooses a good one. */
static int use_keyspace(struct client *client, const char *name, struct failure *failure)
{
    const char *const create[] = {"KEYSPACE", "CREATE", name, "MODE", "strong", "PARTITIONS", "1"};
    struct resp_reply reply;
    bool created;
    client->keyspace = 0; /* the requested keyspace may not exist yet */
    client->keyspace_name[0] = '\0';
    int st = keyspaces_use(client, name, false, failure, &created);
    if (st != ST_DENIED || (st = call(client, ARRAY_SIZE(create), create, failure, &reply)) < 0)
        return st;
    resp_reply_free(&reply);
    return keyspaces_use(client, name, false, failure, &created);
}

static int init(const struct args *args, struct client *client, struct failure *failure)
{
    const char *const words[] = {"ETCD", "INIT", ETCD_STORE_KEY, "REVISION", args->revision};
    char name[CLIENT_KEYSPACE_BYTES_MAX + 1];
    struct resp_reply reply;
    int st = choose_keyspace(args, client, failure, name);
    if (st < 0 || (st = use_keyspace(client, name, failure)) < 0 ||
        (st = call(client, args->revision != NULL ? 5 : 3, words, failure, &reply)) < 0)
        return st;
    if (args->output == OUTPUT_JSON) /* a keyspace's name needs no escapes */
        printf("{\"keyspace\":\"%s\",\"revision\":%" PRId64 "}\n", name, reply.integer);
    else
        printf("The etcd store in keyspace %s is at revision %" PRId64 ".\n", name, reply.integer);
    resp_reply_free(&reply);
    if (args->keyspace_given)
        warn_unless_served(client, name);
    return 0;
}

int etcd_init_run(const struct args *args, struct client *client)
{
    struct failure failure;
    struct client own = *client; /* the prompt keeps its connection and its keyspace */
    own.connection = NULL;
    own.interactive = false;
    int st = args->operand_count > 1
                 ? failure_set(&failure, ST_INVALID, "etcd init takes only options.")
                 : init(args, &own, &failure);
    client_disconnect(&own);
    if (st < 0)
        fprintf(stderr, "torc: %s\n", failure.text);
    return st < 0 ? CLI_ERROR : CLI_OK;
}
