#include "cluster/state/cluster_next.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "cluster/state/cluster_dead.h"
#include "cluster/state/cluster_private.h"
#include "ring/diff.h"
#include "ring/placement.h"
#include "ring/slot.h"

static uint64_t keeper(const struct cluster_limits *limits, unsigned place,
                       const struct ring_set *to)
{
    uint64_t node = limits->keeper != NULL ? limits->keeper(limits->ctx, place, to) : 0;
    CHECK(!ring_set_has_node(to, node));
    return node;
}

/* --- moves back --- */

/* Whether they can do without those that are lost: else a move to them would never end, nor could
 * anybody replace what is lost meanwhile. */
static bool stands(const struct cluster_state *s, unsigned layer, const struct ring_set *set)
{
    struct ring_set live = {0};
    for (unsigned i = 0; i < set->count; i++)
        if (!cluster_replica_lost(s, layer, &set->list[i]))
            live.list[live.count++] = set->list[i];
    return 2 * live.count > set->count && cluster_set_lives(s, set, 0);
}

/* The move creates that replica: on another node, or in place of a damaged one on the same. */
static bool is_new(const struct ring_row *row, const struct ring_replica *r)
{
    for (unsigned i = 0; i < row->owners.count; i++)
        if (row->owners.list[i].node == r->node)
            return row->owners.list[i].id != r->id;
    return true;
}

static bool doomed(const struct cluster_state *s, unsigned layer, const struct ring_row *row)
{
    if (row->stage != RING_LEARN && row->stage != RING_WRITE_BOTH)
        return false;
    for (unsigned i = 0; i < row->other.count; i++) {
        const struct ring_replica *r = &row->other.list[i];
        if (is_new(row, r) && !ring_member_eligible(ring_map_member(s->map, r->node)))
            return true;
    }
    return !stands(s, layer, &row->other);
}

/* Without a majority of the owners, the new replicas may have writes that no live owner has. A
 * strong move is left to the partition's leader, which alone knows whether the target votes. */
static bool quorum_target_died(const struct cluster_state *s, struct ring_dead dead, unsigned layer,
                               const struct ring_row *row)
{
    return cluster_state_is_quorum(s, layer) && cluster_dead_target(dead, row) != 0 &&
           cluster_dead_spare(s, dead, layer, &row->owners);
}

static bool next_back(const struct cluster_state *s, struct ring_dead dead,
                      struct cluster_command *c)
{
    for (unsigned layer = 0; layer < ring_map_layers(s->map); layer++) {
        for (unsigned i = 0; i < ring_map_partitions(s->map); i++) {
            const struct ring_row *row = ring_map_row(s->map, layer, i);
            if (!doomed(s, layer, row) && !quorum_target_died(s, dead, layer, row))
                continue;
            c->code = CLUSTER_STEP;
            c->step = (struct cluster_step){.layer = (uint8_t)layer,
                                            .partition = (uint16_t)i,
                                            .epoch = row->epoch,
                                            .stage = row->stage == RING_READ_NEW ? RING_WRITE_BOTH
                                                                                 : RING_SETTLED};
            return true;
        }
    }
    return false;
}

/* --- voters --- */

static unsigned voters_in_zone(const struct cluster_state *s, const struct cluster_nodes *voters,
                               const char *zone)
{
    unsigned in = 0;
    for (unsigned i = 0; i < voters->count; i++) {
        const struct ring_member *m = ring_map_member(s->map, voters->list[i]);
        in += m != NULL && strcmp(m->zone, zone) == 0;
    }
    return in;
}

static bool add_voter(const struct cluster_state *s, struct ring_dead dead,
                      struct cluster_nodes *voters)
{
    unsigned count, fewest = 0;
    const struct ring_member *members = ring_map_members(s->map, &count), *best = NULL;
    for (unsigned i = 0; i < count; i++) {
        if (members[i].state != RING_ACTIVE || cluster_nodes_has(voters, members[i].id) ||
            ring_is_dead(ring_dead_targets(dead), members[i].id))
            continue;
        unsigned in = voters_in_zone(s, voters, members[i].zone);
        if (best == NULL || in < fewest) {
            best = &members[i];
            fewest = in;
        }
    }
    if (best == NULL)
        return false;
    voters->list[voters->count++] = best->id;
    return true;
}

