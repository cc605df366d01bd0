/* The workload `replica`: src/protocols/replica, the protocol core of quorum keyspaces, with 3 or 5
 * replicas of one partition and three keys.
 *
 * It simulates no processes, disks or threads, only steps. In each step a client writes or reads,
 * messages arrive, a log is synced, or a fault happens. So a run takes about a millisecond, and
 * many thousands of seeds can be tried.
 *
 *   replica_workload.c  the schedule of events and phases
 *   replica_clients.c   writes, reads and their results
 *   replica_host.c      log, rows, disk and clock of a replica
 *   replica_floor.c     checks of the floor below which tombstones are purged
 *   replica_moves.c     moves of the partition between nodes, in some runs
 *   replica_majority.c  phase: a minority is unreachable, and the others must serve
 *   replica_apart.c     phase: both sides of a split write, and losing writes must be listed
 *   replica_rot.c       phase: a disk loses or corrupts a row, which a comparison must find
 *   replica_drill.c     last phase: situations that random faults rarely produce
 *   replica_net.c       messages: lost, duplicated, reordered, late, held back by splits
 *   replica_post.c      message delivery
 *   replica_check.c     the checker of promised writes
 *   replica_meaning.c   an independent decoder of records
 *
 * Faults: network faults; kill -9; power cuts of one replica, a rack or all; clock skew; cold rows;
 * disk read errors. The DRILLS below arrange rare combinations. Then the network heals, and all
 * replicas must converge, hold what was promised, and serve. */
#include "sim/replica/replica_workload.h"

#include <string.h>

#include "base/check.h"
#include "sim/replica/replica_apart.h"
#include "sim/replica/replica_clients.h"
#include "sim/replica/replica_drill.h"
#include "sim/replica/replica_floor.h"
#include "sim/replica/replica_majority.h"
#include "sim/replica/replica_moves.h"
#include "sim/replica/replica_post.h"
#include "sim/replica/replica_rot.h"

/* Features of the core that the clients use. */
#define WITH_COUNTERS  true
#define WITH_EXPIRY    true

#define STEPS          700
#define BUSY_PERMILLE  20 /* chance per step that the set of written keys changes */
#define SKEW_STEPS     30 /* the largest clock skew */
#define AHEAD_STEPS    40 /* how far ahead clocks reserve stamps */
#define TIMEOUT_STEPS  40
#define ROUND_STEPS    50 /* longest interval between rounds that advance the floor */
#define DRILL_BEGIN    100
#define DRILL_TURN     140
#define DRILL_END      400
#define HEAL_STEP_US   100000
#define HEAL_STEPS_MAX 1200
#define COMPARED_STEPS 300 /* length of the phase that compares rows under faults */
#define COMPARE_IN     10
#define FLOOR_CUT_RUNS 4  /* one run in this many cuts power just after a floor rises */
#define APART_RUNS     2  /* one run in this many runs replica_apart() */
#define SEEN_PERMILLE  50 /* chance per step of checking a replica's seen writes */

enum { KEY_A = 1, KEY_B = 2, KEY_N = 4, KEYS_ALL = 7 };

struct run {
    struct replica_rig rig;
    struct replica_clients *clients;
    struct prng random;
    unsigned busy;  /* bits of keys that are written */
    unsigned drill; /* 0: none */
    bool moves;     /* the partition moves in this run */
    bool disk_lost;
    bool cuts; /* this run has power cuts */
    struct prng floor_random;
    unsigned floor_cuts; /* chance in permille of a power cut just after a floor rises */
    uint64_t floors[REPLICA_HOSTS_MAX];
};

static uint64_t below(struct run *r, uint64_t n)
{
    return prng_below(&r->random, n);
}

static struct replica_host *any_host(struct run *r)
{
    struct replica_host *h;
    do
        h = &r->rig.hosts[below(r, r->rig.count)];
    while (h->core == NULL);
    return h;
}

static unsigned any_key(struct run *r, unsigned of)
{
    unsigned key;
    do
        key = (unsigned)below(r, REPLICA_KEYS);
    while (!(of >> key & 1));
    return key;
}

