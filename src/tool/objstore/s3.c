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
#include "objstore/s3_agent.h"
#include "objstore/s3_error.h"
#include "objstore/s3_process.h"
#include "objstore/s3_sign.h"
#include "objstore/s3_sts.h"

#define FIRST_WAIT_MS    200 /* retry backoff; doubles each time, with jitter */
#define OBJECT_BYTES_MAX (UINT64_C(1) << 30)
/* Limit on responses other than objects. A listing of 1000 keys takes 1 MiB. */
#define ANSWER_BYTES_MAX (UINT64_C(16) << 20)
#define IDLE_MAX         16 /* connections that are kept */
#define TIDY_MS          5000
#define RENEW_AHEAD_MS   300000 /* renew keys this long before expiry, or at half their lifetime */
#define RENEW_PAUSE_MS   1000   /* minimum time between early renewals */
#define RENEW_AGAIN_MS   30000  /* longest wait after a failed renewal */
#define HEADERS_MAX      8      /* signed headers */
#define MD5_CHARS        sodium_base64_ENCODED_LEN(S3_MD5_BYTES, sodium_base64_VARIANT_ORIGINAL)

struct call { /* the state of one s3_call() */
    const struct s3_ask *ask;
    char body_hash[S3_HASH_CHARS + 1];
    uint64_t begun_ms;
    struct s3_keys keys; /* a copy, since other threads may renew the keys */
};

struct s3 {
    char *where;
    struct s3_settings settings;
    struct s3_address address;
    uint64_t still_ms_max;
    pthread_mutex_t keys_lock; /* held while keys are fetched, so that one thread does it */
    struct s3_keys keys;       /* id "": not fetched yet */
    uint64_t renew_ms;         /* when to renew the keys, by now_ms(); 0: once refused */
    pthread_mutex_t lock;      /* guards the idle connections */
    struct http *idle[IDLE_MAX];
    unsigned idle_count;
};

