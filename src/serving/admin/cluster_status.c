/* CLUSTER STATUS, MOVES and SAFE-TO-STOP: how the cluster is, from here; `torc status` and the
 * other pages of the client draw what these reply. */
#include "base/mem.h"
#include "call/handlers.h"
#include "cluster/status/cluster_report.h"
#include "command/cluster_call.h"
#include "command/front_state.h"
#include "command/stats/limit_errors.h"

/* All shards are held. */
static struct cluster_report report_of(struct call *c)
{
    return (struct cluster_report){
        .facts = cluster_look_facts(c),
        .links = c->shard->env,
        .held = true,
        .shows_clients = limit_errors_shows_clients(c->session),
        .out = c->reply,
    };
}

void cmd_cluster_status(struct call *c)
{
    if (cluster_look(c) == NULL)
        return;
    struct cluster_report report = report_of(c);
    struct cluster_health h;
    cluster_look_health(c, &h);
    cluster_report_status(&report, &h);
    cluster_health_done(&h);
}

void cmd_cluster_moves(struct call *c)
{
    if (cluster_look(c) == NULL)
        return;
    struct cluster_report report = report_of(c);
    cluster_report_moves(&report);
}

/* Whether everything can be served without the node, as things are now. */
void cmd_cluster_safe_to_stop(struct call *c)
{
    const struct cluster_view *view = c->argc > 3 ? NULL : cluster_look(c);
    if (c->argc > 3)
        reply_arity_error(c);
    if (view == NULL)
        return;
    const struct ring_member *m =
        c->argc == 3 ? cluster_look_named(c, view, 2) : cluster_look_self(view);
    if (m == NULL) {
        if (c->argc == 2)
            reply_status(c, "OK: this node is no member of the cluster (any more)");
        return;
    }
    struct cluster_facts f = cluster_look_risky(c);
    unsigned count;
    const struct ring_member *members = ring_map_members(cluster_state_map(view->state), &count);
    MEM_AUTO struct cluster_risk *risks = mem_alloc(count * sizeof(*risks));
    cluster_risks(&f, risks);
    const struct cluster_risk *risk = &risks[m - members];
    char text[CLUSTER_REASON_BYTES];
    cluster_risk_text(&f, m->id, risk, text);
    if (cluster_risk_none(risk))
        reply_status(c, "OK");
    else
        reply_error(c, "NOTSAFE %s", text);
}
