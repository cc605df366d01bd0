/* Maps s3://bucket/prefix to the URL of its requests.
 *
 *   https://bucket.s3.eu-west-1.amazonaws.com/prefix/name    AWS
 *   https://s3.eu-west-1.amazonaws.com/my.bucket/prefix/name a dot in the bucket's name
 *   http://127.0.0.1:9000/bucket/prefix/name                 another endpoint
 *   https://bucket.store.example/prefix/name                 another endpoint, style "virtual"
 *
 * AWS certificates don't match a host that starts with a dotted bucket name. In any style the
 * bucket goes in the path if its name is invalid in a host name, or the endpoint is an IP address.
 *
 * The functions are pure. */
#pragma once

#include "objstore/s3_settings.h"

#define S3_SCHEME           "s3://"
#define S3_BUCKET_BYTES_MAX 255
#define S3_PREFIX_BYTES_MAX 800 /* of an S3 key's 1024 bytes; the rest is for object names */
#define S3_URL_BYTES        2048

struct s3_address {
    char origin[800];                     /* http[s]://host[:port] */
    char host[776];                       /* with the port, as in the Host header */
    char root[1024];                      /* start of all URL paths; encoded, no trailing slash */
    char prefix[S3_PREFIX_BYTES_MAX + 2]; /* start of all keys: "", or ending in a slash */
};

int s3_address_make(const char *where, const struct s3_settings *settings, struct failure *failure,
                    struct s3_address *ret_address);
/* Makes the URL that a web identity token is sent to. It is AWS STS only for a bucket at AWS. */
int s3_address_of_sts(const struct s3_settings *settings, struct failure *failure,
                      char ret_url[S3_URL_BYTES]);
/* Returns the part of an address that errors may show: it omits any user and password. */
const char *s3_address_public(const char *address);