/* --- events --- */

static void write_any(struct run *r)
{
    unsigned key = any_key(r, r->busy),
             needs[] = {1, r->rig.majority, r->rig.majority, r->rig.replicas};
    uint64_t x = below(r, 100);
    enum client_write what = CLIENT_SET;
    if (1u << key == KEY_N)
        what = x < 65 ? CLIENT_INCR : x < 75 ? CLIENT_EXPIRE : x < 87 ? CLIENT_DEL : CLIENT_SET;
    else
        what = x < 20 ? CLIENT_EXPIRE : x < 50 ? CLIENT_DEL : CLIENT_SET;
    if ((what == CLIENT_INCR && !WITH_COUNTERS) || (what == CLIENT_EXPIRE && !WITH_EXPIRY))
        what = CLIENT_SET;
    clients_write(r->clients, any_host(r)->i, key, what, needs[below(r, below(r, 4) == 0 ? 4 : 3)],
                  below(r, 4) == 0);
}

static void read_any(struct run *r)
{
    unsigned needs[] = {0, 0, 1, r->rig.replicas}, host = any_host(r)->i,
             key = any_key(r, KEYS_ALL);
    unsigned need = below(r, 3) == 0 ? needs[below(r, 4)] : r->rig.majority;
    if (need == 0)
        clients_peek(r->clients, host, key);
    else
        clients_read(r->clients, host, key, need);
}

static void deliver(struct run *r)
{
    struct letter letter;
    if (replica_net_take(&r->rig.net, &letter))
        replica_post(&r->rig, &letter);
}

static void deliver_some(struct run *r)
{
    static const unsigned many[] = {1, 4, 16, 64};
    for (unsigned n = many[below(r, 4)] * r->rig.count / 3; n > 0; n--)
        deliver(r);
}

static void kill_one(struct run *r, struct replica_host *h)
{
    world_mark(r->rig.world, "kill");
    clients_forget(r->clients, h->i);
    host_kill(h);
}

/* Reports the surviving rows to the checker. It ignores replicas that don't count toward a majority
 * yet: a write that only they hold has an unknown outcome again. */
static void look_what_is_left(struct run *r)
{
    hosts_floor(&r->rig); /* the floor may have risen in this step */
    for (unsigned key = 0; key < REPLICA_KEYS; key++) {
        const struct meaning *left = NULL;
        for (unsigned i = 0; i < r->rig.count; i++)
            if (moves_counts(&r->rig, i))
                left = meaning_merge(&r->rig.arena, left, host_row(&r->rig.hosts[i], key, false),
                                     r->rig.floor);
        check_power_cut(r->rig.check, key, left);
    }
}

static void power_cut(struct run *r, unsigned first, unsigned count)
{
    world_mark(r->rig.world, count == r->rig.count ? "power_cut_of_all" : "power_cut");
    for (unsigned n = 0; n < count; n++) {
        struct replica_host *h = &r->rig.hosts[(first + n) % r->rig.count];
        if (h->core == NULL)
            continue;
        clients_forget(r->clients, h->i);
        host_power_cut(h);
        host_start(h);
    }
    hosts_floor(&r->rig);
    look_what_is_left(r);
}

/* May cut the power of a replica whose floor has just risen and is not in its log yet. */
static void cut_at_floor(struct run *r)
{
    for (unsigned i = 0; i < r->rig.count; i++) {
        struct replica_status status = {0};
        if (r->rig.hosts[i].core != NULL)
            replica_status(r->rig.hosts[i].core, &status);
        bool rose = status.purge > r->floors[i];
        r->floors[i] = status.purge;
        if (rose && prng_below(&r->floor_random, 1000) < r->floor_cuts)
            power_cut(r, i, 1);
    }
}

/* At most once per run, so that a majority keeps its data. */
static void lose_disk(struct run *r, struct replica_host *h)
{
    if (r->disk_lost)
        return;
    r->disk_lost = true;
    world_mark(r->rig.world, "disk_lost");
    clients_forget(r->clients, h->i);
    host_lose_disk(h);
    look_what_is_left(r);
}

