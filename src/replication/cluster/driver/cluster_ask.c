/* Between this node and those who know more of the cluster log, or less: commands go to who leads
 * it, states to who lacks them.
 *
 * A command waits until there is a leader: here, or another node that it has a link to and is sent
 * it. Who is sent one answers once: with the result, or that it does not lead, and who may. Frames
 * may be lost, and then there is no answer: such a command ends uncertain, it is never sent a
 * second time. Frames may also come twice: who gets one remembers the last ids.
 *
 * Who lacks a state asks one member after the other, at once when a frame or an answer names an
 * epoch that it does not have, else now and then.
 *
 * Each answer is the whole state, which grows with the members, and while partitions move all of
 * them ask for each epoch. So the pause between two requests grows with the members. It doubles
 * while no newer state comes: slow or distant nodes would otherwise send many copies of it. */
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "cluster/driver/cluster_inner.h"
#include "cluster/state/cluster_libraries.h"
#include "node/timing.h"

#define PULL_US            1000000
#define PULL_SOON_US       20000 /* when a newer epoch is known to be there */
#define PULL_MEMBER_US     2000  /* or this for each known node, if that is longer */
#define PULL_DOUBLINGS_MAX 3
#define RETRY_US           50000

enum outcome { OUTCOME_RESULT = 0, OUTCOME_NOT_LEADER = 1, OUTCOME_UNCERTAIN = 2 };

static void tell(struct cluster *c, uint64_t node, struct raft_message *m)
{
    m->group = c->group;
    groups_tell(cluster_groups(c), node, m);
}

static bool has_link(const struct cluster *c, uint64_t node)
{
    struct env *env = c->shard->env;
    return env->ops->link == NULL || env->ops->link(env, node) != 0;
}

/* --- states --- */

static uint64_t pull_from(struct cluster *c)
{
    if (c->heard_epoch > c->newest_epoch && c->heard_from != 0) {
        uint64_t from = c->heard_from;
        c->heard_from = 0; /* once; then whoever */
        return from;
    }
    unsigned count = 0;
    const struct ring_map *map = cluster_state_map(cluster_newest(c));
    const struct ring_member *members = map != NULL ? ring_map_members(map, &count) : NULL;
    for (unsigned i = 0; i < count + c->known_count; i++) {
        unsigned at = c->pull_next++ % (count + c->known_count);
        if (at < count && members[at].id != c->options.self)
            return members[at].id;
        const struct cluster_known *k = at < count ? NULL : &c->known[at - count];
        if (k != NULL && k->peer.node != c->options.self && k->meta.cluster == c->id)
            return k->peer.node;
    }
    return 0;
}

/* Between two requests, while a newer epoch is known. */
static uint64_t pull_pause_us(const struct cluster *c)
{
    uint64_t us = (uint64_t)c->known_count * PULL_MEMBER_US;
    us = us > PULL_SOON_US ? us : PULL_SOON_US;
    us <<= c->pulls_unanswered > 0 ? c->pulls_unanswered - 1 : 0;
    return us < PULL_US ? us : PULL_US;
}

void cluster_pull_turn(struct cluster *c)
{
    uint64_t now_us = c->shard->now_us;
    bool behind = c->heard_epoch > c->newest_epoch;
    if (sm_state(&c->phase) != CLUSTER_MEMBER ||
        (c->pulled_us != 0 && now_us < c->pulled_us + (behind ? pull_pause_us(c) : PULL_US)))
        return;
    c->pulled_us = now_us;
    c->pulls_unanswered += behind && c->pulls_unanswered <= PULL_DOUBLINGS_MAX;
    uint64_t from = pull_from(c);
    struct raft_message m = {.code = MESSAGE_CLUSTER_PULL,
                             .cluster_pull = {.epoch = c->newest_epoch}};
    if (from != 0 && !PLANTED(driver_state_not_pulled))
        tell(c, from, &m);
}

void cluster_heard_epoch(struct cluster *c, uint64_t from, uint64_t epoch)
{
    if (epoch <= c->newest_epoch || epoch > RING_EPOCH_MAX || c->id == 0 || c->refused_by_many)
        return;
    if (epoch > c->heard_epoch || c->heard_from == 0)
        c->heard_from = from;
    if (epoch > c->heard_epoch)
        c->heard_epoch = epoch;
    cluster_wake(c);
}

static void on_pull(struct cluster *c, uint64_t from, const struct message_cluster_pull *m)
{
    const struct ring_map *map = cluster_state_map(cluster_newest(c));
    /* The log was rebuilt without it. An older build would take the state, and drop its replicas.
     */
    bool left_behind = cluster_generation(m->epoch) < cluster_generation(c->newest_epoch) &&
                       map != NULL && ring_map_removed(map, from);
    if (c->newest_epoch > m->epoch && !left_behind)
        cluster_tell_state(c, from);
}

