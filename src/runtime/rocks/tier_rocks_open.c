/* How RocksDB is set up: its options, the filter that its compactions ask, opening and closing. */
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/status.h"
#include "rocks/rocks_files.h"
#include "rocks/rocks_heal.h"
#include "rocks/rocks_large.h"
#include "rocks/rocks_logger.h"
#include "rocks/rocks_options.h"
#include "rocks/rocks_purge.h"
#include "rocks/tier_rocks.h"
#include "rocks/tier_rocks_private.h"

#define SST_FILE_BYTES       (64u << 20) /* of those that compaction writes */
#define LEVEL_BASE_BYTES_MAX (1024u << 20)
#define LEVEL_BASE_CACHES    8
#define META_MEMTABLE_BYTES  (1u << 20)
#define MANIFEST_AHEAD_BYTES (64u << 10) /* 4 MiB by default: the most that a start takes */
#define BLOCK_BYTES          4096
#define METADATA_BLOCK_BYTES 4096
#define BLOOM_BITS_PER_KEY   10
#define CACHE_BYTES_MIN      (1u << 20)
#define FEW_FILES            1024
#define FEW_FILES_PARTS_BITS 3

/* --- compaction filter --- */

static bool is_meta(const char *key, size_t key_len)
{
    return key_len >= sizeof(ROCKS_META_PREFIX) &&
           memcmp(key, ROCKS_META_PREFIX, sizeof(ROCKS_META_PREFIX)) == 0;
}

bool rocks_may_forget(void *rocks, const char *key, size_t key_len, const char *value,
                      size_t value_len)
{
    const struct tier_rocks *r = rocks;
    return !is_meta(key, key_len) && /* its value is no record */
           tier_may_forget(&r->base.keep, &r->policy, slice_make(key, key_len),
                           slice_make(value, value_len));
}

/* --- opening --- */

static void options_table(struct tier_rocks *r, rocksdb_options_t *options)
{
    rocksdb_block_based_table_options_t *table = rocksdb_block_based_options_create();
    rocksdb_block_based_options_set_block_size(table, BLOCK_BYTES);
    rocksdb_block_based_options_set_format_version(table, 5);
    rocksdb_block_based_options_set_filter_policy(
        table, rocksdb_filterpolicy_create_bloom_full(BLOOM_BITS_PER_KEY));
    rocksdb_block_based_options_set_whole_key_filtering(table, 1);
    /* A file's filter and index are megabytes: in parts, a read brings in the part that it needs,
     * and a small cache is not emptied for one key. */
    rocksdb_block_based_options_set_index_type(
        table, rocksdb_block_based_table_index_type_two_level_index_search);
    rocksdb_block_based_options_set_partition_filters(table, 1);
    rocksdb_block_based_options_set_metadata_block_size(table, METADATA_BLOCK_BYTES);
    rocksdb_block_based_options_set_pin_top_level_index_and_filter(table, 1);
    rocksdb_block_based_options_set_block_cache(table, r->cache);
    rocksdb_block_based_options_set_cache_index_and_filter_blocks(table, 1);
    rocksdb_block_based_options_set_cache_index_and_filter_blocks_with_high_priority(table, 1);
    rocksdb_options_set_block_based_table_factory(options, table);
    rocksdb_block_based_options_destroy(table);
}

static void options_compaction(struct tier_rocks *r, rocksdb_options_t *options, int threads)
{
    rocksdb_options_set_compaction_style(options, rocksdb_level_compaction);
    rocksdb_options_set_level_compaction_dynamic_level_bytes(options, 1);
    rocksdb_options_set_level0_file_num_compaction_trigger(options, LEVEL0_COMPACT_FILES);
    rocksdb_options_set_target_file_size_base(options, SST_FILE_BYTES);
    rocksdb_options_set_max_background_jobs(options, threads + 1);
    rocksdb_env_set_background_threads(r->env, threads);
    rocksdb_env_set_high_priority_background_threads(r->env, 1);
    /* Stalls would hit meta rows only; ingests wait in level0_wait(). */
    rocksdb_options_set_level0_slowdown_writes_trigger(options, 1 << 20);
    rocksdb_options_set_level0_stop_writes_trigger(options, 1 << 20);
    rocksdb_options_set_soft_pending_compaction_bytes_limit(options, 0);
    rocksdb_options_set_hard_pending_compaction_bytes_limit(options, 0);
    rocksdb_options_set_bytes_per_sync(options, 1u << 20);
    rocks_blobs_configure(r, options);
}

/* By itself RocksDB compacts files when they are 30 days old, all of them where there is a filter:
 * but when that is due is for tier_rocks_rewrite() to say. Nothing that matters is written without
 * its log, so it need not flush when it is closed. The C API sets these by text only. */
