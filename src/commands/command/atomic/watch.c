/* WATCH: who has to know of a write to which key.
 *
 * The front of the shard that owns a key keeps, by database and key, the watches on it; each write
 * to the key marks them. A watch is linked in two places: at its key (touched only by the owner
 * shard's thread or who holds the shard) and in its session (the home shard's). When the session
 * lets go of one that another shard has, it is marked, and freed by the owner's next sweep. While
 * nobody watches anything a write pays for one load. */
#include <stdlib.h>

#include "base/map.h"
#include "base/mem.h"
#include "command/atomic/watch.h"
#include "machine/machine.h"
#include "node/shares.h"

#define WATCHES_MAX  65536 /* of one client */
#define WATCH_COPIES 2     /* a map takes about as much as the watches */

struct watched { /* a key that is watched */
    struct list_head watches;
    struct slice name; /* u8 database | key; behind the struct */
};

struct watch {
    struct list_node link;     /* session->watches */
    struct list_node key_link; /* watched->watches */
    struct watched *of;
    const struct session *session; /* to tell whose it is; never followed */
    unsigned shard;                /* the owner's */
    bool exempt;                   /* from SHARE_KEPT, when it was added */
    uint64_t expire_ms;            /* of the live key that was watched; 0: none */
    bool touched;                  /* atomic, as is: */
    bool gone;                     /* the session has let go of it */
};

static struct slice name_make(struct buffer *out, unsigned db, struct slice key)
{
    buffer_clear(out);
    buffer_append_u8(out, (uint8_t)db);
    buffer_append_slice(out, key);
    return buffer_slice(out);
}

static struct front *owner_front(const struct call *c, const struct key *key)
{
    return c->front->group->fronts[node_shard_index(c->node, key->partition)];
}

/* --- adding --- */

static bool is_exempt(const struct session *s)
{
    return s->front->settings->source[CONFIG_INDEX_multi_bytes_max] != FROM_DEFAULT;
}

/* The setting may change meanwhile, so the session's first watch decides whether all count. */
static void set_bytes(struct session *s, uint64_t bytes)
{
    struct list_node *w = list_first(&s->watches), *v = list_first(&s->versions);
    if (w != NULL ? !list_entry(w, struct watch, link)->exempt
                  : v != NULL && !list_entry(v, struct watch_version, link)->exempt)
        shares_keep(s->front->node, WATCH_COPIES * s->watch_bytes, WATCH_COPIES * bytes);
    s->watch_bytes = bytes;
}

static struct watched *watched_get(struct front *f, struct slice name)
{
    if (f->watched == NULL)
        f->watched = map_create(f->node->hash_seed);
    struct watched *k = map_get(f->watched, name);
    if (k != NULL)
        return k;
    k = mem_zalloc(sizeof(*k) + name.len);
    list_init(&k->watches);
    memcpy(k + 1, name.data, name.len);
    k->name = slice_make(k + 1, name.len);
    map_put(f->watched, k->name, k);
    return k;
}

void watch_add(struct call *c, int arg)
{
    const struct key *key = call_key(c, arg);
    struct front *f = owner_front(c, key);
    BUFFER_AUTO struct buffer name = {0};
    struct watched *k = watched_get(f, name_make(&name, c->db, key->bytes));
    list_foreach (node, &k->watches) {
        const struct watch *w = list_entry(node, struct watch, key_link);
        if (w->session == c->session && !__atomic_load_n(&w->gone, __ATOMIC_RELAXED))
            return; /* the first WATCH counts */
    }
    struct record r;
    const struct key header = key_for_header(key);
    bool live = call_read_any(c, &header, &r) == 0 && record_live(&r, c->now_ms);
    struct watch *w = mem_zalloc(sizeof(*w));
    w->of = k;
    w->session = c->session;
    w->shard = f->shard->id;
    w->exempt = is_exempt(c->session);
    w->expire_ms = live && (r.flags & RECORD_EXPIRES) ? r.expire_ms : 0;
    list_push_back(&k->watches, &w->key_link);
    list_push_back(&c->session->watches, &w->link);
    c->session->watch_count++;
    set_bytes(c->session, c->session->watch_bytes + sizeof(*w) + sizeof(*k) + k->name.len);
    __atomic_fetch_add(&c->front->group->watches, 1, __ATOMIC_RELAXED);
}

