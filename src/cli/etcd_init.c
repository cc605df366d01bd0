#include "cli/etcd_init.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"
#include "base/status.h"
#include "client/keyspaces.h"
#include "etcd/commands.h"

#define KEYSPACE_DEFAULT "etcd" /* of the setting etcd-keyspace */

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

/* That of -n, else the one that the server's port serves. */
static int choose_keyspace(const struct args *args, struct client *client, struct failure *failure,
                           char name[CLIENT_KEYSPACE_BYTES_MAX + 1])
{
    char number[CLIENT_KEYSPACE_BYTES_MAX + 1];
    struct resp_reply reply;
    snprintf(name, CLIENT_KEYSPACE_BYTES_MAX + 1, "%s",
             args->keyspace_given ? keyspaces_current(client, number) : KEYSPACE_DEFAULT);
    if (args->keyspace_given)
        return 0;
    int st = call(client, 3, (const char *[]){"CONFIG", "GET", "etcd-keyspace"}, failure, &reply);
    if (st < 0)
        return st;
    if (reply.count == 2)
        snprintf(name, CLIENT_KEYSPACE_BYTES_MAX + 1, "%.*s", (int)reply.items[1].len,
                 reply.items[1].data);
    resp_reply_free(&reply);
    return 0;
}

/* All of the store is in one partition anyway. With PARTITIONS 1 the cluster chooses a good one. */
static int use_keyspace(struct client *client, const char *name, struct failure *failure)
{
    const char *const create[] = {"KEYSPACE", "CREATE", name, "MODE", "strong", "PARTITIONS", "1"};
    struct resp_reply reply;
    bool created;
    client->keyspace = 0; /* it may not be there yet */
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
