#include "transfer/follow/rounds.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "client/fields.h"
#include "client/interrupt.h"
#include "client/now.h"
#include "ring/slot.h"
#include "transfer/compare.h"

#define PASS_MS          1000 /* of each round */
#define PAGE_KEYS        3000 /* a page ends at either */
#define PAGE_BYTES       ((size_t)1 << 20)
#define PAGE_STREAMS     256 /* the replies hold an entry each */
#define FINAL_PASSES_MAX 10  /* the writers wait meanwhile */
#define TORC_NODE        REDIS_SOURCE_NODES_MAX

struct database {
    int number; /* -1: it is not followed */
    char name[NUMBER_TEXT_MAX];
};

static int admit(struct rounds *r, size_t index, struct database *d, struct failure *failure)
{
    long number = strtol(r->facts.databases.rows[index].name, NULL, 10);
    if (number >= MIRROR_DATABASES)
        return failure_set(failure, ST_PROTOCOL, "the source uses a database outside 0 to %d.",
                           MIRROR_DATABASES - 1);
    d->number = mirror_follows(r->copier.mirror, (int)number) ? (int)number : -1;
    snprintf(d->name, sizeof(d->name), "%ld", number);
    r->copier.has_databases = r->copier.mirror->args->all && r->facts.databases.count > 1;
    return mirror_admit(r->copier.mirror, (int)number, failure);
}

/* --- names --- */

typedef int (*page_visit)(struct rounds *r, const struct database *d, struct resp_reply *keys,
                          struct failure *failure);

/* Visits the names from *at on in each database, and moves *at behind each finished page. */
static int visit_names(struct rounds *r, const struct names *names, size_t *at, size_t page_keys,
                       page_visit visit, struct failure *failure)
{
    MEM_AUTO struct resp_reply *items = mem_alloc(page_keys * sizeof(*items));
    for (size_t next = *at;; *at = next) {
        struct resp_reply keys = {.items = items};
        struct slice name;
        for (size_t bytes = 0;
             keys.count < page_keys && bytes < PAGE_BYTES && names_next(names, &next, &name);
             bytes += name.len)
            items[keys.count++] = (struct resp_reply){
                .type = RESP_REPLY_STRING, .data = (uint8_t *)name.data, .len = name.len};
        if (keys.count == 0)
            return 0;
        for (size_t i = 0; i < r->facts.databases.count; i++) {
            struct database d = {0};
            int st = admit(r, i, &d, failure);
            if (st == 0 && d.number >= 0)
                st = visit(r, &d, &keys, failure);
            if (st < 0)
                return st;
        }
        r->copier.on_progress(r->copier.ctx);
    }
}

static int copy_page(struct rounds *r, const struct database *d, struct resp_reply *keys,
                     struct failure *failure)
{
    return copier_copy(&r->copier, d->number, keys, COPIER_CHANGED, failure);
}

static void mark_all_stale(struct masters *m)
{
    memset(m->is_stale, true, sizeof(m->is_stale));
}

static int copy_changed(struct rounds *r, struct failure *failure)
{
    if (r->changed.has_overflowed) {
        r->has_overflowed = true;
        mark_all_stale(r->copier.masters);
        names_clear(&r->changed);
    }
    copier_postpone_busy(&r->copier, &r->changed);
    int st = visit_names(r, &r->changed, &r->copied, PAGE_KEYS, copy_page, failure);
    return st < 0 ? st : copier_flush(&r->copier, failure);
}

static int poll_source(struct rounds *r, struct failure *failure)
{
    struct names fresh = {0};
    int st = tracker_poll(r->copier.tracker, failure, &fresh);
    if (st < 0)
        return st;
    r->copier.mirror->writes += names_count(&fresh);
    names_move(&fresh, &r->changed, r->copied);
    r->changed = fresh;
    r->copied = 0;
    return 0;
}

/* --- the pass --- */

static bool needs_pass(const struct rounds *r)
{
    return r->pass.is_running || masters_has_stale(r->copier.masters);
}

/* A slot that is stale again is left to the next pass. */
static bool is_in_pass(const struct rounds *r, size_t slot)
{
    return r->pass.slots[slot] && !r->copier.masters->is_stale[slot];
}

