#include "backup/backup_manifest.h"

#include <jansson.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "backup/backup_names.h"
#include "backup/backup_order.h"
#include "backup/packed.h"
#include "base/mem.h"

#define FORMAT             1
#define FORMAT_PARTIAL     2
#define FORMAT_COLLECTIONS 3
#define FORMAT_SIBLINGS    4
#define FORMAT_FIELD_TTLS  5
#define FORMAT_LIBRARIES   6
#define LEVEL              3
#define TEXT_BYTES_MAX     (UINT64_C(1) << 30)
#define PARTITIONS_MAX     16384
#define SETTINGS_MAX       128

void backup_manifest_free(struct backup_manifest *m)
{
    for (size_t i = 0; i < m->keyspace_count; i++)
        free(m->keyspaces[i].pages);
    free(m->keyspaces);
    free(m->wholes);
    free(m->lacks);
    free(m->settings);
    buffer_free(&m->users);
    buffer_free(&m->libraries);
    *m = (struct backup_manifest){0};
}

void backup_manifest_add_page(struct backup_keyspace *k, const struct backup_page *page)
{
    if ((k->page_count & (k->page_count - 1)) == 0) /* grow at 0 and each power of two */
        k->pages = mem_realloc(k->pages, (k->page_count * 2 + 1) * sizeof(*k->pages));
    k->pages[k->page_count++] = *page;
}

void backup_manifest_keep(struct backup_manifest *m, uint32_t space)
{
    size_t kept = 0;
    for (size_t i = 0; i < m->keyspace_count; i++) {
        if (m->keyspaces[i].space == space && kept == 0)
            m->keyspaces[kept++] = m->keyspaces[i];
        else
            free(m->keyspaces[i].pages);
    }
    m->keyspace_count = kept;
}

void backup_manifest_add_lack(struct backup_manifest *m, unsigned layer, unsigned partition)
{
    m->lacks = mem_realloc(m->lacks, (m->lack_count + 1) * sizeof(*m->lacks));
    m->lacks[m->lack_count++] = (struct backup_whole){.layer = layer, .partition = partition};
}

bool backup_manifest_add_setting(struct backup_manifest *m, const char *name, const char *value)
{
    struct backup_setting s = {0};
    if (m->setting_count == SETTINGS_MAX || strlen(name) >= sizeof(s.name) ||
        strlen(value) >= sizeof(s.value))
        return false;
    strcpy(s.name, name);
    strcpy(s.value, value);
    m->settings = mem_realloc(m->settings, (m->setting_count + 1) * sizeof(s));
    m->settings[m->setting_count++] = s;
    return true;
}

bool backup_manifest_has_collections(const struct backup_manifest *m)
{
    for (size_t i = 0; i < m->keyspace_count; i++)
        if (m->keyspaces[i].collections)
            return true;
    return false;
}

/* The lowest format version with which no older build misreads `m`. */
static unsigned format_of(const struct backup_manifest *m)
{
    if (m->libraries_hash != 0)
        return FORMAT_LIBRARIES;
    for (size_t i = 0; i < m->keyspace_count; i++)
        if (m->keyspaces[i].field_ttls)
            return FORMAT_FIELD_TTLS;
    for (size_t i = 0; i < m->keyspace_count; i++)
        if (m->keyspaces[i].siblings)
            return FORMAT_SIBLINGS;
    if (backup_manifest_has_collections(m))
        return FORMAT_COLLECTIONS;
    return m->lack_count > 0 ? FORMAT_PARTIAL : FORMAT;
}

uint64_t backup_manifest_rows(const struct backup_manifest *m)
{
    uint64_t rows = 0;
    for (size_t i = 0; i < m->keyspace_count; i++)
        rows += m->keyspaces[i].sum.rows + m->keyspaces[i].sum.expiring_rows;
    return rows;
}

uint64_t backup_manifest_bytes(const struct backup_manifest *m)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < m->keyspace_count; i++)
        for (size_t n = 0; n < m->keyspaces[i].page_count; n++)
            bytes += m->keyspaces[i].pages[n].stored_bytes;
    return bytes;
}

/* --- writing --- */

/* JSON integers are signed, so an unsigned sum is stored as the same 64 bits. */
static json_t *number(uint64_t value)
{
    return json_integer((json_int_t)value);
}

