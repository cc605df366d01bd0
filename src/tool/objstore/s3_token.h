/* Reads the token with which a pod proves its identity. Kubernetes replaces the file before the
 * token expires, so callers read it again for each request. */
#pragma once

#include "base/buffer.h"
#include "client/failure.h"

/* Appends the file's text, without white space at its end. `kind` names the token in errors, which
 * are ST_DENIED. */
int s3_token_read(const char *kind, const char *path, struct failure *failure, struct buffer *out);
