/* Resolving other nodes' names, with a fake resolver. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "net/seeker.h"

#define FOUND_MAX 32
#define WAIT_MS   60000 /* generous, for a busy machine */
#define AHEAD_S   3600

static _Atomic unsigned calls;
static _Atomic int unknown_calls; /* how many of the next lookups fail */
static _Atomic unsigned found_count;
static char found[FOUND_MAX][PEER_ADDRESS_TEXT_BYTES];

/* "many" resolves to three addresses, one of them twice, in a different order each time. */
int getaddrinfo(const char *node, const char *service, const struct addrinfo *hints,
                struct addrinfo **ret)
{
    static const char *const hosts[] = {"127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.1"};
    struct addrinfo *list = NULL;
    unsigned call = calls++;
    if (unknown_calls > 0) {
        unknown_calls--;
        return EAI_NONAME;
    }
    CHECK(strcmp(node, "many") == 0);
    for (unsigned i = 0; i < ARRAY_SIZE(hosts); i++) {
        struct addrinfo *one = calloc(1, sizeof(*one) + sizeof(struct sockaddr_in));
        struct sockaddr_in *in = (struct sockaddr_in *)(one + 1);
        *in = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(atoi(service))};
        inet_pton(AF_INET, hosts[(i + call) % ARRAY_SIZE(hosts)], &in->sin_addr);
        one->ai_family = AF_INET;
        one->ai_addr = (struct sockaddr *)in;
        one->ai_addrlen = sizeof(*in);
        one->ai_next = list;
        list = one;
    }
    *ret = list;
    return 0;
}

void freeaddrinfo(struct addrinfo *list)
{
    while (list != NULL) {
        struct addrinfo *next = list->ai_next;
        free(list);
        list = next;
    }
}

/* As if the wall clock were set back by an hour whenever it has been read. */
int clock_gettime(clockid_t clock, struct timespec *ret)
{
    int result = (int)syscall(SYS_clock_gettime, clock, ret);
    ret->tv_sec += clock == CLOCK_REALTIME ? AHEAD_S : 0;
    return result;
}

static void on_found(void *ctx, const char *text, const struct peer_address *address, bool asked)
{
    CHECK(found_count < FOUND_MAX);
    peer_address_format(address, found[found_count]);
    found_count++;
}

static bool was_found(const char *text)
{
    for (unsigned i = 0; i < found_count; i++)
        if (strcmp(found[i], text) == 0)
            return true;
    return false;
}

/* All addresses of a name are reported, since some may be dead or this node's own. Failed lookups
 * are retried, on a timer that ignores the wall clock. */
static void test_all_addresses(void **state)
{
    struct peer_address addresses[PEER_ADDRESSES_OF_NAME];
    struct seeker *s =
        seeker_create(&(struct seeker_options){.default_port = 7401, .found = on_found});
    unknown_calls = 1;
    assert_int_equal(seeker_add(s, slice_str("many"), true), 0);
    for (unsigned ms = 0; ms < WAIT_MS && found_count < 3; ms += 20)
        nanosleep(&(struct timespec){.tv_nsec = 20000000}, NULL);
    assert_int_equal(found_count, 3);
    assert_true(was_found("127.0.0.1:7401"));
    assert_true(was_found("127.0.0.2:7401"));
    assert_true(was_found("127.0.0.3:7401"));
    found_count = 0; /* adding the name again reports the known addresses at once */
    assert_int_equal(seeker_add(s, slice_str("many"), true), 0);
    assert_true(found_count >= 3);
    assert_int_equal(seeker_drop(s, slice_str("many"), addresses), 3);
    assert_int_equal(seeker_drop(s, slice_str("many"), addresses), 0);
    assert_int_equal(seeker_drop(s, slice_str("127.0.0.9:1"), addresses), 1);
    seeker_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_all_addresses)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
