#include "cluster/driver/cluster_heal.h"

#include "base/bytes.h"
#include "base/logger.h"
#include "base/planted.h"
#include "base/reader.h"
#include "cluster/driver/cluster_vacant.h"
#include "cluster/state/cluster_private.h"
#include "cluster/status/cluster_health.h"
#include "cluster/view/cluster_look.h"
#include "group/group_copy.h"
#include "group/group_heal.h"
#include "group/quorums.h"
#include "store/engine_install.h"
#include "store/tier_damage.h"
#include "wire/sizes_formats.h"

#define BODY_BYTES 11
#define STEP_US    500000   /* between two messages, handovers or proposals for a partition */
#define VALID_US   3000000  /* of a message */
#define DOUBT_US   60000000 /* for a live owner to find its damage again */
#define LEAD_US    30000000 /* of each leader, while all replicas may be damaged */
#define BLOCKED_US 3000000  /* the same for one that can't apply the next entry */

static bool is_recent(const struct shard *s, uint64_t us)
{
    return us != 0 && s->now_us < us + VALID_US;
}

/* The cluster log's voters count as its owners. A place that is not in use has none. */
static struct ring_row row_of(const struct shard *s, unsigned place)
{
    struct ring_row row = {0};
    if (place == s->node->partitions)
        row.owners = *cluster_state_voters(s->view->state, &row.epoch);
    else if (place < cluster_view_places(s->view) && cluster_view_row(s->view, place) != NULL)
        row = *cluster_view_row(s->view, place);
    return row;
}

static bool is_owner(const struct shard *s, unsigned place, uint64_t node)
{
    const struct ring_row row = row_of(s, place);
    return ring_set_has_node(&row.owners, node);
}

static struct node_said *said_find(const struct shard *s, unsigned place, uint64_t node)
{
    struct node_said *said = s->node->parts[place].heal.said;
    for (unsigned i = 0; i < RING_REPLICAS_MAX; i++)
        if (DAMAGE_GET(said[i].node) == node)
            return &said[i];
    return NULL;
}

/* Returns NULL if nothing was heard of that other owner. */
static struct node_said *said_of(const struct shard *s, unsigned place, uint64_t node)
{
    struct node_said *said = node != s->view->self ? said_find(s, place, node) : NULL;
    return said != NULL && is_owner(s, place, node) ? said : NULL;
}

bool cluster_heal_said(const struct shard *s, unsigned place, uint64_t node)
{
    const struct node_said *said = said_of(s, place, node);
    return said != NULL && is_recent(s, DAMAGE_GET(said->damaged_us));
}

bool cluster_heal_unfit(const struct shard *s, unsigned place, uint64_t node)
{
    const struct node_said *said = said_of(s, place, node);
    return said != NULL && is_recent(s, DAMAGE_GET(said->unfit_us));
}

bool cluster_heal_has_backlog(const struct shard *s, unsigned place, uint64_t node)
{
    const struct node_said *said = said_of(s, place, node);
    return said != NULL && is_recent(s, DAMAGE_GET(said->backlog_us));
}

/* A BACKLOG takes back nothing that was said of the same node. A quorum replica is no owner at the
 * moment when it has healed. */
static void note(const struct shard *s, unsigned place, uint64_t node, uint8_t what)
{
    CHECK(place < s->node->places);
    struct node_said *said = said_find(s, place, node), *all = s->node->parts[place].heal.said;
    if (!is_owner(s, place, node) && (said == NULL || what != SIZES_FORMAT_BEHIND))
        return;
    for (unsigned i = 0; said == NULL && i < RING_REPLICAS_MAX; i++)
        if (!is_owner(s, place, DAMAGE_GET(all[i].node)))
            said = &all[i];
    if (said == NULL) /* two shards have noted one node at once */
        return;
    if (what != SIZES_FORMAT_BACKLOG || DAMAGE_GET(said->node) != node) {
        DAMAGE_SET(said->damaged_us, what == SIZES_FORMAT_DAMAGED ? s->now_us : 0);
        DAMAGE_SET(said->unfit_us, what != SIZES_FORMAT_BACKLOG ? s->now_us : 0);
    }
    DAMAGE_SET(said->backlog_us, what == SIZES_FORMAT_BACKLOG ? s->now_us : 0);
    DAMAGE_SET(said->node, node);
}

