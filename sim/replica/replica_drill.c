/* DRILLS. In each, `one` and `other` are two replicas.
 *
 *   forgets   Of five replicas, `one` and `other` have a write, and `other` has acknowledged it.
 *             `other` loses it in a power cut, and catches up from the other three, which ends its
 *             doubt. Then a third replica acknowledges the write: that makes two of five, not
 *             three.
 *   told      Of three replicas, `one` and `other` have a write, and `other` loses it in a power
 *             cut. A version vector that `one` sent before the write arrives late. It must not
 *             end the doubt of `other`, which would then serve a read with only the third replica.
 *   behind    As in `told`, but a clock that is ahead stamps the write. Then the third replica
 *             writes the key with an earlier stamp, which `other` must not acknowledge unchanged.
 *   streams   `other` has missed writes, and has fetched their first page when the sender, `one`,
 *             restarts. A key of that page was written again meanwhile. A late duplicate of the
 *             first request reaches `one`, and then the request for the second page. Pages of two
 *             snapshots must not be combined.
 *   compared  The first replica has read its rows for a scrub. Its request reaches the others
 *             only after a key was deleted and its tombstone purged. The scrub must not report
 *             that key as lost.
 *   leaves    `one` is cut off, and the partition starts to move away from it. Then one side
 *             writes at ONE and the other reads at ALL, or the reverse. If both succeed, the read
 *             must show the write. Failure: `overlap`.
 *   fenced    `one` is cut off, and the partition moves away from `other`. Then these two connect,
 *             and are a majority of the owners that `one` knows. They write, and a majority of the
 *             new owners reads. The check is that of `leaves`. */
#include "sim/replica/replica_drill.h"

#include "sim/replica/replica_moves.h"
#include "sim/replica/replica_post.h"

#define STEP_US      50000
#define STEPS_MAX    4000
#define MOVE_STEPS   600 /* more than an unblocked move takes */
#define ANSWER_STEPS 10
#define LONG_US      (UINT64_C(10000) * 1000000) /* a write timeout that never fires */
#define KEY          0                           /* drills use the first key */

struct drill {
    const struct replica_apart *a;
    struct replica_rig *rig;
    unsigned one, other;
    /* Message filter: returns false to drop or hold a message. NULL: all messages arrive. */
    bool (*arrives)(struct drill *d, const struct letter *letter, const struct raft_message *m);
    struct letter kept; /* a message held for late delivery */
    bool heard;         /* the message that the drill waits for was sent */
    uint64_t deleted;   /* the stamp of the delete */
};

/* --- steps --- */

static bool fails(const struct drill *d)
{
    return world_failed(d->rig->world) != NULL;
}

static bool crosses(const struct drill *d, const struct letter *letter)
{
    uint64_t apart = d->rig->net.apart;
    return (apart >> letter->from & 1) != (apart >> letter->to & 1);
}

/* Delivers the messages in flight, except those that cross the split. Logs are synced only if a
 * replica requests it, or with `syncs`. */
static void step(struct drill *d, bool syncs)
{
    struct replica_rig *rig = d->rig;
    struct letter letter;
    struct raft_message m;
    world_run_until(rig->world, world_now_us(rig->world) + STEP_US);
    replica_net_step(&rig->net, ++rig->step);
    uint64_t ended = rig->replicas != rig->count ? moves_step(rig, false) : 0;
    for (unsigned i = 0; i < rig->count; i++) {
        if (ended >> i & 1)
            clients_forget(d->a->clients, i);
        host_step(&rig->hosts[i]);
    }
    for (unsigned left = rig->net.flying.count; left > 0; left--)
        if (replica_net_take(&rig->net, &letter) && !crosses(d, &letter) &&
            replica_post_read(rig, &letter, &m) &&
            (d->arrives == NULL || d->arrives(d, &letter, &m)))
            replica_post(rig, &letter);
    for (unsigned i = 0; i < rig->count; i++)
        (syncs ? host_sync : host_turn)(&rig->hosts[i]);
}