void cluster_tell_state(struct cluster *c, uint64_t node)
{
    struct raft_message answer = {.code = MESSAGE_CLUSTER_STATE,
                                  .cluster_state = {.epoch = c->newest_epoch,
                                                    .leader = cluster_log_leader(c),
                                                    .state = buffer_slice(&c->newest)}};
    if (!cluster_reseed_hides(c, node))
        tell(c, node, &answer);
}

/* A node that was away when it was removed may have writes that no other node has. Its replicas
 * stay as long as it goes by a state in which they are its own, and a start with found-anew gives
 * them back. A node that knew that it was to leave has handed them over, unless they were given up.
 */
static bool keeps_rows(const struct cluster *c, const struct cluster_state *news)
{
    const struct ring_map *map = cluster_state_map(cluster_newest(c));
    const struct ring_member *self = map != NULL ? ring_map_member(map, c->options.self) : NULL;
    if (!ring_map_removed(cluster_state_map(news), c->options.self) ||
        (map != NULL && ring_map_removed(map, c->options.self)))
        return false;
    return self == NULL || self->state < RING_LEAVING || cluster_return_keeps(c, news);
}

/* Whether `later` has the higher epoch, but older voters. One log gives no such pair: a copy of a
 * founder has made `later` on its own. */
static bool is_forked(const struct cluster_state *later, const struct cluster_state *earlier)
{
    uint64_t later_voters, earlier_voters;
    cluster_state_voters(later, &later_voters);
    cluster_state_voters(earlier, &earlier_voters);
    return cluster_state_epoch(later) >= cluster_state_epoch(earlier) &&
           later_voters < earlier_voters && cluster_state_id(later) == cluster_state_id(earlier) &&
           !PLANTED(outdated_log_leads);
}

/* Returns false unless one of the two nodes is such a copy. That one has to start empty. */
static bool meets_fork(struct cluster *c, uint64_t from, const struct cluster_state *theirs)
{
    if (is_forked(theirs, cluster_newest(c))) {
        cluster_tell_state(c, from);
        c->heard_epoch = 0;
        return true;
    }
    if (!is_forked(cluster_newest(c), theirs))
        return false;
    if (!c->refused_by_many)
        cluster_say(c, "cluster_forked",
                    "the data directory is an older copy, and the cluster was changed on it before "
                    "the other members were found: remove this node, and let it join again empty");
    cluster_removed_for_good(c);
    return true;
}

static void on_state(struct cluster *c, uint64_t from, const struct message_cluster_state *m)
{
    struct cluster_state *state;
    cluster_spread_heard(c, from, m->epoch);
    if (m->leader != 0)
        c->leader_hint = m->leader;
    bool is_newer = m->epoch > c->newest_epoch;
    bool may_be_fork = cluster_group(c) != NULL && group_always_alone(cluster_group(c));
    if ((!is_newer && !may_be_fork) || cluster_state_decode(m->state, &state) != 0)
        return;
    const struct ring_map *map = cluster_state_map(state);
    bool fits = cluster_state_id(state) == c->id && map != NULL &&
                ring_map_partitions(map) == c->shard->node->partitions &&
                !meets_fork(c, from, state) && is_newer;
    bool excluded = fits && cluster_reseed_excludes(c, state);
    fits = fits && !excluded && !cluster_reseed_refuses(c, state);
    if (fits)
        cluster_libraries_note(c->shard->node, state);
    if (excluded || (fits && keeps_rows(c, state)))
        cluster_removed_for_good(c);
    else if (fits)
        cluster_newest_take(c, m->state, cluster_state_epoch(state));
    cluster_state_free(state);
}

/* --- own commands --- */

static void end_here(struct env_task *task, struct shard *on)
{
    struct cluster_proposal *p = container_of(task, struct cluster_proposal, task);
    buffer_free(&p->command);
    p->done(p, p->st, &p->result);
}

static void finish(struct cluster *c, struct cluster_proposal *p, int st)
{
    list_remove(&p->link);
    p->st = st;
    p->task.run = end_here;
    if (p->home == c->shard)
        end_here(&p->task, p->home);
    else
        CHECK(c->shard->env->ops->post(c->shard->env, p->home->id, &p->task, true));
}

static void later(struct cluster *c, struct cluster_proposal *p)
{
    p->asked = 0;
    p->retry_us = c->shard->now_us + RETRY_US;
}

static void entry_done(struct group_proposal *entry, int st, struct slice result)
{
    struct cluster_proposal *p = container_of(entry, struct cluster_proposal, entry);
    struct cluster *c = p->home->node->cluster;
    if (st == 0)
        st = cluster_result_decode(result, &p->result);
    if (st == 0 || st == ST_UNCERTAIN || st == ST_PROTOCOL)
        finish(c, p, st == ST_PROTOCOL ? ST_UNCERTAIN : st);
    else
        later(c, p);
}