void cluster_heal_heard(struct cluster *c, uint64_t from, struct slice body)
{
    const struct shard *s = c->shard;
    struct reader in = {.left = body};
    uint8_t what = reader_u8(&in);
    unsigned place = reader_u16(&in);
    uint64_t detail = reader_u64(&in);
    if (body.len != BODY_BYTES || (s->node->damage == NULL && what != SIZES_FORMAT_BACKLOG) ||
        !cluster_view_clustered(s->view) || place >= s->node->places)
        return;
    struct node_heal *heal = &s->node->parts[place].heal;
    if (what == SIZES_FORMAT_DAMAGED || what == SIZES_FORMAT_BEHIND || what == SIZES_FORMAT_BACKLOG)
        note(s, place, from, what);
    bool asks = what == SIZES_FORMAT_DAMAGED && cluster_view_quorum(s->view, place);
    if ((asks || what == SIZES_FORMAT_REREAD) && is_owner(s, place, s->view->self)) {
        DAMAGE_SET(heal->asked_us, s->now_us);
        DAMAGE_SET(s->node->damage->used, true);
    } else if (what == SIZES_FORMAT_OUTDATED && is_owner(s, place, from)) {
        note(s, place, detail, SIZES_FORMAT_DAMAGED);
    } else if (what == SIZES_FORMAT_SOUND) {
        DAMAGE_SET(heal->sound_node, from);
        DAMAGE_SET(heal->sound_epoch, detail);
        DAMAGE_SET(heal->sound_us, s->now_us);
    }
}

static void tell_node(const struct shard *s, uint8_t what, unsigned place, uint64_t node,
                      uint64_t detail)
{
    uint8_t body[BODY_BYTES] = {what};
    struct raft_message m = {.code = MESSAGE_CLUSTER_SIZES, .group = s->node->partitions};
    bytes_put_u16(body + 1, (uint16_t)place);
    bytes_put_u64(body + 3, detail);
    m.cluster_sizes.body = slice_make(body, sizeof(body));
    if (node != s->view->self)
        groups_tell(s->node->groups[s->id], node, &m);
}

static void tell(const struct shard *s, uint8_t what, unsigned place, const struct ring_row *row,
                 uint64_t detail)
{
    const struct ring_set voters = row_of(s, s->node->partitions).owners;
    for (unsigned i = 0; i < row->owners.count; i++)
        tell_node(s, what, place, row->owners.list[i].node, detail);
    for (unsigned i = 0;
         what != SIZES_FORMAT_SOUND && what != SIZES_FORMAT_BACKLOG && i < voters.count; i++)
        if (!ring_set_has_node(&row->owners, voters.list[i].node))
            tell_node(s, what, place, voters.list[i].node, detail);
}

void cluster_heal_tell_backlog(const struct shard *s, unsigned place)
{
    CHECK(place < s->node->places);
    struct node_heal *heal = &s->node->parts[place].heal;
    if (s->now_us < heal->backlog_us || !cluster_view_clustered(s->view))
        return;
    const struct ring_row row = row_of(s, place);
    heal->backlog_us = s->now_us + STEP_US;
    tell(s, SIZES_FORMAT_BACKLOG, place, &row, row.epoch);
}

/* Whether this node has the quorum replica that the row names, with the partition's rows. */
static bool takes_part(const struct shard *s, unsigned place, const struct ring_row *row)
{
    struct quorum *q = quorums_find(s->node->groups[s->id], place);
    return q != NULL && quorum_id(q) == ring_set_replica(&row->owners, s->view->self) &&
           quorum_replica(q) != NULL && !replica_lacks(quorum_replica(q));
}

/* --- moves --- */

static bool has_damage(const struct shard *s, unsigned place, uint64_t node)
{
    const struct cluster_facts f = {.view = s->view, .node = s->node};
    const struct tier_damage *own = node == s->view->self ? s->node->damage : NULL;
    return cluster_unwritable(&f, node) || cluster_heal_said(s, place, node) ||
           (own != NULL && DAMAGE_GET(own->parts[place].below) != 0);
}

/* Whether the owner has stopped saying that it is damaged, and has not said that it has healed. */
static bool is_in_doubt(const struct shard *s, unsigned place, uint64_t node)
{
    const struct node_said *said = said_of(s, place, node);
    uint64_t us = said != NULL ? DAMAGE_GET(said->damaged_us) : 0;
    return us != 0 && !is_recent(s, us) &&
           (s->now_us < us + DOUBT_US || !cluster_look_live(s->view, node));
}

