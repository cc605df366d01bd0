#include "cluster/status/cluster_reshard_report.h"

#include <stdio.h>

#include "cluster/state/cluster_reshard.h"
#include "cluster/status/cluster_usage.h"
#include "ring/slot.h"

#define DONE_SHOWN_MS (UINT64_C(24) * 3600 * 1000)

/* --- attempts --- */

static bool is_done(const struct cluster_keyspace *k)
{
    return k->home == SLOT_NO_HOME && k->former_home != SLOT_NO_HOME;
}

const char *cluster_reshard_word(const struct cluster_keyspace *k)
{
    if (k->next != 0)
        return "copying";
    if (k->cancelled != RESHARD_NOT_CANCELLED)
        return "cancelled";
    return is_done(k) ? "done" : NULL;
}

unsigned cluster_reshard_percent(const struct cluster_facts *f, const struct cluster_keyspace *k)
{
    if (k->copier == 0 || cluster_load(f, k->copier, NODE_LOAD_reshard_incarnation) != k->next)
        return 0;
    int64_t scanned = cluster_load(f, k->copier, NODE_LOAD_reshard_scanned_bytes);
    uint64_t total = cluster_usage(f, k).bytes;
    if (scanned <= 0 || total == 0)
        return 0;
    return (uint64_t)scanned < total ? (unsigned)((uint64_t)scanned * 100 / total) : 99;
}

void cluster_reshard_say(const struct cluster_facts *f, struct buffer *out)
{
    unsigned count, listed = 0;
    const struct cluster_keyspace *all = cluster_state_keyspaces(f->view->state, &count);
    for (const struct cluster_keyspace *k = all; k < all + count; k++) {
        if (cluster_reshard_word(k) == NULL ||
            (is_done(k) && f->wall_ms > k->sealed_ms + DONE_SHOWN_MS))
            continue;
        buffer_printf(out, "%skeyspace %s: ", listed++ > 0 ? "; " : "", k->name);
        if (k->next != 0)
            buffer_printf(out, "%u%% copied", cluster_reshard_percent(f, k));
        else if (k->cancelled != RESHARD_NOT_CANCELLED)
            buffer_printf(out, "cancelled, because %s", cluster_reshard_reason(k->cancelled));
        else
            buffer_append_str(out, "done");
    }
}

/* --- advice --- */

static bool is_busy(const struct cluster_facts *f, const struct cluster_keyspace *k)
{
    unsigned count;
    const struct cluster_member *members = cluster_state_members(f->view->state, &count);
    for (unsigned i = 0; i < count; i++)
        if (cluster_load(f, members[i].id, NODE_LOAD_busy_home) == k->id)
            return true;
    return false;
}

/* Spreading needs space for a second copy, so this holds early: when an owner has space for fewer
 * than two more copies, and a node without the home has half a copy more free space than it. */
static bool fills_disks(const struct cluster_facts *f, const struct cluster_keyspace *k,
                        int64_t bytes)
{
    const struct ring_map *map = cluster_state_map(f->view->state);
    const struct ring_row *row = ring_map_row(map, k->layer, slot_home_partition(k->home));
    unsigned count;
    const struct ring_member *members = ring_map_members(map, &count);
    int64_t owner_free = INT64_MAX, other_free = 0;
    for (unsigned i = 0; row != NULL && i < count; i++) {
        int64_t left = cluster_load(f, members[i].id, NODE_LOAD_disk_free_bytes);
        if (left < 0 || !ring_member_eligible(&members[i]))
            continue;
        if (ring_set_has_node(&row->owners, members[i].id))
            owner_free = left < owner_free ? left : owner_free;
        else
            other_free = left > other_free ? left : other_free;
    }
    return owner_free < 2 * bytes && other_free > owner_free + bytes / 2;
}

bool cluster_reshard_advice(const struct cluster_facts *f, const struct cluster_keyspace *k,
                            struct cluster_advice *ret_advice)
{
    if (k->home == SLOT_NO_HOME || cluster_resharding(f->view->state) != NULL)
        return false;
    struct cluster_usage usage = cluster_usage(f, k);
    if (usage.keys <= 1) /* such as etcd's store: it would stay in one partition */
        return false;
    bool busy = is_busy(f, k);
    if (!busy && !fills_disks(f, k, (int64_t)usage.bytes))
        return false;
    const char *why = busy ? "keeps one shard busy" : "fills its nodes' disks";
    *ret_advice = (struct cluster_advice){0};
    if (k->history != 0) {
        snprintf(ret_advice->text, sizeof(ret_advice->text),
                 "keyspace %s %s, but can't spread while it has a history: set HISTORY 0 first, "
                 "which ends its readers' cursors",
                 k->name, why);
        return true;
    }
    snprintf(ret_advice->text, sizeof(ret_advice->text),
             "keyspace %s %s; spread it if its programs can do without the order of pipelined "
             "commands on different keys, SCAN in scripts, and cheap transactions",
             k->name, why);
    snprintf(ret_advice->command, sizeof(ret_advice->command),
             "KEYSPACE ALTER %s PARTITIONS ALL ONLINE", k->name);
    return true;
}
