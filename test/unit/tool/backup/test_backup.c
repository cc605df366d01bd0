/* Backups in a directory: page deduplication, damage detection, manifest round trips, and pruning
 * that keeps everything a backup needs. */
#include <dirent.h>
#include <fcntl.h>
#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "backup/backup_choice.h"
#include "backup/backup_packer.h"
#include "backup/backup_prune.h"
#include "backup/backup_replay.h"
#include "backup/backup_turns.h"
#include "backup/packed.h"
#include "base/check.h"
#include "client/folder.h"

#define ROWS 100000

static char root[64], place[80];
static struct store *store;
static struct failure why;

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *where)
{
    return remove(path);
}

static int open_place(void **state)
{
    strcpy(root, "/tmp/torc-backup-XXXXXX");
    assert_non_null(mkdtemp(root));
    snprintf(place, sizeof(place), "%s/store", root);
    return store_open(place, &(struct store_options){.create = true}, &why, &store);
}

static int close_place(void **state)
{
    store_close(store);
    return nftw(root, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

/* --- rows --- */

/* Splits rows into pages as `backup create` does. Omits row `skip`; ROWS omits none. */
static void make_pages(struct backup_keyspace *k, unsigned skip, uint64_t *ret_new)
{
    BUFFER_AUTO struct buffer rows = {0};
    struct store_list there;
    struct backup_page page = {.partition = 3};
    assert_int_equal(backup_page_list(store, &why, &there), 0);
    static char value[400];
    char key[16];
    struct backup_packer *packer = backup_packer_create(store, &there);
    for (unsigned i = 0; i <= ROWS; i++) {
        snprintf(key, sizeof(key), "key%06u", i);
        memset(value, 'a' + (int)(i % 26), sizeof(value));
        const struct backup_item item = {.key = slice_str(key),
                                         .value = slice_make(value, sizeof(value)),
                                         .expire_ms = i % 10 == 0 ? 99 : 0};
        if (i == skip && i < ROWS)
            continue;
        if (i < ROWS) {
            backup_page_add(&rows, &item);
            backup_sum_add(&k->sum, &item);
            page.rows++;
        }
        if (i < ROWS && !backup_page_ends(&rows, &item))
            continue;
        assert_int_equal(backup_packer_add(packer, k, &page, &rows, &why), 0);
        page.rows = 0;
    }
    assert_int_equal(backup_packer_finish(packer, &why), 0);
    *ret_new = backup_packer_new_bytes(packer);
    backup_packer_free(packer);
    assert_int_equal(store_sync(store, &why), 0);
    store_list_free(&there);
}

static void test_only_what_changed(void **state)
{
    struct backup_keyspace first = {0}, same = {0}, other = {0};
    uint64_t all, again, changed;
    make_pages(&first, ROWS, &all);
    make_pages(&same, ROWS, &again);
    make_pages(&other, 10, &changed); /* shifts the offsets of all later rows */
    assert_true(first.page_count >= 3);
    assert_true(all > 0 && again == 0);
    assert_true(backup_sum_equal(&first.sum, &same.sum));
    assert_false(backup_sum_equal(&first.sum, &other.sum));
    size_t differ = 0;
    for (size_t i = 0; i < first.page_count; i++)
        differ += strcmp(first.pages[i].id, other.pages[i].id) != 0;
    assert_int_equal(first.page_count, other.page_count);
    assert_int_equal(differ, 1);
    assert_true(changed > 0 && changed < all);
    free(first.pages);
    free(same.pages);
    free(other.pages);
}

/* Pages stay in order, although long pages take longer to pack than the short ones after them. */
static void test_pages_keep_their_order(void **state)
{
    BUFFER_AUTO struct buffer rows = {0};
    struct backup_keyspace k = {0};
    const struct store_list none = {0};
    const unsigned pages = 4 * BACKUP_PACKER_PAGES + 1;
    struct backup_packer *packer = backup_packer_create(store, &none);
    for (unsigned i = 0; i < pages + 2; i++) {
        size_t bytes = i % 4 == 0 ? 4u << 20 : 10;
        memset(buffer_reserve(&rows, bytes), (int)i, bytes);
        rows.len = bytes;
        if (i == pages) /* the last two are dropped */
            assert_int_equal(backup_packer_finish(packer, &why), 0);
        const struct backup_page page = {.partition = i};
        assert_int_equal(backup_packer_add(packer, &k, &page, &rows, &why), 0);
        assert_int_equal(rows.len, 0);
    }
    backup_packer_free(packer);
    assert_int_equal(store_sync(store, &why), 0);
    assert_int_equal(k.page_count, pages);
    for (unsigned i = 0; i < pages; i++) {
        assert_int_equal(k.pages[i].partition, i);
        assert_int_equal(backup_page_get(store, &k.pages[i], "0", &why, &rows), 0);
        assert_int_equal(rows.data[0], i);
    }
    free(k.pages);
}

static void damage(const struct backup_page *page, const char *how)
{
    char path[300];
    struct stat info;
    snprintf(path, sizeof(path), "%s/pages/%.2s/%s", place, page->id, page->id);
    assert_int_equal(stat(path, &info), 0);
    if (how[0] == 'm') {
        assert_int_equal(unlink(path), 0);
    } else if (how[0] == 'c') {
        assert_int_equal(truncate(path, info.st_size - 1), 0);
    } else {
        FILE *file = fopen(path, "r+");
        assert_non_null(file);
        fseek(file, info.st_size / 2, SEEK_SET);
        int byte = getc(file);
        fseek(file, info.st_size / 2, SEEK_SET);
        putc(byte ^ 1, file);
        fclose(file);
    }
}

static void test_damage(void **state)
{
    static const char *const ways[] = {"missing", "cut", "flipped"};
    for (size_t i = 0; i < 3; i++) {
        BUFFER_AUTO struct buffer rows = {0};
        struct backup_keyspace k = {0};
        uint64_t ignored;
        make_pages(&k, (unsigned)i, &ignored);
        assert_int_equal(backup_page_get(store, &k.pages[0], "name", &why, &rows), 0);
        damage(&k.pages[0], ways[i]);
        struct store_list there;
        assert_int_equal(backup_page_list(store, &why, &there), 0);
        assert_int_equal(backup_page_check(&there, &k.pages[0], "name", &why) < 0, i < 2);
        store_list_free(&there);
        assert_true(backup_page_get(store, &k.pages[0], "name", &why, &rows) < 0);
        assert_non_null(strstr(why.text, "keyspace name, partition 3"));
        free(k.pages);
    }
}

/* --- manifests --- */

static void put_manifest(uint64_t moment_ms, unsigned skip, char name[BACKUP_NAME_BYTES])
{
    struct backup_keyspace keyspaces[2] = {{.name = "0", .ttl_ms = 5},
                                           {.name = "named", .replicas = 2}};
    const struct backup_manifest m = {.moment_ms = moment_ms,
                                      .still_us = 8,
                                      .partitions = 4,
                                      .keyspaces = keyspaces,
                                      .keyspace_count = 2};
    uint64_t ignored;
    make_pages(&keyspaces[1], skip, &ignored);
    keyspaces[0].sum.hash = UINT64_MAX;
    assert_int_equal(backup_manifest_put(store, &m, &why, name), 0);
    free(keyspaces[1].pages);
}

static void test_manifest(void **state)
{
    char name[BACKUP_NAME_BYTES], second[BACKUP_NAME_BYTES];
    struct backup_manifest m;
    put_manifest(1766230200123, 1, name);
    put_manifest(1766230200123, 1, second);
    assert_string_equal(name, "20251220T113000Z");
    assert_string_equal(second, "20251220T113000Z-02");
    assert_int_equal(backup_manifest_get(store, second, &why, &m), 0);
    assert_int_equal(m.moment_ms, 1766230200123);
    assert_int_equal(m.partitions, 4);
    assert_int_equal(m.keyspace_count, 2);
    assert_int_equal(m.keyspaces[0].ttl_ms, 5);
    assert_true(m.keyspaces[0].sum.hash == UINT64_MAX);
    assert_string_equal(m.keyspaces[1].name, "named");
    assert_int_equal(m.keyspaces[1].replicas, 2);
    assert_int_equal(backup_manifest_rows(&m), ROWS - 1);
    backup_manifest_free(&m);
    assert_int_equal(backup_manifest_get(store, "other", &why, &m), ST_NOTFOUND);
    assert_int_equal(backup_manifest_get(store, "../x", &why, &m), ST_INVALID);
}

static void expect_format(const struct backup_manifest *m, const char *format)
{
    BUFFER_AUTO struct buffer packed = {0}, text = {0};
    assert_int_equal(backup_manifest_put_as(store, "backups/x", m, &why), 0);
    assert_int_equal(store_get(store, "backups/x", &why, &packed), 0);
    assert_int_equal(packed_open(buffer_slice(&packed), 1u << 20, &text), 0);
    assert_non_null(memmem(text.data, text.len, format, strlen(format)));
}

static void test_format_of_collections(void **state)
{
    struct backup_page pages[2] = {{.rows = 5}, {.nodes = true}};
    struct backup_keyspace k = {.name = "0", .pages = pages, .page_count = 1};
    struct backup_manifest m = {.partitions = 4, .keyspaces = &k, .keyspace_count = 1}, got;
    for (size_t i = 0; i < ARRAY_SIZE(pages); i++)
        memset(pages[i].id, 'a', BACKUP_PAGE_ID_CHARS);
    expect_format(&m, "\"format\":1,");
    m.lacks = &(struct backup_whole){.partition = 2};
    m.lack_count = 1;
    expect_format(&m, "\"format\":2,");
    k.collections = true;
    k.page_count = 2;
    expect_format(&m, "\"format\":3,");
    assert_int_equal(backup_manifest_get(store, "x", &why, &got), 0);
    assert_int_equal(got.lack_count, 1);
    assert_true(got.keyspaces[0].collections);
    assert_false(got.keyspaces[0].pages[0].nodes);
    assert_true(got.keyspaces[0].pages[1].nodes);
    backup_manifest_free(&got);
}

static void test_forms_in_pages(void **state)
{
    static const char released[] = "\7\0\0\0\0\0\0\0\1\0\0\0k\1\0\0\0v";
    struct backup_item item = {.key = slice_str("k"), .value = slice_str("v"), .expire_ms = 7}, got;
    for (; item.form < BACKUP_FORMS_END; item.form++) {
        BUFFER_AUTO struct buffer rows = {0};
        backup_page_add(&rows, &item);
        struct slice left = buffer_slice(&rows);
        assert_int_equal(slice_equal(left, slice_make(released, sizeof(released) - 1)),
                         item.form == BACKUP_STRING);
        assert_true(backup_page_next(&left, &got));
        assert_int_equal(left.len, 0);
        assert_true(got.form == item.form && slice_equal(got.key, item.key));
    }
}

static struct backup_sum sum_of(enum backup_form form, const char *value)
{
    struct backup_sum sum = {0};
    backup_sum_add(&sum, &(struct backup_item){
                             .form = form, .key = slice_str("k"), .value = slice_str(value)});
    return sum;
}

static void test_sums_of_collections(void **state)
{
    const char *head = "\1\2\1an object id 001rest";
    uint64_t hash = sum_of(BACKUP_HEAD, head).hash;
    assert_int_equal(sum_of(BACKUP_HEAD, "\1\2\1another id 00002rest").hash, hash);
    assert_int_not_equal(sum_of(BACKUP_HEAD, "\1\2\1an object id 001Rest").hash, hash);
    assert_int_not_equal(sum_of(BACKUP_HEAD, "\2\2\1an object id 001rest").hash, hash);
    assert_int_not_equal(sum_of(BACKUP_HEAD, "\1\1").hash, sum_of(BACKUP_STRING, "\1\1").hash);
    const struct backup_sum of_node = sum_of(BACKUP_NODE, head);
    assert_true(backup_sum_equal(&of_node, &(struct backup_sum){0}));
}

static void test_settings(void **state)
{
    struct backup_manifest m = {.partitions = 4}, got;
    char too_long[sizeof(m.settings->value) + 1] = "";
    memset(too_long, 'x', sizeof(too_long) - 1);
    assert_true(backup_manifest_add_setting(&m, "moves", "3"));
    assert_false(backup_manifest_add_setting(&m, "long", too_long));
    assert_true(backup_manifest_add_setting(&m, "notify-keyspace-events", ""));
    assert_int_equal(backup_manifest_put_as(store, "backups/x", &m, &why), 0);
    assert_int_equal(backup_manifest_get(store, "x", &why, &got), 0);
    assert_int_equal(got.setting_count, 2);
    assert_memory_equal(got.settings, m.settings, 2 * sizeof(*m.settings));
    backup_manifest_free(&got);
    backup_manifest_free(&m);
}

static void test_layers(void **state)
{
    struct backup_keyspace k = {.name = "0", .layer = 7};
    struct backup_manifest m = {.partitions = 4, .keyspaces = &k, .keyspace_count = 1}, got;
    assert_int_equal(backup_manifest_put_as(store, "backups/x", &m, &why), 0);
    assert_int_equal(backup_manifest_get(store, "x", &why, &got), 0);
    backup_manifest_free(&got);
    k.layer = 8;
    assert_int_equal(backup_manifest_put_as(store, "backups/x", &m, &why), 0);
    assert_int_equal(backup_manifest_get(store, "x", &why, &got), ST_CORRUPT);
}

static void test_prune(void **state)
{
    BUFFER_AUTO struct buffer rows = {0};
    char names[3][BACKUP_NAME_BYTES];
    struct backup_manifest m;
    struct backup_pruned done;
    struct turn turn;
    struct store_list left;
    for (unsigned i = 0; i < 3; i++)
        put_manifest(1000000 * (i + 1), i * 1000, names[i]);
    assert_int_equal(turn_begin(store, false, &why, &turn), 0);
    assert_int_equal(backup_prune(store, (struct backup_keep){.count = 1}, &why, &done), ST_LOCKED);
    turn_end(&turn);
    assert_int_equal(backup_prune(store, (struct backup_keep){.count = 1}, &why, &done), 0);
    assert_int_equal(done.backups, 2);
    assert_true(done.bytes > 0);
    assert_true(backup_manifest_get(store, names[0], &why, &m) < 0);
    assert_int_equal(backup_manifest_get(store, names[2], &why, &m), 0);
    const struct backup_keyspace *k = &m.keyspaces[1];
    for (size_t i = 0; i < k->page_count; i++)
        assert_int_equal(backup_page_get(store, &k->pages[i], k->name, &why, &rows), 0);
    assert_int_equal(store_list(store, "pages/", &why, &left), 0);
    assert_int_equal(left.count, k->page_count);
    store_list_free(&left);
    backup_manifest_free(&m);
    assert_int_equal(store_list(store, "running/", &why, &left), 0);
    assert_int_equal(left.count, 0);
    store_list_free(&left);
}

/* Creates a file that was last modified `age_s` seconds ago. */
static void leave_file(const char *name, time_t age_s)
{
    char path[160];
    const struct timespec times[2] = {{time(NULL) - age_s, 0}, {time(NULL) - age_s, 0}};
    snprintf(path, sizeof(path), "%s/%s", place, name);
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    fclose(file);
    assert_int_equal(utimensat(AT_FDCWD, path, times, 0), 0);
}

static bool has_file(const char *name)
{
    char path[160];
    snprintf(path, sizeof(path), "%s/%s", place, name);
    return access(path, F_OK) == 0;
}

/* Files of other programs are no backups, and prune removes none, however old they are. */
static void test_foreign_files(void **state)
{
    static const char *const folders[] = {
        "partial", "pages", "pages/00", "points", "changes", "changes/20200101T030000Z", "running"};
    static const char *const files[] = {"backups/README",
                                        "backups/20200101T030000Z.txt",
                                        "backups/notes.db.part",
                                        "partial/README",
                                        "pages/00/SHA256SUMS",
                                        "points/README",
                                        "changes/20200101T030000Z/notes",
                                        "running/cron.pid"};
    char name[BACKUP_NAME_BYTES], path[160];
    struct backup_pruned pruned;
    struct store_list all;
    put_manifest(1000000, 0, name);
    put_manifest(2000000, 0, name);
    for (size_t i = 0; i < sizeof(folders) / sizeof(folders[0]); i++) {
        snprintf(path, sizeof(path), "%s/%s", place, folders[i]);
        assert_true(mkdir(path, 0700) == 0 || has_file(folders[i]));
    }
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++)
        leave_file(files[i], 200000);
    assert_int_equal(backup_prune(store, (struct backup_keep){.count = 1}, &why, &pruned), 0);
    assert_int_equal(pruned.backups, 1);
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++)
        assert_true(has_file(files[i]));
    assert_int_equal(backup_manifest_list(store, &why, &all), 0);
    assert_int_equal(all.count, 1);
    assert_string_equal(all.items[0].name + BACKUP_FOLDER_BYTES, name);
    store_list_free(&all);
}

