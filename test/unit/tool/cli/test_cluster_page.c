/* The pages about the cluster, drawn from replies as the server writes them. */
#include "cli/cluster_page.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/check.h"
#include "client/fields.h"
#include "client/layout.h"

/* A reply from words: {n a map of n pairs, [n an array of n, a number, else a text; _ is empty. */
static struct resp_reply reply_of(const char *words)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct resp_reply reply;
    while (*words != '\0') {
        size_t len = strcspn(words, " \n");
        if (len > 0 && words[0] == '{')
            buffer_printf(&bytes, "%%%.*s\r\n", (int)len - 1, words + 1);
        else if (len > 0 && words[0] == '[')
            buffer_printf(&bytes, "*%.*s\r\n", (int)len - 1, words + 1);
        else if (len > 0 && strspn(words, "0123456789-") >= len)
            buffer_printf(&bytes, ":%.*s\r\n", (int)len, words);
        else if (len == 1 && words[0] == '_')
            buffer_append_str(&bytes, "$0\r\n\r\n");
        else if (len > 0)
            buffer_printf(&bytes, "$%zu\r\n%.*s\r\n", len, (int)len, words);
        words += len;
        words += *words != '\0';
    }
    struct resp_reply_reader *reader = resp_reply_reader_create(&resp_reply_default_limits);
    resp_reply_reader_feed(reader, buffer_slice(&bytes));
    assert_int_equal(resp_reply_reader_next(reader, &reply), 0);
    resp_reply_reader_free(reader);
    return reply;
}

static void expect_page(struct buffer *page, const char *wanted)
{
    buffer_append_u8(page, 0);
    if (strcmp((char *)page->data, wanted) != 0)
        print_error("%s", (char *)page->data);
    assert_string_equal((char *)page->data, wanted);
}

static void print_status(const struct resp_reply *status, const struct cluster_figures *figures,
                         const char *torc, unsigned width, struct buffer *out)
{
    STATUS_LINES_AUTO struct status_lines lines = {0};
    cluster_page_status(status, figures, torc, width, &lines);
    status_lines_print(&lines, out);
}

#define MEMBER(name, id, self, address, zone, state, reach, heard, votes, replicas, leads, ideal) \
    "{15 name " name " id " id " myself " self " address " address " zone " zone " state " state  \
    " reach " reach " heard_ms_ago " heard " votes " votes " replicas " replicas " leads " leads  \
    " ideal_permille " ideal " weight 100 bytes 69100000 disk_used_bytes "                        \
    "138200000\n"

static const char status_words[] =
    "{8 cluster 000000c1 epoch 41 self n1 health degraded reasons [2 n3_is_not_heard "
    "4_partitions_have_fewer log_leader n2\n"
    "partitions {6 count 4 replicas_wanted 2 moving 1 under_replicated 4 without_majority 0 "
    "in_slots 4\n"
    "members [3\n" MEMBER("n1", "aa", "1", "10.0.0.1:7400", "east", "active", "alive", "0", "1",
                          "3", "2", "333") MEMBER("n2", "bb", "0", "10.0.0.2:7400", "_", "active",
                                                  "alive", "250", "1", "3", "2", "333")
        MEMBER("node-three", "cc", "0", "10.0.0.3:7400", "east", "leaving", "dead", "130000", "0",
               "2", "0", "333");