static json_t *pages_json(const struct backup_keyspace *k)
{
    json_t *pages = json_array();
    for (size_t i = 0; i < k->page_count; i++) {
        const struct backup_page *p = &k->pages[i];
        json_t *page = json_array();
        json_array_append_new(page, number(p->partition));
        json_array_append_new(page, json_string(p->id));
        json_array_append_new(page, number(p->rows));
        json_array_append_new(page, number(p->stored_bytes));
        if (p->nodes)
            json_array_append_new(page, number(1));
        json_array_append_new(pages, page);
    }
    return pages;
}

static json_t *keyspace_json(const struct backup_keyspace *k)
{
    json_t *o = json_object();
    json_object_set_new(o, "name", json_string(k->name));
    json_object_set_new(o, "ttl_ms", number(k->ttl_ms));
    json_object_set_new(o, "space", number(k->space));
    json_object_set_new(o, "layer", number(k->layer));
    json_object_set_new(o, "replicas", number(k->replicas));
    json_object_set_new(o, "read", number(k->read));
    json_object_set_new(o, "write", number(k->write));
    if (k->number != 0)
        json_object_set_new(o, "db", number(k->number));
    if (k->one_partition)
        json_object_set_new(o, "partitions", number(1));
    if (k->siblings)
        json_object_set_new(o, "siblings", number(1));
    if (k->atomic)
        json_object_set_new(o, "atomic", number(1));
    if (k->history_s != 0)
        json_object_set_new(o, "history", number(k->history_s));
    if (k->limit.bytes != 0) {
        json_object_set_new(o, "maxsize", number(k->limit.bytes));
        json_object_set_new(o, "policy", json_string(k->limit.policy));
    }
    if (k->field_ttls)
        json_object_set_new(o, "field_ttls", number(1));
    if (k->collections)
        json_object_set_new(o, "collections", number(1));
    json_object_set_new(o, "rows", number(k->sum.rows));
    json_object_set_new(o, "bytes", number(k->sum.bytes));
    json_object_set_new(o, "sum", number(k->sum.hash));
    json_object_set_new(o, "expiring_rows", number(k->sum.expiring_rows));
    json_object_set_new(o, "expiring_sum", number(k->sum.expiring_hash));
    json_object_set_new(o, "pages", pages_json(k));
    return o;
}

static json_t *partitions_json(const struct backup_whole *items, size_t count)
{
    json_t *all = json_array();
    for (size_t i = 0; i < count; i++) {
        json_t *one = json_array();
        json_array_append_new(one, number(items[i].layer));
        json_array_append_new(one, number(items[i].partition));
        json_array_append_new(all, one);
    }
    return all;
}

/* Hex-encoded: ACL patterns and libraries may hold any bytes, which JSON strings can't. */
static json_t *hex_json(const struct buffer *bytes)
{
    size_t size = bytes->len * 2 + 1;
    MEM_AUTO char *text = mem_alloc(size);
    return json_string(sodium_bin2hex(text, size, bytes->data, bytes->len));
}

static json_t *settings_json(const struct backup_manifest *m)
{
    json_t *o = json_object();
    for (size_t i = 0; i < m->setting_count; i++)
        json_object_set_new(o, m->settings[i].name, json_string(m->settings[i].value));
    return o;
}

static char *manifest_text(const struct backup_manifest *m)
{
    json_t *all = json_object(), *keyspaces = json_array();
    for (size_t i = 0; i < m->keyspace_count; i++)
        json_array_append_new(keyspaces, keyspace_json(&m->keyspaces[i]));
    json_object_set_new(all, "format", number(format_of(m)));
    json_object_set_new(all, "id", number((uint64_t)m->id));
    json_object_set_new(all, "cluster", json_string(m->cluster));
    json_object_set_new(all, "moment_ms", number(m->moment_ms));
    json_object_set_new(all, "still_us", number(m->still_us));
    json_object_set_new(all, "partitions", number(m->partitions));
    json_object_set_new(all, "keyspaces", keyspaces);
    json_object_set_new(all, "had_users", number(m->had_users));
    json_object_set_new(all, "had_login", number(m->had_login));
    if (m->users.len > 0)
        json_object_set_new(all, "users", hex_json(&m->users));
    if (m->users_hash != 0)
        json_object_set_new(all, "users_hash", number(m->users_hash));
    if (m->wants_users)
        json_object_set_new(all, "wants_users", number(1));
    if (m->libraries.len > 0)
        json_object_set_new(all, "libraries", hex_json(&m->libraries));
    if (m->libraries_hash != 0)
        json_object_set_new(all, "libraries_hash", number(m->libraries_hash));
    if (m->setting_count > 0)
        json_object_set_new(all, "settings", settings_json(m));
    json_object_set_new(all, "after", json_string(m->after));
    json_object_set_new(all, "wholes", partitions_json(m->wholes, m->whole_count));
    if (m->lack_count > 0)
        json_object_set_new(all, "lacks", partitions_json(m->lacks, m->lack_count));
    char *text = json_dumps(all, JSON_COMPACT);
    json_decref(all);
    return text;
}