/* A renamed manifest still protects its pages, also where it can't be decrypted under that name. */
static void test_renamed_manifest(void **state)
{
    const struct store_key key = {0};
    char name[BACKUP_NAME_BYTES], from[240], to[240];
    struct store_list all;
    for (int is_encrypted = 0; is_encrypted < 2; is_encrypted++) {
        const struct store_options options = {.create = true, .key = is_encrypted ? &key : NULL};
        store_close(store);
        snprintf(from, sizeof(from), "%s/%d", place, is_encrypted);
        assert_int_equal(store_open(from, &options, &why, &store), 0);
        put_manifest(1000000, 0, name);
        snprintf(from, sizeof(from), "%s/%d/backups/%s", place, is_encrypted, name);
        snprintf(to, sizeof(to), "%s/%d/backups/keep", place, is_encrypted);
        assert_int_equal(rename(from, to), 0);
        assert_int_equal(backup_manifest_list(store, &why, &all), 0);
        assert_int_equal(all.count, 1);
        store_list_free(&all);
    }
}

/* Leftovers of killed processes are eventually removed. Files still being written and foreign files
 * stay. */
static void test_left_behind(void **state)
{
    char name[BACKUP_NAME_BYTES], films[160];
    struct backup_manifest m;
    struct turn turn;
    put_manifest(1000000, 0, name);
    assert_int_equal(turn_begin(store, false, &why, &turn), 0); /* makes the folder */
    turn_end(&turn);
    leave_file("torc-backup.json.7.part", 4000);
    leave_file("backups/x.7.part", 4000);
    leave_file("backups/y.8.part", 3000);
    leave_file("running/prune-old", 4000);
    snprintf(films, sizeof(films), "%s/films", place);
    assert_int_equal(mkdir(films, 0700), 0);
    leave_file("films/film.7.part", 4000);
    leave_file("film.7.part", 4000);
    assert_int_equal(turn_begin(store, false, &why, &turn), 0);
    assert_false(has_file("torc-backup.json.7.part"));
    assert_false(has_file("backups/x.7.part"));
    assert_true(has_file("backups/y.8.part"));
    assert_false(has_file("running/prune-old"));
    assert_true(has_file("films/film.7.part"));
    assert_true(has_file("film.7.part"));
    assert_true(has_file(turn.name));
    assert_true(has_file("torc-backup.json"));
    turn_end(&turn);
    assert_int_equal(backup_manifest_get(store, name, &why, &m), 0);
    backup_manifest_free(&m);
}

