/* Fuzzes the etcd port. After any input the node must go idle and free the client's resources.
 *
 * Byte 0 of the input has flags:
 *   bit 0  the rest is raw HTTP/2; otherwise it is steps of gRPC calls
 *   bit 1  use two shards
 *   bit 2  send the steps as HTTP/2 frames, since mutated bytes seldom get past the library
 *   bit 3  set debug-tiny-nodes, so that watchers fall behind
 *   bit 4  use HTTP/1: raw with bit 0; otherwise each line is a path below /v3/, a space, and a
 * body bit 5  compress the steps' messages with gzip A step is: u8 call and action | u8 length |
 * message. */
#define FAKE_PARTITIONS_MAX 4096 /* each input makes a node */
#include "handlers/fake_env.h"

#include <jansson.h>
#include <nghttp2/nghttp2.h>
#include <zlib.h>

#include "net/http1.h"
#include "net/http2.h"

#define CALLS     4
#define PIECE     61 /* bytes of HTTP/2 in a turn */
#define TURNS_MAX 10000

static const char *const paths[] = {
    "KV/Range",          "KV/Put",
    "KV/DeleteRange",    "KV/Txn",
    "KV/Compact",        "Watch/Watch",
    "Lease/LeaseGrant",  "Lease/LeaseKeepAlive",
    "Lease/LeaseRevoke", "Lease/LeaseTimeToLive",
    "Auth/Authenticate", "Cluster/MemberList",
    "Maintenance/Alarm", "Maintenance/Status",
};

enum {
    STEP_CANCEL = ARRAY_SIZE(paths),
    STEP_SEND,
    STEP_END,
    STEP_READ,
    STEP_SLEEP,
    STEP_RAW,
    STEP_ADMIN,
    STEP_DRAIN,
    STEP_KINDS
};

/* Admin commands that run between steps. The length of the step's message selects one. */
static const char *const admin_commands[] = {
    "FLUSHALL\r\n",
    "ETCD INIT store\r\n",
    "ETCD INIT store REVISION 100\r\n",
    "KEYSPACE DROP etcd\r\n",
    "KEYSPACE CREATE etcd\r\nKEYSPACE USE etcd\r\n",
    "CLIENT KILL TYPE normal\r\n",
    "ACL SETUSER root on nopass ~* &* +@all\r\nAUTH root x\r\nACL SETUSER default -etcd\r\n",
    "ACL SETUSER default +etcd\r\n",
    "CONFIG SET password x\r\n",
};

struct fuzzed {
    struct fake_client *admin;
    struct grpc_port *port;
};

static void ignore(void *any)
{
}

static const struct grpc_host_ops host_ops = {.ready = ignore, .close = ignore};
static const struct grpc_client_options client_options = {
    .ops = &host_ops, .peer = "127.0.0.1:5000", .local = "127.0.0.1:2379", .peer_local = true};

static void settle(struct fuzzed *f, uint64_t us)
{
    unsigned turns = 0;
    fake_sleep(f->admin, us);
    do {
        CHECK(turns++ < TURNS_MAX);
        shard_turn_begin(f->admin->home->shard);
        grpc_port_run(f->port);
        fake_settle(f->admin);
        grpc_port_collect(f->port);
    } while (grpc_port_busy(f->port));
}

static void run_http2(struct fuzzed *f, struct slice input)
{
    struct http2 *h = http2_create(f->port, &client_options, ignore, NULL);
    BUFFER_AUTO struct buffer out = {0};
    for (size_t at = 0; at < input.len && !http2_is_over(h); at += PIECE) {
        http2_receive(h,
                      slice_make(input.data + at, input.len - at < PIECE ? input.len - at : PIECE));
        settle(f, 100000);
        buffer_clear(&out);
        http2_output(h, &out, 4096);
    }
    http2_free(h);
}

/* --- the gateway --- */

/* Each line of output that begins like JSON must be JSON. */
static void exchange_http1(struct fuzzed *f, struct http1 *h, struct slice input)
{
    BUFFER_AUTO struct buffer out = {0};
    http1_receive(h, input);
    settle(f, 1000);
    http1_output(h, &out, SIZE_MAX);
    for (size_t at = 0; at < out.len; at++) {
        if (out.data[at] != '{' || (at > 0 && out.data[at - 1] != '\n'))
            continue;
        json_auto_t *json = json_loadb((const char *)out.data + at, out.len - at,
                                       JSON_DISABLE_EOF_CHECK | JSON_REJECT_DUPLICATES, NULL);
        CHECK(json != NULL);
    }
}

