/* The comparison of a group's rows, led: who takes part, page after page, and who is right. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "group/group_scrub.h"
#include "node/metrics.h"

#define PAGE_BYTES   (256u << 10)
#define NARROW_BYTES (8u << 10) /* of a page in parts: so each may have another who is wrong */
#define PAGE_ROWS    20000      /* looked at, tombstones and expired ones too */
#define PAGE_COST    4096       /* of any page, in the bytes that the rate counts */
#define ASK_AGAIN_US 2000000    /* a message may be lost */
#define ANSWER_US    60000000   /* who has not answered then takes no part any more */
#define HAND_ON_US   2000000    /* a damaged leader looks for another one for so long */
#define UNHEARD_US   3000000 /* a replica that its leader did not hear for so long takes no part */
#define REBUILT_MS   5000 /* after a difference at the earliest: that replica is being replaced */

enum phase {
    PHASE_STANDS, /* all get their rows to stand at the index */
    PHASE_READS,  /* the leader's page */
    PHASE_ASKS,   /* the others' */
    PHASE_RESTS,  /* until the rate allows the next */
    PHASE_WRONG,  /* this replica is: it hands its leadership on, and stops */
};

struct peer {
    uint64_t id, node;
    bool away, answered, dropped, wrong; /* away: takes no part any more */
    struct engine_digest digest;
};

struct group_scrub_lead {
    enum phase phase;
    uint64_t due_us, deadline_us; /* something is to be done then; it is given up then */
    struct peer peers[RAFT_MEMBERS_MAX];
    unsigned count, voters; /* peers; voters: and the leader */
    uint64_t page;
    struct buffer from;   /* compared up to there */
    struct buffer narrow; /* a page that ends there differs: keyspace by keyspace; empty: none */
    struct engine_digest own;
    struct buffer end; /* of own */
    uint64_t rows, bytes;
    unsigned wrong; /* replicas that differ */
    uint64_t wrong_node;
    bool unjudged;
};

static struct node_part *part_of(const struct group *g)
{
    return &g->shard->node->parts[g->partition];
}

void group_scrub_lead_free(struct group_scrub *x)
{
    struct group_scrub_lead *l = x->lead;
    if (l == NULL)
        return;
    groups_scrub_over(x->group->of, false);
    buffer_free(&l->from);
    buffer_free(&l->narrow);
    buffer_free(&l->end);
    free(l);
    x->lead = NULL;
}

static void tell(struct group_scrub *x, const struct peer *peer, enum scrub_step step)
{
    const struct group_scrub_lead *l = x->lead;
    struct raft_message m = {.code = MESSAGE_SCRUB};
    m.scrub = (struct message_scrub){.step = (uint8_t)step, .index = x->index, .page = l->page};
    if (step == SCRUB_PAGE) {
        m.scrub.from = buffer_slice(&l->from);
        m.scrub.to = buffer_slice(&l->end);
        m.scrub.expired_ms = x->ask.expired_ms;
        m.scrub.bytes_max = l->own.bytes + 1;
    }
    group_scrub_send(x->group, peer->id, peer->node, &m);
}

static void tell_all(struct group_scrub *x, enum scrub_step step)
{
    for (unsigned i = 0; i < x->lead->count; i++) {
        const struct peer *peer = &x->lead->peers[i];
        if (step == SCRUB_OVER)
            tell(x, peer, peer->wrong ? SCRUB_WRONG : step); /* again: it may have been lost */
        else if (!peer->away && !peer->answered)
            tell(x, peer, step);
    }
}

static void enter(struct group_scrub *x, enum phase phase, uint64_t due_us, uint64_t deadline_us)
{
    uint64_t now_us = x->group->shard->now_us;
    x->lead->phase = phase;
    x->lead->due_us = now_us + due_us;
    x->lead->deadline_us = now_us + deadline_us;
}

/* --- its end --- */

