#include "cluster/status/cluster_waiting.h"

#include "cluster/view/cluster_look.h"

void cluster_waiting_add(struct cluster_waiting *w, uint64_t node)
{
    if (node == 0)
        return;
    if (w->moves++ == 0)
        w->node = node;
    w->others |= node != w->node;
}

void cluster_waiting_reply(const struct cluster_waiting *w, const struct cluster_view *view,
                           struct reply *out)
{
    BUFFER_AUTO struct buffer text = {0};
    if (w->moves == 0)
        return;
    buffer_printf(&text, "node %s %s%s", cluster_look_name(view, w->node),
                  cluster_look_reach_phrase(view, w->node),
                  w->others ? ", and other nodes are down too" : "");
    reply_write_bulk(out, slice_str("waiting"));
    reply_write_int(out, w->moves);
    reply_write_bulk(out, slice_str("waiting_for"));
    reply_write_bulk(out, buffer_slice(&text));
}