static bool needs_scan(const struct rounds *r, size_t node)
{
    const struct masters_map *map = &r->copier.masters->map;
    for (size_t slot = 0; slot < REDIS_SOURCE_SLOTS; slot++)
        if (is_in_pass(r, slot) &&
            (node == TORC_NODE ? r->is_loaded
                               : map->owner[slot] == node || map->importer[slot] == node))
            return true;
    return false;
}

static int scan_page(struct rounds *r, const struct database *d, struct failure *failure)
{
    REPLY_AUTO struct resp_reply page = {0};
    struct masters_cursor cursor = r->pass.cursor;
    bool of_torc = r->pass.node == TORC_NODE;
    const struct slice scan[] = {slice_str("SCAN"), slice_str(cursor.text), slice_str("COUNT"),
                                 slice_str("1000")};
    int st = of_torc ? copier_call(&r->copier, d->number, ARRAY_SIZE(scan), scan, failure, &page)
                     : masters_scan(r->copier.masters, r->pass.node, d->name, NULL, NULL, &cursor,
                                    failure, &page);
    if (st < 0)
        return st;
    if (of_torc && !masters_take_cursor(&page, &cursor))
        return failure_set(failure, ST_PROTOCOL, "Torc's reply to SCAN is malformed.");
    const struct resp_reply *all = &page.items[1];
    MEM_AUTO struct resp_reply *items = mem_alloc(all->count * sizeof(*items));
    struct resp_reply keys = {.items = items};
    for (size_t i = 0; i < all->count; i++)
        if (is_in_pass(r, slot_of(resp_reply_text(&all->items[i]))))
            items[keys.count++] = all->items[i];
    st =
        copier_copy(&r->copier, d->number, &keys, of_torc ? COPIER_EXTRA : COPIER_SCANNED, failure);
    if (st < 0)
        return st;
    r->copier.mirror->keys += of_torc ? 0 : keys.count;
    r->pass.cursor = cursor;
    r->retry.failures = 0;
    r->copier.on_progress(r->copier.ctx);
    return 0;
}

/* Begins a pass if one is needed. Call it right after a poll, when all masters are tracked. */
static void begin_pass(struct rounds *r)
{
    struct masters *m = r->copier.masters;
    if (r->pass.is_running || !masters_has_stale(m))
        return;
    r->pass = (struct rounds_pass){.is_running = true, .cursor = {"0"}};
    memcpy(r->pass.slots, m->is_stale, sizeof(m->is_stale));
    memset(m->is_stale, false, sizeof(m->is_stale));
}

/* In each database it scans the masters, and then Torc. */
static int continue_pass(struct rounds *r, uint64_t until_ms, struct failure *failure)
{
    struct rounds_pass *p = &r->pass;
    while (p->is_running && p->database < r->facts.databases.count && now_ms() < until_ms) {
        struct database d = {0};
        int st = admit(r, p->database, &d, failure);
        if (st == 0 && d.number >= 0 && needs_scan(r, p->node))
            st = scan_page(r, &d, failure);
        else if (st == 0)
            p->cursor = (struct masters_cursor){"0"};
        if (st < 0)
            return st;
        if (strcmp(p->cursor.text, "0") != 0)
            continue;
        if (p->node == TORC_NODE) {
            p->database++;
            p->node = 0;
        } else if (++p->node == r->copier.masters->count) {
            p->node = TORC_NODE;
        }
    }
    int st = copier_flush(&r->copier, failure);
    p->is_running &= p->database < r->facts.databases.count;
    r->is_loaded |= !p->is_running;
    return st;
}

/* --- streams, whose groups change silently --- */

/* Compares two replies to XINFO STREAM FULL, or two of their groups or consumers. The replies show
 * only one pending entry, so with `is_strict` any counts as a difference. */
static bool has_same_state(const struct resp_reply *a, const struct resp_reply *b, bool is_strict)
{
    static const char *const names[] = {
        "last-generated-id", "max-deleted-entry-id", "entries-added", "groups",   "name",
        "last-delivered-id", "entries-read",         "pel-count",     "consumers"};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        const struct resp_reply *x = fields_get(a, names[i]), *y = fields_get(b, names[i]);
        if (x == NULL)
            continue;
        if (y == NULL || x->type != y->type || x->integer != y->integer || x->count != y->count ||
            !slice_equal(resp_reply_text(x), resp_reply_text(y)))
            return false;
        for (size_t k = 0; k < x->count; k++)
            if (!has_same_state(&x->items[k], &y->items[k], is_strict))
                return false;
    }
    return !is_strict || fields_int(a, "pel-count", 0) == 0;
}

