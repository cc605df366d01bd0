#include "command/upkeep/size_upkeep.h"

#include <stdlib.h>

#include "base/mem.h"
#include "cluster/view/cluster_look.h"
#include "command/upkeep/eviction.h"
#include "group/groups.h"
#include "node/shares.h"
#include "store/engine_tally.h"
#include "wire/message.h"

#define TELL_US        1000000
#define TICK_US        1000
#define TICK_STEPS     256
#define COUNT_ROWS     2048
#define COUNT_AGAIN_US 1000000 /* after a partition's count has failed */

struct space {
    struct weighed weighed;
    struct eviction *eviction; /* NULL: the policy evicts nothing */
    struct weighed_walk walk;  /* of the count */
    bool may_count;            /* some partitions may be unknown */
    uint64_t page_rows;        /* 0: no partition is being counted */
    uint64_t told_hash, told_us;
    uint64_t count_from_us[]; /* for each place */
};

struct size_upkeep {
    struct front *front;
    struct shard *shard;
    struct env_timer timer;
    uint64_t round_us, rest_until_us;
    uint64_t version; /* of the keyspaces, at the last round */
    uint64_t dbs;     /* that were to be measured then */
    uint32_t born[NODE_SPACES];
    struct space *spaces[NODE_SPACES];
};

static const struct weight_sum *weight_at(const struct weighed *w, unsigned i)
{
    return engine_tally_weight(w->shard->engine, w->incarnation, weighed_place(w, i),
                               w->shard->now_ms);
}

/* --- counting --- */

static uint64_t on_page_begin(struct engine_scan *scan)
{
    const struct shard *shard = container_of(scan, struct space, walk.scan)->weighed.shard;
    engine_tally_page_begin(shard->engine, scan, shard->now_ms);
    return shard->now_ms;
}

static void count_end(struct space *s)
{
    const struct shard *shard = s->weighed.shard;
    engine_tally_release(shard->engine, &s->walk.scan);
    engine_scan_free(&s->walk.scan);
    s->count_from_us[s->walk.at] = shard->now_us + COUNT_AGAIN_US;
    s->walk.begun = false;
    s->page_rows = 0;
}

static void on_page(struct engine_scan *scan, int st)
{
    struct space *s = container_of(scan, struct space, walk.scan);
    s->walk.waits = false;
    st = st == 0 ? engine_tally_page_end(s->weighed.shard->engine, scan) : ST_CLOSED;
    if (st == ST_AGAIN) { /* a shorter page meets fewer puts */
        s->page_rows = s->page_rows / 2 + 1;
        engine_scan_free(scan);
    } else if (st == 0 && weighed_walk_on(&s->walk, scan->row_count)) {
        s->page_rows = COUNT_ROWS;
    } else {
        count_end(s);
    }
}

static bool count_begin(struct space *s, bool led_only)
{
    const struct weighed *w = &s->weighed;
    for (unsigned n = 0; n < w->count; n++) {
        unsigned i = (s->walk.at + n) % w->count;
        if (s->count_from_us[i] <= w->shard->now_us && (!led_only || weighed_leads(w, i)) &&
            weight_at(w, i) == NULL && weighed_holds(w, i)) {
            s->walk.at = i;
            s->page_rows = COUNT_ROWS;
            return true;
        }
    }
    return false;
}

static bool count_is_ready(const struct space *s)
{
    return s->may_count && !s->walk.waits;
}

static void count_step(struct space *s)
{
    if (s->page_rows == 0 && !count_begin(s, true) && !count_begin(s, false))
        s->may_count = false;
    else if (weighed_holds(&s->weighed, s->walk.at))
        weighed_walk_scan(&s->weighed, &s->walk, s->page_rows);
    else
        count_end(s);
}

/* --- a round --- */

