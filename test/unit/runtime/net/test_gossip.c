/* Gossip for real: nodes in one process find one another over loopback, and what they say of
 * themselves goes round. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>
#include <stdatomic.h>

#include "base/hlc.h"
#include "net/gossip.h"
#include "net/peers_fixture.h"
#include "net/seeker.h"

struct gossiper {
    struct peers *peers;
    struct gossip *gossip;
    pthread_mutex_t lock;
    struct gossip_picture *picture; /* the last one */
    unsigned pictures;
    uint64_t epoch, removed_by;
    bool left;
    atomic_uint met_removed; /* so often a removed node was met where somebody waits for it */
    uint64_t boot;
    unsigned node;
    char address[PEER_ADDRESS_TEXT_BYTES];
    char two[CLUSTER_NAME_BYTES_MAX + 1]; /* what log lines call node 2 */
};

static struct gossiper nodes[4]; /* from 1 */

static void on_datagram(void *ctx, const struct peer_address *from, struct slice bytes)
{
    gossip_datagram(((struct gossiper *)ctx)->gossip, from, bytes);
}

static void on_stream(void *ctx, uint64_t link, const struct peer_address *from, struct slice bytes)
{
    gossip_stream(((struct gossiper *)ctx)->gossip, link, from, bytes);
}

static void on_picture(void *ctx, struct gossip_picture *picture)
{
    struct gossiper *n = ctx;
    pthread_mutex_lock(&n->lock);
    free(n->picture);
    n->picture = picture;
    n->pictures++;
    gossip_name(n->gossip, 2, n->two);
    pthread_mutex_unlock(&n->lock);
}

static void on_epoch(void *ctx, uint64_t from, uint64_t epoch)
{
    struct gossiper *n = ctx;
    pthread_mutex_lock(&n->lock);
    n->epoch = epoch;
    pthread_mutex_unlock(&n->lock);
}

static void on_left(void *ctx)
{
    struct gossiper *n = ctx;
    pthread_mutex_lock(&n->lock);
    n->left = true;
    pthread_mutex_unlock(&n->lock);
}

static void on_removed(void *ctx, uint64_t by)
{
    struct gossiper *n = ctx;
    pthread_mutex_lock(&n->lock);
    n->removed_by = by;
    pthread_mutex_unlock(&n->lock);
}

static void on_refused(void *ctx, enum member_refusal why, struct slice address)
{
    ((struct gossiper *)ctx)->met_removed += why == MEMBER_REFUSED_REMOVED;
}

static uint64_t on_clock(void *ctx)
{
    return 0;
}

static atomic_bool hung; /* node 3 */

static void on_meta(void *ctx, uint8_t *bytes, size_t len)
{
    if (((const struct gossiper *)ctx)->node == 3)
        bytes[0] = atomic_load(&hung) ? '-' : '+';
}

static void node_start(unsigned i, uint64_t cluster, uint64_t boot)
{
    struct gossiper *n = &nodes[i];
    char error[PEERS_ERROR_BYTES];
    memset(n, 0, sizeof(*n));
    n->boot = boot;
    n->node = i;
    pthread_mutex_init(&n->lock, NULL);
    struct gossip_options options = {
        .cluster = cluster,
        .node = i,
        .boot = boot,
        .process = i * 1000 + boot,
        .zone = "z",
        .skew_ms_max = 500,
        .handlers = {on_picture, on_epoch, on_left, on_removed, on_clock, on_refused, on_meta},
        .ctx = n,
    };
    n->gossip = gossip_create(&options);
    struct peers_options o = peers_options_default();
    o.self = (struct handshake_id){WIRE_VERSION, cluster, i, boot, options.process};
    o.secret = slice_str(SECRET);
    o.addresses = "127.0.0.1";
    o.port = 0;
    o.shards = 1;
    o.handlers = (struct peers_handlers){.datagram = on_datagram, .stream = on_stream};
    o.ctx = n;
    assert_int_equal(peers_start(&o, &n->peers, error), 0);
    snprintf(n->address, sizeof(n->address), "127.0.0.1:%u", peers_port(n->peers));
    gossip_begin(n->gossip, n->peers, n->address);
}

static void node_stop(unsigned i)
{
    struct gossiper *n = &nodes[i];
    peers_stop(n->peers);
    peers_free(n->peers);
    gossip_free(n->gossip);
    free(n->picture);
    pthread_mutex_destroy(&n->lock);
}

