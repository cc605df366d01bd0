/* Background scans (walks) of a partition's rows. A catch-up shares the rate limit of all rows sent
 * to other nodes (node->moves). Comparisons have their own limit (node->scrubs).
 *
 * Comparisons run one at a time. Other walks may begin in all partitions at once, and take turns
 * page by page. So a shard has only one such page being read or waiting for the rate limit, and an
 * abandoned walk wastes at most that page. */
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "group/quorum_private.h"
#include "store/engine_image.h"

#define LOOKED_MAX   (UINT64_C(4) << 20) /* most bytes read for one page */
#define LOOKED_PER_S 4       /* pages shrink so that the rate allows this many a second */
#define LOOK_US      1000000 /* interval of checks for failing flushes */

struct quorum_walk {
    struct quorum *q;
    struct list_node link;      /* quorums.walks */
    struct engine_image *image; /* NULL: not created yet */
    struct replica_walk *of;    /* the walk that waits for a page; NULL: none is requested */
    bool reads, begun;
    uint64_t place_us; /* when the rate limit releases the page; 0: no page waits */
};

/* Runs on another thread, possibly shortly after the walk has ended. */
static bool is_wanted(const void *lacks_beyond, const struct record *record)
{
    return version_check(record) == 0 && !version_known(record, lacks_beyond);
}

static void wants_end(void *lacks_beyond)
{
    dots_free(lacks_beyond);
    free(lacks_beyond);
}

static void moved(void *ctx)
{
    quorum_busy(ctx);
}

/* --- turns --- */

static bool turn_take(struct quorum_walk *w)
{
    struct list_head *walks = &w->q->of->quorums->walks;
    if (w->of->compares)
        return true;
    if (!list_linked(&w->link))
        list_push_back(walks, &w->link);
    return list_first(walks) == &w->link;
}

static void turn_end(struct quorum_walk *w)
{
    struct list_head *walks = &w->q->of->quorums->walks;
    w->place_us = 0;
    if (!list_linked(&w->link))
        return;
    list_remove(&w->link);
    if (!list_empty(walks))
        quorum_busy(list_entry(list_first(walks), struct quorum_walk, link)->q);
}

static struct pace *pace_of(const struct quorum_walk *w)
{
    struct node *node = quorum_shard(w->q)->node;
    return w->of->compares ? &node->scrubs : &node->moves;
}

static uint64_t looked_max(const struct quorum_walk *w)
{
    uint64_t bytes = pace_rate(pace_of(w)) / LOOKED_PER_S;
    return w->of->compares || bytes == 0 || bytes > LOOKED_MAX ? LOOKED_MAX : bytes;
}

/* --- pages --- */

void quorum_walk(void *ctx, struct replica_walk *walk)
{
    struct quorum *q = ctx;
    struct quorum_walk *w = walk->impl;
    if (w == NULL) {
        unsigned slot = 0;
        while (slot < QUORUM_WALKS && q->walks[slot] != NULL)
            slot++;
        CHECK(slot < QUORUM_WALKS);
        walk->impl = q->walks[slot] = w = mem_zalloc(sizeof(*w));
        w->q = q;
        list_node_init(&w->link);
    }
    w->of = walk;
    quorum_busy(q);
}

void quorum_walk_end(void *ctx, struct replica_walk *walk)
{
    struct quorum *q = ctx;
    struct quorum_walk *w = walk->impl;
    walk->impl = NULL;
    if (w == NULL)
        return;
    for (unsigned i = 0; i < QUORUM_WALKS; i++)
        q->walks[i] = q->walks[i] == w ? NULL : q->walks[i];
    turn_end(w);
    engine_image_free(w->image);
    free(w);
}

/* Creates the snapshot that the walk reads. Returns 0 or an error. */
static int image_make(struct quorum_walk *w)
{
    struct quorum *q = w->q;
    struct shard *s = quorum_shard(q);
    struct dots *lacks_beyond = mem_zalloc(sizeof(*lacks_beyond));
    dots_copy(lacks_beyond, w->of->lacks_beyond);
    struct engine_image_options options = {
        .partition = (uint16_t)q->place,
        .moved = moved,
        .ctx = q,
        .wants = is_wanted,
        .walk_ctx = lacks_beyond,
        .walk_end = wants_end,
    };
    int st = engine_image_create(s->engine, &options, s->lsn, &w->image);
    if (st != 0)
        wants_end(lacks_beyond);
    return st;
}

static void page_end(struct quorum_walk *w, int st, bool more)
{
    struct quorum *q = w->q;
    struct replica_walk *walk = w->of;
    w->of = NULL;
    turn_end(w);
    walk->page(walk, st, more); /* may end the walk */
    quorum_busy(q);
}

static bool minds_flushes(const struct quorum_walk *w)
{
    return w->of->compares || w->of->gives;
}

static void pass(struct quorum_walk *w)
{
    struct shard *s = quorum_shard(w->q);
    int st = w->image == NULL ? image_make(w) : 0;
    if (st == 0)
        st = engine_image_status(w->image);
    int error = st == ST_AGAIN && minds_flushes(w) ? engine_flush_error(s->engine) : 0;
    if (error < 0 && ((w->of->gives && !w->reads) || !status_passes(error)))
        st = error; /* the image waits for a flush that fails */
    if (st == ST_AGAIN && w->image != NULL)
        return; /* the engine calls moved() on progress */
    if (st != 0) {
        page_end(w, st, false);
        return;
    }
    if (!turn_take(w))
        return;
    if (!w->reads) {
        w->reads = true;
        if (!w->begun && w->of->from.len > 0)
            engine_image_from(w->image, w->of->from);
        w->begun = true;
        engine_image_next(w->image, w->of->bytes_max, looked_max(w));
        return;
    }
    const struct engine_page *page = engine_image_page(w->image);
    if (w->place_us == 0)
        w->place_us = pace_take(pace_of(w), page->looked_bytes + 1, s->now_us);
    if (s->now_us < w->place_us)
        return;
    w->reads = false;
    buffer_append_slice(w->of->out, page->rows);
    if (w->of->out->len == 0 && !page->last) { /* all rows read were filtered out */
        turn_end(w);
        quorum_busy(w->q);
        return;
    }
    page_end(w, 0, !page->last);
}

void quorum_walk_pass(struct quorum *q)
{
    for (unsigned i = 0; i < QUORUM_WALKS; i++)
        if (q->walks[i] != NULL && q->walks[i]->of != NULL)
            pass(q->walks[i]);
}

uint64_t quorum_walk_due_us(const struct quorum *q)
{
    uint64_t due_us = UINT64_MAX, look_us = quorum_shard(q)->now_us + LOOK_US;
    for (unsigned i = 0; i < QUORUM_WALKS; i++) {
        const struct quorum_walk *w = q->walks[i];
        if (w != NULL && w->place_us != 0 && w->place_us < due_us)
            due_us = w->place_us;
        if (w != NULL && w->of != NULL && minds_flushes(w) && w->place_us == 0 && look_us < due_us)
            due_us = look_us;
    }
    return due_us;
}
