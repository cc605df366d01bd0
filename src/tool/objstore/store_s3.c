/* Backups in an S3 bucket. Each object is written by a single PUT, which is atomic and leaves no
 * multipart fragments. Each upload is verified by the MD5 in the response's ETag. If the ETag is
 * not an MD5, as with AWS KMS keys, the object is read back.
 *
 * Only store_put_new() sends a condition, If-None-Match. If the store refuses that, the request is
 * repeated without it. Some stores ignore it. */
#include <openssl/evp.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/number.h"
#include "client/moment.h"
#include "objstore/http.h"
#include "objstore/s3.h"
#include "objstore/s3_sign.h"
#include "objstore/store.h"
#include "objstore/store_place.h"
#include "objstore/xml.h"

#define KEYS_MAX 10000000 /* per listing, which then takes 2 GiB of memory */
/* Limit on consecutive empty pages of a listing. A store may send some, as among delete markers. */
#define EMPTY_PAGES_MAX 1000

struct s3_place {
    struct store_place place;
    struct s3 *s3;
};

static struct s3 *s3_of(struct store_place *p)
{
    return ((struct s3_place *)p)->s3;
}

/* --- objects --- */

static int s3_get(struct store_place *p, const char *name, struct failure *failure,
                  struct buffer *out)
{
    struct http_answer answer = {0};
    const struct s3_ask ask = {.method = "GET", .name = name, .query = ""};
    int st = s3_call(s3_of(p), &ask, failure, &answer);
    if (st == 0 && out->len == 0) { /* move the large body instead of copying it */
        buffer_free(out);
        *out = answer.body;
        return 0;
    }
    if (st == 0)
        buffer_append_slice(out, buffer_slice(&answer.body));
    buffer_free(&answer.body);
    return st;
}

static bool is_md5(const char *etag, const uint8_t md5[S3_MD5_BYTES])
{
    char text[2 * S3_MD5_BYTES + 3] = "\"";
    sodium_bin2hex(text + 1, sizeof(text) - 1, md5, S3_MD5_BYTES);
    strcat(text, "\"");
    return strcmp(etag, text) == 0;
}

static int s3_remove(struct store_place *p, const char *name, struct failure *failure)
{
    struct http_answer answer = {0};
    const struct s3_ask ask = {.method = "DELETE", .name = name, .query = ""};
    int st = s3_call(s3_of(p), &ask, failure, &answer);
    buffer_free(&answer.body);
    return st == ST_NOTFOUND ? 0 : st;
}

/* Deletes an object that was stored wrongly. */
static int withdraw(struct store_place *p, const char *name, struct failure *failure)
{
    struct failure why = *failure, left;
    if (s3_remove(p, name, &left) == 0)
        return why.status;
    return failure_set(failure, why.status, "%.300s Delete %s/%s, which is damaged.", why.text,
                       s3_where(s3_of(p)), name);
}

static int s3_put(struct store_place *p, const char *name, struct slice bytes, bool only_new,
                  struct failure *failure)
{
    BUFFER_AUTO struct buffer there = {0};
    struct http_answer answer = {0};
    uint8_t md5[S3_MD5_BYTES]; /* unset if the system's crypto policy forbids MD5 */
    bool known = EVP_Digest(bytes.data, bytes.len, md5, NULL, EVP_md5(), NULL) == 1;
    /* An empty object may be a lock. If its PUT were cut off, it could land after its DELETE. */
    struct s3_ask ask = {.method = "PUT",
                         .name = name,
                         .query = "",
                         .body = bytes,
                         .md5 = known ? md5 : NULL,
                         .tidies = bytes.len == 0,
                         .only_new = only_new};
    int st = s3_call(s3_of(p), &ask, failure, &answer);
    if (st == ST_UNSUPPORTED && only_new) {
        ask.only_new = false;
        st = s3_call(s3_of(p), &ask, failure, &answer);
    }
    buffer_free(&answer.body);
    if (st == ST_EXISTS) { /* the object may be from an attempt whose answer was lost */
        st = s3_get(p, name, failure, &there);
        if (st == 0 && !slice_equal(buffer_slice(&there), bytes))
            st = failure_set(failure, ST_EXISTS, "%s/%s exists already.", s3_where(s3_of(p)), name);
        return st;
    }
    if (st < 0 || (known && is_md5(answer.etag, md5)))
        return st;
    st = s3_get(p, name, failure, &there);
    if (st < 0 || slice_equal(buffer_slice(&there), bytes))
        return st; /* an object that can't be read back stays: finished backups may need it */
    failure_set(failure, ST_CORRUPT,
                "%s/%s: what the store has is not what was sent (%zu bytes, not %zu). "
                "Something on the way changes it.",
                s3_where(s3_of(p)), name, there.len, bytes.len);
    return withdraw(p, name, failure);
}

