/* The workload `siblings`: the hosts, network and moves of the workload `replica`, with a keyspace
 * that keeps concurrent values. siblings_clients.h has the clients, and siblings_check.h checks
 * each record that is put or read.
 *
 * Faults: lost, duplicated and late messages; splits; kill -9; power cuts; lost disks; cold rows;
 * clock skew. The floor advances in frequent rounds. Writes are delayed and replies to reads are
 * dropped for long enough to span such rounds. One run in eight has no faults.
 *
 * After healing, the floor must pass all writes (`liveness`), and all replicas must have the same
 * bytes (`differ`). Rows are compared throughout, and at the end a disk loses one (`scrub`). */
#include "sim/replica/siblings_workload.h"

#include "base/check.h"
#include "sim/replica/replica_floor.h"
#include "sim/replica/replica_moves.h"
#include "sim/replica/replica_post.h"
#include "sim/replica/replica_rot.h"
#include "sim/replica/siblings_clients.h"

#define STEPS          900
#define SKEW_STEPS     10
#define AHEAD_STEPS    40
#define TIMEOUT_STEPS  40
#define ROUND_STEPS    10 /* longest interval between rounds that advance the floor */
#define LAG_STEPS      60
#define LAGGING_MAX    256u
#define DEAF_STEPS     150
#define HEAL_STEP_US   200000
#define HEAL_STEPS_MAX 1200
#define FLOOR_STEPS    20 /* interval of the deletes that advance the floor during healing */

struct run {
    struct replica_rig rig;
    struct carts_plan plan;
    struct carts *carts;
    struct prng random;
    bool moves, floods;
    unsigned client_permille, fault_permille, lag_permille;
    struct letter lagging[LAGGING_MAX];
    unsigned lagging_count;
    uint64_t deaf_until[REPLICA_HOSTS_MAX]; /* the host gets no answers to reads before this step */
};

static uint64_t below(struct run *r, uint64_t n)
{
    return prng_below(&r->random, n);
}

static bool chance(struct run *r, unsigned permille)
{
    return below(r, 1000) < permille;
}

static bool is_well(const struct run *r)
{
    return world_failed(r->rig.world) == NULL;
}

static struct replica_host *any_host(struct run *r)
{
    struct replica_host *h;
    do
        h = &r->rig.hosts[below(r, r->rig.count)];
    while (h->core == NULL);
    return h;
}

/* --- messages and time --- */

static void deliver(struct run *r, unsigned count)
{
    struct replica_rig *rig = &r->rig;
    struct letter letter;
    struct raft_message m;
    for (; count > 0 && replica_net_take(&rig->net, &letter); count--) {
        bool faulty = !rig->healed && replica_post_read(rig, &letter, &m);
        if (faulty && m.code == MESSAGE_Q_VALUE && rig->step < r->deaf_until[letter.to])
            continue;
        if (faulty && m.code == MESSAGE_Q_WRITE && r->lagging_count < LAGGING_MAX &&
            chance(r, r->lag_permille)) {
            letter.at = rig->step + 1 + below(r, LAG_STEPS);
            r->lagging[r->lagging_count++] = letter;
            continue;
        }
        replica_post(rig, &letter);
    }
}

static void time_passes(struct run *r, uint64_t us)
{
    struct replica_rig *rig = &r->rig;
    world_run_until(rig->world, world_now_us(rig->world) + us);
    replica_net_step(&rig->net, ++rig->step);
    for (unsigned i = r->lagging_count; i-- > 0;) {
        if (r->lagging[i].at > rig->step)
            continue;
        replica_post(rig, &r->lagging[i]);
        r->lagging[i] = r->lagging[--r->lagging_count];
    }
    if (r->moves)
        moves_step(rig, !rig->healed);
    for (unsigned i = 0; i < rig->count; i++)
        host_step(&rig->hosts[i]);
}

/* --- faults --- */

/* Returns true if one replica can lose acknowledged writes without breaking a promise. */
static bool spares_one(const struct run *r)
{
    for (unsigned i = 0; i < r->rig.count; i++)
        if (!host_sure(&r->rig.hosts[i]))
            return false;
    return moves_rest(&r->rig);
}

static void split(struct run *r, uint64_t apart)
{
    if (apart != 0)
        world_mark(r->rig.world, "split");
    world_trace(r->rig.world, 0, "split", {"apart", apart});
    replica_net_split(&r->rig.net, apart);
}

