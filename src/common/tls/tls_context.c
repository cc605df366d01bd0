#include "tls/tls_context.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "base/text.h"
#include "tls/tls_chain.h"
#include "tls/tls_private.h"

#define CAS_MAX 1000

enum { CERT, KEY, CA, FILES };

struct tls_context {
    SSL_CTX *ssl;
    struct buffer files[FILES];
    STACK_OF(X509) * chain; /* the leaf certificate first */
    STACK_OF(X509) * cas;
    STACK_OF(X509_CRL) * lists; /* revocation lists */
    int64_t expires_s;
    atomic_uint references;
};

/* The setting or flag that names each file, for error messages. */
static const char *const names[TLS_ROLES][FILES] = {
    [TLS_FOR_CLIENTS] = {"tls-cert-file", "tls-key-file", "tls-ca-cert-file"},
    [TLS_FOR_NODES] = {"tls-cert-file", "tls-key-file", "peer-tls-ca-cert-file"},
    [TLS_AS_CLIENT] = {"--cert", "--key", "--cacert"},
};

const char *tls_reason(void)
{
    unsigned long last = ERR_peek_last_error();
    const char *reason = last == 0 ? NULL : ERR_reason_error_string(last);
    ERR_clear_error();
    return reason;
}

/* --- files --- */

static int read_all(int fd, struct buffer *out)
{
    while (out->len <= TLS_FILE_BYTES_MAX) {
        ssize_t n = read(fd, buffer_reserve(out, 4096), 4096);
        if (n == 0)
            return 0;
        if (n < 0 && errno != EINTR)
            return -errno;
        out->len += n > 0 ? (size_t)n : 0;
    }
    return -EFBIG;
}

/* Replaces a file's bytes with what OpenSSL reads as PEM: UTF-8 with LF. */
static int decode(struct buffer *file, char why[TEXT_WHY_BYTES])
{
    struct buffer text = {0};
    int st = text_decode(buffer_slice(file), &text, why);
    buffer_clear(file);
    for (struct slice rest = buffer_slice(&text); rest.len > 0;) {
        buffer_append_slice(file, text_line(&rest));
        buffer_append_u8(file, '\n');
    }
    buffer_wipe(&text);
    return st;
}

/* Reads only regular files, since a pipe could block. */
static int file_read(const char *name, const char *path, struct buffer *out,
                     char error[TLS_ERROR_BYTES])
{
    struct stat is;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    int err = fd < 0 || fstat(fd, &is) < 0 ? errno : S_ISREG(is.st_mode) ? 0 : EINVAL;
    if (err == 0)
        err = -read_all(fd, out);
    if (fd >= 0)
        close(fd);
    char why[TEXT_WHY_BYTES];
    int st = err == 0 ? decode(out, why) : status_from_errno(err);
    if (st < 0)
        snprintf(error, TLS_ERROR_BYTES, "%s: can't read %.300s: %s", name, path,
                 err == 0        ? why
                 : err == EINVAL ? "it is not a file"
                                 : strerror(err));
    return st;
}

static int no_password(char *to, int size, int writing, void *ctx)
{
    *(bool *)ctx = true; /* records that the key needs a password */
    return -1;
}

/* Returns NULL at the end, or if the certificate is malformed. */
static X509 *next_cert(BIO *text)
{
    return PEM_read_bio_X509(text, NULL, NULL, NULL);
}

/* Whether PEM parsing stopped at the end of the input, and not at a damaged entry. */
static bool ended_well(void)
{
    unsigned long last = ERR_peek_last_error();
    bool well = ERR_GET_LIB(last) == ERR_LIB_PEM && ERR_GET_REASON(last) == PEM_R_NO_START_LINE;
    ERR_clear_error();
    return well;
}

/* --- certificate, key, CAs --- */