void backup_manifest_name(uint64_t moment_ms, char ret_name[BACKUP_NAME_BYTES])
{
    time_t seconds = (time_t)(moment_ms / 1000);
    struct tm utc;
    strftime(ret_name, BACKUP_NAME_BYTES, "%Y%m%dT%H%M%SZ", gmtime_r(&seconds, &utc));
}

void backup_manifest_object(const char *name, char ret_object[STORE_NAME_BYTES_MAX + 1])
{
    snprintf(ret_object, STORE_NAME_BYTES_MAX + 1, "%s%.40s",
             strstr(name, BACKUP_PARTIAL_ENDING) != NULL ? BACKUP_PARTIAL_FOLDER : BACKUP_FOLDER,
             name);
}

static int put(struct store *s, const char *object, const struct backup_manifest *m, bool only_new,
               struct failure *failure)
{
    BUFFER_AUTO struct buffer packed = {0};
    char *text = manifest_text(m);
    int st = packed_put_checked(slice_str(text), LEVEL, failure, &packed);
    free(text);
    if (st < 0)
        return st;
    return (only_new ? store_put_new : store_put)(s, object, buffer_slice(&packed), failure);
}

int backup_manifest_put_as(struct store *s, const char *object, const struct backup_manifest *m,
                           struct failure *failure)
{
    return put(s, object, m, false, failure);
}

int backup_manifest_put_new(struct store *s, const char *object, const struct backup_manifest *m,
                            struct failure *failure)
{
    return put(s, object, m, true, failure);
}

/* --- reading untrusted input --- */

static uint64_t get_number(const json_t *o, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(o, name));
}

static bool read_page(const json_t *o, unsigned partitions, struct backup_page *page)
{
    const char *id = json_string_value(json_array_get(o, 1));
    page->nodes = json_integer_value(json_array_get(o, 4)) == 1;
    if (json_array_size(o) != (page->nodes ? 5 : 4) || id == NULL ||
        strlen(id) != BACKUP_PAGE_ID_CHARS ||
        strspn(id, "0123456789abcdef") != BACKUP_PAGE_ID_CHARS)
        return false;
    page->partition = (unsigned)json_integer_value(json_array_get(o, 0));
    page->rows = (uint64_t)json_integer_value(json_array_get(o, 2));
    page->stored_bytes = (uint64_t)json_integer_value(json_array_get(o, 3));
    strcpy(page->id, id);
    return page->partition < partitions;
}

static bool read_keyspace(const json_t *o, unsigned partitions, struct backup_keyspace *k)
{
    const char *name = json_string_value(json_object_get(o, "name"));
    const json_t *pages = json_object_get(o, "pages");
    if (name == NULL || name[0] == '\0' || strlen(name) >= sizeof(k->name) || !json_is_array(pages))
        return false;
    strcpy(k->name, name);
    k->ttl_ms = get_number(o, "ttl_ms");
    k->space = (uint32_t)get_number(o, "space");
    k->layer = (unsigned)get_number(o, "layer");
    k->replicas = (unsigned)get_number(o, "replicas");
    k->read = (unsigned)get_number(o, "read");
    k->write = (unsigned)get_number(o, "write");
    k->number = (unsigned)get_number(o, "db");
    k->one_partition = get_number(o, "partitions") == 1;
    k->siblings = get_number(o, "siblings") == 1;
    k->atomic = get_number(o, "atomic") == 1;
    k->history_s = get_number(o, "history");
    const char *policy = json_string_value(json_object_get(o, "policy"));
    k->limit.bytes = get_number(o, "maxsize");
    if (k->limit.bytes != 0) {
        if (policy == NULL || strlen(policy) >= sizeof(k->limit.policy) ||
            policy[strspn(policy, "abcdefghijklmnopqrstuvwxyz-")] != '\0')
            return false;
        strcpy(k->limit.policy, policy);
    }
    k->collections = get_number(o, "collections") == 1;
    k->field_ttls = get_number(o, "field_ttls") == 1;
    k->sum = (struct backup_sum){
        .rows = get_number(o, "rows"),
        .bytes = get_number(o, "bytes"),
        .hash = get_number(o, "sum"),
        .expiring_rows = get_number(o, "expiring_rows"),
        .expiring_hash = get_number(o, "expiring_sum"),
    };
    if (k->layer >= BACKUP_LAYERS_MAX)
        return false;
    for (size_t i = 0; i < json_array_size(pages); i++) {
        struct backup_page page;
        if (!read_page(json_array_get(pages, i), partitions, &page))
            return false;
        backup_manifest_add_page(k, &page);
    }
    return true;
}

