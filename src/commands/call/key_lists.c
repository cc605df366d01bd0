#include "call/key_lists.h"

#include <stdlib.h>

#include "base/glob.h"
#include "base/list.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "node/node.h"
#include "node/shares.h"
#include "script/script.h"
#include "store/cold_keys.h"

#define BATCH_ROWS  4096
#define GROWTH      4 /* a list that is too short gets this many times its rows */
#define BATCH_BYTES (UINT64_C(1) << 20)
/* Limit on a list's key names in one shard. A larger reply would be refused anyway. */
#define NAMES_BYTES_MAX SCRIPT_REPLY_BYTES_MAX
#define HEAD_BYTES      13 /* u32 length | u64 expire_ms | u8 type, before each name */
/* Limit on a script's patterns, each of which counts LIST_BYTES beside its text. A write is
 * matched against all lists of a tag, so each further list of one counts SAME_TAG_BYTES. */
#define PATTERNS_BYTES_MAX   (UINT64_C(8) << 20)
#define LIST_BYTES           1024
#define SAME_TAG_BYTES       (16 * 1024)
#define TAG_BYTES_MAX        256        /* a tag is the start of a pattern's fixed prefix */
#define TAG_KEYSPACE         UINT32_MAX /* no list has it */
#define FED_PREFIX_BYTES_MAX 1024       /* its range is sent to every partition */

struct watch { /* the parts that track one shard's writes; it exists while there are any */
    struct shard_watcher watcher;
    struct map *by_tag;               /* a list_head of parts */
    unsigned tags[TAG_BYTES_MAX + 1]; /* how many there are of each length */
    size_t longest;                   /* no tag is longer */
};

struct part { /* one shard's part of a list; used by its thread or while it is held */
    struct env_task task;
    struct watch *watch;   /* NULL until it has begun */
    struct list_node link; /* in by_tag */
    struct key_list *list;
    struct shard *on;
    struct engine_scan scan;
    bool driving, arrived, over; /* driving: drive() is running, so on_rows() must not call it */
    bool has_last;
    struct buffer last;        /* the next batch starts after this key; without has_last, at it */
    uint64_t batch_rows, rows; /* rows: scanned so far */
    struct env_timer timer;    /* starts the next batch of a partition */
    struct buffer names;
    struct cold_keys written;
    size_t counted; /* this part's share of the node's key_list_bytes */
    int st;         /* negative: the part has failed and was emptied */
};

struct key_list {
    struct key_list *next;
    /* These two are only in the first, newest list. */
    struct map *by_pattern; /* u32 keyspace | pattern: the newest list, which begins lowest.
                             * Also TAG_KEYSPACE | tag: any list that tracks writes by it */
    uint64_t patterns_bytes;
    uint32_t keyspace;
    struct slice pattern; /* owned */
    int partition;
    struct buffer from, end; /* the range to scan; an empty `end` is no bound */
    uint64_t rows_wanted, past_ms;
    size_t paged; /* where the last name of the latest page is */
    bool all, fed, watches, begun, released;
    struct shard *home;
    unsigned left; /* parts still in progress */
    void (*done)(void *owner);
    void *owner;
    unsigned part_count;
    struct part parts[];
};

static void send(struct part *p, struct shard *from, struct shard *to,
                 void (*run)(struct env_task *task, struct shard *on))
{
    p->task.run = run;
    if (from == to)
        run(&p->task, from);
    else
        from->env->ops->post(from->env, to->id, &p->task, true);
}

static bool matches(const struct key_list *list, const struct key *key)
{
    return key->keyspace == list->keyspace &&
           (list->all || glob_match(list->pattern, key->bytes, false));
}

static struct slice tag_of(struct slice pattern)
{
    struct slice prefix = glob_prefix(pattern);
    return slice_make(prefix.data, prefix.len < TAG_BYTES_MAX ? prefix.len : TAG_BYTES_MAX);
}

/* --- tracking writes --- */

static void part_check_bytes(struct part *p);

static void on_put(struct shard_watcher *watcher, const struct key *key)
{
    struct watch *w = container_of(watcher, struct watch, watcher);
    for (size_t len = 0; len <= w->longest && len <= key->bytes.len; len++) {
        struct list_head *parts =
            w->tags[len] > 0 ? map_get(w->by_tag, slice_make(key->bytes.data, len)) : NULL;
        if (parts == NULL || PLANTED(home_list_misses_writes))
            continue;
        list_foreach (node, parts) {
            struct part *p = list_entry(node, struct part, link);
            if (p->st < 0 || !matches(p->list, key))
                continue;
            cold_keys_add(&p->written, key);
            part_check_bytes(p);
        }
    }
}

