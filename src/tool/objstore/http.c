#include "objstore/http.h"

/* The successor of CURLOPT_PROTOCOLS needs libcurl 7.85, and the host's may be older. */
#define CURL_DISABLE_DEPRECATION

#include <curl/curl.h>
#include <dlfcn.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include "base/check.h"
#include "base/mem.h"
#include "client/interrupt.h"
#include "client/now.h"

#define LIBRARY          "libcurl.so.4"
#define CONNECT_MS_MAX   300000       /* libcurl's default, if the caller sets no limit */
#define HEADER_BYTES_MAX (256u << 10) /* per response; older libcurl releases have no limit */

/* libcurl is loaded, not linked: linking would make every use of torc need Kerberos and LDAP. */
static struct {
    __typeof__(curl_global_init) *global_init;
    __typeof__(curl_easy_init) *easy_init;
    __typeof__(curl_easy_cleanup) *easy_cleanup;
    __typeof__(curl_easy_reset) *easy_reset;
    __typeof__(curl_easy_setopt) *easy_setopt;
    __typeof__(curl_easy_perform) *easy_perform;
    __typeof__(curl_easy_getinfo) *easy_getinfo;
    __typeof__(curl_slist_append) *slist_append;
    __typeof__(curl_slist_free_all) *slist_free_all;
    char why_not[300]; /* why loading failed; "": libcurl is loaded */
} curl;

struct http {
    CURL *handle;
    int socket; /* of the last connection; -1: there was none */
};

static void load(void)
{
    static const struct {
        const char *name;
        void *function;
    } functions[] = {
        {"curl_global_init", &curl.global_init},       {"curl_easy_init", &curl.easy_init},
        {"curl_easy_cleanup", &curl.easy_cleanup},     {"curl_easy_reset", &curl.easy_reset},
        {"curl_easy_setopt", &curl.easy_setopt},       {"curl_easy_perform", &curl.easy_perform},
        {"curl_easy_getinfo", &curl.easy_getinfo},     {"curl_slist_append", &curl.slist_append},
        {"curl_slist_free_all", &curl.slist_free_all},
    };
    void *library = dlopen(LIBRARY, RTLD_NOW | RTLD_LOCAL);
    bool whole = library != NULL;
    for (size_t i = 0; i < ARRAY_SIZE(functions) && whole; i++) {
        void *found = dlsym(library, functions[i].name);
        memcpy(functions[i].function, &found, sizeof(found));
        whole = found != NULL;
    }
    if (!whole || curl.global_init(CURL_GLOBAL_ALL) != 0)
        snprintf(curl.why_not, sizeof(curl.why_not), "%s", whole ? "it does not start" : dlerror());
    signal(SIGPIPE, SIG_IGN); /* libcurl's TLS library may write to a closed connection */
}

int http_create(struct failure *failure, struct http **ret_http)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    if (curl.why_not[0] != '\0')
        return failure_set(failure, ST_UNSUPPORTED,
                           "S3 needs libcurl: install the package libcurl4 (Debian, Ubuntu) or "
                           "libcurl (others). (%s)",
                           curl.why_not);
    CURL *handle = curl.easy_init();
    if (handle == NULL)
        return failure_set(failure, ST_NOMEM, "libcurl has no memory for a connection.");
    *ret_http = mem_zalloc(sizeof(**ret_http));
    (*ret_http)->handle = handle;
    (*ret_http)->socket = -1;
    return 0;
}

void http_free(struct http *h)
{
    if (h != NULL)
        curl.easy_cleanup(h->handle);
    free(h);
}

/* --- a request in flight --- */

struct call {
    const struct http *http;
    const struct http_request *request;
    struct http_answer *answer;
    size_t header_bytes;
    int64_t moved; /* bytes, in both directions */
    uint64_t moved_at_ms;
    bool interrupted, still, too_long, header_too_long;
};

