/* Linearizable reads (dissertation 6.4): the core confirms leadership and says up to where the log
 * counts; the read is served once that much is applied, and with it this leader's first entry,
 * which brings the time (group_apply.c). */
#include "base/check.h"
#include "base/hlc.h"
#include "base/status.h"
#include "group/group_private.h"

static void leave(struct group_read *r) /* where it waits, if it does */
{
    if (!list_linked(&r->link))
        return;
    list_remove(&r->link);
    if (r->group != NULL)
        r->group->work->reads_count--;
    r->group = NULL;
}

static void fail(struct group *g, struct group_read *r)
{
    leave(r);
    list_push_back(&g->of->reads_finished, &r->link);
}

int group_read(struct group *g, struct group_read *r)
{
    if (!g->leads || g->state != GROUP_RUNNING || g->doomed)
        return ST_CLOSED;
    if (g->work->reads_count >= g->of->options.limits.reads_max)
        return ST_LIMIT;
    r->id = ++g->of->read_last;
    r->group = g;
    list_node_init(&r->link);
    list_push_back(&group_awake(g)->reads, &r->link);
    g->work->reads_count++;
    int st = group_step(g, &(struct raft_event){.type = RAFT_READ, .read_id = r->id});
    if (st != 0) {
        leave(r);
        return st;
    }
    g->of->counters.reads++;
    groups_busy(g->of, g);
    return 0;
}

void group_read_cancel(struct group_read *r)
{
    leave(r);
}

bool group_read_now(const struct group *g, uint64_t now_us)
{
    uint64_t index;
    return g->leads && g->state == GROUP_RUNNING && !g->doomed && !group_snapshot_installing(g) &&
           g->clock_index != 0 && g->applied >= g->clock_index &&
           raft_read_now(g->raft, now_us, &index) && g->applied >= index;
}

int group_staleness(const struct group *g, uint64_t now_us, uint64_t *ret_us)
{
    if (group_read_now(g, now_us)) {
        *ret_us = 0;
        return 0;
    }
    uint64_t fresh_us = g->raft != NULL ? raft_fresh_us(g->raft) : 0;
    if (g->state != GROUP_RUNNING || group_snapshot_installing(g) || fresh_us == 0 ||
        g->applied < g->commit)
        return ST_NOTFOUND;
    *ret_us = now_us - fresh_us;
    return 0;
}

bool group_settled(const struct group *g)
{
    return g->leads && g->state == GROUP_RUNNING && !g->doomed && !group_snapshot_installing(g) &&
           g->clock_index != 0 && g->applied >= g->clock_index;
}

static struct group_read *find(struct group *g, uint64_t id)
{
    list_foreach (node, &g->work->reads) {
        struct group_read *r = list_entry(node, struct group_read, link);
        if (r->id == id)
            return r;
        if (r->id > id)
            return NULL; /* cancelled */
    }
    return NULL;
}

void group_read_ready(struct group *g, uint64_t id, uint64_t index)
{
    struct group_read *r = find(g, id);
    if (r == NULL)
        return;
    list_remove(&r->link);
    r->index = index;
    list_push_back(&g->work->reads_ready, &r->link);
}

void group_read_failed(struct group *g, uint64_t id)
{
    struct group_read *r = find(g, id);
    if (r == NULL)
        return;
    fail(g, r);
}

bool group_reads_serve(struct group *g)
{
    struct list_head ready;
    bool served = false;
    list_init(&ready);
    if (g->state == GROUP_RUNNING && !group_snapshot_installing(g) && g->clock_index != 0 &&
        g->applied >= g->clock_index)
        list_foreach_safe (node, spare, &g->work->reads_ready) {
            struct group_read *r = list_entry(node, struct group_read, link);
            if (r->index > g->applied)
                continue;
            leave(r);
            list_push_back(&ready, node);
        }
    for (struct list_node *node; (node = list_pop_front(&ready)) != NULL; served = true) {
        struct group_read *r = list_entry(node, struct group_read, link);
        r->done(r, 0);
    }
    return served;
}

void group_reads_end(struct group *g)
{
    for (struct list_node *node; (node = list_first(&g->work->reads)) != NULL;)
        fail(g, list_entry(node, struct group_read, link));
    group_reads_lose(g);
}

void group_reads_lose(struct group *g)
{
    for (struct list_node *node; (node = list_first(&g->work->reads_ready)) != NULL;)
        fail(g, list_entry(node, struct group_read, link));
}

/* A row whose time is over by our clock, but not yet by the log's: nothing was written since.
 * Whether an entry that brings the time can be had; reads wait for it. */
static bool time_wanted(struct group *g, const struct record *record)
{
    const struct shard *s = g->shard;
    if (!g->leads || !(record->flags & RECORD_EXPIRES) || record->expire_ms > group_now_ms(g))
        return false;
    uint64_t refused_us = g->work->clock_refused_us;
    if (refused_us != 0 && s->now_us - refused_us < GROUP_CLOCK_REFUSED_US)
        return false;
    g->clock_wanted = true;
    groups_busy(g->of, g);
    return true;
}

bool group_time_comes(struct group *g, uint64_t ms)
{
    time_wanted(g, &(struct record){.flags = RECORD_EXPIRES, .expire_ms = ms});
    return g->leads;
}

static inline int look(struct group *g, const struct key *key, bool reads,
                       struct record *ret_record)
{
    struct engine *e = g->shard->engine;
    struct record record;
    CHECK(key->partition == g->partition);
    int st = reads ? engine_get(e, key, &record) : engine_look(e, key, &record);
    if (st != 0)
        return st;
    if (!record_live(&record, hlc_wall_ms(g->applied_stamp)))
        return ST_NOTFOUND;
    if (time_wanted(g, &record))
        return ST_AGAIN;
    *ret_record = record;
    return 0;
}

int group_look(struct group *g, const struct key *key, struct record *ret_record)
{
    g->rows_used++;
    return look(g, key, false, ret_record);
}

int group_look_read(struct group *g, const struct key *key, struct record *ret_record)
{
    g->rows_used++;
    return look(g, key, true, ret_record);
}
