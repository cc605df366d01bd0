#include "backup/backup_walk.h"

#include <sodium.h>

#include "base/map.h"
#include "base/mem.h"
#include "client/interrupt.h"

struct walking {
    const struct backup_walk *walk;
    struct map *seen; /* rows that have changed since the backup; NULL: none */
};

/* Whether a newer row of the key was already visited. later: this row comes from a point in time,
 * so its key is recorded. */
static bool is_outdated(const struct walking *w, struct slice key, bool later)
{
    if (w->seen == NULL)
        return false;
    return (later ? map_put(w->seen, key, w->seen) : map_get(w->seen, key)) != NULL;
}

static int give_rows(const struct walking *w, unsigned lane, struct slice rows, bool later,
                     struct failure *failure)
{
    struct backup_item item;
    int st = 0;
    while (st == 0 && backup_page_next(&rows, &item))
        if ((item.form == BACKUP_NODE) == w->walk->nodes && !is_outdated(w, item.key, later))
            st = w->walk->row(w->walk->ctx, lane, &item, later, failure);
    return st;
}

static int give_page(void *ctx, unsigned lane, const struct backup_keyspace *k,
                     const struct backup_page *page, struct slice rows, struct failure *failure)
{
    return give_rows(ctx, lane, rows, false, failure);
}

static int give_later(struct walking *w, struct backup_later *later,
                      const struct backup_keyspace *k, struct failure *failure)
{
    BUFFER_AUTO struct buffer rows = {0};
    int st = 0;
    uint64_t seed;
    randombytes_buf(&seed, sizeof(seed));
    w->seen = map_create(seed);
    while (st == 0 && (st = later->next(later, k, failure, &rows)) == 0) {
        st = give_rows(w, 0, buffer_slice(&rows), true, failure);
        if (st == 0 && interrupt_pending())
            st = failure_set(failure, ST_AGAIN, "interrupted.");
    }
    return st == ST_NOTFOUND ? 0 : st;
}

int backup_walk(struct store *store, const struct backup_manifest *m,
                const struct backup_keyspace *k, const struct backup_walk *walk,
                struct failure *failure)
{
    MEM_AUTO struct backup_page *pages = mem_alloc((k->page_count + 1) * sizeof(*pages));
    struct walking w = {.walk = walk};
    struct backup_keyspace part = *k;
    part.pages = pages;
    part.page_count = 0;
    for (size_t i = 0; i < k->page_count; i++)
        if (k->pages[i].nodes == walk->nodes)
            pages[part.page_count++] = k->pages[i];
    int st = m->later != NULL ? give_later(&w, m->later, k, failure) : 0;
    if (st == 0)
        st = backup_read_pages(store, &part, give_page, &w, failure);
    map_free(w.seen);
    return st;
}