static void test_status(void **state)
{
    static const char info[] = "# Server\r\nredis_version:7.0.15\r\ntorc_version:0.1.0\r\n"
                               "used_memory_rss:73400320\r\ninstantaneous_ops_per_sec:5120\r\n"
                               "cache_hits:99\r\ncache_misses:1\r\ncache_hit_rate:0.9897\r\n"
                               "total_commands_processed:77000\r\n"
                               "latency_reads:3\r\nlatency_read_p99_us:480\r\n"
                               "latency_writes:1\r\nlatency_write_p99_us:12345\r\n";
    struct cluster_figures figures[3] = {0};
    BUFFER_AUTO struct buffer page = {0};
    struct resp_reply status = reply_of(status_words);
    cluster_figures_read(slice_str(info), &figures[0]);
    cluster_figures_read(slice_str("torc_version:0.2.0"), &figures[1]);
    print_status(&status, figures, "torc ", 0, &page);
    expect_page(
        &page,
        "cluster     c1, epoch 41, as n1 sees it\n"
        "health      degraded: n3_is_not_heard\n"
        "            4_partitions_have_fewer\n"
        "tolerates   no node failure now: losing any node would leave something unserved\n"
        "log         led by n2; voters: n1, n2\n"
        "partitions  4, with 2 replicas each; 1 moving; 4 with fewer live replicas\n"
        "\n"
        "   node        address        zone  state          seen        replicas  leads      data  "
        "     disk  requests  requests/s  read p99 ms  write p99 ms  from memory  memory  version\n"
        "*  n1          10.0.0.1:7400  east  alive          -                  3      2  65.8 MiB  "
        "131.7 MiB     77000        5120         0.48         12.34       99.0 %  70 MiB  0.1.0\n"
        "   n2          10.0.0.2:7400  -     alive          250 ms ago         3      2  65.8 MiB  "
        "131.7 MiB         0           0            -             -            -   0 MiB  0.2.0\n"
        "   node-three  10.0.0.3:7400  east  leaving, dead  2 min ago          2      0  65.8 MiB  "
        "131.7 MiB         -           -            -             -            -       -  -\n");
    buffer_clear(&page);
    figures[2] = figures[0];
    print_status(&status, figures, "torc ", 80, &page);
    buffer_append_u8(&page, 0);
    assert_non_null(
        strstr((char *)page.data,
               "builds      0.1.0 on n1, node-three; 0.2.0 on n2\n\n"
               "   node        address        state          leads  requests/s  version\n"
               "*  n1          10.0.0.1:7400  alive              2       5,120  0.1.0\n"));
    resp_reply_free(&status);
}

/* A node that left does not know who may fail now. */
static void test_no_member(void **state)
{
    BUFFER_AUTO struct buffer page = {0};
    struct resp_reply status =
        reply_of("{6 cluster 1 epoch 1 self ? health down may_fail [0 members [1 {1 name n2");
    print_status(&status, NULL, "torc ", 0, &page);
    buffer_append_u8(&page, 0);
    assert_non_null(strstr((char *)page.data, "as this node, which is not a member, sees it\n"));
    assert_null(strstr((char *)page.data, "tolerates"));
    resp_reply_free(&status);
}

/* What to do next and who may fail, from a server that says it; members by name; within a width. */
static void test_next(void **state)
{
    BUFFER_AUTO struct buffer page = {0}, fit = {0};
    struct resp_reply status = reply_of(
        "{8 cluster 1 epoch 1 self n2 health degraded reasons [1 n10_is_not_heard\n"
        "next [2 {3 text start_it_again command CLUSTER_REMOVE_n10 node n10 {3 text look command _ "
        "node _ may_fail [1 n2\n"
        "members [3 {3 name n10 reach dead leads 0 {3 name n2 reach alive leads 5 {3 name n1 reach "
        "alive leads 6");
    cluster_page_sort(&status);
    print_status(&status, NULL, "torc ", 60, &page);
    layout_fit(&page, 60, &fit);
    buffer_append_u8(&fit, 0);
    const char *text = (const char *)fit.data;
    assert_non_null(strstr(text, "\nnext        start_it_again:\n              torc "));
    assert_non_null(strstr(text, "\n            look\n"));
    assert_non_null(strstr(text, "\ntolerates   the failure of n2, but of no other node\n"));
    const char *n1 = strstr(text, "\n  n1 "), *n2 = strstr(text, "\n  n2 "),
               *n10 = strstr(text, "\n  n10 ");
    assert_true(n1 != NULL && n1 < n2 && n2 < n10);
    for (const char *line = text; *line != '\0'; line += strcspn(line, "\n") + 1)
        assert_true(strcspn(line, "\n") <= 60);
    resp_reply_free(&status);
}

