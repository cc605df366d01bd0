/* What would not be served if a member failed now, or was stopped: part of cluster_health.h. */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/plural.h"
#include "cluster/status/cluster_health.h"
#include "cluster/view/cluster_gate.h"
#include "cluster/view/cluster_look.h"
#include "ring/slot.h"

static void count_one(unsigned *count, unsigned *first, unsigned place)
{
    if ((*count)++ == 0)
        *first = place;
}

/* A partition that is already unserved counts against every member (`all`). One with a bare
 * majority counts against each member of that majority. */
static void risks_of_row(const struct cluster_facts *f, unsigned place, const struct ring_row *row,
                         struct cluster_risk *all, struct cluster_risk *risks)
{
    unsigned count, owners = row->owners.count;
    const struct ring_map *map = cluster_state_map(f->view->state);
    const struct ring_member *members = ring_map_members(map, &count);
    bool grows = cluster_row_grows(f, place, row, 0);
    if (!grows)
        count_one(&all->partitions, &all->first, place);
    else if (!cluster_row_led(f, place, row))
        count_one(&all->leaderless, &all->unled, place);
    unsigned voters = owners + (cluster_row_joint(row) ? row->other.count : 0);
    for (unsigned i = 0; i < voters; i++) {
        uint64_t node = i < owners ? row->owners.list[i].node : row->other.list[i - owners].node;
        const struct ring_member *m = ring_map_member(map, node);
        bool seen = i >= owners && ring_set_has_node(&row->owners, node);
        if (m == NULL || seen || (grows && cluster_row_grows(f, place, row, node)))
            continue;
        risks[m - members].own++;
        if (grows)
            count_one(&risks[m - members].partitions, &risks[m - members].first, place);
    }
}

/* Returns a member other than `node` that accepts no leaderships, because it is about to stop or
 * has just started. Returns 0 if there is none. */
static uint64_t draining_but(const struct cluster_facts *f, uint64_t node)
{
    for (unsigned i = 0; i < f->view->peer_count; i++) {
        const struct cluster_peer *peer = &f->view->peers[i];
        if (peer->draining && peer->node != node && cluster_look_live(f->view, peer->node) &&
            cluster_state_member(f->view->state, peer->node) != NULL)
            return peer->node;
    }
    return 0;
}

uint64_t cluster_last_copy(const struct node *here, uint64_t now_us, uint64_t node)
{
    RECOVERY_LIST_AUTO struct recovery_list list =
        recovery_notes_list(here->recovery_notes, now_us);
    for (unsigned i = 0; i < list.count; i++) {
        const struct recovery_note *n = &list.notes[i];
        if ((n->kind == RECOVERY_ONE_COPY || n->kind == RECOVERY_LAST_COPY) && n->other == node)
            return n->node;
    }
    return 0;
}

void cluster_risks(const struct cluster_facts *f, struct cluster_risk *ret_risks)
{
    unsigned count;
    struct cluster_risk all = {0};
    const struct ring_member *members = ring_map_members(cluster_state_map(f->view->state), &count);
    memset(ret_risks, 0, count * sizeof(*ret_risks));
    for (unsigned place = 0; place < cluster_view_places(f->view); place++) {
        const struct ring_row *row = cluster_view_row(f->view, place);
        if (row != NULL)
            risks_of_row(f, place, row, &all, ret_risks);
    }
    for (unsigned i = 0; i < count; i++) {
        struct cluster_risk *r = &ret_risks[i];
        if (all.partitions > 0 && (r->partitions == 0 || all.first < r->first))
            r->first = all.first;
        r->partitions += all.partitions;
        r->leaderless = all.leaderless;
        r->unled = all.unled;
        r->draining = draining_but(f, members[i].id);
        r->log = !cluster_log_acks(f, members[i].id);
        if (cluster_acks(f, members[i].id))
            r->heals = cluster_last_copy(f->node, f->now_us, members[i].id);
    }
}

/* Returns the name of a member, other than `but`, that has no link, or "". Gossip still shows it as
 * alive, so no other output explains why it does not count. */
static const char *name_unlinked(const struct cluster_facts *f, uint64_t but)
{
    unsigned count;
    MEM_AUTO const struct ring_member **members = cluster_look_sorted(f->view->state, &count);
    for (unsigned i = 0; i < count; i++) {
        uint64_t id = members[i]->id;
        if (id != but && cluster_unlinked(f, id))
            return cluster_look_name(f->view, id);
    }
    return "";
}

void cluster_risk_text(const struct cluster_facts *f, uint64_t node,
                       const struct cluster_risk *risk, char text[CLUSTER_REASON_BYTES])
{
    const struct cluster_view *view = f->view;
    const char *name = cluster_look_name(view, node);
    unsigned partitions = ring_map_partitions(cluster_state_map(view->state));
    unsigned first = risk->partitions > 0 ? risk->first : risk->unled;
    const char *of =
        cluster_doubtful(f, first) != 0 ? " that is known to be complete since a power cut" : "";
    const char *keyspace = cluster_look_keyspace(view, slot_place_layer(first, partitions));
    if (risk->draining != 0 && cluster_gate_closed(view))
        cluster_gate_why(view, text);
    else if (risk->draining != 0)
        snprintf(text, CLUSTER_REASON_BYTES,
                 "node %s is about to stop, or still applies its log after a start",
                 cluster_look_name(view, risk->draining));
    else if (risk->partitions > 0)
        snprintf(text, CLUSTER_REASON_BYTES,
                 "without node %s, %u %s no majority%s (first: partition %u of keyspace %s)", name,
                 COUNTED(risk->partitions, "partition has", "partitions have"),
                 cluster_row_acks(f, first, cluster_view_row(view, first), node)
                     ? " with free disk space"
                     : of,
                 first, keyspace);
    else if (risk->leaderless > 0)
        snprintf(text, CLUSTER_REASON_BYTES,
                 "%u %s no leader now (first: partition %u of keyspace %s)",
                 COUNTED(risk->leaderless, "partition has", "partitions have"), first, keyspace);
    else if (risk->log)
        snprintf(text, CLUSTER_REASON_BYTES, "without node %s the cluster log has no majority",
                 name);
    else if (risk->heals != 0)
        snprintf(text, CLUSTER_REASON_BYTES,
                 "node %s has the only whole copy of rows that are damaged on node %s: wait until "
                 "they have healed",
                 name, cluster_look_name(view, risk->heals));
    else
        text[0] = '\0';
    const char *unlinked = name_unlinked(f, node);
    size_t len = strlen(text);
    if ((risk->partitions > 0 || risk->log) && unlinked[0] != '\0')
        snprintf(text + len, CLUSTER_REASON_BYTES - len, "; there is no link to node %s now",
                 unlinked);
}

bool cluster_may_fail(const struct cluster_facts *f, const struct cluster_health *h,
                      unsigned member)
{
    unsigned count;
    const struct ring_member *members = ring_map_members(cluster_state_map(f->view->state), &count);
    return h->risks != NULL && cluster_acks(f, members[member].id) &&
           cluster_risk_none(&h->risks[member]);
}
