#include "backup/backup_verify.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "client/interrupt.h"

#define DIFFERS_TEXT "the pages of keyspace %s do not hold the rows that it had."

/* A parallel, unordered read of a keyspace's pages. That hides the store's latency, and a server
 * takes writes faster from several clients. */
struct reading {
    struct store *store;
    const struct backup_keyspace *keyspace;
    backup_page_fn *take;
    void *ctx;
    char **damage; /* an error text per page; NULL: stop at the first damaged page */
    atomic_size_t next;
    pthread_mutex_t lock;  /* guards `failed` */
    struct failure failed; /* the first failure; status 0: none */
};

struct reader {
    struct reading *of;
    unsigned lane;
    pthread_t thread;
};

static int read_page(struct reading *r, const struct backup_page *page, struct buffer *rows,
                     struct failure *failure)
{
    if (interrupt_pending())
        return failure_set(failure, ST_AGAIN, "interrupted.");
    return backup_page_get(r->store, page, r->keyspace->name, failure, rows);
}

static bool is_damage(int st)
{
    return st == ST_CORRUPT || st == ST_NOTFOUND || st == ST_IO;
}

static void *read_some(void *ctx)
{
    BUFFER_AUTO struct buffer rows = {0};
    const struct reader *reader = ctx;
    struct reading *r = reader->of;
    const struct backup_keyspace *k = r->keyspace;
    struct failure failure;
    int st = 0;
    for (size_t n; st == 0 && (n = atomic_fetch_add(&r->next, 1)) < k->page_count;) {
        st = read_page(r, &k->pages[n], &rows, &failure);
        if (st == 0)
            st = r->take(r->ctx, reader->lane, k, &k->pages[n], buffer_slice(&rows), &failure);
        if (r->damage != NULL && is_damage(st)) {
            r->damage[n] = mem_strdup(failure.text);
            st = 0;
        }
    }
    if (st < 0) {
        pthread_mutex_lock(&r->lock);
        if (r->failed.status == 0)
            r->failed = failure;
        pthread_mutex_unlock(&r->lock);
        atomic_store(&r->next, k->page_count); /* stops all lanes */
    }
    return NULL;
}

/* Lane 0 runs in the caller's thread, so this works even if no thread can be started. */
static int read_pages(struct store *store, const struct backup_keyspace *k, backup_page_fn *take,
                      void *ctx, char **damage, struct failure *failure)
{
    struct reading r = {.store = store,
                        .keyspace = k,
                        .take = take,
                        .ctx = ctx,
                        .damage = damage,
                        .lock = PTHREAD_MUTEX_INITIALIZER};
    struct reader readers[BACKUP_LANES];
    unsigned count = 1;
    for (unsigned i = 0; i < BACKUP_LANES; i++)
        readers[i] = (struct reader){.of = &r, .lane = i};
    while (count < BACKUP_LANES && count < k->page_count &&
           pthread_create(&readers[count].thread, NULL, read_some, &readers[count]) == 0)
        count++;
    read_some(&readers[0]);
    while (count > 1)
        pthread_join(readers[--count].thread, NULL);
    if (r.failed.status < 0)
        *failure = r.failed;
    return r.failed.status;
}

int backup_read_pages(struct store *store, const struct backup_keyspace *k, backup_page_fn *take,
                      void *ctx, struct failure *failure)
{
    return read_pages(store, k, take, ctx, NULL, failure);
}

struct tally { /* totals of the rows that one lane has read */
    struct backup_sum sum;
    struct backup_longest longest;
};

/* Whether the lanes' combined sums match the keyspace's sum in the manifest. */
static bool tallies_end(const struct tally tallies[BACKUP_LANES], const struct backup_keyspace *k,
                        struct backup_longest *longest)
{
    struct backup_sum sum = {0};
    for (const struct tally *t = tallies; t < tallies + BACKUP_LANES; t++) {
        backup_sum_join(&sum, &t->sum);
        backup_longest_add(longest, t->longest.key_bytes, t->longest.value_bytes);
    }
    return backup_sum_equal(&sum, &k->sum);
}

static int add_rows(void *ctx, unsigned lane, const struct backup_keyspace *k,
                    const struct backup_page *page, struct slice rows, struct failure *failure)
{
    struct tally *tally = (struct tally *)ctx + lane;
    struct backup_item item;
    while (backup_page_next(&rows, &item)) {
        backup_sum_add(&tally->sum, &item);
        backup_longest_add_item(&tally->longest, &item);
    }
    return rows.len == 0 ? 0
                         : failure_set(failure, ST_CORRUPT,
                                       "rows of keyspace %s, partition %u, make no sense.", k->name,
                                       page->partition);
}

int backup_verify_pages(struct store *store, struct backup_manifest *m, struct failure *failure)
{
    for (size_t i = 0; i < m->keyspace_count; i++) {
        const struct backup_keyspace *k = &m->keyspaces[i];
        struct tally tallies[BACKUP_LANES] = {0};
        int st = read_pages(store, k, add_rows, tallies, NULL, failure);
        if (st < 0)
            return st;
        if (!tallies_end(tallies, k, &m->longest))
            return failure_set(failure, ST_CORRUPT, DIFFERS_TEXT, k->name);
    }
    return 0;
}

/* Removes the damaged pages from `k`, and keeps the order of the others. */
static void leave_out(struct backup_keyspace *k, char **damage, struct backup_missing *missing)
{
    size_t kept = 0;
    for (size_t i = 0; i < k->page_count; i++) {
        if (damage[i] == NULL) {
            k->pages[kept++] = k->pages[i];
            continue;
        }
        fprintf(stderr, "torc: %s\n", damage[i]);
        missing->pages++;
        missing->rows += k->pages[i].rows;
        free(damage[i]);
    }
    k->page_count = kept;
}

int backup_skip_damaged(struct store *store, struct backup_manifest *m, struct failure *failure,
                        struct backup_missing *ret_missing)
{
    struct backup_missing missing = {0};
    size_t whole = 0;
    for (size_t i = 0; i < m->keyspace_count; i++) {
        struct backup_keyspace *k = &m->keyspaces[i];
        struct tally tallies[BACKUP_LANES] = {0};
        uint64_t before = missing.pages;
        MEM_AUTO char **damage = mem_zalloc((k->page_count + 1) * sizeof(*damage));
        int st = read_pages(store, k, add_rows, tallies, damage, failure);
        for (size_t n = 0; st < 0 && n < k->page_count; n++)
            free(damage[n]);
        if (st < 0)
            return st;
        leave_out(k, damage, &missing);
        bool equal = tallies_end(tallies, k, &m->longest);
        if (missing.pages == before && m->later == NULL && !equal) {
            fprintf(stderr, "torc: " DIFFERS_TEXT "\n", k->name);
            missing.differs = true;
        }
        whole += k->page_count;
    }
    if (whole == 0 && missing.pages > 0)
        return failure_set(failure, ST_CORRUPT, "no page of the backup is whole.");
    *ret_missing = missing;
    return 0;
}
