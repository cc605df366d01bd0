/* Whatever a client sends to the etcd port, the node comes to rest and frees what the client had.
 *
 * Byte 0 of the input: bit 0 says that the rest are bytes of HTTP/2, else they are steps of calls
 * above it; bit 1 makes two shards. A step is: u8 call and what happens | u8 length | message. */
#include "handlers/fake_env.h"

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

enum { STEP_CANCEL = ARRAY_SIZE(paths), STEP_SEND, STEP_END, STEP_READ, STEP_SLEEP, STEP_KINDS };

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

static void read_all(struct grpc_call *call)
{
    struct slice rest = grpc_call_output(call), message;
    size_t len = rest.len;
    while (grpc_message_take(&rest, &message))
        CHECK(message.len > 0); /* it has a header */
    CHECK(rest.len == 0);
    grpc_call_sent(call, len);
}

static void step(struct grpc_client *client, struct grpc_call **call, unsigned kind,
                 struct slice message)
{
    BUFFER_AUTO struct buffer bytes = {0}, path = {0};
    grpc_message_put(&bytes, message);
    if (kind <= STEP_CANCEL) {
        grpc_call_free(*call);
        *call = NULL;
    }
    if (kind < STEP_CANCEL) {
        buffer_printf(&path, "/etcdserverpb.%s", paths[kind]);
        *call = grpc_call_create(client, &(struct grpc_headers){.path = buffer_slice(&path)}, NULL);
    }
    if (*call != NULL && kind <= STEP_SEND)
        grpc_call_receive(*call, buffer_slice(&bytes));
    else if (*call != NULL && kind == STEP_END)
        grpc_call_end(*call);
    else if (*call != NULL && kind == STEP_READ)
        read_all(*call);
}

static void run_calls(struct fuzzed *f, struct slice input)
{
    struct grpc_client *client = grpc_client_create(f->port, &client_options);
    struct grpc_call *calls[CALLS] = {0};
    for (size_t at = 0; at + 2 <= input.len && input.data[at + 1] <= input.len - at - 2;
         at += 2 + input.data[at + 1]) {
        unsigned what = input.data[at], kind = (what >> 3) % STEP_KINDS;
        step(client, &calls[what % CALLS], kind,
             slice_make(input.data + at + 2, input.data[at + 1]));
        if (what & CALLS)
            settle(f, kind == STEP_SLEEP ? 1000000 : 1000);
    }
    for (unsigned i = 0; i < CALLS; i++)
        grpc_call_free(calls[i]);
    grpc_client_free(client);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char init[] = "KEYSPACE CREATE etcd\r\nKEYSPACE USE etcd\r\nETCD INIT store\r\n";
    if (size < 1)
        return 0;
    struct fake_node *n = fake_node_create(1 + (data[0] >> 1 & 1));
    struct fuzzed f = {.admin = fake_connect(n, 0)};
    CHECK(fake_send(f.admin, init, sizeof(init) - 1) == 0);
    CHECK(slice_equal(buffer_slice(&f.admin->out), slice_str("+OK\r\n+OK\r\n:1\r\n")));
    n->node->durable = false; /* else the port would demand syncs */
    f.port = grpc_port_create(f.admin->home->front, &(struct grpc_port_options){0});
    (data[0] & 1 ? run_http2 : run_calls)(&f, slice_make(data + 1, size - 1));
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