/* Steps until is() holds. Returns false on a timeout or if the run has failed. */
static bool until(struct drill *d, bool (*is)(struct drill *d), bool syncs)
{
    unsigned left = STEPS_MAX;
    while (!is(d) && !fails(d) && --left > 0)
        step(d, syncs);
    return left > 0 && !fails(d);
}

/* Splits the network, and drops all messages that are held or in flight. */
static void split(struct drill *d, uint64_t apart)
{
    d->rig->net.held.count = d->rig->net.flying.count = 0;
    replica_net_split(&d->rig->net, apart);
}

static void start_anew(struct drill *d, unsigned host)
{
    clients_forget(d->a->clients, host);
    host_kill(&d->rig->hosts[host]);
}

static bool is_equal(struct drill *d)
{
    return d->a->equal(d->a->run);
}

static bool all_well(struct drill *d)
{
    d->arrives = NULL;
    d->rig->unaware = 0;
    split(d, 0);
    bool well = until(d, is_equal, true);
    if (!well)
        world_fail(d->rig->world, "differ", "replicas don't become equal after a drill");
    return well;
}

/* --- forgets, told, behind --- */

static bool other_has(struct drill *d)
{
    const struct record *is = host_record(&d->rig->hosts[d->other], KEY),
                        *wanted = host_record(&d->rig->hosts[d->one], KEY);
    return is != NULL && wanted != NULL && is->stamp == wanted->stamp;
}

static bool other_sure(struct drill *d)
{
    return host_sure(&d->rig->hosts[d->other]);
}

static void cut_power(struct drill *d, unsigned host)
{
    clients_forget(d->a->clients, host);
    host_power_cut(&d->rig->hosts[host]);
    host_start(&d->rig->hosts[host]);
}

static void some_steps(struct drill *d, unsigned count, bool syncs)
{
    for (; count > 0 && !fails(d); count--)
        step(d, syncs);
}

/* `one` writes, and `other` acknowledges the write and then loses power. The split `apart` hides
 * the write from the other replicas. Returns true if `other` has lost the write. */
static bool write_and_forget(struct drill *d, uint64_t apart)
{
    split(d, apart);
    clients_write(d->a->clients, d->one, KEY, CLIENT_SET, d->rig->majority, false);
    if (!until(d, other_has, false))
        return false;
    some_steps(d, 2, false); /* lets the acknowledgement arrive */
    cut_power(d, d->other);
    split(d, UINT64_C(1) << d->one);
    return !other_has(d);
}

static void forgets(struct drill *d)
{
    struct replica_rig *rig = d->rig;
    uint64_t one = UINT64_C(1) << d->one;
    unsigned third = (d->other + 1) % rig->count;
    third = third == d->one ? (third + 1) % rig->count : third;
    rig->timeout_us = LONG_US;
    start_anew(d, d->one);
    if (!all_well(d) || !write_and_forget(d, one | UINT64_C(1) << d->other) ||
        !until(d, other_sure, true) || other_has(d))
        return;
    world_mark(rig->world, "drill_forgets");
    split(d, one | UINT64_C(1) << third);
    some_steps(d, 100, false);
}

static bool keeps_told(struct drill *d, const struct letter *letter, const struct raft_message *m)
{
    bool told = letter->from == d->one && letter->to == d->other && m->code == MESSAGE_Q_DOTS;
    if (told)
        d->kept = *letter;
    d->heard |= told;
    return !told;
}

static bool was_heard(struct drill *d)
{
    return d->heard;
}

static void told(struct drill *d)
{
    struct replica_rig *rig = d->rig;
    unsigned third = rig->count - d->one - d->other;
    d->arrives = keeps_told;
    if (!until(d, was_heard, true))
        return;
    d->arrives = NULL;
    if (!write_and_forget(d, UINT64_C(1) << third))
        return;
    world_mark(rig->world, "drill_told");
    step(d, true); /* `other` finishes starting */
    replica_post(rig, &d->kept);
    some_steps(d, 40, true);
    clients_read(d->a->clients, d->other, KEY, rig->majority);
    some_steps(d, 40, true);
}

