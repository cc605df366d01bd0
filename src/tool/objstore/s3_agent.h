/* Gets the keys of a pod's role from the agent at AWS_CONTAINER_CREDENTIALS_FULL_URI, as EKS Pod
 * Identity provides them ("Container credential provider", AWS SDKs and Tools Reference Guide).
 * The request is a GET whose Authorization header is the pod's token.
 *
 * The token goes only to that URL: there is no default address, proxy or redirect. */
#pragma once

#include "objstore/s3_settings.h"

/* The rule of the AWS SDKs: HTTPS may go to any host, and HTTP only to loopback or to the addresses
 * of the ECS and EKS agents. Pure: it resolves no name, and knows only `localhost`. */
bool s3_agent_url_allowed(const char *url);

/* Makes one attempt. After ST_CLOSED or ST_TIMEOUT a retry may succeed. */
int s3_agent_keys(const struct s3_settings *settings, uint64_t still_ms_max,
                  struct failure *failure, struct s3_keys *ret_keys);
