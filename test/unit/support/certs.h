/* Test certificates, generated in a temporary directory.
 *
 *   ca.pem, other-ca.pem      two CAs
 *   node.pem                  signed by ca.pem, for localhost, 127.0.0.1 and ::1
 *   client.pem, expired.pem   signed by ca.pem
 *   other.pem                 signed by other-ca.pem
 *
 * All files except the CAs' include the private key. node.crt and node.key are node.pem's parts. */
#pragma once

#define CERTS_PATH_MAX 128

struct certs {
    char dir[64];
};

void certs_make(struct certs *certs);
void certs_remove(struct certs *certs);
/* Returns the path of one of the files. It stays valid for the next few calls. */
const char *certs_path(const struct certs *certs, const char *name);
