/* The receiving side of a shard: its inbox, and all that invalidates its clients' keys. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "cluster/view/cluster_view.h"
#include "command/relay_ops.h"
#include "command/tracking/tracking_private.h"
#include "node/shares.h"
#include "node/timing.h"

#define KEYS_BYTES_MAX (UINT64_C(128) << 20) /* of all shards, with a given limit of keys */
#define KEYS_PER_TURN  2048                  /* that are trimmed, and that are freed */
#define SOON_US        1000

/* --- invalidating --- */

static bool is_own_write(const struct tracker *t, uint64_t writer)
{
    if (PLANTED(tracking_noloop_hides_others))
        return t->options.noloop && writer != 0;
    return t->options.noloop && writer == tracker_writer(t);
}

/* The incarnation that this shard's commands read. */
static uint32_t incarnation_of(const struct front *f, unsigned db)
{
    if (!cluster_view_clustered(f->shard->view))
        return node_keyspace(f->node, db);
    const struct cluster_keyspace *k = cluster_view_db(f->shard->view, db);
    return k != NULL ? k->incarnation : NODE_SPACE_NONE;
}

static int db_of(const struct front *f, uint32_t keyspace)
{
    for (unsigned db = 0; keyspace != NODE_SPACE_NONE && db < NODE_SPACES; db++)
        if (incarnation_of(f, db) == keyspace)
            return (int)db;
    return -1;
}

/* Returns whether the client stays a reader. A NOLOOP writer does, since it may cache what it
 * wrote. */
static bool tell_reader(struct tracker *t, const struct tracked_key *k, uint64_t writer, int db)
{
    if (is_own_write(t, writer) || (db >= 0 && !(t->dbs >> db & 1) && !tracker_hears(t, db)))
        return true;
    struct own_write *own = own_writes_find(&t->own, k->hash);
    bool stays = own != NULL && own->read_after && writer == tracker_writer(t);
    if (!stays || own->read_before)
        tracker_invalidate(t, slice_make(k->name, k->len));
    if (stays)
        own->read_before = false;
    t->kept_own |= stays;
    return stays;
}

static void invalidate_readers(struct tracking *g, struct tracked_key *k, uint64_t writer, int db)
{
    for (uint32_t i = k->count; i-- > 0;) {
        struct tracker *t = map64_get(g->trackers, k->readers[i]);
        if (t == NULL || !t->options.on || t->options.bcast || !tell_reader(t, k, writer, db))
            tracked_keys_remove(&g->keys, k, i);
    }
}

/* An incarnation that the shard does not know was flushed, or is about to replace one. Then
 * follow_keyspaces() tells the clients that may not hear its keys. */
static void invalidate(struct tracking *g, const struct mail *change)
{
    const struct slice key = change->bytes;
    int db = db_of(g->front, change->keyspace);
    struct tracked_key *k = tracked_keys_find(&g->keys, tracking_hash(g->front, key), key);
    if (k != NULL)
        invalidate_readers(g, k, change->from, db);
    list_foreach (node, &g->bcast) {
        struct tracker *t = list_entry(node, struct tracker, bcast_link);
        if (is_own_write(t, change->from) || !tracker_matches(t, key))
            continue;
        if (tracker_hears(t, db)) {
            t->dbs |= db >= 0 ? UINT64_C(1) << db : UINT64_MAX;
            tracker_invalidate(t, key);
        }
    }
}

enum audience {
    TELL_CACHES,    /* clients that may have cached a key */
    TELL_TRACKERS,  /* all that track, as Redis does after a flush */
    TELL_RECEIVERS, /* and the targets of redirects */
};

static void invalidate_all(struct tracking *g, enum audience audience)
{
    uint64_t id;
    void *value;
    tracked_keys_clear(&g->keys);
    for (size_t at = 0; map64_next(g->trackers, &at, &id, &value);) {
        struct tracker *t = value;
        if (t->options.on && (t->has_keys || t->options.bcast || audience != TELL_CACHES))
            tracker_invalidate_all(t);
        if (audience == TELL_RECEIVERS && t->receives)
            tracker_queue_all(t);
        t->has_keys = false;
    }
}

/* A shard may exceed its share of a limit while the node does not. */
static bool is_full(const struct tracking *g)
{
    const struct front *f = g->front;
    const struct settings *settings = __atomic_load_n(&f->node->settings, __ATOMIC_ACQUIRE);
    uint64_t most = (uint64_t)settings->tracking_table_max_keys, count = 0, bytes = 0;
    bool given = settings->source[CONFIG_INDEX_tracking_table_max_keys] != FROM_DEFAULT;
    uint64_t bytes_max = given ? KEYS_BYTES_MAX : shares_limit(f->node, SHARE_TRACKED_KEYS);
    bool many = most != 0 && g->keys.count * f->node->shards > most;
    bool large = g->keys.bytes * f->node->shards > bytes_max;
    for (unsigned i = 0; (many || large) && i < f->node->shards; i++) {
        const struct tracked_keys *keys = &f->group->fronts[i]->tracking->keys;
        count += __atomic_load_n(&keys->count, __ATOMIC_RELAXED);
        bytes += __atomic_load_n(&keys->bytes, __ATOMIC_RELAXED);
    }
    return (many && count > most) || (large && bytes > bytes_max);
}

