/* Advice for an unhealthy cluster: the step that fixes each problem, with its command if there is
 * one. No advised step loses data. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/plural.h"
#include "cluster/state/cluster_leader_zone.h"
#include "cluster/state/cluster_password.h"
#include "cluster/state/cluster_seed.h"
#include "cluster/status/cluster_builds.h"
#include "cluster/status/cluster_health.h"
#include "cluster/status/cluster_outage.h"
#include "cluster/status/cluster_outlook.h"
#include "cluster/status/cluster_reshard_report.h"
#include "cluster/status/cluster_tls.h"
#include "cluster/status/cluster_waiting.h"
#include "cluster/view/cluster_backups.h"
#include "cluster/view/cluster_gate.h"
#include "cluster/view/cluster_look.h"
#include "cluster/view/cluster_redis_mode.h"
#include "ring/slot.h"
#include "store/tier_damage.h"

#define NODE_STEPS_MAX 8 /* the rest of the list is kept for steps that concern no one node */
#define SINGLES_MAX    3 /* more unreachable nodes with the same remedy share one step */

/* Appends a step with this text. Returns NULL if the list is full. */
static struct cluster_advice *add_step(struct cluster_health *h, uint64_t node, const char *format,
                                       ...) __attribute__((format(printf, 3, 4)));
static struct cluster_advice *add_step(struct cluster_health *h, uint64_t node, const char *format,
                                       ...)
{
    va_list args;
    if (h->step_count >= (node != 0 ? NODE_STEPS_MAX : CLUSTER_STEPS_MAX)) {
        h->steps_omitted++;
        return NULL;
    }
    struct cluster_advice *step = &h->steps[h->step_count++];
    step->node = node;
    va_start(args, format);
    vsnprintf(step->text, sizeof(step->text), format, args);
    va_end(args);
    return step;
}

static void set_command(struct cluster_advice *step, const char *command, const char *name)
{
    if (step != NULL)
        snprintf(step->command, sizeof(step->command), "%s%s%s", command,
                 name[0] != '\0' ? " " : "", name);
}

static bool has_last_copy(const struct cluster_health *h, uint64_t node)
{
    for (unsigned i = 0; i < h->recovery.count; i++) {
        const struct recovery_note *n = &h->recovery.notes[i];
        if ((n->kind == RECOVERY_LAST_COPY || n->kind == RECOVERY_ONE_COPY) && n->other == node)
            return true;
    }
    return false;
}

/* Returns the only live member with the hostname and peer port of `node`, or 0. A pod that has lost
 * its volume returns as such a member. */
static uint64_t successor_of(const struct cluster_view *view, uint64_t node)
{
    const struct ring_map *map = cluster_state_map(view->state);
    const char *name = cluster_hostname(&view->hostnames, node);
    unsigned count, found = 0;
    uint64_t successor = 0;
    const struct ring_member *members = ring_map_members(map, &count);
    for (const struct ring_member *m = members; name[0] != '\0' && m < members + count; m++) {
        if (m->peer_port != ring_map_member(map, node)->peer_port ||
            strcmp(cluster_hostname(&view->hostnames, m->id), name) != 0 ||
            cluster_look_how(view, m->id) != CLUSTER_ALIVE)
            continue;
        successor = m->id;
        found++;
    }
    return found == 1 ? successor : 0;
}

static void step_replace(struct cluster_health *h, uint64_t node, const char *name,
                         const char *successor)
{
    struct cluster_advice *step =
        add_step(h, node, "replace node %s if its data is lost: node %s now has its host name",
                 name, successor);
    if (step != NULL && snprintf(step->command, sizeof(step->command), "CLUSTER REPLACE %s %s",
                                 name, successor) >= (int)sizeof(step->command))
        step->command[0] = '\0'; /* a truncated name could select another node */
}

/* Advice for an unreachable member. Suggests its removal only if no majority depends on it, and
 * no damaged replica. */
