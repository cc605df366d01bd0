#include "transfer/follow/forecast.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/plural.h"
#include "client/quote.h"

/* Commands that Torc need not have: they control replication, or are applied as other ones. */
static bool is_never_replicated(struct slice name)
{
    static const char *const names[] = {"psync",    "sync",    "replconf", "replicaof", "slaveof",
                                        "failover", "migrate", "delex",    "increx"};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        if (slice_is_word(name, names[i]))
            return true;
    return memchr(name.data, '|', name.len) != NULL; /* Torc has all subcommands that write */
}

enum kind { KIND_HIDDEN, KIND_ABSENT, KIND_WRITE, KIND_OTHER };

static int ask_kind(struct client *server, struct slice name, struct failure *failure,
                    enum kind *ret_kind)
{
    REPLY_AUTO struct resp_reply reply = {0};
    const struct slice argv[] = {slice_str("COMMAND"), slice_str("INFO"), name};
    int st = client_call(server, ARRAY_SIZE(argv), argv, failure, &reply);
    if (st < 0)
        return st;
    if (reply.count != 1 || reply.items[0].count < 3) {
        *ret_kind = reply.count == 1 ? KIND_ABSENT : KIND_HIDDEN;
        return 0;
    }
    const struct resp_reply *flags = &reply.items[0].items[2];
    *ret_kind = KIND_OTHER;
    for (size_t i = 0; i < flags->count; i++)
        if (slice_is_word(resp_reply_text(&flags->items[i]), "write"))
            *ret_kind = KIND_WRITE;
    return 0;
}

static int check_command(const struct mirror *m, struct client *source, struct slice name,
                         uint64_t calls, FILE *out, struct failure *failure)
{
    const char *danger = NULL;
    bool swaps = slice_is_word(name, "swapdb");
    int st = 0;
    if (!m->args->all && (swaps || slice_is_word(name, "move") || slice_is_word(name, "copy"))) {
        danger = " if it brings keys from another database: use --all";
    } else if (swaps) {
        REPLY_AUTO struct resp_reply reply = {0};
        const char *no_change[] = {"SWAPDB", "0", "0"};
        st = client_call_words(m->applier.client, failure, &reply, 3, no_change);
        danger = reply.type == RESP_REPLY_ERROR ? ": this Torc refuses it" : NULL;
    } else if (slice_is_word(name, "function|flush") && m->has_own_libraries) {
        danger = ": Torc has libraries of its own";
    } else if (!is_never_replicated(name)) {
        enum kind in_torc = KIND_HIDDEN, at_source = KIND_OTHER;
        st = ask_kind(m->applier.client, name, failure, &in_torc);
        if (in_torc == KIND_ABSENT)
            st = ask_kind(source, name, failure, &at_source);
        if (at_source != KIND_OTHER)
            danger = at_source == KIND_WRITE ? ": Torc lacks it" : " if it writes: Torc lacks it";
    }
    if (danger != NULL)
        quote_fprintf(out,
                      "torc: WARNING: the source has run %.*s %" PRIu64
                      " %s. Another call would end the move%s.\n",
                      (int)name.len, (const char *)name.data, COUNTED(calls, "time", "times"),
                      danger);
    return st;
}

int forecast_warn(const struct mirror *m, struct client *source, FILE *out, struct failure *failure)
{
    static const char before[] = "\ncmdstat_", after[] = ":calls=";
    REPLY_AUTO struct resp_reply info = {0};
    int st = client_call_words(source, failure, &info, 2, (const char *[]){"INFO", "commandstats"});
    if (info.type == RESP_REPLY_ERROR)
        fputs(
            "torc: the source hides its statistics, so its commands are not checked in advance.\n",
            out);
    const char *at = info.data != NULL ? strstr((const char *)info.data, before) : NULL;
    for (; st == 0 && at != NULL; at = strstr(at, before)) {
        at += strlen(before);
        const char *end = strstr(at, after);
        uint64_t calls = end != NULL ? strtoull(end + strlen(after), NULL, 10) : 0;
        if (calls > 0)
            st = check_command(m, source, slice_make(at, (size_t)(end - at)), calls, out, failure);
    }
    return st;
}
