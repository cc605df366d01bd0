/* Sums up the data of cluster_lags.c for status output: how many writes quorum replicas are
 * missing, and which node blocks the purge of tombstones. */
#include <stdio.h>

#include "base/plural.h"
#include "base/utc.h"
#include "cluster/status/cluster_health.h"
#include "cluster/status/cluster_hints.h"
#include "cluster/view/cluster_look.h"

static bool is_fresh(const struct cluster_facts *f, const uint64_t *told_us)
{
    return get(told_us) != 0 && f->now_us < get(told_us) + NODE_LACKS_US;
}

struct cluster_lack cluster_lacks(const struct cluster_facts *f, uint64_t node)
{
    struct cluster_lack lack = {0};
    for (unsigned place = 0; place < cluster_view_places(f->view); place++) {
        const struct node_part *part = &f->node->parts[place];
        const struct ring_row *row = cluster_view_row(f->view, place);
        if (row == NULL || !cluster_view_quorum(f->view, place))
            continue;
        for (unsigned i = 0; i < row->owners.count; i++) {
            if (row->owners.list[i].node != node || get(&part->lacks[i]) == 0 ||
                !is_fresh(f, &part->lacks_us[i]))
                continue;
            lack.writes += get(&part->lacks[i]);
            lack.partitions++;
        }
    }
    return lack;
}

struct cluster_kept cluster_kept(const struct cluster_facts *f)
{
    struct cluster_kept kept = {0};
    for (unsigned place = 0; place < cluster_view_places(f->view); place++) {
        const struct node_part *part = &f->node->parts[place];
        if (!is_fresh(f, &part->kept_us) || !cluster_view_quorum(f->view, place))
            continue;
        if (cluster_state_member(f->view->state, get(&part->kept_for)) == NULL)
            continue; /* the node was removed after the report */
        if (kept.partitions++ == 0 || get(&part->kept_ms) < kept.since_ms) {
            kept.since_ms = get(&part->kept_ms);
            kept.node = get(&part->kept_for);
        }
    }
    return kept;
}

bool cluster_lack_text(const struct cluster_facts *f, uint64_t node,
                       char text[CLUSTER_REASON_BYTES])
{
    struct cluster_lack lack = cluster_lacks(f, node);
    if (lack.writes == 0)
        return false;
    snprintf(text, CLUSTER_REASON_BYTES, "node %s lacks %s%llu %s of MODE quorum, in %u %s: %s",
             cluster_look_name(f->view, node), PLURAL(lack.writes, "", "about "),
             COUNTED((unsigned long long)lack.writes, "write", "writes"),
             COUNTED(lack.partitions, "partition", "partitions"),
             !cluster_look_live(f->view, node) ? "it will catch up when it is back"
             : cluster_deleted(f, node)        ? "its data directory was deleted"
             : cluster_unwritable(f, node)     ? "its store is damaged"
                                               : "it is catching up");
    return true;
}

bool cluster_kept_text(const struct cluster_facts *f, char text[CLUSTER_REASON_BYTES])
{
    struct cluster_kept kept = cluster_kept(f);
    char since[UTC_BYTES];
    if (kept.partitions == 0)
        return false;
    utc_text(kept.since_ms, since);
    snprintf(text, CLUSTER_REASON_BYTES,
             "deletes since %.*s UTC stay on disk in %u %s of MODE quorum: they wait for node %s",
             UTC_MINUTES_CHARS, since, COUNTED(kept.partitions, "partition", "partitions"),
             cluster_look_name(f->view, kept.node));
    return true;
}
