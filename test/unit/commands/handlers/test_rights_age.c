/* A node that is cut off from ACL updates: how long it uses its stale rights, and that the audit
 * log records their age. */
#include "command/access/audit.h"
#include "command/access/permit.h"
#include "command/front_state.h"
#include "handlers/fake_expect.h"

#define SECOND_US 1000000

static struct fake_node *node;
static struct fake_client *client; /* may do everything but flush */
static struct buffer lines;        /* captured audit log */

static bool take_line(struct slice line, bool needed)
{
    buffer_append_slice(&lines, line);
    return true;
}

static void start(const char *stale_max)
{
    char error[CONFIG_ERROR_BYTES];
    struct settings *settings = settings_new();
    assert_int_equal(
        config_set(settings, CONFIG_INDEX_acl_stale_max, slice_str(stale_max), FROM_FLAG, error),
        0);
    audit_sink = take_line;
    node = fake_node_create_with(1, false, settings);
    client = fake_connect(node, 0);
    fake_expect(client,
                "ACL SETUSER app on >secret ~* +@all -flushall\r\nAUTH app secret\r\nSET k v\r\n",
                "+OK\r\n+OK\r\n+OK\r\n");
}

static int teardown(void **state)
{
    struct settings *settings = node->node->settings;
    fake_disconnect(client);
    fake_node_free(node);
    settings_unref(settings);
    buffer_free(&lines);
    audit_sink = NULL;
    return 0;
}

static void cut_off(void)
{
    node->shards[0].front->rights_since_us = node->mono_us;
}

/* Provokes a denial, and returns whether its audit line contains `text`. */
static bool refusal_has(const char *text)
{
    buffer_clear(&lines);
    fake_expect(client, "FLUSHALL\r\n",
                "-NOPERM this user has no permissions to run the 'flushall' command\r\n");
    buffer_append_u8(&lines, '\0');
    assert_non_null(strstr((char *)lines.data, "\"result\":\"denied\""));
    return strstr((char *)lines.data, text) != NULL;
}

static void test_local_reads_end(void **state)
{
    start("0");
    assert_false(refusal_has("rights_age_s"));
    cut_off();
    fake_sleep(client, PERMIT_LOCAL_S * SECOND_US - 1);
    fake_expect(client, "AT LOCAL GET k\r\n", "$1\r\nv\r\n");
    assert_true(refusal_has("\"rights_age_s\":59,"));
    fake_sleep(client, 1);
    fake_expect(client, "AT LOCAL GET k\r\nGET k\r\n",
                "-CLUSTERDOWN this node has not been able to confirm users' rights for 60 s: AT "
                "LOCAL is only for users with all rights\r\n"
                "$1\r\nv\r\n");
    assert_true(refusal_has("\"rights_age_s\":60,"));

    struct fake_client *other = fake_connect(node, 0); /* `default` may do everything */
    fake_expect(other, "AT LOCAL GET k\r\n", "$1\r\nv\r\n");
    fake_disconnect(other);
    node->shards[0].front->rights_since_us = 0; /* ACL updates arrive again */
    fake_expect(client, "AT LOCAL GET k\r\n", "$1\r\nv\r\n");
}

static void test_all_ends(void **state)
{
    start("100");
    cut_off();
    fake_sleep(client, 100 * SECOND_US - 1);
    fake_expect(client, "GET k\r\n", "$1\r\nv\r\n");
    fake_sleep(client, 1);
    fake_expect(client, "GET k\r\nAUTH app secret\r\n",
                "-CLUSTERDOWN this node has not been able to confirm users' rights for 100 s, "
                "longer than acl-stale-max allows\r\n"
                "+OK\r\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_local_reads_end, teardown),
        cmocka_unit_test_teardown(test_all_ends, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
