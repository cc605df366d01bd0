#include "sim/replica/replica_rot.h"

#include "sim/replica/replica_rig.h"

#define STEP_US   100000
#define STEPS_MAX 1200
#define ROTS      3

void host_compared(void *ctx, const struct replica_compared *c)
{
    struct replica_host *h = ctx;
    struct replica_rig *rig = h->rig;
    world_trace(rig->world, h->i + 1, "compared", {"whole", c->whole}, {"rows", c->rows},
                {"mended", c->mended}, {"unjudged", c->unjudged});
    if (c->whole)
        world_mark(rig->world, "compared");
    if (rig->rotten < 0 && (c->mended > 0 || c->unjudged > 0))
        world_fail(rig->world, "scrub",
                   "replica %u finds %" PRIu64 " records lost, as at %" PRIu64 ", and %" PRIu64
                   " different: none is",
                   h->i + 1, c->mended, c->wrong_id, c->unjudged);
    rig->compared = *c;
}

static bool step(const struct replica_apart *a, unsigned *left)
{
    a->step(a->run, STEP_US);
    return --*left > 0 && world_failed(a->rig->world) == NULL;
}

/* Runs a complete comparison of rows. The first live replica leads it. */
static void compare(const struct replica_apart *a)
{
    struct replica_rig *rig = a->rig;
    unsigned left = STEPS_MAX;
    rig->compared = (struct replica_compared){0};
    do {
        for (unsigned i = 0; i < rig->count; i++)
            if (rig->hosts[i].core != NULL)
                replica_compare(rig->hosts[i].core);
    } while (step(a, &left) && !(rig->compared.whole && rig->compared.all));
    if (left == 0)
        world_fail(rig->world, "scrub", "the rows of the replicas are not compared");
}

/* Drops the key's row from the disk or, with `change`, flips a bit of its value. */
static void spoil(struct replica_host *h, unsigned key, bool change)
{
    struct host_entry *e = &h->log[h->newest[key]];
    world_trace(h->rig->world, h->i + 1, "rot", {"key", key}, {"change", change});
    h->in_memory[key] = false;
    if (!change) {
        h->newest[key] = -1;
        return;
    }
    uint8_t *value = arena_dup(&h->rig->arena, e->record.value.data, e->record.value.len);
    value[e->record.value.len - 1] ^= 1;
    e->record.value.data = value;
}

/* Returns a random key that has a value and no TTL, or -1. */
static int any_row(const struct replica_apart *a, unsigned host, bool plain)
{
    unsigned first = (unsigned)prng_below(a->random, REPLICA_KEYS);
    for (unsigned n = 0; n < REPLICA_KEYS; n++) {
        unsigned key = (first + n) % REPLICA_KEYS;
        const struct record *r = host_record(&a->rig->hosts[host], key);
        if (r != NULL && !(r->flags & (RECORD_TOMBSTONE | RECORD_EXPIRES)) && r->value.len > 0 &&
            (!plain || version_plain(r)))
            return (int)key;
    }
    return -1;
}

static void rot(const struct replica_apart *a)
{
    struct replica_rig *rig = a->rig;
    unsigned host;
    do
        host = (unsigned)prng_below(a->random, rig->count);
    while (rig->hosts[host].core == NULL);
    bool change = prng_below(a->random, 2) == 0;
    int key = any_row(a, host, change); /* change no counter: its parts define its value */
    if (key < 0)
        return;
    struct record was = *host_record(&rig->hosts[host], (unsigned)key);
    spoil(&rig->hosts[host], (unsigned)key, change);
    rig->rotten = (int)host;
    world_mark(rig->world, change ? "row_changed" : "row_lost");
    compare(a);
    rig->rotten = -1;
    const struct replica_compared *c = &rig->compared;
    const struct record *is = host_record(&rig->hosts[host], (unsigned)key);
    if (world_failed(rig->world) == NULL &&
        (c->mended != 1 || c->wrong != 1 || c->wrong_id != rig->hosts[host].id ||
         c->unjudged != 0 || is == NULL || !slice_equal(is->value, was.value)))
        world_fail(rig->world, "scrub",
                   "replica %u has key %d %s: %" PRIu64 " mended, %" PRIu64 " not judged", host + 1,
                   key, change ? "changed" : "lost", c->mended, c->unjudged);
}

void replica_rot(const struct replica_apart *a)
{
    compare(a);
    for (unsigned i = 0; i < ROTS && world_failed(a->rig->world) == NULL; i++)
        rot(a);
    if (world_failed(a->rig->world) == NULL)
        compare(a);
}
