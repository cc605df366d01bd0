/* Reclaims the space of rows that the policy allows to drop, but that no regular compaction would
 * reach.
 *
 * A pass applies the compaction filter's rule to each file's sample (tier_sample.h). It rewrites
 * the last-level files that reach the threshold, highest percentage first. Upper-level files
 * overlap many last-level files, so their total is compared with the size of the whole tier. A pass
 * also rewrites the tables that refer to victims among the blob files (tier_rocks_blobs.c).
 *
 * Dropped ranges are spread over many files, and often leave each below the usual threshold. So
 * once they add up to a part of the tier, the next passes use a low one, even on a busy node.
 *
 * A pass has a thread of its own, which waits while RocksDB's threads compact. */
#include <stdlib.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "base/status.h"
#include "rocks/rocks_options.h"
#include "rocks/rocks_purge.h"
#include "rocks/rocks_room.h"
#include "rocks/tier_rocks.h"
#include "rocks/tier_rocks_private.h"
#include "rocks/tier_sample.h"

#define PAUSE_MS        5000 /* between passes; below FULL_TRY_MS, so each try includes a pass */
#define PAUSE_FILE_MS   10   /* extra pause per file that the last pass examined */
#define AGE_PASSES      2    /* checks for aged blob files per rewrite_after_s */

#define DROPPED_PERCENT 10 /* of the tier: starts the thorough passes, and is their threshold */
/* Ten minutes at least: blobs become garbage only once compactions have carried the range down. */
#define THOROUGH_PASSES 120

/* Sorts after all data rows and before the meta rows, whose compaction would flush the memtable. */
static const uint8_t ROWS_END[] = {0xff, 0xfe};

struct file {
    char *path;
    struct buffer first, last;
    uint64_t bytes, oldest_blob, ranges_sequence;
    int level;
    unsigned percent; /* estimated share of the file that can be dropped */
};

struct pass {
    struct tier_rocks *rocks;
    struct file *files;
    size_t count, cap;
    int last_level;
};

/* The share of blob bytes that belong to dropped keyspaces. Rewriting the table turns those blobs
 * into garbage, and moves no others. */
static unsigned dropped_blobs_percent(const struct pass *p, const struct rocks_file *f)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < f->runs_count; i++)
        if (rocks_may_forget(p->rocks, f->runs[i].prefix, sizeof(f->runs[i].prefix), NULL, 0))
            bytes += bytes_get_u64(f->runs[i].bytes);
    return (unsigned)(bytes * 100 / (bytes + f->bytes));
}

static void file_add(void *ctx, const struct rocks_file *from)
{
    struct pass *p = ctx;
    if (p->count == p->cap) {
        p->cap = p->cap > 0 ? p->cap * 2 : 16;
        p->files = mem_realloc(p->files, p->cap * sizeof(*p->files));
    }
    struct file *f = &p->files[p->count++];
    *f = (struct file){.path = mem_strdup(from->path), .bytes = from->bytes, .level = from->level};
    p->last_level = f->level > p->last_level ? f->level : p->last_level;
    struct slice first = slice_make(from->first, from->first_len);
    struct slice last = slice_make(from->last, from->last_len);
    struct slice end = slice_make(ROWS_END, sizeof(ROWS_END));
    if (slice_compare(first, end) >= 0)
        return;
    buffer_append_slice(&f->first, first);
    buffer_append_slice(&f->last, slice_compare(last, end) < 0 ? last : end);
    if (from->sample != NULL)
        f->percent =
            tier_sample_percent(from->sample, from->sample_len, rocks_may_forget, p->rocks);
    else if (atomic_load(&p->rocks->expiring))
        f->percent = TIER_ROCKS_PURGE_ANY; /* older build's file: worth a try on a full disk */
    f->percent += (100 - f->percent) * dropped_blobs_percent(p, from) / 100;
    f->oldest_blob = from->oldest_blob;
    f->ranges_sequence = from->ranges_sequence;
}

static int best_first(const void *a, const void *b)
{
    const struct file *x = a, *y = b;
    if (x->percent != y->percent)
        return x->percent > y->percent ? -1 : 1;
    return slice_compare(buffer_slice(&x->first), buffer_slice(&y->first));
}

static bool is_worth(const struct pass *p, uint64_t percent)
{
    return percent >= atomic_load(&p->rocks->purge.percent);
}