bool watches_fit(struct call *c)
{
    const struct session *s = c->session;
    unsigned keys = (unsigned)c->argc - 1;
    uint64_t bytes = s->watch_bytes;
    for (int i = 1; i < c->argc; i++)
        bytes += sizeof(struct watch) + sizeof(struct watched) + c->argv[i].len;
    unsigned max = s->front->clustered ? MACHINE_CONDITIONS_MAX : WATCHES_MAX;
    const struct settings *settings = s->front->settings;
    if (keys > max || s->watch_count > max - keys || bytes > (uint64_t)settings->multi_bytes_max)
        reply_error(c, "ERR too many keys are watched, or of more than multi-bytes-max bytes");
    else if (!is_exempt(s) &&
             !shares_may_keep(c->node, WATCH_COPIES * s->watch_bytes, WATCH_COPIES * bytes))
        reply_error(c, SHARES_KEPT_TEXT ", or set multi-bytes-max");
    else
        return true;
    return false;
}

/* --- writes --- */

static void touch_name(struct front *f, struct slice name)
{
    struct watched *k = f->watched != NULL ? map_get(f->watched, name) : NULL;
    if (k == NULL)
        return;
    list_foreach (node, &k->watches)
        __atomic_store_n(&list_entry(node, struct watch, key_link)->touched, true,
                         __ATOMIC_RELAXED);
}

void watch_touch(struct call *c, const struct key *key)
{
    struct front *owner = owner_front(c, key);
    if (owner->watched == NULL || map_count(owner->watched) == 0)
        return; /* every write comes here while a client uses CLIENT TRACKING */
    BUFFER_AUTO struct buffer name = {0};
    for (unsigned db = 0; db < NODE_SPACES; db++)
        if (node_keyspace(c->node, db) == key->keyspace)
            touch_name(owner, name_make(&name, db, key->bytes));
}

/* Whether the key lives, or that can't be told at once. */
static bool may_live(struct call *c, unsigned db, struct slice bytes)
{
    struct key key = node_key(c->node, db, bytes);
    struct shard *owner = node_shard(c->node, node_shard_index(c->node, key.partition));
    struct record r;
    key.header_only = true;
    int st = engine_look(owner->engine, &key, &r);
    return st == ST_COLD || (st == 0 && record_live(&r, c->now_ms));
}

static void touch_db(struct call *c, unsigned db, unsigned becomes, bool all)
{
    struct front_group *group = c->front->group;
    if (__atomic_load_n(&group->watches, __ATOMIC_RELAXED) == 0)
        return;
    for (unsigned i = 0; i < c->node->shards; i++) {
        struct front *f = group->fronts[i];
        size_t at = 0;
        struct slice name;
        void *value;
        while (f->watched != NULL && map_next(f->watched, &at, &name, &value)) {
            struct slice bytes = slice_make(name.data + 1, name.len - 1);
            if (name.data[0] == db &&
                (all || may_live(c, db, bytes) || may_live(c, becomes, bytes)))
                touch_name(f, name);
        }
    }
}

void watch_before_change(struct call *c, unsigned db, unsigned becomes)
{
    touch_db(c, db, becomes, node_home(c->node, db) != node_home(c->node, becomes));
}

void watch_before_rehome(struct call *c, unsigned db)
{
    touch_db(c, db, db, true);
}

/* --- looking, and letting go --- */

bool watch_broken(const struct session *s, uint64_t now_ms)
{
    list_foreach (node, &s->watches) {
        const struct watch *w = list_entry(node, struct watch, link);
        if (__atomic_load_n(&w->touched, __ATOMIC_RELAXED) ||
            (w->expire_ms != 0 && w->expire_ms <= now_ms))
            return true;
    }
    return false;
}

void watch_keys(const struct session *s, void (*each)(void *ctx, unsigned db, struct slice bytes),
                void *ctx)
{
    list_foreach (node, &s->watches) {
        struct slice name = list_entry(node, struct watch, link)->of->name;
        each(ctx, name.data[0], slice_make(name.data + 1, name.len - 1));
    }
}

/* On the owner's side: unlinks it from its key, which goes too when it was the last. */
static void watch_free(struct front *owner, struct watch *w)
{
    struct watched *k = w->of;
    list_remove(&w->key_link);
    free(w);
    if (!list_empty(&k->watches))
        return;
    map_remove(owner->watched, k->name);
    free(k);
}

