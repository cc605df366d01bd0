#include "objstore/s3_address.h"

#include <ctype.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#define BUCKET_BYTES_MIN   3
#define AWS_DOMAIN         ".amazonaws.com"
#define AWS_ENDPOINT_BYTES 128

const char *s3_address_public(const char *address)
{
    const char *at = strrchr(address, '@');
    return at != NULL ? at : address;
}

static int read_where(const char *where, struct failure *failure,
                      char bucket[S3_BUCKET_BYTES_MAX + 1], struct s3_address *a)
{
    const char *name = where + strlen(S3_SCHEME);
    size_t len = strcspn(name, "/");
    bool good = len >= BUCKET_BYTES_MIN && len <= S3_BUCKET_BYTES_MAX && isalnum((uint8_t)name[0]);
    for (size_t i = 0; i < len; i++)
        good = good && (isalnum((uint8_t)name[i]) || strchr("-._", name[i]) != NULL);
    if (!good)
        return failure_set(failure, ST_INVALID,
                           "%.200s names no bucket: it is s3://BUCKET/PREFIX, with the bucket's "
                           "name alone.",
                           s3_address_public(where));
    snprintf(bucket, S3_BUCKET_BYTES_MAX + 1, "%.*s", (int)len, name);
    const char *prefix = name + len + (name[len] == '/');
    len = strlen(prefix);
    while (len > 0 && prefix[len - 1] == '/')
        len--;
    for (size_t i = 0; i < len; i++)
        if (len > S3_PREFIX_BYTES_MAX || iscntrl((uint8_t)prefix[i]))
            return failure_set(
                failure, ST_INVALID,
                "the prefix after s3://%.100s/ has more than %d bytes, or control characters.",
                bucket, S3_PREFIX_BYTES_MAX);
    snprintf(a->prefix, sizeof(a->prefix), "%.*s%s", (int)len, prefix, len > 0 ? "/" : "");
    return 0;
}

/* `host` may include a port. */
static bool is_ip_address(const char *host, size_t len)
{
    return host[0] == '[' || strspn(host, "0123456789.:") >= len;
}

/* Parses http[s]://host[:port][/path]. With `in_host` the bucket is prepended to the host, unless
 * it is there already. Otherwise it is appended to the path. `bucket` may be NULL. */
static int read_endpoint(const char *endpoint, const char *bucket, bool in_host,
                         struct failure *failure, struct s3_address *a)
{
    const char *host = strstr(endpoint, "://");
    size_t scheme = host != NULL ? (size_t)(host - endpoint) : 0;
    bool good = (scheme == 4 && strncasecmp(endpoint, "http", 4) == 0) ||
                (scheme == 5 && strncasecmp(endpoint, "https", 5) == 0);
    host = good ? host + 3 : "";
    size_t len = strcspn(host, "/"), path = strlen(host + len);
    while (path > 0 && host[len + path - 1] == '/')
        path--;
    if (len == 0 || strpbrk(host, "@?#%\\") != NULL)
        return failure_set(failure, ST_INVALID,
                           "the endpoint %.200s is not an address like https://host:port.",
                           s3_address_public(endpoint));
    in_host = in_host && !is_ip_address(host, len);
    bool in_path = bucket != NULL && !in_host;
    bool before =
        in_host && (strncasecmp(host, bucket, strlen(bucket)) != 0 || host[strlen(bucket)] != '.');
    snprintf(a->host, sizeof(a->host), "%s%s%.*s", before ? bucket : "", before ? "." : "",
             (int)len, host);
    snprintf(a->origin, sizeof(a->origin), "%s://%s", scheme == 4 ? "http" : "https", a->host);
    snprintf(a->root, sizeof(a->root), "%.*s%s%s", (int)path, host + len, in_path ? "/" : "",
             in_path ? bucket : "");
    return 0;
}

/* A region must be valid inside a host name. */
static bool is_region(const char *region)
{
    for (const char *c = region; *c != '\0'; c++)
        if (!isalnum((uint8_t)*c) && *c != '-')
            return false;
    return region[0] != '\0';
}

static int aws_endpoint(const char *service, const char *region, struct failure *failure,
                        char ret_endpoint[AWS_ENDPOINT_BYTES])
{
    if (!is_region(region))
        return failure_set(failure, ST_INVALID, "%s is not an AWS region: set AWS_REGION.", region);
    snprintf(ret_endpoint, AWS_ENDPOINT_BYTES, "https://%s.%s" AWS_DOMAIN "%s", service, region,
             strncmp(region, "cn-", 3) == 0 ? ".cn" : "");
    return 0;
}

static bool goes_in_host(const char *bucket, const struct s3_settings *settings)
{
    for (const char *c = bucket; *c != '\0'; c++)
        if (isupper((uint8_t)*c) || *c == '_')
            return false;
    if (strcmp(settings->style, "virtual") == 0)
        return true;
    return strcmp(settings->style, "path") != 0 && settings->endpoint[0] == '\0' &&
           strchr(bucket, '.') == NULL;
}

int s3_address_make(const char *where, const struct s3_settings *settings, struct failure *failure,
                    struct s3_address *ret_address)
{
    char bucket[S3_BUCKET_BYTES_MAX + 1] = "", aws[AWS_ENDPOINT_BYTES];
    const char *endpoint = settings->endpoint[0] != '\0' ? settings->endpoint : aws;
    struct s3_address a = {0};
    int st = read_where(where, failure, bucket, &a);
    if (st == 0 && endpoint == aws)
        st = aws_endpoint("s3", settings->region, failure, aws);
    if (st == 0)
        st = read_endpoint(endpoint, bucket, goes_in_host(bucket, settings), failure, &a);
    if (st == 0)
        *ret_address = a;
    return st;
}

int s3_address_of_sts(const struct s3_settings *settings, struct failure *failure,
                      char ret_url[S3_URL_BYTES])
{
    char aws[AWS_ENDPOINT_BYTES];
    const char *endpoint = settings->sts_endpoint[0] != '\0' ? settings->sts_endpoint : aws;
    struct s3_address a;
    if (endpoint == aws && settings->endpoint[0] != '\0' &&
        strstr(settings->endpoint, AWS_DOMAIN) == NULL)
        return failure_set(failure, ST_INVALID,
                           "the store is not at AWS, so the web identity token does not go to AWS: "
                           "set AWS_ENDPOINT_URL_STS to the service that takes it.");
    int st = endpoint == aws ? aws_endpoint("sts", settings->region, failure, aws) : 0;
    if (st == 0)
        st = read_endpoint(endpoint, NULL, false, failure, &a);
    if (st == 0)
        snprintf(ret_url, S3_URL_BYTES, "%s%s/", a.origin, a.root);
    return st;
}