static void step_away(const struct cluster_view *view, struct cluster_health *h, uint64_t node,
                      const struct cluster_risk *risk)
{
    uint64_t epoch, successor = successor_of(view, node);
    const char *name = cluster_look_name(view, node);
    if (risk->own > 0)
        add_step(h, node, "start node %s again: without it %u %s no majority", name,
                 COUNTED(risk->own, "partition has", "partitions have"));
    else if (risk->log && ring_set_has_node(cluster_state_voters(view->state, &epoch), node))
        add_step(h, node, "start node %s again: without it the cluster log has no majority", name);
    else if (has_last_copy(h, node))
        add_step(h, node, "start node %s again: it has the only whole copy of damaged rows", name);
    else if (risk->log || view->said_removed) /* a removal needs the true cluster log */
        add_step(h, node, "start node %s again", name);
    else if (successor != 0)
        step_replace(h, node, name, cluster_look_name(view, successor));
    else
        set_command(
            add_step(h, node, "start node %s again, or remove it if it is gone for good", name),
            "CLUSTER REMOVE", name);
}

/* Suggests emptying the node's data directory only if the others have a majority without it. */
static void step_unwritable(struct cluster_health *h, uint64_t node, const char *name,
                            const struct cluster_risk *risk)
{
    if (risk->partitions > 0 || risk->log)
        add_step(h, node,
                 "keep the data directory of node %s, as the others have no majority without it: "
                 "start the nodes that are not alive, or see \"Damaged files\" in the manual",
                 name);
    else if (has_last_copy(h, node))
        add_step(h, node,
                 "keep the data directory of node %s, which may have the only copy of rows that "
                 "are damaged elsewhere: see \"Damaged files\" in the manual",
                 name);
    else
        set_command(add_step(h, node,
                             "stop node %s, remove it, check its disk, and start it with an empty "
                             "data directory",
                             name),
                    "CLUSTER REMOVE", name);
}

/* The node's open files may be the last copy, and they end with its process. */
static void step_deleted(struct cluster_health *h, uint64_t node, const char *name,
                         const struct cluster_risk *risk)
{
    if (risk->partitions > 0 || risk->log || has_last_copy(h, node))
        add_step(h, node,
                 "keep node %s running, as it may have the only copy of some data, and save the "
                 "keys with torc export: see \"A deleted data directory\" in the manual",
                 name);
    else
        set_command(add_step(h, node,
                             "stop node %s, remove it, and start it with an empty data directory",
                             name),
                    "CLUSTER REMOVE", name);
}

/* Certificate failures make nodes look cut off, so this step comes first. Returns true if TLS
 * prevents the link to `node`. */
static bool step_tls(const struct cluster_facts *f, uint64_t node, enum env_tls tls,
                     struct cluster_health *h)
{
    const char *name = cluster_look_name(f->view, node);
    const char *self = cluster_look_name(f->view, f->view->self);
    if (tls == ENV_TLS_CUT)
        add_step(h, node, "set peer-tls on node %s as on node %s, and restart it", name, self);
    else if (tls == ENV_TLS_REFUSED && h->step_count > 0 && h->steps[0].node == f->view->self)
        return true; /* a step already names this node's certificate */
    else if (tls == ENV_TLS_FAILS || tls == ENV_TLS_REFUSED)
        add_step(h, tls == ENV_TLS_FAILS ? node : f->view->self,
                 "renew the certificate of node %s, which node %s refuses: peer_tls_failed in the "
                 "log of node %s says why",
                 tls == ENV_TLS_FAILS ? name : self, tls == ENV_TLS_FAILS ? self : name, self);
    return tls >= ENV_TLS_CUT;
}