static void note_result(const struct group_scrub *x)
{
    const struct group_scrub_lead *l = x->lead;
    struct scrub_found found = {.rows = l->rows,
                                .wrong = l->wrong,
                                .wrong_node = l->wrong_node,
                                .stays = l->unjudged,
                                .all = true};
    for (unsigned i = 0; i < l->count; i++)
        found.all = found.all && !l->peers[i].away;
    groups_scrub_note(x->group->of, x->group->partition, &found);
}

static void end_whole(struct group_scrub *x)
{
    struct groups *gs = x->group->of;
    log_event(LOG_DEBUG, "scrub_done",
              "group=%" PRIu32 " rows=%" PRIu64 " bytes=%" PRIu64 " wrong=%u", x->group->id,
              x->lead->rows, x->lead->bytes, x->lead->wrong);
    note_result(x);
    gs->counters.scrubs++;
    tell_all(x, SCRUB_OVER);
    group_scrub_end(x->group);
    groups_scrub_over(gs, true);
}

static void end_early(struct group_scrub *x)
{
    if (x->lead->wrong > 0)
        note_result(x);
    if (x->group->leads)
        tell_all(x, SCRUB_OVER);
    group_scrub_end(x->group);
}

/* --- who is right --- */

static bool same(const struct engine_digest *a, const struct engine_digest *b)
{
    return a->rows == b->rows && a->bytes == b->bytes && a->hash == b->hash;
}

/* The voters are still those that it began with: only then a majority of them is one. */
static bool voters_stay(const struct group_scrub *x)
{
    const struct raft_config *config = group_config(x->group);
    struct raft_status status;
    raft_status(x->group->raft, &status);
    bool stay = status.config_committed && !raft_config_joint(config) &&
                raft_config_voters(config) == x->lead->voters;
    for (unsigned i = 0; i < x->lead->count; i++)
        stay = stay && raft_config_votes(config, x->lead->peers[i].id);
    return stay;
}

/* What more than half of the voters have; NULL: there is no such thing. */
static const struct engine_digest *majority(const struct group_scrub_lead *l)
{
    for (unsigned i = 0; i <= l->count; i++) {
        const struct engine_digest *d = i == l->count ? &l->own : &l->peers[i].digest;
        unsigned have = same(d, &l->own);
        if (i < l->count && l->peers[i].away)
            continue;
        for (unsigned k = 0; k < l->count; k++)
            have += !l->peers[k].away && same(d, &l->peers[k].digest);
        if (have * 2 > l->voters)
            return d;
    }
    return NULL;
}

static void differs(struct group_scrub *x, uint64_t replica, uint64_t node,
                    const struct engine_digest *has, const struct engine_digest *right)
{
    const struct groups_cluster *of = x->group->of->options.of;
    const char *name = of != NULL ? of->name(x->group->shard, node) : NULL;
    log_event(LOG_ERROR, "scrub_differs",
              "name=%s group=%" PRIu32 " replica=%" PRIu64 " node=%016" PRIx64 " index=%" PRIu64
              " keyspace=%" PRIu32 " rows=%" PRIu64 " rows_of_majority=%" PRIu64 " do=%s",
              name != NULL ? name : "?", x->group->id, replica, node, x->index,
              bytes_get_be32(x->lead->from.data), has->rows, right->rows,
              "nothing: it is rebuilt from the others");
    x->lead->wrong++;
    x->lead->wrong_node = node;
    x->group->of->counters.scrub_differences++;
}

static void differs_unjudged(struct group_scrub *x)
{
    if (x->lead->unjudged)
        return;
    x->lead->unjudged = true;
    log_event(LOG_ERROR, "scrub_unjudged",
              "group=%" PRIu32 " index=%" PRIu64 " keyspace=%" PRIu32 " do=%s", x->group->id,
              x->index, bytes_get_be32(x->lead->from.data),
              "replicas differ and no majority has the same rows: compare what clients know with "
              "AT local GET at each node, and CLUSTER SCRUB again with three replicas or more");
    x->lead->wrong++;
    x->group->of->counters.scrub_differences++;
}

