#include "tls/tls.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "tls/tls_chain.h"
#include "tls/tls_private.h"

#define OUTPUT_KEEP_BYTES 4096        /* largest output buffer that an idle connection keeps */
#define AHEAD_BYTES       (64u << 10) /* encrypted ahead of a socket */

struct tls {
    SSL *ssl;
    struct tls_context *context;
    struct slice in;    /* input that is not consumed yet */
    struct buffer kept; /* backs `in` after tls_keep() */
    bool in_ended;
    struct buffer out;
    size_t out_sent;
    const char *error;
    bool refused;
};

/* --- the BIO that replaces the socket --- */

static int bio_write(BIO *bio, const char *data, int len)
{
    struct tls *t = BIO_get_data(bio);
    buffer_append(&t->out, data, (size_t)len);
    return len; /* always succeeds, so SSL_write() never needs a retry */
}

static int bio_read(BIO *bio, char *to, int len)
{
    struct tls *t = BIO_get_data(bio);
    size_t n = t->in.len < (size_t)len ? t->in.len : (size_t)len;
    BIO_clear_retry_flags(bio);
    if (n == 0 && !t->in_ended) {
        BIO_set_retry_read(bio);
        return -1;
    }
    if (n > 0)
        memcpy(to, t->in.data, n);
    t->in = slice_make(t->in.data + n, t->in.len - n);
    return (int)n;
}

static long bio_ctrl(BIO *bio, int command, long number, void *pointer)
{
    const struct tls *t = BIO_get_data(bio);
    if (command == BIO_CTRL_EOF)
        return t->in_ended && t->in.len == 0;
    return command == BIO_CTRL_FLUSH;
}

static BIO_METHOD *bio_method;

static void bio_method_make(void)
{
    bio_method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "torc");
    CHECK(bio_method != NULL);
    BIO_meth_set_write(bio_method, bio_write);
    BIO_meth_set_read(bio_method, bio_read);
    BIO_meth_set_ctrl(bio_method, bio_ctrl);
}

/* --- lifecycle --- */

static struct tls *create(struct tls_context *context)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, bio_method_make);
    struct tls *t = mem_zalloc(sizeof(*t));
    BIO *bio = BIO_new(bio_method);
    t->context = tls_context_ref(context);
    t->ssl = SSL_new(tls_context_ssl(context));
    CHECK(bio != NULL);
    CHECK(t->ssl != NULL);
    BIO_set_data(bio, t);
    BIO_set_init(bio, 1);
    SSL_set_bio(t->ssl, bio, bio);
    return t;
}

struct tls *tls_create_server(struct tls_context *context)
{
    struct tls *t = create(context);
    SSL_set_accept_state(t->ssl);
    return t;
}

void tls_select_h2(struct tls *t)
{
    SSL_set_app_data(t->ssl, "\2h2");
}

struct tls *tls_create_client(struct tls_context *context, const char *host)
{
    struct tls *t = create(context);
    uint8_t address[sizeof(struct in6_addr)];
    SSL_set_connect_state(t->ssl);
    if (host == NULL)
        return t;
    if (inet_pton(AF_INET, host, address) == 1 || inet_pton(AF_INET6, host, address) == 1) {
        X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(t->ssl), host);
    } else {
        SSL_set_tlsext_host_name(t->ssl, host);
        SSL_set1_host(t->ssl, host);
    }
    return t;
}

void tls_free(struct tls *t)
{
    if (t == NULL)
        return;
    SSL_free(t->ssl);
    tls_context_unref(t->context);
    buffer_free(&t->kept);
    buffer_free(&t->out);
    free(t);
}

/* --- input --- */

void tls_feed(struct tls *t, struct slice bytes)
{
    CHECK(t->in.len == 0);
    t->in = bytes;
}

void tls_keep(struct tls *t)
{
    if (t->in.len == 0 || t->kept.data != NULL)
        return;
    buffer_append_slice(&t->kept, t->in);
    t->in = buffer_slice(&t->kept);
}

