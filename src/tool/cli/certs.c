#include "cli/certs.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"

#define DAYS_DEFAULT    365
#define BACKDATED_S     3600 /* for machines whose clocks are behind */
#define LOCK_WAIT_MS    10000
#define LOCK_POLL_MS    10
#define SERIAL_BITS     127
#define NAME_BYTES_MAX  64 /* of a common name */
#define HOST_BYTES_MAX  253
#define LABEL_BYTES_MAX 63

struct pair {
    char name[NAME_BYTES_MAX + 1];
    struct buffer hosts; /* the subjectAltName as OpenSSL reads it, with a NUL */
    EVP_PKEY *key;
    X509 *cert;
};

struct run {
    int dir;
    struct pair ca;
    bool ca_is_new;
    struct buffer written; /* file names, each with a NUL */
    struct failure failure;
};

static void pair_done(struct pair *p)
{
    buffer_free(&p->hosts);
    EVP_PKEY_free(p->key);
    X509_free(p->cert);
}

/* --- names --- */

static bool is_host_name(const char *text)
{
    if (strlen(text) > HOST_BYTES_MAX)
        return false;
    for (const char *label = text;; label++) {
        size_t len = 0;
        while (isalnum((unsigned char)label[len]) || label[len] == '-' || label[len] == '_')
            len++;
        if (len == 0 || len > LABEL_BYTES_MAX || label[0] == '-')
            return false;
        if (label[len] != '.') /* a number at the end is a mistyped address */
            return label[len] == '\0' && strspn(label, "0123456789") < len;
        label += len;
    }
}

/* Parses "n1,n1.example,10.0.0.1". */
static int parse_names(const char *operand, struct failure *failure, struct pair *p)
{
    MEM_AUTO char *first = mem_strdup(operand);
    CHECK(first != NULL);
    for (char *rest = first, *host; (host = strsep(&rest, ",")) != NULL;) {
        struct in6_addr ip;
        bool is_ip = inet_pton(AF_INET, host, &ip) == 1 || inet_pton(AF_INET6, host, &ip) == 1;
        bool is_wildcard = host != first && strncmp(host, "*.", 2) == 0;
        if (!is_ip && !is_host_name(is_wildcard ? host + 2 : host))
            return failure_set(failure, ST_INVALID,
                               "\"%s\" is neither a host name nor an IP address. Write a node "
                               "like n1,n1.example,10.0.0.1, without ports.",
                               host);
        buffer_printf(&p->hosts, "%s:%s,", is_ip ? "IP" : "DNS", host);
    }
    if (strlen(first) > NAME_BYTES_MAX || strcmp(first, "ca") == 0)
        return failure_set(failure, ST_INVALID,
                           "the first name also names the files, so it can't be \"ca\" or longer "
                           "than %d bytes: put another before %s.",
                           NAME_BYTES_MAX, first);
    snprintf(p->name, sizeof(p->name), "%s", first);
    buffer_append_str(&p->hosts, "DNS:localhost,IP:127.0.0.1,IP:::1");
    buffer_append_u8(&p->hosts, '\0');
    return 0;
}

/* --- certificates --- */

static bool extend(X509 *cert, X509 *issuer, int nid, const char *value)
{
    X509V3_CTX context = {0};
    X509V3_set_ctx(&context, issuer, cert, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_nconf_nid(NULL, &context, nid, value);
    bool ok = extension != NULL && X509_add_ext(cert, extension, -1);
    X509_EXTENSION_free(extension);
    return ok;
}

static bool set_purpose(const struct pair *p, const struct pair *ca)
{
    if (p == ca)
        return extend(p->cert, ca->cert, NID_basic_constraints, "critical,CA:TRUE") &&
               extend(p->cert, ca->cert, NID_key_usage, "critical,keyCertSign,cRLSign");
    return extend(p->cert, ca->cert, NID_basic_constraints, "critical,CA:FALSE") &&
           extend(p->cert, ca->cert, NID_key_usage, "critical,digitalSignature") &&
           extend(p->cert, ca->cert, NID_ext_key_usage, "serverAuth,clientAuth") &&
           extend(p->cert, ca->cert, NID_authority_key_identifier, "keyid,issuer") &&
           extend(p->cert, ca->cert, NID_subject_alt_name, (const char *)p->hosts.data);
}

/* Each CA gets another name, since verifiers look up issuers and revocation lists by name. */
static bool set_identity(const struct pair *p, const struct pair *ca)
{
    char ca_name[NAME_BYTES_MAX];
    BIGNUM *serial = BN_new();
    bool ok = serial != NULL && BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) &&
              BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(p->cert)) != NULL;
    snprintf(ca_name, sizeof(ca_name), "Torc CA %08lx", ok ? BN_mod_word(serial, UINT32_MAX) : 0);
    BN_free(serial);
    return ok &&
           X509_NAME_add_entry_by_NID(X509_get_subject_name(p->cert), NID_commonName, MBSTRING_ASC,
                                      (const uint8_t *)(p == ca ? ca_name : p->name), -1, -1, 0) &&
           X509_set_issuer_name(p->cert, X509_get_subject_name(ca->cert)) &&
           X509_set_pubkey(p->cert, p->key) &&
           extend(p->cert, ca->cert, NID_subject_key_identifier, "hash");
}

