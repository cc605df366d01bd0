#include "cluster/status/cluster_builds.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/mem.h"
#include "cluster/view/cluster_look.h"

#define OLDER_NAMED_MAX 8
#define SECONDS         1000000 /* splits a build stamp into date and HHMMSS */

/* The latest build that any member runs. `with` is the first member by name that runs it, and
 * `older` the first that does not. */
struct builds {
    int64_t latest;
    uint64_t with, older;
    unsigned count, others; /* members with the latest build, and with an older one */
};

/* Returns false if there are no recent metrics of the node. Metrics without a build give stamp 0,
 * which is older than any other. */
static bool build_of(const struct cluster_facts *f, uint64_t node, int64_t *ret_stamp)
{
    if (cluster_load(f, node, NODE_LOAD_disk_free_bytes) < 0)
        return false;
    int64_t stamp = cluster_load(f, node, NODE_LOAD_build);
    *ret_stamp = stamp < 0 ? 0 : stamp;
    return true;
}

static struct builds look(const struct cluster_facts *f)
{
    unsigned count;
    int64_t stamp;
    struct builds b = {.latest = -1};
    MEM_AUTO const struct ring_member **members = cluster_look_sorted(f->view->state, &count);
    for (unsigned i = 0; i < count; i++)
        if (build_of(f, members[i]->id, &stamp) && stamp > b.latest)
            b.latest = stamp;
    for (unsigned i = 0; i < count; i++) {
        if (!build_of(f, members[i]->id, &stamp))
            continue;
        uint64_t *first = stamp == b.latest ? &b.with : &b.older;
        *first = *first == 0 ? members[i]->id : *first;
        b.count += stamp == b.latest;
        b.others += stamp != b.latest;
    }
    return b;
}

void cluster_builds_say(const struct cluster_facts *f, struct buffer *out)
{
    if (!cluster_view_clustered(f->view) || cluster_state_map(f->view->state) == NULL)
        return;
    struct builds b = look(f);
    unsigned count, named = 0;
    int64_t stamp;
    if (b.others == 0)
        return;
    buffer_printf(out, "%s", cluster_look_name(f->view, b.with));
    if (b.count > 1)
        buffer_printf(out, " and %u more", b.count - 1);
    buffer_printf(out, ": %" PRId64 ".%06" PRId64 "; older:", b.latest / SECONDS,
                  b.latest % SECONDS);
    MEM_AUTO const struct ring_member **members = cluster_look_sorted(f->view->state, &count);
    for (unsigned i = 0; i < count && named < OLDER_NAMED_MAX; i++) {
        if (!build_of(f, members[i]->id, &stamp) || stamp == b.latest)
            continue;
        buffer_printf(out, "%s %s", named++ == 0 ? "" : ",",
                      cluster_look_name(f->view, members[i]->id));
        if (stamp > 0)
            buffer_printf(out, " (%" PRId64 ".%06" PRId64 ")", stamp / SECONDS, stamp % SECONDS);
    }
    if (b.others > named)
        buffer_printf(out, " and %u more", b.others - named);
}

uint64_t cluster_builds_step(const struct cluster_facts *f, char text[CLUSTER_REASON_BYTES])
{
    struct builds b = look(f);
    if (b.others > 0)
        snprintf(text, CLUSTER_REASON_BYTES,
                 "restart node %s with the build of node %s: it runs an older one",
                 cluster_look_name(f->view, b.older), cluster_look_name(f->view, b.with));
    return b.older;
}
