#include "route/backup/backup_images.h"

#include <stdlib.h>

#include "base/logger.h"
#include "base/mem.h"
#include "base/planted.h"
#include "cluster/view/cluster_view.h"
#include "command/front_state.h"
#include "command/pending.h"
#include "group/groups.h"
#include "route/backup/backup_rows.h"
#include "store/engine_image.h"

#define LOOKED_BYTES_MAX (16u << 20) /* row bytes scanned for one page */

#define GONE_TEXT                                                                                  \
    "ERR this node has no such image: the backup was ended or not read for long, or the node has " \
    "restarted. Begin another backup"
#define SHORT_TEXT                                                                               \
    "DISKFULL a node's disk has too little free space for a backup, during which it keeps what " \
    "is overwritten or deleted. Free some space, then begin another one"

struct image {
    struct list_node link;
    struct backup *of;
    uint16_t place;
    uint32_t generation;
    uint64_t layout;
    uint64_t lsn; /* the log's end at creation; pages are sent only once it is synced */
    struct engine_image *image;
    struct read *reader;      /* NULL if no client is reading */
    bool reading;             /* the engine is reading a page */
    uint64_t next;            /* the page number that the scan has reached */
    uint64_t pages;           /* total count; 0 until the last page is read */
    struct backup_rows *rows; /* encodes the records; owned by the engine's image */
    bool given;               /* already listed in of->given */
};

/* An image that was read to its end: another backup may ask for what has changed since. */
struct given {
    struct given *next;
    uint64_t sequence;   /* engine_image_sequence() */
    uint32_t generation; /* the partition's; changes when its rows are replaced */
    uint64_t layout;
    uint16_t place;
};

struct backup { /* one shard's part of a backup */
    struct backup *next;
    struct front *front;
    uint64_t id, used_us, made_ms;
    bool claimed;   /* a client has started to read it */
    bool over;      /* the images are freed; only `given` remains */
    bool ousted;    /* ended because disk space was low */
    bool changes;   /* a client has asked for the changes since another backup */
    uint64_t since; /* the least engine_image_sequence() of its images */
    struct given *given;
    struct list_head images;
};

/* A page request. It travels to the image's shard, and back to the client's shard. */
struct read {
    struct env_task task;
    struct call *call; /* NULL: the client went away */
    struct front *home, *at;
    uint64_t id, page, since; /* since: the id of the base backup, or 0 */
    uint64_t lsn;             /* copy of image.lsn */
    uint16_t place;
    enum backup_part part;
    const char *error;
    struct buffer rows;
    bool last;
    bool unknown;       /* the changes since the base backup are not known */
    bool begins, ended; /* backup_read() is still running; the read finished inside it */
};

uint64_t backup_now_ms(const struct front *f)
{
    struct groups *gs = f->node->groups[f->shard->id];
    if (gs == NULL || !cluster_view_clustered(f->shard->view))
        return front_wall_ms(f);
    uint64_t now_ms = groups_heard_ms(gs);
    /* A node that shares no group with another node learns other clocks only by gossip. */
    return now_ms == 0 && f->shard->view->clock_ok ? groups_now_ms(gs) : now_ms;
}

/* --- images --- */

static struct backup **find(struct front *f, uint64_t id)
{
    struct backup **at = &f->backups;
    while (*at != NULL && (*at)->id != id)
        at = &(*at)->next;
    return at;
}

static struct image *find_image(struct front *f, uint64_t id, uint16_t place)
{
    struct backup *b = *find(f, id);
    if (b == NULL)
        return NULL;
    b->used_us = front_now_us(f);
    list_foreach (node, &b->images) {
        struct image *x = list_entry(node, struct image, link);
        if (x->place == place)
            return x;
    }
    return NULL;
}

/* Makes the engine track changed keys while a later backup may ask for them. Tracking starts after
 * the oldest image, so it excludes the rows flushed to make that image. */
static void note_changed(struct front *f)
{
    uint64_t since = UINT64_MAX;
    for (const struct backup *b = f->backups; b != NULL; b = b->next)
        since = b->since < since ? b->since : since;
    engine_note_changed(f->shard->engine, since != UINT64_MAX, since);
}

static struct backup *create(struct front *f, uint64_t id, uint64_t now_ms)
{
    struct backup *b = mem_zalloc(sizeof(*b));
    b->front = f;
    b->id = id;
    b->used_us = front_now_us(f);
    b->made_ms = now_ms;
    b->since = UINT64_MAX;
    list_init(&b->images);
    b->next = f->backups;
    f->backups = b;
    note_changed(f);
    engine_keep_dropped(f->shard->engine, true);
    __atomic_add_fetch(&f->node->dropped_stay, 1, __ATOMIC_RELEASE);
    return b;
}