/* A new replica counts as whole, since no move ends before it has all rows. */
uint64_t cluster_heal_keeper(const struct shard *s, unsigned place, const struct ring_set *to)
{
    CHECK(place < s->node->places);
    bool any_damaged = false;
    if ((PLANTED(move_drops_whole_copy) && !cluster_view_quorum(s->view, place)) ||
        (PLANTED(quorum_move_drops_whole_copy) && cluster_view_quorum(s->view, place)))
        return 0;
    for (unsigned i = 0; i < to->count; i++) {
        uint64_t node = to->list[i].node;
        if (has_damage(s, place, node) || is_in_doubt(s, place, node))
            any_damaged = true;
        else if (cluster_look_live(s->view, node))
            return 0;
    }
    const struct ring_row row = row_of(s, place);
    uint64_t keeper = 0;
    for (unsigned i = 0; any_damaged && i < row.owners.count; i++) {
        uint64_t node = row.owners.list[i].node;
        const struct ring_member *m = ring_map_member(cluster_state_map(s->view->state), node);
        if (m == NULL || m->state == RING_REMOVING || ring_set_has_node(to, node) ||
            has_damage(s, place, node))
            continue;
        keeper = node;
        if (cluster_look_live(s->view, node) && !is_in_doubt(s, place, node))
            break;
    }
    return keeper;
}

/* Whether the move only drops this leader, while a repair makes progress. The leader is the usual
 * donor. Without it the copy would start again, and stall the writers of the smaller group. */
static bool ends_repair(const struct shard *s, unsigned place, const struct ring_row *row)
{
    const struct group *g = groups_find(s->node->groups[s->id], place);
    uint64_t self = s->view->self;
    bool repairs = false;
    if (g == NULL || !group_leads(g) || row->other.count + 1 != row->owners.count ||
        !cluster_look_live(s->view, self) || has_damage(s, place, self))
        return false;
    for (unsigned i = 0; i < row->other.count; i++) {
        const struct ring_replica *r = &row->other.list[i];
        struct group_copy copy;
        if (r->node == self || !ring_set_has_node(&row->owners, r->node))
            return false;
        repairs |= group_copy(g, r->id, &copy) && copy.kind == GROUP_COPY_REPAIR && copy.moves;
    }
    return repairs && !PLANTED(move_drops_whole_copy);
}

uint64_t cluster_heal_move_waits(const struct shard *s, unsigned place)
{
    const struct ring_row row = row_of(s, place);
    if (row.stage == RING_SETTLED || row.stage == RING_CLEANUP || row.stage == RING_REBUILD)
        return 0;
    return ends_repair(s, place, &row) ? s->view->self : cluster_heal_keeper(s, place, &row.other);
}

void cluster_heal_recheck(const struct shard *s, unsigned place)
{
    const struct ring_row row = row_of(s, place);
    for (unsigned i = 0; i < row.owners.count; i++) {
        uint64_t node = row.owners.list[i].node;
        struct node_said *said = said_of(s, place, node);
        if (said == NULL || !is_in_doubt(s, place, node))
            continue;
        if (cluster_look_live(s->view, node))
            tell_node(s, SIZES_FORMAT_REREAD, place, node, row.epoch);
        else /* DOUBT_US counts from its return */
            DAMAGE_SET(said->damaged_us, s->now_us - VALID_US);
    }
}

bool cluster_heal_holds_move(const struct shard *s, unsigned place)
{
    struct node_heal *heal = &s->node->parts[place].heal;
    bool waits = cluster_heal_move_waits(s, place) != 0;
    if (waits && s->now_us >= heal->recheck_us) {
        heal->recheck_us = s->now_us + STEP_US;
        cluster_heal_recheck(s, place);
    }
    return waits;
}

/* --- quorum keyspaces --- */