static void fault_any(struct run *r)
{
    struct replica_rig *rig = &r->rig;
    struct replica_host *h = any_host(r);
    uint64_t x = below(r, 20);
    hosts_floor(rig);
    if (x < 1 && spares_one(r)) {
        world_mark(rig->world, "disk_lost");
        host_lose_disk(h);
    } else if (x < 5 && (rig->always || !r->plan.promises || spares_one(r))) {
        world_mark(rig->world, "power_cut");
        host_power_cut(h);
        host_start(h);
    } else if (x < 8) {
        world_mark(rig->world, "kill");
        host_kill(h);
    } else if (x < 14) {
        r->deaf_until[h->i] = rig->step + below(r, DEAF_STEPS);
    } else {
        split(r, UINT64_C(1) << h->i | (rig->count > 3 ? UINT64_C(1) << any_host(r)->i : 0));
    }
}

static void step(struct run *r)
{
    struct replica_rig *rig = &r->rig;
    if (chance(r, r->client_permille))
        carts_step(r->carts, any_host(r));
    if (chance(r, 60))
        carts_move_floor(r->carts, any_host(r));
    if (r->floods && chance(r, 2))
        carts_flood(r->carts, any_host(r));
    if (chance(r, r->fault_permille))
        fault_any(r);
    if (rig->net.apart != 0 && chance(r, 25))
        split(r, 0);
    if (chance(r, 20))
        host_flush(any_host(r));
    if (chance(r, 5))
        replica_compare(any_host(r)->core);
    if (chance(r, rig->always ? 500 : 40))
        host_sync(any_host(r));
    deliver(r, 1 + (unsigned)below(r, 8 * rig->count));
    for (unsigned i = 0; i < rig->count; i++)
        if (below(r, 8) > 0)
            host_turn(&rig->hosts[i]);
    time_passes(r, 1 + below(r, 2 * rig->step_us));
}

/* --- healing --- */

static void whole_step(void *run, uint64_t us)
{
    struct run *r = run;
    time_passes(r, us);
    deliver(r, r->rig.net.flying.count);
    for (unsigned i = 0; i < r->rig.count; i++)
        host_sync(&r->rig.hosts[i]);
}

/* Returns true if all replicas have seen the same writes, and each one's floor is past its
 * carts. */
static bool at_rest(struct run *r)
{
    const struct dots *first = NULL;
    for (const struct replica_host *h = r->rig.hosts; h < r->rig.hosts + r->rig.count; h++) {
        struct replica_status s;
        if (h->core == NULL)
            continue;
        replica_status(h->core, &s);
        const struct dots *seen = replica_seen(h->core);
        first = first != NULL ? first : seen;
        if (!s.sure || s.open > 0 || s.reads > 0 || replica_silent(h->core) ||
            !dots_cover(seen, first) || !dots_cover(first, seen))
            return false;
        for (unsigned key = 0; key < CARTS_KEYS; key++)
            if (host_record(h, key) != NULL && host_record(h, key)->stamp > s.purge)
                return false;
    }
    return moves_rest(&r->rig);
}

static void check_rows(struct run *r, unsigned key)
{
    BUFFER_AUTO struct buffer first = {0}, bytes = {0}, scratch = {0};
    bool any = false;
    for (const struct replica_host *h = r->rig.hosts; h < r->rig.hosts + r->rig.count; h++) {
        if (h->core == NULL)
            continue;
        struct record row;
        bool is =
            version_merge(host_record(h, key), NULL, r->rig.floor, &scratch, &row) != VERSION_NONE;
        carts_final(r->carts, h, key, is ? &row : NULL);
        buffer_clear(&bytes);
        if (is)
            record_encode(any ? &bytes : &first, &row);
        if (any && !slice_equal(buffer_slice(&first), buffer_slice(&bytes)))
            world_fail(r->rig.world, "differ", "replica %u has another record of key %u", h->i + 1,
                       key);
        any = true;
    }
}

