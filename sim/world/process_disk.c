/* Faults of a simulated process' disks. */
#include <limits.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "sim/world/process_private.h"
#include "sim/world/workload.h"

#define FULL_LEFT_BYTES 4096    /* a full disk still takes so much */
#define PROBE_US        1000000 /* as DISK_WATCH_PROBE_MS: a probe begins, or the next one ends */
#define HUNG_US         5000000 /* as DISK_WATCH_HUNG_MS: it has waited for so long */
#define COMPACT_MEAN_US 1000000

struct process_copy {
    struct sim_disk *disk, *home;
    struct tier_model *tier;
};

static int policy_sync_log(void *ctx)
{
    const struct process *p = ctx;
    if (p->log == NULL && !p->dying) /* a flush during the replay, as in src/runtime/run */
        return 0;
    return PLANTED(single_flush_before_log) ? 0 : process_log_sync_now(ctx);
}

struct tier *process_tier(struct process *p)
{
    return tier_model_tier(p->tier);
}

struct tier_model *process_tier_model(struct process *p)
{
    return p->tier;
}

void process_tier_cached(struct process *p, unsigned percent)
{
    tier_model_cached(p->tier, percent);
}

/* The policy's own context is the application's, so the log's sync needs a place for ours. */
static bool policy_dropped(void *ctx, uint32_t keyspace)
{
    const struct process *p = ctx;
    return p->policy.keyspace_dropped(p->policy.ctx, keyspace);
}

static uint64_t policy_purge_before_ms(void *ctx)
{
    const struct process *p = ctx;
    return p->policy.purge_before_ms(p->policy.ctx);
}

static bool policy_purge_tombstones(void *ctx)
{
    const struct process *p = ctx;
    return p->policy.purge_tombstones(p->policy.ctx);
}

void process_tier_policy(struct process *p, const struct tier_policy *policy)
{
    p->policy = policy != NULL ? *policy : (struct tier_policy){0};
    struct tier_policy ours = {
        .ctx = p,
        .keyspace_dropped = p->policy.keyspace_dropped != NULL ? policy_dropped : NULL,
        .purge_before_ms = p->policy.purge_before_ms != NULL ? policy_purge_before_ms : NULL,
        .purge_tombstones = p->policy.purge_tombstones != NULL ? policy_purge_tombstones : NULL,
        .sync_log = policy_sync_log,
    };
    tier_model_policy(p->tier, &ours);
}

void process_compact(struct process *p)
{
    uint64_t before = tier_model_rows(p->tier);
    tier_model_compact(p->tier);
    uint64_t rows = before - tier_model_rows(p->tier);
    if (rows == 0)
        return;
    world_trace(p->options.world, p->options.id, "forgot", {"rows", rows});
    world_mark(p->options.world, WORKLOAD_FORGOT);
}

void process_compact_sometimes(struct process *p)
{
    struct world *w = p->options.world;
    if (p->dying || world_now_us(w) < p->compact_us)
        return;
    struct prng random =
        world_prng(w, "compactions", (uint64_t)p->options.id << 32 | p->compactions++);
    p->compact_us = world_now_us(w) + net_exponential(&random, COMPACT_MEAN_US);
    process_compact(p);
}

uint64_t process_birth(const struct process *p)
{
    return sim_disk_birth(p->home);
}

void process_fail_sync(struct process *p, bool fail)
{
    sim_disk_fail_sync(p->disk, fail);
    sim_disk_fail_sync(p->home, fail);
}

void process_disk_full(struct process *p, bool full)
{
    p->disk_full = full;
    tier_model_fail(p->tier, TIER_MODEL_FINISH, ST_NOSPACE, full ? UINT_MAX : 0);
    sim_disk_capacity(p->disk, full ? sim_disk_used(p->disk) + FULL_LEFT_BYTES : 0);
    sim_disk_capacity(p->home, full ? sim_disk_used(p->home) + FULL_LEFT_BYTES : 0);
}

bool process_disk_is_full(const struct process *p)
{
    return p->disk_full;
}

void process_disk_hangs(struct process *p, uint64_t for_us, bool writes)
{
    p->hung_until_us = for_us > 0 ? world_now_us(p->options.world) + for_us : 0;
    p->writes_hang = writes;
}

bool process_disk_answers(const struct process *p)
{
    return world_now_us(p->options.world) >= p->hung_until_us;
}

bool process_waits(const struct process *p)
{
    return p->waits && !process_disk_answers(p);
}

bool process_disk_hung(const struct process *p)
{
    return p->disk_hung;
}

void process_disk_look(struct process *p)
{
    bool answers = process_disk_answers(p);
    uint64_t most_us = answers ? PROBE_US : PROBE_US + HUNG_US;
    if (answers != p->disk_hung) { /* nothing new */
        p->disk_waits_us = 0;
        return;
    }
    p->disk_waits_us += PROCESS_TICK_US;
    if (p->disk_waits_us < most_us)
        return;
    p->disk_hung = !answers;
    p->disk_waits_us = 0;
    world_trace(p->options.world, p->options.id, "disk", {"hung", p->disk_hung});
}

bool process_rot(struct process *p, uint64_t seed, bool tier)
{
    const char *name = "";
    uint64_t offset = 0;
    bool done = tier ? tier_model_rot(p->tier, seed) : sim_disk_rot(p->disk, seed, &name, &offset);
    world_note(p->options.world, p->options.id, "rot in=%s offset=%" PRIu64, tier ? "tier" : name,
               offset);
    return done;
}

void process_wipe(struct process *p)
{
    CHECK(p->state == PROCESS_DOWN);
    sim_disk_wipe(p->disk);
    sim_disk_wipe(p->home);
    tier_model_free(p->tier);
    p->tier = tier_model_create(NULL);
    memset(p->syncs_lsn, 0, sizeof(p->syncs_lsn));
}

struct process_copy *process_copy_take(struct process *p)
{
    struct process_copy *copy = mem_zalloc(sizeof(*copy));
    copy->disk = sim_disk_clone(p->disk);
    copy->home = sim_disk_clone(p->home);
    copy->tier = tier_model_clone(p->tier);
    return copy;
}

void process_copy_free(struct process_copy *copy)
{
    if (copy == NULL)
        return;
    sim_disk_free(copy->disk);
    sim_disk_free(copy->home);
    tier_model_free(copy->tier);
    free(copy);
}

void process_restore(struct process *p, struct process_copy *copy)
{
    CHECK(p->state == PROCESS_DOWN);
    sim_disk_free(p->disk);
    sim_disk_free(p->home);
    tier_model_free(p->tier);
    p->disk = sim_disk_clone(copy->disk);
    p->home = sim_disk_clone(copy->home);
    p->tier = tier_model_clone(copy->tier);
    memset(p->syncs_lsn, 0, sizeof(p->syncs_lsn));
}
