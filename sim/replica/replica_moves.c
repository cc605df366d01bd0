#include "sim/replica/replica_moves.h"

#include "base/check.h"

#define FOLLOW_PERMILLE 60 /* chance per step that a host learns of a new row of the map */
#define BEGIN_PERMILLE  20
#define BACK_PERMILLE   5
#define STEP_PERMILLE   500

static bool chance(struct replica_rig *rig, unsigned permille)
{
    return prng_below(&rig->random, 1000) < permille;
}

static uint64_t id_in(const struct ring_set *set, unsigned host)
{
    for (unsigned i = 0; i < set->count; i++)
        if (set->list[i].node == host + 1)
            return set->list[i].id;
    return 0;
}

static uint64_t id_of(const struct ring_row *row, unsigned host)
{
    uint64_t id = id_in(&row->owners, host);
    return id != 0 ? id : id_in(&row->other, host);
}

void moves_init(struct replica_rig *rig)
{
    rig->row = (struct ring_row){.epoch = 1, .first = true};
    for (unsigned i = 0; i < rig->replicas; i++)
        rig->row.owners.list[rig->row.owners.count++] = (struct ring_replica){i + 1, i + 1};
}

uint64_t moves_owners(const struct replica_rig *rig)
{
    uint64_t nodes = 0;
    for (unsigned i = 0; i < rig->count; i++)
        nodes |= (uint64_t)(id_in(&rig->row.owners, i) != 0) << i;
    return nodes;
}

/* A node that remains an owner keeps its replica id. A new owner gets a new id. */
void moves_begin(struct replica_rig *rig, uint64_t nodes)
{
    struct ring_row *row = &rig->row;
    world_mark(rig->world, "move");
    rig->moves++;
    row->other.count = 0;
    for (unsigned i = 0; i < rig->count; i++) {
        uint64_t id = id_in(&row->owners, i);
        if (nodes >> i & 1)
            row->other.list[row->other.count++] =
                (struct ring_replica){id != 0 ? id : rig->moves * REPLICA_IDS + i + 1, i + 1};
    }
    row->stage = RING_WRITE_BOTH;
    row->epoch++;
}

static void begin(struct replica_rig *rig)
{
    uint64_t nodes = 0;
    while ((unsigned)__builtin_popcountll(nodes) < rig->replicas)
        nodes |= UINT64_C(1) << prng_below(&rig->random, rig->count);
    if (nodes != moves_owners(rig))
        moves_begin(rig, nodes);
}

/* Advances the move to `stage`, as ring_map_step() does. */
static void step(struct replica_rig *rig, enum ring_stage stage)
{
    struct ring_row *row = &rig->row;
    world_trace(rig->world, 0, "stage", {"stage", stage}, {"epoch", row->epoch + 1});
    if (row->stage == RING_READ_NEW && stage == RING_WRITE_BOTH)
        world_mark(rig->world, "move_back");
    row->stage = (uint8_t)stage;
    row->epoch++;
    row->first = false;
    if (stage == RING_CLEANUP) {
        struct ring_set old = row->owners;
        row->owners = row->other;
        row->other = old;
    }
    if (stage == RING_SETTLED)
        row->other = (struct ring_set){0};
}

/* Applies the map's current row to the host. Returns true if that ends its replica, whose pending
 * requests are then lost. */
static bool follow(struct replica_rig *rig, struct replica_host *h)
{
    uint64_t id = id_of(&rig->row, h->i);
    bool ends = h->core != NULL && id != h->id;
    h->row = rig->row;
    if (h->core != NULL && !ends) {
        replica_members(h->core, h->row.epoch, &h->row);
        return false;
    }
    if (ends)
        host_end(h);
    if (id != 0) {
        h->id = id;
        h->past = REPLICA_LOST;
        h->newcomer = true;
        host_start(h);
    }
    return ends;
}

uint64_t moves_step(struct replica_rig *rig, bool begins)
{
    uint64_t ended = 0;
    enum ring_stage next;
    for (unsigned i = 0; i < rig->count; i++) {
        struct replica_host *h = &rig->hosts[i];
        if (h->row.epoch < rig->row.epoch && (rig->unaware >> i & 1) == 0 &&
            (rig->healed || chance(rig, FOLLOW_PERMILLE)))
            ended |= (uint64_t)follow(rig, h) << i;
        if (h->core != NULL && h->row.epoch == rig->row.epoch &&
            id_in(&rig->row.owners, i) == h->id && replica_may_step(h->core, &next) &&
            chance(rig, STEP_PERMILLE))
            step(rig, next);
    }
    if (rig->row.stage == RING_WRITE_BOTH && begins && chance(rig, BACK_PERMILLE))
        step(rig, RING_SETTLED);
    if (rig->row.stage == RING_SETTLED && begins && chance(rig, BEGIN_PERMILLE))
        begin(rig);
    return ended;
}

bool moves_counts(const struct replica_rig *rig, unsigned host)
{
    return id_in(&rig->row.owners, host) != 0 ||
           (rig->row.stage == RING_READ_NEW && id_in(&rig->row.other, host) != 0);
}

bool moves_rest(const struct replica_rig *rig)
{
    for (unsigned i = 0; i < rig->count; i++)
        if (rig->hosts[i].row.epoch != rig->row.epoch)
            return false;
    return rig->row.stage == RING_SETTLED;
}