/* A certificate expires with its CA at the latest. */
static bool set_validity(X509 *cert, const X509 *ca, int days)
{
    return X509_gmtime_adj(X509_getm_notBefore(cert), -BACKDATED_S) != NULL &&
           X509_time_adj_ex(X509_getm_notAfter(cert), days, 0, NULL) != NULL &&
           (ASN1_TIME_compare(X509_get0_notAfter(cert), X509_get0_notAfter(ca)) <= 0 ||
            X509_set1_notAfter(cert, X509_get0_notAfter(ca)));
}

/* --- files --- */

static int write_file(struct run *r, const struct pair *p, bool is_key)
{
    char name[NAME_BYTES_MAX + sizeof(".key")];
    snprintf(name, sizeof(name), "%s.%s", p->name, is_key ? "key" : "crt");
    int fd = openat(r->dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, is_key ? 0600 : 0644);
    if (fd < 0 && errno == EEXIST)
        return failure_set(&r->failure, ST_EXISTS,
                           "%s exists, so nothing was created. To renew a certificate, first move "
                           "its two files away.",
                           name);
    if (fd < 0)
        return failure_errno(&r->failure, errno, "can't create", name);
    buffer_append(&r->written, name, strlen(name) + 1);
    BIO *file = BIO_new_fd(fd, BIO_NOCLOSE);
    bool ok = file != NULL &&
              (is_key ? PEM_write_bio_PrivateKey(file, p->key, NULL, NULL, 0, NULL, NULL)
                      : PEM_write_bio_X509(file, p->cert)) &&
              fsync(fd) == 0;
    int st = ok ? 0 : failure_errno(&r->failure, errno != 0 ? errno : EIO, "can't write", name);
    BIO_free(file);
    close(fd);
    return st;
}

static int create(struct run *r, struct pair *p, int days)
{
    p->key = EVP_EC_gen("P-256");
    p->cert = X509_new();
    if (p->key == NULL || p->cert == NULL || !X509_set_version(p->cert, X509_VERSION_3) ||
        !set_identity(p, &r->ca) || !set_validity(p->cert, r->ca.cert, days) ||
        !set_purpose(p, &r->ca) || X509_sign(p->cert, r->ca.key, NULL) <= 0)
        return failure_set(&r->failure, ST_UNSUPPORTED,
                           "OpenSSL can't make or sign a P-256 certificate for %s.", p->name);
    int st = write_file(r, p, true);
    return st < 0 ? st : write_file(r, p, false);
}

/* Holds the directory's lock until it is closed, so that no other run signs with a new CA that this
 * one may yet remove. A run takes milliseconds, so a lock that stays is another program's, as in
 * `flock DIR torc certs create`. Then, and on a file system without locks, the run goes on. */