static void tell_others(struct space *s, struct slice report, uint64_t hash, bool has_news)
{
    const struct shard *shard = s->weighed.shard;
    if (!cluster_view_clustered(shard->view) ||
        (!has_news && hash == s->told_hash && shard->now_us < s->told_us + TELL_US))
        return;
    s->told_hash = hash;
    s->told_us = shard->now_us;
    struct raft_message m = {.code = MESSAGE_CLUSTER_SIZES, .group = shard->node->partitions};
    unsigned count;
    const struct cluster_member *members = cluster_state_members(shard->view->state, &count);
    m.cluster_sizes.body = report;
    for (unsigned i = 0; i < count; i++)
        if (cluster_look_how(shard->view, members[i].id) < CLUSTER_DEAD)
            groups_tell(shard->node->groups[shard->id], members[i].id, &m);
}

/* Returns what is evictable in the partitions that this shard leads. *ret_keys: all that it holds.
 */
static struct weight_total report(struct space *s, struct size_limit limit, uint64_t *ret_keys)
{
    const struct weighed *w = &s->weighed;
    struct node *node = w->shard->node;
    BUFFER_AUTO struct buffer body = {0};
    struct weight_total led = {0};
    uint64_t keys = 0, evictions = s->eviction != NULL ? eviction_take_count(s->eviction) : 0;
    uint64_t age_ms = s->eviction != NULL ? eviction_age_ms(s->eviction) : 0;
    sizes_report_begin(&body, node, w->db, evictions, age_ms, w->shard->now_us);
    size_t head_len = body.len;
    for (unsigned i = 0; i < w->count; i++) {
        const struct weight_sum *sum = weight_at(w, i);
        s->may_count |= sum == NULL;
        keys += sum != NULL ? sum->lasting.keys + sum->expiring.keys : 0;
        uint64_t lowest =
            sum != NULL ? engine_tally_lowest(w->shard->engine, w->incarnation, weighed_place(w, i))
                        : 0;
        if (!weighed_leads(w, i))
            continue;
        const struct group *g = weighed_group(w, i);
        const struct weight_total evictable = weighed_evictable(w, sum);
        sizes_report_add(&body, slot_place_partition(weighed_place(w, i), node->partitions),
                         1 + (g != NULL ? raft_term(group_raft(g)) : 0),
                         sum != NULL ? sum->lasting.bytes + sum->expiring.bytes : SIZES_UNKNOWN,
                         sum != NULL ? sum->expiring.bytes : 0, lowest);
        led.keys += evictable.keys;
        led.bytes += evictable.bytes;
    }
    sizes_hear(node, buffer_slice(&body), true, w->shard->now_us);
    if (body.len > head_len || evictions > 0 || limit.bytes == 0) /* the last may ask for a count */
        tell_others(s, buffer_slice(&body),
                    hash_bytes(age_ms, body.data + head_len, body.len - head_len), evictions > 0);
    *ret_keys = keys;
    return led;
}

static void space_round(struct space *s)
{
    const struct weighed *w = &s->weighed;
    struct node *node = w->shard->node;
    const struct size_limit limit = node->keyspaces.limit[w->db];
    struct read_times *reads = engine_read_times(w->shard->engine, w->incarnation);
    uint64_t keys;
    const struct weight_total led = report(s, limit, &keys);
    const struct sizes_pace pace = sizes_round(node, w->db, w->shard->now_us);
    if (!size_limit_evicts(limit) || w->count == 0) {
        eviction_free(s->eviction);
        s->eviction = NULL;
        read_times_clear(reads);
        return;
    }
    if (s->eviction == NULL)
        s->eviction = eviction_create(w);
    unsigned limits = (unsigned)__builtin_popcountll(node->keyspaces.limited);
    reads->counts_reads = limit.policy == SIZE_ALLKEYS_LFU || limit.policy == SIZE_VOLATILE_LFU;
    read_times_fit(reads, keys, shares_limit(node, SHARE_READ_TIMES) / limits);
    eviction_round(s->eviction, pace, led);
}

static struct space *space_create(const struct weighed *w)
{
    struct space *s = mem_zalloc(sizeof(*s) + w->count * sizeof(s->count_from_us[0]));
    s->weighed = *w;
    s->walk.scan = (struct engine_scan){.judge_ms = on_page_begin, .done = on_page};
    engine_weigh(w->shard->engine, w->incarnation, weighed_head);
    return s;
}