/* A move that stands still says why; where none does there is no column for it. */
static void test_move_that_waits(void **state)
{
    BUFFER_AUTO struct buffer page = {0};
    struct resp_reply moves =
        reply_of("{3 under_way 1 to_come 0 moves [1 {6 partition 7 stage learn "
                 "from [1 n1 to [1 n4 leader n2 waits_for n4_is_not_heard");
    cluster_page_moves(&moves, 0, 0, &page);
    expect_page(&page, "1 under way, 0 to come\n"
                       "\n"
                       "partition  stage  from  to  leader  behind  sent  waits, because\n"
                       "        7  learn  n1    n4  n2           ?        n4_is_not_heard\n");
    resp_reply_free(&moves);
}

static void test_fit(void **state)
{
    static const char text[] = "health      one two three four five six seven eight nine\n"
                               "a_word_that_is_longer_than_any_line_of_this_narrow_terminal\n";
    BUFFER_AUTO struct buffer page = {0}, fit = {0};
    buffer_append_str(&page, text);
    layout_fit(&page, 0, &fit);
    expect_page(&fit, text);
    buffer_clear(&fit);
    layout_fit(&page, 44, &fit);
    expect_page(&fit, "health      one two three four five six\n"
                      "            seven eight nine\n"
                      "a_word_that_is_longer_than_any_line_of_this_narrow_terminal\n");
}

/* Details go first, then healthy nodes, advice and reasons. The name of a node changes no rank. */
static void test_low_window(void **state)
{
    static const char *const order[] = {"backup ", "cluster ", " n1 ", "next ", "at risk ", "two"};
    STATUS_LINES_AUTO struct status_lines lines = {0};
    struct resp_reply status =
        reply_of("{6 health down reasons [2 one two next [1 {1 text look warnings [1 {1 text disk\n"
                 "backup {1 says none members [2 {3 name n1 state active reach alive\n"
                 "{3 name alive state active reach dead");
    cluster_page_status(&status, NULL, "", 80, &lines);
    size_t gone = 0;
    for (size_t height = lines.count; height > 0; height--) {
        BUFFER_AUTO struct buffer page = {0};
        status_lines_fit(&lines, 80, height, false, &page);
        buffer_append_u8(&page, '\0');
        const char *text = (const char *)page.data;
        assert_true((strstr(text, "more lines") == NULL) == (height == lines.count));
        assert_non_null(strstr(text, "health      down: one\n"));
        assert_non_null(strstr(text, "  dead  "));
        while (gone < ARRAY_SIZE(order) && strstr(text, order[gone]) == NULL)
            gone++;
        for (size_t i = 0; i < ARRAY_SIZE(order); i++)
            assert_true((strstr(text, order[i]) == NULL) == (i < gone));
    }
    assert_int_equal(gone, ARRAY_SIZE(order));

    BUFFER_AUTO struct buffer scrolls = {0};
    status_lines_fit(&lines, 80, 1, true, &scrolls);
    buffer_append_u8(&scrolls, '\0');
    for (size_t i = 0; i < ARRAY_SIZE(order); i++)
        assert_true((strstr((char *)scrolls.data, order[i]) == NULL) == (i < 2));
    resp_reply_free(&status);
}

