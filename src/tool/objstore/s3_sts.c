#include "objstore/s3_sts.h"

#include <string.h>

#include "client/now.h"
#include "objstore/s3_address.h"
#include "objstore/s3_error.h"
#include "objstore/s3_sign.h"
#include "objstore/s3_token.h"

#define ANSWER_BYTES_MAX (1u << 20)

static int read_answer(const char *url, const struct http_answer *answer, struct failure *failure,
                       struct s3_keys *ret_keys)
{
    struct s3_keys keys;
    if (answer->status / 100 != 2)
        return s3_error_of_sts(url, answer->status, buffer_slice(&answer->body), failure);
    const char *wrong = s3_keys_of_sts(buffer_slice(&answer->body), &keys);
    if (wrong == NULL)
        *ret_keys = keys;
    explicit_bzero(&keys, sizeof(keys));
    return wrong == NULL ? 0
                         : failure_set(failure, ST_DENIED,
                                       "the answer of %.200s has no keys: %s. Is STS at this "
                                       "address (AWS_ENDPOINT_URL_STS)?",
                                       url, wrong);
}

int s3_sts_keys(struct http *http, const struct s3_settings *s, uint64_t still_ms_max,
                struct failure *failure, struct s3_keys *ret_keys)
{
    char url[S3_URL_BYTES];
    struct buffer form = {0}, token = {0};
    struct http_answer answer = {0};
    buffer_append_str(&form, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=");
    s3_encode(slice_str(s->role), false, &form);
    buffer_append_str(&form, "&RoleSessionName=");
    s3_encode(slice_str(s->session[0] != '\0' ? s->session : "torc"), false, &form);
    buffer_append_str(&form, "&WebIdentityToken=");
    int st = s3_address_of_sts(s, failure, url);
    if (st == 0)
        st = s3_token_read("web identity", s->identity_file, failure, &token);
    s3_encode(buffer_slice(&token), false, &form);
    const struct http_request request = {
        .method = "POST",
        .url = url,
        .headers = "content-type: application/x-www-form-urlencoded\0expect:\0",
        .body = buffer_slice(&form),
        .ca_file = s->ca_file[0] != '\0' ? s->ca_file : NULL,
        .still_ms_max = still_ms_max,
        .answer_bytes_max = ANSWER_BYTES_MAX,
        .begun_ms = now_ms(),
    };
    if (st == 0)
        st = http_call(http, &request, failure, &answer);
    if (st == 0)
        st = read_answer(url, &answer, failure, ret_keys);
    buffer_wipe(&token);
    buffer_wipe(&form);
    buffer_wipe(&answer.body);
    return st;
}