/* Whether the file still exists, and no checkpoint has a hard link that would keep its space. */
static bool gives_space(const struct file *f)
{
    struct stat info;
    return stat(f->path, &info) == 0 && info.st_nlink == 1;
}

static void purge_upper_levels(const struct pass *p)
{
    uint64_t bytes = 0, percent_bytes = 0;
    for (const struct file *f = p->files; f < p->files + p->count; f++) {
        bytes += f->bytes;
        if (f->level < p->last_level && f->percent > 0 && gives_space(f))
            percent_bytes += f->percent * f->bytes;
    }
    if (bytes > 0 && is_worth(p, percent_bytes / bytes))
        rocks_room_reclaim(p->rocks->db);
}

static void rewrite(const struct pass *p, const struct file *f, char **error)
{
    rocks_purge_range(p->rocks->db, (const char *)f->first.data, f->first.len,
                      (const char *)f->last.data, f->last.len, error);
}

/* A compaction leaves a deleted range in the last level only if a snapshot still sees its rows.
 * The sample does not show them, and no later compaction need come. So the pass repeats that one.
 */
static bool was_held(const struct pass *p, const struct file *f)
{
    uint64_t snapshot = rocks_property(p->rocks, "rocksdb.oldest-snapshot-sequence");
    return f->ranges_sequence != 0 && (snapshot == 0 || snapshot >= f->ranges_sequence);
}

static void purge_last_level(const struct pass *p, char **error)
{
    for (const struct file *f = p->files; f < p->files + p->count && *error == NULL; f++)
        if (f->level == p->last_level && is_worth(p, was_held(p, f) ? 100 : f->percent) &&
            gives_space(f))
            rewrite(p, f, error);
}

static void pass_done(struct pass *p)
{
    for (size_t i = 0; i < p->count; i++) {
        free(p->files[i].path);
        buffer_free(&p->files[i].first);
        buffer_free(&p->files[i].last);
    }
    free(p->files);
}

static bool may_refer(const struct file *f, const struct rocks_victims *v)
{
    return f->oldest_blob != 0 && f->oldest_blob <= v->newest;
}

/* Rewrites the tables that may refer to the victims. Returns false on an error, or if the gain is
 * below the purge threshold. */
static bool rewrite_referrers(const struct pass *p, const struct rocks_victims *v, char **error)
{
    uint64_t bytes = v->bytes + 1;
    bool due = v->aged && p->rocks->purge.ages;
    for (size_t i = 0; i < p->count; i++)
        bytes += may_refer(&p->files[i], v) ? p->files[i].bytes : 0;
    for (size_t i = 0; i < p->count && *error == NULL; i++) {
        if (!is_worth(p, due ? TIER_ROCKS_PURGE_NONE : v->garbage_bytes * 100 / bytes))
            return false;
        if (may_refer(&p->files[i], v))
            rewrite(p, &p->files[i], error);
    }
    return *error == NULL;
}

/* Collects one set of victims. Returns whether the best victim was deleted. A value that only a
 * snapshot sees is not moved, so the next attempt waits until that snapshot is released. */
static bool purge_blobs(struct tier_rocks *r, char **error)
{
    uint64_t snapshot = rocks_property(r, "rocksdb.oldest-snapshot-sequence");
    if (snapshot != 0 && snapshot == r->purge.held_by)
        return false;
    struct rocks_victims v = rocks_victims_pick(r);
    struct pass p = {.rocks = r};
    bool gone = false;
    if (v.count > 0)
        rocks_purge_list(r->db, file_add, &p, error);
    if (v.count > 0 && rewrite_referrers(&p, &v, error)) {
        gone = !rocks_blobs_has(r, v.files[0].number);
        r->purge.held_by = gone ? 0 : snapshot;
    }
    pass_done(&p);
    free(v.files);
    return gone;
}

/* If a read, an ingest or this pass was the last user of a compacted file, RocksDB keeps the file
 * until the next compaction. An idle node has none. The mutex keeps out calls whose manifest fails.
 */
static void delete_obsolete_files(struct tier_rocks *r)
{
    pthread_mutex_lock(&r->turn);
    rocks_delete_obsolete_files(r->db);
    pthread_mutex_unlock(&r->turn);
}