static int use_cert(struct tls_context *c, const char *name, const char *path,
                    char error[TLS_ERROR_BYTES])
{
    BIO *text = BIO_new_mem_buf(c->files[CERT].data, (int)c->files[CERT].len);
    X509 *cert = next_cert(text);
    bool good = cert != NULL && SSL_CTX_use_certificate(c->ssl, cert) == 1;
    const char *reason = good ? NULL : tls_reason();
    if (cert != NULL)
        CHECK(sk_X509_push(c->chain, cert) > 0);
    for (unsigned i = 0; good && (cert = next_cert(text)) != NULL; i++) {
        CHECK(sk_X509_push(c->chain, cert) > 0);
        good = i < TLS_CHAIN_MAX && SSL_CTX_add1_chain_cert(c->ssl, cert) == 1;
    }
    good = good && ended_well();
    BIO_free(text);
    if (good)
        return 0;
    snprintf(error, TLS_ERROR_BYTES,
             "%s: %.300s has no certificate that can be used (%s): it must be PEM, the node's own "
             "first, then at most %d that lead to the CA",
             name, path, reason != NULL ? reason : "one of them is damaged", TLS_CHAIN_MAX);
    return ST_INVALID;
}

static int use_key(struct tls_context *c, const char *const role[FILES], const char *cert_path,
                   const char *path, char error[TLS_ERROR_BYTES])
{
    const struct buffer *from = path[0] != '\0' ? &c->files[KEY] : &c->files[CERT];
    const char *name = path[0] != '\0' ? role[KEY] : role[CERT];
    bool locked = false;
    BIO *text = BIO_new_mem_buf(from->data, (int)from->len);
    EVP_PKEY *key = PEM_read_bio_PrivateKey(text, NULL, no_password, &locked);
    bool fits = key != NULL && SSL_CTX_use_PrivateKey(c->ssl, key) == 1 &&
                SSL_CTX_check_private_key(c->ssl) == 1;
    BIO_free(text);
    ERR_clear_error();
    if (!fits && locked)
        snprintf(error, TLS_ERROR_BYTES,
                 "%s: the key in %.300s asks for a password: store it without one, readable for "
                 "this user only (openssl pkey -in KEY -out NEW)",
                 name, path[0] != '\0' ? path : cert_path);
    else if (!fits && key == NULL)
        snprintf(error, TLS_ERROR_BYTES, "%s: %.300s has no private key in PEM%s%s", name,
                 path[0] != '\0' ? path : cert_path, path[0] != '\0' ? "" : ": name its file in ",
                 path[0] != '\0' ? "" : role[KEY]);
    else if (!fits)
        snprintf(error, TLS_ERROR_BYTES, "%s: the key does not belong to the certificate in %.300s",
                 name, cert_path);
    EVP_PKEY_free(key);
    return fits ? 0 : ST_INVALID;
}

static int use_cas(struct tls_context *c, const char *name, const char *path,
                   char error[TLS_ERROR_BYTES])
{
    BIO *text = BIO_new_mem_buf(c->files[CA].data, (int)c->files[CA].len);
    X509_STORE *store = SSL_CTX_get_cert_store(c->ssl);
    unsigned count = 0;
    bool good = true;
    for (X509 *ca; good && count < CAS_MAX && (ca = next_cert(text)) != NULL; count++) {
        CHECK(sk_X509_push(c->cas, ca) > 0);
        good = X509_STORE_add_cert(store, ca) == 1 && SSL_CTX_add_client_CA(c->ssl, ca) == 1;
    }
    good = good && ended_well() && count > 0;
    BIO_free(text);
    ERR_clear_error();
    if (good)
        return 0;
    snprintf(error, TLS_ERROR_BYTES, "%s: %.300s holds no certificates in PEM, or a damaged one",
             name, path);
    return ST_INVALID;
}

static int use_lists(struct tls_context *c, const char *name, const char *path,
                     char error[TLS_ERROR_BYTES])
{
    BIO *text = BIO_new_mem_buf(c->files[CA].data, (int)c->files[CA].len);
    for (X509_CRL *list; (list = PEM_read_bio_X509_CRL(text, NULL, NULL, NULL)) != NULL;) {
        tls_chain_prepare(list);
        CHECK(sk_X509_CRL_push(c->lists, list) > 0);
    }
    bool good = ended_well();
    BIO_free(text);
    if (good)
        return 0;
    snprintf(error, TLS_ERROR_BYTES, "%s: %.300s holds a damaged revocation list", name, path);
    return ST_INVALID;
}