static void step_member(const struct cluster_facts *f, const struct ring_member *m, bool tls_fails,
                        const struct cluster_risk *risk, struct cluster_health *h)
{
    const char *name = cluster_look_name(f->view, m->id);
    struct cluster_stalls stalls = cluster_outlook_stalls(f, m->id);
    if (m->state != RING_REMOVING && cluster_peer_was_too_old(cluster_view_peer(f->view, m->id)))
        add_step(h, m->id, "start node %s with a newer release: it last ran 0.6.0 or older", name);
    else if (stalls.count > stalls.electing)
        add_step(h, m->id, "start node %s again: without it %u %s can't elect a leader", name,
                 COUNTED(stalls.count - stalls.electing, "partition", "partitions"));
    else if (stalls.count > 0)
        add_step(h, m->id, "start node %s again", name);
    else if (m->state == RING_REMOVING)
        set_command(add_step(h, m->id, "wait until other nodes have the replicas of node %s", name),
                    "CLUSTER MOVES", "");
    else if (cluster_look_how(f->view, m->id) != CLUSTER_ALIVE)
        step_away(f->view, h, m->id, risk);
    else if (cluster_deleted(f, m->id))
        step_deleted(h, m->id, name, risk);
    else if (cluster_unwritable(f, m->id))
        step_unwritable(h, m->id, name, risk);
    else if (cluster_disk_hung(f, m->id))
        add_step(h, m->id, "see why the disk of node %s does not answer, and start the node again",
                 name);
    else if (cluster_disk_full(f, m->id))
        add_step(h, m->id, "free disk space on node %s, delete data, or add a node", name);
    else if (cluster_clock_far_ms(f, m->id) != 0)
        add_step(h, m->id, "set the clock of node %s", name);
    else if (cluster_cut(f, m->id) && !tls_fails)
        set_command(add_step(h, m->id,
                             "fix the link between node %s and the node that it can't reach", name),
                    "CLUSTER LINKS", "");
}

/* --- groups of unreachable members --- */

enum remedy { REMEDY_OWN, REMEDY_START, REMEDY_REMOVE, REMEDY_WAIT, REMEDY_GIVEN };

/* Which step the member can share with others. REMEDY_OWN: none. */
static enum remedy remedy_of(const struct cluster_facts *f, const struct cluster_health *h,
                             const struct ring_member *m, const struct cluster_risk *risk)
{
    if (cluster_seed_lost(f->view->state, m->id) && m->state != RING_REMOVING)
        return REMEDY_GIVEN; /* by step_lost() */
    if (cluster_look_how(f->view, m->id) == CLUSTER_ALIVE || has_last_copy(h, m->id))
        return REMEDY_OWN;
    if (cluster_outlook_stalls(f, m->id).count > 0)
        return REMEDY_START;
    if (m->state == RING_REMOVING)
        return REMEDY_WAIT;
    return risk->own > 0 || risk->log ? REMEDY_START : REMEDY_REMOVE;
}

/* `zone` is NULL unless the group stands for a zone that is down. A removal takes one node, so the
 * command names the first, and the next status names the next. */
static void step_group(const struct cluster_facts *f, const struct cluster_group *g,
                       enum remedy remedy, const char *zone, struct cluster_health *h)
{
    char names[CLUSTER_REASON_BYTES], head[RING_ZONE_BYTES_MAX + 20] = "";
    const char *them = PLURAL(g->count, "it", "them");
    uint64_t first = g->members[0]->id;
    unsigned partitions = cluster_outage_partitions(f, g);
    cluster_outage_names(f->view, g, names);
    if (zone != NULL)
        snprintf(head, sizeof(head), "zone %s is down: ", zone);
    if (remedy == REMEDY_WAIT)
        set_command(add_step(h, 0, "wait until other nodes have the replicas of %s", names),
                    "CLUSTER MOVES", "");
    else if (remedy == REMEDY_REMOVE)
        set_command(add_step(h, first,
                             "%sstart %s again. If %s gone for good, let new nodes join%s, and "
                             "replace or remove each old one",
                             head, names, PLURAL(g->count, "it is", "they are"),
                             zone != NULL ? " in that zone" : ""),
                    "CLUSTER REMOVE", cluster_look_name(f->view, first));
    else if (partitions > 0)
        add_step(h, 0, "%sstart %s again: without %s %u %s no majority", head, names, them,
                 COUNTED(partitions, "partition has", "partitions have"));
    else if (cluster_outage_stops_log(f, g))
        add_step(h, 0, "%sstart %s again: without %s the cluster log has no majority", head, names,
                 them);
    else
        add_step(h, 0, "%sstart %s again", head, names);
}

/* Gives one step to each zone that is down, and one to many other members with the same remedy.
 * `remedies` has an entry for each of `sorted`; those in a group become REMEDY_GIVEN. */
