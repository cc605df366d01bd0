#include "objstore/s3_error.h"

#include <ctype.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/check.h"
#include "objstore/xml.h"

#define KEYS             "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the profile"
#define CLOCK            "The clock of this machine is wrong: set it, and try again."
#define REGION           "Set AWS_REGION to the bucket's region."
#define TOKEN            "Check AWS_SESSION_TOKEN: it belongs to the keys."
#define FULL             "It is full: `torc backup prune` frees space. If it refuses that, raise the quota."
#define BUSY             "It has too much to do: try again later."
#define VIRTUAL          "Set AWS_S3_ADDRESSING_STYLE=virtual."

#define SECRET_CHARS_MIN 40 /* the length of AWS' secret keys; tokens are longer */

static const struct {
    const char *code;
    int status;
    bool passes; /* the error is transient */
    const char *advice;
} codes[] = {
    {"NoSuchKey", ST_NOTFOUND, false, ""},
    {"NoSuchBucket", ST_INVALID, false, "Make the bucket first: torc makes none."},
    {"AccessDenied", ST_DENIED, false,
     "The user needs to list the bucket, and to read, write and delete objects in it. If "
     "its policy asks for encryption, set AWS_SERVER_SIDE_ENCRYPTION."},
    {"InvalidAccessKeyId", ST_DENIED, false, "Check " KEYS "."},
    {"SignatureDoesNotMatch", ST_DENIED, false, "Check " KEYS "."},
    {"ExpiredToken", ST_DENIED, false, "Get new keys: these were temporary."},
    {"InvalidToken", ST_DENIED, false, TOKEN},
    {"InvalidTokenId", ST_DENIED, false, TOKEN},
    {"QuotaExceeded", ST_NOSPACE, false, FULL},
    {"XMinioAdminBucketQuotaExceeded", ST_NOSPACE, false, FULL},
    {"RequestTimeTooSkewed", ST_DENIED, false, CLOCK},
    {"RequestExpired", ST_DENIED, false, CLOCK},
    {"AuthorizationHeaderMalformed", ST_DENIED, false, REGION},
    {"PermanentRedirect", ST_INVALID, false, REGION},
    {"TemporaryRedirect", ST_INVALID, false, REGION},
    {"IllegalLocationConstraintException", ST_INVALID, false, REGION},
    {"RequestTimeout", ST_TIMEOUT, true, ""},
    {"RequestTimeoutException", ST_TIMEOUT, true, ""},
    {"BadDigest", ST_CORRUPT, true, ""},
    {"XAmzContentSHA256Mismatch", ST_CORRUPT, true, ""},
    {"SlowDown", ST_CLOSED, true, BUSY},
    {"RequestLimitExceeded", ST_CLOSED, true, BUSY},
    {"BandwidthLimitExceeded", ST_CLOSED, true, BUSY},
    {"LimitExceededException", ST_CLOSED, true, BUSY},
    {"ProvisionedThroughputExceededException", ST_CLOSED, true, BUSY},
    {"TooManyRequests", ST_CLOSED, true, BUSY},
    {"TooManyRequestsException", ST_CLOSED, true, BUSY},
    {"PriorRequestNotComplete", ST_CLOSED, true, BUSY},
    {"OperationAborted", ST_CLOSED, true, BUSY},
    {"ConditionalRequestConflict", ST_CLOSED, true, BUSY},
    {"IDPCommunicationError", ST_CLOSED, true, ""},             /* from STS */
    {"SecondLevelDomainForbidden", ST_INVALID, false, VIRTUAL}, /* Alibaba */
    {"PathStyleDomainForbidden", ST_INVALID, false, VIRTUAL},   /* Tencent */
    {"VirtualHostDomainRequired", ST_INVALID, false, VIRTUAL},  /* Huawei */
};

/* Garage says AccessDenied for these, too: only its message tells them apart. */
static const struct {
    const char *words, *code;
} denials[] = {
    {"Invalid signature", "SignatureDoesNotMatch"},
    {"No such key", "InvalidAccessKeyId"},
    {"quota is reached", "QuotaExceeded"},
};

struct told { /* the fields of an error response; "": absent */
    char code[64], message[240], region[64];
};

/* Copies text, truncated to fit. Bytes that are not printable ASCII become spaces. */
static void keep(struct slice text, char *to, size_t room)
{
    size_t len = text.len < room ? text.len : room - 1;
    for (size_t i = 0; i < len; i++)
        to[i] = (char)(text.data[i] >= ' ' && text.data[i] < 0x7f ? text.data[i] : ' ');
    while (len > 0 && (to[len - 1] == '.' || to[len - 1] == ' '))
        len--;
    to[len] = '\0';
}