/* Whether the loss of one zone would leave them without a majority. Not known, so false, while a
 * founder is no member yet. */
static bool depend_on_a_zone(const struct cluster_state *s, const struct cluster_nodes *voters)
{
    bool depend = false;
    for (unsigned i = 0; i < voters->count; i++) {
        const struct ring_member *m = ring_map_member(s->map, voters->list[i]);
        if (m == NULL)
            return false;
        depend |= 2 * voters_in_zone(s, voters, m->zone) >= voters->count;
    }
    return depend;
}

/* Replaces voters that depend on a zone by five that do not, or else by three, if there are such.
 * The first voters of each zone stay. */
static void spread_voters(const struct cluster_state *s, struct ring_dead dead,
                          struct cluster_nodes *voters)
{
    for (unsigned size = CLUSTER_VOTERS_MAX; size >= 3 && depend_on_a_zone(s, voters); size -= 2) {
        struct cluster_nodes spread = {0};
        for (unsigned i = 0; i < voters->count && spread.count < size; i++) {
            const struct ring_member *m = ring_map_member(s->map, voters->list[i]);
            if (voters_in_zone(s, &spread, m->zone) < size / 2)
                spread.list[spread.count++] = m->id;
        }
        while (spread.count < size && add_voter(s, dead, &spread))
            continue;
        if (spread.count == size && !depend_on_a_zone(s, &spread))
            *voters = spread;
    }
}

/* One step from `voters` to `wanted`: at most one loses its vote, and free places are filled. A
 * newcomer may fail, so a longer step could leave the log without a majority. */
static void step_voters(struct cluster_nodes *voters, const struct cluster_nodes *wanted,
                        bool may_drop)
{
    for (unsigned i = voters->count; may_drop && i-- > 0;) {
        if (!cluster_nodes_has(wanted, voters->list[i])) {
            voters->list[i] = voters->list[--voters->count];
            break;
        }
    }
    for (unsigned i = 0; i < wanted->count && voters->count < CLUSTER_VOTERS_MAX; i++)
        if (!cluster_nodes_has(voters, wanted->list[i]))
            voters->list[voters->count++] = wanted->list[i];
}

static bool has_rows(const struct cluster_state *s, uint64_t node)
{
    for (unsigned layer = 0; layer < ring_map_layers(s->map); layer++) {
        for (unsigned i = 0; i < ring_map_partitions(s->map); i++) {
            const struct ring_row *row = ring_map_row(s->map, layer, i);
            if (ring_set_has_node(&row->owners, node) || ring_set_has_node(&row->other, node))
                return true;
        }
    }
    return false;
}

/* Whether only dead members could make up three voters. Then the log waits for them, instead of
 * shrinking to a size that tolerates no failure. */
static bool voters_are_scarce(const struct cluster_state *s, struct ring_dead dead)
{
    unsigned count, active = 0, live = 0;
    const struct ring_member *members = ring_map_members(s->map, &count);
    for (unsigned i = 0; i < count; i++) {
        active += members[i].state == RING_ACTIVE;
        live += members[i].state == RING_ACTIVE && !ring_is_dead(dead, members[i].id);
    }
    return live < 3 && active >= 3;
}

/* Who leaves and has a replica yet keeps his vote while nobody takes it: who is to get his replicas
 * may be joining. Of three voters two would be left, and with one of those lost the log stands
 * still. */
static void keep_leaving(const struct cluster_state *s, bool scarce, struct cluster_nodes *voters)
{
    for (unsigned i = 0; i < s->voters.count && voters->count < s->voters.count; i++) {
        const struct ring_member *m = ring_map_member(s->map, s->voters.list[i].node);
        if (m != NULL && m->state == RING_LEAVING && (scarce || has_rows(s, m->id)))
            voters->list[voters->count++] = m->id;
    }
}

/* The log's own rows heal only from a voter. Returns false if there is no place to keep it. */
static bool keep_whole_voter(const struct cluster_state *s, const struct cluster_limits *limits,
                             struct cluster_nodes *voters)
{
    struct ring_set to = {.count = voters->count};
    for (unsigned i = 0; i < voters->count; i++)
        to.list[i].node = voters->list[i];
    uint64_t node = keeper(limits, ring_map_partitions(s->map), &to);
    if (!ring_set_has_node(&s->voters, node))
        return true;
    if (voters->count == CLUSTER_VOTERS_MAX)
        return false;
    voters->list[voters->count++] = node;
    return true;
}

