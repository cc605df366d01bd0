/* Cold keys of a command: all of them are fetched at once, each by the shard that owns it; `done`
 * runs when all have come, and so have the lists of keys that a script asked for (key_lists.h).
 *
 * One part a shard travels as a task to the shard's thread and back; the home shard's part stays.
 * The keys' bytes are copied, because who waits may go away meanwhile: then the fetch is an orphan
 * and frees itself when its parts are back. */
#include <stdlib.h>

#include "base/mem.h"
#include "call/key_lists.h"
#include "call/limits.h"
#include "command/fetch.h"
#include "store/cold_keys.h"
#include "store/cold_rows.h"
#include "store/engine_limit.h"
#include "store/engine_sieve.h"

#define MANY_ROWS   32
#define TICKETS_MAX 8192 /* waits for sieves; a search needs about ten */
#define MEMORY_PART 2    /* of the machine's or control group's memory */
/* What a round counts whose rows seem half as large again as the cache. */
#define FAR_BEYOND_ROUNDS (FETCH_ROUNDS_MAX / 4)

struct fetch_key {
    struct fetch_part *part;
    struct key key;
};

struct fetch_part {
    struct env_task task;
    struct fetch *fetch;
    unsigned shard;
    struct cold_rows rows;
    int error;
};

struct fetch {
    void (*done)(void *owner, int error); /* NULL: who waited is gone */
    void *owner;
    int error;
    struct shard *home;
    unsigned parts_left;
    size_t key_count;
    struct fetch_key *keys;
    uint8_t *bytes;
    struct fetch_part parts[NODE_SHARDS_MAX];
};

static void fetch_free(struct fetch *f)
{
    free(f->keys);
    free(f->bytes);
    free(f);
}

/* On the home shard: a part is done. */
static void part_back(struct env_task *task, struct shard *on)
{
    struct fetch_part *part = container_of(task, struct fetch_part, task);
    struct fetch *f = part->fetch;
    if (part->error < 0)
        f->error = part->error;
    if (--f->parts_left > 0)
        return;
    void (*done)(void *owner, int error) = f->done;
    void *owner = f->owner;
    int error = f->error;
    fetch_free(f);
    if (done != NULL)
        done(owner, error);
}

static void part_done(struct fetch_part *part, int st)
{
    struct shard *home = part->fetch->home, *on = node_shard(home->node, part->shard);
    part->error = st;
    part->task.run = part_back;
    if (home == on)
        part_back(&part->task, on);
    else
        on->env->ops->post(on->env, home->id, &part->task, true);
}

static void on_rows(struct cold_rows *rows, int st)
{
    part_done(container_of(rows, struct fetch_part, rows), st);
}

/* On the thread of the shard that owns the part's keys. */
static void part_start(struct env_task *task, struct shard *on)
{
    struct fetch_part *part = container_of(task, struct fetch_part, task);
    const struct fetch *f = part->fetch;
    part->rows.done = on_rows;
    for (size_t i = 0; i < f->key_count; i++)
        if (f->keys[i].part == part)
            cold_rows_ask(&part->rows, on->engine, &f->keys[i].key);
    if (part->rows.left == 0)
        part_done(part, 0);
}

static void on_list(void *owner)
{
    struct fetch *f = owner;
    struct fetch_part none = {.fetch = f};
    part_back(&none.task, f->home);
}

static void key_add(struct fetch *f, const struct key *key, size_t *at)
{
    struct node *node = f->home->node;
    struct fetch_key *k = &f->keys[f->key_count++];
    k->key = *key;
    if (key->bytes.len > 0)
        memcpy(f->bytes + *at, key->bytes.data, key->bytes.len);
    k->key.bytes.data = f->bytes + *at;
    *at += key->bytes.len;
    k->part = &f->parts[node_shard_index(node, key->partition)];
    k->part->fetch = f;
}

void fetch_begin(struct call *c, void (*done)(void *owner, int error), void *owner,
                 struct fetch **ret_fetch)
{
    struct fetch *f = mem_zalloc(sizeof(*f));
    size_t bytes = c->cold->bytes, found = c->cold->count, at = 0;
    for (int i = 0; i < c->key_count; i++)
        bytes += c->keys[i].key.bytes.len;
    f->done = done;
    f->owner = owner;
    f->home = c->shard;
    f->keys = mem_zalloc(((size_t)c->key_count + found) * sizeof(*f->keys));
    f->bytes = mem_alloc(bytes);
    *ret_fetch = f; /* done may run before this returns */
    struct key key;
    for (int i = 0; i < c->key_count; i++) {
        key = call_key_needed(c, &c->keys[i].key);
        if (!cold_keys_has(c->cold, &key))
            key_add(f, &key, &at);
    }
    for (size_t i = 0; cold_keys_next(c->cold, &i, &key);)
        key_add(f, &key, &at);
    unsigned shards = f->home->node->shards, own = f->home->id;
    for (unsigned i = 0; i < shards; i++)
        f->parts_left += f->parts[i].fetch != NULL;
    struct key_list *lists = c->script != NULL ? c->script->lists : NULL;
    f->parts_left += key_lists_waiting(lists);
    f->parts_left++; /* until all have been sent */
    for (unsigned i = 0; i < shards; i++) {
        struct fetch_part *part = &f->parts[i];
        if (part->fetch == NULL)
            continue;
        part->shard = i;
        part->task.run = part_start;
        if (i == own)
            part_start(&part->task, f->home);
        else
            f->home->env->ops->post(f->home->env, i, &part->task, true);
    }
    key_lists_begin(lists, on_list, f);
    on_list(f);
}