static int s3_sync(struct store_place *p, struct failure *failure)
{
    return 0; /* an acknowledged PUT is already durable */
}

/* --- lists --- */

struct page {
    struct store_list *list;
    const char *after;   /* the name to start after; NULL: none */
    size_t prefix_bytes; /* length of the prefix to strip from keys */
    size_t keys, below;  /* keys on this page: all, and without the folder's own marker */
    size_t all_keys;     /* keys on all pages so far */
    unsigned empty;      /* consecutive pages without a key */
    bool goes_on;
    struct buffer token;        /* continuation token for the next page */
    struct store_object object; /* the one being read */
};

static int read_field(struct page *page, struct slice name, struct slice text,
                      struct store_object *o)
{
    struct failure ignored;
    if (slice_equal(name, slice_str("Size")))
        return number_parse_u64(text, &o->bytes);
    if (slice_equal(name, slice_str("LastModified")))
        return moment_parse(text, false, true, (int64_t *)&o->changed_ms, &ignored);
    if (!slice_equal(name, slice_str("Key")))
        return 0;
    if (text.len < page->prefix_bytes)
        return ST_CORRUPT;
    text = slice_make(text.data + page->prefix_bytes, text.len - page->prefix_bytes);
    page->below += text.len > 0;
    bool fits = text.len <= STORE_NAME_BYTES_MAX && memchr(text.data, '\0', text.len) == NULL;
    memcpy(o->name, text.data, fits ? text.len : 0); /* a name that does not fit is not Torc's */
    o->name[fits ? text.len : 0] = '\0';
    return 0;
}

static int read_element(void *ctx, const struct xml_element *e)
{
    struct page *page = ctx;
    struct store_object *o = &page->object;
    if (e->depth == 0)
        return slice_equal(e->name, slice_str("ListBucketResult")) ? 0 : ST_CORRUPT;
    if (e->depth == 2 && slice_equal(e->parent, slice_str("Contents")))
        return read_field(page, e->name, e->text, o);
    if (e->depth > 1)
        return 0;
    if (slice_equal(e->name, slice_str("Contents"))) {
        page->keys++;
        if (o->name[0] != '\0' && o->name[strlen(o->name) - 1] != '/') /* skip folder markers */
            store_list_add(page->list, o->name, o->bytes, o->changed_ms);
        *o = (struct store_object){0};
    } else if (slice_equal(e->name, slice_str("IsTruncated"))) {
        page->goes_on = slice_equal(e->text, slice_str("true"));
    } else if (slice_equal(e->name, slice_str("NextContinuationToken"))) {
        buffer_clear(&page->token);
        buffer_append_slice(&page->token, e->text);
    }
    return 0;
}

/* Parses a ListObjectsV2 response. */
static int read_page(struct slice body, struct page *page)
{
    page->goes_on = false;
    page->keys = 0;
    return xml_read(body, read_element, page);
}