bool tracking_trim(struct tracking *g, unsigned most)
{
    for (; most > 0 && is_full(g); most--) {
        if (PLANTED(tracking_trims_silently))
            tracked_keys_remove(&g->keys, tracked_keys_oldest(&g->keys), 0);
        else
            invalidate_readers(g, tracked_keys_oldest(&g->keys), 0, -1);
    }
    return most == 0;
}

static void follow_keyspaces(struct tracking *g)
{
    const struct front *f = g->front;
    uint64_t version = node_keyspaces_version(f->node);
    uint64_t serial = f->shard->view != NULL ? f->shard->view->serial : 0;
    if (version == g->spaces_version && serial == g->view_serial)
        return;
    g->spaces_version = version;
    g->view_serial = serial;
    bool replaced = false;
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        uint32_t before = g->incarnations[db];
        g->incarnations[db] = incarnation_of(f, db);
        replaced |= before != NODE_SPACE_NONE && before != g->incarnations[db];
    }
    if (replaced && !PLANTED(tracking_ignores_flush))
        invalidate_all(g, TELL_TRACKERS);
}

/* Each shard checks the deadline itself, since the shard that hears the leaders may be busy. */
static void follow_leaders(struct tracking *g)
{
    const struct front *f = g->front;
    uint64_t now_us = f->shard->now_us;
    if (!cluster_view_clustered(f->shard->view) || now_us < g->overdue_us + TRACKING_OVERDUE_US ||
        now_us < __atomic_load_n(&f->group->tracking.sure_until_us, __ATOMIC_ACQUIRE) ||
        PLANTED(tracking_trusts_silence))
        return;
    g->overdue_us = now_us;
    invalidate_all(g, TELL_CACHES);
}

/* --- the inbox --- */

static void turn_by(struct tracking *g, uint64_t due_us)
{
    struct env *env = g->front->shard->env;
    if (!g->timer.armed || due_us < g->timer.due_us)
        env->ops->timer(env, &g->timer, due_us);
}

void tracking_ring(struct front *f, unsigned shard)
{
    struct tracking *to = f->group->fronts[shard]->tracking;
    if (f->node->shards == 1) {
        tracking_wake(f);
        turn_by(to, f->shard->now_us);
    } else if (!__atomic_exchange_n(&to->rung, true, __ATOMIC_SEQ_CST)) {
        f->shard->env->ops->post(f->shard->env, shard, &to->bell, true);
    }
}

void tracking_mail(struct front *f, unsigned shard, struct mail mail)
{
    struct tracking *to = f->group->fronts[shard]->tracking;
    if (__atomic_load_n(&to->inbox_bytes, __ATOMIC_RELAXED) >
        shares_limit(f->node, SHARE_TRACKING_INBOX)) {
        __atomic_store_n(&to->overflowed, true, __ATOMIC_SEQ_CST);
    } else {
        struct mail *m = mem_alloc(sizeof(*m) + mail.bytes.len);
        *m = mail;
        if (mail.bytes.len > 0)
            m->bytes.data = memcpy(m + 1, mail.bytes.data, mail.bytes.len);
        __atomic_add_fetch(&to->inbox_bytes, sizeof(*m) + mail.bytes.len, __ATOMIC_RELAXED);
        while (!__atomic_compare_exchange_n(&to->inbox, &m->next, m, true, __ATOMIC_SEQ_CST,
                                            __ATOMIC_RELAXED))
            continue;
    }
    tracking_ring(f, shard);
}

void tracking_forward(struct front *f, unsigned shard, uint64_t from, struct slice bytes)
{
    tracking_mail(f, shard, (struct mail){.kind = MAIL_NODES, .from = from, .bytes = bytes});
}

void tracking_doubt(struct front *f)
{
    for (unsigned i = 0; i < f->node->shards; i++) {
        __atomic_store_n(&f->group->fronts[i]->tracking->doubted, true, __ATOMIC_SEQ_CST);
        tracking_ring(f, i);
    }
}

static void read_inbox(struct tracking *g)
{
    struct mail *oldest = NULL, *next;
    for (struct mail *m = __atomic_exchange_n(&g->inbox, NULL, __ATOMIC_SEQ_CST); m != NULL;
         m = next) {
        next = m->next;
        m->next = oldest;
        oldest = m;
    }
    for (struct mail *m = oldest; m != NULL; m = next) {
        next = m->next;
        if (m->kind == MAIL_CHANGE)
            invalidate(g, m);
        else if (m->kind == MAIL_SEEK)
            redirect_take_mail(g, m);
        else if (m->kind == MAIL_NODES)
            g->front->group->relay->tracking->mail(g->front, m->from, m->bytes);
        else
            tracker_take_mail(g, m);
        __atomic_sub_fetch(&g->inbox_bytes, sizeof(*m) + m->bytes.len, __ATOMIC_RELAXED);
        free(m);
    }
}