static void split(struct run *r, uint64_t apart)
{
    if (apart != 0)
        world_mark(r->rig.world, "split");
    world_trace(r->rig.world, 0, "split", {"apart", apart});
    replica_net_split(&r->rig.net, apart);
}

static void split_any(struct run *r)
{
    unsigned sizes[] = {0, 0, 1, r->rig.count / 2};
    uint64_t apart = 0;
    for (unsigned left = sizes[below(r, 4)]; left > 0;) {
        uint64_t one = UINT64_C(1) << below(r, r->rig.count);
        left -= !(apart & one);
        apart |= one;
    }
    split(r, apart);
}

static void look_at_seen(struct run *r, const struct replica_host *h)
{
    const struct meaning *rows[REPLICA_KEYS];
    hosts_floor(&r->rig);
    for (unsigned key = 0; key < REPLICA_KEYS; key++)
        rows[key] = host_row(h, key, false);
    check_seen(r->rig.check, h->i + 1, replica_seen(h->core), rows, REPLICA_KEYS);
}

/* --- DRILLS: with five replicas --- */

enum {
    /* Only replicas 1, 2 and 3 have the newest writes. Then 1 and 2 lose power, and 3 is cut
     * off. */
    DRILL_NEWEST = 1,
    /* Replicas 1 and 2 are cut off. 2 acknowledges writes of 1, loses them in a power cut, and
     * catches up from the others. */
    DRILL_FORGETS,
    /* Replica 1 writes with a clock that is behind. The others have different writes that it has
     * missed. */
    DRILL_BEHIND,
};

static void drill_step(struct run *r)
{
    static const uint64_t apart[] = {0, 0x18, 0x3, 0x1};
    struct replica_rig *rig = &r->rig;
    if (rig->step == DRILL_BEGIN) {
        r->busy = r->drill == DRILL_BEHIND ? KEY_A : KEY_A | KEY_B;
        split(r, apart[r->drill]);
        for (unsigned i = 0; r->drill == DRILL_BEHIND && i < rig->count; i++)
            rig->hosts[i].skew_ms = i == 0 ? 0 : (int64_t)rig->skew_ms;
        if (r->drill == DRILL_BEHIND)
            rig->net.loss_permille = 300;
    }
    if (rig->step == DRILL_TURN) {
        if (r->drill == DRILL_NEWEST) {
            power_cut(r, 0, 2);
            rig->net.flying.count = rig->net.held.count = 0;
            split(r, 0x4);
        } else if (r->drill == DRILL_FORGETS) {
            power_cut(r, 1, 1);
            rig->net.apart = 0x1;
        } else {
            rig->net.flying.count = rig->net.held.count = 0;
            split(r, 0);
            kill_one(r, &rig->hosts[0]);
            clients_write(r->clients, 0, 0, CLIENT_SET, rig->majority, false);
        }
        r->busy = r->drill == DRILL_BEHIND ? r->busy : KEY_N;
        r->drill = r->drill == DRILL_BEHIND ? 0 : r->drill;
    }
    if (rig->step == DRILL_END) {
        replica_net_forget(&rig->net, 700);
        split(r, 0);
    }
}

/* --- steps --- */

static void time_passes(struct run *r, uint64_t us)
{
    struct replica_rig *rig = &r->rig;
    world_run_until(rig->world, world_now_us(rig->world) + us);
    replica_net_step(&rig->net, ++rig->step);
    uint64_t ended = r->moves ? moves_step(rig, !rig->healed) : 0;
    for (unsigned i = 0; i < rig->count; i++) {
        if (ended >> i & 1)
            clients_forget(r->clients, i);
        host_step(&rig->hosts[i]);
    }
}

/* Returns a step's duration: usually short, sometimes long enough for all timers to fire. */
static uint64_t any_time_us(struct run *r)
{
    uint64_t x = below(r, 100);
    uint64_t of = x < 50 ? r->rig.step_us / 10 : x < 90 ? r->rig.step_us : r->rig.step_us * 5;
    return 1 + below(r, 2 * of);
}