/* Pruning by age keeps the last backup before the cutoff: later points in time depend on it. */
static void test_prune_by_age(void **state)
{
    const uint64_t day_ms = 86400000, now_ms = (uint64_t)time(NULL) * 1000;
    const struct backup_keep keep = {.ms = 14 * day_ms};
    char names[3][BACKUP_NAME_BYTES];
    struct backup_manifest m;
    struct backup_pruned done;
    put_manifest(now_ms - 16 * day_ms, 0, names[0]);
    put_manifest(now_ms - 15 * day_ms, 1000, names[1]);
    put_manifest(now_ms - 13 * day_ms, 2000, names[2]);
    assert_int_equal(backup_prune(store, keep, &why, &done), 0);
    assert_int_equal(done.backups, 0); /* this clock may be 13 days ahead */
    put_manifest(now_ms, 2000, names[2]);
    assert_int_equal(backup_prune(store, keep, &why, &done), 0);
    assert_int_equal(done.backups, 1);
    assert_int_equal(backup_manifest_get(store, names[0], &why, &m), ST_NOTFOUND);
    assert_int_equal(backup_manifest_get(store, names[1], &why, &m), 0);
    backup_manifest_free(&m);
}

/* --- points in time --- */

/* Stores a point with one changed key. `object` is "points/BACKUP/POINT". */
static void put_point(const char *object, const char *after)
{
    static const char row[] = "\3\0\0\0"
                              "\0\0\0\0\0\0\0\0"
                              "\1\0\0\0k"
                              "\1\0\0\0v";
    struct backup_point point;
    struct backup_page page = {.rows = 1};
    struct backup_keyspace keyspace = {.name = "0", .space = 7};
    struct backup_whole whole = {.partition = 2};
    struct backup_manifest m = {.id = 5,
                                .partitions = 4,
                                .keyspaces = &keyspace,
                                .keyspace_count = 1,
                                .wholes = &whole,
                                .whole_count = 1};
    char name[BACKUP_OBJECT_BYTES];
    assert_true(backup_point_read(object, &point));
    strcpy(m.after, after);
    m.moment_ms = point.moment_ms;
    backup_point_page(&point, 0, 0, name);
    assert_int_equal(backup_page_put_as(store, name, slice_make(row, sizeof(row) - 1), &why, &page),
                     0);
    backup_manifest_add_page(&keyspace, &page);
    assert_int_equal(backup_manifest_put_as(store, object, &m, &why), 0);
    free(keyspace.pages);
}