static int read_element(void *ctx, const struct xml_element *e)
{
    struct told *told = ctx;
    if (!slice_equal(e->parent, slice_str("Error"))) /* STS nests it in an <ErrorResponse> */
        return 0;
    if (slice_equal(e->name, slice_str("Code")))
        keep(e->text, told->code, sizeof(told->code));
    else if (slice_equal(e->name, slice_str("Message")))
        keep(e->text, told->message, sizeof(told->message));
    else if (slice_equal(e->name, slice_str("Region")))
        keep(e->text, told->region, sizeof(told->region));
    return 0;
}

static void read_body(struct slice body, struct told *told)
{
    xml_read(body, read_element, told); /* a proxy's error may be no XML: the status is enough */
}

static const char *code_meant(const struct told *told)
{
    /* Throttling, RequestThrottled, KMS.ThrottlingException and more, often with status 400. */
    if (strstr(told->code, "Throttl") != NULL)
        return "SlowDown";
    for (size_t i = 0; i < ARRAY_SIZE(denials); i++)
        if (strcmp(told->code, "AccessDenied") == 0 &&
            strstr(told->message, denials[i].words) != NULL)
            return denials[i].code;
    return told->code;
}

static bool is_transient(unsigned http_status)
{
    return http_status >= 500 || http_status == 429 || http_status == 408;
}

int s3_error(const char *where, unsigned http_status, struct slice body, struct failure *failure,
             bool *ret_passes)
{
    struct told told = {0};
    read_body(body, &told);
    *ret_passes = is_transient(http_status);
    int status = *ret_passes ? ST_CLOSED : ST_IO;
    if (http_status == 401 || http_status == 403)
        status = ST_DENIED;
    const char *advice = "", *code = code_meant(&told);
    for (size_t i = 0; i < ARRAY_SIZE(codes); i++) {
        if (strcmp(codes[i].code, code) != 0)
            continue;
        status = codes[i].status;
        advice = codes[i].advice;
        *ret_passes = *ret_passes || codes[i].passes;
    }
    if (told.code[0] == '\0')
        return failure_set(failure, status,
                           "%.200s: the store answered with HTTP status %u and no reason. Is its "
                           "address right?",
                           where, http_status);
    return failure_set(failure, status, "%.200s: the store says %s%s%s%s%s%s.%s%s", where,
                       told.code, told.message[0] ? ": " : "", told.message,
                       told.region[0] ? " (region " : "", told.region, told.region[0] ? ")" : "",
                       advice[0] ? " " : "", advice);
}

int s3_error_of_sts(const char *url, unsigned http_status, struct slice body,
                    struct failure *failure)
{
    struct told told = {0};
    bool passes;
    read_body(body, &told);
    s3_error(url, http_status, body, failure, &passes); /* only for `passes` */
    if (told.code[0] == '\0')
        return failure_set(failure, passes ? ST_CLOSED : ST_DENIED,
                           "%.200s: STS answered with HTTP status %u and no reason. Is its address "
                           "right (AWS_ENDPOINT_URL_STS)?",
                           url, http_status);
    return failure_set(failure, passes ? ST_CLOSED : ST_DENIED, "%.200s: STS says %s%s%s.%s", url,
                       told.code, told.message[0] ? ": " : "", told.message,
                       passes ? "" : " Check the web identity token, and that the role trusts it.");
}

/* Whether the text has structured data, the name of a key's field, or a long run of Base64. */
static bool may_hold_secret(const char *text)
{
    size_t run = 0;
    for (const char *c = text; *c != '\0' && run < SECRET_CHARS_MIN; c++)
        run = isalnum((unsigned char)*c) || *c == '+' || *c == '/' ? run + 1 : 0;
    return run == SECRET_CHARS_MIN || strpbrk(text, "{<=") != NULL ||
           strcasestr(text, "secret") != NULL || strcasestr(text, "SessionToken") != NULL;
}

static void read_agent_body(struct slice body, struct told *told)
{
    char text[sizeof(told->message) + SECRET_CHARS_MIN] = ""; /* a secret may cross its end */
    json_t *all = json_loadb((const char *)body.data, body.len, 0, NULL);
    const char *message = json_string_value(json_object_get(all, "message"));
    if (message == NULL)
        message = json_string_value(json_object_get(all, "Message"));
    keep(message != NULL ? slice_str(message) : body, text, sizeof(text));
    keep(slice_str(may_hold_secret(text) ? "" : text), told->message, sizeof(told->message));
    json_decref(all);
}

int s3_error_of_agent(unsigned http_status, struct slice body, struct failure *failure)
{
    struct told told;
    bool passes = is_transient(http_status);
    if (http_status / 100 == 3)
        return failure_set(
            failure, ST_DENIED,
            "the agent answered with a redirect, which is not followed. Name the final URL.");
    read_agent_body(body, &told);
    return failure_set(
        failure, passes ? ST_CLOSED : ST_DENIED, "the agent answered with HTTP status %u%s%s.%s",
        http_status, told.message[0] ? ": " : "", told.message,
        passes ? "" : " Check the authorization token, and the role of the pod's service account.");
}