/* false: the comparison is over. */
static bool judge(struct group_scrub *x)
{
    struct group_scrub_lead *l = x->lead;
    if (!voters_stay(x)) {
        end_early(x);
        return false;
    }
    const struct engine_digest *found = majority(l);
    if (found == NULL) {
        differs_unjudged(x);
        return true;
    }
    const struct engine_digest right = *found;
    for (unsigned i = 0; i < l->count; i++) {
        struct peer *peer = &l->peers[i];
        if (peer->away || same(&peer->digest, &right))
            continue;
        differs(x, peer->id, peer->node, &peer->digest, &right);
        tell(x, peer, SCRUB_WRONG);
        peer->away = peer->wrong = true;
    }
    if (same(&l->own, &right))
        return true;
    differs(x, x->group->log.state.replica, x->group->of->options.node, &l->own, &right);
    note_result(x);
    enter(x, PHASE_WRONG, 0, HAND_ON_US);
    if (!group_transfer_to_fit(x->group))
        group_transfer(x->group, 0);
    return false;
}

/* --- pages --- */

static void set_name(struct buffer *to, uint32_t keyspace)
{
    uint8_t name[4];
    bytes_put_be32(name, keyspace);
    buffer_clear(to);
    buffer_append(to, name, sizeof(name));
}

/* The first keyspace from there on whose rows must be the same: one that is in use, that of its
 * nodes or its history, or the partition's own rows. */
static uint32_t keyspace_from(const struct node *node, uint32_t first)
{
    uint32_t found = first > ROW_KEYSPACE_OWN_FIRST ? first : ROW_KEYSPACE_OWN_FIRST;
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        uint32_t id = node_keyspace(node, db);
        if (id < first && id < ROW_KEYSPACE_IDS)
            id += ROW_KEYSPACE_NODES;
        if (id >= first && id < found)
            found = id;
        id = node->keyspaces.history[db] + ROW_KEYSPACE_NODES;
        if (id != ROW_KEYSPACE_NODES && id >= first && id < found)
            found = id;
    }
    return found;
}

/* Where the next page ends at the latest. */
static void page_limit(struct group_scrub *x, struct buffer *to)
{
    struct group_scrub_lead *l = x->lead;
    const struct node *node = x->group->shard->node;
    uint32_t keyspace = bytes_get_be32(l->from.data), first = keyspace_from(node, keyspace);
    set_name(to, ROW_KEYSPACE_META);
    if (l->narrow.len == 0)
        return;
    if (first > keyspace)
        set_name(&l->from, first);
    set_name(to, first < ROW_KEYSPACE_OWN_FIRST ? first + 1 : ROW_KEYSPACE_META);
    if (slice_compare(buffer_slice(&l->narrow), buffer_slice(to)) < 0) {
        buffer_clear(to);
        buffer_append_slice(to, buffer_slice(&l->narrow));
    }
}

static bool at_end(const struct group_scrub_lead *l)
{
    return bytes_get_be32(l->from.data) >= ROW_KEYSPACE_META;
}

static void next_page(struct group_scrub *x)
{
    struct group_scrub_lead *l = x->lead;
    BUFFER_AUTO struct buffer to = {0};
    if (at_end(l)) {
        end_whole(x);
        return;
    }
    page_limit(x, &to);
    if (l->narrow.len > 0 && slice_compare(buffer_slice(&l->from), buffer_slice(&l->narrow)) >= 0) {
        buffer_clear(&l->narrow);
        enter(x, PHASE_RESTS, 0, ANSWER_US);
        groups_busy(x->group->of, x->group);
        return;
    }
    uint64_t now_ms = x->group->shard->now_ms;
    const struct engine_digest_ask ask = {
        .from = buffer_slice(&l->from),
        .to = buffer_slice(&to),
        .expired_ms = now_ms > x->expired_ms ? now_ms : x->expired_ms,
        .bytes_max = l->narrow.len > 0 ? NARROW_BYTES : PAGE_BYTES,
        .looked_max = PAGE_ROWS,
    };
    for (unsigned i = 0; i < l->count; i++)
        l->peers[i].answered = false;
    enter(x, PHASE_READS, ANSWER_US, ANSWER_US);
    group_scrub_read(x, ++l->page, &ask);
}