static void test_point_names(void **state)
{
    struct backup_point p;
    char object[BACKUP_OBJECT_BYTES];
    const char *name = "points/20251220T113000Z-02/20251220T113000.123Z-before-2.0";
    assert_true(backup_point_read(name, &p));
    assert_int_equal(p.moment_ms, 1766230200123);
    assert_string_equal(p.backup, "20251220T113000Z-02");
    assert_string_equal(p.label, "before-2.0");
    backup_point_object(&p, object);
    assert_string_equal(object, name);
    assert_true(backup_point_read("points/x/20251220T113000.123Z", &p));
    assert_string_equal(p.label, "");
    assert_false(backup_point_read("points/20251220T113000.123Z", &p));
    assert_false(backup_point_read("points/x/20251220T113000Z", &p));
    assert_false(backup_point_read("points/x/20251220T113000.123Zx", &p));
    assert_false(backup_point_read("points/x/", &p));
    assert_false(backup_point_read("backups/x/20251220T113000.123Z", &p));
}

static int restore_at(const char *at)
{
    struct client nobody = {0}; /* unconnected: all checks precede the first write */
    struct backup_point p;
    struct backup_restored ignored;
    const struct backup_restore_options options = {0};
    int st = backup_choice_at(store, at, &why, &p);
    return st < 0 ? st : backup_restore_at(&nobody, store, &p, &options, &why, &ignored);
}