static bool voters_same(const struct cluster_state *s, const struct cluster_nodes *voters)
{
    for (unsigned i = 0; i < voters->count; i++) {
        if (!ring_set_has_node(&s->voters, voters->list[i]))
            return false;
    }
    return voters->count == s->voters.count;
}

/* A node that stays keeps its vote unless its zone has too many. That holds also if the number of
 * voters is even then. Founders not yet added are still to come. */
static bool next_voters(const struct cluster_state *s, const struct cluster_limits *limits,
                        struct cluster_command *c)
{
    struct cluster_nodes voters = {0};
    bool scarce = voters_are_scarce(s, limits->dead);
    for (unsigned i = 0; i < s->voters.count; i++) {
        const struct ring_member *m = ring_map_member(s->map, s->voters.list[i].node);
        if (m == NULL || (m->state <= RING_ACTIVE &&
                          (scarce || !cluster_nodes_has(&limits->dead_learners, m->id))))
            voters.list[voters.count++] = s->voters.list[i].node;
    }
    struct cluster_nodes wanted = voters;
    while (wanted.count < CLUSTER_VOTERS_MAX && add_voter(s, limits->dead, &wanted))
        continue;
    /* Four survive no more failures than three. */
    if (voters.count < 4 && wanted.count == 4)
        wanted.count = 3;
    if (voters.count == s->voters.count) /* a voter that goes is replaced first */
        spread_voters(s, limits->dead, &wanted);
    step_voters(&voters, &wanted, !limits->keep_votes);
    keep_leaving(s, scarce, &voters);
    if (!keep_whole_voter(s, limits, &voters) || voters_same(s, &voters) || voters.count == 0)
        return false;
    c->code = CLUSTER_VOTERS;
    c->voters = (struct cluster_voters){.epoch = s->voters_epoch, .voters = voters};
    return true;
}

/* --- members --- */

static bool next_forget(const struct cluster_state *s, struct cluster_command *c)
{
    unsigned count;
    const struct ring_member *members = ring_map_members(s->map, &count);
    for (unsigned i = 0; i < count; i++) {
        if (members[i].state < RING_LEAVING || ring_set_has_node(&s->voters, members[i].id) ||
            has_rows(s, members[i].id))
            continue;
        c->code = CLUSTER_FORGET;
        c->forget.node = members[i].id;
        return true;
    }
    return false;
}

static unsigned member_index(const struct cluster_state *s, uint64_t node)
{
    unsigned at = cluster_member_place(s, node);
    CHECK(at < s->member_count && s->members[at].id == node);
    return at;
}

/* --- moves --- */

struct next {
    const struct cluster_state *s;
    const struct cluster_limits *limits;
    unsigned *busy; /* per member: moves that it gives or takes in */
    bool *waits;    /* per member: a move is to bring it something, or does */
    unsigned under_way;
    struct placement_row *rows; /* of the layer being looked at */
    bool found;                 /* a move, which is: */
    unsigned layer;
    struct ring_move move;
    struct placement_row to;
};

static void count_set(struct next *n, const struct ring_set *set, const struct ring_set *less)
{
    for (unsigned i = 0; i < set->count; i++) {
        if (!ring_set_has_node(less, set->list[i].node))
            n->busy[member_index(n->s, set->list[i].node)]++;
    }
}

static void count_busy(struct next *n)
{
    const struct ring_map *map = n->s->map;
    for (unsigned layer = 0; layer < ring_map_layers(map); layer++) {
        for (unsigned i = 0; i < ring_map_partitions(map); i++) {
            const struct ring_row *row = ring_map_row(map, layer, i);
            if (row->stage == RING_SETTLED || row->stage == RING_REBUILD)
                continue;
            for (unsigned j = 0; j < row->other.count; j++)
                n->waits[member_index(n->s, row->other.list[j].node)] = true;
            if (cluster_dead_stalls(n->s, n->limits->dead, layer, row) != 0)
                continue;
            n->under_way++;
            count_set(n, &row->owners, &row->other);
            count_set(n, &row->other, &row->owners);
        }
    }
}