static struct watch *watch_of(struct shard *s)
{
    for (struct shard_watcher *watcher = s->watchers; watcher != NULL; watcher = watcher->next)
        if (watcher->put == on_put)
            return container_of(watcher, struct watch, watcher);
    struct watch *w = mem_zalloc(sizeof(*w));
    w->watcher.put = on_put;
    w->by_tag = map_create(s->node->hash_seed);
    shard_watch(s, &w->watcher);
    return w;
}

static void part_watch(struct part *p)
{
    struct slice tag = tag_of(p->list->pattern);
    struct watch *w = p->watch = watch_of(p->on);
    struct list_head *parts = map_get(w->by_tag, tag);
    if (parts == NULL) {
        parts = mem_alloc(sizeof(*parts));
        list_init(parts);
        map_put(w->by_tag, tag, parts);
        w->tags[tag.len]++;
        w->longest = tag.len > w->longest ? tag.len : w->longest;
    }
    list_push_back(parts, &p->link);
}

static void part_unwatch(struct part *p)
{
    struct slice tag = tag_of(p->list->pattern);
    struct watch *w = p->watch;
    list_remove(&p->link);
    if (!list_empty(map_get(w->by_tag, tag)))
        return;
    free(map_remove(w->by_tag, tag));
    w->tags[tag.len]--;
    if (map_count(w->by_tag) > 0)
        return;
    shard_unwatch(p->on, &w->watcher);
    map_free(w->by_tag);
    free(w);
}

/* --- freeing --- */

static uint64_t list_bytes(const struct key_list *list)
{
    return sizeof(*list) + list->part_count * sizeof(list->parts[0]) + list->pattern.len;
}

static void list_free(struct key_list *list)
{
    __atomic_sub_fetch(&list->home->node->key_list_bytes, list_bytes(list), __ATOMIC_RELAXED);
    free((void *)list->pattern.data);
    buffer_free(&list->from);
    buffer_free(&list->end);
    free(list);
}

static void on_left(struct env_task *task, struct shard *on)
{
    struct key_list *list = container_of(task, struct part, task)->list;
    if (--list->left == 0)
        list_free(list);
}

static uint64_t part_count_bytes(struct part *p)
{
    size_t bytes = p->names.len + p->written.bytes;
    uint64_t change = (uint64_t)bytes - p->counted; /* wraps around if the part has shrunk */
    p->counted = bytes;
    return __atomic_add_fetch(&p->on->node->key_list_bytes, change, __ATOMIC_RELAXED);
}

static void part_empty(struct part *p)
{
    buffer_free(&p->names);
    cold_keys_clear(&p->written);
    part_count_bytes(p);
}

static void part_fail(struct part *p, int st)
{
    p->st = st;
    part_empty(p);
}

static void part_leave(struct env_task *task, struct shard *on)
{
    struct part *p = container_of(task, struct part, task);
    part_unwatch(p);
    buffer_free(&p->last);
    part_empty(p);
    send(p, on, p->list->home, on_left);
}

static void release(struct key_list *list)
{
    unsigned count = list->left = list->part_count;
    for (unsigned i = 0; i < count; i++) /* the last send may free the list */
        send(&list->parts[i], list->home, list->parts[i].on, part_leave);
}

static void cancel(struct part *p)
{
    if (p->timer.armed)
        p->on->env->ops->timer_cancel(p->on->env, &p->timer);
    else
        engine_scan_free(&p->scan);
    p->list->left = 0;
}

void key_lists_free(struct key_list **lists)
{
    for (struct key_list *list; (list = *lists) != NULL;) {
        *lists = list->next;
        list->released = true;
        map_free(list->by_pattern);
        if (list->fed)
            part_empty(&list->parts[0]);
        else if (list->partition >= 0 && list->left > 0)
            cancel(&list->parts[0]);
        if (!list->watches)
            list_free(list);
        else if (list->left == 0)
            release(list);
    }
}

/* --- collecting --- */