/* A restore needs exactly the points that lead to its target. Points are pruned with their
 * backup. */
static void test_points(void **state)
{
    char backup[2][BACKUP_NAME_BYTES], object[BACKUP_OBJECT_BYTES];
    struct backup_point *points;
    struct backup_pruned pruned;
    size_t count;
    for (unsigned i = 0; i < 2; i++) {
        put_manifest(1766230200000, 1, backup[i]);
        snprintf(object, sizeof(object), "points/%s/20251220T113100.000Z-one%u", backup[i], i);
        put_point(object, "");
        snprintf(object, sizeof(object), "points/%s/20251220T113200.000Z", backup[i]);
        put_point(object, "");
    }
    assert_int_equal(backup_points_list(store, backup[0], &why, &points, &count), 0);
    assert_int_equal(count, 2);
    free(points);
    assert_int_equal(restore_at("two"), ST_NOTFOUND);
    assert_int_equal(restore_at("2025-12-20T11:29:59Z"), ST_NOTFOUND);
    snprintf(object, sizeof(object), "changes/%s/20251220T113100.000Z-one0.0-0", backup[0]);
    assert_int_equal(store_put(store, object, slice_str("damaged"), &why), 0);
    assert_int_equal(restore_at("one0"), ST_CORRUPT);
    assert_non_null(strstr(why.text, "changes of point"));
    snprintf(object, sizeof(object), "points/%s/20251220T113300.000Z-three", backup[0]);
    put_point(object, "20251220T113200.500Z");
    assert_int_equal(restore_at("three"), ST_NOTFOUND);
    assert_non_null(strstr(why.text, "the way to that point goes by 20251220T113200.500Z"));

    put_point(object, "20251220T113300.000Z-three");
    assert_int_equal(restore_at("three"), ST_CORRUPT);
    assert_non_null(strstr(why.text, "three is damaged"));

    /* The backup of the newest point is not pruned. */
    assert_int_equal(backup_prune(store, (struct backup_keep){.count = 1}, &why, &pruned), 0);
    assert_int_equal(pruned.backups, 0);
    assert_int_equal(store_remove(store, object, &why), 0);
    snprintf(object, sizeof(object), "points/%s/20251220T113200.000Z", backup[0]);
    assert_int_equal(store_remove(store, object, &why), 0);

    assert_int_equal(backup_prune(store, (struct backup_keep){.count = 1}, &why, &pruned), 0);
    assert_int_equal(backup_points_list(store, NULL, &why, &points, &count), 0);
    assert_int_equal(count, 2);
    assert_string_equal(points[0].backup, backup[1]);
    free(points);
    struct store_list left;
    assert_int_equal(store_list(store, "changes/", &why, &left), 0);
    assert_int_equal(left.count, 2);
    store_list_free(&left);
}

