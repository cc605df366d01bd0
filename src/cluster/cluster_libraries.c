#include "cluster/cluster_libraries.h"

#include "base/status.h"
#include "cluster/cluster_private.h"
#include "node/libraries.h"
#include "node/node.h"
#include "wire/version.h"

static bool is_on(const struct cluster_state *s)
{
    return (s->features >> WIRE_FEATURE_FUNCTIONS & 1) != 0;
}

uint64_t cluster_libraries_epoch(const struct cluster_state *s)
{
    return s->libraries_epoch;
}

struct slice cluster_libraries(const struct cluster_state *s)
{
    return buffer_slice(&s->libraries);
}

int cluster_do_libraries(struct cluster_state *s, const struct cluster_libraries *c,
                         struct cluster_result *result)
{
    char error[LIBRARIES_ERROR_BYTES];
    if (!is_on(s))
        return cluster_refuse(result, ST_VERSION, "feature %u is not on", WIRE_FEATURE_FUNCTIONS);
    int st = libraries_apply(&s->libraries, c->change, error);
    if (st < 0)
        return cluster_refuse(result, st, "%s", error);
    cluster_begin(s);
    s->libraries_epoch = ring_map_epoch(s->map);
    return 0;
}

void cluster_libraries_note(struct node *node, const struct cluster_state *s)
{
    if (s->libraries_epoch > node->libraries_epoch)
        __atomic_store_n(&node->libraries_epoch, s->libraries_epoch, __ATOMIC_RELEASE);
}

bool cluster_libraries_bring(const struct node *node, const struct cluster_state *s,
                             struct buffer *out)
{
    BUFFER_AUTO struct buffer change = {0};
    struct cluster_command command = {.code = CLUSTER_FEATURE,
                                      .feature = {.feature = WIRE_FEATURE_FUNCTIONS}};
    if (node->libraries.len == 0 || s->libraries_epoch != 0 || s->member_count > 0)
        return false;
    if (is_on(s)) {
        buffer_append_u8(&change, LIBRARIES_APPEND);
        buffer_append_slice(&change, buffer_slice(&node->libraries));
        command = (struct cluster_command){.code = CLUSTER_LIBRARIES,
                                           .libraries = {.change = buffer_slice(&change)}};
    }
    cluster_command_encode(out, &command);
    return true;
}