static void fault_any(struct run *r, uint64_t x)
{
    static const unsigned many[] = {1, 1, 1, 2, 0};
    if (x < 1) {
        lose_disk(r, any_host(r));
    } else if (x < 15) {
        kill_one(r, any_host(r));
    } else if (x < 19) {
        unsigned count = many[below(r, 5)];
        if (r->moves && !r->rig.always && !moves_rest(&r->rig))
            count = 1; /* more cuts during a move may lose data: see replica_members.c */
        if (r->cuts)
            power_cut(r, any_host(r)->i, count == 0 ? r->rig.count : count);
    } else {
        split_any(r);
    }
}

static void step(struct run *r)
{
    bool drills = r->drill != 0 && r->rig.step < DRILL_END;
    uint64_t x = below(r, 1000);
    if (below(r, 1000) < BUSY_PERMILLE && !drills)
        r->busy = (unsigned)(KEY_A | KEY_B | KEY_N) & (1 + (unsigned)below(r, KEYS_ALL));
    if (r->drill != 0)
        drill_step(r);
    drills = drills && r->rig.step >= DRILL_BEGIN;
    if (x < 200)
        write_any(r);
    else if (x < 300)
        read_any(r);
    else if (x < 760)
        deliver_some(r);
    else if (x < 800 && !drills)
        host_sync(any_host(r));
    else if (x < 820)
        host_flush(any_host(r));
    else if (x < 845 && !drills)
        fault_any(r, x - 820);
    else if (x < 850)
        clients_hang_up(r->clients, any_host(r)->i);
    else
        deliver_some(r);
    if (r->floor_cuts > 0)
        cut_at_floor(r);
    for (unsigned i = 0; i < r->rig.count; i++) {
        if (below(r, 8) > 0)
            host_turn(&r->rig.hosts[i]);
    }
    if (below(r, 1000) < SEEN_PERMILLE)
        look_at_seen(r, any_host(r));
    time_passes(r, any_time_us(r));
}

/* --- healing --- */

static const struct meaning *row(struct run *r, const struct replica_host *host, unsigned key)
{
    return meaning_settle(&r->rig.arena, host_row(host, key, true), r->rig.floor);
}

static const struct replica_host *first_host(const struct run *r)
{
    const struct replica_host *h = r->rig.hosts;
    while (h->core == NULL)
        h++;
    return h;
}

/* Returns true if all replicas are equal and idle. */
static bool equal(struct run *r)
{
    const struct replica_host *hosts = r->rig.hosts, *first = first_host(r);
    hosts_floor(&r->rig);
    if (!moves_rest(&r->rig))
        return false;
    for (unsigned i = 0; i < r->rig.count; i++) {
        struct replica_status s;
        if (hosts[i].core == NULL)
            continue;
        replica_status(hosts[i].core, &s);
        if (!s.sure || s.open > 0 || s.reads > 0 || replica_silent(hosts[i].core) ||
            !dots_cover(replica_seen(hosts[i].core), replica_seen(first->core)) ||
            !dots_cover(replica_seen(first->core), replica_seen(hosts[i].core)) ||
            !host_lists_as(&hosts[i], first))
            return false;
        for (unsigned key = 0; key < REPLICA_KEYS; key++) {
            if (!meaning_same(row(r, &hosts[i], key), row(r, first, key)))
                return false;
        }
    }
    return true;
}

static void whole_step(struct run *r, uint64_t us)
{
    time_passes(r, us);
    for (unsigned left = r->rig.net.flying.count; left > 0; left--)
        deliver(r);
    for (unsigned i = 0; i < r->rig.count; i++)
        host_sync(&r->rig.hosts[i]);
}

static void describe(const struct run *r, struct buffer *out)
{
    for (unsigned i = 0; i < r->rig.count; i++) {
        const struct replica_host *h = &r->rig.hosts[i];
        struct replica_status s;
        if (h->core == NULL)
            continue;
        replica_status(h->core, &s);
        buffer_printf(out, "%s%u:%s%s", i > 0 ? "; " : "", i + 1, s.sure ? "" : " doubtful",
                      replica_silent(h->core) ? " silent" : "");
        for (unsigned key = 0; key < REPLICA_KEYS; key++) {
            buffer_append_str(out, key > 0 ? ", " : " ");
            meaning_print(out, host_row(h, key, true));
        }
    }
}

