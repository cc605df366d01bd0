#include "objstore/s3.h"

#include <pthread.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/check.h"
#include "base/mem.h"
#include "client/interrupt.h"
#include "client/now.h"
#include "objstore/http.h"
#include "objstore/s3_address.h"
#include "objstore/s3_error.h"
#include "objstore/s3_sign.h"

#define FIRST_WAIT_MS    200 /* then twice as long each time, more or less */
#define OBJECT_BYTES_MAX (UINT64_C(1) << 30)
#define ANSWER_BYTES_MAX (UINT64_C(16) << 20) /* of all but objects; a list of 1000 has 1 MiB */
#define IDLE_MAX         16                   /* connections that are kept */
#define TIDY_MS          5000
#define MD5_CHARS        sodium_base64_ENCODED_LEN(S3_MD5_BYTES, sodium_base64_VARIANT_ORIGINAL)

struct keys {
    char id[S3_KEY_BYTES], secret[S3_KEY_BYTES], token[S3_TOKEN_BYTES];
};

struct call { /* of s3_call() */
    const struct s3_ask *ask;
    char body_hash[S3_HASH_CHARS + 1];
    uint64_t begun_ms;
    struct keys keys; /* a copy: other threads may renew them */
};

struct s3 {
    char *where;
    struct s3_settings settings;
    struct s3_address address;
    uint64_t still_ms_max;
    pthread_mutex_t lock; /* of the keys in `settings`, and of the connections below */
    struct http *idle[IDLE_MAX];
    unsigned idle_count;
};

int s3_open(const char *where, const char *endpoint, uint64_t still_ms_max, struct failure *failure,
            struct s3 **ret_s3)
{
    struct s3 *s = mem_zalloc(sizeof(*s));
    s->where = mem_strdup(where);
    s->still_ms_max = still_ms_max;
    pthread_mutex_init(&s->lock, NULL);
    int st = s3_settings_read(endpoint, failure, &s->settings);
    if (st == 0)
        st = s3_address_make(where, &s->settings, failure, &s->address);
    if (st == 0 && sodium_init() < 0)
        st = failure_set(failure, ST_IO, "there are no random numbers.");
    if (st == 0)
        *ret_s3 = s;
    else
        s3_close(s);
    return st;
}

void s3_close(struct s3 *s)
{
    if (s == NULL)
        return;
    while (s->idle_count > 0)
        http_free(s->idle[--s->idle_count]);
    pthread_mutex_destroy(&s->lock);
    explicit_bzero(&s->settings, sizeof(s->settings));
    free(s->where);
    free(s);
}

const char *s3_where(const struct s3 *s)
{
    return s->where;
}

const char *s3_prefix(const struct s3 *s)
{
    return s->address.prefix;
}

/* --- connections --- */

static int take(struct s3 *s, struct failure *failure, struct http **ret_http)
{
    struct http *h = NULL;
    pthread_mutex_lock(&s->lock);
    if (s->idle_count > 0)
        h = s->idle[--s->idle_count];
    pthread_mutex_unlock(&s->lock);
    if (h == NULL)
        return http_create(failure, ret_http);
    *ret_http = h;
    return 0;
}

static void give_back(struct s3 *s, struct http *h)
{
    pthread_mutex_lock(&s->lock);
    if (s->idle_count < IDLE_MAX) {
        s->idle[s->idle_count++] = h;
        h = NULL;
    }
    pthread_mutex_unlock(&s->lock);
    http_free(h);
}

/* --- keys --- */

static void copy_keys(struct s3 *s, struct keys *keys)
{
    pthread_mutex_lock(&s->lock);
    strcpy(keys->id, s->settings.key_id);
    strcpy(keys->secret, s->settings.secret);
    strcpy(keys->token, s->settings.token);
    pthread_mutex_unlock(&s->lock);
}

/* true: there are other keys than the refused ones. A file that is just being replaced may have
 * none: then the old ones stay. */
static bool renew_keys(struct s3 *s, const struct keys *refused)
{
    struct s3_settings fresh, *own = &s->settings;
    struct failure ignored;
    pthread_mutex_lock(&s->lock);
    if (s3_settings_read(own->endpoint[0] != '\0' ? own->endpoint : NULL, &ignored, &fresh) == 0) {
        strcpy(own->key_id, fresh.key_id);
        strcpy(own->secret, fresh.secret);
        strcpy(own->token, fresh.token);
    }
    bool other = strcmp(own->key_id, refused->id) != 0 ||
                 strcmp(own->secret, refused->secret) != 0 ||
                 strcmp(own->token, refused->token) != 0;
    pthread_mutex_unlock(&s->lock);
    explicit_bzero(&fresh, sizeof(fresh));
    return other;
}

/* --- requests --- */

static void append_path(const struct s3 *s, const struct s3_ask *ask, struct buffer *out)
{
    buffer_printf(out, "%s/", s->address.root);
    if (ask->name != NULL) {
        s3_encode(slice_str(s->address.prefix), true, out);
        s3_encode(slice_str(ask->name), true, out);
    }
    buffer_append_u8(out, '\0');
}

