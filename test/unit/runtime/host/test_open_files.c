/* How file descriptors are divided among clients, the cold tier and HTTP. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "host/open_files.h"

struct expected {
    unsigned limit, wanted_clients;
    bool has_cold, has_http;
    unsigned clients, cold;
    bool is_short;
};

static void test_shares(void **state)
{
    static const struct expected all[] = {
        {20000, 10000, true, false, 10000, 4096, false}, /* enough for all */
        {5392, 1000, true, false, 1000, 4096, false},    /* exactly enough */
        {2048, 1000, true, false, 1000, 1008, false},    /* the cold tier gets fewer */
        {1200, 1000, true, false, 1000, 160, true},      /* so few that a warning is due */
        {1024, 1000, true, false, 920, 64, true}, /* cold tier at its minimum: fewer clients */
        {1024, 1000, false, false, 984, 0, true}, /* in memory only */
        {1024, 900, false, false, 900, 0, false},
        {64, 10000, true, false, 21, 3, true}, /* the lowest limit that a server starts with */
        {30, 10, true, false, 0, 0, true},
        {5464, 1000, true, true, 1000, 4096, false}, /* HTTP gets its own share */
        {1024, 1000, false, true, 912, 0, true},     /* HTTP's share reduces the clients' */
        {64, 10000, true, true, 19, 2, true},
    };
    for (unsigned i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
        const struct expected *e = &all[i];
        struct open_files f =
            open_files_share(e->limit, e->wanted_clients, e->has_cold, e->has_http);
        assert_int_equal(f.clients, e->clients);
        assert_int_equal(f.cold, e->cold);
        assert_int_equal(open_files_short(&f, e->wanted_clients), e->is_short);
        assert_true(f.clients + f.cold <= f.limit);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_shares)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
