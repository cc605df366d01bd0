/* Each shard reports to all members what its replicas know of recoveries (node/recovery_notes.h):
 * a leader its followers' copies and its stalled writes, and a damaged replica whether it can heal.
 * It does so once a second while it has notes, and once more when they end. A quorum replica has no
 * leader, so it reports itself that it refuses writes. */
#include "base/logger.h"
#include "base/status.h"
#include "cluster/driver/cluster_heal.h"
#include "cluster/status/cluster_health.h"
#include "cluster/view/cluster_look.h"
#include "group/group_copy.h"
#include "group/quorums.h"

#define TELL_US   1000000
#define HEALED_MS 600000 /* for which a healed partition is reported */
/* Counted in reports, not in time, so that a pause of this process is no stall. */
#define BLOCKED_REPORTS 3
#define STALLED_REPORTS 5

static void note_copies(const struct cluster_view *view, const struct group *g,
                        struct recovery_list *list)
{
    static const uint8_t kinds[] = {[GROUP_COPY_LOG] = RECOVERY_LOG,
                                    [GROUP_COPY_SNAPSHOT] = RECOVERY_SNAPSHOT,
                                    [GROUP_COPY_REPAIR] = RECOVERY_REPAIR};
    const struct raft_config *config = group_config(g);
    for (unsigned i = 0; i < config->count; i++) {
        struct group_copy copy;
        uint64_t node = config->members[i].node;
        if (!group_copy(g, config->members[i].id, &copy) || !cluster_look_live(view, node))
            continue;
        recovery_list_add(list, &(struct recovery_note){.kind = kinds[copy.kind],
                                                        .node = node,
                                                        .partitions = 1,
                                                        .first = group_id(g),
                                                        .sent = copy.sent,
                                                        .total = copy.total,
                                                        .behind = copy.behind,
                                                        .still = !copy.moves,
                                                        .attempt = copy.attempt});
        if (group_copy_is_outpaced(&copy))
            recovery_list_add(list, &(struct recovery_note){.kind = RECOVERY_OUTPACED,
                                                            .node = node,
                                                            .partitions = 1,
                                                            .first = group_id(g),
                                                            .sent = copy.copied_per_s,
                                                            .total = copy.written_per_s});
    }
}

static void note_divergence(const struct shard *s, const struct group *g,
                            struct recovery_list *list)
{
    struct node_recovery *own = &s->node->parts[group_id(g)].recovery;
    struct group_status status;
    group_status(g, &status);
    if (status.raft.diverged && !own->diverged)
        log_event(LOG_ERROR, "replica_diverged",
                  "partition=%u text=its leader lacks acknowledged writes that this replica has",
                  group_id(g));
    own->diverged = status.raft.diverged;
    if (own->diverged)
        recovery_list_add(list, &(struct recovery_note){.kind = RECOVERY_DIVERGED,
                                                        .node = s->view->self,
                                                        .partitions = 1,
                                                        .first = group_id(g)});
}

static bool is_stuck_full(const struct shard *s)
{
    return shard_pressure_status(s) != 0 && engine_flush_error(s->engine) != 0;
}

static void note_refusal(const struct shard *s, unsigned place, struct recovery_list *list)
{
    struct node_recovery *own = &s->node->parts[place].recovery;
    struct recovery_note note = {
        .kind = RECOVERY_NO_FLUSH, .node = s->view->self, .partitions = 1, .first = place};
    own->stalls = is_stuck_full(s) ? own->stalls + 1 : 0;
    if (own->stalls >= STALLED_REPORTS)
        recovery_list_add(list, &note);
}

/* Whatever the cause, writes fail if the leader has entries or refuses them, and applies none. A
 * blocked follower counts too, since blocked replicas may pass the leadership around. */
static void note_stall(const struct cluster_facts *f, const struct shard *s, const struct group *g,
                       struct recovery_list *list)
{
    unsigned place = group_id(g);
    struct node_recovery *own = &s->node->parts[place].recovery;
    struct group_status status;
    group_status(g, &status);
    bool waits = status.raft.last_index > status.raft.applied || is_stuck_full(s);
    bool stalls =
        status.raft.applied == own->applied && (status.blocked || (group_leads(g) && waits));
    own->applied = status.raft.applied;
    own->stalls = stalls ? own->stalls + 1 : 0;
    if (!group_leads(g) || own->stalls < (status.blocked ? BLOCKED_REPORTS : STALLED_REPORTS))
        return;
    struct recovery_note note = {.node = f->view->self, .partitions = 1, .first = place};
    bool log = place == s->node->partitions;
    const struct ring_row *row = cluster_view_row(f->view, place);
    note.kind = log ? RECOVERY_LOG_STALLED : status.blocked ? RECOVERY_BLOCKED : RECOVERY_STALLED;
    /* Health has other reasons for a lack of live nodes or of disk space. */
    if (log ? cluster_log_acks(f, 0) : row != NULL && cluster_row_grows(f, place, row, 0))
        recovery_list_add(list, &note);
}

