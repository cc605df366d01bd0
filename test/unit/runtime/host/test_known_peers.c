#include "host/known_peers.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/buffer.h"
#include "host/disk_posix.h"

struct place {
    char path[32];
    struct disk *disk;
    struct buffer seen; /* addresses read, each with a blank behind it */
};

static int setup(void **state)
{
    struct place *p = calloc(1, sizeof(*p));
    strcpy(p->path, "/tmp/torc-peers-XXXXXX");
    assert_non_null(mkdtemp(p->path));
    assert_int_equal(disk_posix_open(p->path, false, &p->disk), 0);
    *state = p;
    return 0;
}

static int teardown(void **state)
{
    struct place *p = *state;
    p->disk->ops->unlink(p->disk, KNOWN_PEERS_FILE);
    disk_posix_close(p->disk);
    buffer_free(&p->seen);
    assert_int_equal(rmdir(p->path), 0);
    free(p);
    return 0;
}

static void see(void *ctx, const struct known_peer *peer)
{
    struct place *p = ctx;
    buffer_append_slice(&p->seen, peer->address);
    buffer_append_u8(&p->seen, ' ');
    if (peer->hostname.len > 0)
        buffer_printf(&p->seen, "is %.*s, node %llu ", (int)peer->hostname.len,
                      (const char *)peer->hostname.data, (unsigned long long)peer->node);
}

static const char *read_all(struct place *p)
{
    p->seen.len = 0;
    assert_int_equal(known_peers_read(p->disk, see, p), 0);
    buffer_append_u8(&p->seen, 0);
    return (const char *)p->seen.data;
}

static void set(struct known_peers *k, const char *host, uint16_t port)
{
    BUFFER_AUTO struct buffer text = {0};
    known_peers_line(&text, 1, host, port, "");
    known_peers_line(&text, 2, "fe80::2", 7401, "");
    known_peers_set(k, buffer_slice(&text));
}

static void test_what_is_set_is_read(void **state)
{
    struct place *p = *state;
    struct known_peers *k = known_peers_create();
    assert_string_equal(read_all(p), "");
    set(k, "10.0.0.1", 7401);
    assert_int_equal(known_peers_write(k, p->disk), 0);
    assert_string_equal(read_all(p), "10.0.0.1:7401 [fe80::2]:7401 ");
    set(k, "n1.example", 7402); /* it moved */
    assert_int_equal(known_peers_write(k, p->disk), 0);
    assert_string_equal(read_all(p), "n1.example:7402 [fe80::2]:7401 ");
    known_peers_set(k, slice_str("")); /* alone now */
    assert_int_equal(known_peers_write(k, p->disk), 0);
    assert_string_equal(read_all(p), "");
    known_peers_free(k);
}

static void test_names_are_kept(void **state)
{
    struct place *p = *state;
    struct known_peers *k = known_peers_create();
    BUFFER_AUTO struct buffer text = {0};
    known_peers_line(&text, 1, "10.0.0.1", 7401, "n1.example");
    known_peers_line(&text, 17, "10.0.0.2", 7401, "");
    buffer_append_str(&text, "10.0.0.3:7401 1f n3"); /* no node, and no end of line */
    known_peers_set(k, buffer_slice(&text));
    assert_int_equal(known_peers_write(k, p->disk), 0);
    assert_string_equal(read_all(p), "10.0.0.1:7401 is n1.example, node 1 10.0.0.2:7401 "
                                     "10.0.0.3:7401 is n3, node 0 ");
    known_peers_free(k);
}

static void test_only_changes_are_written(void **state)
{
    struct place *p = *state;
    struct known_peers *k = known_peers_create();
    assert_int_equal(disk_replace_file(p->disk, KNOWN_PEERS_FILE, slice_str("10.0.0.7:7401 7\n")),
                     0);
    assert_int_equal(known_peers_write(k, p->disk), 0); /* knows nobody yet */
    assert_string_equal(read_all(p), "10.0.0.7:7401 ");
    set(k, "10.0.0.1", 7401);
    assert_int_equal(known_peers_write(k, p->disk), 0);
    p->disk->ops->unlink(p->disk, KNOWN_PEERS_FILE);
    set(k, "10.0.0.1", 7401);
    assert_int_equal(known_peers_write(k, p->disk), 0);
    assert_string_equal(read_all(p), "");
    known_peers_free(k);
}

static void test_rubbish_is_passed_over(void **state)
{
    struct place *p = *state;
    struct slice rubbish = slice_str("\n\n  \n10.0.0.1:7401\nno port:\n:::\n\x01\xff 3\n"
                                     "10.0.0.2:99999 2\n10.0.0.3:7401 3");
    assert_int_equal(disk_replace_file(p->disk, KNOWN_PEERS_FILE, rubbish), 0);
    assert_string_equal(read_all(p), "10.0.0.1:7401 10.0.0.3:7401 ");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_what_is_set_is_read, setup, teardown),
        cmocka_unit_test_setup_teardown(test_names_are_kept, setup, teardown),
        cmocka_unit_test_setup_teardown(test_only_changes_are_written, setup, teardown),
        cmocka_unit_test_setup_teardown(test_rubbish_is_passed_over, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