/* Who may lead: as known, else one voter after the other. */
static uint64_t guess(struct cluster *c)
{
    uint64_t epoch, leader = cluster_log_leader(c);
    const struct ring_set *voters = cluster_state_voters(cluster_newest(c), &epoch);
    if (leader != 0 || voters->count == 0)
        return leader;
    return voters->list[c->ask_next++ % voters->count].node;
}

static bool leads_log(const struct cluster *c)
{
    return cluster_group(c) != NULL && group_leads(cluster_group(c)) &&
           !cluster_return_log_behind(c);
}

static void ask(struct cluster *c, struct cluster_proposal *p)
{
    struct group *g = cluster_group(c);
    if (leads_log(c)) {
        p->entry.done = entry_done;
        p->asked = c->options.self;
        if (group_propose(g, &p->entry, buffer_slice(&p->command)) != 0)
            later(c, p);
        return;
    }
    uint64_t leader = guess(c);
    if (leader == 0 || leader == c->options.self) {
        later(c, p);
        return;
    }
    if (!has_link(c, leader)) {
        if (c->leader_hint == leader)
            c->leader_hint = 0;
        later(c, p);
        return;
    }
    struct raft_message m = {
        .code = MESSAGE_CLUSTER_PROPOSE,
        .cluster_propose = {.id = p->id, .command = buffer_slice(&p->command)}};
    p->asked = leader;
    tell(c, leader, &m);
}

void cluster_proposal_arrived(struct cluster *c, struct cluster_proposal *p)
{
    list_node_init(&p->link);
    p->id = c->shard->env->ops->random(c->shard->env) | 1;
    p->due_us = c->shard->now_us + timing_wait_us(c->shard->node, CLUSTER_ASK_US);
    p->retry_us = p->asked = 0;
    list_push_back(&c->waiting, &p->link);
    cluster_wake(c);
}

static void on_result(struct cluster *c, uint64_t from, const struct message_cluster_result *m)
{
    struct cluster_result result = {0};
    if (m->leader != 0)
        c->leader_hint = m->leader;
    if (m->id == 0) { /* nobody asked: this node is refused as a member */
        if (m->outcome == OUTCOME_RESULT && cluster_result_decode(m->result, &result) == 0)
            cluster_say(c, "cluster_refused", result.why);
        return;
    }
    list_foreach_safe (node, spare, &c->waiting) {
        struct cluster_proposal *p = list_entry(node, struct cluster_proposal, link);
        if (p->id != m->id || p->asked != from || from == c->options.self)
            continue;
        if (m->outcome == OUTCOME_NOT_LEADER) {
            if (m->leader == 0 && c->leader_hint == from)
                c->leader_hint = 0;
            p->id += 2; /* that node would drop the same id as a duplicate. Ids stay odd */
            later(c, p);
        } else if (m->outcome == OUTCOME_RESULT &&
                   cluster_result_decode(m->result, &p->result) == 0) {
            finish(c, p, 0);
        } else {
            finish(c, p, ST_UNCERTAIN);
        }
        return;
    }
}

/* --- commands of other nodes --- */

static void answer(struct cluster *c, uint64_t node, uint64_t id, enum outcome outcome,
                   struct slice result)
{
    struct raft_message m = {.code = MESSAGE_CLUSTER_RESULT,
                             .cluster_result = {.id = id,
                                                .outcome = (uint8_t)outcome,
                                                .leader = cluster_log_leader(c),
                                                .result = result}};
    tell(c, node, &m);
}

static void inbound_free(struct cluster_inbound *in)
{
    buffer_free(&in->result);
    free(in);
}

/* A node that has just started may send a command before this one has a link to it. The answer
 * waits for that link, as long as the sender waits for the answer. */
static void inbound_answer(struct cluster_inbound *in)
{
    struct cluster *c = in->of;
    if (!has_link(c, in->from) && c->shard->now_us < in->due_us)
        return;
    answer(c, in->from, in->id,
           in->st == 0              ? OUTCOME_RESULT
           : in->st == ST_UNCERTAIN ? OUTCOME_UNCERTAIN
                                    : OUTCOME_NOT_LEADER,
           buffer_slice(&in->result));
    list_remove(&in->link);
    c->inbound_count--;
    inbound_free(in);
}

static void inbound_done(struct group_proposal *entry, int st, struct slice result)
{
    struct cluster_inbound *in = container_of(entry, struct cluster_inbound, entry);
    in->ended = true;
    in->st = st;
    buffer_append(&in->result, result.data, result.len);
    inbound_answer(in);
}

