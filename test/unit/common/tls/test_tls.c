/* Two TLS endpoints, connected in memory. Data arrives intact however it is split, untrusted peers
 * fail the handshake, and bad certificate files are refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <openssl/err.h>
#include <time.h>

#include "base/mem.h"
#include "base/prng.h"
#include "base/status.h"
#include "support/certs.h"
#include "tls/tls.h"

static struct certs certs;
static char error[TLS_ERROR_BYTES];

static int setup(void **state)
{
    certs_make(&certs);
    return 0;
}

static int teardown(void **state)
{
    certs_remove(&certs);
    return 0;
}

/* An empty file name means no file. */
static int load(enum tls_role role, const char *cert, const char *key, const char *ca,
                enum tls_ask ask, bool accept_expired, struct tls_context **ret)
{
    struct tls_options options = {
        .role = role,
        .cert_file = cert[0] != '\0' ? certs_path(&certs, cert) : "",
        .key_file = key[0] != '\0' ? certs_path(&certs, key) : "",
        .ca_file = ca[0] != '\0' ? certs_path(&certs, ca) : "",
        .ask = ask,
        .accept_expired = accept_expired,
    };
    error[0] = '\0';
    return tls_context_load(&options, ret, error);
}

static struct tls_context *good(enum tls_role role, const char *cert, const char *ca,
                                enum tls_ask ask)
{
    struct tls_context *context = NULL;
    int st = load(role, cert, "", ca, ask, false, &context);
    assert_string_equal(error, "");
    assert_int_equal(st, 0);
    return context;
}

/* --- two connected endpoints --- */

struct pair {
    struct tls *client, *server;
    struct prng random;
};

static bool move(struct pair *p, struct tls *from, struct tls *to)
{
    struct slice out = tls_output(from);
    if (out.len == 0)
        return false;
    size_t some = 1 + prng_below(&p->random, out.len);
    tls_feed(to, slice_make(out.data, some));
    tls_keep(to);
    tls_sent(from, some);
    return true;
}

/* Runs the handshake, and returns each side's status. */
static void shake(struct pair *p, int *ret_client, int *ret_server)
{
    int client = ST_AGAIN, server = ST_AGAIN;
    while (client == ST_AGAIN || server == ST_AGAIN) {
        if (client == ST_AGAIN)
            client = tls_handshake(p->client);
        bool moved = move(p, p->client, p->server);
        if (server == ST_AGAIN)
            server = tls_handshake(p->server);
        moved |= client == ST_AGAIN && move(p, p->server, p->client);
        if (!moved && (client < 0 || server < 0))
            break;
    }
    uint8_t byte;
    size_t none; /* session tickets follow the handshake */
    if (client == 0 && tls_read(p->client, &byte, 1, &none) != ST_AGAIN)
        client = ST_PROTOCOL;
    *ret_client = client;
    *ret_server = server;
}

static struct pair join(struct tls_context *client, struct tls_context *server, const char *host)
{
    struct pair p = {.client = tls_create_client(client, host),
                     .server = tls_create_server(server),
                     .random = prng_make(7)};
    tls_context_unref(client);
    tls_context_unref(server);
    return p;
}

static void part(struct pair *p)
{
    tls_free(p->client);
    tls_free(p->server);
}

static void expect(struct tls_context *client, struct tls_context *server, const char *host,
                   int client_st, int server_st)
{
    struct pair p = join(client, server, host);
    int c, s;
    shake(&p, &c, &s);
    assert_int_equal(c, client_st);
    assert_int_equal(s, server_st);
    part(&p);
}

/* --- tests --- */

static void text_arrives(void **state)
{
    struct pair p = join(good(TLS_AS_CLIENT, "", "ca.pem", TLS_ASK_YES),
                         good(TLS_FOR_CLIENTS, "node.pem", "", TLS_ASK_NO), "localhost");
    int c, s;
    shake(&p, &c, &s);
    assert_int_equal(c, 0);
    assert_int_equal(s, 0);
    size_t bytes = 300000, got = 0;
    MEM_AUTO uint8_t *text = mem_alloc(bytes), *heard = mem_alloc(bytes);
    prng_fill(&p.random, text, bytes);
    for (size_t said = 0; got < bytes;) {
        size_t first = (bytes - said) / 3;
        struct iovec iov[3] = {
            {text + said, first}, {NULL, 0}, {text + said + first, bytes - said - first}};
        ssize_t n = tls_write(p.server, iov, 3, 1 + prng_below(&p.random, 50000));
        assert_true(n >= 0);
        said += (size_t)n;
        while (move(&p, p.server, p.client)) {
            size_t some;
            int st;
            while ((st = tls_read(p.client, heard + got, bytes - got, &some)) == 0)
                got += some;
            assert_true(st == ST_AGAIN || got == bytes);
            if (got == bytes)
                break;
        }
    }
    assert_memory_equal(text, heard, bytes);
    tls_end(p.server);
    tls_sent(p.client, tls_output(p.client).len);
    size_t some;
    int st = ST_AGAIN;
    while (st == ST_AGAIN && move(&p, p.server, p.client))
        st = tls_read(p.client, heard, bytes, &some);
    assert_int_equal(st, ST_CLOSED);
    part(&p);
}

/* Another user of OpenSSL on this thread has left an error in its queue. */
static void errors_of_others_are_ignored(void **state)
{
    struct pair p = join(good(TLS_AS_CLIENT, "", "ca.pem", TLS_ASK_YES),
                         good(TLS_FOR_CLIENTS, "node.pem", "", TLS_ASK_NO), "localhost");
    int c, s;
    shake(&p, &c, &s);
    uint8_t byte = 'x';
    size_t some;
    assert_int_equal(tls_write(p.client, &(struct iovec){&byte, 1}, 1, 1), 1);
    tls_feed(p.server, slice_make(tls_output(p.client).data, 3));
    ERR_raise(ERR_LIB_PEM, ERR_R_INTERNAL_ERROR);
    assert_int_equal(tls_read(p.server, &byte, 1, &some), ST_AGAIN);
    part(&p);
}

