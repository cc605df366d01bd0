#include "cli/cluster_ask.h"

#include <stdio.h>
#include <string.h>

#include "client/fields.h"
#include "client/format.h"
#include "client/interrupt.h"
#include "client/print.h"
#include "client/quote.h"

bool cluster_ask(struct client *client, size_t argc, const char *const *words,
                 struct resp_reply *ret_reply)
{
    struct failure failure;
    if (client_call_words(client, &failure, ret_reply, argc, words) < 0) {
        if (!interrupt_was_key())
            failure_print(&failure);
        return false;
    }
    if (ret_reply->type != RESP_REPLY_ERROR)
        return true;
    fflush(stdout);
    quote_fprintf(stderr, "torc: %.*s%s\n", (int)ret_reply->len, (char *)ret_reply->data,
                  client_advice(ret_reply));
    resp_reply_free(ret_reply);
    return false;
}

bool cluster_ask_for(struct client *client, const char *what, struct resp_reply *ret_reply)
{
    return cluster_ask(client, 2, (const char *[]){"CLUSTER", what}, ret_reply);
}

/* CLUSTER STATUS; of a node that stands alone nil, as it would count the question as an error.
 * HELLO tells which of the two it is, and any user may run it. */
int cluster_ask_status(struct client *client, struct failure *failure, struct resp_reply *ret_reply)
{
    struct resp_reply hello;
    int st = client_call_words(client, failure, &hello, 1, (const char *[]){"HELLO"});
    if (st < 0)
        return st;
    bool alone =
        strcmp(fields_text(&hello, "mode"), "standalone") == 0 && !client_hello_clustered(&hello);
    resp_reply_free(&hello);
    if (alone) {
        *ret_reply = (struct resp_reply){.type = RESP_REPLY_NIL};
        return 0;
    }
    return client_call_words(client, failure, ret_reply, 2, (const char *[]){"CLUSTER", "STATUS"});
}

void cluster_ask_print_json(const struct resp_reply *reply)
{
    BUFFER_AUTO struct buffer out = {0};
    format_json(reply, &out);
    print_buffer(stdout, &out);
    fflush(stdout);
}