/* At the limit, ends the least recently read backup: its client may be long gone. */
static void make_room(struct front *f)
{
    const struct backup *oldest = NULL;
    unsigned count = 0;
    for (const struct backup *b = f->backups; b != NULL; b = b->next) {
        count += !b->over;
        if (!b->over && (oldest == NULL || b->used_us < oldest->used_us))
            oldest = b;
    }
    if (count >= BACKUP_SETS_MAX)
        backup_free(f, oldest->id);
}

const char *backup_image_error(int st)
{
    return st == ST_AGAIN ? "TRYAGAIN too much waits to be flushed to disk, or for free space there"
           : st == ST_NOSPACE ? SHORT_TEXT
           : st == ST_RANGE   ? BACKUP_CLOCK_TEXT
                              : "ERR nothing is kept on disk (persistence no): there is no image "
                                "to take";
}

/* Whether a client has recently asked for changes. It will probably ask again, which needs a flush.
 * All shards then flush at once, which is faster than one after another. */
static bool changes_wanted(const struct front *f)
{
    const struct backup *b = f->backups;
    while (b != NULL && !b->changes)
        b = b->next;
    return b != NULL;
}

static void moved(void *ctx);

int backup_image(struct front *f, uint64_t id, uint16_t place, uint64_t layout)
{
    struct engine *e = f->shard->engine;
    struct backup *b = *find(f, id);
    if (!f->node->durable)
        return ST_UNSUPPORTED;
    if (node_disk_short(f->node) || (b != NULL && b->ousted))
        return ST_NOSPACE;
    if (node_disk_tight(f->node))
        return ST_AGAIN;
    if (b == NULL) {
        uint64_t now_ms = backup_now_ms(f);
        if (now_ms == 0)
            return ST_RANGE;
        make_room(f);
        b = create(f, id, now_ms);
    }
    if (find_image(f, id, place) != NULL)
        return 0; /* a repeated request */
    struct image *x = mem_zalloc(sizeof(*x));
    x->of = b;
    x->place = place;
    x->layout = layout;
    x->generation = engine_partition(e, place)->generation;
    x->rows = backup_rows_create(b->made_ms, node_has_trees(f->node));
    const struct engine_image_options options = {.partition = place,
                                                 .moved = moved,
                                                 .ctx = x,
                                                 .put = backup_rows_put,
                                                 .walk_ctx = x->rows,
                                                 .walk_end = backup_rows_free,
                                                 .in_one_go = true,
                                                 .unflushed = !changes_wanted(f)};
    x->lsn = shard_log_end(f->shard);
    int st = engine_image_create(e, &options, x->lsn, &x->image);
    if (st < 0) {
        backup_rows_free(x->rows);
        free(x);
        return st;
    }
    uint64_t sequence = engine_image_sequence(x->image);
    if (sequence < b->since) {
        b->since = sequence;
        note_changed(f);
    }
    list_push_back(&b->images, &x->link);
    return 0;
}

static void read_back(struct read *r, const char *error);

static void read_free(struct read *r);

static void forget(struct backup *b)
{
    for (struct given *g; (g = b->given) != NULL; free(g))
        b->given = g->next;
    free(b);
}

/* Keeps the `given` list of a backup whose images are freed, for the latest BACKUP_GIVEN_MAX
 * backups. */
static void keep_given(struct backup *b)
{
    struct front *f = b->front;
    unsigned count = 0;
    b->over = true;
    b->used_us = front_now_us(f);
    b->next = f->backups;
    f->backups = b;
    for (struct backup **at = &f->backups; *at != NULL;) {
        struct backup *old = *at;
        count += old->over;
        if (count <= BACKUP_GIVEN_MAX) {
            at = &old->next;
            continue;
        }
        *at = old->next;
        forget(old);
        count--;
    }
}

static const char *gone_text(const struct backup *b)
{
    return b != NULL && b->ousted ? SHORT_TEXT : GONE_TEXT;
}

/* The backup must be unlinked. `last`: all shards are shutting down, so readers get no reply. A
 * read is not freed while its client still points to it. */