static size_t on_body(char *data, size_t size, size_t count, void *ctx)
{
    struct call *c = ctx;
    c->too_long = c->answer->body.len + size * count > c->request->answer_bytes_max;
    if (c->too_long)
        return 0; /* aborts the transfer */
    buffer_append(&c->answer->body, data, size * count);
    return size * count;
}

/* Sends the TCP ACK at once. The S3 server Garage holds a short body back until its header is
 * acknowledged (Nagle's algorithm), which Linux delays by 40 ms. */
static void acknowledge(const struct http *h)
{
    int on = 1;
    if (h->socket >= 0) /* a failure costs only time */
        setsockopt(h->socket, IPPROTO_TCP, TCP_QUICKACK, &on, sizeof(on));
}

static size_t on_header(char *data, size_t size, size_t count, void *ctx)
{
    static const char etag[] = "etag:";
    struct call *c = ctx;
    struct slice line = slice_make(data, size * count);
    if (c->header_bytes == 0)
        acknowledge(c->http);
    c->header_bytes += line.len;
    c->header_too_long = c->header_bytes > HEADER_BYTES_MAX;
    if (c->header_too_long)
        return 0;
    if (line.len > strlen(etag) && strncasecmp(data, etag, strlen(etag)) == 0) {
        line = slice_make(line.data + strlen(etag), line.len - strlen(etag));
        struct slice value = slice_word(&line);
        if (value.len < sizeof(c->answer->etag))
            snprintf(c->answer->etag, sizeof(c->answer->etag), "%.*s", (int)value.len, value.data);
    }
    return size * count;
}

static int on_socket(void *ctx, curl_socket_t fd, curlsocktype purpose)
{
    ((struct http *)ctx)->socket = fd;
    return 0;
}

/* Returns the unacknowledged bytes in the socket's send queue. On a slow link they can take more
 * than ten seconds to drain. */
static int64_t queued_bytes(const struct http *h)
{
    int bytes = 0;
    return h->socket >= 0 && ioctl(h->socket, SIOCOUTQ, &bytes) == 0 ? bytes : 0;
}

/* libcurl calls this at least once a second. */
static int on_progress(void *ctx, curl_off_t down_all, curl_off_t down, curl_off_t up_all,
                       curl_off_t up)
{
    struct call *c = ctx;
    uint64_t now = now_ms(), most = c->request->still_ms_max;
    int64_t moved = down + up - queued_bytes(c->http);
    if (moved != c->moved) {
        c->moved = moved;
        c->moved_at_ms = now;
    }
    c->still = most > 0 && now - c->moved_at_ms > most;
    c->interrupted = interrupt_overdue(c->request->begun_ms, c->request->tidy_ms);
    return c->still || c->interrupted;
}

