/* Frees the rows of strong partitions that this node has given up. A place is vacant once its
 * replica is destroyed, and its rows are never served again. But they may be the last that is left
 * of the partition, and clearing can't be undone. So it needs all of this:
 *
 *   The node   Its state is confirmed (cluster_trust.c). In that state it is a member, with this
 *              data directory, and is not being removed: a rebuild may have gone on without it.
 *              No member is one that the cluster log was rebuilt without: that state may have
 *              gone back, and call a place vacant that has the only copy.
 *   The row    It is settled, names only other nodes, and is no older than the destroyed replica.
 *   The owners A majority of them is alive and can write. None has lost its data directory since it
 *              got its replica, and none reports damage in the partition.
 *   The place  A replica has written its rows (groups_has_leftovers()). No backup reads them.
 *
 * A confirmed state may still lag. That is safe, because a replica id is never used again: a later
 * state can only name a new replica here, which starts empty. Not guaranteed: that the owners are
 * still there when the step ends.
 *
 * Nothing is stored about a clearing that is due. It follows from the state and the rows, so it is
 * repeated after a crash, and covers what earlier releases have left. */
#include "cluster/driver/cluster_vacant.h"

#include "base/logger.h"
#include "base/planted.h"
#include "cluster/view/cluster_look.h"
#include "group/group_heal.h"
#include "store/engine_image.h"

/* A step costs about as much as a flush, however many places it has, so they are collected for
 * this long. It is also the time that a node listens for reports of damage before its first step.
 */
#define PAUSE_US RECOVERY_VALID_US
/* A leaving node is removed right after its last move, and clears nothing from then on. */
#define LEAVING_PAUSE_US 100000
/* A move may be restoring a lost replica, and the backup's client may be gone. So moves wait only
 * this long, and not again before an abandoned backup has ended. */
#define RETURN_WAIT_US  UINT64_C(60000000)
#define RETURN_AGAIN_US UINT64_C(1800000000)

bool cluster_vacant_is_removed(const struct cluster_view *view)
{
    const struct ring_member *m = ring_map_member(cluster_state_map(view->state), view->self);
    return m == NULL || m->state == RING_REMOVING || view->removed;
}

bool cluster_vacant_allowed(const struct shard *s)
{
    const struct cluster_view *view = s->view;
    bool stays =
        !cluster_vacant_is_removed(view) && cluster_state_member(view->state, view->self)->birth ==
                                                groups_birth(s->node->groups[s->id]);
    if (PLANTED(driver_removed_clears) && !stays)
        return true;
    if (cluster_seed_count_lost(view->state) > 0 && !PLANTED(rebuild_log_clears))
        return false;
    return stays && view->trust == CLUSTER_CONFIRMED && !node_disk_failed(s->node);
}

/* A note names only the lowest of its partitions, so any higher one may be among them. */
static bool may_be_healing(const struct recovery_list *reports, unsigned place,
                           const struct ring_set *owners)
{
    for (unsigned i = 0; i < reports->count; i++) {
        const struct recovery_note *n = &reports->notes[i];
        if ((recovery_is_damage(n) || n->kind == RECOVERY_REPAIR) &&
            ring_set_has_node(owners, n->node) &&
            (place == n->first || (place > n->first && n->partitions > 1)))
            return true;
    }
    return false;
}

static bool is_given_up(const struct shard *s, const struct recovery_list *reports, unsigned place)
{
    const struct cluster_view *view = s->view;
    const struct ring_row *row = cluster_view_row(view, place); /* NULL for the cluster log */
    if (row == NULL || row->stage != RING_SETTLED || cluster_view_quorum(view, place) ||
        ring_set_has_node(&row->owners, view->self) ||
        groups_gone(s->node->groups[s->id], place) > cluster_state_replica_last(view->state))
        return false;
    unsigned live = 0;
    for (unsigned i = 0; i < row->owners.count; i++) {
        const struct ring_replica *r = &row->owners.list[i];
        const struct cluster_member *m = cluster_state_member(view->state, r->node);
        if (m != NULL && r->id <= m->lost_below)
            return false;
        live += cluster_look_live(view, r->node) && !cluster_view_unwritable(view, r->node);
    }
    return 2 * live > row->owners.count && !may_be_healing(reports, place, &row->owners);
}

static bool has_vacant_image(const struct shard *s)
{
    for (unsigned place = 0; place < s->node->places; place++)
        if (node_shard_index(s->node, (uint16_t)place) == s->id &&
            groups_find(s->node->groups[s->id], place) == NULL &&
            engine_has_image(s->engine, (uint16_t)place))
            return true;
    return false;
}

void cluster_vacant_look(struct cluster_shard *cs)
{
    const struct shard *s = cs->shard;
    struct groups *gs = s->node->groups[s->id];
    if (cs->return_us != 0 && !has_vacant_image(s))
        cs->return_us = 0; /* the next backup gets its own wait */
    if (cs->vacant_us == 0 || !cluster_vacant_allowed(s))
        cs->vacant_us = s->now_us + PAUSE_US;
    if (s->now_us < cs->vacant_us || PLANTED(driver_vacant_stays))
        return;
    RECOVERY_LIST_AUTO struct recovery_list reports =
        recovery_notes_list(s->node->recovery_notes, s->now_us);
    unsigned count = 0;
    for (unsigned place = 0; place < cluster_view_places(s->view); place++) {
        if (node_shard_index(s->node, (uint16_t)place) == s->id &&
            groups_has_leftovers(gs, place) && !engine_has_image(s->engine, (uint16_t)place) &&
            is_given_up(s, &reports, place))
            count += groups_clear_vacant(gs, place);
    }
    if (count == 0)
        return;
    log_event(LOG_NOTICE, "partitions_freeing", "shard=%u partitions=%u", s->id, count);
    const struct ring_member *m = ring_map_member(cluster_state_map(s->view->state), s->view->self);
    cs->vacant_us =
        s->now_us + (m != NULL && m->state == RING_LEAVING ? LEAVING_PAUSE_US : PAUSE_US);
    node_ask_reserve(s->node); /* on a full disk it needs the space that is kept for deletes */
}

bool cluster_vacant_delays_return(struct cluster_shard *cs, unsigned place)
{
    uint64_t now_us = cs->shard->now_us;
    if (!engine_has_image(cs->shard->engine, (uint16_t)place))
        return false;
    if (cs->return_us == 0 || now_us > cs->return_us + RETURN_AGAIN_US)
        cs->return_us = now_us + RETURN_WAIT_US;
    return now_us < cs->return_us;
}