static rocksdb_options_t *options_by_text(void)
{
    static const char text[] = "ttl=0;periodic_compaction_seconds=0;avoid_flush_during_shutdown=1";
    rocksdb_options_t *base = rocksdb_options_create(), *options = rocksdb_options_create();
    char *error = NULL;
    rocksdb_get_options_from_string(base, text, options, &error);
    CHECK(error == NULL);
    rocksdb_options_destroy(base);
    return options;
}

/* Each compaction of level 0 rewrites the level below it. A node with little memory flushes small
 * files, so that level must be small too. */
static uint64_t level_base_bytes(uint64_t cache_bytes)
{
    if (cache_bytes >= LEVEL_BASE_BYTES_MAX / LEVEL_BASE_CACHES)
        return LEVEL_BASE_BYTES_MAX;
    uint64_t bytes = cache_bytes * LEVEL_BASE_CACHES;
    return bytes > SST_FILE_BYTES ? bytes : SST_FILE_BYTES;
}

static rocksdb_options_t *options_make(struct tier_rocks *r, const struct tier_rocks_options *o)
{
    rocksdb_options_t *options = options_by_text();
    rocksdb_options_set_env(options, r->env);
    rocksdb_options_set_max_open_files(options, o->files_max > 0 ? (int)o->files_max : -1);
    if (o->files_max > 0 && o->files_max < FEW_FILES) /* each part may open one at least */
        rocksdb_options_set_table_cache_numshardbits(options, FEW_FILES_PARTS_BITS);
    rocksdb_options_set_create_if_missing(options, o->create);
    rocksdb_options_set_paranoid_checks(options, 1);
    /* By default a damaged record ends the replay of the log in silence, and meta rows are lost. */
    rocksdb_options_set_wal_recovery_mode(options,
                                          rocksdb_tolerate_corrupted_tail_records_recovery);
    rocksdb_options_set_write_buffer_size(options, META_MEMTABLE_BYTES);
    rocksdb_options_set_compression(options, rocksdb_lz4_compression);
    rocksdb_options_set_info_log(options, r->logger);
    rocksdb_options_set_manifest_preallocation_size(options, MANIFEST_AHEAD_BYTES);
    rocksdb_options_set_stats_dump_period_sec(options, 0);
    rocksdb_options_set_stats_persist_period_sec(options, 0);
    rocksdb_options_set_skip_stats_update_on_db_open(options, 1);
    rocksdb_options_set_max_bytes_for_level_base(options, level_base_bytes(o->cache_bytes));
    options_table(r, options);
    rocks_purge_options(options);
    rocks_large_options(options);
    return options;
}

/* Makes <path>/bulk and removes what a crash left in it. */
static int bulk_dir_prepare(const char *dir)
{
    if (mkdir(dir, 0750) != 0 && errno != EEXIST)
        return status_from_errno(errno);
    DIR *d = opendir(dir);
    if (d == NULL)
        return status_from_errno(errno);
    for (struct dirent *entry; (entry = readdir(d)) != NULL;)
        if (entry->d_name[0] != '.')
            unlinkat(dirfd(d), entry->d_name, 0);
    closedir(d);
    return 0;
}

static int find_expiring(struct tier_rocks *r)
{
    BUFFER_AUTO struct buffer value = {0};
    int st = rocks_get_meta(&r->base, slice_str(EXPIRING_NAME), &value);
    atomic_store(&r->expiring, st == 0);
    return st == ST_NOTFOUND ? 0 : st;
}

/* RocksDB's threads may compact already: until then all partitions keep their deletes. */
static int find_keep(struct tier_rocks *r)
{
    BUFFER_AUTO struct buffer value = {0};
    int st = rocks_get_meta(&r->base, slice_str(TIER_KEEP_NAME), &value);
    return st == 0 || st == ST_NOTFOUND ? tier_keep_load(&r->base.keep, buffer_slice(&value)) : st;
}

/* Whether any row is there: decides what empty() says until the first bulk. */
static int find_first_row(struct tier_rocks *r)
{
    struct tier_iter *it;
    struct slice row, value;
    r->base.ops->iter(&r->base, NULL, slice_make(NULL, 0), slice_make(NULL, 0), 0, &it);
    int st = r->base.ops->iter_next(it, &row, &value);
    r->base.ops->iter_close(it);
    if (st == ST_CORRUPT && tier_damage_heals(r->base.damage))
        st = 0;
    if (st != 0 && st != ST_NOTFOUND)
        return st;
    atomic_store(&r->filled, st == 0);
    return 0;
}

static bool is_missing(const char *error)
{
    return strstr(error, "Invalid argument") == error && strstr(error, "does not exist") != NULL;
}