void group_scrub_lead_read(struct group_scrub *x)
{
    struct group_scrub_lead *l = x->lead;
    if (l->phase != PHASE_READS)
        return;
    l->own = *engine_image_digest(x->image);
    buffer_clear(&l->end);
    buffer_append_slice(&l->end, l->own.end);
    enter(x, PHASE_ASKS, ASK_AGAIN_US, ANSWER_US);
    tell_all(x, SCRUB_PAGE);
}

static void compare(struct group_scrub *x)
{
    struct group_scrub_lead *l = x->lead;
    struct groups *gs = x->group->of;
    bool equal = true, dropped = group_scrub_dropped(x->group, buffer_slice(&l->from));
    for (unsigned i = 0; i < l->count; i++) {
        equal = equal && (l->peers[i].away || same(&l->peers[i].digest, &l->own));
        dropped |= !l->peers[i].away && l->peers[i].dropped;
    }
    if (!equal && l->narrow.len == 0) { /* the same once more, in parts */
        buffer_append_slice(&l->narrow, buffer_slice(&l->end));
        enter(x, PHASE_RESTS, 0, ANSWER_US);
        groups_busy(gs, x->group);
        return;
    }
    if (!equal && !dropped && !judge(x))
        return;
    l->rows += l->own.rows;
    l->bytes += l->own.bytes;
    gs->counters.scrub_rows += l->own.rows;
    buffer_clear(&l->from);
    buffer_append_slice(&l->from, buffer_slice(&l->end));
    uint64_t now_us = x->group->shard->now_us;
    uint64_t next_us = pace_take(&x->group->shard->node->scrubs, l->own.bytes + PAGE_COST, now_us);
    enter(x, PHASE_RESTS, next_us - now_us, next_us - now_us + ANSWER_US);
    if (next_us == now_us)
        groups_busy(gs, x->group);
}

/* --- the others --- */

void group_scrub_lead_answered(struct group_scrub *x, const struct raft_message *m)
{
    struct group_scrub_lead *l = x->lead;
    const struct message_scrub_result *r = &m->scrub_result;
    for (unsigned i = 0; i < l->count; i++) {
        struct peer *peer = &l->peers[i];
        if (peer->id != m->from)
            continue;
        peer->away |= r->state == SCRUB_AWAY;
        if (r->page != l->page || (l->phase != PHASE_STANDS && l->phase != PHASE_ASKS))
            break;
        peer->answered = true;
        peer->dropped = r->state == SCRUB_DROPPED;
        peer->digest = (struct engine_digest){.rows = r->rows, .bytes = r->bytes, .hash = r->hash};
    }
    groups_busy(x->group->of, x->group);
}

static bool heard(const struct group *g, uint64_t replica)
{
    uint64_t match, heard_us;
    return raft_progress(g->raft, replica, &match, &heard_us) == 0 &&
           heard_us + UNHEARD_US > g->shard->now_us;
}

static void look(const struct group_scrub *x, unsigned *ret_there, unsigned *ret_waiting)
{
    struct group_scrub_lead *l = x->lead;
    *ret_there = *ret_waiting = 0;
    for (unsigned i = 0; i < l->count; i++) {
        l->peers[i].away |= !l->peers[i].answered && !heard(x->group, l->peers[i].id);
        *ret_there += !l->peers[i].away;
        *ret_waiting += !l->peers[i].away && !l->peers[i].answered;
    }
}

/* Who has not answered takes no part any more. */
static void late(struct group_scrub *x)
{
    struct group_scrub_lead *l = x->lead;
    for (unsigned i = 0; i < l->count; i++)
        l->peers[i].away |= !l->peers[i].answered;
    enter(x, l->phase, ASK_AGAIN_US, ANSWER_US);
}

static void ask_again(struct group_scrub *x)
{
    struct group_scrub_lead *l = x->lead;
    if (x->index != 0)
        tell_all(x, l->phase == PHASE_ASKS ? SCRUB_PAGE : SCRUB_MARK);
    l->due_us = x->group->shard->now_us + ASK_AGAIN_US;
}