static void check_bytes(struct run *r, unsigned key)
{
    const struct record *first = host_record(first_host(r), key);
    for (unsigned i = 0; first != NULL && i < r->rig.count; i++) {
        if (r->rig.hosts[i].core == NULL)
            continue;
        const struct record *other = host_record(&r->rig.hosts[i], key);
        if (!meaning_same(host_row(&r->rig.hosts[i], key, true),
                          host_row(first_host(r), key, true)))
            continue; /* one of the two has already purged data below the floor */
        if (!slice_equal(first->value, other->value) || first->stamp != other->stamp ||
            !slice_equal(first->versions, other->versions) || first->flags != other->flags ||
            record_expiry(first) != record_expiry(other) || first->actor != other->actor ||
            first->counter != other->counter)
            world_fail(r->rig.world, "bytes", "key %u: the same record has different bytes", key);
    }
}

static void heal(struct run *r)
{
    unsigned steps = 0;
    r->rig.net.loss_permille = 0;
    r->rig.disk_errors = false;
    r->rig.healed = true;
    split(r, 0);
    while (!equal(r) && steps++ < HEAL_STEPS_MAX && world_failed(r->rig.world) == NULL)
        whole_step(r, HEAL_STEP_US);
    if (!equal(r)) {
        BUFFER_AUTO struct buffer text = {0};
        describe(r, &text);
        world_fail(r->rig.world, "differ", "%.*s", (int)text.len, (const char *)text.data);
    }
    for (unsigned key = 0; key < REPLICA_KEYS && world_failed(r->rig.world) == NULL; key++) {
        check_bytes(r, key);
        check_end(r->rig.check, key, row(r, first_host(r), key), clients_added(r->clients, key));
    }
    for (unsigned i = 0; i < r->rig.count; i++)
        if (r->rig.hosts[i].core != NULL)
            look_at_seen(r, &r->rig.hosts[i]);
}

/* Checks that each replica can coordinate a write and a read at level ALL. */
static void serve(struct run *r)
{
    struct client_counts before = *clients_counts(r->clients);
    for (unsigned i = 0; i < r->rig.count; i++) {
        if (r->rig.hosts[i].core == NULL)
            continue;
        clients_write(r->clients, i, i % REPLICA_KEYS, CLIENT_SET, r->rig.replicas, false);
        clients_read(r->clients, i, (i + 1) % REPLICA_KEYS, r->rig.replicas);
    }
    uint64_t answered = 0;
    for (unsigned i = 0; i < 2 * TIMEOUT_STEPS && answered < 2 * r->rig.replicas &&
                         world_failed(r->rig.world) == NULL;
         i++) {
        whole_step(r, r->rig.step_us);
        answered = clients_counts(r->clients)->answered - before.answered;
    }
    if (answered < 2 * r->rig.replicas)
        world_fail(r->rig.world, "serves", "all is well, and %" PRIu64 " of %u are answered",
                   answered, 2 * r->rig.replicas);
}

/* Compares rows while all kinds of faults happen. No comparison may report a difference. */
static void compare(struct run *r)
{
    r->rig.healed = false;
    r->rig.net.loss_permille = below(r, 2) == 0 ? 0 : 50;
    for (unsigned n = 0; n < COMPARED_STEPS && world_failed(r->rig.world) == NULL; n++) {
        struct replica_host *h = any_host(r);
        if (below(r, COMPARE_IN) == 0)
            replica_compare(h->core);
        step(r);
    }
}

/* --- a run --- */

static void apart_step(void *ctx, uint64_t us)
{
    whole_step(ctx, us);
}

static bool apart_equal(void *ctx)
{
    return equal(ctx);
}