static void destroy(struct backup *b, bool last)
{
    struct front *f = b->front;
    for (struct list_node *node; (node = list_pop_front(&b->images)) != NULL;) {
        struct image *x = list_entry(node, struct image, link);
        engine_image_free(x->image);
        if (x->reader != NULL && !last)
            read_back(x->reader, gone_text(b));
        else if (x->reader != NULL && x->reader->call == NULL)
            read_free(x->reader);
        free(x);
    }
    if (!b->over) {
        engine_keep_dropped(f->shard->engine, false);
        __atomic_sub_fetch(&f->node->dropped_stay, 1, __ATOMIC_RELEASE);
    }
    if ((b->given != NULL || b->ousted) && !b->over && !last)
        keep_given(b);
    else
        forget(b);
    note_changed(f);
}

void backup_free(struct front *f, uint64_t id)
{
    struct backup **at = find(f, id), *b = *at;
    if (b == NULL || b->over)
        return;
    *at = b->next;
    destroy(b, false);
}

void backup_front_free(struct front *f)
{
    for (struct backup *b; (b = f->backups) != NULL; destroy(b, true))
        f->backups = b->next;
}

static void log_ended(const struct front *f, const char *reason)
{
    log_event(LOG_WARNING, "backup_ended", "shard=%u reason=%s", f->shard->id, reason);
}

/* Ends all backups, because images pin disk space that compaction would free. */
static void oust_all(struct front *f)
{
    for (struct backup **at = &f->backups; *at != NULL;) {
        struct backup *b = *at;
        if (b->over) {
            at = &b->next;
            continue;
        }
        *at = b->next;
        b->ousted = true;
        log_ended(f, "disk_short");
        destroy(b, false);
        at = &f->backups;
    }
}

void backup_turn_end(struct front *f)
{
    uint64_t now_us = front_now_us(f);
    if (unlikely(node_disk_tight(f->node)))
        oust_all(f);
    for (struct backup **at = &f->backups; *at != NULL;) {
        struct backup *b = *at;
        if (now_us < b->used_us + (b->claimed || b->over ? BACKUP_IDLE_US : BACKUP_CLAIM_US)) {
            at = &b->next;
            continue;
        }
        *at = b->next;
        if (!b->over)
            log_ended(f, "not_read");
        destroy(b, false);
        at = &f->backups; /* destroy() may have removed other entries */
    }
}

/* --- pages --- */

/* Starts a scan of the changes since the reader's base backup. Returns ST_NOTFOUND if they are not
 * known, or ST_AGAIN to wait for moved(). */
static int begin_changed(struct image *x)
{
    const struct read *r = x->reader;
    const struct backup *other = *find(r->at, r->since);
    const struct given *given = other != NULL ? other->given : NULL;
    x->of->changes = true;
    while (given != NULL && given->place != x->place)
        given = given->next;
    if (given == NULL || given->generation != x->generation ||
        (given->layout != x->layout && !PLANTED(reshard_since_spans_switch)))
        return ST_NOTFOUND;
    return engine_image_since(x->image, given->sequence);
}

static void begin_page(struct image *x)
{
    struct read *r = x->reader;
    if (r->page == 0 && r->part == BACKUP_PART_LOCKS) {
        engine_image_own(x->image, ROW_KEYSPACE_LOCKS, ROW_KEYSPACE_LOCKS + 1);
    } else if (r->page == 0 && r->since == 0) {
        engine_image_again(x->image);
    } else if (r->page == 0) {
        int st = begin_changed(x);
        if (st == ST_AGAIN)
            return;
        if (st != 0) {
            x->reader = NULL;
            r->unknown = true;
            read_back(r, NULL);
            return;
        }
    }
    if (r->page == 0) {
        backup_rows_choose(x->rows, r->part, r->since != 0);
        x->pages = 0;
    }
    x->next = r->page;
    x->reading = true;
    engine_image_next(x->image, BACKUP_PAGE_BYTES, LOOKED_BYTES_MAX);
}

static void end_page(struct image *x)
{
    struct read *r = x->reader;
    x->reader = NULL;
    x->reading = false;
    r->lsn = x->lsn;
    r->last = engine_image_page(x->image)->last;
    x->next = r->last ? 0 : r->page + 1; /* 0: the next read must start over */
    x->pages = r->last ? r->page + 1 : 0;
    engine_image_take_rows(x->image, &r->rows);
    if (r->last && r->part == BACKUP_PART_ROWS && !x->given) {
        x->given = true;
        struct given *given = mem_alloc(sizeof(*given));
        *given = (struct given){.next = x->of->given,
                                .sequence = engine_image_sequence(x->image),
                                .generation = x->generation,
                                .layout = x->layout,
                                .place = x->place};
        x->of->given = given;
    }
    read_back(r, NULL);
}

