#include "cli/tolerance.h"

#include <stdio.h>
#include <string.h>

#include "cli/fields.h"

#define REPLICAS_TOLERANT 3 /* the fewest that keep a majority without one of them */

static bool is_clustered(struct client *client)
{
    struct failure ignored;
    struct resp_reply hello;
    if (client_call_words(client, &ignored, &hello, 1, (const char *[]){"HELLO"}) < 0)
        return false;
    bool clustered = strcmp(fields_text(&hello, "mode"), "cluster") == 0;
    resp_reply_free(&hello);
    return clustered;
}

static void warn(const struct resp_reply *keyspace)
{
    const char *name = fields_text(keyspace, "name");
    int64_t replicas = fields_int(keyspace, "replicas", REPLICAS_TOLERANT);
    if (strcmp(fields_text(keyspace, "mode"), "strong") != 0 || replicas >= REPLICAS_TOLERANT)
        return;
    fflush(stdout);
    fprintf(stderr,
            "torc: warning: keyspace %s tolerates no failure: with %s, a part of its keys is "
            "unavailable while any one of its nodes is down. KEYSPACE ALTER %s REPLICAS 3 survives "
            "a lost node.\n",
            name, replicas == 1 ? "1 replica" : "2 replicas", name);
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
