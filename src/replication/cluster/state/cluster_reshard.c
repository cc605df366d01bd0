#include "cluster/state/cluster_reshard.h"

#include "base/check.h"
#include "base/planted.h"
#include "base/status.h"
#include "cluster/state/cluster_private.h"
#include "ring/slot.h"
#include "wire/version.h"

const char *cluster_reshard_reason(unsigned reason)
{
    static const char *const texts[] = {
        [RESHARD_NOT_CANCELLED] = "",
        [RESHARD_BY_OPERATOR] = "an operator cancelled it",
        [RESHARD_BY_FLUSH] = "the keyspace was flushed",
        [RESHARD_BY_HISTORY] = "the keyspace got a history",
        [RESHARD_BY_LOSS] = "partitions lost their majority",
        [RESHARD_BY_ANEW] = "the cluster was started with found-anew",
        [RESHARD_LEADER_CHANGED] = "the home's leader changed",
        [RESHARD_NODE_DOWN] = "a node was down",
        [RESHARD_DISK_FULL] = "a disk was full",
        [RESHARD_PAGE_FAILED] = "a replica did not store its rows in time",
        [RESHARD_PAUSE_TOO_LONG] = "clients would have waited too long",
        [RESHARD_LOG_SILENT] = "the cluster log did not answer in time",
        [RESHARD_UNREADABLE] = "a row could not be read",
        [RESHARD_HAS_ETCD] = "the keyspace holds etcd's store",
    };
    return reason < ARRAY_SIZE(texts) ? texts[reason] : "this build does not know the reason";
}

const struct cluster_keyspace *cluster_resharding(const struct cluster_state *s)
{
    for (unsigned i = 0; i < s->keyspace_count; i++)
        if (s->keyspaces[i].next != 0)
            return &s->keyspaces[i];
    return NULL;
}

void cluster_reshard_end(struct cluster_keyspace *k, enum reshard_reason reason)
{
    if (k->next == 0)
        return;
    k->next = 0;
    k->copier = 0;
    k->inherited = false;
    k->cancelled = (uint8_t)reason;
}

void cluster_reshard_lost(struct cluster_state *s)
{
    for (unsigned i = 0; i < s->keyspace_count; i++)
        if (!s->keyspaces[i].inherited)
            cluster_reshard_end(&s->keyspaces[i], RESHARD_BY_LOSS);
}

bool cluster_reshard_fits(const struct cluster_state *s, const struct cluster_keyspace *k)
{
    if (!slot_home_valid(k->former_home, ring_map_partitions(s->map)) ||
        (k->former_home == SLOT_NO_HOME && k->sealed_ms != 0))
        return false;
    if (cluster_state_is_quorum(s, k->layer) && (k->atomic || k->former_home != SLOT_NO_HOME))
        return false;
    if (k->next == 0)
        return k->copier == 0 && !k->inherited;
    for (unsigned i = 0; i < s->keyspace_count; i++)
        if (s->keyspaces[i].incarnation == k->next)
            return false;
    return k == cluster_resharding(s) && k->next > k->incarnation && k->next <= s->keyspace_last &&
           k->next < CLUSTER_TYPES_ID_END && k->home != SLOT_NO_HOME && k->history == 0 &&
           k->cancelled == 0;
}

/* --- commands --- */

static int look_strong(struct cluster_state *s, uint32_t id, uint64_t epoch,
                       struct cluster_result *result, struct cluster_keyspace **ret_keyspace)
{
    int st = cluster_find_keyspace(s, id, epoch, result, ret_keyspace);
    if (st != 0)
        return st;
    if (!(s->features >> WIRE_FEATURE_RESHARD & 1))
        return cluster_refuse(result, ST_VERSION, "feature %u is not on", WIRE_FEATURE_RESHARD);
    if (cluster_state_is_quorum(s, (*ret_keyspace)->layer))
        return cluster_refuse(result, ST_DENIED, "keyspace %s is not strong",
                              (*ret_keyspace)->name);
    return 0;
}