static void propose_leave(struct cluster_shard *cs, unsigned place, const struct ring_row *row)
{
    const struct cluster_view *view = cs->shard->view;
    unsigned partitions = cs->shard->node->partitions;
    struct cluster_command c = {
        .code = CLUSTER_MOVE,
        .move = {.layer = (uint8_t)slot_place_layer(place, partitions),
                 .partition = (uint16_t)slot_place_partition(place, partitions),
                 .epoch = row->epoch}};
    struct cluster_nodes *others = &c.move.to;
    CHECK(cluster_view_quorum(view, place)); /* a Raft replica is repaired in place */
    CHECK(row->stage == RING_SETTLED);
    for (unsigned i = 0; i < row->owners.count; i++) {
        uint64_t node = row->owners.list[i].node;
        if (node != view->self && cluster_look_live(view, node))
            others->list[others->count++] = node;
    }
    unsigned wanted = ring_map_layer(cluster_state_map(view->state), c.move.layer)->replicas;
    if (others->count + 1 == row->owners.count &&
        (row->owners.count >= wanted || row->owners.count >= cluster_eligible(view->state, 0)))
        cluster_shard_propose(cs, place, &c);
}

static void step_quorum(struct cluster_shard *cs, unsigned place, const struct ring_row *row)
{
    const struct shard *s = cs->shard;
    struct node_heal *heal = &s->node->parts[place].heal;
    bool has_sound = ring_set_has_node(&row->owners, DAMAGE_GET(heal->sound_node)) &&
                     is_recent(s, DAMAGE_GET(heal->sound_us));
    if (row->stage == RING_SETTLED && has_sound && DAMAGE_GET(heal->sound_epoch) == row->epoch)
        propose_leave(cs, place, row);
}

/* --- Raft groups --- */

bool cluster_heal_hands_over(const struct shard *s, struct group *g)
{
    if (s->node->cluster == NULL || !cluster_view_clustered(s->view))
        return false;
    const struct ring_row row = row_of(s, group_id(g));
    bool any = false;
    for (unsigned i = 0; i < row.owners.count; i++)
        any |= cluster_heal_unfit(s, group_id(g), row.owners.list[i].node) ||
               cluster_lead_handicap(s, g, row.owners.list[i].node) != HANDICAP_NONE;
    return any && cluster_lead_away(s->node->cluster->shards[s->id], g, &row.owners, 0);
}

static bool may_be_whole(const struct shard *s, const struct group *g, uint64_t node)
{
    return node != s->view->self && cluster_look_live(s->view, node) &&
           !cluster_heal_said(s, group_id(g), node);
}

/* If all live owners are damaged, they take turns: each may serve what another can't. */
static void hand_over(struct cluster_shard *cs, struct group *g, const struct ring_row *row)
{
    const struct shard *s = cs->shard;
    struct node_heal *heal = &s->node->parts[group_id(g)].heal;
    struct group_status status;
    bool any_whole = false;
    CHECK(group_leads(g));
    if (cluster_lead_away(cs, g, &row->owners, 0))
        return;
    for (unsigned i = 0; i < row->owners.count; i++) {
        const struct ring_replica *r = &row->owners.list[i];
        if (group_needs_snapshot(g, r->id)) {
            note(s, group_id(g), r->node, SIZES_FORMAT_DAMAGED);
            tell(s, SIZES_FORMAT_OUTDATED, group_id(g), row, r->node);
        }
        any_whole |= may_be_whole(s, g, r->node);
    }
    group_status(g, &status);
    if (!any_whole && s->now_us >= heal->lead_us + (status.blocked ? BLOCKED_US : LEAD_US) &&
        group_transfer(g, 0) == 0)
        heal->lead_us = s->now_us;
}

/* The leader is the first choice, since it can lift move-rate-bytes. After a failure the next owner
 * is asked. */
static void repair(struct cluster_shard *cs, struct group *g)
{
    const struct shard *s = cs->shard;
    const struct ring_row row = row_of(s, group_id(g));
    uint32_t attempts, first = 0;
    if (!group_repair_due(g, &attempts))
        return;
    while (first < row.owners.count && row.owners.list[first].node != group_leader_node(g))
        first++;
    for (unsigned i = 0; i < row.owners.count; i++) {
        const struct ring_replica *r = &row.owners.list[(first + attempts + i) % row.owners.count];
        if (may_be_whole(s, g, r->node)) {
            group_repair_begin(g, r->id, r->node);
            return;
        }
    }
}

/* --- all places --- */

