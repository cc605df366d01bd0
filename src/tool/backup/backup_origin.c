#include "backup/backup_origin.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "backup/backup_names.h"
#include "backup/backup_source.h"

#define MARK_BYTES (sizeof(BACKUP_FOLLOWS) + BACKUP_ID_CHARS)

int backup_origin_get(struct client *client, struct failure *failure,
                      struct backup_origin *ret_origin)
{
    struct resp_reply reply = {0};
    struct backup_origin o = {0};
    int st = client_call_words(client, failure, &reply, 2, (const char *[]){"BACKUP", "CLUSTER"});
    if (st == 0 && reply.type == RESP_REPLY_ERROR && !client_error_is(&reply, "NOPERM"))
        st = backup_source_refused(&reply, failure);
    for (size_t i = 0; reply.type == RESP_REPLY_ARRAY && i < reply.count; i++) {
        struct slice id = resp_reply_text(&reply.items[i]);
        if (id.len == BACKUP_ID_CHARS)
            buffer_append_slice(&o.ids, id);
    }
    resp_reply_free(&reply);
    if (st == 0)
        *ret_origin = o;
    return st;
}

void backup_origin_free(struct backup_origin *o)
{
    buffer_free(&o->ids);
}

bool backup_origin_is_cluster(const struct backup_origin *o)
{
    return o->ids.len > BACKUP_ID_CHARS;
}

bool backup_origin_may_be(const struct backup_origin *o, const char *id)
{
    for (size_t at = 0; at < o->ids.len; at += BACKUP_ID_CHARS)
        if (memcmp(o->ids.data + at, id, BACKUP_ID_CHARS) == 0)
            return true;
    return o->ids.len == 0 || id[0] == '\0';
}

void backup_origin_name(const struct backup_origin *o, char ret_id[BACKUP_ID_CHARS + 1])
{
    snprintf(ret_id, BACKUP_ID_CHARS + 1, "%.*s", o->ids.len > 0 ? BACKUP_ID_CHARS : 0,
             o->ids.len > 0 ? (const char *)o->ids.data : "");
}

/* --- which cluster may continue the backups --- */

static void mark_name(const uint8_t *id, char name[MARK_BYTES])
{
    snprintf(name, MARK_BYTES, BACKUP_FOLLOWS "%.*s", BACKUP_ID_CHARS, (const char *)id);
}

/* Whether the mark was made before backup `last`. Older builds write only a newline, and don't
 * remove the marks of other clusters. */
static bool has_lapsed(struct store *s, const char *mark, const char *last)
{
    BUFFER_AUTO struct buffer text = {0};
    struct failure ignored; /* the mark's contents only cover a removal that has failed */
    return store_get(s, mark, &ignored, &text) == 0 && text.len > 1 &&
           !slice_equal(buffer_slice(&text), slice_str(last));
}

/* *ret_may: cluster `o` may make the next backup. name: set to the latest backup; "": none. */
static int look(struct store *s, const struct backup_origin *o, struct failure *failure,
                char name[BACKUP_NAME_BYTES], uint64_t *ret_rows, bool *ret_may)
{
    struct store_list all, marks;
    struct backup_manifest m;
    char mark[MARK_BYTES];
    name[0] = '\0';
    *ret_may = true;
    int st = backup_manifest_list(s, failure, &all);
    if (st == 0 && all.count > 0)
        snprintf(name, BACKUP_NAME_BYTES, "%s",
                 all.items[all.count - 1].name + BACKUP_FOLDER_BYTES);
    if (st == 0)
        store_list_free(&all);
    if (st < 0 || name[0] == '\0')
        return st;
    st = backup_manifest_get(s, name, failure, &m);
    if (st < 0) /* its cluster is unknown, and the next backup does not depend on it */
        return st == ST_CORRUPT || st == ST_NOTFOUND ? 0 : st;
    *ret_may = backup_origin_may_be(o, m.cluster);
    *ret_rows = backup_manifest_rows(&m);
    backup_manifest_free(&m);
    if (*ret_may)
        return 0;
    st = store_list(s, BACKUP_FOLLOWS, failure, &marks);
    if (st < 0)
        return st;
    for (size_t at = 0; at < o->ids.len; at += BACKUP_ID_CHARS) {
        mark_name(o->ids.data + at, mark);
        *ret_may |= store_list_find(&marks, mark) != NULL && !has_lapsed(s, mark, name);
    }
    store_list_free(&marks);
    return 0;
}

int backup_origin_check(struct store *s, const struct backup_origin *o, struct failure *failure)
{
    char name[BACKUP_NAME_BYTES];
    uint64_t rows = 0;
    bool may;
    int st = look(s, o, failure, name, &rows, &may);
    if (st < 0 || may)
        return st;
    return failure_set(failure, ST_EXISTS,
                       "the last backup there, %s with %" PRIu64 " key%s, is of another cluster. "
                       "If that one is lost, bring its keys here: `torc backup restore`; backups "
                       "then go on. To make them without its keys, say once: `torc backup create "
                       "DIRECTORY --new-cluster`. If that cluster was only a rehearsal, restore "
                       "nothing: the same command takes the store back.",
                       name, rows, rows == 1 ? "" : "s");
}

int backup_origin_follow(struct store *s, const struct backup_origin *o, struct failure *failure,
                         bool *ret_new)
{
    char name[BACKUP_NAME_BYTES], mark[MARK_BYTES];
    uint64_t rows;
    bool may;
    *ret_new = false;
    int st = look(s, o, failure, name, &rows, &may);
    if (st < 0 || may)
        return st;
    mark_name(o->ids.data, mark);
    st = store_put(s, mark, slice_str(name), failure);
    *ret_new = st == 0;
    return st == 0 ? store_sync(s, failure) : st;
}

void backup_origin_followed(struct store *s, const struct backup_origin *spared)
{
    struct store_list marks;
    struct failure ignored; /* a leftover mark lapses with the next backup */
    if (store_list(s, BACKUP_FOLLOWS, &ignored, &marks) < 0)
        return;
    for (size_t i = 0; i < marks.count; i++) {
        const char *mark = marks.items[i].name;
        if (backup_names_is_own(mark) &&
            (spared == NULL || !backup_origin_may_be(spared, mark + strlen(BACKUP_FOLLOWS))))
            store_remove(s, mark, &ignored);
    }
    store_list_free(&marks);
}
