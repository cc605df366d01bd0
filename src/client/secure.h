/* TLS to a server, as the options of torc ask for it. */
#pragma once

#include <stdbool.h>

#include "client/failure.h"
#include "tls/tls.h"

/* A plain value; texts are not owned, NULL: not given. */
struct secure {
    bool on;
    bool insecure; /* whoever answers is taken for the server */
    const char *ca_file, *cert_file, *key_file;
    struct tls_context *context; /* of secure_load(), for many connections; NULL: each reads the
                                  * files */
};

/* Reads the files; the reference is the caller's. */
int secure_load(const struct secure *secure, struct failure *failure,
                struct tls_context **ret_context);

/* The client's side of a connection to `host`; `secure` is on. */
int secure_create(const struct secure *secure, const char *host, struct failure *failure,
                  struct tls **ret_tls);
/* Says why tls_handshake() has failed with the server `name`. */
int secure_refused(const struct tls *tls, const char *name, struct failure *failure);
