/* The `expired` event. It is raised when upkeep finds an expired key in memory, or when a write
 * replaces one. A key that is only on disk gets no event.
 *
 * All replicas of a partition see a key expire, but only one sends the event:
 *
 *   a standalone node  unless the key expired before its start, and may have had its event then
 *   a group            the leader at that log time, if it still leads (group_led_at())
 *   a quorum keyspace  the first owner that was up at that time, and still is (quorum_first_at())
 *
 * A group's rows expire by the time in its log, which does not advance without writes. So while
 * the event is enabled, the leader appends an entry to advance the time.
 *
 * Client tracking learns of expired keys here, too. */
#include "cluster/view/cluster_view.h"
#include "command/front_state.h"
#include "command/tracking/tracking.h"
#include "group/groups.h"
#include "group/quorums.h"

static struct front *front_of(struct engine_expiry *x)
{
    return container_of(x, struct front, expiry);
}

static bool was_first_owner(const struct front *f, uint16_t partition, uint64_t ms)
{
    const struct groups *gs = f->node->groups[f->shard->id];
    const struct quorum *q = gs != NULL ? quorums_find(gs, partition) : NULL;
    return q != NULL && quorum_first_at(q, ms);
}

/* put_stamp is the stamp of the record that replaced the key, or 0 if upkeep found it. */
static void on_over(struct engine_expiry *x, const struct key *key, uint64_t expire_ms,
                    uint64_t put_stamp)
{
    struct front *f = front_of(x);
    if (f->tracks && put_stamp == 0)
        tracking_key_expired(f, key);
    const struct group *g = groups_find_on(f->shard, key->partition);
    uint64_t now_ms = g != NULL && put_stamp != 0 ? hlc_wall_ms(put_stamp) : f->shard->now_ms;
    if (expire_ms > now_ms || key->keyspace >= ROW_KEYSPACE_OWN_FIRST || node_loading(f->node))
        return;
    bool tells = g != NULL ? group_led_at(g, expire_ms)
                 : cluster_view_clustered(f->shard->view)
                     ? was_first_owner(f, key->partition, expire_ms)
                     : expire_ms > f->born_ms;
    if (tells && f->expired_events)
        notices_event(&f->notices, EVENT_EXPIRED, key);
}

static bool on_late(struct engine_expiry *x, const struct key *key, uint64_t expire_ms)
{
    struct group *g = groups_find_on(front_of(x)->shard, key->partition);
    return g != NULL && key->keyspace < ROW_KEYSPACE_OWN_FIRST &&
           (group_time_comes(g, expire_ms) || front_of(x)->tracks); /* it may lead by then */
}

static void on_leaves(struct engine_expiry *x, const struct key *key)
{
    if (front_of(x)->tracks)
        tracking_key_expired(front_of(x), key);
}

void notices_expiry_watch(struct front *f, bool wanted)
{
    f->expiry = (struct engine_expiry){.over = on_over, .late = on_late, .leaves = on_leaves};
    f->expired_events = wanted;
    engine_expiry_watch(f->shard->engine, wanted || f->tracks ? &f->expiry : NULL);
}
