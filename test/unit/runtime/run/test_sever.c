#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <sys/socket.h>
#include <unistd.h>

#include "run/shard/sever.h"

static void connect_pair(int fds[2])
{
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
}

static bool has_ended(int fd)
{
    char byte;
    return recv(fd, &byte, 1, 0) == 0;
}

/* A descriptor that has left the set is not touched, although its number is in use again. */
static void test_only_members_are_severed(void **state)
{
    struct sever_set set;
    struct sever_socket stays, leaves;
    int client[2], former[2], reused[2];
    sever_set_init(&set);
    connect_pair(client);
    connect_pair(former);
    sever_add(&set, &stays, client[0], NULL);
    sever_add(&set, &leaves, former[0], NULL);
    assert_false(sever_remove(&set, &leaves));
    close(former[0]);
    connect_pair(reused);
    assert_int_equal(reused[0], former[0]);

    assert_int_equal(sever_all(&set), 1);
    assert_true(has_ended(client[1]));
    assert_false(has_ended(reused[1]));
    assert_int_equal(sever_all(&set), 0);
    assert_true(sever_remove(&set, &stays));
    assert_int_equal(sever_accept(&set), -1);

    const int fds[] = {client[0], client[1], former[1], reused[0], reused[1]};
    for (size_t i = 0; i < sizeof(fds) / sizeof(*fds); i++)
        close(fds[i]);
    sever_set_done(&set);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_only_members_are_severed)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
