#include "objstore/s3_address.h"

#include <ctype.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#define BUCKET_BYTES_MIN 3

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

/* http[s]://host[:port][/path] */
static int read_endpoint(const char *endpoint, struct failure *failure, struct s3_address *a)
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
    snprintf(a->host, sizeof(a->host), "%.*s", (int)len, host);
    snprintf(a->origin, sizeof(a->origin), "%s://%s", scheme == 4 ? "http" : "https", a->host);
    snprintf(a->root, sizeof(a->root), "%.*s", (int)path, host + len);
    return 0;
}

/* It becomes a part of a host's name. */
static bool is_region(const char *region)
{
    for (const char *c = region; *c != '\0'; c++)
        if (!isalnum((uint8_t)*c) && *c != '-')
            return false;
    return region[0] != '\0';
}

static int use_aws(const char *bucket, const char *region, struct failure *failure,
                   struct s3_address *a)
{
    bool in_host = strpbrk(bucket, "._") == NULL;
    for (const char *c = bucket; *c != '\0'; c++)
        in_host = in_host && !isupper((uint8_t)*c);
    if (!is_region(region))
        return failure_set(failure, ST_INVALID, "%s is not an AWS region: set AWS_REGION.", region);
    snprintf(a->host, sizeof(a->host), "%s%ss3.%s.amazonaws.com%s", in_host ? bucket : "",
             in_host ? "." : "", region, strncmp(region, "cn-", 3) == 0 ? ".cn" : "");
    snprintf(a->origin, sizeof(a->origin), "https://%s", a->host);
    snprintf(a->root, sizeof(a->root), "%s%s", in_host ? "" : "/", in_host ? "" : bucket);
    return 0;
}

int s3_address_make(const char *where, const struct s3_settings *settings, struct failure *failure,
                    struct s3_address *ret_address)
{
    char bucket[S3_BUCKET_BYTES_MAX + 1] = "";
    struct s3_address a = {0};
    int st = read_where(where, failure, bucket, &a);
    if (st == 0 && settings->endpoint[0] == '\0')
        st = use_aws(bucket, settings->region, failure, &a);
    else if (st == 0)
        st = read_endpoint(settings->endpoint, failure, &a);
    if (st < 0)
        return st;
    if (settings->endpoint[0] != '\0')
        snprintf(a.root + strlen(a.root), sizeof(a.root) - strlen(a.root), "/%s", bucket);
    *ret_address = a;
    return 0;
}