/* Where an heir stands in for the dead, placement is told that he has everything already. */
static void put_heirs(const struct cluster_state *s, struct placement_row *row)
{
    for (unsigned i = 0; i < row->count; i++) {
        const struct cluster_member *m = cluster_state_member(s, row->nodes[i]);
        if (m->heir == 0 || !ring_member_eligible(ring_map_member(s->map, m->heir)))
            continue;
        bool has = false;
        for (unsigned j = 0; j < row->count; j++)
            has = has || row->nodes[j] == m->heir;
        if (!has)
            row->nodes[i] = m->heir;
    }
}

bool cluster_next_rows(const struct cluster_state *s, struct ring_dead dead, unsigned layer,
                       struct placement_row *rows)
{
    const struct ring_map *map = s->map;
    unsigned partitions = ring_map_partitions(map);
    MEM_AUTO struct placement_row *current = mem_alloc(partitions * sizeof(*current));
    if (cluster_eligible(s, 0) == 0)
        return false;
    ring_diff_current(map, layer, current);
    MEM_AUTO struct placement_row *held = mem_dup(current, partitions * sizeof(*current));
    for (unsigned i = 0; i < partitions; i++)
        put_heirs(s, &current[i]);
    struct placement_input input = {.partitions = partitions,
                                    .replicas = ring_map_layer(map, layer)->replicas,
                                    .current = current,
                                    .dead = ring_dead_targets(dead),
                                    .held = held};
    struct placement_report report;
    input.members = ring_map_members(map, &input.member_count);
    CHECK(placement_propose(&input, rows, &report) == 0);
    placement_report_done(&report);
    return true;
}

/* A founder is still to be added: first owners wait for him, so that nothing need move then. */
static bool founding(const struct cluster_state *s)
{
    for (unsigned i = 0; i < s->voters.count; i++) {
        if (cluster_state_member(s, s->voters.list[i].node) == NULL)
            return true;
    }
    return false;
}

static bool next_place(struct next *n, unsigned layer, struct cluster_command *c,
                       struct buffer *bytes)
{
    struct cluster_places places = {0};
    for (unsigned i = 0; i < ring_map_partitions(n->s->map); i++) {
        struct cluster_nodes nodes = {.count = n->rows[i].count};
        if (ring_map_row(n->s->map, layer, i)->owners.count > 0 || nodes.count == 0 ||
            places.count == CLUSTER_PLACES_MAX)
            continue;
        memcpy(nodes.list, n->rows[i].nodes, sizeof(nodes.list));
        cluster_places_add(bytes, &places, (uint16_t)i, &nodes);
    }
    if (places.count == 0)
        return false;
    c->code = CLUSTER_PLACE;
    c->place = (struct cluster_place){.layer = (uint8_t)layer, .places = places};
    return true;
}

/* Who goes there, with the replicas that they have. */
static struct ring_set set_of(const struct ring_row *row, const struct placement_row *to)
{
    struct ring_set set = {.count = to->count};
    for (unsigned i = 0; i < to->count; i++) {
        set.list[i].node = to->nodes[i];
        for (unsigned j = 0; j < row->owners.count; j++)
            if (row->owners.list[j].node == to->nodes[i])
                set.list[i].id = row->owners.list[j].id;
    }
    return set;
}

static bool admissible(const struct next *n, unsigned layer, const struct ring_move *move)
{
    unsigned most = n->limits->moves_per_node;
    struct ring_set to =
        set_of(ring_map_row(n->s->map, layer, move->partition), &n->rows[move->partition]);
    if (n->under_way >= n->limits->moves || !stands(n->s, layer, &to))
        return false;
    for (unsigned i = 0; i < move->added_count; i++) {
        if (n->busy[member_index(n->s, move->added[i])] >= most)
            return false;
    }
    for (unsigned i = 0; i < move->removed_count; i++) {
        if (n->busy[member_index(n->s, move->removed[i])] >= most)
            return false;
    }
    return true;
}

/* Keeps the last whole copy among the move's targets, so that other owners can go without waiting.
 * Returns false if the whole move has to wait. */