static void steps_groups(const struct cluster_facts *f, const struct ring_member *const *sorted,
                         unsigned count, enum remedy *remedies, struct cluster_health *h)
{
    MEM_AUTO const struct ring_member **list = mem_alloc((count + 1) * sizeof(*list));
    for (unsigned i = 0; i < count; i++) {
        struct cluster_group g = {list, 0};
        const char *zone = sorted[i]->zone;
        bool down = cluster_outage_zone(f->view, zone) > 0, needed = false;
        for (unsigned j = i; down && j < count; j++) {
            if (strcmp(sorted[j]->zone, zone) != 0 ||
                (remedies[j] != REMEDY_START && remedies[j] != REMEDY_REMOVE))
                continue;
            needed |= remedies[j] == REMEDY_START;
            remedies[j] = REMEDY_GIVEN;
            list[g.count++] = sorted[j];
        }
        if (g.count > 0)
            step_group(f, &g, needed ? REMEDY_START : REMEDY_REMOVE, zone, h);
    }
    for (enum remedy remedy = REMEDY_START; remedy <= REMEDY_WAIT; remedy++) {
        struct cluster_group g = {list, 0};
        for (unsigned i = 0; i < count; i++)
            if (remedies[i] == remedy)
                list[g.count++] = sorted[i];
        if (g.count <= SINGLES_MAX)
            continue;
        step_group(f, &g, remedy, NULL, h);
        for (unsigned i = 0; i < count; i++)
            remedies[i] = remedies[i] == remedy ? REMEDY_GIVEN : remedies[i];
    }
}

/* --- the cluster --- */

/* This node can't tell whether the voters are down or it is cut off from them. */
static bool may_be_cut_off(const struct cluster_view *view)
{
    uint64_t epoch;
    const struct ring_set *voters = cluster_state_voters(view->state, &epoch);
    unsigned heard = 0;
    for (unsigned i = 0; i < voters->count; i++)
        heard += cluster_look_how(view, voters->list[i].node) == CLUSTER_ALIVE;
    return 2 * heard <= voters->count;
}

/* A live majority elects a leader by itself, however long an overloaded machine takes for it. */
static void step_elections(const struct cluster_facts *f, struct cluster_health *h)
{
    struct cluster_stalls stalls = cluster_outlook_stalls(f, 0);
    if (stalls.count > 0 || (h->tally.without_leader > 0 && h->tally.gone == 0))
        add_step(h, 0, "elections may be under way: wait, and check the load of the nodes%s",
                 stalls.count > 0 ? ". If it lasts, look for group_stopped in their logs" : "");
}

static bool has_all_partitions(const struct cluster_view *view)
{
    for (unsigned place = 0; place < cluster_view_places(view); place++) {
        const struct ring_row *row = cluster_view_row(view, place);
        if (row != NULL && !ring_set_has_node(&row->owners, view->self))
            return false;
    }
    return cluster_view_owned(view);
}

static bool has_any_partition(const struct cluster_view *view)
{
    for (unsigned place = 0; place < cluster_view_places(view); place++) {
        const struct ring_row *row = cluster_view_row(view, place);
        if (row != NULL && ring_set_has_node(&row->owners, view->self))
            return true;
    }
    return false;
}

/* No command helps without the cluster log. */
static void step_survivor(const struct cluster_view *view, struct cluster_health *h)
{
    uint64_t epoch;
    const struct ring_set *voters = cluster_state_voters(view->state, &epoch);
    unsigned up = 0;
    for (unsigned i = 0; i < voters->count; i++) {
        enum cluster_reach how = cluster_look_how(view, voters->list[i].node);
        up += how == CLUSTER_ALIVE || how == CLUSTER_SUSPECT;
    }
    if (2 * up > voters->count)
        return;
    bool several = cluster_outlook_keeps_more(view);
    struct cluster_advice *step = add_step(
        h, 0,
        "if these nodes are gone for good, keep all data directories: found-anew starts a new "
        "cluster from one survivor%s. See \"Recover from a lost majority\" in the manual",
        several ? ", but a rebuild of the cluster log keeps all survivors" : "");
    if (several)
        set_command(step, "CLUSTER REBUILD-LOG", "");
}

/* Members that the cluster log was rebuilt without can't be started again. */
static void step_lost(const struct cluster_view *view, struct cluster_health *h)
{
    unsigned count, lost = 0;
    const struct ring_member *members = ring_map_members(cluster_state_map(view->state), &count);
    for (const struct ring_member *m = members; m < members + count; m++)
        lost += cluster_seed_lost(view->state, m->id) && m->state != RING_REMOVING;
    if (cluster_is_seed(view->state) && view->log_leader == 0)
        set_command(
            add_step(h, 0, "the rebuild of the cluster log has not ended: see what it waits for"),
            "CLUSTER REBUILD-LOG", "");
    else if (lost > 0)
        set_command(
            add_step(h, 0,
                     "the cluster log was rebuilt without %u %s: see how to finish the recovery",
                     COUNTED(lost, "node", "nodes")),
            "CLUSTER REBUILD", "");
}

