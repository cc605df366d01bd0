/* How long a write waits for a backup whose coordinator sends no further step
 * (route/backup/serve_backup.h), and the error of a backup that can't pause any partition. */
#include "node/timing.h"
#include "reach_rig.h"
#include "relay/route_layer.h"
#include "route/backup/serve_backup.h"
#include "route/reach.h"
#include "route/route.h"

#define WRITE_US 15000 /* allows for a normal write and for clock drift */

static struct client *client;
static unsigned layer; /* the layer of the client's keyspace */
static unsigned at;    /* the node that holds the key: steps sent from there arrive at once */

static int start(unsigned in_layer)
{
    rig = (struct rig){0};
    rig_start_quorum(&rig, 1, 3);
    layer = in_layer;
    at = leader_of(&rig, key_make(slice_str("k"), 0, PARTITIONS, 0).partition);
    client = layer == 0 ? client_connect(&rig, at) : client_in_quorum(&rig, at);
    client_expect(client, "SET k 0", "+OK\r\n");
    return 0;
}

static int setup_strong(void **state)
{
    return start(0);
}

static int setup_quorum(void **state)
{
    return start(1);
}

static int teardown(void **state)
{
    client_free(client);
    rig_end(&rig);
    return 0;
}

static void on_answered(void *route)
{
    route_free(route);
}

/* Sends a step to all partitions of the layer: to their leaders, or in a quorum layer to the
 * replicas on node `at`. */
static void send_step(enum backup_step step, uint64_t id)
{
    struct route *route = route_layer_create(host_of(&rig, at)->front);
    route_raw(route);
    route_named(route);
    for (unsigned p = 0; p < PARTITIONS; p++) {
        struct buffer *out;
        route_add(route, (uint16_t)slot_place(layer, p, PARTITIONS), false, &out);
        serve_backup_write(out, step, id, 0, 0);
        route_added(route);
        route_last(route)->index = layer == 0 ? 0 : at;
    }
    if (route_go(route, on_answered, route))
        route_free(route);
    process_ready(rig.p[at]);
}

static void hold_and_write(uint64_t id)
{
    send_step(BACKUP_HOLD, id);
    rig_run(&rig, 3000);
    buffer_clear(&client->out);
    client_send(client, "SET k 1\r\n", 9);
}

static void expect_held_for(uint64_t us)
{
    rig_run(&rig, us - us / 10);
    assert_int_equal(client->out.len, 0);
    rig_run(&rig, us / 10 + WRITE_US + us / 20);
    assert_true(slice_equal(buffer_slice(&client->out), slice_str("+OK\r\n")));
}

static void test_a_hold_ends_by_itself(void **state)
{
    hold_and_write(1);
    expect_held_for(100000);
    for (unsigned i = 1; i <= 3; i++)
        timing_set(host_of(&rig, i)->on.node, 3000);
    hold_and_write(2);
    expect_held_for(1000000);
}

static void test_the_setting_raises_the_limit(void **state)
{
    const struct cluster_command set = {
        .code = CLUSTER_SET,
        .set = {.name = slice_str("backup-pause"), .present = true, .value = slice_str("400ms")}};
    rig_obey(&rig, &set);
    rig_views(&rig);
    rig_run(&rig, 20000);
    hold_and_write(1);
    expect_held_for(400000);
}

/* One backup releases the partition and the next one holds it, in the same turn. */
static void test_a_write_waits_for_one_hold_only(void **state)
{
    hold_and_write(1);
    rig_run(&rig, 50000);
    assert_int_equal(client->out.len, 0);
    send_step(BACKUP_DROP, 1);
    send_step(BACKUP_HOLD, 2);
    rig_run(&rig, WRITE_US);
    assert_true(slice_equal(buffer_slice(&client->out), slice_str("+OK\r\n")));
}

/* The backup is refused only after a minute of retries. */
static void test_the_refusal_names_partial_backups(void **state)
{
    for (unsigned i = 1; i <= 3; i++)
        if (i != at) {
            process_die(rig.p[i], PROCESS_KILL);
            rig.dead |= 1u << i;
        }
    rig_views(&rig);
    client_expect(client, "BACKUP BEGIN SOME", "-ERR syntax error\r\n");
    client_expect(client, "BACKUP BEGIN ONCE ONCE", "-ERR syntax error\r\n");
    client_ask(client, "BACKUP BEGIN ONCE", 0);
    rig_run(&rig, 3000000);
    assert_non_null(memmem(client->out.data, client->out.len, "*2\r\n$5\r\nretry", 13));
    client_ask(client, "BACKUP BEGIN", 0);
    rig_run(&rig, 65000000);
    assert_non_null(memmem(client->out.data, client->out.len, "create --partial", 16));
    client_ask(client, "BACKUP BEGIN PARTIAL", 0);
    rig_run(&rig, 65000000);
    assert_non_null(memmem(client->out.data, client->out.len, "all partitions are down", 23));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_the_setting_raises_the_limit, setup_strong, teardown),
        cmocka_unit_test_setup_teardown(test_a_hold_ends_by_itself, setup_strong, teardown),
        cmocka_unit_test_setup_teardown(test_a_hold_ends_by_itself, setup_quorum, teardown),
        cmocka_unit_test_setup_teardown(test_a_write_waits_for_one_hold_only, setup_strong,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_write_waits_for_one_hold_only, setup_quorum,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_the_refusal_names_partial_backups, setup_strong,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