static void heal(struct run *r)
{
    r->rig.net.loss_permille = 0;
    r->rig.disk_errors = false;
    r->rig.healed = true;
    split(r, 0);
    for (unsigned n = 0; n < HEAL_STEPS_MAX && is_well(r) && !at_rest(r); n++) {
        if (n % FLOOR_STEPS == 0)
            carts_move_floor(r->carts, any_host(r));
        whole_step(r, HEAL_STEP_US);
    }
    if (!at_rest(r))
        world_fail(r->rig.world, "liveness", "replicas stay apart, or the floor does not move");
    hosts_floor(&r->rig);
    for (unsigned key = 0; key < CARTS_KEYS; key++)
        check_rows(r, key);
}

/* --- a run --- */

static void draw_faults(struct run *r)
{
    static const unsigned losses[] = {0, 50, 200}, faults[] = {5, 15, 30}, lags[] = {0, 200, 600};
    struct replica_rig *rig = &r->rig;
    r->moves = rig->count == 5 && below(r, 2) == 0;
    r->floods = below(r, 8) == 0;
    r->plan.promises = r->moves || below(r, 4) > 0;
    r->fault_permille = faults[below(r, 3)];
    r->lag_permille = lags[below(r, 3)];
    rig->net.loss_permille = losses[below(r, 3)];
    rig->disk_errors = below(r, 4) == 0;
}

static void begin(struct run *r, struct world *w)
{
    static const unsigned rates[] = {100, 300, 900};
    struct replica_rig *rig = &r->rig;
    r->random = world_prng(w, "steps", 0);
    r->plan = (struct carts_plan){
        .calm = world_seed(w) % 8 == 0, .expires = below(r, 10) < 3, .promises = true};
    r->client_permille = rates[below(r, 3)];
    rig->world = w;
    rig->rotten = -1;
    rig->random = world_prng(w, "network", 0);
    rig->net = (struct replica_net){.arena = &rig->arena, .random = &rig->random};
    rig->count = below(r, 4) == 0 ? 5 : 3;
    rig->always = below(r, 10) < 3;
    rig->healed = r->plan.calm;
    if (!r->plan.calm)
        draw_faults(r);
    rig->replicas = r->moves ? 3 : rig->count;
    rig->majority = rig->replicas / 2 + 1;
    rig->step_us = below(r, 2) == 0 ? 20000 : 200000;
    rig->skew_ms = SKEW_STEPS * rig->step_us / 1000;
    rig->ahead_ms = AHEAD_STEPS * rig->step_us / 1000;
    rig->timeout_us = TIMEOUT_STEPS * rig->step_us *
                      (r->plan.calm       ? 100
                       : below(r, 2) == 0 ? 10
                                          : 1);
    rig->round_gap_us = (1 + below(r, ROUND_STEPS)) * rig->step_us;
    rig->check = check_new(w, &rig->arena, rig->always); /* used only to track the floor */
    moves_init(rig);
    r->carts = carts_new(rig, r->plan);
    for (unsigned i = 0; i < rig->count; i++) {
        host_init(&rig->hosts[i], rig, i);
        rig->hosts[i].skew_ms = below(r, 3) == 0 ? (int64_t)rig->skew_ms : 0;
        rig->hosts[i].row = rig->row;
        rig->hosts[i].id = i + 1;
        if (i < rig->replicas)
            host_start(&rig->hosts[i]);
    }
    world_note(w, 0, "%u replicas, fsync %s, loss %u, lag %u", rig->replicas,
               rig->always ? "always" : "everysec", rig->net.loss_permille, r->lag_permille);
}

static void run(struct world *w, struct workload_counts *ret_counts)
{
    struct run r = {0};
    begin(&r, w);
    while (r.rig.step < STEPS && is_well(&r))
        step(&r);
    if (is_well(&r))
        heal(&r);
    /* Skipped with TTLs: the repaired row must equal the lost one, whose values may expire
     * meanwhile. */
    if (is_well(&r) && !r.plan.expires)
        replica_rot(&(struct replica_apart){
            .rig = &r.rig, .random = &r.random, .run = &r, .step = whole_step});
    ret_counts->operations = carts_answered(r.carts);
    for (unsigned i = 0; i < r.rig.count; i++)
        host_free(&r.rig.hosts[i]);
    check_free(r.rig.check);
    replica_net_free(&r.rig.net);
    arena_free(&r.rig.arena);
}

const struct workload workload_siblings = {
    .name = "siblings",
    .about = "replicas of one partition of a quorum keyspace with SIBLINGS, under shopping carts",
    .operations_min = 50,
    .alone = run,
};