static void steps_members(const struct cluster_facts *f, struct env *links,
                          struct cluster_health *h)
{
    unsigned count;
    const struct ring_member *members = ring_map_members(cluster_state_map(f->view->state), &count);
    MEM_AUTO const struct ring_member **sorted = cluster_look_sorted(f->view->state, &count);
    bool tls_fails = false;
    for (unsigned i = 0; i < count; i++)
        tls_fails |= step_tls(f, sorted[i]->id, cluster_tls(f, links, sorted[i]->id), h);
    if (may_be_cut_off(f->view))
        add_step(h, f->view->self,
                 "this node may be cut off, as it reaches no majority of the voters: check the "
                 "network, and ask another node for its status");
    step_lost(f->view, h);
    step_elections(f, h);
    MEM_AUTO enum remedy *remedies = mem_alloc((count + 1) * sizeof(*remedies));
    for (unsigned i = 0; i < count; i++)
        remedies[i] = remedy_of(f, h, sorted[i], &h->risks[sorted[i] - members]);
    struct cluster_waiting waiting = cluster_waiting_removals(f->view);
    for (unsigned i = 0; i < count && waiting.moves > 0; i++) /* waiting would not help */
        if (sorted[i]->state == RING_REMOVING && remedies[i] != REMEDY_START)
            remedies[i] = REMEDY_GIVEN;
    steps_groups(f, sorted, count, remedies, h);
    if (waiting.moves > 0)
        set_command(
            add_step(h, waiting.node, "start node %s again: it %s, and %u %s for it%s",
                     cluster_look_name(f->view, waiting.node),
                     cluster_look_reach_phrase(f->view, waiting.node),
                     COUNTED(waiting.moves, "move of a removal waits", "moves of a removal wait"),
                     waiting.others ? " or for other nodes that are down" : ""),
            "CLUSTER MOVES", "");
    for (unsigned i = 0; i < count; i++)
        if (remedies[i] != REMEDY_GIVEN)
            step_member(f, sorted[i], tls_fails, &h->risks[sorted[i] - members], h);
    bool promotable = count == 2 && !cluster_log_acks(f, 0) && has_all_partitions(f->view);
    for (unsigned i = 0; promotable && i < count; i++)
        if (cluster_look_how(f->view, members[i].id) != CLUSTER_ALIVE &&
            cluster_look_how(f->view, members[i].id) != CLUSTER_SUSPECT)
            add_step(h, 0,
                     "automatic failover needs a third node: if the other node is gone for good, "
                     "promote this one by restarting it with --found-anew");
    if (!promotable && !tls_fails)
        step_survivor(f->view, h);
}

/* The nodes may only be cut off, so the command is the one that lists and changes nothing. */
static void step_rebuild(const struct cluster_facts *f, struct cluster_health *h)
{
    if (h->tally.without_majority + h->tally.without_leader == 0 || !cluster_log_acks(f, 0))
        return;
    struct cluster_lost lost = cluster_outlook_unreachable(f);
    unsigned count = cluster_outlook_count(f, &lost);
    if (count > 0)
        set_command(add_step(h, 0,
                             "if %s%s gone for good, see what a rebuild of %u %s from the "
                             "surviving replicas may lose",
                             lost.count == 1 ? cluster_look_name(f->view, lost.list[0]) : "",
                             lost.count == 1 ? " is" : "these nodes are",
                             COUNTED(count, "partition", "partitions")),
                    "CLUSTER REBUILD", "");
}