static void space_free(struct space *s)
{
    if (s == NULL)
        return;
    eviction_free(s->eviction);
    weighed_walk_done(&s->walk);
    engine_weigh(s->weighed.shard->engine, s->weighed.incarnation, NULL);
    free(s);
}

static bool is_current(const struct weighed *w)
{
    struct weighed now;
    return weighed_open(w->front, w->db, &now) && now.incarnation == w->incarnation &&
           now.first == w->first && now.count == w->count &&
           engine_weighs(w->shard->engine, w->incarnation);
}

/* All that ends does so first, since SWAPDB gives its incarnation to another keyspace. */
static void run_round(struct size_upkeep *u)
{
    struct node *node = u->shard->node;
    uint64_t dbs = node->keyspaces.limited | sizes_wanted(node, u->shard->now_us);
    struct weighed w;
    shard_foreach (db, u->dbs) {
        bool ends = !(dbs >> db & 1) || u->born[db] != node->keyspaces.born[db];
        if (u->spaces[db] != NULL && (ends || !is_current(&u->spaces[db]->weighed))) {
            space_free(u->spaces[db]);
            u->spaces[db] = NULL;
        }
        if (ends)
            sizes_forget(node, (unsigned)db);
    }
    shard_foreach (db, dbs) {
        u->born[db] = node->keyspaces.born[db];
        if (u->spaces[db] == NULL && weighed_open(u->front, (unsigned)db, &w))
            u->spaces[db] = space_create(&w);
        if (u->spaces[db] != NULL)
            space_round(u->spaces[db]);
    }
    u->dbs = dbs;
    u->version = node_keyspaces_version(node);
    u->round_us = (u->shard->now_us / SIZES_ROUND_US + 1) * SIZES_ROUND_US;
}

/* --- ticks --- */

static bool is_ready(const struct size_upkeep *u)
{
    shard_foreach (db, u->dbs) {
        const struct space *s = u->spaces[db];
        if (s != NULL && (count_is_ready(s) || eviction_is_ready(s->eviction)))
            return true;
    }
    return false;
}

static void on_tick(struct env_timer *timer)
{
    struct size_upkeep *u = container_of(timer, struct size_upkeep, timer);
    if (u->front->draining)
        return;
    if (u->round_us <= u->shard->now_us || u->version != node_keyspaces_version(u->shard->node))
        run_round(u);
    uint64_t begin_us = front_now_us(u->front), took_us = 0;
    for (unsigned n = 0; n < TICK_STEPS && took_us < TICK_US && is_ready(u); n++) {
        shard_foreach (db, u->dbs) {
            struct space *s = u->spaces[db];
            if (s != NULL && count_is_ready(s))
                count_step(s);
            if (s != NULL && eviction_is_ready(s->eviction))
                eviction_step(s->eviction);
        }
        took_us = front_now_us(u->front) - begin_us;
    }
    u->rest_until_us = begin_us + 2 * took_us;
}

void size_upkeep_turn_end(struct size_upkeep *u)
{
    const struct shard *s = u->shard;
    if (u->dbs == 0 && !sizes_needed(s->node, s->now_us))
        return;
    bool soon = u->version != node_keyspaces_version(s->node) || is_ready(u);
    uint64_t due_us = soon && u->rest_until_us < u->round_us ? u->rest_until_us : u->round_us;
    if (!u->timer.armed || due_us < u->timer.due_us)
        s->env->ops->timer(s->env, &u->timer, due_us);
}

struct size_upkeep *size_upkeep_create(struct front *f)
{
    struct size_upkeep *u = mem_zalloc(sizeof(*u));
    u->front = f;
    u->shard = f->shard;
    u->timer.fire = on_tick;
    return u;
}

void size_upkeep_free(struct size_upkeep *u)
{
    if (u == NULL)
        return;
    if (u->timer.armed)
        u->shard->env->ops->timer_cancel(u->shard->env, &u->timer);
    shard_foreach (db, u->dbs)
        space_free(u->spaces[db]);
    free(u);
}