size_t tls_unread_bytes(const struct tls *t)
{
    size_t decrypted = (size_t)SSL_pending(t->ssl);
    bool partial_record = decrypted == 0 && SSL_has_pending(t->ssl);
    return t->in.len + (partial_record ? TLS_RECORD_BYTES : decrypted);
}

void tls_feed_end(struct tls *t)
{
    t->in_ended = true;
}

/* Whether the error is a certificate alert from the peer (RFC 8446, section 6). */
static bool is_refusal(unsigned long error)
{
    int alert =
        ERR_GET_LIB(error) == ERR_LIB_SSL ? ERR_GET_REASON(error) - SSL_AD_REASON_OFFSET : 0;
    return (alert >= SSL_AD_BAD_CERTIFICATE && alert <= SSL_AD_CERTIFICATE_UNKNOWN) ||
           alert == SSL_AD_UNKNOWN_CA || alert == TLS13_AD_CERTIFICATE_REQUIRED;
}

/* Needed before each call whose result goes to SSL_get_error(), which blames that call for any
 * error in the thread's queue. Other OpenSSL users, such as libcurl, may leave errors there.
 * Peeking is cheaper than clearing. */
static void forget_errors(void)
{
    if (ERR_peek_error() != 0)
        ERR_clear_error();
}

/* Maps an unsuccessful OpenSSL call to a status. Any status except ST_AGAIN is final. */
static int outcome(struct tls *t, int result)
{
    int error = SSL_get_error(t->ssl, result);
    if (t->kept.data != NULL && t->in.len == 0)
        buffer_free(&t->kept);
    if (error == SSL_ERROR_WANT_READ)
        return ST_AGAIN;
    if (error == SSL_ERROR_ZERO_RETURN)
        return ST_CLOSED;
    t->in = slice_make(NULL, 0);
    long verified = SSL_get_verify_result(t->ssl);
    t->refused = is_refusal(ERR_peek_last_error());
    t->error = tls_reason();
    if (verified != X509_V_OK)
        t->error = X509_verify_cert_error_string(verified);
    else if (t->error == NULL)
        t->error = "the other side has ended the connection";
    return verified == X509_V_ERR_CERT_HAS_EXPIRED ? ST_TIMEOUT : ST_PROTOCOL;
}

int tls_handshake(struct tls *t)
{
    forget_errors();
    int result = SSL_do_handshake(t->ssl);
    return result == 1 ? 0 : outcome(t, result);
}

/* Fast path for the read after each request: OpenSSL would allocate a buffer only to find no
 * input. */
static bool all_is_read(const struct tls *t)
{
    return t->in.len == 0 && t->kept.data == NULL && !t->in_ended && SSL_is_init_finished(t->ssl) &&
           SSL_has_pending(t->ssl) == 0 && (SSL_get_shutdown(t->ssl) & SSL_RECEIVED_SHUTDOWN) == 0;
}

int tls_read(struct tls *t, void *to, size_t bytes, size_t *ret_bytes)
{
    if (all_is_read(t))
        return ST_AGAIN;
    forget_errors();
    int result = SSL_read_ex(t->ssl, to, bytes, ret_bytes);
    return result == 1 ? 0 : outcome(t, result);
}

/* --- output --- */

/* Copies pieces of `iov` into one record, and advances the position *at, *offset. */
static size_t gather(uint8_t *to, const struct iovec *iov, int count, int *at, size_t *offset)
{
    size_t len = 0;
    while (*at < count && len < TLS_RECORD_BYTES) {
        size_t n = iov[*at].iov_len - *offset;
        n = n < TLS_RECORD_BYTES - len ? n : TLS_RECORD_BYTES - len;
        if (n > 0)
            memcpy(to + len, (const uint8_t *)iov[*at].iov_base + *offset, n);
        len += n;
        *offset += n;
        if (*offset == iov[*at].iov_len) {
            (*at)++;
            *offset = 0;
        }
    }
    return len;
}