static bool take_flag(bool *flag)
{
    return __atomic_load_n(flag, __ATOMIC_SEQ_CST) &&
           __atomic_exchange_n(flag, false, __ATOMIC_SEQ_CST);
}

void tracking_catch_up(struct tracking *g)
{
    if (__atomic_load_n(&g->inbox, __ATOMIC_SEQ_CST) != NULL)
        read_inbox(g);
    if (take_flag(&g->overflowed))
        invalidate_all(g, TELL_RECEIVERS);
    if (take_flag(&g->doubted))
        invalidate_all(g, TELL_CACHES);
    follow_keyspaces(g);
    follow_leaders(g);
}

static void on_bell(struct env_task *task, struct shard *on)
{
    struct tracking *g = container_of(task, struct tracking, bell);
    __atomic_store_n(&g->rung, false, __ATOMIC_SEQ_CST);
    tracking_wake(g->front);
    tracking_catch_up(g);
}

/* --- the shard --- */

/* The timer only triggers a turn. */
static void on_timer(struct env_timer *timer)
{
}

void tracking_create(struct front *f)
{
    struct tracking *g = f->tracking = mem_zalloc(sizeof(*g));
    g->front = f;
    g->trackers = map64_create(f->node->hash_seed);
    g->links = map64_create(f->node->hash_seed);
    g->spaces_version = UINT64_MAX;
    g->timer.fire = on_timer;
    g->bell.run = on_bell;
    tracked_keys_init(&g->keys);
    list_init(&g->bcast);
    list_init(&g->busy);
}

void tracking_free(struct front *f)
{
    struct tracking *g = f->tracking;
    tracking_source_watch(g, false);
    if (g->timer.armed)
        f->shard->env->ops->timer_cancel(f->shard->env, &g->timer);
    for (struct mail *m; (m = g->inbox) != NULL; free(m))
        g->inbox = m->next;
    tracked_keys_done(&g->keys);
    redirect_free(g);
    map64_free(g->trackers);
    free(g);
}

void tracking_wake(struct front *f)
{
    tracking_source_watch(f->tracking, true);
}

bool tracking_hands_out(const struct front *f)
{
    const struct tracking *g = f->tracking;
    return !list_empty(&g->busy) || __atomic_load_n(&g->inbox, __ATOMIC_RELAXED) != NULL;
}

void tracking_turn_end(struct front *f)
{
    struct tracking *g = f->tracking;
    tracking_catch_up(g);
    bool needed = f->reach != NULL && f->group->relay->tracking->turn_end(f);
    needed |= f->reach != NULL && redirect_turn_end(g);
    if (g->clients == 0)
        tracked_keys_clear(&g->keys);
    bool soon = tracking_trim(g, KEYS_PER_TURN);
    soon |= tracked_keys_sweep(&g->keys, KEYS_PER_TURN);
    list_foreach_safe (node, spare, &g->busy)
        soon |= tracker_flush(list_entry(node, struct tracker, busy_link));
    if (!needed && !soon && !tracking_hands_out(f) &&
        __atomic_load_n(&f->group->tracking.clients, __ATOMIC_RELAXED) == 0) {
        tracking_source_watch(g, false);
        return;
    }
    turn_by(g, timing_next_us(f->shard->now_us, soon ? SOON_US : TRACKING_TICK_US));
}

uint64_t tracking_bytes(const struct front *f)
{
    const struct tracking *g = f->tracking;
    return tracked_keys_bytes(&g->keys) + __atomic_load_n(&g->inbox_bytes, __ATOMIC_RELAXED);
}

struct session *tracking_receiver(struct front *f, uint64_t id)
{
    list_foreach (node, &f->sessions) {
        struct session *s = list_entry(node, struct session, link);
        if (s->id == id && !s->closing && !s->internal && !s->of_etcd_port)
            return s;
    }
    return NULL;
}

struct tracking_counts tracking_counts(struct front *f)
{
    struct tracking_counts sum = {0};
    if (!f->tracks)
        return sum;
    struct map *prefixes = map_create(f->node->hash_seed);
    for (unsigned i = 0; i < f->node->shards; i++) {
        struct tracking *g = f->group->fronts[i]->tracking;
        follow_keyspaces(g);
        sum.clients += g->clients;
        sum.keys += g->keys.count;
        sum.items += g->keys.readers;
        list_foreach (node, &g->bcast) {
            struct tracker *t = list_entry(node, struct tracker, bcast_link);
            for (size_t n = 0; n < t->prefixes.count; n++)
                map_put(prefixes, t->prefixes.sorted[n], t);
        }
    }
    sum.prefixes = map_count(prefixes);
    map_free(prefixes);
    return sum;
}
