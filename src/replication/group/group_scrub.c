/* A replica's part in the comparison of its group's rows, whoever leads that. */
#include "group/group_scrub.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "base/status.h"
#include "group/group_repair.h"

/* Keyspace, key, and what ends a range behind it. */
#define NAME_BYTES_MAX (4 + KEY_BYTES_MAX + 1)

static struct group_scrub *scrub_of(const struct group *g)
{
    return g->rare != NULL ? g->rare->scrub : NULL;
}

struct group_scrub *group_scrub_new(struct group *g)
{
    struct groups *gs = g->of;
    group_scrub_end(g);
    if (gs->scrubs == SCRUB_REPLICAS_MAX)
        return NULL;
    struct group_scrub *x = group_rare(g)->scrub = mem_zalloc(sizeof(*x));
    x->group = g;
    x->used_us = g->shard->now_us;
    list_node_init(&x->link);
    gs->scrubs++;
    return x;
}

void group_scrub_end(struct group *g)
{
    struct group_scrub *x = scrub_of(g);
    if (x == NULL)
        return;
    g->rare->scrub = NULL;
    g->of->scrubs--;
    group_scrub_lead_free(x);
    engine_image_free(x->image);
    list_remove(&x->link);
    buffer_free(&x->from);
    buffer_free(&x->to);
    free(x);
}

void group_scrub_upkeep(struct group *g)
{
    struct group_scrub *x = scrub_of(g);
    if (x != NULL && x->lead == NULL && g->shard->now_us - x->used_us >= SCRUB_IDLE_US)
        group_scrub_end(g);
}

/* --- the rows at one index --- */

bool group_scrub_holds(const struct group *g)
{
    const struct group_scrub *x = scrub_of(g);
    return x != NULL && x->image == NULL && x->index != 0 && x->index == g->applied;
}

void group_scrub_applied(struct group *g)
{
    struct group_scrub *x = scrub_of(g);
    if (group_scrub_holds(g) && !list_linked(&x->link))
        list_push_back(&g->of->scrub_marked, &x->link);
}

static void moved(void *ctx)
{
    struct group *g = ctx;
    groups_busy(g->of, g);
}

static void answer(struct group_scrub *x, enum scrub_state state)
{
    const struct engine_digest *d = x->image != NULL ? engine_image_digest(x->image) : NULL;
    struct raft_message m = {.code = MESSAGE_SCRUB_RESULT};
    m.scrub_result = (struct message_scrub_result){
        .state = (uint8_t)state,
        .index = x->index,
        .page = x->page,
        .rows = d != NULL ? d->rows : 0,
        .bytes = d != NULL ? d->bytes : 0,
        .hash = d != NULL ? d->hash : 0,
    };
    group_scrub_send(x->group, x->leader, x->leader_node, &m);
}

/* It takes no part any more. */
static void give_up(struct group_scrub *x)
{
    if (x->lead == NULL)
        answer(x, SCRUB_AWAY);
    group_scrub_end(x->group);
}

void groups_scrub_freeze(struct groups *gs)
{
    struct shard *s = gs->shard;
    for (struct list_node *node; (node = list_pop_front(&gs->scrub_marked)) != NULL;) {
        struct group_scrub *x = list_entry(node, struct group_scrub, link);
        struct group *g = x->group;
        const struct engine_image_options options = {
            .partition = g->partition, .moved = moved, .ctx = g};
        x->expired_ms = hlc_wall_ms(g->applied_stamp);
        if (engine_image_create(s->engine, &options, s->lsn, &x->image) != 0)
            give_up(x);
        groups_busy(gs, g); /* the entries behind it */
    }
}

/* --- pages --- */

/* Rows leave by what this shard's view says; the node's map hears of it a moment later. */
bool group_scrub_dropped(const struct group *g, struct slice name)
{
    uint32_t keyspace = name.len >= 4 ? bytes_get_be32(name.data) : 0;
    const struct groups_cluster *of = g->of->options.of;
    return keyspace < ROW_KEYSPACE_OWN_FIRST && (node_keyspace_dropped(g->shard->node, keyspace) ||
                                                 (of != NULL && of->dropped(g->shard, keyspace)));
}