/* How i sees j in its last picture; *meta: what j says of itself, as i heard it. */
static enum cluster_reach sees(unsigned i, unsigned j, char meta[64])
{
    struct gossiper *n = &nodes[i];
    enum cluster_reach reach = CLUSTER_UNKNOWN;
    pthread_mutex_lock(&n->lock);
    for (unsigned at = 0; n->picture != NULL && at < n->picture->count; at++) {
        const struct cluster_gossip *g = &n->picture->all[at];
        if (g->peer.node != j)
            continue;
        reach = g->peer.reach;
        snprintf(meta, 64, "%.*s", (int)g->meta.len, (const char *)g->meta.data);
        if (g->peer.boot != nodes[j].boot) /* a former life */
            reach = reach == CLUSTER_ALIVE ? CLUSTER_UNKNOWN : reach;
        else
            assert_true(slice_equal(g->address, slice_str(nodes[j].address)));
        assert_true(slice_equal(g->zone, slice_str("z")));
    }
    pthread_mutex_unlock(&n->lock);
    return reach;
}

static bool has_left(unsigned i)
{
    pthread_mutex_lock(&nodes[i].lock);
    bool left = nodes[i].left;
    pthread_mutex_unlock(&nodes[i].lock);
    return left;
}

static uint64_t epoch_at(unsigned i)
{
    pthread_mutex_lock(&nodes[i].lock);
    uint64_t epoch = nodes[i].epoch;
    pthread_mutex_unlock(&nodes[i].lock);
    return epoch;
}

static uint64_t removed_by(unsigned i)
{
    pthread_mutex_lock(&nodes[i].lock);
    uint64_t by = nodes[i].removed_by;
    pthread_mutex_unlock(&nodes[i].lock);
    return by;
}

static unsigned pictures(unsigned i)
{
    pthread_mutex_lock(&nodes[i].lock);
    unsigned count = nodes[i].pictures;
    pthread_mutex_unlock(&nodes[i].lock);
    return count;
}

static char said[64];

static bool hears(unsigned i, unsigned j, const char *meta)
{
    return sees(i, j, said) == CLUSTER_ALIVE && strcmp(said, meta) == 0;
}

static void three_start(void)
{
    for (unsigned i = 1; i <= 3; i++)
        node_start(i, 7, 1);
    gossip_join(nodes[2].gossip, nodes[1].address, GOSSIP_SEED_KEPT);
    gossip_join(nodes[3].gossip, nodes[1].address, GOSSIP_SEED_KEPT);
    for (unsigned i = 1; i <= 3; i++)
        for (unsigned j = 1; j <= 3; j++)
            WAIT_UNTIL(sees(i, j, said) == CLUSTER_ALIVE);
}

static void test_three_find_one_another(void **state)
{
    three_start();
    gossip_set_meta(nodes[2].gossip, slice_str("I am two"));
    WAIT_UNTIL(hears(1, 2, "I am two") && hears(3, 2, "I am two"));
    struct gossip_counters c;
    gossip_counters(nodes[1].gossip, &c);
    assert_int_equal(c.states[MEMBER_ALIVE], 3);
    assert_true(c.clock_ok);
    for (unsigned i = 1; i <= 3; i++)
        node_stop(i);
}

/* 0: node 1 does not know node 2; else until when their links worked. */
static uint64_t linked_us(void)
{
    struct gossiper *n = &nodes[1];
    uint64_t linked_us = 0;
    pthread_mutex_lock(&n->lock);
    for (unsigned at = 0; n->picture != NULL && at < n->picture->count; at++)
        if (n->picture->all[at].peer.node == 2)
            linked_us = n->picture->all[at].linked_us;
    pthread_mutex_unlock(&n->lock);
    return linked_us;
}

/* test_peers_linked.c shows what they are taken from. Nodes open links of their own accord, too, to
 * compare what they know of others. */
static void test_links_in_the_picture(void **state)
{
    struct peer_address address;
    node_start(1, CLUSTER, 1);
    node_start(2, CLUSTER, 1);
    gossip_join(nodes[1].gossip, nodes[2].address, GOSSIP_SEED_KEPT);
    WAIT_UNTIL(sees(1, 2, said) == CLUSTER_ALIVE);
    assert_int_equal(peer_address_parse(slice_str(nodes[2].address), &address), 0);
    peers_set(nodes[1].peers, 2, &address);
    assert_int_equal(peer_address_parse(slice_str(nodes[1].address), &address), 0);
    peers_set(nodes[2].peers, 1, &address);
    WAIT_UNTIL(linked_us() != 0);
    uint64_t before_us = linked_us();
    WAIT_UNTIL(linked_us() > before_us);
    before_us = linked_us();
    WAIT_UNTIL(linked_us() > before_us);
    node_stop(2);
    node_stop(1);
}

