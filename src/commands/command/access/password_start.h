/* What a member knows of the cluster's password when it starts, before it has any state. It is
 * stored in the cold tier:
 *
 *   u64 epoch | digest of the setting | 0 | digest of the cluster's password | 0 */
#pragma once

#include "acl/user.h"
#include "cluster/state/cluster_password.h"

#define PASSWORD_START_NAME "password"

struct password_start {
    uint64_t epoch; /* of the cluster's password; 0: this directory has seen none */
    char digest[CLUSTER_DIGEST_BYTES];
    char setting[CLUSTER_DIGEST_BYTES]; /* of this start; the one before, if only the setting is
                                           empty */
    bool edited;                        /* it differs from that of the last start */
};

void password_digest(const char *setting, char ret_digest[CLUSTER_DIGEST_BYTES]);
/* A value for `shared` of struct users. It needs no password if `digest` is "". Otherwise it has
 * that one first, and `second` unless this is "". */
struct user *password_user(const char *digest, const char *second);

void password_start_encode(const struct password_start *start, struct buffer *out);
/* `stored` is empty if nothing is. ST_CORRUPT. */
int password_start_decode(struct slice stored, const char *setting,
                          struct password_start *ret_start);