int s3_open(const char *where, const char *endpoint, uint64_t still_ms_max,
            void (*warn)(const struct failure *warning), struct failure *failure,
            struct s3 **ret_s3)
{
    struct s3 *s = mem_zalloc(sizeof(*s));
    s->where = mem_strdup(where);
    s->still_ms_max = still_ms_max;
    pthread_mutex_init(&s->keys_lock, NULL);
    pthread_mutex_init(&s->lock, NULL);
    int st = s3_settings_read(endpoint, failure, &s->settings);
    if (st == 0)
        st = s3_address_make(where, &s->settings, failure, &s->address);
    struct failure warning;
    if (st == 0 && warn != NULL && s3_settings_unused_role(&s->settings, &warning))
        warn(&warning);
    if (st == 0 && s->settings.source == S3_KEYS_GIVEN)
        s->keys = s->settings.keys;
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
    pthread_mutex_destroy(&s->keys_lock);
    pthread_mutex_destroy(&s->lock);
    explicit_bzero(&s->keys, sizeof(s->keys));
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

/* Keeps the old keys if the file has none, which can happen while it is being replaced. */
static void reread_keys(struct s3 *s)
{
    struct s3_settings fresh;
    struct failure ignored;
    const char *endpoint = s->settings.endpoint[0] != '\0' ? s->settings.endpoint : NULL;
    if (s3_settings_read(endpoint, &ignored, &fresh) == 0 && fresh.source == S3_KEYS_GIVEN)
        s->keys = fresh.keys;
    explicit_bzero(&fresh, sizeof(fresh));
}

static uint64_t renewal_ms(const struct s3_keys *keys)
{
    uint64_t wall = wall_ms(), left_ms = keys->expires_ms > wall ? keys->expires_ms - wall : 0;
    uint64_t wait_ms = left_ms / 2 > RENEW_AHEAD_MS ? left_ms - RENEW_AHEAD_MS : left_ms / 2;
    if (keys->expires_ms == 0)
        return 0;
    return now_ms() + (wait_ms > RENEW_PAUSE_MS ? wait_ms : RENEW_PAUSE_MS);
}

/* The caller holds keys_lock. A failure leaves the keys unchanged. */
static int fetch_keys(struct s3 *s, struct http *http, struct failure *failure)
{
    int st = 0;
    if (s->settings.source == S3_KEYS_OF_IDENTITY)
        st = s3_sts_keys(http, &s->settings, s->still_ms_max, failure, &s->keys);
    else if (s->settings.source == S3_KEYS_OF_PROCESS)
        st = s3_process_keys(s->settings.process, s->still_ms_max, failure, &s->keys);
    else if (s->settings.source == S3_KEYS_OF_AGENT)
        st = s3_agent_keys(&s->settings, s->still_ms_max, failure, &s->keys);
    else
        reread_keys(s);
    uint64_t again_ms = now_ms() + RENEW_AGAIN_MS;
    s->renew_ms = renewal_ms(&s->keys);
    if (st < 0 && (s->renew_ms == 0 || s->renew_ms > again_ms))
        s->renew_ms = again_ms;
    return st;
}

static int current_keys(struct s3 *s, struct http *http, struct failure *failure,
                        struct s3_keys *ret_keys)
{
    struct failure ignored; /* the old keys are used until the store refuses them */
    int st = 0;
    pthread_mutex_lock(&s->keys_lock);
    if (s->keys.id[0] == '\0')
        st = fetch_keys(s, http, failure);
    else if (s->renew_ms != 0 && now_ms() >= s->renew_ms)
        fetch_keys(s, http, &ignored);
    if (st == 0)
        *ret_keys = s->keys;
    pthread_mutex_unlock(&s->keys_lock);
    return st;
}

/* On entry *failure is the store's refusal. Returns 0 if different keys are now available. */
static int renew_keys(struct s3 *s, struct http *http, const struct s3_keys *refused,
                      struct failure *failure)
{
    struct failure refusal = *failure, why;
    pthread_mutex_lock(&s->keys_lock);
    int st = s3_keys_equal(&s->keys, refused) ? fetch_keys(s, http, &why) : 0;
    bool other = !s3_keys_equal(&s->keys, refused);
    pthread_mutex_unlock(&s->keys_lock);
    if (st < 0)
        return failure_set(failure, st, "%.300s No new keys came: %s", refusal.text, why.text);
    return other ? 0 : refusal.status;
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

/* Lists the headers to sign, sorted by name, and returns their count. `md5` may be "". */
static size_t list_headers(const struct s3 *s, const struct call *c, const char *md5,
                           const char *moment, struct s3_header ret_headers[HEADERS_MAX])
{
    bool stores = strcmp(c->ask->method, "PUT") == 0; /* S3 refuses encryption headers in a GET */
    const struct s3_header all[HEADERS_MAX] = {
        {"content-md5", md5},
        {"host", s->address.host},
        {"if-none-match", c->ask->only_new ? "*" : ""},
        {"x-amz-content-sha256", c->body_hash},
        {"x-amz-date", moment},
        {"x-amz-security-token", c->keys.token},
        {"x-amz-server-side-encryption", stores ? s->settings.encryption : ""},
        {"x-amz-server-side-encryption-aws-kms-key-id", stores ? s->settings.kms_key : ""},
    };
    size_t count = 0;
    for (size_t i = 0; i < HEADERS_MAX; i++)
        if (all[i].value[0] != '\0')
            ret_headers[count++] = all[i];
    return count;
}

/* Makes one attempt, signed with the current time. */
static int call_once(struct s3 *s, struct http *http, const struct call *c, struct failure *failure,
                     struct http_answer *answer)
{
    const struct s3_ask *ask = c->ask;
    BUFFER_AUTO struct buffer path = {0};
    BUFFER_AUTO struct buffer url = {0};
    BUFFER_AUTO struct buffer headers = {0};
    static const char always[] = "content-type: application/octet-stream\0"
                                 "expect:"; /* no waiting for 100 Continue */
    char moment[S3_TIME_BYTES], md5[MD5_CHARS] = "";
    time_t now = time(NULL);
    struct tm utc;
    strftime(moment, sizeof(moment), "%Y%m%dT%H%M%SZ", gmtime_r(&now, &utc));
    append_path(s, ask, &path);
    buffer_printf(&url, "%s%s%s%s", s->address.origin, (char *)path.data, ask->query[0] ? "?" : "",
                  ask->query);
    buffer_append_u8(&url, '\0');
    bool long_answer = ask->name != NULL && strcmp(ask->method, "GET") == 0;
    if (ask->md5 != NULL) /* buckets with a default retention require Content-MD5 */
        sodium_bin2base64(md5, sizeof(md5), ask->md5, S3_MD5_BYTES, sodium_base64_VARIANT_ORIGINAL);
    struct s3_header signed_headers[HEADERS_MAX];
    size_t count = list_headers(s, c, md5, moment, signed_headers);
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
    buffer_append(&headers, "\0", 2); /* terminates the last header and the list */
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

/* Waits for the backoff. Returns false if the request should not be retried. */
static bool wait_for_try(const struct call *c, unsigned tries)
{
    uint32_t wait_ms = FIRST_WAIT_MS << (tries - 1);
    if (tries >= S3_TRIES_MAX)
        return false;
    int wait = (int)(wait_ms / 2 + randombytes_uniform(wait_ms));
    if (tidy_ms(c->ask) > 0)
        poll(NULL, 0, wait); /* not interruptible */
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
    bool renewed = false; /* renew only once: a source may keep issuing keys that are refused */
    for (unsigned tries = 1;; tries++) {
        st = current_keys(s, http, failure, &c.keys);
        if (st == 0)
            st = call_once(s, http, &c, failure, answer);
        bool passes = st == ST_CLOSED || st == ST_TIMEOUT, answered = st == 0;
        if (answered && answer->status / 100 != 2)
            st = s3_error(s->where, answer->status, buffer_slice(&answer->body), failure, &passes);
        if (answered && ask->only_new && answer->status == 412) {
            st = ST_EXISTS;
        } else if (answered && ask->only_new &&
                   (answer->status == 501 || (answer->status == 400 && st == ST_IO))) {
            st = ST_UNSUPPORTED;
            passes = false;
        }
        if (answered && st == ST_DENIED && !passes && !renewed) {
            int renewal = renew_keys(s, http, &c.keys, failure);
            renewed = renewal == 0;
            st = renewed ? st : renewal;
            passes = renewed || st == ST_CLOSED || st == ST_TIMEOUT;
        }
        if (st == 0 || !passes || !wait_for_try(&c, tries))
            break;
    }
    explicit_bzero(&c.keys, sizeof(c.keys));
    if (interrupt_pending() && st < 0)
        st = failure_set(failure, ST_AGAIN, "interrupted.");
    give_back(s, http);
    return st;
}