/* What set the meta may stand still: the gossip's thread brings it up to date by itself. */
static void test_meta_of_a_node_that_stands_still(void **state)
{
    three_start();
    gossip_set_meta(nodes[3].gossip, slice_str("? I am three"));
    WAIT_UNTIL(hears(1, 3, "+ I am three") && hears(2, 3, "+ I am three"));
    atomic_store(&hung, true);
    WAIT_UNTIL(hears(1, 3, "- I am three") && hears(2, 3, "- I am three"));
    atomic_store(&hung, false);
    WAIT_UNTIL(hears(1, 3, "+ I am three") && hears(2, 3, "+ I am three"));
    for (unsigned i = 1; i <= 3; i++)
        node_stop(i);
}

static void test_goodbye(void **state)
{
    three_start();
    gossip_leave(nodes[2].gossip);
    WAIT_UNTIL(sees(1, 2, said) == CLUSTER_LEFT && sees(3, 2, said) == CLUSTER_LEFT);
    WAIT_UNTIL(has_left(2));
    node_stop(2);
    node_start(2, 7, 2); /* and back, in another life */
    gossip_join(nodes[2].gossip, nodes[3].address, GOSSIP_SEED_KEPT);
    WAIT_UNTIL(sees(1, 2, said) == CLUSTER_ALIVE && sees(2, 1, said) == CLUSTER_ALIVE);
    for (unsigned i = 1; i <= 3; i++)
        node_stop(i);
}

/* As the cluster makes it (src/replication/cluster/driver/cluster_gossip.c), with a name and zeros.
 */
static struct slice meta_of(const char *name, uint8_t to[64])
{
    memset(to, 0, 64);
    to[0] = 1;
    to[49] = (uint8_t)strlen(name);
    memcpy(to + 50, name, strlen(name));
    return slice_make(to, 50 + strlen(name));
}

static bool calls_two(unsigned i, const char *name)
{
    pthread_mutex_lock(&nodes[i].lock);
    bool does = strcmp(nodes[i].two, name) == 0;
    pthread_mutex_unlock(&nodes[i].lock);
    return does;
}

/* A node that has just started again is known before it says its name anew: others call it as
 * before. */
static void test_names_outlive_a_restart(void **state)
{
    uint8_t meta[64];
    three_start();
    assert_true(calls_two(1, "?"));
    gossip_set_meta(nodes[2].gossip, meta_of("db-2", meta));
    WAIT_UNTIL(calls_two(1, "db-2"));
    node_stop(2);
    node_start(2, 7, 2);
    gossip_join(nodes[2].gossip, nodes[3].address, GOSSIP_SEED_KEPT);
    WAIT_UNTIL(hears(1, 2, ""));
    assert_true(calls_two(1, "db-2"));
    gossip_set_meta(nodes[2].gossip, meta_of("other", meta));
    WAIT_UNTIL(calls_two(1, "other"));
    for (unsigned i = 1; i <= 3; i++)
        node_stop(i);
}

static void test_epochs_go_round(void **state)
{
    three_start();
    gossip_set_epoch(nodes[1].gossip, 42);
    WAIT_UNTIL(epoch_at(2) == 42 && epoch_at(3) == 42);
    for (unsigned i = 1; i <= 3; i++)
        node_stop(i);
}

/* A node that was removed is not seen again, and one of another cluster never. */
static void test_strangers(void **state)
{
    three_start();
    gossip_forget(nodes[1].gossip, 3);
    WAIT_UNTIL(sees(1, 3, said) == CLUSTER_UNKNOWN);
    unsigned before = pictures(1);
    WAIT_UNTIL(pictures(1) > before + 2);
    assert_int_equal(sees(1, 3, said), CLUSTER_UNKNOWN);
    WAIT_UNTIL(sees(1, 2, said) == CLUSTER_ALIVE); /* after a stall it is suspected for a while */
    WAIT_UNTIL(removed_by(3) == 1);                /* and is told so */
    assert_int_equal(nodes[1].met_removed, 0);
    gossip_join(nodes[1].gossip, nodes[3].address, GOSSIP_SEED_AWAITED);
    WAIT_UNTIL(nodes[1].met_removed == 1);
    gossip_join(nodes[1].gossip, nodes[3].address, GOSSIP_SEED_AWAITED); /* who asks again, too */
    WAIT_UNTIL(nodes[1].met_removed == 2);
    node_stop(3);
    node_start(3, 8, 2);
    gossip_join(nodes[3].gossip, nodes[2].address, GOSSIP_SEED_KEPT);
    before = pictures(3);
    WAIT_UNTIL(pictures(3) > before + 2);
    assert_int_equal(sees(3, 2, said), CLUSTER_UNKNOWN);
    for (unsigned i = 1; i <= 3; i++)
        node_stop(i);
}