static int check_streams_at(void *ctx, struct masters_batch *b, struct failure *failure)
{
    struct rounds *r = ctx;
    struct client *torc = r->copier.mirror->applier.client;
    int st = client_connect(torc, failure);
    for (size_t i = 0; st == 0 && i < b->keys.count; i++) {
        const struct slice xinfo[] = {
            slice_str("XINFO"), slice_str("STREAM"), resp_reply_text(&b->keys.items[i]),
            slice_str("FULL"),  slice_str("COUNT"),  slice_str("1")};
        scan_queue(&b->from, ARRAY_SIZE(xinfo), xinfo);
        connection_queue(torc->connection, ARRAY_SIZE(xinfo), xinfo);
    }
    for (size_t i = 0; st == 0 && i < b->keys.count; i++) {
        REPLY_AUTO struct resp_reply original = {0}, copy = {0};
        st = scan_next(&b->from, failure, &original);
        if (st == 0)
            st = connection_receive(torc->connection, failure, &copy);
        if (st < 0 || client_error_is(&original, "ERR no such key") ||
            client_error_is(&original, "WRONGTYPE"))
            continue;
        if (original.type != RESP_REPLY_ARRAY ||
            !has_same_state(&original, &copy, r->copier.is_ending))
            names_add(&r->changed, resp_reply_text(&b->keys.items[i]));
    }
    return st;
}

static int check_streams(struct rounds *r, const struct database *d, struct resp_reply *keys,
                         struct failure *failure)
{
    int st = copier_select(&r->copier, d->number, failure);
    return st < 0 ? st
                  : masters_read(r->copier.masters, d->name, keys, check_streams_at, r, failure);
}

/* This only leaves less for the end, so it may miss some when the set changes. */
static int check_some_streams(struct rounds *r, struct failure *failure)
{
    struct names some = {0};
    struct slice name;
    while (names_count(&some) < PAGE_STREAMS && names_next(&r->copier.streams, &r->checked, &name))
        names_add(&some, name);
    if (names_count(&some) < PAGE_STREAMS)
        r->checked = 0;
    int st = visit_names(r, &some, &(size_t){0}, PAGE_STREAMS, check_streams, failure);
    names_clear(&some);
    return st;
}

/* --- rounds --- */

/* Returns 0 if another attempt is due. */
static int recover(struct rounds *r, int st, struct failure *failure)
{
    if (r->copier.has_failed || (st != ST_CLOSED && st != ST_TIMEOUT && st != SCAN_MOVED))
        return st;
    r->is_quiet = false;
    client_disconnect(r->copier.mirror->applier.client); /* replies may be outstanding */
    st = retry_wait(&r->retry, failure);
    r->copier.on_progress(r->copier.ctx);
    return st;
}

int rounds_begin(struct rounds *r, struct masters *masters, struct failure *failure)
{
    r->copier.masters = masters;
    r->retry.timeout_ms = r->copier.mirror->args->timeout_ms;
    r->complete_ms = now_ms();
    int st = tracker_create(masters, &r->facts, failure, &r->copier.tracker);
    if (st == 0)
        st = poll_source(r, failure);
    if (st == 0)
        st = copier_copy_libraries(&r->copier, failure);
    if (st != ST_DENIED)
        return st;
    return failure_set(failure, st,
                       "%.300s\nIts user needs ~* +@read +@connection +info +function|list%s. "
                       "Otherwise stop the writers, and import without --follow.",
                       failure->text, masters->is_cluster ? " +cluster|slots +cluster|nodes" : "");
}

int rounds_next(struct rounds *r, struct failure *failure)
{
    uint64_t began_ms = now_ms(), silent_writes = r->facts.silent_writes;
    r->changes_ms = 0;
    int st = poll_source(r, failure);
    if (st < 0)
        return recover(r, st, failure);
    r->is_quiet =
        names_count(&r->changed) == 0 && !needs_pass(r) && r->facts.silent_writes == silent_writes;
    begin_pass(r);
    if (r->facts.silent_writes != silent_writes)
        st = check_some_streams(r, failure);
    if (st == 0)
        st = copy_changed(r, failure);
    r->changes_ms = now_ms() - began_ms;
    if (st == 0)
        st = continue_pass(r, now_ms() + PASS_MS, failure);
    if (st < 0)
        return recover(r, st, failure);
    r->retry.failures = 0;
    if (!needs_pass(r))
        r->complete_ms = began_ms;
    return 0;
}