static void run_http1(struct fuzzed *f, struct slice input)
{
    struct http1 *h = http1_create(f->port, &client_options, ignore, NULL);
    for (size_t at = 0; at < input.len && !http1_is_over(h); at += PIECE) {
        exchange_http1(
            f, h, slice_make(input.data + at, input.len - at < PIECE ? input.len - at : PIECE));
        http1_tick(h);
    }
    http1_free(h);
}

/* Each request has its own connection, and the last few stay open. */
static void run_json(struct fuzzed *f, struct slice input)
{
    struct http1 *open[CALLS] = {0};
    for (unsigned i = 0; input.len > 0; i = (i + 1) % CALLS) {
        BUFFER_AUTO struct buffer request = {0};
        const struct slice path = slice_word(&input);
        const uint8_t *end = memchr(input.data, '\n', input.len);
        size_t len = end != NULL ? (size_t)(end - input.data) : input.len;
        buffer_append_str(&request, "POST /v3/");
        buffer_append_slice(&request, path);
        buffer_printf(&request, " HTTP/1.1\nHost: localhost\nContent-Length: %zu\n\n", len);
        buffer_append(&request, input.data, len);
        input = slice_make(input.data + len, input.len - len);
        if (open[i] != NULL)
            exchange_http1(f, open[i], slice_str(""));
        http1_free(open[i]);
        open[i] = http1_create(f->port, &client_options, ignore, NULL);
        exchange_http1(f, open[i], buffer_slice(&request));
    }
    for (unsigned i = 0; i < CALLS; i++)
        http1_free(open[i]);
}

/* --- steps above HTTP/2 --- */

static void put_zipped(struct buffer *empty, struct slice message)
{
    uint8_t zipped[512];
    z_stream z = {.next_in = (uint8_t *)message.data,
                  .avail_in = (uInt)message.len,
                  .next_out = zipped,
                  .avail_out = sizeof(zipped)};
    CHECK(deflateInit2(&z, 1, Z_DEFLATED, 9 + 16, 1, Z_DEFAULT_STRATEGY) == Z_OK);
    CHECK(deflate(&z, Z_FINISH) == Z_STREAM_END);
    grpc_message_put(empty, slice_make(zipped, z.total_out));
    empty->data[0] = 1;
    deflateEnd(&z);
}

static void read_all(struct grpc_call *call)
{
    struct slice rest = grpc_call_output(call), message;
    size_t len = rest.len;
    while (grpc_message_take(&rest, &message))
        CHECK(message.len > 0); /* every response has a header */
    CHECK(rest.len == 0);
    grpc_call_sent(call, len);
}

static void step_call(struct grpc_client *client, struct grpc_call **call, unsigned kind,
                      struct slice path, struct slice bytes)
{
    if (kind <= STEP_CANCEL) {
        grpc_call_free(*call);
        *call = NULL;
    }
    if (kind < STEP_CANCEL)
        *call = grpc_call_create(client, &(struct grpc_headers){.path = path, .gzip = true}, NULL);
    if (*call != NULL && (kind <= STEP_SEND || kind == STEP_RAW))
        grpc_call_receive(*call, bytes);
    else if (*call != NULL && kind == STEP_END)
        grpc_call_end(*call);
    else if (*call != NULL && kind == STEP_READ)
        read_all(*call);
}

/* --- steps as frames --- */

static void send_frame(struct http2 *h, uint8_t type, uint8_t flags, uint32_t id,
                       struct slice payload)
{
    uint8_t head[9];
    bytes_put_be32(head, (uint32_t)payload.len << 8 | type);
    head[4] = flags;
    bytes_put_be32(head + 5, id);
    http2_receive(h, slice_make(head, sizeof(head)));
    http2_receive(h, payload);
}

static void send_headers(struct http2 *h, uint32_t id, struct slice path)
{
    /* HPACK: POST, http, an authority, content-type and grpc-encoding; 4 is the name :path. */
    static const char fixed[] = "\x83\x86\x01\x01h\x0f\x10\x10"
                                "application/grpc\x10\x0dgrpc-encoding\x04gzip";
    BUFFER_AUTO struct buffer block = {0};
    buffer_append_u8(&block, 4);
    buffer_append_u8(&block, (uint8_t)path.len);
    buffer_append_slice(&block, path);
    buffer_append_str(&block, fixed);
    send_frame(h, NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS, id, buffer_slice(&block));
}