struct cold_rows *fetch_rows(struct fetch *f)
{
    return &f->parts[f->home->id].rows;
}

void fetch_cancel(struct fetch *f)
{
    if (f == NULL)
        return;
    f->done = NULL;
    struct cold_rows *own = fetch_rows(f);
    if (f->parts_left > 1 || own->left == 0)
        return; /* part_back() frees it */
    cold_rows_cancel(own, f->home->engine);
    fetch_free(f);
}

/* --- giving up --- */

struct listed { /* the rows that a command fetches, on one shard */
    uint64_t resident, missing;
    uint64_t bytes; /* of the resident ones */
};

static void measure_row(const struct call *c, unsigned shard, const struct key *key,
                        struct listed *l)
{
    struct record record;
    if (sieve_is_ticket(key) || key->header_only ||
        node_shard_index(c->node, key->partition) != shard)
        return;
    int st = engine_peek(node_shard(c->node, shard)->engine, key, &record);
    l->missing += st == ST_COLD;
    l->resident += st != ST_COLD;
    l->bytes += st == 0 ? record.value.len : 0;
}

static struct listed measure(const struct call *c, unsigned shard)
{
    struct listed l = {0};
    struct key key;
    for (int i = 0; i < c->key_count; i++) {
        key = call_key_needed(c, &c->keys[i].key);
        if (!cold_keys_has(c->cold, &key))
            measure_row(c, shard, &key, &l);
    }
    for (size_t at = 0; cold_keys_next(c->cold, &at, &key);)
        measure_row(c, shard, &key, &l);
    return l;
}

/* The missing rows are taken to be of the others' size, but at most as much again. They may be far
 * smaller, so this alone must not refuse a command. */
static uint64_t guess_bytes(struct listed l)
{
    return l.bytes + (l.missing < l.resident ? l.bytes / l.resident * l.missing : l.bytes);
}

/* Each new ticket counts as progress, so this ends a command that keeps losing its sieves. */
static bool out_of_tickets(const struct cold_keys *cold)
{
    struct key key;
    size_t tickets = 0;
    for (size_t at = 0; cold->count > TICKETS_MAX && cold_keys_next(cold, &at, &key);)
        tickets += sieve_is_ticket(&key);
    return tickets > TICKETS_MAX;
}

/* A run counts only its own time, but most is spent between runs, on rows that were evicted. */
static bool out_of_time(const struct call *c, struct fetch_tries *tries)
{
    struct env *env = c->shard->env;
    uint64_t now_us = (env->ops->ran_us != NULL ? env->ops->ran_us : env->ops->now_mono_us)(env);
    if (tries->overflowed_us == 0)
        tries->overflowed_us = now_us;
    tries->late = now_us > tries->overflowed_us + call_time_ns_max(c) / 1000;
    return tries->late;
}

/* A fetch reads inline what the system still has in its page cache, and the cache exceeds its size
 * meanwhile. So rows beyond the cache can be at hand together, but not beyond the node's memory.
 * Rows that have to come from the disk evict one another before the fetch ends. If other commands
 * have evicted them, few of the command's own rows are resident, and it keeps trying. */
static bool is_hopeless(const struct call *c, struct fetch_tries *tries)
{
    unsigned *rounds = &tries->rounds;
    uint64_t memory_bytes = __atomic_load_n(&c->node->large.machine_bytes, __ATOMIC_RELAXED);
    uint64_t bytes = 0;
    bool beyond_cache = false, overflows = false, far_beyond = false;
    bool many = (size_t)c->key_count + c->cold->count > MANY_ROWS;
    for (unsigned shard = 0; *rounds > 0 && shard < c->node->shards; shard++) {
        if (shard != c->shard->id && !call_holds(c, shard))
            continue;
        engine_cache_recall(node_shard(c->node, shard)->engine, *rounds);
        if (!many)
            continue;
        struct listed l = measure(c, shard);
        uint64_t cache_bytes = engine_sieve_cache_bytes(node_shard(c->node, shard)->engine);
        bool beyond = guess_bytes(l) / 5 * 4 > cache_bytes;
        bytes += l.bytes;
        beyond_cache |= l.bytes > cache_bytes;
        overflows |= beyond && l.missing > MANY_ROWS;
        far_beyond |= guess_bytes(l) / 3 * 2 > cache_bytes && l.missing > MANY_ROWS;
    }
    if (beyond_cache && memory_bytes != 0 && bytes > memory_bytes / MEMORY_PART)
        return true;
    if (c->cold->advanced && out_of_tickets(c->cold))
        return true;
    if (overflows && (c->command->flags & CMD_NODES) && !c->cold->advanced && out_of_time(c, tries))
        return true;
    if (c->found_more) {
        *rounds = overflows ? *rounds : 1;
        return false;
    }
    c->cold->evicted = c->cold->count > 0;
    *rounds += far_beyond ? FAR_BEYOND_ROUNDS : overflows ? FETCH_OVERFLOW_ROUNDS : 1;
    return *rounds > FETCH_ROUNDS_MAX;
}

bool fetch_gives_up(struct call *c, struct fetch_tries *tries)
{
    if (!is_hopeless(c, tries))
        return false;
    reply_error(c, FETCH_ROUNDS_TEXT "%s", tries->late ? " or script-time-max" : "");
    return true;
}