static struct curl_slist *set_options(struct http *h, const struct http_request *r,
                                      struct call *call, char *error)
{
    CURL *handle = h->handle;
    uint64_t connect_ms = r->still_ms_max > 0 ? r->still_ms_max : CONNECT_MS_MAX;
    struct curl_slist *headers = NULL;
    for (const char *header = r->headers; header[0] != '\0'; header += strlen(header) + 1)
        headers = curl.slist_append(headers, header);
    curl.easy_setopt(handle, CURLOPT_URL, r->url);
    curl.easy_setopt(handle, CURLOPT_PROTOCOLS, (long)(CURLPROTO_HTTP | CURLPROTO_HTTPS));
    curl.easy_setopt(handle, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl.easy_setopt(handle, CURLOPT_PATH_AS_IS, 1L); /* send the path exactly as signed */
    curl.easy_setopt(handle, CURLOPT_NOSIGNAL, 1L);
    curl.easy_setopt(handle, CURLOPT_CONNECTTIMEOUT_MS, (long)connect_ms);
    curl.easy_setopt(handle, CURLOPT_ERRORBUFFER, error);
    curl.easy_setopt(handle, CURLOPT_HTTPHEADER, headers);
    curl.easy_setopt(handle, CURLOPT_WRITEFUNCTION, on_body);
    curl.easy_setopt(handle, CURLOPT_WRITEDATA, call);
    curl.easy_setopt(handle, CURLOPT_HEADERFUNCTION, on_header);
    curl.easy_setopt(handle, CURLOPT_HEADERDATA, call);
    curl.easy_setopt(handle, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl.easy_setopt(handle, CURLOPT_XFERINFODATA, call);
    curl.easy_setopt(handle, CURLOPT_NOPROGRESS, 0L);
    curl.easy_setopt(handle, CURLOPT_SOCKOPTFUNCTION, on_socket);
    curl.easy_setopt(handle, CURLOPT_SOCKOPTDATA, h);
    if (r->no_proxy)
        curl.easy_setopt(handle, CURLOPT_PROXY, "");
    if (r->ca_file != NULL)
        curl.easy_setopt(handle, CURLOPT_CAINFO, r->ca_file);
    if (strcmp(r->method, "PUT") == 0 || strcmp(r->method, "POST") == 0) {
        curl.easy_setopt(handle, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)r->body.len);
        curl.easy_setopt(handle, CURLOPT_POSTFIELDS, r->body.len > 0 ? (void *)r->body.data : "");
    }
    curl.easy_setopt(handle, CURLOPT_CUSTOMREQUEST, r->method);
    return headers;
}

static int say_why(const struct http_request *r, const struct call *c, CURLcode code,
                   const char *error, struct failure *failure)
{
    size_t origin = strcspn(r->url, ":") + 3; /* show only the host: paths are long */
    int host = (int)(origin + strcspn(r->url + origin, "/?"));
    if (c->interrupted)
        return failure_set(failure, ST_AGAIN, "interrupted.");
    if (c->still)
        return failure_set(failure, ST_TIMEOUT,
                           "%.*s has not answered for %llu ms (--timeout allows more).", host,
                           r->url, (unsigned long long)r->still_ms_max);
    if (c->too_long)
        return failure_set(failure, ST_LIMIT, "the answer of %.*s is longer than %llu bytes.", host,
                           r->url, (unsigned long long)r->answer_bytes_max);
    if (c->header_too_long)
        return failure_set(failure, ST_LIMIT,
                           "the header of the answer of %.*s is longer than %u bytes.", host,
                           r->url, HEADER_BYTES_MAX);
    switch (code) {
    case CURLE_SSL_CERTPROBLEM:
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CACERT_BADFILE:
    case CURLE_SSL_ISSUER_ERROR:
        return failure_set(failure, ST_DENIED,
                           "the certificate of %.*s is not trusted: %s. AWS_CA_BUNDLE, or "
                           "ca_bundle in the profile, names the file of its CA, if that is not one "
                           "of the system's.",
                           host, r->url, error);
    case CURLE_UNSUPPORTED_PROTOCOL:
    case CURLE_URL_MALFORMAT:
        return failure_set(failure, ST_INVALID, "%.*s can't be asked: %s.", host, r->url, error);
    default:
        return failure_set(failure, ST_CLOSED, "%.*s can't be reached: %s.", host, r->url, error);
    }
}

int http_call(struct http *h, const struct http_request *r, struct failure *failure,
              struct http_answer *answer)
{
    char error[CURL_ERROR_SIZE] = "";
    struct call call = {.http = h, .request = r, .answer = answer, .moved_at_ms = now_ms()};
    long status = 0;
    buffer_clear(&answer->body);
    answer->etag[0] = '\0';
    struct curl_slist *headers = set_options(h, r, &call, error);
    CURLcode code = curl.easy_perform(h->handle);
    curl.easy_getinfo(h->handle, CURLINFO_RESPONSE_CODE, &status);
    curl.easy_reset(h->handle); /* keeps the connection, drops pointers to our locals */
    curl.slist_free_all(headers);
    if (code != CURLE_OK)
        return say_why(r, &call, code, error[0] != '\0' ? error : "the connection broke", failure);
    answer->status = (unsigned)status;
    return 0;
}