/* A new stream has a window of 64 bytes. The first two bytes of a raw step are type and flags. */
static void step_frames(struct http2 *h, uint32_t *id, uint32_t fresh_id, unsigned kind,
                        struct slice path, struct slice bytes)
{
    BUFFER_AUTO struct buffer out = {0};
    if (kind <= STEP_CANCEL && *id != 0)
        send_frame(h, NGHTTP2_RST_STREAM, 0, *id, slice_make("\0\0\0\x08", 4));
    if (kind < STEP_CANCEL)
        send_headers(h, *id = fresh_id, path);
    if (*id != 0 && kind <= STEP_SEND)
        send_frame(h, NGHTTP2_DATA, 0, *id, bytes);
    else if (*id != 0 && kind == STEP_END)
        send_frame(h, NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, *id, slice_str(""));
    else if (*id != 0 && kind == STEP_READ)
        send_frame(h, NGHTTP2_WINDOW_UPDATE, 0, *id, slice_make("\0\0\x10\0", 4));
    else if (kind == STEP_RAW && bytes.len >= 2)
        send_frame(h, bytes.data[0], bytes.data[1], *id, slice_make(bytes.data + 2, bytes.len - 2));
    else if (kind == STEP_DRAIN)
        http2_drain(h);
    if (kind >= STEP_READ)
        http2_output(h, &out, 4096);
}

static void run_steps(struct fuzzed *f, struct slice input, bool as_frames, bool zips)
{
    struct http2 *h = as_frames ? http2_create(f->port, &client_options, ignore, NULL) : NULL;
    struct grpc_client *client = as_frames ? NULL : grpc_client_create(f->port, &client_options);
    struct grpc_call *calls[CALLS] = {0};
    uint32_t ids[CALLS] = {0};
    if (as_frames) {
        http2_receive(h, slice_str(NGHTTP2_CLIENT_MAGIC));
        send_frame(h, NGHTTP2_SETTINGS, 0, 0, slice_make("\0\4\0\0\0\x40", 6));
    }
    for (size_t at = 0; at + 2 <= input.len && input.data[at + 1] <= input.len - at - 2;
         at += 2 + input.data[at + 1]) {
        BUFFER_AUTO struct buffer framed = {0}, path = {0};
        unsigned what = input.data[at], kind = (what >> 3) % STEP_KINDS;
        const struct slice message = slice_make(input.data + at + 2, input.data[at + 1]);
        const char *command = admin_commands[message.len % ARRAY_SIZE(admin_commands)];
        if (zips)
            put_zipped(&framed, message);
        else
            grpc_message_put(&framed, message);
        buffer_printf(&path, "/etcdserverpb.%s", kind < STEP_CANCEL ? paths[kind] : "");
        const struct slice bytes = kind == STEP_RAW ? message : buffer_slice(&framed);
        if (kind == STEP_ADMIN)
            fake_send(f->admin, command, strlen(command));
        else if (kind == STEP_DRAIN)
            grpc_port_drain(f->port);
        if (as_frames)
            step_frames(h, &ids[what % CALLS], (uint32_t)at * 2 + 1, kind, buffer_slice(&path),
                        bytes);
        else
            step_call(client, &calls[what % CALLS], kind, buffer_slice(&path), bytes);
        if (what & CALLS)
            settle(f, kind == STEP_SLEEP ? 1000000 : 1000);
    }
    for (unsigned i = 0; i < CALLS; i++)
        grpc_call_free(calls[i]);
    grpc_client_free(client);
    http2_free(h);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char init[] = "KEYSPACE CREATE etcd\r\nKEYSPACE USE etcd\r\nETCD INIT store\r\n";
    if (size < 1)
        return 0;
    struct fake_node *n = fake_node_create(1 + (data[0] >> 1 & 1));
    n->settings->debug_tiny_nodes = data[0] >> 3 & 1;
    struct fuzzed f = {.admin = fake_connect(n, 0)};
    CHECK(fake_send(f.admin, init, sizeof(init) - 1) == 0);
    CHECK(slice_equal(buffer_slice(&f.admin->out), slice_str("+OK\r\n+OK\r\n:1\r\n")));
    n->node->durable = false; /* else the port would demand syncs */
    f.port = grpc_port_create(f.admin->home->front, &(struct grpc_port_options){0});
    if (data[0] & 16)
        (data[0] & 1 ? run_http1 : run_json)(&f, slice_make(data + 1, size - 1));
    else if (data[0] & 1)
        run_http2(&f, slice_make(data + 1, size - 1));
    else
        run_steps(&f, slice_make(data + 1, size - 1), data[0] & 4, data[0] & 32);
    for (unsigned i = 0; i < 3; i++) /* the delete of a waiter for a lock outlives its client */
        settle(&f, 1000000);
    const struct shard_metrics *m = &n->node->metrics[0];
    CHECK(m->etcd_request_bytes == 0 && m->etcd_watchers == 0 && m->client_output_bytes == 0);
    grpc_port_free(f.port);
    fake_settle(f.admin);
    fake_disconnect(f.admin);
    struct settings *settings = n->node->settings;
    fake_node_free(n);
    settings_unref(settings);
    return 0;
}