static void on_collected(struct env_task *task, struct shard *on)
{
    struct key_list *list = container_of(task, struct part, task)->list;
    if (--list->left > 0)
        return;
    void (*done)(void *owner) = list->done;
    void *owner = list->owner;
    if (list->released)
        release(list);
    done(owner);
}

static void part_check_bytes(struct part *p)
{
    uint64_t all = part_count_bytes(p);
    if (p->names.len > NAMES_BYTES_MAX || p->written.bytes > NAMES_BYTES_MAX ||
        all > shares_limit(p->on->node, SHARE_KEY_LISTS))
        part_fail(p, ST_LIMIT);
}

/* Returns false if the name does not match. */
static bool take_name(struct part *p, struct slice name, uint64_t expire_ms, uint8_t type)
{
    if (!p->list->all && !glob_match(p->list->pattern, name, false))
        return false;
    buffer_append_u32(&p->names, (uint32_t)name.len);
    buffer_append_u64(&p->names, expire_ms);
    buffer_append_u8(&p->names, type);
    buffer_append_slice(&p->names, name);
    return true;
}

static void take_rows(struct part *p)
{
    const struct engine_scan *scan = &p->scan;
    for (uint64_t i = 0; i < scan->row_count; i++)
        take_name(p, scan->rows[i].key, scan->rows[i].expire_ms, scan->rows[i].type);
    part_check_bytes(p);
    p->rows += scan->row_count;
    p->over = !scan->more || p->st < 0;
    if (p->over)
        return;
    p->has_last = true;
    buffer_clear(&p->last);
    buffer_append_slice(&p->last, scan->rows[scan->row_count - 1].key);
}

static void drive(struct part *p);

static void on_rows(struct engine_scan *scan, int st)
{
    struct part *p = container_of(scan, struct part, scan);
    p->arrived = true;
    if (st == ST_LIMIT && p->batch_rows > 1) {
        p->batch_rows /= 2; /* long keys: fewer at a time */
    } else if (st < 0) {
        part_fail(p, st);
        p->over = true;
    } else {
        take_rows(p);
    }
    engine_scan_free(scan);
    if (!p->driving)
        drive(p);
}

/* The list's user checks later expiry against its own time. */
static uint64_t judge_ms(struct engine_scan *scan)
{
    return container_of(scan, struct part, scan)->list->past_ms;
}

static bool has_enough(const struct part *p)
{
    return p->over || p->rows >= p->list->rows_wanted;
}

static void on_timer(struct env_timer *timer)
{
    drive(container_of(timer, struct part, timer));
}

static void drive_later(struct part *p)
{
    struct env *env = p->on->env;
    p->timer.fire = on_timer;
    env->ops->timer(env, &p->timer, env->ops->now_mono_us(env) + 1);
}

static void drive(struct part *p)
{
    p->driving = p->arrived = true;
    while (p->arrived && !has_enough(p) && !p->timer.armed) {
        p->arrived = false;
        p->scan = (struct engine_scan){
            .keyspace = p->list->keyspace,
            .partition = p->list->partition,
            .start = buffer_slice(&p->last),
            .has_start = p->has_last || p->last.len > 0,
            .end = buffer_slice(&p->list->end),
            .has_end = p->list->end.len > 0,
            .start_exclusive = p->has_last,
            .keys_only = true,
            .limit_rows = p->batch_rows,
            .limit_bytes = BATCH_BYTES,
            .judge_ms = judge_ms,
            .done = on_rows,
        };
        engine_scan(p->on->engine, &p->scan);
        if (p->list->partition >= 0 && p->arrived && !has_enough(p))
            drive_later(p);
    }
    p->driving = false;
    if (has_enough(p))
        send(p, p->on, p->list->home, on_collected);
}

static void part_begin(struct env_task *task, struct shard *on)
{
    struct part *p = container_of(task, struct part, task);
    struct slice from = buffer_slice(&p->list->from), end = buffer_slice(&p->list->end);
    if (p->watch == NULL) {
        p->batch_rows = BATCH_ROWS;
        p->over = end.len > 0 && slice_compare(from, end) >= 0;
        buffer_append_slice(&p->last, from);
        part_watch(p);
    }
    if (p->list->partition >= 0)
        drive_later(p);
    else
        drive(p);
}

unsigned key_lists_waiting(const struct key_list *lists)
{
    unsigned count = 0;
    for (const struct key_list *list = lists; list != NULL; list = list->next)
        count += !list->begun;
    return count;
}

