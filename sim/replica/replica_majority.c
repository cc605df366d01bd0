#include "sim/replica/replica_majority.h"

#include "sim/replica/replica_moves.h"

#define RESTS_MAX   50 /* longest wait for pending requests, in cluster-timeouts */
#define ROUNDS      20 /* refusals allowed per owner, which may have to reserve stamps first */
#define ASKED_KINDS 3

enum asked { ASKED_SET, ASKED_DEL, ASKED_GET };

static const char *const asked_names[ASKED_KINDS] = {"SET", "DEL", "GET"};

static bool fails(const struct replica_apart *a)
{
    return world_failed(a->rig->world) != NULL;
}

/* Returns a random minority of the owners, as a host mask. */
static uint64_t any_minority(const struct replica_apart *a)
{
    const struct replica_rig *rig = a->rig;
    unsigned left = 1 + (unsigned)prng_below(a->random, rig->replicas - rig->majority);
    uint64_t away = 0;
    while (left > 0) {
        unsigned i = (unsigned)prng_below(a->random, rig->count);
        if (!moves_counts(rig, i) || (away >> i & 1) != 0)
            continue;
        away |= UINT64_C(1) << i;
        left--;
    }
    return away;
}

static bool is_asked(const struct replica_rig *rig, uint64_t away, unsigned i)
{
    return moves_counts(rig, i) && (away >> i & 1) == 0;
}

/* Returns true if enough connected owners are sure of their data for a read at QUORUM. */
static bool are_sure(const struct replica_rig *rig, uint64_t away)
{
    unsigned sure = 0;
    for (unsigned i = 0; i < rig->count; i++)
        sure += is_asked(rig, away, i) && host_sure(&rig->hosts[i]);
    return sure >= rig->majority;
}

/* Returns true if a request is pending. It may be queued behind a write that needs all owners. */
static bool is_busy(const struct replica_rig *rig)
{
    for (unsigned i = 0; i < rig->count; i++) {
        struct replica_status status = {0};
        if (rig->hosts[i].core != NULL)
            replica_status(rig->hosts[i].core, &status);
        if (status.open + status.reads > 0)
            return true;
    }
    return false;
}

static void wait_for_rest(const struct replica_apart *a, uint64_t away)
{
    uint64_t left = RESTS_MAX * a->rig->timeout_us / a->rig->step_us;
    do
        a->step(a->run, a->rig->step_us);
    while (is_busy(a->rig) && --left > 0 && !fails(a));
    if (left == 0)
        world_fail(a->rig->world, "majority", "%" PRIx64 " are away, and requests never end", away);
}

enum outcome { ANSWERED, REFUSED, LATE };

/* Runs one request to its end. No other request may be in flight. */
static enum outcome ask(const struct replica_apart *a, unsigned host, unsigned key, enum asked what)
{
    struct client_counts before = *clients_counts(a->clients);
    const struct client_counts *now = clients_counts(a->clients);
    if (what == ASKED_GET)
        clients_read(a->clients, host, key, a->rig->majority);
    else
        clients_write(a->clients, host, key, what == ASKED_SET ? CLIENT_SET : CLIENT_DEL,
                      a->rig->majority, false);
    while (!fails(a) && now->answered == before.answered && now->refused == before.refused &&
           now->uncertain == before.uncertain)
        a->step(a->run, a->rig->step_us);
    return now->answered > before.answered ? ANSWERED
           : now->refused > before.refused ? REFUSED
                                           : LATE;
}

static void expect(const struct replica_apart *a, uint64_t away, unsigned key, enum asked what)
{
    const struct replica_rig *rig = a->rig;
    enum outcome outcome = REFUSED;
    for (unsigned n = 0; n < ROUNDS * rig->count && outcome == REFUSED && !fails(a); n++) {
        unsigned host = (key + n) % rig->count;
        if (!is_asked(rig, away, host))
            continue;
        if (what == ASKED_GET && !are_sure(rig, away)) {
            world_mark(rig->world, "majority_in_doubt");
            return;
        }
        outcome = ask(a, host, key, what);
        if (outcome == REFUSED)
            a->step(a->run, a->rig->step_us);
    }
    if (outcome != ANSWERED && !fails(a))
        world_fail(rig->world, "majority", "%" PRIx64 " are away, and a %s of key %u is %s", away,
                   asked_names[what], key,
                   outcome == LATE ? "not answered in time" : "refused by all others");
}

void replica_majority(const struct replica_apart *a)
{
    struct replica_rig *rig = a->rig;
    unsigned loss_permille = rig->net.loss_permille;
    bool errors = rig->disk_errors;
    if (!moves_rest(rig))
        return;
    uint64_t away = any_minority(a);
    world_mark(rig->world, "majority");
    world_note(rig->world, 0, "a minority stays away: %" PRIx64, away);
    rig->net.loss_permille = 0;
    rig->disk_errors = false;
    rig->healed = true;
    replica_net_split(&rig->net, away);
    wait_for_rest(a, away);
    for (unsigned n = 0; n < REPLICA_KEYS * ASKED_KINDS && !fails(a); n++)
        expect(a, away, n / ASKED_KINDS, n % ASKED_KINDS);
    rig->net.loss_permille = loss_permille;
    rig->disk_errors = errors;
    rig->healed = false;
}
