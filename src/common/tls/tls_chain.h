/* What OpenSSL's verification leaves open about a chain of certificates: when it expires, and
 * whether a revocation list (CRL) names one of them. Pure functions; a NULL stack is an empty one.
 *
 * The lists come from the file of the trusted CAs, and are trusted as that file is. So a list
 * applies by its issuer's name, also where that issuer is above the trusted CA, and also after its
 * nextUpdate. A CA without a list has revoked nothing. OpenSSL's own check would refuse every
 * certificate in these three cases. */
#pragma once

#include <openssl/x509.h>
#include <stdbool.h>
#include <stdint.h>

#define TLS_CHAIN_MAX 10 /* certificates between a node's own and the CA */

/* Returns the earliest expiry, in Unix time, in `chain` (the node's certificate first) and its
 * issuers among `cas`. For a CA that was renewed with the same key, the later expiry counts. */
int64_t tls_chain_expires_s(const STACK_OF(X509) * chain, const STACK_OF(X509) * cas);

/* Once for each list, before several threads use it. */
void tls_chain_prepare(X509_CRL *list);
bool tls_chain_revoked(const STACK_OF(X509) * chain, const STACK_OF(X509_CRL) * lists);
