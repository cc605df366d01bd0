#include "backup/backup_partial.h"

#include <stdio.h>
#include <string.h>

#include "backup/backup_order.h"
#include "base/json_text.h"
#include "client/print.h"

/* --- missing partitions --- */

static size_t count_lacks(const struct backup_manifest *m, unsigned layer)
{
    size_t count = 0;
    for (size_t i = 0; i < m->lack_count; i++)
        count += m->lacks[i].layer == layer;
    return count;
}

/* Appends the layer's missing partitions, such as "0, 2-4, 9". */
static void say_partitions(const struct backup_manifest *m, unsigned layer, struct buffer *out)
{
    const char *comma = "";
    for (size_t i = 0; i < m->lack_count; i++) {
        if (m->lacks[i].layer != layer)
            continue;
        unsigned first = m->lacks[i].partition;
        while (i + 1 < m->lack_count && m->lacks[i + 1].layer == layer &&
               m->lacks[i + 1].partition == m->lacks[i].partition + 1)
            i++;
        buffer_printf(out, "%s%u", comma, first);
        if (m->lacks[i].partition != first)
            buffer_printf(out, "-%u", m->lacks[i].partition);
        comma = ", ";
    }
}

static void say_layer(const struct backup_manifest *m, unsigned layer, struct buffer *out)
{
    BUFFER_AUTO struct buffer names = {0};
    size_t keyspaces = 0, lacks = count_lacks(m, layer);
    for (size_t i = 0; i < m->keyspace_count; i++)
        if (m->keyspaces[i].layer == layer)
            buffer_printf(&names, "%s%s", keyspaces++ > 0 ? ", " : "", m->keyspaces[i].name);
    if (keyspaces == 0 || lacks == 0)
        return;
    buffer_printf(out, "  it lacks %zu of %u partitions of keyspace%s %.*s: ", lacks, m->partitions,
                  keyspaces == 1 ? "" : "s", (int)names.len, (const char *)names.data);
    say_partitions(m, layer, out);
    buffer_append_u8(out, '\n');
}

void backup_partial_say(const struct backup_manifest *m, struct buffer *out)
{
    for (unsigned layer = 0; layer < BACKUP_LAYERS_MAX; layer++)
        say_layer(m, layer, out);
}

void backup_partial_json(const struct backup_manifest *m, struct buffer *out)
{
    size_t keyspaces = 0;
    if (m->lack_count == 0)
        return;
    buffer_printf(out, ",\"partial\":true,\"partitions\":%u,\"lacks\":[", m->partitions);
    for (size_t i = 0; i < m->keyspace_count; i++) {
        const struct backup_keyspace *k = &m->keyspaces[i];
        if (count_lacks(m, k->layer) == 0)
            continue;
        buffer_printf(out, "%s{\"keyspace\":", keyspaces++ > 0 ? "," : "");
        json_text_append_bytes(out, slice_str(k->name));
        buffer_append_str(out, ",\"partitions\":[");
        for (size_t n = 0, said = 0; n < m->lack_count; n++)
            if (m->lacks[n].layer == k->layer)
                buffer_printf(out, "%s%u", said++ > 0 ? "," : "", m->lacks[n].partition);
        buffer_append_str(out, "]}");
    }
    buffer_append_u8(out, ']');
}

bool backup_partial_warn(const char *name, const struct backup_manifest *m)
{
    BUFFER_AUTO struct buffer text = {0};
    if (m->lack_count == 0)
        return false;
    buffer_printf(&text, "torc: WARNING: backup %s is PARTIAL:\n", name);
    backup_partial_say(m, &text);
    print_buffer(stderr, &text);
    return true;
}

/* --- listing partial and complete backups --- */

int backup_partial_list_all(struct store *s, struct failure *failure, struct store_list *ret_list)
{
    struct store_list all = {0}, partial;
    int st = backup_manifest_list_in(s, BACKUP_PARTIAL_FOLDER, failure, &partial);
    if (st < 0)
        return st;
    st = backup_manifest_list_in(s, BACKUP_FOLDER, failure, &all);
    for (size_t i = 0; st == 0 && i < partial.count; i++)
        store_list_add(&all, partial.items[i].name, partial.items[i].bytes,
                       partial.items[i].changed_ms);
    if (st == 0)
        st = backup_order_sort(s, failure, &all);
    store_list_free(&partial);
    if (st == 0)
        *ret_list = all;
    else
        store_list_free(&all);
    return st;
}

int backup_partial_last_whole(struct store *s, struct failure *failure,
                              char ret_name[BACKUP_NAME_BYTES], char ret_partial[BACKUP_NAME_BYTES])
{
    struct store_list all;
    const char *whole = NULL, *partial = NULL; /* the latest of each; partial only if newer */
    int st = backup_partial_list_all(s, failure, &all);
    if (st != 0)
        return st;
    for (size_t i = all.count; i > 0 && whole == NULL; i--) {
        const char *object = all.items[i - 1].name;
        if (strncmp(object, BACKUP_FOLDER, BACKUP_FOLDER_BYTES) == 0)
            whole = object + BACKUP_FOLDER_BYTES;
        else if (partial == NULL)
            partial = object + BACKUP_FOLDER_BYTES;
    }
    if (whole != NULL) {
        snprintf(ret_name, BACKUP_NAME_BYTES, "%.*s", BACKUP_NAME_BYTES - 1, whole);
        snprintf(ret_partial, BACKUP_NAME_BYTES, "%.*s", BACKUP_NAME_BYTES - 1,
                 partial != NULL ? partial : "");
    } else if (partial != NULL) {
        st = failure_set(failure, ST_NOTFOUND,
                         "there is no whole backup. To use the last partial one, put its name "
                         "after the directory: %.40s",
                         partial);
    } else {
        st = failure_set(failure, ST_NOTFOUND,
                         "there are no backups: `torc backup create` makes one.");
    }
    store_list_free(&all);
    return st;
}

void backup_partial_tell_later(const char *whole, const char *partial)
{
    if (partial[0] != '\0')
        fprintf(stderr,
                "torc: WARNING: this is the last whole backup, %s. The later one, %s, is partial, "
                "and is used only when its name follows the directory.\n",
                whole, partial);
}