/* A backup stays as long as its points are young, though later backups do not need it. */
static void test_prune_young_points(void **state)
{
    const uint64_t day_ms = 86400000, now_ms = (uint64_t)time(NULL) * 1000;
    const struct backup_keep keep = {.ms = 14 * day_ms};
    char names[3][BACKUP_NAME_BYTES], moment[BACKUP_NAME_BYTES], object[BACKUP_OBJECT_BYTES];
    struct backup_pruned done;
    put_manifest(now_ms - 16 * day_ms, 0, names[0]);
    put_manifest(now_ms - 15 * day_ms, 1000, names[1]);
    put_manifest(now_ms, 2000, names[2]);
    backup_manifest_name(now_ms - 12 * day_ms, moment);
    snprintf(object, sizeof(object), "points/%s/%.15s.000Z", names[0], moment);
    put_point(object, "");
    assert_int_equal(backup_prune(store, keep, &why, &done), 0);
    assert_int_equal(done.backups, 0);
    assert_int_equal(store_remove(store, object, &why), 0);
    assert_int_equal(backup_prune(store, keep, &why, &done), 0);
    assert_int_equal(done.backups, 1);
}

/* No bit flip silently changes a manifest. A manifest without a checksum is still readable. */
static void test_manifest_bits(void **state)
{
    BUFFER_AUTO struct buffer stored = {0}, text = {0}, other = {0};
    struct backup_manifest m;
    const char *object = "points/x/20251220T113100.000Z";
    put_point(object, "20251220T113000.000Z");
    assert_int_equal(store_get(store, object, &why, &stored), 0);
    assert_int_equal(packed_open(buffer_slice(&stored), 1 << 20, &text), 0);
    for (size_t bit = 0; bit < stored.len * 8; bit++) {
        stored.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        if (packed_open(buffer_slice(&stored), 1 << 20, &other) == 0)
            assert_true(slice_equal(buffer_slice(&other), buffer_slice(&text)));
        stored.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        buffer_clear(&other);
    }
    assert_int_equal(packed_put(buffer_slice(&text), 3, &why, &other), 0);
    assert_int_equal(store_put(store, object, buffer_slice(&other), &why), 0);
    assert_int_equal(backup_manifest_get_as(store, object, &why, &m), 0);
    assert_string_equal(m.after, "20251220T113000.000Z");
    backup_manifest_free(&m);
}

