/* Exchanges a web identity token, such as a Kubernetes service account's, for a role's keys. It
 * calls AssumeRoleWithWebIdentity of the Security Token Service, which needs no signature. The
 * token's file is read each time, because it is replaced before the token expires. */
#pragma once

#include "objstore/http.h"
#include "objstore/s3_settings.h"

/* Makes one attempt. After ST_CLOSED or ST_TIMEOUT a retry may succeed. */
int s3_sts_keys(struct http *http, const struct s3_settings *settings, uint64_t still_ms_max,
                struct failure *failure, struct s3_keys *ret_keys);
