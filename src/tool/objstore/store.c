#include "objstore/store.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "objstore/s3_address.h"
#include "objstore/store_place.h"
#include "objstore/store_queue.h"

#define FORMAT_TEXT "{\"format\":1}\n"
#define KEYED_TEXT  "{\"format\":1,\"key\":\"" /* followed by store_key.check and "} */
#define MARK_BYTES  (sizeof(KEYED_TEXT) + STORE_CHECK_CHARS + sizeof("\"}\n"))

struct store {
    char *where;
    struct store_place *place;
    struct store_queue *queue;
    bool keyed;
    struct store_key key;
    struct store_options options; /* options.key points to `key` above */
};

const uint8_t *store_names_key(const struct store *s)
{
    return s->keyed ? s->key.names : NULL;
}

bool store_with_users(const struct store *s)
{
    return s->options.with_users;
}

/* STORE_MARK is never encrypted, since it says whether the store is. */
static bool is_sealed(const struct store *s, const char *name)
{
    return s->keyed && strcmp(name, STORE_MARK) != 0;
}

/* --- opening --- */

static void mark_text(const struct store *s, char text[MARK_BYTES])
{
    if (s->keyed)
        snprintf(text, MARK_BYTES, "%s%s\"}\n", KEYED_TEXT, s->key.check);
    else
        snprintf(text, MARK_BYTES, "%s", FORMAT_TEXT);
}

static int check_mark(const struct store *s, struct slice mark, struct failure *failure)
{
    char text[MARK_BYTES];
    size_t keyed = sizeof(KEYED_TEXT) - 1;
    mark_text(s, text);
    if (slice_equal(mark, slice_str(text)))
        return 0;
    if (slice_equal(mark, slice_str(FORMAT_TEXT)))
        return failure_set(failure, ST_DENIED,
                           "the backups in %s are not encrypted: leave out --key-file.", s->where);
    if (mark.len > keyed && memcmp(mark.data, KEYED_TEXT, keyed) == 0)
        return failure_set(failure, ST_DENIED,
                           s->keyed ? "the backups in %s were encrypted with another key."
                                    : "the backups in %s are encrypted: --key-file names the key.",
                           s->where);
    return failure_set(
        failure, ST_VERSION,
        "the backups in %s were written by another version of torc: use that one, or "
        "a later one.",
        s->where);
}

static int read_mark(struct store *s, struct failure *failure)
{
    BUFFER_AUTO struct buffer mark = {0};
    int st = store_get(s, STORE_MARK, failure, &mark);
    return st == 0 ? check_mark(s, buffer_slice(&mark), failure) : st;
}

/* Handles a location that has no STORE_MARK yet. */
static int begin(struct store *s, bool create, struct failure *failure)
{
    char text[MARK_BYTES];
    bool empty = false;
    if (!create)
        return failure_set(failure, ST_NOTFOUND,
                           "%s holds no backups: `torc backup create` makes one.", s->where);
    int st = s->place->ops->is_empty(s->place, failure, &empty);
    mark_text(s, text);
    if (st == 0)
        st = empty ? store_put_new(s, STORE_MARK, slice_str(text), failure) : ST_EXISTS;
    if (st != ST_EXISTS)
        return st;
    st = read_mark(s, failure); /* another process may have just begun the store */
    if (st == ST_NOTFOUND)
        failure_set(failure, st, "%s holds other files: name a new or an empty directory.",
                    s->where);
    return st;
}

/* Checks that a listing is not empty, given that STORE_MARK exists. An S3 store may normalize
 * object names but not a listing's prefix. A backup would then be uploaded and never found. */
static int check_listed(struct store *s, struct failure *failure)
{
    bool empty = false;
    int st = s->place->ops->is_empty(s->place, failure, &empty);
    if (st < 0 || !empty)
        return st;
    return failure_set(failure, ST_INVALID,
                       "the store does not list what it keeps in %.200s: name a prefix without a "
                       "backslash, two slashes in a row, or . or .. between slashes.",
                       s->where);
}

static int open_place(const char *where, const struct store_options *options,
                      struct failure *failure, struct store_place **ret_place)
{
    if (strncmp(where, S3_SCHEME, strlen(S3_SCHEME)) == 0)
        return store_s3_open(where, options->endpoint_url, options->timeout_ms, options->warn,
                             failure, ret_place);
    if (strstr(where, "://") != NULL)
        return failure_set(failure, ST_UNSUPPORTED,
                           "backups are kept in a directory or at s3://BUCKET/PREFIX, not at %s: "
                           "mount the place, or copy the directory there.",
                           s3_address_public(where));
    if (options->endpoint_url != NULL)
        return failure_set(failure, ST_INVALID,
                           "--endpoint-url is for S3, and %.200s is a directory: write "
                           "s3://BUCKET/PREFIX, or leave the option out.",
                           where);
    return store_dir_open(where, options->create, failure, ret_place);
}

