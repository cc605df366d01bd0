#include "transfer/import_libraries.h"

#include <inttypes.h>

#include "base/plural.h"
#include "client/fields.h"
#include "client/quote.h"
#include "client/retry.h"
#include "types/dump_libraries.h"

#define KEPT_BYTES_MAX (16u << 20) /* more than a server takes */

void import_libraries_add(struct import_libraries *l, struct slice code)
{
    l->count++;
    if (l->records.len <= KEPT_BYTES_MAX)
        dump_libraries_append(&l->records, code);
}

static bool says(const struct resp_reply *reply, const char *words)
{
    return reply->type == RESP_REPLY_ERROR &&
           memmem(reply->data, reply->len, words, strlen(words)) != NULL;
}

int import_libraries_fetch(struct import_libraries *l, struct client *source,
                           struct failure *failure)
{
    struct resp_reply reply;
    int st = client_call_words(source, failure, &reply, 3,
                               (const char *[]){"FUNCTION", "LIST", "WITHCODE"});
    if (st < 0)
        return st;
    if (reply.type == RESP_REPLY_ERROR && !says(&reply, "ERR unknown"))
        buffer_append_str(&l->summary, "not checked: whether there are function libraries; the "
                                       "source refuses FUNCTION LIST\n");
    for (size_t i = 0; reply.type == RESP_REPLY_ARRAY && i < reply.count; i++) {
        const struct resp_reply *code = fields_get(&reply.items[i], "library_code");
        if (code != NULL)
            import_libraries_add(l, resp_reply_text(code));
    }
    resp_reply_free(&reply);
    return 0;
}

static int restore(struct import_libraries *l, struct client *target, struct failure *failure)
{
    struct resp_reply reply;
    dump_seal(&l->records, 0);
    const struct slice argv[] = {slice_str("FUNCTION"), slice_str("RESTORE"),
                                 buffer_slice(&l->records), slice_str("REPLACE")};
    int st = retry_call(target, 4, argv, failure, &reply);
    if (st < 0)
        return st;
    if (says(&reply, "ERR unknown") || says(&reply, "does not know feature")) {
        l->forbidden = true;
        buffer_append_str(&l->summary, "left out, because Torc has no FUNCTION");
    } else if (reply.type == RESP_REPLY_ERROR) {
        l->forbidden = client_error_is(&reply, "NOPERM");
        l->failed = !l->forbidden;
        buffer_append_str(&l->summary, "left out, because FUNCTION RESTORE failed (");
        quote_append_lines(&l->summary, resp_reply_text(&reply));
        buffer_append_u8(&l->summary, ')');
    } else {
        buffer_append_str(&l->summary, "functions loaded");
    }
    resp_reply_free(&reply);
    return 0;
}

int import_libraries_store(struct import_libraries *l, const struct args *args,
                           struct client *target, struct failure *failure)
{
    int st = 0;
    if (l->count == 0)
        return 0;
    l->failed = args->match == NULL && l->records.len > KEPT_BYTES_MAX;
    if (args->match != NULL)
        buffer_append_str(&l->summary, "left out, because --match takes keys and no FUNCTION");
    else if (l->failed)
        buffer_append_str(&l->summary, "left out, because they have too much code");
    else if (args->dry_run)
        buffer_append_str(&l->summary, "functions that would be loaded");
    else
        st = restore(l, target, failure);
    if (st == 0)
        buffer_printf(&l->summary, ": %" PRIu64 " %s\n", COUNTED(l->count, "library", "libraries"));
    return st;
}

void import_libraries_clear(struct import_libraries *l)
{
    buffer_free(&l->records);
    buffer_free(&l->summary);
    *l = (struct import_libraries){0};
}