/* OpenSSL knows only the CA path of the distribution that built it, but a static binary also runs
 * on other distributions. */
static void use_system_cas(struct tls_context *c)
{
    static const char *const bundles[] = {
        "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Arch */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Fedora, RHEL */
        "/etc/pki/tls/certs/ca-bundle.crt",                  /* older RHEL, Amazon Linux */
        "/etc/ssl/ca-bundle.pem",                            /* SUSE */
        "/etc/ssl/cert.pem",                                 /* Alpine */
    };
    SSL_CTX_set_default_verify_paths(c->ssl);
    bool found = getenv(X509_get_default_cert_file_env()) != NULL ||
                 getenv(X509_get_default_cert_dir_env()) != NULL ||
                 access(X509_get_default_cert_file(), R_OK) == 0;
    for (size_t i = 0; i < ARRAY_SIZE(bundles) && !found; i++)
        found = SSL_CTX_load_verify_file(c->ssl, bundles[i]) == 1;
}

/* --- the context --- */

/* Disables TLS 1.2 tickets: a stolen ticket key would decrypt past traffic. Called once the version
 * is negotiated. */
static int on_cert(SSL *ssl, void *ctx)
{
    if (SSL_version(ssl) < TLS1_3_VERSION)
        SSL_set_options(ssl, SSL_OP_NO_TICKET);
    return 1;
}

/* A connection's app data is the protocol to select, in ALPN wire format, or NULL. */
static int on_alpn(SSL *ssl, const uint8_t **ret_name, uint8_t *ret_len, const uint8_t *offered,
                   unsigned offered_len, void *ctx)
{
    const uint8_t *own = SSL_get_app_data(ssl);
    bool agreed = own != NULL && offered_len > 0 &&
                  SSL_select_next_proto((uint8_t **)ret_name, ret_len, own, own[0] + 1u, offered,
                                        offered_len) == OPENSSL_NPN_NEGOTIATED;
    return agreed ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_NOACK;
}

static int on_verify_expired(int good, X509_STORE_CTX *chain)
{
    if (!good && X509_STORE_CTX_get_error(chain) == X509_V_ERR_CERT_HAS_EXPIRED) {
        X509_STORE_CTX_set_error(chain, X509_V_OK);
        return 1;
    }
    return good;
}

static int on_verify(X509_STORE_CTX *verifying, void *ctx)
{
    const struct tls_context *c = ctx;
    if (X509_verify_cert(verifying) != 1)
        return 0;
    if (!tls_chain_revoked(X509_STORE_CTX_get0_chain(verifying), c->lists))
        return 1;
    X509_STORE_CTX_set_error(verifying, X509_V_ERR_CERT_REVOKED);
    return 0;
}

static SSL_CTX *ssl_make(const struct tls_options *o)
{
    SSL_CTX *ssl = SSL_CTX_new(TLS_method());
    CHECK(ssl != NULL);
    SSL_CTX_set_min_proto_version(ssl, o->role == TLS_FOR_NODES ? TLS1_3_VERSION : TLS1_2_VERSION);
    SSL_CTX_set_cipher_list(ssl, "ECDHE+AESGCM:ECDHE+CHACHA20");
    SSL_CTX_set_options(ssl, SSL_OP_NO_RENEGOTIATION | SSL_OP_IGNORE_UNEXPECTED_EOF |
                                 SSL_OP_NO_COMPRESSION | SSL_OP_CIPHER_SERVER_PREFERENCE |
                                 SSL_OP_PRIORITIZE_CHACHA);
    SSL_CTX_set_mode(ssl, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ENABLE_PARTIAL_WRITE |
                              SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_cert_cb(ssl, on_cert, NULL);
    SSL_CTX_set_alpn_select_cb(ssl, on_alpn, NULL);
    int verify = o->ask == TLS_ASK_NO ? SSL_VERIFY_NONE : SSL_VERIFY_PEER;
    if (o->ask == TLS_ASK_YES)
        verify |= SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
    SSL_CTX_set_verify(ssl, verify, o->accept_expired ? on_verify_expired : NULL);
    /* A trusted CA need not be a root. */
    X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(ssl), X509_V_FLAG_PARTIAL_CHAIN);
    if (o->role == TLS_FOR_NODES) /* nodes also use their server certificates as clients */
        SSL_CTX_set_purpose(ssl, X509_PURPOSE_ANY);
    if (o->ask != TLS_ASK_NO || o->role == TLS_FOR_NODES) {
        SSL_CTX_set_options(ssl, SSL_OP_NO_TICKET);
        SSL_CTX_set_num_tickets(ssl, 0);
    } else {
        SSL_CTX_set_num_tickets(ssl, 1);
    }
    return ssl;
}

