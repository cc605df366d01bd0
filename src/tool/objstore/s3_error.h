/* Turns S3 error responses, which are untrusted, into the store's message plus advice. */
#pragma once

#include <stdbool.h>

#include "base/slice.h"
#include "client/failure.h"

/* Converts a non-2xx response from the store `where` to a failure. ST_NOTFOUND always means that
 * the object does not exist. ST_CLOSED means that the store is unavailable, and says nothing about
 * the object. *ret_passes: the error is transient, so a retry may succeed. */
int s3_error(const char *where, unsigned http_status, struct slice body, struct failure *failure,
             bool *ret_passes);
/* Like s3_error(), for STS at `url`. Returns ST_CLOSED if a retry may succeed, else ST_DENIED. */
int s3_error_of_sts(const char *url, unsigned http_status, struct slice body,
                    struct failure *failure);
/* Like s3_error_of_sts(), for a pod's agent. It shows a plain text, or the message in JSON, unless
 * that may hold a secret. */
int s3_error_of_agent(unsigned http_status, struct slice body, struct failure *failure);