static int fetch_page(struct s3 *s3, const char *folder, struct failure *failure, struct page *page)
{
    BUFFER_AUTO struct buffer query = {0};
    BUFFER_AUTO struct buffer token = page->token;
    struct http_answer answer = {0};
    const char *prefix = s3_prefix(s3);
    if (token.len > 0) {
        buffer_append_str(&query, "continuation-token=");
        s3_encode(buffer_slice(&token), false, &query);
        buffer_append_str(&query, "&");
    }
    buffer_append_str(&query, "list-type=2&prefix=");
    s3_encode(slice_str(prefix), false, &query);
    s3_encode(slice_str(folder), false, &query);
    if (page->after != NULL && token.len == 0) {
        buffer_append_str(&query, "&start-after=");
        s3_encode(slice_str(prefix), false, &query);
        s3_encode(slice_str(page->after), false, &query);
    }
    buffer_append_u8(&query, '\0');
    page->token = (struct buffer){0};
    page->prefix_bytes = strlen(prefix);
    const struct s3_ask ask = {.method = "GET", .query = (char *)query.data};
    int st = s3_call(s3, &ask, failure, &answer);
    if (st == 0 && read_page(buffer_slice(&answer.body), page) < 0)
        st = failure_set(
            failure, ST_PROTOCOL,
            "%s: the answer is not a list of objects. Is there a store of S3 at this address?",
            s3_where(s3));
    page->all_keys += page->keys;
    if (st == 0 && page->all_keys > KEYS_MAX)
        st = failure_set(failure, ST_LIMIT, "%s/%s has more than %d objects.", s3_where(s3), folder,
                         KEYS_MAX);
    if (st == 0 && page->goes_on &&
        (page->token.len == 0 || slice_equal(buffer_slice(&page->token), buffer_slice(&token))))
        st = failure_set(failure, ST_PROTOCOL,
                         "%s: the store's list goes on, but it does not say where.", s3_where(s3));
    page->empty = page->keys == 0 ? page->empty + 1 : 0;
    if (st == 0 && page->goes_on && page->empty >= EMPTY_PAGES_MAX)
        st = failure_set(failure, ST_LIMIT,
                         "%s/%s: the store's list goes on after %d pages without an object. If the "
                         "bucket keeps versions, remove its expired delete markers.",
                         s3_where(s3), folder, EMPTY_PAGES_MAX);
    buffer_free(&answer.body);
    return st;
}

static int s3_list(struct store_place *p, const char *folder, const char *after,
                   struct failure *failure, struct store_list *list)
{
    struct page page = {.list = list, .after = after[0] != '\0' ? after : NULL};
    int st;
    do {
        st = fetch_page(s3_of(p), folder, failure, &page);
    } while (st == 0 && page.goes_on);
    buffer_free(&page.token);
    return st;
}

static int s3_is_empty(struct store_place *p, struct failure *failure, bool *ret_empty)
{
    struct store_list list = {0};
    struct page page = {.list = &list};
    int st;
    do {
        st = fetch_page(s3_of(p), "", failure, &page);
    } while (st == 0 && page.goes_on && page.below == 0);
    if (st == 0)
        *ret_empty = page.below == 0;
    buffer_free(&page.token);
    store_list_free(&list);
    return st;
}

/* --- opening --- */

static void s3_place_close(struct store_place *p)
{
    s3_close(s3_of(p));
    free(p);
}

int store_s3_open(const char *where, const char *endpoint, uint64_t still_ms_max,
                  void (*warn)(const struct failure *warning), struct failure *failure,
                  struct store_place **ret_place)
{
    static const struct store_place_ops ops = {
        .put = s3_put,
        .get = s3_get,
        .remove = s3_remove,
        .list = s3_list,
        .is_empty = s3_is_empty,
        .sync = s3_sync,
        .close = s3_place_close,
    };
    struct s3 *s3;
    int st = s3_open(where, endpoint, still_ms_max, warn, failure, &s3);
    if (st < 0)
        return st;
    struct s3_place *p = mem_zalloc(sizeof(*p));
    p->place.ops = &ops;
    p->s3 = s3;
    *ret_place = &p->place;
    return 0;
}