static void step_damaged(struct cluster_shard *cs, unsigned place, const struct ring_row *row)
{
    const struct shard *s = cs->shard;
    struct groups *gs = s->node->groups[s->id];
    struct group *g = groups_find(gs, place);
    if (!ring_set_has_node(&row->other, s->view->self) &&
        !ring_set_has_node(&row->owners, s->view->self)) {
        bool awaits_adoption = row->owners.count == 0 && place <= s->node->partitions;
        if (!awaits_adoption && cluster_vacant_allowed(s))
            groups_clear_vacant(gs, place);
        return;
    }
    tell(s, SIZES_FORMAT_DAMAGED, place, row, row->epoch);
    if ((row->stage == RING_LEARN || row->stage == RING_WRITE_BOTH) &&
        cluster_heal_move_waits(s, place) != 0)
        cluster_shard_step(cs, place, row, RING_SETTLED);
    if (cluster_view_quorum(s->view, place))
        step_quorum(cs, place, row);
    else if (g != NULL && group_leads(g))
        hand_over(cs, g, row);
    else /* its turn as the leader has not begun */
        s->node->parts[place].heal.lead_us = s->now_us;
}

/* Updates the partition's mark, and returns whether its current rows are damaged. */
static bool is_damaged(struct cluster_shard *cs, unsigned place, struct tier_damage_part *part)
{
    struct engine *e = cs->shard->engine;
    uint32_t below = DAMAGE_GET(part->below);
    if (below == 0 || engine_installing(e)) /* the tier may be a generation ahead */
        return below != 0;
    const struct engine_partition *p = engine_partition(e, (uint16_t)place);
    if (p->generation < below && (p->generation > 0 || p->index > 0 || p->unknown)) {
        __sync_bool_compare_and_swap(&part->below, TIER_DAMAGE_CURRENT, p->generation + 1);
        return true;
    }
    if (place == cs->shard->node->partitions)
        cs->of->stored_epoch = 0; /* a node without a vote stores the state again */
    return !__sync_bool_compare_and_swap(&part->below, below, 0);
}

static void look_at(struct cluster_shard *cs, unsigned place)
{
    const struct shard *s = cs->shard;
    struct tier_damage_part *part = &s->node->damage->parts[place];
    struct node_heal *heal = &s->node->parts[place].heal;
    struct group *g = groups_find(s->node->groups[s->id], place);
    bool damaged = is_damaged(cs, place, part), asked = is_recent(s, DAMAGE_GET(heal->asked_us));
    bool lags = g != NULL && group_repairing(g);
    if (damaged != heal->damaged)
        log_event(LOG_NOTICE, damaged ? "damaged_rows_found" : "damaged_rows_dropped",
                  "partition=%u", place);
    if (heal->damaged && !damaged) {
        const struct ring_row healed = row_of(s, place);
        s->node->parts[place].recovery.healed_ms = s->now_ms;
        tell(s, SIZES_FORMAT_BEHIND, place, &healed, healed.epoch);
    }
    heal->damaged = damaged;
    uint32_t check =
        asked && !damaged ? engine_partition(s->engine, (uint16_t)place)->generation + 1 : 0;
    DAMAGE_SET(part->check, check);
    if (damaged && g != NULL && !engine_installing(s->engine))
        repair(cs, g);
    if ((!damaged && !asked && !lags) || s->now_us < heal->step_us)
        return;
    const struct ring_row row = row_of(s, place);
    heal->step_us = s->now_us + STEP_US;
    cs->active_us = s->now_us;
    if (damaged && (g != NULL || !engine_installing(s->engine)))
        step_damaged(cs, place, &row);
    else if (lags)
        tell(s, SIZES_FORMAT_BEHIND, place, &row, row.epoch);
    else if (!damaged && DAMAGE_GET(part->sound) == check && takes_part(s, place, &row))
        tell(s, SIZES_FORMAT_SOUND, place, &row, row.epoch);
}

void cluster_heal_look(struct cluster_shard *cs)
{
    const struct shard *s = cs->shard;
    if (s->node->damage == NULL)
        return;
    DAMAGE_SET(s->node->damage->member, true);
    if (!DAMAGE_GET(s->node->damage->used) || s->view->removed || node_disk_failed(s->node))
        return;
    for (unsigned place = 0; place < s->node->places; place++)
        if (node_shard_index(s->node, (uint16_t)place) == s->id)
            look_at(cs, place);
}