static int open_dir(struct run *r, const char *dir)
{
    if (mkdir(dir, 0755) == 0 || errno == EEXIST)
        r->dir = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (r->dir < 0)
        return failure_errno(&r->failure, errno, "can't use the directory", dir);
    for (int waited_ms = 0; waited_ms < LOCK_WAIT_MS; waited_ms += LOCK_POLL_MS) {
        if (flock(r->dir, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK)
            break;
        if (waited_ms == 0)
            fputs("torc: waiting for another process that has locked the directory.\n", stderr);
        usleep(LOCK_POLL_MS * 1000);
    }
    return 0;
}

static int read_ca_file(struct run *r, bool is_key)
{
    char no_password[] = ""; /* keeps OpenSSL from asking for one */
    const char *name = is_key ? "ca.key" : "ca.crt";
    int fd = openat(r->dir, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT)
        return failure_set(&r->failure, ST_NOTFOUND,
                           "%s is missing: run this where both ca.crt and ca.key are.", name);
    if (fd < 0)
        return failure_errno(&r->failure, errno, "can't read", name);
    BIO *file = BIO_new_fd(fd, BIO_NOCLOSE);
    bool ok = file != NULL &&
              (is_key ? PEM_read_bio_PrivateKey(file, &r->ca.key, NULL, no_password) != NULL
                      : PEM_read_bio_X509(file, &r->ca.cert, NULL, no_password) != NULL);
    BIO_free(file);
    close(fd);
    return ok ? 0
              : failure_set(&r->failure, ST_INVALID, "%s must hold a %s.", name,
                            is_key ? "key in PEM, without a password" : "certificate in PEM");
}

static int open_ca(struct run *r)
{
    r->ca_is_new =
        faccessat(r->dir, "ca.crt", F_OK, 0) != 0 && faccessat(r->dir, "ca.key", F_OK, 0) != 0;
    if (r->ca_is_new)
        return create(r, &r->ca, CERTS_DAYS_MAX);
    if (read_ca_file(r, false) < 0 || read_ca_file(r, true) < 0)
        return r->failure.status;
    const char *flaw = X509_check_ca(r->ca.cert) != 1                   ? "is not a CA"
                       : !X509_check_private_key(r->ca.cert, r->ca.key) ? "does not match ca.key"
                       : X509_cmp_current_time(X509_get0_notAfter(r->ca.cert)) <= 0 ? "has expired"
                                                                                    : NULL;
    return flaw == NULL ? 0
                        : failure_set(&r->failure, ST_INVALID,
                                      "ca.crt %s. For a new CA, use another --dir.", flaw);
}

/* --- the verb --- */

static int create_all(struct run *r, const struct args *args, struct pair *pairs)
{
    const char *dir = args->dir != NULL ? args->dir : ".";
    if (args->operand_count < 2)
        return failure_set(&r->failure, ST_INVALID,
                           "name the nodes, as in `torc certs create n1,10.0.0.1 n2,10.0.0.2`.");
    for (int i = 0; i + 1 < args->operand_count; i++) {
        if (parse_names(args->operands[i + 1], &r->failure, &pairs[i]) < 0)
            return r->failure.status;
        for (int k = 0; k < i; k++)
            if (strcmp(pairs[k].name, pairs[i].name) == 0)
                return failure_set(&r->failure, ST_INVALID, "%s is given twice.", pairs[i].name);
    }
    int st = open_dir(r, dir);
    if (st == 0)
        st = open_ca(r);
    for (int i = 0; st == 0 && i + 1 < args->operand_count; i++)
        st = create(r, &pairs[i], args->days != 0 ? args->days : DAYS_DEFAULT);
    return st;
}

/* The names were checked, so none needs escaping. */
static void report(const struct pair *p, bool json, const char *what)
{
    struct tm end;
    char day[sizeof("9999-12-31")];
    CHECK(ASN1_TIME_to_tm(X509_get0_notAfter(p->cert), &end));
    strftime(day, sizeof(day), "%F", &end);
    if (json)
        printf("{\"certificate\":\"%s.crt\",\"key\":\"%s.key\",\"expires\":\"%s\"}\n", p->name,
               p->name, day);
    else
        printf("created %s.crt and %s.key for %s, valid until %s\n", p->name, p->name, what, day);
}

int certs_run(const struct args *args)
{
    struct run r = {.dir = -1, .ca.name = "ca"};
    MEM_AUTO struct pair *pairs = mem_zalloc((size_t)args->operand_count * sizeof(*pairs));
    int st = create_all(&r, args, pairs);
    if (st < 0) {
        const char *written = (const char *)r.written.data;
        for (size_t at = 0; at < r.written.len; at += strlen(written + at) + 1)
            unlinkat(r.dir, written + at, 0);
        failure_print(&r.failure);
    } else if (r.ca_is_new) {
        report(&r.ca, args->output == OUTPUT_JSON, "a new CA");
    }
    for (int i = 0; i + 1 < args->operand_count; i++) {
        if (st == 0)
            report(&pairs[i], args->output == OUTPUT_JSON, args->operands[i + 1]);
        pair_done(&pairs[i]);
    }
    pair_done(&r.ca);
    buffer_free(&r.written);
    if (r.dir >= 0)
        close(r.dir);
    return st < 0 ? CLI_ERROR : CLI_OK;
}
