/* What the files of src/common/tls share. */
#pragma once

#include <openssl/ssl.h>

#include "tls/tls_context.h"

SSL_CTX *tls_context_ssl(const struct tls_context *context);
const STACK_OF(X509_CRL) * tls_context_lists(const struct tls_context *context);
/* Returns the reason for OpenSSL's last error, or NULL. Clears the error queue. */
const char *tls_reason(void);