static void test_node_alone_as_json(void **state)
{
    BUFFER_AUTO struct buffer out = {0};
    int code = cluster_figures_alone(
        slice_str("torc_version:0.1.0\r\nuptime_in_seconds:7\r\ntcp_port:7400\r\n"
                  "used_memory_rss:100\r\nloading:0\r\ndb0:keys=12,expires=0\r\n"
                  "keyspace_a:keys=30,expires=1\r\nnode_id:a\"b\r\n"),
        slice_str("Torc 0.1.0, node n1\n\nhealth      degraded: flushing fails\nkeys        0\n"),
        &out);
    assert_int_equal(code, 1);
    expect_page(&out, "{\"health\":\"degraded\",\"reasons\":[\"flushing fails\"],"
                      "\"self\":\"a\\\"b\",\"version\":\"0.1.0\",\"fsync\":\"\","
                      "\"uptime_s\":7,\"port\":7400,\"memory_bytes\":100,\"memory_bytes_max\":0,"
                      "\"clients\":0,\"commands\":0,\"requests_per_s\":0,\"keys\":42}\n");
}

static void test_figures(void **state)
{
    static const char *const texts[] = {"",
                                        "\n\n:",
                                        "torc_version",
                                        "torc_version:",
                                        "x:y\r",
                                        "cache_hits:1\ncache_hit_rate:nonsense"};
    struct cluster_figures f;
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        cluster_figures_read(slice_str(texts[i]), &f);
        assert_false(f.known && f.version[0] != '\0');
    }
    cluster_figures_read(slice_str("torc_version:0.1.0-a-very-long-name-of-a-version"), &f);
    assert_int_equal(strlen(f.version), FIGURES_VERSION_MAX - 1);
    assert_int_equal(f.hit_permille, -1);
}

static void test_ring(void **state)
{
    BUFFER_AUTO struct buffer page = {0};
    struct resp_reply status = reply_of(status_words);
    struct resp_reply slots = reply_of("[3 [3 0 4095 [3 10.0.0.1 7400 aa [3 4096 12287 [3 10.0.0.2 "
                                       "7400 bb [3 12288 16383 [3 10.0.0.9 7400 zz");
    cluster_page_ring(&status, &slots, 0, &page);
    expect_page(&page, "4 partitions, with 2 replicas each, over 3 nodes\n"
                       "\n"
                       "  slot  leader, a letter a partition\n"
                       "     0  ABB.\n"
                       "\n"
                       "zone -\n"
                       "  B  n2         [============================|===        ]  37.5 % of 33.3 "
                       "%  3 replicas, leads 2\n"
                       "\n"
                       "zone east\n"
                       "  A  n1         [============================|===        ]  37.5 % of 33.3 "
                       "%  3 replicas, leads 2\n"
                       "  C  node-three [=====================       |           ]  25.0 % of 33.3 "
                       "%  2 replicas, leads 0, dead\n");
    resp_reply_free(&slots);
    slots =
        reply_of("[1 [3 0 16383 [3 10.0.0.3 7400 cc"); /* clients are sent there; it leads none */
    buffer_clear(&page);
    cluster_page_ring(&status, &slots, 0, &page);
    buffer_append_u8(&page, 0);
    assert_non_null(strstr((char *)page.data, "\n     0  ....\n"));
    resp_reply_free(&status);
    resp_reply_free(&slots);
}

/* Where all keyspaces are of MODE quorum nobody leads, and nothing is wrong. */
static void test_ring_without_leaders(void **state)
{
    BUFFER_AUTO struct buffer page = {0};
    struct resp_reply slots = reply_of("[2 [3 0 8191 [3 h 1 aa [3 8192 16383 [3 h 2 bb");
    struct resp_reply status =
        reply_of("{2 partitions {4 count 2 replicas_wanted 2 in_slots 2 slots_led "
                 "0 members [2 {2 id aa leads 0 {2 id bb leads 0");
    cluster_page_ring(&status, &slots, 0, &page);
    buffer_append_u8(&page, 0);
    assert_non_null(
        strstr((char *)page.data,
               "  slot  node with the first replica (no leaders), a letter a partition\n"
               "     0  AB\n"));
    /* Others that have leaders change nothing about these. */
    resp_reply_free(&status);
    status = reply_of("{2 partitions {5 count 4 replicas_wanted 2 without_leader 0 in_slots 2 "
                      "slots_led 0 members [2 {2 id aa leads 1 {2 id bb leads 1");
    buffer_clear(&page);
    cluster_page_ring(&status, &slots, 0, &page);
    buffer_append_u8(&page, 0);
    assert_non_null(strstr((char *)page.data, "  slot  node with the first replica (no leaders), a "
                                              "letter a partition of databases 0 to 15\n"
                                              "     0  AB\n"));
    resp_reply_free(&status);
    resp_reply_free(&slots);
}