/* Continues the read when the image is ready, a page has been read, or either has failed. */
static void go_on(struct image *x)
{
    const struct engine *e = x->of->front->shard->engine;
    struct read *r = x->reader;
    int st = engine_image_status(x->image);
    if (r == NULL || st == ST_AGAIN)
        return;
    /* Installing a snapshot of the partition deletes its old rows from disk. */
    if (st == 0 && engine_partition((struct engine *)e, x->place)->generation != x->generation)
        st = ST_CLOSED;
    if (st == 0) {
        if (x->reading)
            end_page(x);
        else
            begin_page(x);
        return;
    }
    x->reader = NULL;
    read_back(r, st == ST_CLOSED ? "ERR the partition's rows were replaced: begin another backup"
                                 : "ERR the image can't be read: the disk failed, or a row is "
                                   "damaged");
}

static void moved(void *ctx)
{
    go_on(ctx);
}

/* --- passing reads between shards --- */

static void read_free(struct read *r)
{
    buffer_free(&r->rows);
    free(r);
}

/* Writes the reply. The client must still be connected. */
static void read_end(struct read *r)
{
    struct call *c = r->call;
    if (r->error != NULL) {
        reply_error(c, "%s", r->error);
    } else if (r->unknown) {
        reply_null(c);
    } else {
        /* Unflushed rows may be in an unsynced part of the log, which a power cut would lose. */
        shard_await(c->shard, r->lsn);
        c->gate = c->shard->turn;
        reply_array(c, 2);
        reply_int(c, r->last ? 0 : (int64_t)r->page + 1);
        reply_bulk(c, buffer_slice(&r->rows));
    }
    read_free(r);
}

static void at_home(struct env_task *task, struct shard *on)
{
    struct read *r = container_of(task, struct read, task);
    struct call *c = r->call;
    if (c == NULL) {
        read_free(r);
        return;
    }
    read_end(r);
    call_resume(c);
}

static void read_back(struct read *r, const char *error)
{
    struct shard *s = r->at->shard;
    r->error = error;
    r->task.run = at_home;
    if (r->begins)
        r->ended = true;
    else if (r->home == r->at)
        at_home(&r->task, s);
    else
        s->env->ops->post(s->env, r->home->shard->id, &r->task, true);
}

static void at_image(struct env_task *task, struct shard *on)
{
    struct read *r = container_of(task, struct read, task);
    struct image *x = find_image(r->at, r->id, r->place);
    if (x == NULL) {
        read_back(r, gone_text(*find(r->at, r->id)));
    } else if (x->reader != NULL) {
        read_back(r, "ERR another client reads this partition of the backup");
    } else if (r->part == backup_rows_part(x->rows) && x->pages != 0 && r->page >= x->pages) {
        r->last = true; /* a pipelined request past the last page gets an empty page */
        read_back(r, NULL);
    } else if (r->page != 0 && (r->part != backup_rows_part(x->rows) || r->page != x->next)) {
        read_back(r, "ERR pages are read in their order, from 0 on");
    } else {
        x->reader = r;
        x->of->claimed = true;
        go_on(x);
    }
}

void backup_read(struct call *c, uint64_t id, uint16_t place, enum backup_part part, uint64_t page,
                 uint64_t since)
{
    struct env *env = c->shard->env;
    struct read *r = mem_zalloc(sizeof(*r));
    *r = (struct read){
        .task = {.run = at_image},
        .call = c,
        .home = c->front,
        .at = c->front->group->fronts[node_shard_index(c->node, place)],
        .id = id,
        .page = page,
        .since = since,
        .place = place,
        .part = part,
    };
    if (r->at == r->home) {
        r->begins = true;
        at_image(&r->task, c->shard);
        r->begins = false;
    } else {
        env->ops->post(env, r->at->shard->id, &r->task, true);
    }
    if (r->ended) {
        read_end(r);
        return;
    }
    call_await(&r->call);
}

struct end {
    struct env_task task;
    struct front *front;
    uint64_t id;
};

static void end_here(struct env_task *task, struct shard *on)
{
    struct end *x = container_of(task, struct end, task);
    backup_free(x->front, x->id);
    free(x);
}

void backup_end(struct front *f, uint64_t id)
{
    struct env *env = f->shard->env;
    for (unsigned i = 0; i < f->node->shards; i++) {
        if (i == f->shard->id) {
            backup_free(f, id);
            continue;
        }
        struct end *x = mem_alloc(sizeof(*x));
        *x = (struct end){.task = {.run = end_here}, .front = f->group->fronts[i], .id = id};
        env->ops->post(env, i, &x->task, true);
    }
}