static void behind(struct drill *d)
{
    struct replica_rig *rig = d->rig;
    unsigned third = rig->count - d->one - d->other;
    rig->hosts[d->one].skew_ms = (int64_t)rig->skew_ms;
    if (!write_and_forget(d, UINT64_C(1) << third))
        return;
    world_mark(rig->world, "drill_behind");
    step(d, true); /* `other` finishes starting */
    clients_write(d->a->clients, third, KEY, CLIENT_SET, rig->majority, false);
    some_steps(d, 40, true);
}

/* --- streams --- */

static bool keeps_first(struct drill *d, const struct letter *letter, const struct raft_message *m)
{
    if (letter->from != d->other || m->code != MESSAGE_Q_WANT)
        return true;
    if (m->q_want.page == 0)
        d->kept = *letter;
    d->heard |= m->q_want.page > 0 && d->kept.bytes.len > 0;
    return !d->heard;
}

static bool misses_writes(struct drill *d, const struct letter *letter,
                          const struct raft_message *m)
{
    return m->code != MESSAGE_Q_WRITE && m->code != MESSAGE_Q_DOTS;
}

static void write_all(struct drill *d)
{
    for (unsigned key = 0; key < REPLICA_KEYS; key++)
        clients_write(d->a->clients, d->one, key, CLIENT_SET, 1, false);
    some_steps(d, 4, true);
}

static void streams(struct drill *d)
{
    struct replica_rig *rig = d->rig;
    split(d, UINT64_C(1) << d->other);
    write_all(d);
    start_anew(d, d->one); /* forces a full scan, unless the log has the latest keys */
    split(d, UINT64_C(1) << d->one | UINT64_C(1) << d->other);
    d->arrives = keeps_first;
    if (!until(d, was_heard, true))
        return;
    world_mark(rig->world, "drill_streams");
    d->arrives = misses_writes;
    clients_write(d->a->clients, d->one, KEY, CLIENT_SET, 1, false);
    some_steps(d, 4, true);
    start_anew(d, d->one);
    replica_post(rig, &d->kept);
    some_steps(d, 100, true);
}

/* --- compared --- */

static bool compares_late(struct drill *d, const struct letter *letter,
                          const struct raft_message *m)
{
    d->heard |= m->code == MESSAGE_Q_SCRUB;
    return m->code != MESSAGE_Q_SCRUB;
}

static bool is_deleted(struct drill *d)
{
    const struct record *r = host_record(&d->rig->hosts[d->one], KEY);
    bool deleted = r != NULL && (r->flags & RECORD_TOMBSTONE) != 0;
    d->deleted = deleted ? r->stamp : 0;
    return deleted;
}

static bool is_forgotten(struct drill *d)
{
    for (unsigned i = 0; i < d->rig->count; i++) {
        struct replica_status status;
        replica_status(d->rig->hosts[i].core, &status);
        if (status.purge < d->deleted)
            return false;
    }
    return true;
}

static bool was_compared(struct drill *d)
{
    return d->rig->compared.whole;
}

static void compared(struct drill *d)
{
    struct replica_rig *rig = d->rig;
    clients_write(d->a->clients, d->one, KEY, CLIENT_SET, rig->replicas, false);
    step(d, true);
    if (!all_well(d))
        return;
    d->arrives = compares_late;
    for (unsigned i = 0; i < rig->count; i++)
        replica_compare(rig->hosts[i].core);
    if (!until(d, was_heard, true))
        return;
    clients_write(d->a->clients, d->one, KEY, CLIENT_DEL, rig->replicas, false);
    if (!until(d, is_deleted, true) || !until(d, is_forgotten, true))
        return;
    world_mark(rig->world, "drill_compared");
    rig->compared = (struct replica_compared){0};
    d->arrives = NULL;
    until(d, was_compared, true);
}

/* --- leaves, fenced --- */

