/* Error replies for requests to quorum keyspaces. They name the missing nodes, for the operator to
 * check. */
#include "base/buffer.h"
#include "base/plural.h"
#include "group/quorums.h"
#include "route/serve/serve_quorum.h"

void serve_refuse(struct serve_item *i, const char *text)
{
    struct buffer *out = &i->batch->results;
    i->request.result_at = out->len;
    buffer_printf(out, "-%s\r\n", text);
    i->request.result_len = out->len - i->request.result_at;
    serve_end(i, SERVE_REFUSED);
}

static void refuse_with(struct serve_item *i, struct buffer *text)
{
    buffer_append_u8(text, 0);
    serve_refuse(i, (const char *)text->data);
}

/* Appends `before` and the missing nodes, as in " n2, n3". Returns false if none is missing. */
static bool add_missing(const struct serve_item *i, struct quorum *q, const char *before,
                        struct buffer *text)
{
    const struct cluster_state *s = i->batch->front->reach->view->state;
    uint64_t node;
    unsigned n = 0;
    for (; (node = quorum_missing(q, n)) != 0; n++) {
        const struct cluster_member *m = cluster_state_member(s, node);
        buffer_printf(text, "%s %s%s", n > 0 ? "," : before,
                      m != NULL ? m->name : "a former member",
                      quorum_clock_refuses(q, node) ? " (its clock is behind: set it)" : "");
    }
    return n > 0;
}

void serve_too_few(struct serve_item *i, struct quorum *q, unsigned need,
                   const struct replica_reach *reach)
{
    BUFFER_AUTO struct buffer text = {0};
    if (need > reach->owners) {
        buffer_printf(&text, "ERR %u replicas are asked for, the keyspace has %u: nothing was done",
                      need, reach->owners);
    } else {
        buffer_printf(
            &text, "CLUSTERDOWN %u of %u replicas can be reached, %u %s needed: nothing was done.",
            reach->there, reach->owners, COUNTED(need, "is", "are"));
        add_missing(i, q, " Missing:", &text);
    }
    refuse_with(i, &text);
}

void serve_in_doubt(struct serve_item *i, struct quorum *q, const struct replica_reach *reach)
{
    BUFFER_AUTO struct buffer text = {0};
    if (!reach->doubt) {
        serve_too_few(i, q, reach->needed, reach);
        return;
    }
    buffer_printf(
        &text,
        "CLUSTERDOWN since a power cut or a flush %u of %u replicas %s known to have every "
        "acknowledged write, %u %s needed: nothing was done.",
        reach->there, reach->owners, PLURAL(reach->there, "is", "are"),
        COUNTED(reach->needed, "is", "are"));
    if (!add_missing(i, q, " Waiting for", &text))
        buffer_printf(&text, " They are catching up with one another");
    if (!i->request.write)
        buffer_printf(&text, ". AT one reads what one replica has");
    refuse_with(i, &text);
}

void serve_lacking(struct serve_item *i, struct quorum *q)
{
    BUFFER_AUTO struct buffer text = {0};
    buffer_printf(&text, "CLUSTERDOWN the replicas that can be reached lack writes.");
    if (!add_missing(i, q, " Waiting for", &text))
        buffer_printf(&text, " They are catching up with one another");
    buffer_printf(&text, ". AT one shows what one replica has");
    refuse_with(i, &text);
}