/* Keyspaces have numbers of replicas of their own. */
static void test_replicas_differ(void **state)
{
    BUFFER_AUTO struct buffer page = {0};
    struct resp_reply slots = reply_of("[0");
    struct resp_reply status = reply_of("{2 partitions {4 count 8 replicas_wanted 3 replicas_least "
                                        "1 replicas_most 3 members [0");
    cluster_page_ring(&status, &slots, 0, &page);
    buffer_append_u8(&page, 0);
    assert_non_null(
        strstr((char *)page.data, "8 partitions, with 1 to 3 replicas, over 0 nodes\n"));
    resp_reply_free(&status);
    resp_reply_free(&slots);
}

static void test_moves(void **state)
{
    BUFFER_AUTO struct buffer page = {0};
    struct resp_reply moves = reply_of("{3 under_way 2 to_come 13 moves [2 {9 partition 7 stage "
                                       "learn from [1 n1 to [2 n4 n5 leader n2 entries_behind 12 "
                                       "bytes_sent 1600 bytes_total 3276800 bytes_per_s 34000000 "
                                       "{6 partition 8 stage joint from [0 to [1 n4 leader n2 "
                                       "entries_behind 0");
    assert_int_equal(cluster_page_left(&moves), 15);
    cluster_page_moves(&moves, 60, 0, &page);
    expect_page(&page, "[==============================          ]  75 %  2 under way, 13 to come\n"
                       "\n"
                       "partition  stage  from  to      leader  behind  sent\n"
                       "        7  learn  n1    n4, n5  n2          12  "
                       "[          ] 1.5 KiB of 3.1 MiB, 32.4 MiB/s\n"
                       "        8  joint  -     n4      n2           0  \n");
    buffer_clear(&page);
    cluster_page_moves(&moves, 0, 0, &page); /* of what is not known: looked at once */
    assert_int_equal(strncmp((char *)page.data, "2 under way, 13 to come\n\npartition", 34), 0);
    resp_reply_free(&moves);
    buffer_clear(&page);
    moves = reply_of("{3 under_way 0 to_come 0 moves [0");
    cluster_page_moves(&moves, 60, 0, &page);
    expect_page(&page, "nothing moves\n");
    resp_reply_free(&moves);
}

static void test_plan(void **state)
{
    BUFFER_AUTO struct buffer page = {0};
    struct resp_reply plan = reply_of(
        "{13 moves 12 replicas_copied 13 bytes 5300000000 bytes_per_s 33554432 seconds 158 "
        "survives_before 1 survives_meanwhile 1 survives_after 0 "
        "lost_before 0 lost_after 0 under_replicated_after 4 flows [2 {4 from n1 to new-1 "
        "partitions 5 bytes 700 {4 from _ to n2 partitions 120 bytes 5300000000 members [1 {8 name "
        "n1 zone _ replicas_before "
        "9 replicas_after 4 fatal_before 0 fatal_after 1 zone_fatal_before 1 zone_fatal_after 1");
    cluster_page_plan(&plan, "leave n3", 0, &page);
    expect_page(
        &page,
        "plan for leave n3: 12 partitions move, 13 replicas are copied, about 4.9 GiB; at 32.0 "
        "MiB/s of each node that is about 2 min\n"
        "  from  n1                 to  new-1    5    700 B\n"
        "  from  (no live replica)  to  n2     120  4.9 GiB\n"
        "\n"
        "simultaneous node failures tolerated: 1 now, 1 meanwhile, 0 afterwards\n"
        "with fewer replicas than wanted afterwards: 4 partitions\n"
        "\n"
        "node  zone  replicas  after  before                         afterwards\n"
        "n1    -            9      4  its zone's failure stops some  its failure stops some\n"
        "\n"
        "Nothing was changed.\n");
    resp_reply_free(&plan);
    buffer_clear(&page);
    plan = reply_of("{3 flows [0 members [0 obstacle no-majority");
    cluster_page_plan(&plan, "join", 0, &page);
    buffer_append_u8(&page, 0);
    assert_non_null(strstr((char *)page.data, "\nNothing was changed, and nothing can be at "
                                              "present: no-majority.\n"));
    resp_reply_free(&plan);
}