/* --- the end --- */

/* Expiries go on without writers. They leave a key missing, or equal to its copy. */
static int count_late_writes(struct rounds *r, const struct database *d, struct resp_reply *keys,
                             struct failure *failure)
{
    int st = copier_select(&r->copier, d->number, failure);
    return st < 0
               ? st
               : compare_count_changed(r->copier.masters, d->name, r->copier.mirror->applier.client,
                                       keys, &r->late_writes, failure);
}

static int copy_rest(struct rounds *r, struct failure *failure)
{
    struct copier *c = &r->copier;
    int st = copier_flush(c, failure);
    names_move(&r->changed, &c->postponed, 0);
    if (r->facts.silent_writes > 0) /* all streams with pending entries are copied again */
        c->mirror->applier.empty_replies = 0;
    if (r->facts.silent_writes > 0 && c->streams.has_overflowed)
        mark_all_stale(c->masters);
    else if (r->facts.silent_writes > 0 && st == 0)
        st = visit_names(r, &c->streams, &(size_t){0}, PAGE_STREAMS, check_streams, failure);
    begin_pass(r);
    if (st == 0)
        st = copy_changed(r, failure);
    return st < 0 ? st : continue_pass(r, UINT64_MAX, failure);
}

static int poll_agreed(struct rounds *r, struct failure *failure)
{
    int st = poll_source(r, failure);
    if (st == 0 && !r->copier.masters->is_agreed)
        return failure_set(failure, ST_CLOSED, "the source's masters disagree about their slots.");
    return st;
}

/* It has to be repeated if it leaves a pass to do. */
static int try_finish(struct rounds *r, uint64_t quiet_ms, struct failure *failure)
{
    int st = poll_agreed(r, failure);
    uint64_t until_ms = now_ms() + quiet_ms, silent_writes = r->facts.silent_writes;
    uint64_t migrations = r->facts.migrations;
    if (st == 0)
        st = copy_rest(r, failure);
    uint64_t now = now_ms();
    if (st == 0 && now < until_ms)
        interrupt_poll(NULL, 0, (int)(until_ms - now));
    if (st == 0)
        st = poll_agreed(r, failure);
    if (st < 0 || needs_pass(r))
        return st;
    /* MIGRATE shifts expiry times, so it looks like a write. */
    if (r->facts.migrations != migrations)
        return failure_set(failure, ST_CLOSED, "the source is still migrating keys.");
    r->late_writes = r->facts.silent_writes - silent_writes;
    st = visit_names(r, &r->changed, &(size_t){0}, PAGE_KEYS, count_late_writes, failure);
    if (st == 0 && r->late_writes > 0)
        return failure_set(failure, ST_AGAIN,
                           "interrupted while the source still takes writes, so the two differ.");
    if (st == 0)
        st = copier_copy_libraries(&r->copier, failure);
    return st < 0 ? st : copy_changed(r, failure);
}

int rounds_finish(struct rounds *r, uint64_t quiet_ms, struct failure *failure)
{
    r->copier.is_ending = true;
    r->is_quiet = false;
    unsigned passes = 0;
    for (int st; (st = try_finish(r, quiet_ms, failure)) < 0 || needs_pass(r);) {
        if (st < 0 && recover(r, st, failure) < 0)
            return failure->status;
        if (st == 0 && ++passes == FINAL_PASSES_MAX)
            return failure_set(failure, ST_LIMIT,
                               "the source keeps flushing, swapping or resharding. Stop that in "
                               "all its databases before you switch.");
    }
    copier_tell_left_out(&r->copier);
    return mirror_check_evictions(r->copier.mirror, EVICTIONS_END, failure);
}

void rounds_done(struct rounds *r)
{
    tracker_free(r->copier.tracker);
    copier_done(&r->copier);
    keyspaces_free(&r->facts.databases);
    names_clear(&r->changed);
    memset(r, 0, sizeof(*r));
}
