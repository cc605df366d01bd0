/* The backup store of a lost cluster. A new, empty cluster must not take the store over
 * automatically, and its backups must not be mistaken for the ones to restore. */
#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "backup/backup_choice.h"
#include "backup/backup_prune.h"

#define LOST  "00000000000000aa"
#define FRESH "00000000000000bb"
#define NODE  "00000000000000cc" /* a standalone node that later joined FRESH */

static char root[64];
static struct store *store;
static struct failure why;

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *where)
{
    return remove(path);
}

static int open_place(void **state)
{
    char place[80];
    strcpy(root, "/tmp/torc-origin-XXXXXX");
    assert_non_null(mkdtemp(root));
    snprintf(place, sizeof(place), "%s/store", root);
    return store_open(place, &(struct store_options){.create = true}, &why, &store);
}

static int close_place(void **state)
{
    store_close(store);
    return nftw(root, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

static void put(uint64_t moment_s, const char *cluster, uint64_t rows, char name[BACKUP_NAME_BYTES])
{
    struct backup_keyspace keyspace = {.name = "0", .sum = {.rows = rows}};
    struct backup_manifest m = {
        .moment_ms = moment_s * 1000, .partitions = 4, .keyspaces = &keyspace, .keyspace_count = 1};
    strcpy(m.cluster, cluster);
    assert_int_equal(backup_manifest_put(store, &m, &why, name), 0);
}

static struct backup_origin origin(const char *ids)
{
    struct backup_origin o = {0};
    buffer_append_str(&o.ids, ids);
    return o;
}

static int check(const char *ids)
{
    struct backup_origin o = origin(ids);
    int st = backup_origin_check(store, &o, &why);
    backup_origin_free(&o);
    return st;
}

static void test_who_may_go_on(void **state)
{
    char name[BACKUP_NAME_BYTES];
    bool fresh;
    assert_int_equal(check(LOST), 0); /* the store is still empty */
    put(1000, LOST, 7, name);
    assert_int_equal(check(LOST), 0);
    assert_int_equal(check(""), 0);
    assert_int_equal(check(FRESH NODE), ST_EXISTS);
    assert_non_null(strstr(why.text, name));
    struct backup_origin node = origin(NODE);
    assert_int_equal(backup_origin_follow(store, &node, &why, &fresh), 0); /* restored standalone */
    assert_true(fresh);
    assert_int_equal(check(FRESH NODE), 0);
    assert_int_equal(check(LOST), 0); /* allowed until FRESH has made a backup */
    put(2000, FRESH, 7, name);
    backup_origin_followed(store, &node);
    assert_int_equal(check(FRESH NODE), 0);
    assert_int_equal(check(LOST), ST_EXISTS);
    put(3000, NODE, 7, name);
    assert_int_equal(check(FRESH NODE), 0);
    assert_int_equal(check(FRESH), ST_EXISTS);
    put(4000, "", 7, name); /* by an earlier build */
    assert_int_equal(check(FRESH), 0);
    backup_origin_free(&node);
}

static int choose(const char *name, const char *ids)
{
    struct backup_origin o = origin(ids);
    struct backup_manifest m;
    assert_int_equal(backup_manifest_get(store, name, &why, &m), 0);
    int st = backup_choice_check(store, name, &m, &o, &why);
    backup_manifest_free(&m);
    backup_origin_free(&o);
    return st;
}

static void test_empty_is_not_restored(void **state)
{
    char full[BACKUP_NAME_BYTES], name[BACKUP_NAME_BYTES];
    put(1000, LOST, 0, name);
    assert_int_equal(choose(name, FRESH), 0); /* the only backup */
    put(2000, "", 7, full);
    assert_int_equal(choose(full, FRESH), 0);
    put(3000, FRESH, 0, name);
    put(4000, FRESH, 0, name);
    assert_int_equal(choose(name, FRESH), ST_INVALID);
    assert_non_null(strstr(why.text, full));
    put(5000, FRESH, 1, name);
    assert_int_equal(choose(name, FRESH), 0);
}

static bool is_there(const char *name)
{
    struct backup_manifest m;
    int st = backup_manifest_get(store, name, &why, &m);
    if (st == 0)
        backup_manifest_free(&m);
    return st == 0;
}

static void test_prune_keeps_the_lost(void **state)
{
    const struct backup_keep keep = {.count = 1};
    char lost[3][BACKUP_NAME_BYTES], fresh[3][BACKUP_NAME_BYTES];
    struct backup_pruned done;
    for (unsigned i = 0; i < 3; i++)
        put(1000 + i, LOST, 7, lost[i]);
    for (unsigned i = 0; i < 3; i++)
        put(2000 + i, FRESH, 0, fresh[i]);
    for (unsigned twice = 0; twice < 2; twice++) {
        assert_int_equal(backup_prune(store, keep, &why, &done), 0);
        assert_int_equal(done.backups, twice == 0 ? 4 : 0);
        assert_true(is_there(lost[2]));
        assert_true(is_there(fresh[2]));
    }
    put(3000, FRESH, 1, fresh[0]);
    assert_int_equal(backup_prune(store, keep, &why, &done), 0);
    assert_false(is_there(lost[2]));
    put(4000, FRESH, 0, fresh[1]); /* the same cluster is now empty */
    assert_int_equal(backup_prune(store, keep, &why, &done), 0);
    assert_false(is_there(fresh[0]));
    assert_true(is_there(fresh[1]));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_who_may_go_on, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_empty_is_not_restored, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_prune_keeps_the_lost, open_place, close_place),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