void key_lists_begin(struct key_list *lists, void (*done)(void *owner), void *owner)
{
    for (struct key_list *list = lists; list != NULL; list = list->next) {
        if (list->begun)
            continue;
        list->begun = list->watches = true;
        list->done = done;
        list->owner = owner;
        list->left = list->part_count;
        for (unsigned i = 0; i < list->part_count; i++)
            send(&list->parts[i], list->home, list->parts[i].on, part_begin);
    }
}

/* --- fed lists --- */

struct key_list *key_lists_next_waiting(struct key_list *lists, struct key_list *after)
{
    struct key_list *list = after != NULL ? after->next : lists;
    while (list != NULL && list->begun)
        list = list->next;
    return list;
}

struct key_range key_list_range(const struct key_list *list)
{
    return (struct key_range){list->keyspace, buffer_slice(&list->from), buffer_slice(&list->end)};
}

bool key_list_is_below(const struct key_list *list, struct slice name)
{
    return list->end.len > 0 && slice_compare(buffer_slice(&list->end), name) <= 0;
}

void key_list_feed(struct key_list *list, struct slice name, uint8_t type)
{
    CHECK(list->fed);
    if (list->parts[0].st == 0 && take_name(&list->parts[0], name, 0, type))
        part_check_bytes(&list->parts[0]);
}

int key_list_feed_status(const struct key_list *list)
{
    return list->parts[0].st;
}

void key_list_feed_end(struct key_list *list, int st)
{
    list->begun = true;
    if (st < 0)
        part_fail(&list->parts[0], st);
}

/* --- reading a list --- */

static struct slice start_of(const struct key_query *q)
{
    struct slice prefix = glob_prefix(q->pattern);
    return slice_compare(q->from, prefix) > 0 ? q->from : prefix;
}

static void range_set(struct key_list *list, const struct key_query *q)
{
    struct buffer *end = &list->end;
    struct slice prefix = glob_prefix(q->pattern);
    if (q->fed && prefix.len > FED_PREFIX_BYTES_MAX)
        prefix.len = FED_PREFIX_BYTES_MAX;
    buffer_append_slice(&list->from, q->fed ? prefix : start_of(q));
    buffer_append_slice(end, prefix);
    while (end->len > 0 && ++end->data[end->len - 1] == 0)
        end->len--;
}

static struct key_list *list_create(struct shard *home, const struct key_query *q)
{
    struct slice pattern = q->pattern;
    unsigned shards = q->partition < 0 ? home->node->shards : 1;
    struct key_list *list = mem_zalloc(sizeof(*list) + shards * sizeof(list->parts[0]));
    list->keyspace = q->keyspace;
    list->partition = q->partition;
    list->fed = q->fed;
    list->rows_wanted = q->count;
    list->past_ms = q->past_ms > 0 ? q->past_ms : 1;
    range_set(list, q);
    list->all = glob_is_all(pattern);
    if (pattern.len > 0)
        list->pattern = slice_make(mem_dup(pattern.data, pattern.len), pattern.len);
    list->home = home;
    list->part_count = shards;
    for (unsigned i = 0; i < shards; i++) {
        list->parts[i].list = list;
        list->parts[i].on = q->partition < 0 ? node_shard(home->node, i) : home;
    }
    return list;
}

static int status_of(const struct key_list *list)
{
    if (!list->begun)
        return ST_AGAIN;
    for (unsigned i = 0; i < list->part_count; i++)
        if (list->parts[i].st < 0)
            return list->parts[i].st;
    return 0;
}

static struct slice name_at(const struct part *p, size_t at)
{
    return slice_make(p->names.data + at + HEAD_BYTES, bytes_get_u32(p->names.data + at));
}

/* Finds the bounds of a page in a list of one partition. ST_AGAIN: it needs more rows. */
static int page_cut(struct key_list *list, uint64_t count, struct key_page *page)
{
    const struct part *p = &list->parts[0];
    page->last = buffer_slice(&p->last);
    page->more = !p->over;
    if (page->more && (p->rows < count || slice_compare(page->from, page->last) > 0)) {
        list->rows_wanted = count > p->rows * GROWTH ? count : p->rows * GROWTH;
        list->begun = false;
        return ST_AGAIN;
    }
    size_t at = list->paged;
    if (at > 0 && slice_compare(name_at(p, at), page->from) > 0)
        at = 0;
    while (at < p->names.len && slice_compare(name_at(p, at), page->from) < 0)
        at += HEAD_BYTES + name_at(p, at).len;
    page->found = at;
    for (; at < p->names.len && count > 0; count--) {
        list->paged = at;
        at += HEAD_BYTES + name_at(p, at).len;
    }
    if (at < p->names.len) {
        page->last = name_at(p, list->paged);
        page->more = true;
    }
    return 0;
}

