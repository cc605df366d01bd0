#include "cli/tolerance.h"

#include <stdio.h>
#include <string.h>

#include "client/fields.h"

#define REPLICAS_TOLERANT 3 /* the fewest replicas that tolerate one failure */

static bool is_clustered(struct client *client)
{
    struct failure ignored;
    struct resp_reply hello;
    if (client_call_words(client, &ignored, &hello, 1, (const char *[]){"HELLO"}) < 0)
        return false;
    bool clustered = client_hello_clustered(&hello);
    resp_reply_free(&hello);
    return clustered;
}

static void warn_strong(const char *name, int64_t replicas)
{
    fprintf(stderr,
            "torc: warning: keyspace %s tolerates no failure: with %s, a part of its keys is "
            "unavailable while any one of its nodes is down. KEYSPACE ALTER %s REPLICAS 3 survives "
            "a lost node.\n",
            name, replicas == 1 ? "1 replica" : "2 replicas", name);
}

static void warn_quorum(const char *name, int64_t replicas, bool reads, bool writes)
{
    long long enough = replicas < REPLICAS_TOLERANT ? REPLICAS_TOLERANT : replicas;
    const char *both = reads && writes ? " and " : "";
    fprintf(stderr,
            "torc: warning: keyspace %s tolerates no failure: %s%s%s at its default level need "
            "every replica. KEYSPACE ALTER %s%s READ %lld WRITE %lld survives a lost node.\n",
            name, reads ? "reads" : "", both, writes ? "writes" : "", name,
            replicas < enough ? " REPLICAS 3" : "", enough / 2 + 1, enough / 2 + 1);
}

static void warn(const struct resp_reply *keyspace)
{
    const char *name = fields_text(keyspace, "name"), *mode = fields_text(keyspace, "mode");
    int64_t replicas = fields_int(keyspace, "replicas", REPLICAS_TOLERANT);
    bool reads = fields_int(keyspace, "read", 0) >= replicas;
    bool writes = fields_int(keyspace, "write", 0) >= replicas;
    fflush(stdout);
    if (strcmp(mode, "strong") == 0 && replicas < REPLICAS_TOLERANT)
        warn_strong(name, replicas);
    else if (strcmp(mode, "quorum") == 0 && (reads || writes))
        warn_quorum(name, replicas, reads, writes);
}

void tolerance_warn(struct client *client, size_t argc, const struct slice *argv,
                    const struct resp_reply *reply)
{
    struct failure ignored;
    struct resp_reply list;
    if (argc < 3 || !slice_is_word(argv[0], "keyspace") ||
        !(slice_is_word(argv[1], "create") || slice_is_word(argv[1], "alter")) ||
        reply->type == RESP_REPLY_ERROR || !slice_equal(resp_reply_text(reply), slice_str("OK")) ||
        !is_clustered(client) ||
        client_call_words(client, &ignored, &list, 3,
                          (const char *[]){"KEYSPACE", "LIST", "DETAILS"}) < 0)
        return;
    for (size_t i = 0; list.type == RESP_REPLY_ARRAY && i < list.count; i++) {
        if (slice_equal(slice_str(fields_text(&list.items[i], "name")), argv[2]))
            warn(&list.items[i]);
    }
    resp_reply_free(&list);
}
