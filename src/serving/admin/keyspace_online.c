#include "admin/keyspace_online.h"

#include "admin/cluster_change.h"
#include "admin/keyspace_args.h"
#include "base/number.h"
#include "call/handlers.h"
#include "cluster/state/cluster_reshard.h"
#include "cluster/status/cluster_usage.h"
#include "node/config.h"

#define SPACE_TIMES 2 /* free space for each byte copied: the log and compactions need some too */

static bool is_healthy(struct call *c, const struct cluster_facts *facts)
{
    struct cluster_health health;
    cluster_health(facts, c->shard->env, &health);
    cluster_health_done(&health);
    if (strcmp(health.word, "ok") != 0)
        reply_error(c, "ERR a keyspace can spread only while health is ok, and it is %s: %s",
                    health.word, health.reason_count > 0 ? health.reasons[0] : "see STATUS");
    else if (health.tally.moving > 0)
        reply_error(c, "ERR a keyspace can't spread while partitions move: wait until STATUS shows "
                       "no moves");
    else
        return true;
    return false;
}

/* What a member has not reported is not held against it: a full disk also cancels the attempt.
 * Reports lag behind health by seconds. Health is ok here, so one of a full disk is out of date. */
static bool has_space(struct call *c, const struct cluster_facts *facts,
                      const struct cluster_keyspace *k)
{
    const struct ring_map *map = cluster_state_map(facts->view->state);
    unsigned count, partitions = ring_map_partitions(map);
    const struct cluster_member *members = cluster_state_members(facts->view->state, &count);
    uint64_t each = cluster_usage(facts, k).bytes / partitions * SPACE_TIMES;
    for (unsigned i = 0; i < count; i++) {
        char needed_text[NUMBER_SIZE_TEXT_BYTES], free_text[NUMBER_SIZE_TEXT_BYTES];
        int64_t free_bytes = cluster_load(facts, members[i].id, NODE_LOAD_disk_free_bytes);
        uint64_t needed = 0;
        for (unsigned p = 0; p < partitions; p++)
            if (ring_set_has_node(&ring_map_row(map, k->layer, p)->owners, members[i].id))
                needed += each;
        if (free_bytes <= 0 || (uint64_t)free_bytes >= needed ||
            cluster_load(facts, members[i].id, NODE_LOAD_disk_was_short) > 0)
            continue;
        reply_error(c,
                    "ERR spreading keyspace %s needs %s of disk space on node %s, which has %s: "
                    "free space or add nodes",
                    k->name, number_format_size(needed_text, needed), members[i].name,
                    number_format_size(free_text, (uint64_t)free_bytes));
        return false;
    }
    return true;
}

static bool may_spread(struct call *c, const struct cluster_keyspace *k)
{
    const struct cluster_facts facts = cluster_look_facts(c);
    if (k->home == SLOT_NO_HOME)
        reply_error(c, "ERR keyspace %s uses all partitions already", k->name);
    else if (strcmp(k->name, call_settings(c)->etcd_keyspace) == 0)
        reply_error(c, "ERR keyspace %s is for etcd's store, which is one key and can't spread",
                    k->name);
    else
        return is_healthy(c, &facts) && has_space(c, &facts, k);
    return false;
}

void keyspace_online_begin(struct call *c, const struct cluster_keyspace *k)
{
    const struct cluster_command command = {.code = CLUSTER_RESHARD_BEGIN,
                                            .reshard_begin = {k->id, k->epoch}};
    if (may_spread(c, k))
        cluster_change(c, &command, NULL);
}

void keyspace_online_cancel(struct call *c, const struct cluster_keyspace *k)
{
    const struct cluster_command command = {
        .code = CLUSTER_RESHARD_CANCEL, .reshard_cancel = {k->id, k->next, RESHARD_BY_OPERATOR}};
    if (k->next != 0)
        cluster_change(c, &command, NULL);
    else if (k->home != SLOT_NO_HOME)
        reply_error(c, "ERR keyspace %s is not spreading, so there is nothing to cancel", k->name);
    else
        reply_error(c,
                    "ERR keyspace %s uses all partitions, and can't go to one ONLINE: "
                    "PARTITIONS 1 FLUSH deletes its keys",
                    k->name);
}