/* Removes a random host from the set, and returns it. */
static unsigned draw(struct prng *random, uint64_t *inout_hosts)
{
    uint64_t hosts = *inout_hosts;
    for (uint64_t n = prng_below(random, (unsigned)__builtin_popcountll(hosts)); n > 0; n--)
        hosts &= hosts - 1;
    *inout_hosts &= ~(hosts & -hosts);
    return (unsigned)__builtin_ctzll(hosts);
}

/* Isolates these hosts from the others and from the cluster log. */
static void cut_off(struct drill *d, uint64_t hosts)
{
    d->rig->unaware = hosts;
    split(d, hosts);
}

/* Runs a few steps. Returns true if the only request in flight has succeeded. */
static bool is_answered(struct drill *d)
{
    uint64_t before = clients_counts(d->a->clients)->answered;
    some_steps(d, ANSWER_STEPS, true);
    return clients_counts(d->a->clients)->answered > before;
}

/* Checks that a read sees the preceding write. The read's result is taken from its coordinator,
 * which stores what it shows. */
static void overlap(struct drill *d, unsigned writer, unsigned writes, unsigned reader,
                    unsigned reads)
{
    clients_write(d->a->clients, writer, KEY, CLIENT_SET, writes, false);
    if (!is_answered(d))
        return;
    uint64_t stamp = host_record(&d->rig->hosts[writer], KEY)->stamp;
    clients_read(d->a->clients, reader, KEY, reads);
    if (!is_answered(d))
        return;
    const struct record *shown = host_record(&d->rig->hosts[reader], KEY);
    if (shown == NULL || shown->stamp < stamp)
        world_fail(d->rig->world, "overlap", "a read of %u replicas misses a write to %u of %u",
                   reads, writes, d->rig->replicas);
}

static void moves_away(struct drill *d, struct prng *random, bool fenced)
{
    struct replica_rig *rig = d->rig;
    uint64_t owners = moves_owners(rig), rest = owners;
    uint64_t spare = ~owners & ((UINT64_C(1) << rig->count) - 1);
    d->one = draw(random, &rest);
    d->other = draw(random, &rest);
    unsigned third = draw(random, &rest), heir = draw(random, &spare);
    uint64_t one = UINT64_C(1) << d->one, other = UINT64_C(1) << d->other;
    cut_off(d, one);
    moves_begin(rig, (owners & ~(fenced ? other : one)) | UINT64_C(1) << heir);
    for (unsigned n = 0; n < MOVE_STEPS && rig->row.stage != RING_CLEANUP && !fails(d); n++)
        step(d, true);
    world_mark(rig->world, fenced ? "drill_fenced" : "drill_leaves");
    cut_off(d, fenced ? one | other : one);
    some_steps(d, 2, true); /* lets the other hosts learn of the move's last stage */
    if (fenced)
        overlap(d, d->one, rig->majority, third, rig->majority);
    else if (prng_below(random, 2) == 0)
        overlap(d, d->one, 1, third, rig->replicas);
    else
        overlap(d, third, rig->replicas, d->one, 1);
}

/* --- choosing a drill --- */

void replica_drill(const struct replica_apart *a)
{
    struct replica_rig *rig = a->rig;
    struct drill d = {.a = a, .rig = rig};
    struct prng random = world_prng(rig->world, "drill", 0);
    uint64_t x = prng_below(&random, 4);
    if (x == 0)
        return;
    d.one = (unsigned)prng_below(&random, rig->count);
    d.other = (d.one + 1 + (unsigned)prng_below(&random, rig->count - 1)) % rig->count;
    if (!all_well(&d))
        return;
    if (rig->replicas != rig->count)
        moves_away(&d, &random, x == 1);
    else if (rig->count == 5 && !rig->always)
        forgets(&d);
    else if (x == 1)
        streams(&d);
    else if (x == 2 && rig->count == 3 && !rig->always)
        told(&d);
    else if (rig->count == 3 && !rig->always && prng_below(&random, 2) == 0)
        behind(&d);
    else
        compared(&d);
    if (!fails(&d))
        all_well(&d);
}
