#include "objstore/s3_agent.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#include "client/now.h"
#include "objstore/http.h"
#include "objstore/s3_error.h"
#include "objstore/s3_token.h"

#define ECS_IPV4         "169.254.170.2"
#define EKS_IPV4         "169.254.170.23"
#define EKS_IPV6         "fd00:ec2::23"

#define DIGITS           "0123456789"
#define NAME_CHARS       DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-._"
#define IPV6_CHARS       DIGITS "abcdefABCDEF:."

#define ANSWER_BYTES_MAX (64u << 10)

/* Whether plain HTTP to this host stays on the machine. `host` has no brackets. */
static bool is_local(struct slice host, bool ipv6)
{
    char text[INET6_ADDRSTRLEN];
    uint8_t bytes[sizeof(struct in6_addr)];
    int family = ipv6 ? AF_INET6 : AF_INET;
    if (host.len >= sizeof(text))
        return false;
    snprintf(text, sizeof(text), "%.*s", (int)host.len, (const char *)host.data);
    if (inet_pton(family, text, bytes) != 1)
        return slice_is_word(host, "localhost");
    inet_ntop(family, bytes, text, sizeof(text)); /* the canonical spelling */
    if (ipv6)
        return strcmp(text, "::1") == 0 || strcmp(text, EKS_IPV6) == 0;
    return bytes[0] == IN_LOOPBACKNET || strcmp(text, ECS_IPV4) == 0 || strcmp(text, EKS_IPV4) == 0;
}

/* Only host[:port] may precede the path. With a user name or an escape, libcurl could find another
 * host in the URL than this function does. */
bool s3_agent_url_allowed(const char *url)
{
    bool https = strncasecmp(url, "https://", strlen("https://")) == 0;
    if (!https && strncasecmp(url, "http://", strlen("http://")) != 0)
        return false;
    const char *at = url + strlen(https ? "https://" : "http://");
    bool ipv6 = *at == '[';
    at += ipv6;
    const struct slice host = slice_make(at, strspn(at, ipv6 ? IPV6_CHARS : NAME_CHARS));
    at += host.len;
    if (host.len == 0 || (ipv6 && *at++ != ']'))
        return false;
    if (*at == ':')
        at += 1 + strspn(at + 1, DIGITS);
    return (*at == '\0' || *at == '/' || *at == '?') && (https || is_local(host, ipv6));
}

/* Makes the headers of struct http_request. The token's file wins over its variable. */
static int make_headers(const struct s3_settings *s, struct failure *failure, struct buffer *out)
{
    int st = 0;
    if (s->agent_token_file[0] != '\0') {
        buffer_append_str(out, "Authorization: ");
        st = s3_token_read("authorization", s->agent_token_file, failure, out);
    } else if (s->agent_token[0] != '\0') {
        buffer_printf(out, "Authorization: %s", s->agent_token);
    }
    for (size_t i = 0; i < out->len && st == 0; i++)
        if (out->data[i] < ' ' || out->data[i] >= 0x7f)
            st = failure_set(failure, ST_DENIED,
                             "the authorization token must be one line of printable ASCII.");
    buffer_append(out, "\0", 2); /* terminates the header and the list */
    return st;
}

static bool repeats_token(const struct buffer *body, const char *header)
{
    const char *space = strrchr(header, ' ');
    return space != NULL && body->len > 0 &&
           memmem(body->data, body->len, space + 1, strlen(space + 1)) != NULL;
}

/* Uses a connection of its own, since a struct http watches the progress of its newest socket. */
static int ask(const struct s3_settings *s, uint64_t still_ms_max, struct failure *failure,
               struct http_answer *answer)
{
    if (!s3_agent_url_allowed(s->agent_url))
        return failure_set(failure, ST_INVALID,
                           "it must be https://HOST[:PORT]/PATH, or such an http:// URL whose host "
                           "is localhost, a loopback address, " ECS_IPV4 ", " EKS_IPV4
                           " or [" EKS_IPV6 "].");
    struct buffer headers = {0};
    struct http *http = NULL;
    int st = make_headers(s, failure, &headers);
    const struct http_request request = {
        .method = "GET",
        .url = s->agent_url,
        .headers = (const char *)headers.data,
        .ca_file = s->ca_file[0] != '\0' ? s->ca_file : NULL,
        .no_proxy = true,
        .still_ms_max = still_ms_max,
        .answer_bytes_max = ANSWER_BYTES_MAX,
        .begun_ms = now_ms(),
    };
    if (st == 0)
        st = http_create(failure, &http);
    if (st == 0)
        st = http_call(http, &request, failure, answer);
    if (st == 0 && answer->status / 100 != 2 && repeats_token(&answer->body, request.headers))
        buffer_wipe(&answer->body);
    http_free(http);
    buffer_wipe(&headers);
    return st;
}

static int read_answer(const struct http_answer *answer, struct failure *failure,
                       struct s3_keys *ret_keys)
{
    struct s3_keys keys;
    if (answer->status / 100 != 2)
        return s3_error_of_agent(answer->status, buffer_slice(&answer->body), failure);
    const char *wrong = s3_keys_of_agent(buffer_slice(&answer->body), &keys);
    if (wrong == NULL)
        *ret_keys = keys;
    explicit_bzero(&keys, sizeof(keys));
    return wrong == NULL ? 0
                         : failure_set(failure, ST_DENIED, "the answer has no keys: %s.", wrong);
}

int s3_agent_keys(const struct s3_settings *s, uint64_t still_ms_max, struct failure *failure,
                  struct s3_keys *ret_keys)
{
    struct http_answer answer = {0};
    struct failure why;
    int st = ask(s, still_ms_max, &why, &answer);
    if (st == 0)
        st = read_answer(&answer, &why, ret_keys);
    buffer_wipe(&answer.body);
    return st == 0 ? 0 : failure_set(failure, st, S3_AGENT_VARIABLE ": %s", why.text);
}
