/* The guarantee of quorum keyspaces while one node at a time is killed, loses power, stalls or is
 * cut off: a read returns the last acknowledged write, or an unacknowledged one. The latter may
 * take effect late, since its node's clock may be ahead (docs/reference/guarantees.md). */
#include "reach_rig.h"

#define KEYS  12
#define SEEDS 40
#define STEPS 150

/* Write number n of a key sets it to n, or deletes it. */
enum outcome { NOT_SENT, UNKNOWN, REPLACED };
static struct {
    unsigned sent, last; /* numbers of the last write sent and the last acknowledged; 0: none */
    uint8_t outcome[STEPS + 1];
    bool deletes[STEPS + 1];
} keys[KEYS];

/* Returns whether all nodes are up and have seen the same writes. */
static bool level(void)
{
    for (unsigned p = 0; p < PARTITIONS; p++) {
        for (unsigned i = 1; i <= rig.count; i++) {
            struct host *h = host_of(&rig, i), *other = host_of(&rig, 1 + i % rig.count);
            unsigned place = slot_place(1, p, PARTITIONS);
            struct quorum *q = h != NULL ? quorums_find(h->on.groups, place) : NULL;
            struct quorum *next = other != NULL ? quorums_find(other->on.groups, place) : NULL;
            struct replica_status status;
            if (q == NULL || next == NULL || quorum_replica(q) == NULL ||
                quorum_replica(next) == NULL)
                return false;
            replica_status(quorum_replica(q), &status);
            if (!status.sure ||
                !dots_cover(replica_seen(quorum_replica(q)), replica_seen(quorum_replica(next))))
                return false;
        }
    }
    return true;
}

static void until_level(uint64_t seed)
{
    rig_heal(&rig);
    for (unsigned n = 0; !level(); n++) {
        if (n == 600)
            fail_msg("seed %" PRIu64 ": replicas are not level a minute after all is well", seed);
        rig_run(&rig, 100000);
    }
}

/* Returns the reply, or an empty slice if none arrives within two seconds. */
static struct slice ask(unsigned node, const char *line)
{
    static char reply[256];
    if (process_state(rig.p[node]) != PROCESS_UP)
        return slice_make(NULL, 0);
    struct client *c = client_connect(&rig, node);
    client_send(c, "SELECT 2\r\n", 10);
    client_send(c, line, strlen(line));
    client_send(c, "\r\n", 2);
    for (unsigned n = 0; n < 2000 && c->session != NULL; n++) {
        const uint8_t *end = c->out.len > 5 ? memrchr(c->out.data + 5, '\n', c->out.len - 5) : NULL;
        if (end != NULL && (c->out.data[5] != '$' || c->out.data[6] == '-' ||
                            memchr(c->out.data + 5, '\n', c->out.len - 5) != end))
            break;
        rig_run(&rig, 1000);
    }
    size_t len = c->out.len > 5 ? c->out.len - 5 : 0;
    len = len < sizeof(reply) ? len : sizeof(reply);
    memcpy(reply, c->out.data + 5, len);
    if (c->session != NULL)
        client_free(c);
    else
        free(c);
    return slice_make(reply, len);
}

static void write_one(struct prng *prng)
{
    unsigned k = (unsigned)prng_below(prng, KEYS), node = 1 + (unsigned)prng_below(prng, rig.count);
    unsigned n = ++keys[k].sent;
    char line[64];
    keys[k].deletes[n] = prng_below(prng, 5) == 0;
    snprintf(line, sizeof(line), keys[k].deletes[n] ? "DEL key%u" : "SET key%u %u", k, n);
    struct slice reply = ask(node, line);
    keys[k].outcome[n] = UNKNOWN;
    if (reply.len == 0 || reply.data[0] == '-')
        return;
    keys[k].outcome[keys[k].last] = REPLACED;
    keys[k].last = n;
}

/* Returns whether a read of key `k` may return `shown`, where 0 means nil. */
static bool may_show(unsigned k, unsigned shown)
{
    unsigned last = keys[k].last;
    if (shown > 0)
        return shown <= keys[k].sent && !keys[k].deletes[shown] &&
               keys[k].outcome[shown] == UNKNOWN;
    bool none = last == 0 || keys[k].deletes[last];
    for (unsigned n = 1; n <= keys[k].sent; n++)
        none |= keys[k].deletes[n] && keys[k].outcome[n] == UNKNOWN;
    return none;
}

static void read_one(uint64_t seed, unsigned node, unsigned k)
{
    char line[64];
    snprintf(line, sizeof(line), "GET key%u", k);
    struct slice reply = ask(node, line);
    if (reply.len == 0 || reply.data[0] == '-')
        return;
    const uint8_t *value = reply.data[1] == '-' ? NULL : memchr(reply.data, '\n', reply.len);
    unsigned shown = value != NULL ? (unsigned)atoi((const char *)value + 1) : 0;
    if (!may_show(k, shown))
        fail_msg("seed %" PRIu64 " node %u key%u: shown %u, the last acknowledged is %u", seed,
                 node, k, shown, keys[k].last);
}

static void run(uint64_t seed)
{
    memset(keys, 0, sizeof(keys));
    rig.quorum = 3;
    rig.often_flush = seed % 2 == 0;
    rig_start(&rig, seed, 3, 3);
    rig_leaders(&rig);
    struct prng prng = world_prng(rig.world, "quorum faults", 0);
    until_level(seed);
    for (unsigned step = 0; step < STEPS; step++) {
        if (step % 15 == 10) {
            until_level(seed); /* without a catch-up in between, two power cuts may lose a write */
            rig_fault(&rig, &prng, 5);
        }
        write_one(&prng);
        read_one(seed, 1 + (unsigned)prng_below(&prng, rig.count),
                 (unsigned)prng_below(&prng, KEYS));
    }
    until_level(seed);
    for (unsigned k = 0; k < KEYS; k++)
        for (unsigned node = 1; node <= rig.count; node++)
            read_one(seed, node, k);
    rig_end(&rig);
}

static void test_one_fault_at_a_time(void **state)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++)
        run(seed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_one_fault_at_a_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