static void names_are_checked(void **state)
{
    const struct {
        const char *host;
        int st;
    } cases[] = {{"localhost", 0},
                 {"127.0.0.1", 0},
                 {"::1", 0},
                 {NULL, 0},
                 {"other.example", ST_PROTOCOL},
                 {"127.0.0.2", ST_PROTOCOL}};
    for (unsigned i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pair p = join(good(TLS_AS_CLIENT, "", "ca.pem", TLS_ASK_YES),
                             good(TLS_FOR_CLIENTS, "node.pem", "", TLS_ASK_NO), cases[i].host);
        int c, s;
        shake(&p, &c, &s);
        assert_int_equal(c, cases[i].st);
        part(&p);
    }
}

static void certificates_are_checked(void **state)
{
#define SERVER(ask)  good(TLS_FOR_CLIENTS, "node.pem", "ca.pem", ask)
#define CLIENT(cert) good(TLS_AS_CLIENT, cert, "ca.pem", TLS_ASK_YES)
    expect(CLIENT("client.pem"), SERVER(TLS_ASK_YES), NULL, 0, 0);
    expect(CLIENT(""), SERVER(TLS_ASK_OPTIONAL), NULL, 0, 0);
    /* A TLS 1.3 client finishes its handshake before the server checks the client's certificate. */
    expect(CLIENT(""), SERVER(TLS_ASK_YES), NULL, 0, ST_PROTOCOL);
    expect(CLIENT("other.pem"), SERVER(TLS_ASK_YES), NULL, 0, ST_PROTOCOL);
    expect(CLIENT("other.pem"), SERVER(TLS_ASK_OPTIONAL), NULL, 0, ST_PROTOCOL);
    expect(CLIENT("expired.pem"), SERVER(TLS_ASK_YES), NULL, 0, ST_TIMEOUT);
    expect(good(TLS_AS_CLIENT, "", "other-ca.pem", TLS_ASK_YES), SERVER(TLS_ASK_NO), NULL,
           ST_PROTOCOL, ST_PROTOCOL);
    expect(good(TLS_AS_CLIENT, "", "", TLS_ASK_NO), SERVER(TLS_ASK_NO), NULL, 0, 0);
}

static void nodes_may_have_expired(void **state)
{
    struct tls_context *ends[4] = {0};
    for (unsigned i = 0; i < 4; i++)
        assert_int_equal(
            load(TLS_FOR_NODES, "expired.pem", "", "ca.pem", TLS_ASK_YES, i < 2, &ends[i]), 0);
    expect(ends[0], ends[1], NULL, 0, 0);
    expect(ends[2], ends[3], NULL, ST_TIMEOUT, ST_PROTOCOL);
    struct tls_context *lenient;
    assert_int_equal(load(TLS_FOR_NODES, "node.pem", "", "ca.pem", TLS_ASK_YES, true, &lenient), 0);
    expect(good(TLS_FOR_NODES, "other.pem", "ca.pem", TLS_ASK_YES), lenient, NULL, 0, ST_PROTOCOL);
}

static void refused(const char *cert, const char *key, const char *ca, const char *want)
{
    struct tls_context *context = NULL;
    assert_true(load(TLS_FOR_CLIENTS, cert, key, ca, TLS_ASK_NO, false, &context) < 0);
    if (strstr(error, want) == NULL)
        fail_msg("\"%s\" lacks \"%s\"", error, want);
}

static void bad_files_are_named(void **state)
{
    refused("none.pem", "", "", "tls-cert-file: can't read");
    refused("node.key", "", "", "tls-cert-file: ");
    refused("node.crt", "", "", "name its file in tls-key-file");
    refused("node.crt", "none.key", "", "tls-key-file: can't read");
    refused("node.crt", "node.crt", "", "has no private key");
    refused("node.crt", "client.pem", "", "does not belong to the certificate");
    refused("node.pem", "", "node.key", "tls-ca-cert-file: ");
    FILE *damaged = fopen(certs_path(&certs, "damaged.pem"), "we");
    assert_non_null(damaged);
    fputs("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n", damaged);
    fclose(damaged);
    refused("damaged.pem", "", "", "tls-cert-file: ");
    refused("node.pem", "", "damaged.pem", "or a damaged one");
    refused(".", "", "", "it is not a file");
}

static void contents_are_compared(void **state)
{
    struct tls_context *one = good(TLS_FOR_CLIENTS, "node.pem", "ca.pem", TLS_ASK_NO);
    struct tls_context *same = good(TLS_FOR_CLIENTS, "node.pem", "ca.pem", TLS_ASK_NO);
    struct tls_context *other = good(TLS_FOR_CLIENTS, "node.pem", "other-ca.pem", TLS_ASK_NO);
    assert_true(tls_context_same(one, same));
    assert_false(tls_context_same(one, other));
    int64_t days = (tls_context_expires_s(one) - time(NULL)) / 86400;
    assert_in_range(days, 19, 20);
    tls_context_unref(one);
    tls_context_unref(same);
    tls_context_unref(other);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(text_arrives),           cmocka_unit_test(errors_of_others_are_ignored),
        cmocka_unit_test(names_are_checked),      cmocka_unit_test(certificates_are_checked),
        cmocka_unit_test(nodes_may_have_expired), cmocka_unit_test(bad_files_are_named),
        cmocka_unit_test(contents_are_compared),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