static void steps_cluster(const struct cluster_facts *f, struct env *links,
                          struct cluster_health *h)
{
    steps_members(f, links, h);
    step_rebuild(f, h);
    unsigned gone = h->tally.gone, unled = h->tally.without_leader;
    if (gone > 0 && cluster_log_acks(f, 0))
        set_command(add_step(h, 0,
                             "no live node has the data of %u %s: if the owners are gone for good, "
                             "see what is lost, and accept it",
                             COUNTED(gone, "partition", "partitions")),
                    "CLUSTER ACCEPTLOSS", "ALL");
    else if (unled > 0)
        set_command(add_step(h, 0, "check the links between the nodes: %u %s no leader",
                             COUNTED(unled, "partition has", "partitions have")),
                    "CLUSTER LINKS", "");
    if (h->tally.differing > 0)
        set_command(add_step(h, 0, "see which replicas differ"), "CLUSTER SCRUB", "");
    if (!f->view->clock_ok)
        add_step(h, f->view->self, "set the clock of this node");
}

static void steps_restore(const struct cluster_facts *f, struct cluster_health *h)
{
    struct node_backups b = cluster_backups(f->node, f->view);
    if (!cluster_backups_restoring(&b))
        return;
    add_step(h, 0, "if `torc backup restore` is not running any more, run the same command again");
    set_command(add_step(h, 0, "or give that restore up, and keep the keys as they are"),
                "BACKUP REPORT DISMISSED", "");
}

/* Whether a majority, or damaged rows, depend on the member. */
static bool is_needed(const struct cluster_facts *f, const struct cluster_health *h, uint64_t node)
{
    unsigned count = 0;
    const struct ring_member *members =
        h->risks != NULL ? ring_map_members(cluster_state_map(f->view->state), &count) : NULL;
    for (unsigned i = 0; i < h->recovery.count; i++)
        if (h->recovery.notes[i].kind == RECOVERY_NO_COPY && h->recovery.notes[i].node == node)
            return true; /* no other node has a better copy */
    for (unsigned i = 0; i < count; i++)
        if (members[i].id == node)
            return h->risks[i].partitions > 0 || h->risks[i].log || has_last_copy(h, node);
    return false;
}

/* One step for each kind of note. step_member() has those for nodes that are down. */
static void steps_recovery(const struct cluster_facts *f, struct cluster_health *h)
{
    for (unsigned i = 0; i < h->recovery.count; i++) {
        const struct recovery_note *n = &h->recovery.notes[i];
        const char *name = cluster_look_name(f->view, n->node);
        if (i > 0 && n[-1].kind == n->kind)
            continue;
        if (n->kind == RECOVERY_NO_COPY)
            add_step(h, n->node,
                     "restore a backup into a new cluster, and keep the data directories until "
                     "then: no node has a "
                     "whole copy of rows that are damaged on node %s",
                     name);
        else if (n->kind == RECOVERY_NO_ROOM)
            add_step(h, n->node,
                     "free disk space on node %s for a second copy of a partition%s: "
                     "repair_failed in its log has the error",
                     name, is_needed(f, h, n->node) ? "" : ", or replace the node");
        else if (n->kind == RECOVERY_MOVE_WAITS)
            add_step(h, n->node,
                     "keep node %s: its moves wait until damaged rows have healed from its copy",
                     name);
        else if (n->kind == RECOVERY_DIVERGED)
            add_step(h, n->node,
                     "export the data of node %s, and then replace it: see \"An older copy of a "
                     "data directory\" in the manual",
                     name);
        else if (n->kind == RECOVERY_OUTPACED)
            add_step(h, n->node,
                     "node %s copies more slowly than clients write: %scheck its link and disk, or "
                     "write less until it has caught up",
                     name,
                     __atomic_load_n(&f->node->moves_given, __ATOMIC_RELAXED) &&
                             pace_rate(&f->node->moves) != 0
                         ? "raise move-rate-bytes, "
                         : "");
    }
    if (h->tally.stalled > 0 && h->step_count == 0)
        add_step(h, 0, "wait if replicas are healing; else ask each node for its own status");
}

/* Whether this node has damaged rows that the notes account for, or has just had some. */
static bool heals_here(const struct cluster_facts *f, const struct cluster_health *h)
{
    for (unsigned i = 0; i < h->recovery.count; i++) {
        const struct recovery_note *n = &h->recovery.notes[i];
        if (n->node == f->view->self && (recovery_is_damage(n) || n->kind == RECOVERY_HEALED))
            return true;
    }
    return false;
}