static int list_add(struct key_list **lists, struct shard *home, const struct key_query *query,
                    struct slice name)
{
    struct key_list *first = *lists;
    BUFFER_AUTO struct buffer tag = {0};
    buffer_append_u32(&tag, TAG_KEYSPACE);
    buffer_append_slice(&tag, tag_of(query->pattern));
    bool same = first != NULL && map_get(first->by_pattern, buffer_slice(&tag)) != NULL;
    uint64_t bytes = (first != NULL ? first->patterns_bytes : 0) +
                     (same ? SAME_TAG_BYTES : LIST_BYTES) + query->pattern.len;
    if (first != NULL && bytes > PATTERNS_BYTES_MAX)
        return ST_LIMIT;
    struct key_list *list = list_create(home, query);
    if (__atomic_add_fetch(&home->node->key_list_bytes, list_bytes(list), __ATOMIC_RELAXED) >
        shares_limit(home->node, SHARE_KEY_LISTS)) {
        list_free(list);
        return ST_LIMIT;
    }
    list->patterns_bytes = bytes;
    list->by_pattern = first != NULL ? first->by_pattern : map_create(home->node->hash_seed);
    if (first != NULL)
        first->by_pattern = NULL;
    map_put(list->by_pattern, name, list);
    if (!query->fed)
        map_put(list->by_pattern, buffer_slice(&tag), list);
    list->next = first;
    *lists = list;
    return ST_AGAIN;
}

int key_lists_get(struct key_list **lists, struct shard *home, const struct key_query *query,
                  struct key_page *ret_page)
{
    BUFFER_AUTO struct buffer name = {0};
    buffer_append_u32(&name, query->keyspace);
    buffer_append_slice(&name, query->pattern);
    struct key_list *list =
        *lists != NULL ? map_get((*lists)->by_pattern, buffer_slice(&name)) : NULL;
    if (list == NULL || slice_compare(buffer_slice(&list->from), start_of(query)) > 0)
        return query->looks ? ST_AGAIN : list_add(lists, home, query, buffer_slice(&name));
    struct key_page page = {.list = list, .from = query->from, .stale = list->fed};
    int st = status_of(list);
    if (st == 0 && list->partition >= 0 && !list->fed)
        st = page_cut(list, query->count, &page);
    if (st == 0)
        *ret_page = page;
    return st;
}

static bool in_bounds(const struct key_page *page, struct slice name)
{
    return slice_compare(name, page->from) >= 0 &&
           (!page->more || slice_compare(name, page->last) <= 0);
}

bool key_page_covers(const struct key_page *page, const struct key *key)
{
    return in_bounds(page, key->bytes) && matches(page->list, key);
}

static bool next_found(const struct part *p, struct key_page *page, struct key_list_row *row)
{
    while (page->found < p->names.len && in_bounds(page, name_at(p, page->found))) {
        const uint8_t *from = p->names.data + page->found;
        *row = (struct key_list_row){
            .name = name_at(p, page->found),
            .expire_ms = bytes_get_u64(from + 4),
            .type = from[12],
        };
        page->found += HEAD_BYTES + row->name.len;
        if (p->written.count == 0)
            return true;
        struct key key =
            key_make(row->name, p->list->keyspace, p->on->node->partitions, p->on->node->hash_seed);
        if (!cold_keys_has(&p->written, &key))
            return true;
    }
    return false;
}

bool key_page_next(struct key_page *page, struct key_list_row *ret_row)
{
    const struct key_list *list = page->list;
    for (; page->shard < list->part_count; page->shard++, page->found = page->written = 0) {
        const struct part *p = &list->parts[page->shard];
        struct key key;
        if (next_found(p, page, ret_row))
            return true;
        while (cold_keys_next(&p->written, &page->written, &key)) {
            if (!in_bounds(page, key.bytes))
                continue;
            *ret_row = (struct key_list_row){.name = key.bytes, .written = true};
            return true;
        }
    }
    return false;
}