/* Returns what becomes of the damaged replica here. Sets *ret_other to the node that it waits for,
 * if any, and *ret_only to the live owner with whole rows, if there is just one. */
static enum recovery_kind outlook(const struct cluster_facts *f, const struct shard *s,
                                  unsigned place, uint64_t *ret_other, uint64_t *ret_only)
{
    uint64_t epoch, up = 0, down = 0, absent = 0;
    const struct ring_row *row = cluster_view_row(f->view, place);
    const struct ring_set *owners = row != NULL ? &row->owners : NULL;
    if (place == s->node->partitions)
        owners = cluster_state_voters(f->view->state, &epoch);
    if (owners == NULL || !ring_set_has_node(owners, f->view->self))
        return RECOVERY_HEALS; /* the rows are dropped */
    for (unsigned i = 0; i < owners->count; i++) {
        uint64_t node = owners->list[i].node;
        const struct cluster_member *m = cluster_state_member(f->view->state, node);
        absent = cluster_look_live(f->view, node) ? absent : node;
        if (node == f->view->self || m == NULL || cluster_heal_said(s, place, node))
            continue;
        if (cluster_acks(f, node))
            *ret_only = up == 0 ? node : 0;
        *(cluster_acks(f, node) ? &up : &down) = node;
    }
    bool quorum = cluster_view_quorum(f->view, place);
    *ret_other = up == 0 ? down : quorum ? absent : 0;
    if (up == 0)
        return down == 0 ? RECOVERY_NO_COPY : RECOVERY_LAST_COPY;
    if (*ret_other != 0)
        return RECOVERY_WAITS;
    struct group_status status = {0};
    const struct group *g = groups_find(s->node->groups[s->id], place);
    if (g != NULL)
        group_status(g, &status);
    return status.repair_error == ST_NOSPACE ? RECOVERY_NO_ROOM : RECOVERY_HEALS;
}

static void note_damage(const struct cluster_facts *f, const struct shard *s, unsigned place,
                        struct recovery_list *list)
{
    const struct node_part *part = &s->node->parts[place];
    struct recovery_note note = {.kind = RECOVERY_HEALED,
                                 .node = f->view->self,
                                 .partitions = 1,
                                 .first = place,
                                 .healed_ms = part->recovery.healed_ms};
    struct recovery_note only = {
        .kind = RECOVERY_ONE_COPY, .node = f->view->self, .partitions = 1, .first = place};
    if (part->heal.damaged)
        note.kind = outlook(f, s, place, &note.other, &only.other);
    if (cluster_heal_move_waits(s, place) == f->view->self)
        recovery_list_add(list, &(struct recovery_note){.kind = RECOVERY_MOVE_WAITS,
                                                        .node = f->view->self,
                                                        .partitions = 1,
                                                        .first = place});
    if (only.other != 0)
        recovery_list_add(list, &only);
    if (part->heal.damaged || s->now_ms - note.healed_ms < HEALED_MS)
        recovery_list_add(list, &note);
}

void cluster_recovery_look(struct cluster_shard *cs)
{
    const struct shard *s = cs->shard;
    if (cs->of->options.sizes_us == 0 || s->now_us < cs->recovery_us)
        return;
    cs->recovery_us = s->now_us + TELL_US;
    RECOVERY_LIST_AUTO struct recovery_list list = {0};
    const struct cluster_facts f = {.view = s->view, .node = s->node, .now_us = s->now_us};
    struct groups *gs = s->node->groups[s->id];
    bool works = !s->view->removed && !node_disk_failed(s->node); /* else nothing heals here */
    const struct group *g;
    for (uint32_t at = 0; works && (g = groups_next(gs, &at)) != NULL;) {
        note_copies(s->view, g, &list);
        note_stall(&f, s, g, &list);
        note_divergence(s, g, &list);
    }
    const struct quorum *q;
    for (uint32_t at = 0; works && (q = quorums_next(gs, &at)) != NULL;)
        note_refusal(s, quorum_place(q), &list);
    for (unsigned place = 0; works && s->node->damage != NULL && place < s->node->places; place++)
        if (node_shard_index(s->node, (uint16_t)place) == s->id)
            note_damage(&f, s, place, &list);
    for (unsigned i = 0; s == cs->of->shard && cs->of->led_us != 0 && i < cs->of->held.count; i++)
        recovery_list_add(&list, &cs->of->held.notes[i]);
    if (list.count == 0 && !cs->recovery_told)
        return;
    cs->recovery_told = list.count > 0;
    BUFFER_AUTO struct buffer body = {0};
    struct raft_message m = {.code = MESSAGE_CLUSTER_SIZES, .group = s->node->partitions};
    unsigned count;
    const struct cluster_member *members = cluster_state_members(s->view->state, &count);
    recovery_list_encode(&list, s->id, &body);
    m.cluster_sizes.body = buffer_slice(&body);
    recovery_notes_decode(s->node->recovery_notes, s->view->self, s->now_us, buffer_slice(&body));
    for (unsigned i = 0; i < count; i++)
        if (cluster_look_how(s->view, members[i].id) < CLUSTER_DEAD)
            groups_tell(gs, members[i].id, &m);
}