/* Reads the fields that only a point in time has. */
static bool read_point(const json_t *all, struct backup_manifest *m)
{
    const char *after = json_string_value(json_object_get(all, "after"));
    const json_t *wholes = json_object_get(all, "wholes");
    size_t count = json_array_size(wholes);
    if (after != NULL && strlen(after) >= sizeof(m->after))
        return false;
    strcpy(m->after, after != NULL ? after : "");
    m->wholes = mem_zalloc((count + 1) * sizeof(*m->wholes));
    for (; m->whole_count < count; m->whole_count++) {
        const json_t *whole = json_array_get(wholes, m->whole_count);
        m->wholes[m->whole_count] = (struct backup_whole){
            .layer = (unsigned)json_integer_value(json_array_get(whole, 0)),
            .partition = (unsigned)json_integer_value(json_array_get(whole, 1)),
        };
    }
    return true;
}

static bool read_lacks(const json_t *all, struct backup_manifest *m)
{
    const json_t *lacks = json_object_get(all, "lacks");
    for (size_t i = 0; i < json_array_size(lacks); i++) {
        const json_t *lack = json_array_get(lacks, i);
        uint64_t layer = (uint64_t)json_integer_value(json_array_get(lack, 0));
        uint64_t partition = (uint64_t)json_integer_value(json_array_get(lack, 1));
        if (json_array_size(lack) != 2 || layer >= BACKUP_LAYERS_MAX || partition >= m->partitions)
            return false;
        backup_manifest_add_lack(m, (unsigned)layer, (unsigned)partition);
    }
    return true;
}

static bool read_hex(const json_t *text, struct buffer *bytes)
{
    size_t chars = json_string_length(text), len = 0;
    if (text == NULL)
        return true;
    if (sodium_hex2bin(buffer_reserve(bytes, chars / 2 + 1), chars / 2 + 1, json_string_value(text),
                       chars, NULL, &len, NULL) != 0)
        return false;
    bytes->len = len;
    return len == chars / 2;
}

static bool read_settings(json_t *o, struct backup_manifest *m)
{
    for (void *at = json_object_iter(o); at != NULL; at = json_object_iter_next(o, at)) {
        const char *value = json_string_value(json_object_iter_value(at));
        if (value == NULL || !backup_manifest_add_setting(m, json_object_iter_key(at), value))
            return false;
    }
    return o == NULL || json_is_object(o);
}

