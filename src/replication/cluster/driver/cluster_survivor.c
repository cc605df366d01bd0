/* A survivor's part of a rebuild: steps 2 to 5 of cluster_rebuild.h. Each step follows from the row
 * and from what the replica has stored, so a restart at any point goes on where it was. */
#include "cluster/driver/cluster_inner.h"
#include "group/group_rebuild.h"
#include "ring/slot.h"

/* Whether the log holds the highest entry that an earlier report called committed. */
static bool holds_committed(const struct raft *r, const struct raft_status *status,
                            const struct ring_survey *survey)
{
    return survey->commit <= status->commit ||
           (survey->commit <= status->last_index &&
            raft_term_at(r, survey->commit) == survey->commit_term);
}

/* g NULL: this node has no replica that could be used. */
static void report(struct cluster_shard *cs, unsigned place, const struct ring_row *row,
                   const struct group *g)
{
    unsigned partitions = cs->shard->node->partitions;
    struct cluster_command command = {
        .code = CLUSTER_SURVEY,
        .survey = {.layer = (uint8_t)slot_place_layer(place, partitions),
                   .partition = (uint16_t)slot_place_partition(place, partitions),
                   .epoch = row->epoch,
                   .node = cs->shard->view->self}};
    if (g != NULL) {
        const struct raft *r = group_raft(g);
        struct raft_status status;
        raft_status(r, &status);
        /* A newcomer that has not received anything yet knows no members. */
        command.survey.usable = raft_config(r)->count > 0 &&
                                !engine_partition(cs->shard->engine, (uint16_t)place)->unknown &&
                                holds_committed(r, &status, &row->survey);
        command.survey.term = status.term;
        command.survey.commit = status.commit;
        command.survey.commit_term = raft_term_at(r, status.commit);
        command.survey.last_index = status.last_index;
        command.survey.last_term = status.last_term;
    }
    cluster_shard_propose(cs, place, &command);
}

static void fence_and_report(struct cluster_shard *cs, unsigned place, const struct ring_row *row,
                             unsigned at, struct group *g, const struct group_status *status)
{
    uint64_t own = row->owners.list[at].id;
    /* Ids between the former id and `own` come from earlier attempts. A lower id is left over from
     * another group. */
    if (g == NULL || status->state != GROUP_RUNNING || status->id < row->other.list[at].id)
        report(cs, place, row, NULL);
    else if (status->id != own)
        group_fence(g, own); /* a failure is retried on the next call */
    else if (raft_fenced(group_raft(g), cs->shard->now_us))
        report(cs, place, row, g);
}

static void take_over(const struct ring_row *row, struct group *g)
{
    struct raft_config config = {.epoch = row->epoch};
    for (unsigned i = 0; i < row->owners.count; i++)
        raft_config_set(&config, row->owners.list[i].id, row->owners.list[i].node, RAFT_VOTER);
    group_rebuild(g, &config, row->survey.term); /* a failure is retried on the next call */
}

bool cluster_survivor_look(struct cluster_shard *cs, unsigned place, const struct ring_row *row,
                           struct group *g)
{
    struct group_status status = {0};
    unsigned at = 0;
    while (at < row->owners.count && row->owners.list[at].node != cs->shard->view->self)
        at++;
    if (at == row->owners.count)
        return false;
    uint64_t own = row->owners.list[at].id;
    bool best = row->survey.best == at + 1;
    if (g != NULL)
        group_status(g, &status);
    if (status.id > own)
        return true; /* the view is older than the replica */
    if (!ring_row_surveyed(row)) {
        if (!(row->survey.reported >> at & 1))
            fence_and_report(cs, place, row, at, g, &status);
        return true;
    }
    if (row->survey.best == 0)
        return true; /* no survivor has usable data; what is on disk stays */
    if (status.id != own || status.state != GROUP_RUNNING || group_config(g)->count == 0)
        report(cs, place, row, NULL);
    else if (best && raft_config_find(group_config(g), own) == NULL)
        take_over(row, g);
    else if (group_leads(g) && status.raft.config_committed)
        cluster_shard_step(cs, place, row, RING_SETTLED);
    return true;
}