static int look_attempt(struct cluster_state *s, uint32_t id, uint32_t next,
                        struct cluster_result *result, struct cluster_keyspace **ret_keyspace)
{
    int st = look_strong(s, id, 0, result, ret_keyspace);
    if (st != 0)
        return st;
    const struct cluster_keyspace *k = *ret_keyspace;
    if (k->next == 0 || (k->next != next && !PLANTED(reshard_switch_ignores_attempt)))
        return cluster_refuse(result, ST_DENIED, "the attempt to spread keyspace %s has ended",
                              k->name);
    return 0;
}

int cluster_do_reshard_begin(struct cluster_state *s, const struct cluster_reshard_begin *c,
                             struct cluster_result *result)
{
    const struct cluster_keyspace *busy = cluster_resharding(s);
    struct cluster_keyspace *k;
    int st = look_strong(s, c->keyspace, c->epoch, result, &k);
    if (st != 0)
        return st;
    if (k->home == SLOT_NO_HOME)
        return cluster_refuse(result, ST_DENIED, "keyspace %s uses all partitions already",
                              k->name);
    if (busy != NULL)
        return cluster_refuse(result, ST_DENIED,
                              "keyspace %s is spreading already, and only one can at a time: "
                              "STATUS shows its progress",
                              busy->name);
    if (k->history != 0)
        return cluster_refuse(result, ST_DENIED,
                              "PARTITIONS can't be changed while keyspace %s has a HISTORY",
                              k->name);
    if (s->keyspace_last >= CLUSTER_TYPES_ID_END - 1)
        return cluster_refuse(result, ST_LIMIT, "the ids of keyspaces are used up");
    cluster_begin(s);
    k->next = cluster_next_id(s, k->layer, k->place);
    k->cancelled = RESHARD_NOT_CANCELLED;
    k->epoch = ring_map_epoch(s->map);
    result->value = k->next;
    return 0;
}

int cluster_do_reshard_claim(struct cluster_state *s, const struct cluster_reshard_claim *c,
                             struct cluster_result *result)
{
    struct cluster_keyspace *k;
    int st = look_attempt(s, c->keyspace, c->next, result, &k);
    if (st != 0)
        return st;
    if (k->copier != 0 || k->inherited || c->node == 0)
        return cluster_refuse(result, ST_DENIED, "keyspace %s is being copied already", k->name);
    cluster_begin(s);
    k->copier = c->node;
    return 0;
}

int cluster_do_reshard_switch(struct cluster_state *s, const struct cluster_reshard_switch *c,
                              struct cluster_result *result)
{
    struct cluster_keyspace *k;
    int st = look_attempt(s, c->keyspace, c->next, result, &k);
    if (st != 0)
        return st;
    cluster_begin(s);
    k->incarnation = k->next;
    k->former_home = k->home;
    k->home = SLOT_NO_HOME;
    k->sealed_ms = c->sealed_ms;
    k->atomic = true;
    k->epoch = ring_map_epoch(s->map);
    cluster_reshard_end(k, RESHARD_NOT_CANCELLED);
    result->value = k->incarnation;
    return 0;
}

int cluster_do_reshard_cancel(struct cluster_state *s, const struct cluster_reshard_cancel *c,
                              struct cluster_result *result)
{
    struct cluster_keyspace *k;
    int st = look_attempt(s, c->keyspace, c->next, result, &k);
    if (st != 0)
        return st;
    if (c->reason == RESHARD_NOT_CANCELLED)
        return cluster_refuse(result, ST_INVALID, "a cancellation needs a reason");
    if (k->inherited && c->reason != RESHARD_BY_ANEW)
        return cluster_refuse(result, ST_AGAIN, CLUSTER_INHERITED_TEXT, k->name);
    cluster_begin(s);
    cluster_reshard_end(k, c->reason);
    return 0;
}

int cluster_do_atomic(struct cluster_state *s, const struct cluster_atomic *c,
                      struct cluster_result *result)
{
    struct cluster_keyspace *k;
    int st = look_strong(s, c->keyspace, c->epoch, result, &k);
    if (st != 0)
        return st;
    cluster_begin(s);
    k->atomic = c->on != 0;
    k->epoch = ring_map_epoch(s->map);
    return 0;
}