static bool seen_before(struct cluster *c, uint64_t from, uint64_t id)
{
    for (unsigned i = 0; i < CLUSTER_INBOUND_MAX; i++) {
        if (c->seen_ids[i].from == from && c->seen_ids[i].id == id)
            return true;
    }
    c->seen_ids[c->seen_next].from = from;
    c->seen_ids[c->seen_next].id = id;
    c->seen_next = (c->seen_next + 1) % CLUSTER_INBOUND_MAX;
    return false;
}

static void on_propose(struct cluster *c, uint64_t from, const struct message_cluster_propose *m)
{
    struct group *g = cluster_group(c);
    if (m->id == 0 || seen_before(c, from, m->id))
        return;
    if (c->inbound_count == CLUSTER_INBOUND_MAX) {
        answer(c, from, m->id, OUTCOME_NOT_LEADER, slice_make(NULL, 0));
        return;
    }
    struct cluster_inbound *in = mem_zalloc(sizeof(*in));
    in->of = c;
    in->from = from;
    in->id = m->id;
    in->due_us = c->shard->now_us + timing_wait_us(c->shard->node, CLUSTER_ASK_US);
    in->entry.done = inbound_done;
    list_push_back(&c->inbound, &in->link);
    c->inbound_count++;
    if (!leads_log(c) || group_propose(g, &in->entry, m->command) != 0)
        inbound_done(&in->entry, ST_CLOSED, slice_make(NULL, 0));
}

/* --- both --- */

/* It was sent, or is in the log of this node, and may be committed yet. */
static void give_up(struct cluster *c, struct cluster_proposal *p)
{
    if (p->asked == c->options.self)
        group_cancel(&p->entry);
    else if (p->asked == c->leader_hint)
        c->leader_hint = 0; /* he may be gone for good: the next one asks others */
    finish(c, p, ST_UNCERTAIN);
}

/* A leader without a majority does not know that: nothing waits for ever there, either. */
void cluster_asks_turn(struct cluster *c)
{
    uint64_t now_us = c->shard->now_us;
    list_foreach_safe (node, spare, &c->waiting) {
        struct cluster_proposal *p = list_entry(node, struct cluster_proposal, link);
        if (p->asked == 0 && now_us >= p->due_us) {
            c->leader_hint = 0; /* two former voters may each name the other as the leader */
            finish(c, p, ST_CLOSED);
        } else if (now_us >= p->due_us) {
            give_up(c, p);
        } else if (p->asked == 0 && now_us >= p->retry_us) {
            ask(c, p);
        }
    }
    list_foreach_safe (node, spare, &c->inbound) {
        struct cluster_inbound *in = list_entry(node, struct cluster_inbound, link);
        if (in->ended) {
            inbound_answer(in);
        } else if (now_us >= in->due_us) {
            group_cancel(&in->entry);
            inbound_done(&in->entry, ST_UNCERTAIN, slice_make(NULL, 0));
        }
    }
}

void cluster_tell_refusal(struct cluster *c, uint64_t node, const struct cluster_result *result)
{
    BUFFER_AUTO struct buffer bytes = {0};
    cluster_result_encode(&bytes, result);
    answer(c, node, 0, OUTCOME_RESULT, buffer_slice(&bytes));
}

void cluster_message(struct cluster *c, uint64_t from, const struct raft_message *message)
{
    if (c->id == 0)
        return;
    switch (message->code) {
    case MESSAGE_CLUSTER_PULL:
        on_pull(c, from, &message->cluster_pull);
        break;
    case MESSAGE_CLUSTER_STATE:
        on_state(c, from, &message->cluster_state);
        break;
    case MESSAGE_CLUSTER_PROPOSE:
        on_propose(c, from, &message->cluster_propose);
        break;
    case MESSAGE_CLUSTER_RESULT:
        on_result(c, from, &message->cluster_result);
        break;
    case MESSAGE_CLUSTER_SURVEY:
    case MESSAGE_CLUSTER_REPORT:
        cluster_rebuild_log_message(c, from, message);
        break;
    case MESSAGE_CLUSTER_SIZES:
        cluster_sizes_heard(c, from, message->cluster_sizes.body);
        break;
    default:
        break;
    }
}

/* The group that their entries were proposed to is gone already. */
void cluster_asks_free(struct cluster *c)
{
    for (struct list_node *node; (node = list_pop_front(&c->inbound)) != NULL;)
        inbound_free(list_entry(node, struct cluster_inbound, link));
    for (struct list_node *node; (node = list_pop_front(&c->waiting)) != NULL;) {
        struct cluster_proposal *p = list_entry(node, struct cluster_proposal, link);
        buffer_free(&p->command);
        free(p->orphan);
    }
}