static bool keep_whole_copy(struct next *n, unsigned layer, const struct ring_move *move)
{
    const struct ring_row *row = ring_map_row(n->s->map, layer, move->partition);
    struct placement_row *to = &n->rows[move->partition];
    struct ring_set set = set_of(row, to);
    uint64_t node =
        keeper(n->limits, slot_place(layer, move->partition, ring_map_partitions(n->s->map)), &set);
    if (node == 0)
        return true;
    if (move->added_count > 0 || move->removed_count < 2 || !ring_set_has_node(&row->owners, node))
        return false;
    CHECK(to->count < row->owners.count);
    to->nodes[to->count++] = node;
    return true;
}

/* The layer's first admissible move, unless a layer before it has one that is as urgent. */
static void find_move(struct next *n, unsigned layer)
{
    unsigned count;
    MEM_AUTO struct ring_move *moves = ring_diff(n->s->map, layer, n->rows, &count);
    bool looking = true;
    for (unsigned i = 0; i < count; i++) {
        struct cluster_wait wait = cluster_dead_wait(n->s, n->limits->dead, layer, &moves[i]);
        for (unsigned j = 0; !wait.optional && j < moves[i].added_count; j++)
            n->waits[member_index(n->s, moves[i].added[j])] = true;
        /* The last whole copy is looked for first, so that the status names it in any case. */
        if (!keep_whole_copy(n, layer, &moves[i]) || wait.node != 0 || !looking ||
            !admissible(n, layer, &moves[i]))
            continue;
        looking = false;
        if (n->found && (n->move.urgency == RING_REPAIR || moves[i].urgency != RING_REPAIR))
            continue;
        n->found = true;
        n->layer = layer;
        n->move = moves[i];
        n->to = n->rows[moves[i].partition];
    }
}

static bool next_active(const struct next *n, struct cluster_command *c)
{
    unsigned count;
    const struct ring_member *members = ring_map_members(n->s->map, &count);
    for (unsigned i = 0; i < count; i++) {
        if (members[i].state != RING_JOINING || n->waits[i] ||
            ring_is_dead(ring_dead_targets(n->limits->dead), members[i].id))
            continue;
        c->code = CLUSTER_MARK;
        c->mark = (struct cluster_mark){
            .node = members[i].id, .epoch = members[i].epoch, .state = RING_ACTIVE};
        return true;
    }
    return false;
}

static bool next_move(const struct next *n, struct cluster_command *c)
{
    if (!n->found)
        return false;
    c->code = CLUSTER_MOVE;
    c->move = (struct cluster_move){
        .layer = (uint8_t)n->layer,
        .partition = n->move.partition,
        .epoch = ring_map_row(n->s->map, n->layer, n->move.partition)->epoch,
        .to = {.count = n->to.count},
    };
    memcpy(c->move.to.list, n->to.nodes, sizeof(c->move.to.list));
    return true;
}

static bool next_of_layers(struct next *n, struct cluster_command *c, struct buffer *places)
{
    count_busy(n);
    for (unsigned layer = 0; layer < ring_map_layers(n->s->map); layer++) {
        if (!cluster_layer_used(n->s, layer))
            continue;
        if (!cluster_next_rows(n->s, n->limits->dead, layer, n->rows) || founding(n->s))
            return false;
        if (next_place(n, layer, c, places))
            return true;
        find_move(n, layer);
    }
    return next_active(n, c) || next_move(n, c);
}

bool cluster_next_move(const struct cluster_state *s, const struct cluster_limits *limits,
                       struct buffer *ret_command)
{
    struct cluster_command c = {0};
    BUFFER_AUTO struct buffer places = {0};
    if (s->map == NULL)
        return false;
    bool found = next_back(s, limits->dead, &c) || next_voters(s, limits, &c) || next_forget(s, &c);
    if (!found) {
        struct next n = {.s = s, .limits = limits};
        n.busy = mem_zalloc(s->member_count * sizeof(*n.busy));
        n.waits = mem_zalloc(s->member_count * sizeof(*n.waits));
        n.rows = mem_alloc(ring_map_partitions(s->map) * sizeof(*n.rows));
        found = next_of_layers(&n, &c, &places);
        free(n.busy);
        free(n.waits);
        free(n.rows);
    }
    if (found)
        cluster_command_encode(ret_command, &c);
    return found;
}