static uint64_t tidy_ms(const struct s3_ask *ask)
{
    return ask->tidies || strcmp(ask->method, "DELETE") == 0 ? TIDY_MS : 0;
}

/* With the time of now, so that each try is signed anew. */
static int call_once(struct s3 *s, struct http *http, const struct call *c, struct failure *failure,
                     struct http_answer *answer)
{
    const struct s3_ask *ask = c->ask;
    BUFFER_AUTO struct buffer path = {0};
    BUFFER_AUTO struct buffer url = {0};
    BUFFER_AUTO struct buffer headers = {0};
    static const char always[] = "content-type: application/octet-stream\0"
                                 "expect:"; /* no waiting for 100 Continue */
    char moment[S3_TIME_BYTES], md5[MD5_CHARS];
    time_t now = time(NULL);
    struct tm utc;
    strftime(moment, sizeof(moment), "%Y%m%dT%H%M%SZ", gmtime_r(&now, &utc));
    append_path(s, ask, &path);
    buffer_printf(&url, "%s%s%s%s", s->address.origin, (char *)path.data, ask->query[0] ? "?" : "",
                  ask->query);
    buffer_append_u8(&url, '\0');
    bool long_answer = ask->name != NULL && strcmp(ask->method, "GET") == 0;
    if (ask->md5 != NULL) /* buckets with a default retention want it */
        sodium_bin2base64(md5, sizeof(md5), ask->md5, S3_MD5_BYTES, sodium_base64_VARIANT_ORIGINAL);
    const struct s3_header all_headers[] = {
        {"content-md5", md5},
        {"host", s->address.host},
        {"x-amz-content-sha256", c->body_hash},
        {"x-amz-date", moment},
        {"x-amz-security-token", c->keys.token},
    };
    const struct s3_header *signed_headers = all_headers + (ask->md5 == NULL);
    size_t count = ARRAY_SIZE(all_headers) - (ask->md5 == NULL) - (c->keys.token[0] == '\0');
    buffer_append(&headers, always, sizeof(always));
    for (size_t i = 0; i < count; i++) {
        buffer_printf(&headers, "%s: %s", signed_headers[i].name, signed_headers[i].value);
        buffer_append_u8(&headers, '\0');
    }
    buffer_append_str(&headers, "authorization: ");
    s3_sign(&(struct s3_request){.method = ask->method,
                                 .path = (char *)path.data,
                                 .query = ask->query,
                                 .headers = signed_headers,
                                 .header_count = count,
                                 .body_hash = c->body_hash,
                                 .time = moment},
            c->keys.id, c->keys.secret, s->settings.region, &headers);
    buffer_append(&headers, "\0", 2); /* its end, and that of all */
    const struct http_request r = {.method = ask->method,
                                   .url = (char *)url.data,
                                   .headers = (char *)headers.data,
                                   .body = ask->body,
                                   .ca_file = s->settings.ca_file[0] ? s->settings.ca_file : NULL,
                                   .still_ms_max = s->still_ms_max,
                                   .answer_bytes_max =
                                       long_answer ? OBJECT_BYTES_MAX : ANSWER_BYTES_MAX,
                                   .tidy_ms = tidy_ms(ask),
                                   .begun_ms = c->begun_ms};
    return http_call(http, &r, failure, answer);
}

/* Whether it is worth another try, after a while. */
static bool wait_for_try(const struct call *c, unsigned tries)
{
    uint32_t wait_ms = FIRST_WAIT_MS << (tries - 1);
    if (tries >= S3_TRIES_MAX)
        return false;
    int wait = (int)(wait_ms / 2 + randombytes_uniform(wait_ms));
    if (tidy_ms(c->ask) > 0)
        poll(NULL, 0, wait); /* which an interrupt does not end */
    else
        interrupt_poll(NULL, 0, wait);
    return !interrupt_overdue(c->begun_ms, tidy_ms(c->ask));
}

int s3_call(struct s3 *s, const struct s3_ask *ask, struct failure *failure,
            struct http_answer *answer)
{
    struct call c = {.ask = ask, .begun_ms = now_ms()};
    struct http *http;
    int st = take(s, failure, &http);
    if (st < 0)
        return st;
    s3_hash(ask->body, c.body_hash);
    for (unsigned tries = 1;; tries++) {
        copy_keys(s, &c.keys);
        st = call_once(s, http, &c, failure, answer);
        bool passes = st == ST_CLOSED || st == ST_TIMEOUT;
        if (st == 0 && answer->status / 100 != 2)
            st = s3_error(s->where, answer->status, buffer_slice(&answer->body), failure, &passes);
        passes = passes || (st == ST_DENIED && renew_keys(s, &c.keys));
        if (st == 0 || !passes || !wait_for_try(&c, tries))
            break;
    }
    explicit_bzero(&c.keys, sizeof(c.keys));
    if (interrupt_pending() && st < 0)
        st = failure_set(failure, ST_AGAIN, "interrupted.");
    give_back(s, http);
    return st;
}
