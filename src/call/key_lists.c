#include "call/key_lists.h"

#include <stdlib.h>

#include "base/glob.h"
#include "base/mem.h"
#include "base/status.h"
#include "node/node.h"
#include "script/script.h"
#include "store/cold_keys.h"

#define BATCH_ROWS  4096
#define BATCH_BYTES (UINT64_C(1) << 20)
/* Limit on a list's key names in one shard. A larger reply would be refused anyway. */
#define NAMES_BYTES_MAX SCRIPT_REPLY_BYTES_MAX
#define LISTS_BYTES_MAX (UINT64_C(256) << 20) /* total for all lists on the node */
#define HEAD_BYTES      13 /* u32 length | u64 expire_ms | u8 type, before each name */

struct part { /* one shard's part of a list; used by its thread or while it is held */
    struct env_task task;
    struct shard_watcher watcher;
    struct key_list *list;
    struct shard *on;
    struct engine_scan scan;
    bool driving, arrived, over; /* driving: drive() is running, so on_rows() must not call it */
    bool has_last;
    struct buffer last; /* the next batch starts after this key */
    uint64_t batch_rows;
    struct buffer names;
    struct cold_keys written;
    size_t counted; /* this part's share of the node's key_list_bytes */
    int st;         /* negative: the part has failed and was emptied */
};

struct key_list {
    struct key_list *next;
    uint32_t keyspace;
    struct slice pattern; /* owned */
    bool all, begun, released;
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

bool key_list_matches(const struct key_list *list, const struct key *key)
{
    return key->keyspace == list->keyspace &&
           (list->all || glob_match(list->pattern, key->bytes, false));
}

/* --- freeing --- */

static void list_free(struct key_list *list)
{
    free((void *)list->pattern.data);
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
    shard_unwatch(on, &p->watcher);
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

void key_lists_free(struct key_list **lists)
{
    for (struct key_list *list; (list = *lists) != NULL;) {
        *lists = list->next;
        list->released = true;
        if (!list->begun)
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
        all > LISTS_BYTES_MAX)
        part_fail(p, ST_LIMIT);
}

static void on_put(struct shard_watcher *watcher, const struct key *key)
{
    struct part *p = container_of(watcher, struct part, watcher);
    if (p->st < 0 || !key_list_matches(p->list, key))
        return;
    cold_keys_add(&p->written, key);
    part_check_bytes(p);
}

static void take_rows(struct part *p)
{
    const struct engine_scan *scan = &p->scan;
    for (uint64_t i = 0; i < scan->row_count; i++) {
        const struct engine_row *row = &scan->rows[i];
        if (!p->list->all && !glob_match(p->list->pattern, row->key, false))
            continue;
        buffer_append_u32(&p->names, (uint32_t)row->key.len);
        buffer_append_u64(&p->names, row->expire_ms);
        buffer_append_u8(&p->names, row->type);
        buffer_append_slice(&p->names, row->key);
    }
    part_check_bytes(p);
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

/* Makes the scan return expired rows too. The list's user checks expiry against its own time. */
static uint64_t never_over(struct engine_scan *scan)
{
    return 1;
}

static void drive(struct part *p)
{
    p->driving = p->arrived = true;
    while (p->arrived && !p->over) {
        p->arrived = false;
        p->scan = (struct engine_scan){
            .keyspace = p->list->keyspace,
            .partition = -1,
            .start = buffer_slice(&p->last),
            .has_start = p->has_last,
            .start_exclusive = p->has_last,
            .keys_only = true,
            .limit_rows = p->batch_rows,
            .limit_bytes = BATCH_BYTES,
            .judge_ms = never_over,
            .done = on_rows,
        };
        engine_scan(p->on->engine, &p->scan);
    }
    p->driving = false;
    if (p->over)
        send(p, p->on, p->list->home, on_collected);
}

static void part_begin(struct env_task *task, struct shard *on)
{
    struct part *p = container_of(task, struct part, task);
    p->batch_rows = BATCH_ROWS;
    p->watcher.put = on_put;
    shard_watch(on, &p->watcher);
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
        list->begun = true;
        list->done = done;
        list->owner = owner;
        list->left = list->part_count;
        for (unsigned i = 0; i < list->part_count; i++)
            send(&list->parts[i], list->home, list->parts[i].on, part_begin);
    }
}

/* --- reading a list --- */

static struct key_list *list_create(struct shard *home, uint32_t keyspace, struct slice pattern)
{
    unsigned shards = home->node->shards;
    struct key_list *list = mem_zalloc(sizeof(*list) + shards * sizeof(list->parts[0]));
    list->keyspace = keyspace;
    list->all = glob_is_all(pattern);
    if (pattern.len > 0)
        list->pattern = slice_make(mem_dup(pattern.data, pattern.len), pattern.len);
    list->home = home;
    list->part_count = shards;
    for (unsigned i = 0; i < shards; i++) {
        list->parts[i].list = list;
        list->parts[i].on = node_shard(home->node, i);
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

int key_lists_get(struct key_list **lists, struct shard *home, uint32_t keyspace,
                  struct slice pattern, const struct key_list **ret_list)
{
    unsigned count = 0;
    for (struct key_list *list = *lists; list != NULL; list = list->next, count++) {
        if (list->keyspace != keyspace || !slice_equal(list->pattern, pattern))
            continue;
        int st = status_of(list);
        if (st == 0)
            *ret_list = list;
        return st;
    }
    if (count == KEY_LISTS_MAX)
        return ST_LIMIT;
    struct key_list *list = list_create(home, keyspace, pattern);
    list->next = *lists;
    *lists = list;
    return ST_AGAIN;
}

static bool next_found(const struct part *p, struct key_list_place *at, struct key_list_row *row)
{
    while (at->found < p->names.len) {
        const uint8_t *from = p->names.data + at->found;
        *row = (struct key_list_row){
            .name = slice_make(from + HEAD_BYTES, bytes_get_u32(from)),
            .expire_ms = bytes_get_u64(from + 4),
            .type = from[12],
        };
        at->found += HEAD_BYTES + row->name.len;
        if (p->written.count == 0)
            return true;
        struct key key =
            key_make(row->name, p->list->keyspace, p->on->node->partitions, p->on->node->hash_seed);
        if (!cold_keys_has(&p->written, &key))
            return true;
    }
    return false;
}

bool key_list_next(const struct key_list *list, struct key_list_place *at,
                   struct key_list_row *ret_row)
{
    for (; at->shard < list->part_count; at->shard++, at->found = at->written = 0) {
        const struct part *p = &list->parts[at->shard];
        struct key key;
        if (next_found(p, at, ret_row))
            return true;
        if (cold_keys_next(&p->written, &at->written, &key)) {
            *ret_row = (struct key_list_row){.name = key.bytes, .written = true};
            return true;
        }
    }
    return false;
}
