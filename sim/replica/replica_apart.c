#include "sim/replica/replica_apart.h"

#include "sim/replica/replica_rig.h"

#define STEP_US       100000
#define STEPS_MAX     1200
#define KEYS          2 /* excludes the third key, which is a counter */
#define WRITES        8
#define MEETINGS      3 /* most intermediate splits during healing */
#define MEETING_STEPS 12
#define APART_MS      2000 /* minimum age of the writes when the sides reconnect */
#define LOSS_PERMILLE 300
#define FAULT_IN      4

/* One side's newest record of a key before the split heals. */
struct side {
    bool there;
    struct record record;
};

static uint64_t below(const struct replica_apart *a, uint64_t n)
{
    return prng_below(a->random, n);
}

static bool is_there(const struct replica_apart *a, unsigned host)
{
    return a->rig->hosts[host].core != NULL;
}

static unsigned any_host(const struct replica_apart *a)
{
    unsigned i;
    do
        i = (unsigned)below(a, a->rig->count);
    while (!is_there(a, i));
    return i;
}

static void steps(const struct replica_apart *a, unsigned count)
{
    for (; count > 0 && world_failed(a->rig->world) == NULL; count--)
        a->step(a->run, STEP_US);
}

static void pass(const struct replica_apart *a, uint64_t ms)
{
    steps(a, (unsigned)(ms * 1000 / STEP_US) + 1);
}

/* --- during the split --- */

/* Returns a random split, as a host mask, with at least one replica on each side. */
static uint64_t any_split(const struct replica_apart *a)
{
    uint64_t apart, all = 0;
    for (unsigned i = 0; i < a->rig->count; i++)
        all |= (uint64_t)is_there(a, i) << i;
    do
        apart = below(a, UINT64_C(1) << a->rig->count) & all;
    while (apart == 0 || apart == all);
    return apart;
}

static void write_apart(const struct replica_apart *a)
{
    for (unsigned n = 0; n < WRITES; n++) {
        enum client_write what = below(a, 8) == 0 ? CLIENT_DEL : CLIENT_SET;
        clients_write(a->clients, any_host(a), (unsigned)below(a, KEYS), what, 1, false);
        steps(a, (unsigned)below(a, 3));
        if (below(a, FAULT_IN) == 0)
            host_flush(&a->rig->hosts[any_host(a)]);
    }
}

/* Returns the key's newest record on side `of`. Its memory is valid for the whole run. */
static struct side look(const struct replica_apart *a, uint64_t apart, bool of, unsigned key)
{
    struct side side = {0};
    for (unsigned i = 0; i < a->rig->count; i++) {
        const struct record *r =
            is_there(a, i) && (apart >> i & 1) == of ? host_record(&a->rig->hosts[i], key) : NULL;
        if (r == NULL)
            continue;
        struct version_base now = version_base(r), before = version_base(&side.record);
        if (side.there && version_compare(&now, &before) <= 0)
            continue;
        side.there = true;
        side.record = *r;
    }
    return side;
}

/* --- healing --- */

static void meet(const struct replica_apart *a)
{
    struct replica_rig *rig = a->rig;
    rig->net.loss_permille = below(a, 2) == 0 ? LOSS_PERMILLE : 0;
    for (uint64_t n = below(a, MEETINGS + 1); n > 0; n--) {
        replica_net_split(&rig->net, any_split(a));
        for (uint64_t left = below(a, MEETING_STEPS); left > 0; left--) {
            unsigned host = any_host(a);
            steps(a, 1);
            if (below(a, FAULT_IN) == 0)
                host_flush(&rig->hosts[host]);
            if (below(a, FAULT_IN) == 0) {
                clients_forget(a->clients, host);
                host_kill(&rig->hosts[host]);
            }
        }
    }
    rig->net.loss_permille = 0;
    replica_net_split(&rig->net, 0);
    unsigned left = STEPS_MAX;
    do
        steps(a, 1);
    while (!a->equal(a->run) && --left > 0 && world_failed(rig->world) == NULL);
    if (left == 0)
        world_fail(rig->world, "differ", "replicas don't become equal after a split");
}

static void check(const struct replica_apart *a, unsigned key, const struct side *side,
                  const struct side *other)
{
    const struct replica_rig *rig = a->rig;
    struct version_base mine = version_base(&side->record), theirs = version_base(&other->record);
    /* The ledger omits a delete if the key was also absent on the other side, even briefly. */
    bool may_be_left_out = side->record.flags & (RECORD_TOMBSTONE | RECORD_EXPIRES);
    if (!side->there || !other->there || version_compare(&mine, &theirs) >= 0 || may_be_left_out)
        return;
    world_mark(rig->world, "lost_apart");
    for (unsigned i = 0; i < rig->count; i++)
        if (is_there(a, i) && !host_lists(&rig->hosts[i], key, &side->record))
            world_fail(rig->world, "ledger",
                       "key %u: replica %u does not list the write %" PRIu64 ".%" PRIu64
                       ", which lost after a split",
                       key, i + 1, side->record.actor % MEANING_ACTORS, side->record.counter);
}

void replica_apart(const struct replica_apart *a)
{
    struct replica_rig *rig = a->rig;
    struct side before[REPLICA_KEYS], sides[2][REPLICA_KEYS];
    uint64_t apart = any_split(a);
    if (rig->lost_count > REPLICA_LOST_MAX / 2)
        return;
    world_mark(rig->world, "apart");
    world_note(rig->world, 0, "both sides of a split write: %" PRIx64, apart);
    for (unsigned k = 0; k < KEYS; k++)
        before[k] = look(a, 0, false, k);
    replica_net_split(&rig->net, apart);
    write_apart(a);
    pass(a, APART_MS + rig->skew_ms + 2 * rig->ahead_ms);
    for (unsigned k = 0; k < KEYS; k++)
        for (unsigned s = 0; s < 2; s++)
            sides[s][k] = look(a, apart, s == 1, k);
    meet(a);
    for (unsigned k = 0; k < KEYS && world_failed(rig->world) == NULL; k++) {
        struct version_base was = version_base(&before[k].record);
        for (unsigned s = 0; s < 2; s++) {
            struct version_base is = version_base(&sides[s][k].record);
            if (version_compare(&was, &is) != 0)
                check(a, k, &sides[s][k], &sides[1 - s][k]);
        }
    }
}
