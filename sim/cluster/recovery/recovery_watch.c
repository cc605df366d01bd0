/* The checks of the workload `recovery` that run while clients write. They use only what a
 * replica shows of itself, its generation, the tier's marks, and the entries of its log.
 * The limits are those of docs/reference/failures.md. No check reads a node's own account of its
 * kept log, or asks whether a repair holds it up. */
#include "base/status.h"
#include "group/group_private.h"
#include "sim/cluster/recovery/recovery_private.h"
#include "sim/world/tier.h"
#include "store/tier_damage.h"

#define LEVEL_MS           8000 /* how long all replicas must stay level */
#define HOME_BYTES         ((uint64_t)RECOVERY_HOME_KEYS * RECOVERY_WRITE_BYTES)
#define EXCESS_TICKS       10 /* a leader checks its limits twice a second */
#define UNSERVED_MS        10000
#define ENTRY_HEADER_BYTES 32 /* an entry's share of the index is below one byte here */
/* What Raft accepts into memory without applying it. A restart empties that memory, so a damaged
 * replica at its limit then accepts as much again. */
#define WINDOW_BYTES (UINT64_C(64) << 10)

void recovery_fail(struct run *r, const char *checker, const char *why)
{
    if (!failed(r))
        cluster_sim_note(&r->sim);
    world_fail(r->sim.world, checker, "%s, %u writes/s: %s", r->scene->name, r->per_s, why);
}

struct engine *recovery_engine(struct cluster_host *h, unsigned place)
{
    return h->parts[place % h->shards].engine;
}

struct group *recovery_replica(struct run *r, unsigned node, unsigned place,
                               struct group_status *ret_status)
{
    struct cluster_host *h = cluster_sim_life(&r->sim, node);
    struct group *g = h != NULL ? groups_find(cluster_host_groups(h, place), place) : NULL;
    if (g != NULL)
        group_status(g, ret_status);
    return g;
}

static uint64_t log_bytes(const struct group *g)
{
    return group_log_bytes(&g->log) +
           (group_log_last(&g->log) - g->log.state.base_index) * ENTRY_HEADER_BYTES;
}

/* Returns how many bytes of a snapshot some node has sent to that replica. */
static uint64_t sent_to(struct run *r, unsigned place, uint64_t replica, bool *ret_outgrown)
{
    uint64_t sent = 0;
    *ret_outgrown = false;
    for (unsigned i = 1; i <= r->scene->nodes; i++) {
        struct group_status status;
        struct group_sending sending;
        const struct group *g = recovery_replica(r, i, place, &status);
        if (g == NULL || !group_sending(g, replica, &sending) || sending.sent <= sent)
            continue;
        sent = sending.sent;
        *ret_outgrown = log_bytes(g) >= r->sim.log_bytes_max / 2 + sending.total;
    }
    return sent;
}

static void count_copies(struct run *r, unsigned node, unsigned place, uint64_t replica)
{
    struct copies *c = &r->copies[node][place];
    struct engine *engine = recovery_engine(cluster_sim_life(&r->sim, node), place);
    uint32_t generation = engine_partition(engine, (uint16_t)place)->generation;
    bool outgrown;
    uint64_t sent = sent_to(r, place, replica, &outgrown);
    bool begins = sent > 0 && (c->sent == 0 || sent < c->sent);
    /* The home grows, until fast writers exceed the limit during each copy. Then only a copy that
     * is faster than they are has to end. */
    if (begins && c->outgrown && r->per_s > NEAR_PER_S) {
        world_mark(r->sim.world, "copy_outgrown");
        r->per_s = NEAR_PER_S;
        recovery_writers_pace(r->writers, r->per_s);
    }
    c->outgrown = r->calm_ms != 0 && (c->outgrown || outgrown);
    c->begun += begins;
    c->installed += generation != c->generation;
    c->sent = sent;
    c->generation = generation;
    if (r->calm_ms == 0)
        c->begun = c->installed = 0;
    if (c->begun > r->copies_max || c->installed > r->copies_max)
        recovery_fail(r, "copies",
                      LACKS(r, "node %u has begun %u copies of partition %u, and installed %u",
                            node, c->begun, place, c->installed));
}

/* Writers overwrite damaged rows in time, which would hide the loss from the other checkers. */
static void check_whole_copy(struct run *r, unsigned place)
{
    const struct cluster_host *h = cluster_sim_life(&r->sim, r->node[0]);
    if (h == NULL || h->shard->view == NULL || place >= cluster_view_places(h->shard->view))
        return;
    const struct ring_row *row = cluster_view_row(h->shard->view, place);
    for (unsigned i = 0; row != NULL && i < row->owners.count; i++)
        if (!recovery_is_marked(r, (unsigned)row->owners.list[i].node, place))
            return;
    if (row != NULL)
        recovery_fail(r, "dropped", LACKS(r, "all owners of partition %u are damaged", place));
}

struct kept {                 /* bytes in the logs of one node */
    uint64_t for_followers;   /* flushed entries of the partitions that it leads */
    uint64_t waiting;         /* entries that it has not applied */
    uint64_t before_election; /* of those, the ones of earlier terms */
};

static struct kept count_kept(struct run *r, unsigned node)
{
    struct kept kept = {0};
    for (unsigned place = 0; place < PLACES; place++) {
        struct group_status s;
        const struct group *g = recovery_replica(r, node, place, &s);
        if (g == NULL)
            continue;
        for (uint64_t i = group_log_last(&g->log); i > g->log.state.base_index; i--) {
            const struct group_log_entry *entry = group_log_entry(&g->log, i);
            uint64_t bytes = entry->bytes + ENTRY_HEADER_BYTES;
            if (i > group_applied(g)) {
                kept.waiting += bytes;
                kept.before_election += entry->term < s.raft.term ? bytes : 0;
            } else if (i <= s.flushed_index && s.raft.role == RAFT_LEADER) {
                kept.for_followers += bytes;
            }
        }
    }
    return kept;
}

