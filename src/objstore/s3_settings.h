/* Whose bucket it is and where: what the tools of AWS take from the environment, and from the
 * profile files that `aws configure` writes.
 *
 *   AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY     else from the profile, with the token
 *   AWS_SESSION_TOKEN
 *   AWS_REGION AWS_DEFAULT_REGION               else from the profile, else us-east-1
 *   AWS_ENDPOINT_URL_S3 AWS_ENDPOINT_URL        else from the profile, else AWS
 *   AWS_PROFILE                                 else "default"
 *   AWS_SHARED_CREDENTIALS_FILE                 else ~/.aws/credentials
 *   AWS_CONFIG_FILE                             else ~/.aws/config
 *   AWS_CA_BUNDLE                               else the system's
 *
 * Nothing is asked of the network: no metadata service, no single sign-on. */
#pragma once

#include "client/failure.h"

#define S3_KEY_BYTES   256
#define S3_TOKEN_BYTES 8192

struct s3_settings {
    char key_id[S3_KEY_BYTES], secret[S3_KEY_BYTES];
    char token[S3_TOKEN_BYTES]; /* "": there is none */
    char region[64];
    char endpoint[512]; /* http[s]://...; "": AWS */
    char ca_file[4096]; /* "": the system's */
};

/* `endpoint`: NULL, or what goes before the environment's. */
int s3_settings_read(const char *endpoint, struct failure *failure,
                     struct s3_settings *ret_settings);