ssize_t tls_write(struct tls *t, const struct iovec *iov, int count, size_t bytes_max)
{
    uint8_t record[TLS_RECORD_BYTES];
    size_t done = 0, offset = 0, len, written;
    for (int at = 0; done < bytes_max; done += len) {
        len = gather(record, iov, count, &at, &offset);
        if (len == 0)
            break;
        forget_errors();
        int result = SSL_write_ex(t->ssl, record, len, &written);
        if (result != 1) {
            int st = outcome(t, result);
            return st == ST_AGAIN ? ST_PROTOCOL : st;
        }
        CHECK(written == len);
    }
    return (ssize_t)done;
}

void tls_end(struct tls *t)
{
    if (SSL_is_init_finished(t->ssl) && SSL_shutdown(t->ssl) < 0)
        ERR_clear_error(); /* the connection was already broken */
}

void tls_binding(const struct tls *t, uint8_t ret_binding[TLS_BINDING_BYTES])
{
    static const char label[] = "EXPORTER-Channel-Binding";
    CHECK(SSL_export_keying_material(t->ssl, ret_binding, TLS_BINDING_BYTES, label,
                                     sizeof(label) - 1, (const uint8_t *)"", 0, 1) == 1);
}

/* Compares lengths to reject a name with an embedded NUL. */
static bool common_name(const X509 *cert, char ret_name[TLS_NAME_BYTES])
{
    const X509_NAME *subject = X509_get_subject_name(cert);
    int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    uint8_t *text = NULL;
    if (at < 0 || X509_NAME_get_index_by_NID(subject, NID_commonName, at) >= 0)
        return false;
    int len =
        ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
    bool good = len > 0 && len < TLS_NAME_BYTES && strlen((char *)text) == (size_t)len;
    if (good)
        memcpy(ret_name, text, (size_t)len + 1);
    OPENSSL_free(text);
    ERR_clear_error();
    return good;
}

bool tls_peer_name(const struct tls *t, char ret_name[TLS_NAME_BYTES])
{
    const X509 *cert = SSL_get0_peer_certificate(t->ssl);
    bool checked = (SSL_get_verify_mode(t->ssl) & SSL_VERIFY_PEER) != 0 &&
                   SSL_get_verify_result(t->ssl) == X509_V_OK;
    return cert != NULL && checked && common_name(cert, ret_name);
}

bool tls_peer_revoked(const struct tls *t, const struct tls_context *context)
{
    return tls_chain_revoked(SSL_get0_verified_chain(t->ssl), tls_context_lists(context));
}

struct slice tls_output(const struct tls *t)
{
    return slice_make(t->out.data + t->out_sent, t->out.len - t->out_sent);
}

void tls_sent(struct tls *t, size_t bytes)
{
    t->out_sent += bytes;
    if (t->out_sent < t->out.len)
        return;
    t->out_sent = 0;
    if (t->out.cap > OUTPUT_KEEP_BYTES)
        buffer_free(&t->out);
    else
        buffer_clear(&t->out);
}

struct slice tls_next_out(struct tls *t, struct slice text, size_t *inout_sent)
{
    struct slice rest = slice_make(text.data + *inout_sent, text.len - *inout_sent);
    if (t == NULL)
        return rest;
    if (tls_output(t).len == 0 && rest.len > 0) {
        struct iovec iov = {(void *)(uintptr_t)rest.data, rest.len};
        ssize_t n = tls_write(t, &iov, 1, AHEAD_BYTES);
        *inout_sent += n > 0 ? (size_t)n : rest.len;
    }
    return tls_output(t);
}

bool tls_refused(const struct tls *t)
{
    return t->refused;
}

const char *tls_error(const struct tls *t)
{
    return t->error != NULL ? t->error : "nothing failed";
}
