#include "client/secure.h"

#include <string.h>

static const char *text(const char *given)
{
    return given != NULL ? given : "";
}

#define EXPIRED "certificate has expired" /* as OpenSSL says it */

int secure_load(const struct secure *secure, struct failure *failure,
                struct tls_context **ret_context)
{
    char error[TLS_ERROR_BYTES];
    struct tls_options options = {
        .role = TLS_AS_CLIENT,
        .cert_file = text(secure->cert_file),
        .key_file = text(secure->key_file),
        .ca_file = text(secure->ca_file),
        .ask = secure->insecure ? TLS_ASK_NO : TLS_ASK_YES,
    };
    int st = tls_context_load(&options, ret_context, error);
    return st < 0 ? failure_set(failure, st, "%s.", error) : 0;
}

int secure_create(const struct secure *secure, const char *host, struct failure *failure,
                  struct tls **ret_tls)
{
    struct tls_context *context = NULL;
    if (secure->context != NULL) {
        context = tls_context_ref(secure->context);
    } else {
        int st = secure_load(secure, failure, &context);
        if (st < 0)
            return st;
    }
    host = secure->name != NULL ? secure->name : host;
    *ret_tls = tls_create_client(context, secure->insecure ? NULL : host);
    tls_context_unref(context);
    return 0;
}

int secure_refused(const struct tls *tls, const char *name, struct failure *failure)
{
    const char *why = tls_error(tls);
    if (strstr(why, "wrong version number") != NULL)
        return failure_set(
            failure, ST_PROTOCOL,
            "%s speaks no TLS: leave out --tls, --cacert and --cert, and unset TORC_CACERT.", name);
    /* A TLS alert is a refusal by the server, so the client's trust settings can't fix it. */
    bool alert = strstr(why, "alert") != NULL;
    if (alert && (strstr(why, "unknown ca") != NULL || strstr(why, "decrypt error") != NULL))
        return failure_set(failure, ST_DENIED,
                           "%s refuses this client's certificate (%s): --cert has to be from a CA "
                           "in the server's tls-ca-cert-file.",
                           name, why);
    if (alert && (strstr(why, "revoked") != NULL || strstr(why, "expired") != NULL))
        return failure_set(failure, ST_DENIED,
                           "%s refuses this client's certificate (%s): get a new one for --cert.",
                           name, why);
    if (alert && strstr(why, "certificate") != NULL)
        return failure_set(
            failure, ST_DENIED,
            "%s refuses this client's certificate, or asks for one (%s): give it with "
            "--cert and --key.",
            name, why);
    if (alert)
        return failure_set(failure, ST_PROTOCOL,
                           "%s refuses this client (%s). It may ask for a certificate (--cert and "
                           "--key), or for another version of TLS.",
                           name, why);
    if (strcmp(why, EXPIRED) == 0)
        return failure_set(failure, ST_PROTOCOL,
                           "%s can't be trusted: " EXPIRED ". Renew the server's certificate, or "
                           "its CA; --insecure trusts any server.",
                           name);
    return failure_set(failure, ST_PROTOCOL,
                       "%s can't be trusted: %s. Its certificate has to be for that name or "
                       "address, and from a CA that --cacert names; --insecure trusts any server.",
                       name, why);
}

bool secure_is_expired(const struct failure *failure)
{
    return failure->status == ST_PROTOCOL && strstr(failure->text, ": " EXPIRED ".") != NULL;
}
