/* Gets keys from a profile's credential_process. The command runs in /bin/sh with torc's stdin and
 * stderr, so that it can prompt the user and print errors. */
#pragma once

#include "client/failure.h"
#include "objstore/s3_keys.h"

/* The command is killed after timeout_ms (0: never), or on an interrupt. An interrupt returns
 * ST_AGAIN, and other failures ST_DENIED. */
int s3_process_keys(const char *command, uint64_t timeout_ms, struct failure *failure,
                    struct s3_keys *ret_keys);