static void steps_directory(const struct cluster_facts *f, struct cluster_health *h)
{
    uint64_t self = cluster_view_clustered(f->view) ? f->view->self : 0;
    if (__atomic_load_n(&f->node->renamed, __ATOMIC_RELAXED) && !node_deleted(f->node))
        add_step(h, self,
                 "restart this node with the new path of its data directory, which was renamed: "
                 "data_dir_renamed in its log has that path");
    if (self != 0 && f->view->keeps_replicas)
        add_step(h, self,
                 "keep this node running until it has saved the partitions that were given up: if "
                 "its log says snapshot_failed, free some disk space");
    if (__atomic_load_n(&f->node->has_given_up, __ATOMIC_RELAXED))
        add_step(h, self,
                 "export this node's snapshot *.given-up, then delete it: it may be the only copy "
                 "of partitions that were given up. See \"Accept a loss\" in the manual");
}

static void step_damage(const struct cluster_facts *f, struct cluster_health *h)
{
    if (f->node->damage != NULL && DAMAGE_GET(f->node->damage->failing))
        add_step(h, f->view->self, "replace this node's disk: see \"Damaged files\" in the manual");
    if (__atomic_load_n(&f->node->damaged_files, __ATOMIC_RELAXED) == 0)
        return;
    if (heals_here(f, h) ||
        (h->risks != NULL ? is_needed(f, h, f->view->self) : cluster_view_clustered(f->view)))
        add_step(h, f->view->self,
                 "check this node's disk, and keep its data directory: see \"Damaged files\" in "
                 "the manual");
    else if (cluster_view_clustered(f->view))
        add_step(h, f->view->self,
                 "check this node's disk. If the damage stays and other nodes have replicas of its "
                 "data, remove it from the cluster, and let it join again with an empty data "
                 "directory");
    else
        add_step(h, 0,
                 "check the disk, then restore a backup, or a snapshot from another disk, into a "
                 "new data directory: default snapshots are hard links to the same files");
}

void cluster_advise_spread(const struct cluster_keyspace *k, char text[CLUSTER_REASON_BYTES])
{
    bool numbered = k->place < NODE_DBS;
    snprintf(text, CLUSTER_REASON_BYTES, "transactions in %s %s wait for one another: use %s",
             numbered ? "database" : "keyspace", k->name,
             numbered ? "an empty database after KEYSPACE ALTER n PARTITIONS 1 FLUSH"
                      : "a new keyspace from KEYSPACE CREATE name PARTITIONS 1");
}

static void steps_spread(const struct cluster_facts *f, struct cluster_health *h)
{
    unsigned count, member_count;
    const struct cluster_keyspace *keyspaces = cluster_state_keyspaces(f->view->state, &count);
    const struct cluster_member *members = cluster_state_members(f->view->state, &member_count);
    char text[CLUSTER_REASON_BYTES];
    for (const struct cluster_keyspace *k = keyspaces; k < keyspaces + count; k++) {
        struct cluster_advice step = {0};
        if (cluster_reshard_advice(f, k, &step))
            set_command(add_step(h, step.node, "%s", step.text), step.command, "");
        bool waits = false;
        for (unsigned i = 0; i < member_count; i++)
            waits |= cluster_load(f, members[i].id, NODE_LOAD_spread_keyspace) == k->id;
        if (!waits || k->home != SLOT_NO_HOME)
            continue;
        cluster_advise_spread(k, text);
        add_step(h, 0, "%s", text);
    }
}

/* Comes after the steps that restore health, since the first step is shown as the remedy. */
static void step_slow(const struct cluster_view *view, struct cluster_health *h)
{
    unsigned count;
    const struct cluster_member *members = cluster_state_members(view->state, &count);
    for (const struct cluster_member *m = members; m < members + count; m++)
        if (cluster_view_slow(view, m->id))
            add_step(
                h, m->id,
                "node %s is slow, and gives up its leaderships: check its CPU, memory and network",
                m->name);
}

static void step_certificate_files(const struct cluster_facts *f, struct cluster_health *h)
{
    struct cluster_certificate c = cluster_certificate(f);
    if (c.unusable > 0)
        add_step(h, c.unusable_at,
                 "correct the certificate files of %s%s before it restarts: tls_reload_failed in "
                 "its log says what is wrong",
                 c.unusable_at != 0 ? "node " : "this node",
                 c.unusable_at != 0 ? cluster_look_name(f->view, c.unusable_at) : "");
}

