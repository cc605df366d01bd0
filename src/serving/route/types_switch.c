#include "route/types_switch.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cluster/driver/cluster.h"
#include "route/reach.h"
#include "wire/version.h"

struct types_proposal {
    struct cluster_proposal proposal;
    struct front *front;
};

bool types_known(const struct reach *r)
{
    return (r->features >> WIRE_FEATURE_TYPES & 1) != 0;
}

bool types_on(const struct reach *r)
{
    return (cluster_state_features(r->view->state) >> WIRE_FEATURE_TYPES & 1) != 0;
}

/* Those of TYPES and `features` that are off. TYPES has the lowest bit. */
static uint64_t lacking(const struct reach *r, uint64_t features)
{
    return (features | UINT64_C(1) << WIRE_FEATURE_TYPES) & ~cluster_state_features(r->view->state);
}

bool types_all_on(const struct reach *r, uint64_t features)
{
    return lacking(r, features) == 0;
}

bool types_refused(const struct reach *r, uint64_t features, char error[TYPES_ERROR_BYTES])
{
    struct cluster_result result;
    uint64_t left = lacking(r, features);
    while (left != 0 &&
           cluster_feature_check(r->view->state, (uint8_t)__builtin_ctzll(left), &result) == 0)
        left &= left - 1;
    if (left == 0)
        return false;
    const char *what = features >> WIRE_FEATURE_ETCD & 1 ? "an etcd store"
                       : features != 0                   ? "TTLs of hash fields"
                                                         : "collections";
    snprintf(error, TYPES_ERROR_BYTES, "ERR this cluster can't have %s: %.200s", what, result.why);
    return true;
}

/* The next view shows what the log has decided. */
static void on_decided(struct cluster_proposal *p, int st, const struct cluster_result *result)
{
    struct types_proposal *t = container_of(p, struct types_proposal, proposal);
    if (t->front->reach != NULL)
        t->front->reach->types_asked = false;
    free(t);
}

static void propose(struct reach *r, uint8_t feature)
{
    BUFFER_AUTO struct buffer bytes = {0};
    const struct cluster_command command = {.code = CLUSTER_FEATURE,
                                            .feature = {.feature = feature}};
    struct types_proposal *t = mem_zalloc(sizeof(*t));
    t->proposal.done = on_decided;
    t->proposal.orphan = t;
    t->front = r->front;
    r->types_asked = true;
    cluster_command_encode(&bytes, &command);
    cluster_propose(r->front->shard, &t->proposal, buffer_slice(&bytes));
}

int types_switch_on(struct reach *r, uint64_t features, char error[TYPES_ERROR_BYTES])
{
    if (types_all_on(r, features))
        return 0;
    if (types_refused(r, features, error))
        return ST_VERSION;
    if (!r->types_asked)
        propose(r, (uint8_t)__builtin_ctzll(lacking(r, features)));
    return ST_AGAIN;
}

bool types_large_on(const struct reach *r)
{
    return (cluster_state_features(r->view->state) >> WIRE_FEATURE_LARGE & 1) != 0;
}

bool types_large_propose(struct reach *r)
{
    struct cluster_result result;
    if (cluster_feature_check(r->view->state, WIRE_FEATURE_LARGE, &result) != 0)
        return false;
    if (!r->types_asked)
        propose(r, WIRE_FEATURE_LARGE);
    return true;
}
