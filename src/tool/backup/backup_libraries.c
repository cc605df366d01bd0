/* Only the server knows which functions a library registers, and it names one conflict at a time.
 * Each library in the way gets a placeholder in the payload, until the server accepts it. So no
 * library is removed before the backup's are loaded. The placeholders are then deleted. */
#include "backup/backup_libraries.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "client/fields.h"
#include "client/quote.h"
#include "client/retry.h"
#include "types/dump_libraries.h"

#define PLACEHOLDER "torc_removed_" /* starts the name of a placeholder's only function */

/* Returns the index in `list`, a reply to FUNCTION LIST, of the library that has the function which
 * `refusal` names. Returns list->count if there is none. */
static size_t find_conflict(const struct resp_reply *list, const struct resp_reply *refusal)
{
    char name[256];
    int end = 0;
    if (refusal->type == RESP_REPLY_ERROR)
        (void)sscanf((const char *)refusal->data, "ERR Function %255s already exists%n", name,
                     &end);
    for (size_t i = 0; end > 0 && i < list->count; i++)
        for (size_t n = 0; n < fields_count(&list->items[i], "functions"); n++)
            if (strcasecmp(fields_text(fields_item(&list->items[i], "functions", n), "name"),
                           name) == 0)
                return i;
    return list->count;
}

/* removed: one flag for each library of `list`. */
static int send_dump(struct client *client, struct slice dump, const struct resp_reply *list,
                     const bool *removed, struct failure *failure, struct resp_reply *reply)
{
    BUFFER_AUTO struct buffer payload = {0}, code = {0};
    struct rdb_in in;
    for (size_t i = 0; i < list->count; i++) {
        if (!removed[i])
            continue;
        buffer_clear(&code);
        buffer_printf(
            &code, "#!lua name=%s\nredis.register_function('" PLACEHOLDER "%zu', function() end)",
            fields_text(&list->items[i], "library_name"), i);
        dump_libraries_append(&payload, buffer_slice(&code));
    }
    if (payload.len > 0 && dump_libraries_open(dump, dump.len, &in)) {
        buffer_append_slice(&payload, in.ready);
        dump_seal(&payload, 0);
        dump = buffer_slice(&payload);
    }
    const struct slice argv[] = {slice_str("FUNCTION"), slice_str("RESTORE"), dump,
                                 slice_str("REPLACE")};
    resp_reply_free(reply);
    *reply = (struct resp_reply){0};
    return retry_call(client, ARRAY_SIZE(argv), argv, failure, reply);
}

/* Also removes those that an interrupted restore has left. */
static int remove_placeholders(struct client *client, struct failure *failure)
{
    REPLY_AUTO struct resp_reply list = {0};
    int st = retry_read_words(client, failure, &list, 2, (const char *[]){"FUNCTION", "LIST"});
    for (size_t i = 0; i < list.count && st == 0; i++) {
        REPLY_AUTO struct resp_reply reply = {0};
        const struct resp_reply *library = &list.items[i];
        const char *name = fields_text(library, "library_name");
        if (fields_count(library, "functions") != 1 ||
            strncmp(fields_text(fields_item(library, "functions", 0), "name"), PLACEHOLDER,
                    strlen(PLACEHOLDER)) != 0)
            continue;
        quote_fprintf(stderr, "torc: library %s is removed, as the backup has a function of it.\n",
                      name);
        st = retry_call_words(client, failure, &reply, 3,
                              (const char *[]){"FUNCTION", "DELETE", name});
        if (st == 0 && reply.type == RESP_REPLY_ERROR)
            quote_fprintf(stderr, "torc: its name may still be listed. FUNCTION DELETE: %s\n",
                          (const char *)reply.data);
    }
    return st;
}

int backup_libraries_put(struct client *client, struct slice dump, bool replaces,
                         struct failure *failure)
{
    REPLY_AUTO struct resp_reply list = {0}, reply = {0};
    int st = replaces
                 ? retry_read_words(client, failure, &list, 2, (const char *[]){"FUNCTION", "LIST"})
                 : 0;
    MEM_AUTO bool *removed = mem_zalloc((list.count + 1) * sizeof(*removed));
    while (st == 0) {
        st = send_dump(client, dump, &list, removed, failure, &reply);
        size_t i = find_conflict(&list, &reply);
        if (i == list.count || removed[i])
            break;
        removed[i] = true;
    }
    if (st == 0 && reply.type == RESP_REPLY_ERROR)
        return failure_set(failure, ST_DENIED,
                           "no key was restored, as the backup's function libraries were refused: "
                           "%.*s%s. With -n only keys are restored.",
                           (int)reply.len, (const char *)reply.data, client_advice(&reply));
    return st == 0 && list.count > 0 ? remove_placeholders(client, failure) : st;
}