static uint64_t kept_limit(const struct run *r)
{
    return r->sim.log_bytes_max / 2 + HOME_BYTES;
}

static bool was_damaged(const struct run *r, unsigned node)
{
    for (unsigned i = 1; i <= r->scene->damaged; i++)
        if (r->node[i] == node)
            return true;
    return false;
}

/* An election raises a damaged replica's limit to what was written before it, and no further. */
static void check_kept(struct run *r, unsigned node)
{
    const struct kept kept = count_kept(r, node);
    uint64_t bytes = kept.for_followers + kept.waiting, most = kept_limit(r);
    if (was_damaged(r, node) && kept.before_election > most)
        most = kept.before_election;
    most += r->sim.log_bytes_max / 8 + r->power_cuts * WINDOW_BYTES;
    r->excess_ticks[node] = bytes > most ? r->excess_ticks[node] + 1 : 0;
    if (kept.waiting > most || r->excess_ticks[node] > EXCESS_TICKS)
        recovery_fail(r, "kept",
                      LACKS(r, "node %u keeps %" PRIu64 " bytes of log, and may keep %" PRIu64,
                            node, bytes, most));
}

void recovery_tick(struct world_event *event)
{
    struct run *r = container_of(event, struct run, tick);
    for (unsigned place = 0; place < PLACES; place++) {
        uint64_t commit = 0;
        for (unsigned node = 1; node <= r->scene->nodes; node++) {
            struct group_status status;
            if (recovery_replica(r, node, place, &status) == NULL)
                continue;
            if (status.state != GROUP_RUNNING)
                recovery_fail(r, "stopped",
                              LACKS(r, "node %u has stopped partition %u: %s", node, place,
                                    status_text(status.error)));
            commit = status.raft.commit > commit ? status.raft.commit : commit;
            count_copies(r, node, place, status.id);
        }
        r->commit[place][r->ticks % LAG_TICKS] = commit;
        if (r->moves)
            check_whole_copy(r, place);
    }
    for (unsigned node = 1; node <= r->scene->nodes; node++)
        check_kept(r, node);
    r->ticks++;
    world_after(r->sim.world, event, TICK_MS * UINT64_C(1000));
}

const char *recovery_unsettled(struct run *r)
{
    return cluster_sim_unsettled(&r->sim, r->scene->nodes - r->left);
}

bool recovery_is_marked(struct run *r, unsigned node, unsigned place)
{
    return process_tier(r->sim.p[node])->damage->parts[place].below != 0;
}

static const char *behind(struct run *r)
{
    for (unsigned node = 1; node <= r->scene->nodes; node++) {
        for (unsigned place = 0; place < PLACES; place++) {
            struct group_status status;
            const struct group *g = recovery_replica(r, node, place, &status);
            uint64_t commit = r->commit[place][r->ticks % LAG_TICKS]; /* the oldest */
            if (recovery_is_marked(r, node, place))
                return LACKS(r, "partition %u of node %u stays damaged", place, node);
            if (g != NULL && group_applied(g) < commit)
                return LACKS(r, "node %u has applied %" PRIu64 " of %" PRIu64 " in partition %u",
                             node, group_applied(g), commit, place);
        }
        if (tier_model_holes(process_tier_model(r->sim.p[node])) > 0)
            return LACKS(r, "node %u keeps unreadable rows", node);
    }
    return recovery_unsettled(r);
}

bool recovery_kept_pace(const struct run *r, uint64_t since_ms, uint64_t acked)
{
    return (recovery_writers_acked(r->writers) - acked) * 1000 >=
           (now_ms(r) - since_ms) * r->per_s * 2 / 3;
}

/* Each power cut restarts the copies, so the log that waits for them can reach its limit. */
static bool majority_is_at_limit(struct run *r)
{
    unsigned full = 0;
    for (unsigned i = 1; i <= r->scene->damaged; i++)
        full += recovery_is_marked(r, r->node[i], r->home) &&
                count_kept(r, r->node[i]).waiting >= kept_limit(r);
    return r->power_cuts > 0 && 2 * full >= r->scene->replicas;
}

/* Writers that need a replica at its limit wait for one copy. The damaged replicas share the
 * move-rate-bytes of their donor. */
static void check_served(struct run *r)
{
    uint64_t served_ms = recovery_writers_served_us(r->writers) / 1000;
    uint64_t since_ms = served_ms > r->calm_ms ? served_ms : r->calm_ms;
    uint64_t copy_ms = r->scene->damaged * HOME_BYTES * 1000 / MOVE_PER_S;
    if (majority_is_at_limit(r))
        r->at_limit_ms = now_ms(r);
    uint64_t full_ms = r->at_limit_ms > since_ms ? r->at_limit_ms - since_ms : 0;
    uint64_t most_ms = UNSERVED_MS + (full_ms < copy_ms ? full_ms : copy_ms);
    if (r->per_s > 0 && now_ms(r) > since_ms + most_ms)
        recovery_fail(r, "writes", LACKS(r, "a writer is not served for %" PRIu64 " ms", most_ms));
}

const char *recovery_not_level(struct run *r)
{
    check_served(r);
    const char *why = behind(r);
    if (why == NULL && now_ms(r) < r->level_ms + LEVEL_MS)
        return "replicas do not stay level";
    if (why == NULL && !recovery_kept_pace(r, r->level_ms, r->level_acked))
        why = "replicas are level, but writers stay slow";
    r->level_ms = now_ms(r);
    r->level_acked = recovery_writers_acked(r->writers);
    return why;
}
