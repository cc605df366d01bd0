/* CLUSTER REBUILD-LOG [node | ZONE zone ...] [FORCE]: the cluster log continues without these
 * nodes, which were its majority (cluster/driver/cluster_rebuild_log.h).
 *
 * Without FORCE it only asks the survivors, and lists what may be lost. */
#include "cluster/driver/cluster_rebuild_log.h"

#include <stdlib.h>

#include "admin/cluster_rebuild.h"
#include "base/mem.h"
#include "call/handlers.h"
#include "cluster/status/cluster_outlook.h"
#include "command/pending.h"

struct awaited {
    struct cluster_rebuild_log rebuild;
    struct call *c; /* NULL: the client is gone */
};

static void append_command(const struct cluster_view *view, const char *name,
                           const struct cluster_lost *lost, struct buffer *out)
{
    buffer_printf(out, "CLUSTER %s", name);
    for (unsigned i = 0; i < lost->count; i++)
        buffer_printf(out, " %s", cluster_look_name(view, lost->list[i]));
    buffer_append_str(out, " FORCE");
}

/* The commands that end the recovery once the log has a majority. */
static void append_rest(struct call *c, const struct cluster_lost *lost, struct buffer *out)
{
    struct cluster_facts facts = cluster_look_facts(c);
    bool gone = false, rebuilt = false;
    for (unsigned place = 0; place < cluster_view_places(facts.view); place++) {
        struct ring_set survivors;
        enum cluster_loss loss = cluster_outlook_loss(&facts, lost, place, &survivors);
        gone |= loss == CLUSTER_LOSS_ALL;
        rebuilt |= loss != CLUSTER_LOSS_ALL && loss != CLUSTER_LOSS_UNTOUCHED;
    }
    buffer_append_str(out, ". Next, ");
    if (gone)
        buffer_append_str(out, "CLUSTER ACCEPTLOSS ALL FORCE gives up the partitions of which no "
                               "replica survives, and then ");
    if (rebuilt)
        append_command(facts.view, "REBUILD", lost, out);
    buffer_append_str(out, rebuilt ? " rebuilds the partitions that have no majority"
                                   : "CLUSTER REMOVE removes each lost node");
}

static void append_outcome(struct call *c, const struct cluster_rebuild_log *r, struct buffer *out)
{
    if (r->st == ST_UNCERTAIN) {
        buffer_printf(out, "UNCERTAIN the rebuild may have begun, so repeat the command: %s",
                      r->why);
    } else if (r->st != 0 && r->st != ST_EXISTS) {
        buffer_printf(out, "%s: %s",
                      r->force ? "ERR nothing was changed" : "the cluster log can't be rebuilt",
                      r->why);
    } else if (r->force || r->st == ST_EXISTS) {
        buffer_printf(out, "%sthe cluster log has a majority again", r->force ? "OK: " : "");
        append_rest(c, &r->lost, out);
    } else {
        buffer_append_str(
            out,
            "start these nodes again if you can. If they are gone for good, make sure that they "
            "are stopped, not just cut off: they would go on serving. Changes of members, "
            "keyspaces, users and settings that only they know will revert, such as a deleted "
            "user. ");
        append_command(c->shard->view, "REBUILD-LOG", &r->lost, out);
        buffer_append_str(out, " gives the cluster log a majority again. It keeps all other nodes, "
                               "and shuts these out for good");
        append_rest(c, &r->lost, out);
    }
    buffer_append_u8(out, 0);
}

static void on_done(struct cluster_rebuild_log *r)
{
    BUFFER_AUTO struct buffer text = {0};
    struct awaited *request = container_of(r, struct awaited, rebuild);
    struct call *c = request->c;
    if (c != NULL) {
        append_outcome(c, r, &text);
        if (!r->force)
            cluster_rebuild_list(c, c->shard->view, &r->lost, (const char *)text.data);
        else if (r->st == 0 || r->st == ST_EXISTS)
            reply_status(c, (const char *)text.data);
        else
            reply_error(c, "%s", (const char *)text.data);
    }
    call_await_end(&request->c);
    free(request);
}

void cmd_cluster_rebuild_log(struct call *c)
{
    struct cluster_lost lost = {0};
    const struct cluster_view *view = cluster_look(c);
    if (view == NULL || !cluster_rebuild_named(c, view, &lost))
        return;
    struct awaited *request = mem_alloc(sizeof(*request));
    *request = (struct awaited){.rebuild = {.lost = lost,
                                            .force = cluster_rebuild_is_forced(c),
                                            .orphan = request,
                                            .done = on_done},
                                .c = c};
    call_await(&request->c);
    cluster_rebuild_log(c->shard, &request->rebuild);
}
