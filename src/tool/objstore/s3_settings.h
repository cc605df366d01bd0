/* S3 credentials and endpoints. As in the AWS tools, they come from the environment, and from the
 * profile files that `aws configure` writes. A variable overrides the profile.
 *
 *   variable                                  in the profile              default
 *   AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY   these names in lower case
 *   AWS_SESSION_TOKEN                         (only with its keys)
 *   AWS_WEB_IDENTITY_TOKEN_FILE               web_identity_token_file
 *   AWS_ROLE_ARN AWS_ROLE_SESSION_NAME        role_arn role_session_name
 *                                             credential_process
 *   AWS_CONTAINER_CREDENTIALS_FULL_URI
 *   AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE
 *   AWS_CONTAINER_AUTHORIZATION_TOKEN
 *   AWS_REGION AWS_DEFAULT_REGION             region                      us-east-1
 *   AWS_ENDPOINT_URL_S3 AWS_ENDPOINT_URL      endpoint_url                AWS
 *   AWS_ENDPOINT_URL_STS AWS_ENDPOINT_URL     endpoint_url                AWS
 *   AWS_S3_ADDRESSING_STYLE                   addressing_style, below s3  auto
 *   AWS_CA_BUNDLE                             ca_bundle                   the system's
 *   AWS_SERVER_SIDE_ENCRYPTION                                            the bucket's
 *   AWS_SSE_KMS_KEY_ID
 *   AWS_PROFILE                                                           default
 *   AWS_SHARED_CREDENTIALS_FILE                                           ~/.aws/credentials
 *   AWS_CONFIG_FILE                                                       ~/.aws/config
 *
 * This module runs no program and makes no network request. No metadata service is ever used. */
#pragma once

#include "client/failure.h"
#include "objstore/s3_keys.h"

#define S3_AGENT_VARIABLE "AWS_CONTAINER_CREDENTIALS_FULL_URI"

enum s3_source { /* where the keys come from; the first configured source wins */
                 S3_KEYS_GIVEN,
                 S3_KEYS_OF_IDENTITY, /* objstore/s3_sts.h */
                 S3_KEYS_OF_PROCESS,  /* objstore/s3_process.h */
                 S3_KEYS_OF_AGENT,    /* objstore/s3_agent.h */
};

struct s3_settings { /* "": not set */
    enum s3_source source;
    struct s3_keys keys;
    char identity_file[4096], role[2049], session[65];
    char sso_role[256]; /* only for s3_settings_unused_role() */
    char process[4096];
    char agent_url[4096], agent_token_file[4096], agent_token[S3_TOKEN_BYTES];
    char region[64];
    char endpoint[512], sts_endpoint[512]; /* http[s]://... */
    char style[16];                        /* auto, path, virtual */
    char ca_file[4096];
    char encryption[16], kms_key[2049]; /* AES256, aws:kms or aws:kms:dsse; the KMS key id */
};

/* `endpoint`, unless NULL, overrides the S3 endpoint of the environment. */
int s3_settings_read(const char *endpoint, struct failure *failure,
                     struct s3_settings *ret_settings);
/* true: the settings name a role that the keys do not come from, and *warning says so. */
bool s3_settings_unused_role(const struct s3_settings *s, struct failure *warning);