/* An unreadable entry is an error, and is not treated as absent. */
static void test_list_fails(void **state)
{
    char path[160];
    struct backup_pruned done;
    put_point("points/x/20251220T113100.000Z", "");
    assert_int_equal(store_touch(store, "backups/x", &why), 0);
    snprintf(path, sizeof(path), "%s/backups/x", place);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(symlink("x", path), 0); /* ELOOP */
    assert_true(backup_prune(store, (struct backup_keep){.count = 1}, &why, &done) < 0);
    assert_true(has_file("points/x/20251220T113100.000Z"));

    int st = 0, file = open("/dev/null", O_RDONLY);
    DIR *dir = opendir(place);
    assert_non_null(dir);
    assert_true(dup2(file, dirfd(dir)) >= 0); /* readdir() fails with ENOTDIR */
    assert_null(folder_next(dir, place, &why, &st));
    assert_true(st < 0);
    closedir(dir);
    close(file);
}

/* A process in another container may have this one's pid. */
static void test_same_pid(void **state)
{
    char part[40];
    struct turn turns[2];
    snprintf(part, sizeof(part), "x.%d.part", (int)getpid());
    leave_file(part, 0);
    assert_int_equal(store_put(store, "x", slice_str("mine"), &why), 0);
    assert_true(has_file(part));
    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(turn_begin(store, false, &why, &turns[i]), 0);
    assert_string_not_equal(strrchr(turns[0].name, '-'), strrchr(turns[1].name, '-'));
}

