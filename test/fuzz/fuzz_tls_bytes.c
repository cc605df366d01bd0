/* Injects arbitrary bytes into either end of a TLS connection, before, during or after the
 * handshake. The first byte selects when, the second the chunk size. A connection must yield
 * plaintext only after its handshake, and only plaintext that the peer sent. */
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "support/certs.h"
#include "tls/tls.h"

#define HONEST_MAX 4 /* exchanges of a whole handshake */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct certs certs;
static struct tls_context *contexts[2]; /* server, client */

static void clean_up(void)
{
    certs_remove(&certs);
}

static void prepare(void)
{
    char error[TLS_ERROR_BYTES];
    if (contexts[0] != NULL)
        return;
    certs_make(&certs);
    atexit(clean_up);
    struct tls_options server = {.role = TLS_FOR_CLIENTS,
                                 .cert_file = certs_path(&certs, "node.pem"),
                                 .key_file = "",
                                 .ca_file = certs_path(&certs, "ca.pem"),
                                 .ask = TLS_ASK_OPTIONAL};
    struct tls_options client = server;
    client.role = TLS_AS_CLIENT;
    client.ask = TLS_ASK_YES;
    CHECK(tls_context_load(&server, &contexts[0], error) == 0);
    CHECK(tls_context_load(&client, &contexts[1], error) == 0);
}

/* Feeds one side's output to the other. */
static void pass(struct tls *from, struct tls *to)
{
    struct slice out = tls_output(from);
    tls_feed(to, out);
    tls_keep(to);
    tls_sent(from, out.len);
    tls_handshake(to);
}

static void take(struct tls *t, struct slice piece, bool *done)
{
    uint8_t text[256];
    size_t len;
    tls_feed(t, piece);
    if (!*done) {
        int st = tls_handshake(t);
        *done = st == 0;
        if (!*done) {
            CHECK(st == ST_AGAIN || st == ST_PROTOCOL || st == ST_TIMEOUT || st == ST_CLOSED);
            return;
        }
    }
    CHECK(tls_read(t, text, sizeof(text), &len) < 0); /* the fuzzer lacks the session keys */
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    prepare();
    if (size < 2)
        return 0;
    struct tls *ends[2] = {tls_create_server(contexts[0]), tls_create_client(contexts[1], NULL)};
    struct tls *target = ends[data[0] & 1];
    unsigned honest = (data[0] >> 1) % (HONEST_MAX + 1);
    size_t step = 1 + data[1];
    tls_handshake(ends[1]);
    for (unsigned i = 0; i < honest; i++)
        pass(ends[(i + 1) % 2], ends[i % 2]);
    bool done = tls_handshake(target) == 0;
    MEM_AUTO uint8_t *bytes = mem_dup(data + 2, size - 2); /* so that ASan catches overreads */
    for (size_t at = 0; at < size - 2; at += step)
        take(target, slice_make(bytes + at, size - 2 - at < step ? size - 2 - at : step), &done);
    tls_feed_end(target);
    tls_free(ends[0]);
    tls_free(ends[1]);
    return 0;
}