static void begin(struct run *r, struct world *w)
{
    struct replica_rig *rig = &r->rig;
    static const unsigned losses[] = {0, 50, 300};
    r->random = world_prng(w, "steps", 0);
    rig->world = w;
    rig->rotten = -1;
    rig->random = world_prng(w, "network", 0);
    rig->count = below(r, 3) == 0 ? 5 : 3;
    r->moves = rig->count == 5 && below(r, 2) == 0;
    rig->replicas = r->moves ? 3 : rig->count;
    rig->majority = rig->replicas / 2 + 1;
    moves_init(rig);
    rig->always = below(r, 10) < 3;
    rig->disk_errors = below(r, 4) == 0;
    rig->net = (struct replica_net){.arena = &rig->arena, .random = &rig->random};
    rig->net.loss_permille = losses[below(r, 3)];
    r->rig.step_us = below(r, 2) == 0 ? 20000 : 200000;
    rig->skew_ms = SKEW_STEPS * r->rig.step_us / 1000;
    rig->ahead_ms = AHEAD_STEPS * r->rig.step_us / 1000;
    rig->timeout_us = TIMEOUT_STEPS * r->rig.step_us * (below(r, 3) == 0 ? 10 : 1);
    rig->round_gap_us = (1 + below(r, ROUND_STEPS)) * rig->step_us;
    rig->check = check_new(w, &rig->arena, rig->always);
    r->busy = KEYS_ALL;
    r->cuts = below(r, 10) < 6;
    r->floor_random = world_prng(w, "floor", 0);
    r->floor_cuts = r->cuts && prng_below(&r->floor_random, FLOOR_CUT_RUNS) == 0 ? 200 : 0;
    r->drill = rig->count == 5 && !r->moves ? (unsigned)below(r, 4) : 0;
    if (r->drill == DRILL_FORGETS) /* requests must stay in flight past DRILL_TURN */
        rig->timeout_us = DRILL_END * r->rig.step_us;
    r->clients = clients_new(rig);
    for (unsigned i = 0; i < rig->count; i++) {
        host_init(&rig->hosts[i], rig, i);
        rig->hosts[i].skew_ms = below(r, 3) == 0 ? (int64_t)rig->skew_ms : 0;
        rig->hosts[i].reserves_late = below(r, 4) == 0;
        rig->hosts[i].row = rig->row;
        rig->hosts[i].id = i + 1;
        if (i < rig->replicas)
            host_start(&rig->hosts[i]);
    }
    world_note(w, 0, "%u replicas, fsync %s, loss %u, drill %u", rig->replicas,
               rig->always ? "always" : "everysec", rig->net.loss_permille, r->drill);
}

static void run(struct world *w, struct workload_counts *ret_counts)
{
    struct run r = {0};
    begin(&r, w);
    struct replica_apart apart = {.rig = &r.rig,
                                  .clients = r.clients,
                                  .random = &r.random,
                                  .run = &r,
                                  .step = apart_step,
                                  .equal = apart_equal};
    while (r.rig.step < STEPS && world_failed(w) == NULL)
        step(&r);
    if (world_failed(w) == NULL)
        replica_majority(&apart);
    if (world_failed(w) == NULL)
        heal(&r);
    if (world_failed(w) == NULL)
        serve(&r);
    if (world_failed(w) == NULL && below(&r, APART_RUNS) == 0)
        replica_apart(&apart);
    if (world_failed(w) == NULL)
        compare(&r);
    if (world_failed(w) == NULL)
        heal(&r);
    if (world_failed(w) == NULL)
        replica_rot(&apart);
    if (world_failed(w) == NULL)
        replica_drill(&apart);
    if (world_failed(w) == NULL)
        clients_end(r.clients);
    ret_counts->operations = clients_counts(r.clients)->answered;
    for (unsigned i = 0; i < r.rig.count; i++)
        host_free(&r.rig.hosts[i]);
    clients_free(r.clients);
    check_free(r.rig.check);
    replica_net_free(&r.rig.net);
    arena_free(&r.rig.arena);
}

const struct workload workload_replica = {
    .name = "replica",
    .about = "replicas of one partition of a quorum keyspace, in a small world of their own",
    .operations_min = 50,
    .alone = run,
};
