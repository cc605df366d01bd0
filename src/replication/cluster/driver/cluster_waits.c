/* Status text: what a node that is not a member yet is waiting for. */
#include <stdio.h>

#include "cluster/driver/cluster_inner.h"

#define NAMES_BYTES 80 /* small enough for the whole sentence to fit CLUSTER_WAITS_BYTES */

const char cluster_awaited[] = "not all expected nodes have been found yet";

/* Lists the other reachable nodes, as in "n1, n3". Returns their number. */
static unsigned names(const struct cluster *c, char text[NAMES_BYTES])
{
    unsigned count = 0;
    size_t len = 0;
    text[0] = '\0';
    for (unsigned i = 0; i < c->known_count; i++) {
        const struct cluster_known *k = &c->known[i];
        if (k->peer.node == c->options.self || !cluster_known_there(k) || k->meta.name[0] == '\0')
            continue;
        if (len < NAMES_BYTES)
            len += (size_t)snprintf(text + len, NAMES_BYTES - len, "%s%s", count == 0 ? "" : ", ",
                                    k->meta.name);
        count++;
    }
    return count;
}

/* Why nodes that were all told to join do not bootstrap. */
static void joiner_waits(const struct cluster *c, char text[CLUSTER_WAITS_BYTES])
{
    const char *founder = NULL, *unready = NULL;
    for (unsigned i = 0; i < c->known_count; i++) {
        const struct cluster_known *k = &c->known[i];
        if (k->peer.node == c->options.self || !cluster_known_there(k) || k->meta.name[0] == '\0')
            continue;
        if (k->meta.expect > 0)
            founder = k->meta.name;
        else if (!k->meta.looked)
            unready = k->meta.name;
    }
    if (c->silent[0] != '\0')
        snprintf(text, CLUSTER_WAITS_BYTES, "no node answers at %s (join)", c->silent);
    else if (founder != NULL)
        snprintf(text, CLUSTER_WAITS_BYTES,
                 "it waits for node %s to bootstrap the cluster (expect): see the status there",
                 founder);
    else if (unready != NULL)
        snprintf(text, CLUSTER_WAITS_BYTES,
                 "it waits for node %s, which is not ready to bootstrap: see the status there",
                 unready);
}

void cluster_waits(const struct cluster *c, char text[CLUSTER_WAITS_BYTES])
{
    const struct cluster_options *o = &c->options;
    char others[NAMES_BYTES];
    unsigned count = names(c, others);
    text[0] = '\0';
    if (c->id != 0)
        snprintf(text, CLUSTER_WAITS_BYTES, "it waits for the cluster's leader to admit it");
    else if (o->expect > 1 && !c->has_data && count + 1 < o->expect)
        snprintf(text, CLUSTER_WAITS_BYTES,
                 "it waits for %u more of %u nodes (expect), and has found %s",
                 o->expect - 1 - count, o->expect, count > 0 ? others : "no other node");
    else if (o->join && count == 0)
        snprintf(text, CLUSTER_WAITS_BYTES, "no node answers at %s (join)",
                 o->join_at != NULL ? o->join_at : "?");
    else if (cluster_birth_only_joiners(c))
        joiner_waits(c, text);
}