static struct watch_version *version_find(const struct session *s, unsigned db, struct slice key)
{
    BUFFER_AUTO struct buffer name = {0};
    if (s->version_names == NULL)
        return NULL;
    return map_get(s->version_names, name_make(&name, db, key));
}

bool watch_is_absent(const struct session *s, unsigned db, struct slice key)
{
    const struct watch_version *v = version_find(s, db, key);
    return v != NULL && v->stamp == 0;
}

void watch_seen(struct session *s, unsigned db, struct slice key)
{
    struct watch_version *v = version_find(s, db, key);
    if (v == NULL || v->stamp != 0)
        return;
    v->stamp = UINT64_MAX;
    s->versions_absent--;
}

void watch_version_add(struct session *s, unsigned db, struct slice key, uint64_t counter,
                       uint64_t stamp)
{
    BUFFER_AUTO struct buffer name = {0};
    if (version_find(s, db, key) != NULL)
        return; /* the first WATCH counts */
    struct watch_version *v = mem_zalloc(sizeof(*v) + key.len);
    uint8_t *bytes = (uint8_t *)(v + 1);
    if (key.len > 0)
        memcpy(bytes, key.data, key.len);
    *v = (struct watch_version){.db = db,
                                .exempt = is_exempt(s),
                                .counter = counter,
                                .stamp = stamp,
                                .key = slice_make(bytes, key.len)};
    list_node_init(&v->link);
    list_push_back(&s->versions, &v->link);
    if (s->version_names == NULL)
        s->version_names = map_create(s->front->node->hash_seed);
    map_put(s->version_names, name_make(&name, db, key), v);
    s->versions_absent += stamp == 0;
    s->watch_count++;
    set_bytes(s, s->watch_bytes + sizeof(*v) + key.len);
}

void watch_fail_standalone(struct session *s)
{
    if (likely(list_empty(&s->watches)))
        return;
    struct slice name = list_entry(list_first(&s->watches), struct watch, link)->of->name;
    struct slice key = slice_make(name.data + 1, name.len - 1);
    watch_version_add(s, name.data[0], key, 0, UINT64_MAX);
    /* The key may have been watched again since. */
    struct watch_version *v = version_find(s, name.data[0], key);
    s->versions_absent -= v->stamp == 0;
    v->stamp = UINT64_MAX;
}

void watch_clear(struct session *s)
{
    set_bytes(s, 0);
    for (struct list_node *v; (v = list_pop_front(&s->versions)) != NULL;)
        free(list_entry(v, struct watch_version, link));
    map_free(s->version_names);
    s->version_names = NULL;
    s->versions_absent = 0;
    struct front_group *group = s->front->group;
    struct list_node *node;
    s->watch_count = 0;
    while ((node = list_pop_front(&s->watches)) != NULL) {
        struct watch *w = list_entry(node, struct watch, link);
        struct front *owner = group->fronts[w->shard];
        __atomic_fetch_sub(&group->watches, 1, __ATOMIC_RELAXED);
        if (owner == s->front) {
            watch_free(owner, w);
        } else {
            __atomic_store_n(&w->gone, true, __ATOMIC_RELEASE);
            __atomic_fetch_add(&owner->watches_gone, 1, __ATOMIC_RELEASE);
        }
    }
}

void watch_sweep(struct front *f)
{
    if (likely(__atomic_load_n(&f->watches_gone, __ATOMIC_ACQUIRE) == 0))
        return;
    /* Not a plain store: it could overwrite the count of one whose mark is not yet seen below. */
    __atomic_exchange_n(&f->watches_gone, 0, __ATOMIC_ACQ_REL);
    size_t at = 0;
    struct slice name;
    void *value;
    while (map_next(f->watched, &at, &name, &value)) {
        struct watched *k = value;
        list_foreach_safe (node, spare, &k->watches) {
            struct watch *w = list_entry(node, struct watch, key_link);
            bool last = k->watches.root.next == k->watches.root.prev;
            if (!__atomic_load_n(&w->gone, __ATOMIC_ACQUIRE))
                continue;
            watch_free(f, w);
            if (last)
                break; /* the key is gone too */
        }
    }
}

void watch_front_free(struct front *f)
{
    watch_sweep(f);
    CHECK(f->watched == NULL || map_count(f->watched) == 0);
    map_free(f->watched);
    f->watched = NULL;
}