/* Anything may come from a server: pages have gaps then, and no control characters. */
static void test_other_shapes(void **state)
{
    static const char *const shapes[] = {
        "[0",
        "7",
        "{1 members 7",
        "{1 members [2 7 {1 name [1 x",
        "{2 partitions [1 3 members [1 [0",
        "{1 partitions {1 count 99999999999",
        "{1 partitions {1 count -5",
        "{2 under_way -1 to_come -7",
        "{2 under_way 1 moves [1 {2 from 7 to [1 [1 8",
        "{3 flows [2 1 {1 from [1 x members 9 reasons [2 [0 7",
        "{2 partitions {1 count 16384 members [1 {3 name a\x1b[31m id _ replicas -5"};
    for (size_t i = 0; i < sizeof(shapes) / sizeof(shapes[0]); i++) {
        BUFFER_AUTO struct buffer page = {0};
        struct resp_reply reply = reply_of(shapes[i]);
        print_status(&reply, NULL, "", 80, &page);
        cluster_page_ring(&reply, &reply, 0, &page);
        cluster_page_moves(&reply, 0, 0, &page);
        cluster_page_plan(&reply, "x\x07y", 0, &page);
        assert_true(page.len > 0);
        for (size_t b = 0; b < page.len; b++)
            assert_true(page.data[b] == '\n' || (page.data[b] >= 0x20 && page.data[b] < 0x7f));
        resp_reply_free(&reply);
    }
}

static void test_names(void **state)
{
    static const char nodes[] = "aa1 10.0.0.1:7400@7401,torc-0.example myself,master - 0\n"
                                "aa2 10.0.0.2:7400@7401 master,fail - 0\n"
                                "aa3 10.0.0.3:7400@7401,a-name-of-15-by master";
    char name[16] = "none";
    assert_true(cluster_figures_name(slice_str(nodes), "aa1", name, sizeof(name)));
    assert_string_equal(name, "torc-0.example");
    assert_true(cluster_figures_name(slice_str(nodes), "aa3", name, sizeof(name)));
    assert_string_equal(name, "a-name-of-15-by");
    static const char *const without[] = {"aa2", "aa4", "", "10.0.0.1", "a1"};
    for (size_t i = 0; i < sizeof(without) / sizeof(without[0]); i++)
        assert_false(cluster_figures_name(slice_str(nodes), without[i], name, sizeof(name)));
    assert_false(cluster_figures_name(slice_str(nodes), "aa1", name, 14));
    for (size_t len = 0; len < 40; len++) /* cut anywhere */
        cluster_figures_name(slice_make(nodes, len), "aa1", name, sizeof(name));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_status),
        cmocka_unit_test(test_next),
        cmocka_unit_test(test_no_member),
        cmocka_unit_test(test_move_that_waits),
        cmocka_unit_test(test_fit),
        cmocka_unit_test(test_low_window),
        cmocka_unit_test(test_figures),
        cmocka_unit_test(test_node_alone_as_json),
        cmocka_unit_test(test_ring),
        cmocka_unit_test(test_ring_without_leaders),
        cmocka_unit_test(test_moves),
        cmocka_unit_test(test_plan),
        cmocka_unit_test(test_other_shapes),
        cmocka_unit_test(test_names),
        cmocka_unit_test(test_replicas_differ),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