static int put_now(void *ctx, const char *name, struct slice bytes, struct failure *failure)
{
    return store_put(ctx, name, bytes, failure);
}

int store_open(const char *where, const struct store_options *options, struct failure *failure,
               struct store **ret_store)
{
    struct store_place *place = NULL;
    int st = open_place(where, options, failure, &place);
    if (st < 0)
        return st;
    struct store *s = mem_zalloc(sizeof(*s));
    s->where = mem_strdup(where);
    s->place = place;
    s->queue = store_queue_create(put_now, s);
    s->keyed = options->key != NULL;
    if (s->keyed)
        s->key = *options->key;
    s->options = *options;
    s->options.warn = NULL; /* so that store_open_again() does not warn again */
    s->options.key = s->keyed ? &s->key : NULL;
    st = read_mark(s, failure);
    if (st == ST_NOTFOUND)
        st = begin(s, options->create, failure);
    if (st == 0 && options->create)
        st = check_listed(s, failure);
    if (st == 0)
        *ret_store = s;
    else
        store_close(s);
    return st;
}

int store_open_again(const struct store *s, struct failure *failure, struct store **ret_store)
{
    return store_open(s->where, &s->options, failure, ret_store);
}

void store_close(struct store *s)
{
    if (s == NULL)
        return;
    store_queue_free(s->queue);
    s->place->ops->close(s->place);
    explicit_bzero(&s->key, sizeof(s->key));
    free(s->where);
    free(s);
}

/* --- objects --- */

static int put(struct store *s, const char *name, struct slice bytes, bool only_new,
               struct failure *failure)
{
    BUFFER_AUTO struct buffer sealed = {0};
    if (is_sealed(s, name)) {
        store_key_seal(&s->key, name, bytes, &sealed);
        bytes = buffer_slice(&sealed);
    }
    return s->place->ops->put(s->place, name, bytes, only_new, failure);
}

int store_put(struct store *s, const char *name, struct slice bytes, struct failure *failure)
{
    return put(s, name, bytes, false, failure);
}

int store_put_new(struct store *s, const char *name, struct slice bytes, struct failure *failure)
{
    return put(s, name, bytes, true, failure);
}

int store_touch(struct store *s, const char *name, struct failure *failure)
{
    return s->place->ops->put(s->place, name, slice_str(""), false, failure);
}

int store_get(struct store *s, const char *name, struct failure *failure, struct buffer *out)
{
    BUFFER_AUTO struct buffer sealed = {0};
    if (!is_sealed(s, name))
        return s->place->ops->get(s->place, name, failure, out);
    int st = s->place->ops->get(s->place, name, failure, &sealed);
    if (st == 0 && store_key_unseal(&s->key, name, buffer_slice(&sealed), out) != 0)
        st = failure_set(failure, ST_CORRUPT, "%s/%s is not what was written there.", s->where,
                         name);
    return st;
}

int store_remove(struct store *s, const char *name, struct failure *failure)
{
    return s->place->ops->remove(s->place, name, failure);
}

int store_list(struct store *s, const char *folder, struct failure *failure,
               struct store_list *ret_list)
{
    return store_list_after(s, folder, "", failure, ret_list);
}

int store_list_after(struct store *s, const char *folder, const char *after,
                     struct failure *failure, struct store_list *ret_list)
{
    char start[STORE_NAME_BYTES_MAX + 1] = "";
    struct store_list list = {0};
    size_t kept = 0;
    if (after[0] != '\0')
        snprintf(start, sizeof(start), "%s%s", folder, after);
    int st = s->place->ops->list(s->place, folder, start, failure, &list);
    if (st < 0) {
        store_list_free(&list);
        return st;
    }
    for (size_t i = 0; i < list.count; i++)
        if (strcmp(list.items[i].name, start) > 0)
            list.items[kept++] = list.items[i];
    list.count = kept;
    uint64_t more = s->keyed ? STORE_SEALED_BYTES : 0;
    for (size_t i = 0; i < list.count; i++) /* report plaintext sizes */
        list.items[i].bytes -= list.items[i].bytes < more ? list.items[i].bytes : more;
    store_list_sort(&list);
    *ret_list = list;
    return 0;
}

int store_put_later(struct store *s, const char *name, struct buffer *bytes,
                    struct failure *failure)
{
    return store_queue_put(s->queue, name, bytes, failure);
}

void store_clear(struct store *s, const char *folder, uint64_t before_ms)
{
    if (s->place->ops->clear != NULL)
        s->place->ops->clear(s->place, folder, before_ms);
}

int store_sync(struct store *s, struct failure *failure)
{
    int st = store_queue_wait(s->queue, failure);
    return st == 0 ? s->place->ops->sync(s->place, failure) : st;
}
