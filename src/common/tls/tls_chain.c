#include "tls/tls_chain.h"

#include <openssl/x509v3.h>
#include <time.h>

#include "base/check.h"

static int64_t expiry_s(const X509 *cert)
{
    struct tm at;
    return ASN1_TIME_to_tm(X509_get0_notAfter(cert), &at) == 1 ? (int64_t)timegm(&at) : 0;
}

/* Returns the issuer of `cert` that expires last, or NULL if `certs` has none. */
static X509 *issuer_among(const STACK_OF(X509) * certs, X509 *cert)
{
    X509 *best = NULL;
    for (int i = 0; i < sk_X509_num(certs); i++) {
        X509 *ca = sk_X509_value(certs, i);
        if (X509_check_issued(ca, cert) == X509_V_OK &&
            (best == NULL || expiry_s(ca) > expiry_s(best)) &&
            X509_verify(cert, X509_get0_pubkey(ca)) == 1)
            best = ca;
    }
    return best;
}

int64_t tls_chain_expires_s(const STACK_OF(X509) * chain, const STACK_OF(X509) * cas)
{
    CHECK(sk_X509_num(chain) > 0);
    int64_t first_s = INT64_MAX;
    for (int i = 0; i < sk_X509_num(chain); i++) {
        X509 *cert = sk_X509_value(chain, i);
        /* The depth is limited, since cross-signed CAs can form a cycle. */
        for (unsigned depth = 0; cert != NULL && depth <= TLS_CHAIN_MAX; depth++) {
            first_s = expiry_s(cert) < first_s ? expiry_s(cert) : first_s;
            cert = X509_self_signed(cert, 0) == 1 ? NULL : issuer_among(cas, cert);
        }
    }
    return first_s;
}

/* The first lookup sorts the list. */
void tls_chain_prepare(X509_CRL *list)
{
    ASN1_INTEGER *any = ASN1_INTEGER_new();
    CHECK(any != NULL);
    X509_CRL_get0_by_serial(list, NULL, any);
    ASN1_INTEGER_free(any);
}

bool tls_chain_revoked(const STACK_OF(X509) * chain, const STACK_OF(X509_CRL) * lists)
{
    for (int list = 0; list < sk_X509_CRL_num(lists); list++)
        for (int i = 0; i < sk_X509_num(chain); i++)
            if (X509_CRL_get0_by_cert(sk_X509_CRL_value(lists, list), NULL,
                                      sk_X509_value(chain, i)) == 1)
                return true;
    return false;
}