static int rocks_open_db(struct tier_rocks *r, const struct tier_rocks_options *o, char *error,
                         size_t error_bytes)
{
    char *text = NULL;
    r->db = rocksdb_open(r->options, o->path, &text);
    if (text != NULL) {
        snprintf(error, error_bytes, "%s", text);
        if (!is_missing(text))
            return rocks_status(r, text);
        rocksdb_free(text);
        return ST_NOTFOUND;
    }
    int st = rocks_blobs_open(r, error, error_bytes);
    if (st != 0)
        return st;
    BUFFER_AUTO struct buffer dir = {0};
    buffer_printf(&dir, "%s/bulk", o->path);
    buffer_append_u8(&dir, 0);
    r->bulk_dir = mem_strdup((const char *)dir.data);
    st = bulk_dir_prepare(r->bulk_dir);
    if (st == 0)
        st = rocks_sequence_begin(r);
    if (st == 0)
        st = find_first_row(r);
    if (st == 0)
        st = find_expiring(r);
    if (st == 0)
        st = find_keep(r);
    uint64_t rows;
    rocks_files_sums(r, (const char *const[]){"# entries="}, 1, &rows);
    atomic_store(&r->opened_rows, rows);
    if (st != 0)
        snprintf(error, error_bytes, "%s: %s", r->bulk_dir, status_text(st));
    return st;
}

int tier_rocks_open(const struct tier_rocks_options *options, char *error, size_t error_bytes,
                    struct tier **ret_tier)
{
    struct tier_rocks *r = mem_zalloc(sizeof(*r));
    uint64_t cache_bytes =
        options->cache_bytes > CACHE_BYTES_MIN ? options->cache_bytes : CACHE_BYTES_MIN;
    r->base.ops = &rocks_ops;
    pthread_mutex_init(&r->turn, NULL);
    pthread_mutex_init(&r->blobs.lock, NULL);
    r->purge.percent = TIER_ROCKS_PURGE_NONE;
    r->base.keep.unread = true;
    r->policy = options->policy;
    r->path = mem_strdup(options->path);
    r->level0_files = LEVEL0_COMPACT_FILES;
    r->keep_free_bytes = options->keep_free_bytes;
    r->compact_later = options->compact_later;
    r->files_max = options->files_max;
    r->env = rocks_files_env();
    r->logger = rocks_logger_create();
    r->cache = rocks_cache_create(cache_bytes);
    r->options = options_make(r, options);
    options_compaction(r, r->options,
                       options->background_threads > 1 ? options->background_threads : 1);
    rocksdb_options_set_disable_auto_compactions(r->options, options->compact_later);
    if (options->heals) {
        r->base.damage = rocks_heal_begin(r->options, r->path, r->policy.failed, r->policy.ctx);
        r->base.damage->member = options->member;
    }
    r->sst_options = options_make(r, options);
    r->env_options = rocksdb_envoptions_create();
    r->read = rocksdb_readoptions_create();
    r->write_synced = rocksdb_writeoptions_create();
    rocksdb_writeoptions_set_sync(r->write_synced, 1);
    r->write_unlogged = rocksdb_writeoptions_create();
    rocksdb_writeoptions_disable_WAL(r->write_unlogged, 1);
    r->ingest = rocks_ingest_options_create();
    int st = rocks_open_db(r, options, error, error_bytes);
    if (st != 0) {
        rocks_close(&r->base);
        return st;
    }
    *ret_tier = &r->base;
    return 0;
}

void tier_rocks_cache_bytes(struct tier *t, uint64_t bytes)
{
    rocksdb_cache_set_capacity(rocks_of(t)->cache,
                               bytes > CACHE_BYTES_MIN ? bytes : CACHE_BYTES_MIN);
}

void rocks_close(struct tier *t)
{
    if (t == NULL)
        return;
    struct tier_rocks *r = rocks_of(t);
    if (r->db != NULL)
        rocks_close_db(r);
    if (t->damage != NULL)
        rocks_heal_end();
    if (r->ingest != NULL)
        rocksdb_ingestexternalfileoptions_destroy(r->ingest);
    if (r->write_synced != NULL)
        rocksdb_writeoptions_destroy(r->write_synced);
    if (r->write_unlogged != NULL)
        rocksdb_writeoptions_destroy(r->write_unlogged);
    if (r->read != NULL)
        rocksdb_readoptions_destroy(r->read);
    if (r->env_options != NULL)
        rocksdb_envoptions_destroy(r->env_options);
    if (r->sst_options != NULL)
        rocksdb_options_destroy(r->sst_options);
    if (r->options != NULL)
        rocksdb_options_destroy(r->options);
    if (r->cache != NULL)
        rocksdb_cache_destroy(r->cache);
    if (r->logger != NULL)
        rocks_logger_destroy(r->logger);
    if (r->env != NULL)
        rocksdb_env_destroy(r->env);
    tier_keep_done(&r->base.keep);
    pthread_mutex_destroy(&r->turn);
    pthread_mutex_destroy(&r->blobs.lock);
    buffer_free(&r->blobs.runs);
    free(r->path);
    free(r->bulk_dir);
    free(r);
}
