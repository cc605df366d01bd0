/* `torc certs create`: a private CA, and a certificate for each node or client.
 *
 * Keys are ECDSA P-256, in files of mode 0600. A certificate is valid for both ends of a
 * connection, since nodes also connect to each other. It has the extensions that strict verifiers
 * require (RFC 5280). No file is overwritten, and a run that fails removes those that it wrote.
 * Runs in one directory take turns. */
#pragma once

#include "client/args.h"

#define CERTS_DAYS_MAX 3650 /* also the lifetime of a new CA */

/* Returns the exit code. */
int certs_run(const struct args *args);