void group_scrub_read(struct group_scrub *x, uint64_t page, const struct engine_digest_ask *ask)
{
    x->page = page;
    x->ask = *ask;
    buffer_clear(&x->from);
    buffer_append_slice(&x->from, ask->from);
    buffer_clear(&x->to);
    buffer_append_slice(&x->to, ask->to);
    x->ask.from = buffer_slice(&x->from);
    x->ask.to = buffer_slice(&x->to);
    x->wanted = true;
    groups_busy(x->group->of, x->group);
}

static void answer_page(struct group_scrub *x)
{
    bool dropped = group_scrub_dropped(x->group, buffer_slice(&x->from));
    answer(x, dropped ? SCRUB_DROPPED : SCRUB_HAS);
}

/* What was asked for is there. */
static void came(struct group_scrub *x)
{
    x->reading = false;
    x->stands = true;
    if (x->lead != NULL)
        group_scrub_lead_read(x);
    else
        answer_page(x);
}

void group_scrub_pass(struct group *g)
{
    struct group_scrub *x = scrub_of(g);
    int st = x != NULL && x->image != NULL ? engine_image_status(x->image) : ST_AGAIN;
    if (x == NULL)
        return;
    if (st == ST_CORRUPT && !group_damage_marked(g, group_engine_partition(g)->generation)) {
        group_damaged(g, st);
        return;
    }
    if (st != 0 && st != ST_AGAIN) {
        give_up(x);
        return;
    }
    if (st == 0 && (x->reading || !x->stands))
        came(x);
    if (st == 0 && x->wanted) {
        x->wanted = false;
        x->reading = true;
        engine_image_read(x->image, &x->ask);
    }
    if (x->lead != NULL)
        group_scrub_lead_pass(x);
}

/* --- messages --- */

void group_scrub_send(struct group *g, uint64_t to, uint64_t node, struct raft_message *m)
{
    m->group = g->id;
    m->to = to;
    m->from = g->log.state.replica;
    m->term = raft_term(g->raft);
    groups_send(g->of, node, m);
}

static void mark(struct group *g, uint64_t node, const struct raft_message *m)
{
    struct group_scrub *x = scrub_of(g), away = {.group = g};
    if (x != NULL && x->index == m->scrub.index) { /* asked again */
        if (x->stands)
            answer(x, SCRUB_HAS);
        return;
    }
    x = g->applied <= m->scrub.index && !group_repair_pauses(g) ? group_scrub_new(g) : NULL;
    if (x == NULL)
        x = &away;
    x->index = m->scrub.index;
    x->leader = m->from;
    x->leader_node = node;
    if (x == &away)
        answer(x, SCRUB_AWAY);
    groups_busy(g->of, g);
}

static void page(struct group_scrub *x, const struct message_scrub *ask)
{
    if (!x->stands || x->reading || x->wanted || ask->page < x->page ||
        ask->from.len > NAME_BYTES_MAX || ask->to.len > NAME_BYTES_MAX)
        return;
    const struct engine_digest_ask read = {
        .from = ask->from,
        .to = ask->to,
        .expired_ms = ask->expired_ms,
        .bytes_max = ask->bytes_max,
    };
    if (ask->page == x->page)
        answer_page(x);
    else
        group_scrub_read(x, ask->page, &read);
}

void group_scrub_message(struct group *g, uint64_t node, const struct raft_message *m)
{
    struct group_scrub *x = scrub_of(g);
    if (m->term != raft_term(g->raft))
        return;
    if (m->code == MESSAGE_SCRUB_RESULT) {
        if (x != NULL && x->lead != NULL && x->index == m->scrub_result.index)
            group_scrub_lead_answered(x, m);
        return;
    }
    if (m->from != raft_leader(g->raft) || g->leads)
        return;
    if (m->scrub.step == SCRUB_MARK) {
        mark(g, node, m);
        return;
    }
    if (x == NULL || x->index != m->scrub.index)
        return;
    x->used_us = g->shard->now_us;
    if (m->scrub.step == SCRUB_PAGE)
        page(x, &m->scrub);
    else if (m->scrub.step == SCRUB_WRONG)
        group_stop(g, ST_CORRUPT, "its rows are not those that a majority has");
    else
        group_scrub_end(g);
}