static void step_password(const struct cluster_view *view, struct cluster_health *h)
{
    uint64_t awaited = cluster_password_awaited(view->state);
    if (awaited != 0)
        add_step(h, awaited,
                 "give all nodes one password with CONFIG SET requirepass: node %s has not "
                 "confirmed that of node %s, so it may have another one, or need no login",
                 cluster_look_name(view, awaited),
                 cluster_look_name(view, cluster_passwords(view->state).offerer));
}

/* Only once every member runs this release, so that the command would be accepted. */
static void steps_finish(const struct cluster_facts *f, struct cluster_health *h)
{
    if (node_upgrade_finished(f->node) || node_loading(f->node))
        return;
    if (cluster_view_clustered(f->view) &&
        (h->risks == NULL || cluster_gate_closed(f->view) ||
         cluster_state_member_without(f->view->state, WIRE_FEATURE_RELEASE) != NULL))
        return;
    set_command(
        add_step(h, 0, "finish the upgrade, which ends the way back to " WIRE_FLOOR_RELEASE),
        "CLUSTER FINISH-UPGRADE", "");
    for (const char *const *awaited = wire_awaited; *awaited != NULL; awaited++)
        add_step(h, 0, "until then, %s", *awaited);
}

void cluster_advise(const struct cluster_facts *f, struct env *links, struct cluster_health *h)
{
    char text[CLUSTER_REASON_BYTES], build[CLUSTER_REASON_BYTES];
    bool renew = cluster_certificate_step(f, text);
    bool first = renew && cluster_certificate(f).expired > 0 && strcmp(h->word, "down") != 0;
    if (first)
        add_step(h, cluster_certificate(f).node, "%s", text);
    if (__atomic_load_n(&f->node->awaited_name, __ATOMIC_RELAXED) != NULL)
        add_step(h, 0, "check the setting advertise-host, and that DNS has a record for that name");
    if (cluster_view_clustered(f->view) && f->view->removed && has_any_partition(f->view))
        add_step(h, f->view->self,
                 "stop this node, and copy its data directory before you empty it: it was removed "
                 "while it had replicas, and may have the only copy of some writes");
    else if (cluster_view_clustered(f->view) && f->view->removed)
        add_step(h, f->view->self,
                 "stop this node; empty its data directory before it joins again");
    else if (cluster_view_clustered(f->view) && f->view->said_removed)
        add_step(h, f->view->self,
                 "keep clients away from this node, and ask the other members for their status: "
                 "one says that it was removed");
    if (__atomic_load_n(&f->node->audit, __ATOMIC_RELAXED) != NODE_AUDIT_WELL)
        add_step(h, cluster_view_clustered(f->view) ? f->view->self : 0,
                 "see whether the disk of this node's audit-log-file is full, or hangs");
    if (h->risks != NULL) /* NULL: this node is not a member, and knows nothing of the others */
        steps_cluster(f, links, h);
    else if (node_deleted(f->node))
        add_step(h, 0,
                 "keep this server running, as it has the only copy of the data, and save the "
                 "keys with torc export: see \"A deleted data directory\" in the manual");
    steps_directory(f, h);
    steps_recovery(f, h);
    step_damage(f, h);
    steps_restore(f, h);
    step_certificate_files(f, h);
    uint64_t older = h->risks != NULL ? cluster_builds_step(f, build) : 0;
    if (older != 0)
        add_step(h, older, "%s", build);
    if (renew && !first)
        add_step(h, cluster_certificate(f).node, "%s", text);
    if (h->risks != NULL)
        step_slow(f->view, h);
    if (h->risks != NULL && cluster_redis_mode_step(f->view->state, text))
        add_step(h, 0, "%s", text);
    if (h->risks != NULL && cluster_leader_zone_step(f->view->state, text))
        add_step(h, 0, "%s", text);
    if (h->risks != NULL)
        steps_spread(f, h);
    if (h->risks != NULL)
        step_password(f->view, h);
    steps_finish(f, h);
    if (h->steps_omitted > 0)
        snprintf(h->steps[h->step_count++].text, CLUSTER_REASON_BYTES,
                 "ask for the status again after these steps: it has %u more", h->steps_omitted);
}