/* After an hour without renewal, other processes presume this one dead, so it must not continue on
 * stale state. */
static void test_turn_lapses(void **state)
{
    const uint64_t minute_ms = 60000;
    struct turn turn;
    assert_int_equal(turn_begin(store, true, &why, &turn), 0);
    turn.renewed_ms -= 40 * minute_ms;
    assert_int_equal(turn_renew(&turn, &why), 0);
    turn.renewed_ms -= 59 * minute_ms;
    assert_int_equal(store_remove(store, turn.name, &why), 0);
    assert_int_equal(turn_renew(&turn, &why), ST_TIMEOUT);
    assert_int_equal(turn_renew(&turn, &why), ST_TIMEOUT);
    assert_false(has_file(turn.name));
}

/* Stores a backup of one page. */
static struct backup_page put_small(const char *object, const char *rows)
{
    BUFFER_AUTO struct buffer packed = {0};
    struct backup_page page = {0};
    struct backup_keyspace k = {.name = "0", .pages = &page, .page_count = 1};
    const struct backup_manifest m = {.partitions = 1, .keyspaces = &k, .keyspace_count = 1};
    assert_int_equal(backup_page_pack(store, slice_str(rows), &why, &page, &packed), 0);
    assert_int_equal(backup_page_put(store, &page, &packed, &why), 0);
    assert_int_equal(store_sync(store, &why), 0);
    assert_int_equal(backup_manifest_put_as(store, object, &m, &why), 0);
    return page;
}

/* Another zstd version may rewrite a page, so its length can differ from that in older
 * manifests. */
static void test_other_length(void **state)
{
    BUFFER_AUTO struct buffer rows = {0};
    struct backup_page page = put_small("backups/a", "rows");
    page.stored_bytes++;
    assert_int_equal(backup_page_get(store, &page, "0", &why, &rows), 0);
}

static void test_places(void **state)
{
    const struct store_options look = {0}, create = {.create = true};
    struct store *s;
    /* root holds another store */
    assert_int_equal(store_open(root, &create, &why, &s), ST_NOTFOUND);
    assert_non_null(strstr(why.text, "other files"));
    snprintf(place, sizeof(place), "%s/none", root);
    assert_int_equal(store_open(place, &look, &why, &s), ST_NOTFOUND);
    assert_int_equal(store_open("ftp://host/x", &create, &why, &s), ST_UNSUPPORTED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_only_what_changed, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_pages_keep_their_order, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_damage, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_manifest, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_format_of_collections, open_place, close_place),
        cmocka_unit_test(test_forms_in_pages),
        cmocka_unit_test(test_sums_of_collections),
        cmocka_unit_test_setup_teardown(test_settings, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_layers, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_prune, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_left_behind, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_foreign_files, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_renamed_manifest, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_prune_by_age, open_place, close_place),
        cmocka_unit_test(test_point_names),
        cmocka_unit_test_setup_teardown(test_points, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_prune_young_points, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_manifest_bits, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_list_fails, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_same_pid, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_turn_lapses, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_other_length, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_places, open_place, close_place),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