/* What is asked for when the thread has ended is dropped. */
static void test_too_late(void **state)
{
    node_start(1, 7, 1);
    WAIT_UNTIL(sees(1, 1, said) == CLUSTER_ALIVE);
    peers_stop(nodes[1].peers);
    gossip_join(nodes[1].gossip, "127.0.0.1:1", GOSSIP_SEED_KEPT);
    gossip_set_meta(nodes[1].gossip, slice_str("late"));
    node_stop(1);
}

/* --- names --- */

struct finds {
    pthread_mutex_t lock;
    unsigned count;
    char last[PEER_ADDRESS_TEXT_BYTES];
};

static void on_found(void *ctx, const char *text, const struct peer_address *address, bool asked)
{
    struct finds *f = ctx;
    pthread_mutex_lock(&f->lock);
    peer_address_format(address, f->last);
    f->count++;
    pthread_mutex_unlock(&f->lock);
}

static unsigned found(struct finds *f)
{
    pthread_mutex_lock(&f->lock);
    unsigned count = f->count;
    pthread_mutex_unlock(&f->lock);
    return count;
}

/* Whether an address with this port was found since the last time. */
static bool found_port(struct finds *f, const char *port)
{
    pthread_mutex_lock(&f->lock);
    bool has = strstr(f->last, port) != NULL;
    if (has)
        f->last[0] = '\0';
    pthread_mutex_unlock(&f->lock);
    return has;
}

static void test_names(void **state)
{
    struct peer_address dropped[PEER_ADDRESSES_OF_NAME];
    struct finds f = {.lock = PTHREAD_MUTEX_INITIALIZER};
    struct seeker *s =
        seeker_create(&(struct seeker_options){.default_port = 7401, .found = on_found, .ctx = &f});
    assert_int_equal(seeker_add(s, slice_str("10.1.2.3:70"), false), 0);
    assert_int_equal(found(&f), 1); /* numbers at once */
    assert_string_equal(f.last, "10.1.2.3:70");
    assert_int_equal(seeker_add(s, slice_str("localhost"), false), 0);
    assert_int_equal(seeker_add(s, slice_str("localhost"), false), 0); /* once */
    WAIT_UNTIL(found_port(&f, ":7401"));
    assert_true(seeker_drop(s, slice_str("localhost"), dropped) > 0);
    assert_true(seeker_drop(s, slice_str("localhost"), dropped) > 0); /* wanted for good */
    assert_int_equal(seeker_add(s, slice_str("localhost:9"), true), 0);
    WAIT_UNTIL(found_port(&f, ":9"));
    WAIT_UNTIL(seeker_drop(s, slice_str("localhost:9"), dropped) > 0);
    assert_int_equal(seeker_drop(s, slice_str("localhost:9"), dropped), 0);
    assert_int_equal(seeker_add(s, slice_str("localhost:9"), true), 0); /* anew */
    WAIT_UNTIL(found_port(&f, ":9"));
    assert_int_equal(seeker_add(s, slice_str(""), false), ST_INVALID);
    assert_int_equal(seeker_add(s, slice_str("no.such.name.invalid:1"), false), 0);
    seeker_free(s); /* whatever the resolver does */
}

static void test_own_addresses(void **state)
{
    struct peer_address a;
    node_start(1, 7, 1);
    assert_int_equal(peer_address_parse(slice_str(nodes[1].address), &a), 0);
    assert_true(peers_at(nodes[1].peers, &a));
    assert_true(peer_address_here(&a));
    assert_int_equal(peer_address_parse(slice_str("127.0.0.1:1"), &a), 0);
    assert_false(peers_at(nodes[1].peers, &a));
    assert_int_equal(peer_address_parse(slice_str("192.0.2.1:7401"), &a), 0);
    assert_false(peer_address_here(&a));
    assert_int_equal(peer_address_valid(slice_str("db-1.example:7401")), 0);
    assert_int_equal(peer_address_valid(slice_str("db-1.example:port")), ST_INVALID);
    node_stop(1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_three_find_one_another),
        cmocka_unit_test(test_meta_of_a_node_that_stands_still),
        cmocka_unit_test(test_links_in_the_picture),
        cmocka_unit_test(test_goodbye),
        cmocka_unit_test(test_names_outlive_a_restart),
        cmocka_unit_test(test_epochs_go_round),
        cmocka_unit_test(test_strangers),
        cmocka_unit_test(test_too_late),
        cmocka_unit_test(test_names),
        cmocka_unit_test(test_own_addresses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
