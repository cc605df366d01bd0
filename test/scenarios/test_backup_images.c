/* A node drops backup images when they are no longer read, or when its disk is nearly full
 * (route/backup/backup_images.h). */
#include "reach_rig.h"
#include "route/backup/backup_images.h"

#define ID        7
#define SECOND_US UINT64_C(1000000)

static struct client *client;

static void begin(void)
{
    assert_int_equal(backup_image(host_of(&rig, 1)->front, ID, 0, 0), 0);
}

static void expect(const char *beginning)
{
    struct slice got = client_ask(client, "BACKUP READ 7 0 LOCKS 0", strlen(beginning));
    if (got.len < strlen(beginning) || memcmp(got.data, beginning, strlen(beginning)) != 0)
        fail_msg("wanted %s, got %.*s", beginning, (int)got.len, (const char *)got.data);
}

static int setup(void **state)
{
    rig_start(&rig, 1, 1, 1);
    rig_leaders(&rig);
    client = client_connect(&rig, 1);
    return 0;
}

static int teardown(void **state)
{
    client_free(client);
    rig_end(&rig);
    return 0;
}

static void test_not_read(void **state)
{
    begin();
    rig_run(&rig, BACKUP_CLAIM_US + SECOND_US);
    expect("-ERR this node has no such image"); /* the image was never claimed */
    begin();
    expect("*2\r\n");
    rig_run(&rig, BACKUP_IDLE_US - 10 * SECOND_US);
    expect("*2\r\n");
    rig_run(&rig, BACKUP_IDLE_US + SECOND_US);
    expect("-ERR this node has no such image");
}

/* Images are dropped as soon as writers have to wait for disk space, before a write is refused. */
static void test_disk_short(void **state)
{
    struct node *node = host_of(&rig, 1)->on.node;
    begin();
    expect("*2\r\n");
    node->grow_lsn = 0; /* as server_room.c sets it while writers wait */
    node->grow_bytes = UINT64_MAX;
    rig_run(&rig, SECOND_US);
    expect("-DISKFULL a node's disk has too little free space");
    assert_int_equal(backup_image(host_of(&rig, 1)->front, ID + 1, 0, 0), ST_AGAIN);
    assert_int_equal(node->dropped_stay, 0);
    node->grow_bytes = 0; /* the next check finds that no space was freed */
    assert_int_equal(backup_image(host_of(&rig, 1)->front, ID + 1, 0, 0), ST_NOSPACE);
    node->grow_bytes = UINT64_MAX;
    node->grow_lsn = UINT64_MAX;
    expect("-DISKFULL a node's disk has too little free space"); /* why the image was dropped */
    assert_int_equal(backup_image(host_of(&rig, 1)->front, ID + 1, 0, 0), 0);
}

static uint64_t nothing_synced(struct env *env)
{
    return 0;
}

/* Reading an image waits for the log's sync. Otherwise the backup could have unflushed rows that a
 * power cut removes from the node. */
static void test_rows_wait_for_the_log(void **state)
{
    struct host *h = host_of(&rig, 1);
    struct env *env = h->on.shard->env;
    const struct env_ops *ops = env->ops;
    struct env_ops unsynced = *ops;
    unsynced.synced_lsn = nothing_synced;
    begin();
    h->on.node->commit_on_sync = true;
    env->ops = &unsynced;
    size_t early = client_ask(client, "BACKUP READ 7 0 ROWS 0", 1).len;
    env->ops = ops;
    assert_int_equal(early, 0);
    rig_run(&rig, SECOND_US);
    assert_true(client->out.len > 0 && client->out.data[0] == '*');
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_not_read, setup, teardown),
        cmocka_unit_test_setup_teardown(test_disk_short, setup, teardown),
        cmocka_unit_test_setup_teardown(test_rows_wait_for_the_log, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