static int load(struct tls_context *c, const struct tls_options *o, char error[TLS_ERROR_BYTES])
{
    const char *const *name = names[o->role];
    const char *const paths[FILES] = {o->cert_file, o->key_file, o->ca_file};
    int st = 0;
    for (unsigned i = 0; st == 0 && i < FILES; i++)
        if (paths[i][0] != '\0')
            st = file_read(name[i], paths[i], &c->files[i], error);
    if (st == 0 && paths[CERT][0] != '\0') {
        st = use_cert(c, name[CERT], paths[CERT], error);
        if (st == 0)
            st = use_key(c, name, paths[CERT], paths[KEY], error);
    }
    if (st == 0 && paths[CA][0] != '\0') {
        st = use_cas(c, name[CA], paths[CA], error);
        if (st == 0)
            st = use_lists(c, name[CA], paths[CA], error);
    } else if (st == 0 && o->role == TLS_AS_CLIENT && o->ask != TLS_ASK_NO) {
        use_system_cas(c);
    }
    if (st == 0 && paths[CERT][0] != '\0')
        c->expires_s = tls_chain_expires_s(c->chain, c->cas);
    ERR_clear_error();
    return st;
}

int tls_context_load(const struct tls_options *options, struct tls_context **ret_context,
                     char error[TLS_ERROR_BYTES])
{
    struct tls_context *c = mem_zalloc(sizeof(*c));
    ERR_clear_error();
    c->ssl = ssl_make(options);
    c->chain = sk_X509_new_null();
    c->cas = sk_X509_new_null();
    c->lists = sk_X509_CRL_new_null();
    SSL_CTX_set_cert_verify_callback(c->ssl, on_verify, c);
    c->references = 1;
    int st = load(c, options, error);
    if (st < 0) {
        tls_context_unref(c);
        return st;
    }
    *ret_context = c;
    return 0;
}

struct tls_context *tls_context_ref(struct tls_context *c)
{
    atomic_fetch_add_explicit(&c->references, 1, memory_order_relaxed);
    return c;
}

void tls_context_unref(struct tls_context *c)
{
    if (c == NULL || atomic_fetch_sub_explicit(&c->references, 1, memory_order_acq_rel) > 1)
        return;
    SSL_CTX_free(c->ssl);
    sk_X509_pop_free(c->chain, X509_free);
    sk_X509_pop_free(c->cas, X509_free);
    sk_X509_CRL_pop_free(c->lists, X509_CRL_free);
    for (unsigned i = 0; i < FILES; i++) {
        buffer_wipe(&c->files[i]); /* may hold a private key */
    }
    free(c);
}

bool tls_context_same(const struct tls_context *a, const struct tls_context *b)
{
    bool same = true;
    for (unsigned i = 0; i < FILES; i++)
        same = same && slice_equal(buffer_slice(&a->files[i]), buffer_slice(&b->files[i]));
    return same;
}

int64_t tls_context_expires_s(const struct tls_context *c)
{
    return c->expires_s;
}

const STACK_OF(X509_CRL) * tls_context_lists(const struct tls_context *c)
{
    return c->lists;
}

SSL_CTX *tls_context_ssl(const struct tls_context *c)
{
    return c->ssl;
}