void group_scrub_lead_pass(struct group_scrub *x)
{
    struct group_scrub_lead *l = x->lead;
    struct group *g = x->group;
    uint64_t now_us = g->shard->now_us;
    unsigned there, waiting;
    if (l->phase == PHASE_WRONG) {
        if (!g->leads || now_us >= l->deadline_us)
            group_stop(g, ST_CORRUPT, "its rows are not those that a majority has");
        return;
    }
    bool asks = l->phase == PHASE_STANDS || l->phase == PHASE_ASKS;
    if (asks && now_us >= l->deadline_us && (x->stands || l->phase == PHASE_ASKS))
        late(x);
    look(x, &there, &waiting);
    if (!g->leads || there == 0 || now_us >= l->deadline_us) {
        end_early(x);
        return;
    }
    if (l->phase == PHASE_STANDS && x->stands && waiting == 0)
        next_page(x);
    else if (l->phase == PHASE_ASKS && waiting == 0)
        compare(x);
    else if (l->phase == PHASE_RESTS && now_us >= l->due_us)
        next_page(x);
    else if (asks && now_us >= l->due_us)
        ask_again(x);
}

/* --- the beginning --- */

bool group_scrub_wants_entry(const struct group *g)
{
    const struct group_scrub *x = g->rare != NULL ? g->rare->scrub : NULL;
    return x != NULL && x->lead != NULL && x->index == 0;
}

void group_scrub_proposed(struct group *g, uint64_t index)
{
    if (!group_scrub_wants_entry(g))
        return;
    g->rare->scrub->index = index;
    tell_all(g->rare->scrub, SCRUB_MARK);
}

void group_scrub_begin(struct group *g)
{
    const struct raft_config *config = group_config(g);
    struct group_scrub *x = group_scrub_new(g);
    if (x == NULL)
        return;
    struct group_scrub_lead *l = x->lead = mem_zalloc(sizeof(*l));
    l->voters = raft_config_voters(config);
    for (unsigned i = 0; i < config->count; i++) {
        const struct raft_member *m = &config->members[i];
        if (raft_config_votes(config, m->id) && m->id != g->log.state.replica)
            l->peers[l->count++] = (struct peer){.id = m->id, .node = m->node};
    }
    set_name(&l->from, 0);
    enter(x, PHASE_STANDS, ASK_AGAIN_US, ANSWER_US);
    g->of->scrub_leads = true;
    g->of->scrub_group = g->id;
    groups_busy(g->of, g);
}

/* Not before the replica that differed last time is there again. */
static bool rebuilt(const struct group *g)
{
    const struct node_part *part = part_of(g);
    const struct raft_config *config = group_config(g);
    bool well = g->shard->now_ms >= metrics_read(&part->scrub_ms) + REBUILT_MS;
    for (unsigned i = 0; i < config->count; i++) {
        uint64_t id = config->members[i].id;
        well = well && (id == g->log.state.replica || heard(g, id));
    }
    return well || metrics_read(&part->scrub_wrong) == 0;
}

bool group_scrub_fits(const struct group *g)
{
    struct raft_status status;
    if (!g->leads || g->partition == g->shard->node->partitions || !group_settled(g))
        return false;
    const struct raft_config *config = group_config(g);
    raft_status(g->raft, &status);
    return status.config_committed && !raft_config_joint(config) &&
           raft_config_voters(config) > 1 && raft_config_votes(config, g->log.state.replica) &&
           rebuilt(g);
}

uint64_t groups_scrub_due_us(const struct groups *gs)
{
    const struct group *g = gs->scrub_leads ? groups_find(gs, gs->scrub_group) : NULL;
    if (gs->scrub_more)
        return gs->shard->now_us;
    if (g == NULL || g->rare == NULL || g->rare->scrub == NULL || g->rare->scrub->lead == NULL)
        return UINT64_MAX;
    const struct group_scrub_lead *l = g->rare->scrub->lead;
    return l->due_us < l->deadline_us ? l->due_us : l->deadline_us;
}