static bool read_manifest(const json_t *all, struct backup_manifest *m)
{
    const json_t *keyspaces = json_object_get(all, "keyspaces");
    const char *cluster = json_string_value(json_object_get(all, "cluster"));
    size_t count = json_array_size(keyspaces);
    if (cluster != NULL && strlen(cluster) == BACKUP_ID_CHARS &&
        strspn(cluster, "0123456789abcdef") == BACKUP_ID_CHARS)
        strcpy(m->cluster, cluster);
    m->id = (int64_t)get_number(all, "id");
    m->moment_ms = get_number(all, "moment_ms");
    m->libraries_hash = get_number(all, "libraries_hash");
    m->had_users = get_number(all, "had_users") == 1;
    m->had_login = get_number(all, "had_login") == 1;
    m->users_hash = get_number(all, "users_hash");
    m->wants_users = get_number(all, "wants_users") == 1 || json_object_get(all, "users") != NULL;
    m->still_us = get_number(all, "still_us");
    m->partitions = (unsigned)get_number(all, "partitions");
    if (!json_is_array(keyspaces) || m->partitions == 0 || m->partitions > PARTITIONS_MAX ||
        !read_point(all, m) || !read_lacks(all, m) ||
        !read_hex(json_object_get(all, "libraries"), &m->libraries) ||
        !read_hex(json_object_get(all, "users"), &m->users) ||
        !read_settings(json_object_get(all, "settings"), m))
        return false;
    m->keyspaces = mem_zalloc((count + 1) * sizeof(*m->keyspaces));
    for (; m->keyspace_count < count; m->keyspace_count++)
        if (!read_keyspace(json_array_get(keyspaces, m->keyspace_count), m->partitions,
                           &m->keyspaces[m->keyspace_count])) {
            m->keyspace_count++; /* so that its pages get freed */
            return false;
        }
    return get_number(all, "format") == format_of(m);
}

int backup_manifest_get(struct store *s, const char *name, struct failure *failure,
                        struct backup_manifest *ret_manifest)
{
    char object[STORE_NAME_BYTES_MAX + 1];
    if (strlen(name) >= BACKUP_NAME_BYTES || strchr(name, '/') != NULL)
        return failure_set(failure, ST_INVALID,
                           "%.80s is not the name of a backup: `torc backup list` shows them.",
                           name);
    backup_manifest_object(name, object);
    int st = backup_manifest_get_as(s, object, failure, ret_manifest);
    if (st == ST_NOTFOUND)
        failure_set(failure, st, "there is no backup %s: `torc backup list` shows them.", name);
    return st;
}

int backup_manifest_get_as(struct store *s, const char *object, struct failure *failure,
                           struct backup_manifest *ret_manifest)
{
    BUFFER_AUTO struct buffer packed = {0}, text = {0};
    struct backup_manifest m = {0};
    const char *name = strrchr(object, '/') + 1;
    int st = store_get(s, object, failure, &packed);
    if (st < 0)
        return st;
    json_t *all = packed_open(buffer_slice(&packed), TEXT_BYTES_MAX, &text) == 0
                      ? json_loadb((const char *)text.data, text.len, 0, NULL)
                      : NULL;
    uint64_t format = get_number(all, "format");
    if (all != NULL && format > FORMAT_LIBRARIES)
        st = failure_set(failure, ST_VERSION,
                         "backup %s was written by a later version of torc: use that one.", name);
    else if (all == NULL || !read_manifest(all, &m))
        st = failure_set(failure, ST_CORRUPT,
                         "the list of pages of backup %s is damaged: use another backup.", name);
    json_decref(all);
    if (st == 0)
        *ret_manifest = m;
    else
        backup_manifest_free(&m);
    return st;
}

/* An operator may have renamed a manifest, so only contents rule that out. Those of an encrypted
 * store open only under their first name, so they rule out nothing. */
static bool is_foreign(struct store *s, const struct store_object *file)
{
    struct backup_manifest m;
    struct failure ignored;
    if (backup_names_is_own(file->name) || store_names_key(s) != NULL)
        return false;
    if (file->bytes > TEXT_BYTES_MAX)
        return true;
    int st = backup_manifest_get_as(s, file->name, &ignored, &m);
    if (st == 0)
        backup_manifest_free(&m);
    return st == ST_CORRUPT;
}

int backup_manifest_list_in(struct store *s, const char *folder, struct failure *failure,
                            struct store_list *ret_list)
{
    struct store_list all;
    size_t kept = 0;
    int st = store_list(s, folder, failure, &all);
    if (st < 0)
        return st;
    for (size_t i = 0; i < all.count; i++)
        if (!is_foreign(s, &all.items[i]))
            all.items[kept++] = all.items[i];
    all.count = kept;
    *ret_list = all;
    return 0;
}

int backup_manifest_list(struct store *s, struct failure *failure, struct store_list *ret_list)
{
    struct store_list all = {0};
    int st = backup_manifest_list_in(s, BACKUP_FOLDER, failure, &all);
    if (st == 0)
        st = backup_order_sort(s, failure, &all);
    if (st == 0)
        *ret_list = all;
    else
        store_list_free(&all);
    return st;
}