static void *pass_run(void *argument)
{
    struct tier_rocks *r = argument;
    struct pass p = {.rocks = r};
    char *error = NULL;
    pthread_setname_np(pthread_self(), "torc-purge");
    rocks_purge_list(r->db, file_add, &p, &error);
    if (p.count > 0) {
        qsort(p.files, p.count, sizeof(*p.files), best_first);
        purge_last_level(&p, &error);
        purge_upper_levels(&p);
    }
    atomic_store(&r->purge.best_percent, p.count > 0 ? p.files[0].percent : 0);
    /* Each round removes a file. Files that become due meanwhile must not keep the pass going. */
    struct rocks_victims first = rocks_victims_pick(r);
    free(first.files);
    for (size_t left = first.candidates; left > 0 && error == NULL && purge_blobs(r, &error);)
        left--;
    if (atomic_load(&r->purge.percent) == TIER_ROCKS_PURGE_STOP)
        rocksdb_free(error); /* the tier may be closing */
    else
        rocks_status(r, error); /* reports any error; the next pass retries */
    delete_obsolete_files(r);
    rocks_cache_clear_if_stale(r);
    pass_done(&p);
    r->purge.files = p.count;
    atomic_store(&r->purge.ended, true);
    return NULL;
}

void rocks_purge_wait(struct tier_rocks *r)
{
    if (r->purge.runs)
        pthread_join(r->purge.thread, NULL);
    r->purge.runs = false;
}

void rocks_purge_note_drop(struct tier_rocks *r, const struct tier_range *ranges, size_t count)
{
    const struct tier_range all = {slice_str(""), slice_make(ROWS_END, sizeof(ROWS_END))};
    MEM_AUTO uint64_t *sizes = mem_alloc(count * sizeof(*sizes));
    uint64_t bytes = 0, all_bytes;
    r->base.ops->sizes(&r->base, ranges, count, sizes);
    for (size_t i = 0; i < count; i++)
        bytes += sizes[i];
    if (bytes == 0)
        return;
    r->base.ops->sizes(&r->base, &all, 1, &all_bytes);
    bytes += atomic_fetch_add(&r->purge.dropped_bytes, bytes);
    if (bytes * 100 < all_bytes * DROPPED_PERCENT)
        return;
    atomic_store(&r->purge.dropped_bytes, 0);
    atomic_store(&r->purge.thorough_passes, THOROUGH_PASSES);
}

static unsigned threshold(struct tier_rocks *r, unsigned percent)
{
    bool thorough = atomic_load(&r->purge.thorough_passes) > 0 &&
                    atomic_load(&r->blobs.rewrite_after_s) != 0 && percent != TIER_ROCKS_PURGE_STOP;
    return thorough && percent > DROPPED_PERCENT ? DROPPED_PERCENT : percent;
}

void tier_rocks_purge(struct tier *t, unsigned percent, uint64_t now_ms)
{
    struct tier_rocks *r = rocks_of(t);
    struct rocks_purge *purge = &r->purge;
    CHECK(percent >= TIER_ROCKS_PURGE_ANY);
    if (atomic_exchange(&purge->ended, false)) {
        rocks_purge_wait(r);
        purge->next_ms = now_ms + PAUSE_MS + purge->files * PAUSE_FILE_MS;
        if (atomic_load(&purge->thorough_passes) > 0) /* only this thread lowers it */
            atomic_fetch_sub(&purge->thorough_passes, 1);
    }
    percent = threshold(r, percent);
    atomic_store(&purge->percent, percent);
    if (percent >= TIER_ROCKS_PURGE_NONE) /* no pass keeps it current */
        atomic_store(&purge->best_percent, 0);
    if (t->damage != NULL && atomic_load(&r->compact_later))
        return; /* compactions wait for a damaged file to heal */
    if (purge->runs || now_ms < purge->next_ms || percent == TIER_ROCKS_PURGE_STOP)
        return;
    uint64_t every_ms = atomic_load(&r->blobs.rewrite_after_s) * 1000 / AGE_PASSES;
    purge->ages = every_ms != 0 && (purge->aged_ms == 0 || now_ms - purge->aged_ms >= every_ms);
    if (purge->ages)
        purge->aged_ms = now_ms;
    /* If the thread can't be created, a later call tries again. */
    if (percent != TIER_ROCKS_PURGE_NONE ||
        (purge->ages && rocks_property(r, "rocksdb.live-blob-file-garbage-size") > 0))
        purge->runs = pthread_create(&purge->thread, NULL, pass_run, r) == 0;
}

unsigned tier_rocks_purgeable_percent(struct tier *t)
{
    return atomic_load(&rocks_of(t)->purge.best_percent);
}
