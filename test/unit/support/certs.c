#include "support/certs.h"

#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"

#define PATHS 8
#define DAY_S 86400L

static const char *const files[] = {"ca.pem",    "other-ca.pem", "node.pem",
                                    "node.crt",  "node.key",     "client.pem",
                                    "other.pem", "expired.pem",  "damaged.pem"};

const char *certs_path(const struct certs *certs, const char *name)
{
    static char paths[PATHS][CERTS_PATH_MAX];
    static unsigned next;
    char *path = paths[next++ % PATHS];
    snprintf(path, CERTS_PATH_MAX, "%s/%s", certs->dir, name);
    return path;
}

struct identity {
    X509 *cert;
    EVP_PKEY *key;
};

static void extend(X509 *cert, int nid, const char *value)
{
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, NULL, nid, value);
    CHECK(extension != NULL);
    CHECK(X509_add_ext(cert, extension, -1) == 1);
    X509_EXTENSION_free(extension);
}

/* A NULL `issuer` makes a self-signed CA certificate. */
static struct identity make(const char *name, const struct identity *issuer, long days)
{
    static long serial = 1;
    struct identity made = {X509_new(), EVP_EC_gen("P-256")};
    X509_set_version(made.cert, 2);
    ASN1_INTEGER_set(X509_get_serialNumber(made.cert), serial++);
    X509_gmtime_adj(X509_getm_notBefore(made.cert), -30 * DAY_S);
    X509_gmtime_adj(X509_getm_notAfter(made.cert), days * DAY_S);
    X509_set_pubkey(made.cert, made.key);
    X509_NAME_add_entry_by_txt(X509_get_subject_name(made.cert), "CN", MBSTRING_ASC,
                               (const uint8_t *)name, -1, -1, 0);
    X509_set_issuer_name(made.cert,
                         X509_get_subject_name(issuer != NULL ? issuer->cert : made.cert));
    if (issuer == NULL)
        extend(made.cert, NID_basic_constraints, "critical,CA:TRUE");
    else
        extend(made.cert, NID_subject_alt_name, "DNS:localhost,IP:127.0.0.1,IP:::1");
    CHECK(X509_sign(made.cert, issuer != NULL ? issuer->key : made.key, EVP_sha256()) > 0);
    return made;
}

static void write_pem(const struct certs *certs, const char *name, X509 *cert, EVP_PKEY *key)
{
    FILE *file = fopen(certs_path(certs, name), "we");
    CHECK(file != NULL);
    if (cert != NULL)
        CHECK(PEM_write_X509(file, cert) == 1);
    if (key != NULL)
        CHECK(PEM_write_PrivateKey(file, key, NULL, NULL, 0, NULL, NULL) == 1);
    fclose(file);
}

static void drop(struct identity *identity)
{
    X509_free(identity->cert);
    EVP_PKEY_free(identity->key);
}

static void make_signed(const struct certs *certs, const char *file, const struct identity *ca,
                        long days)
{
    struct identity made = make(file, ca, days);
    write_pem(certs, file, made.cert, made.key);
    if (strcmp(file, "node.pem") == 0) {
        write_pem(certs, "node.crt", made.cert, NULL);
        write_pem(certs, "node.key", NULL, made.key);
    }
    drop(&made);
}

void certs_make(struct certs *certs)
{
    snprintf(certs->dir, sizeof(certs->dir), "/tmp/torc-certs-XXXXXX");
    CHECK(mkdtemp(certs->dir) != NULL);
    struct identity ca = make("Test CA", NULL, 30), other = make("Other CA", NULL, 30);
    write_pem(certs, "ca.pem", ca.cert, NULL);
    write_pem(certs, "other-ca.pem", other.cert, NULL);
    make_signed(certs, "node.pem", &ca, 20);
    make_signed(certs, "client.pem", &ca, 20);
    make_signed(certs, "expired.pem", &ca, -1);
    make_signed(certs, "other.pem", &other, 20);
    drop(&ca);
    drop(&other);
}

void certs_remove(struct certs *certs)
{
    for (unsigned i = 0; i < sizeof(files) / sizeof(*files); i++)
        unlink(certs_path(certs, files[i]));
    rmdir(certs->dir);
}
