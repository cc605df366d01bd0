#include "route/lane/lane_advice.h"

#include "base/logger.h"
#include "cluster/status/cluster_health.h"
#include "ring/slot.h"
#include "route/reach.h"

void lane_advice_count(struct reach *r, unsigned db)
{
    struct lane_advice *a = &r->advice[db];
    struct node *node = r->front->node;
    const struct cluster_keyspace *k = cluster_view_db(r->view, db);
    uint64_t now_us = r->front->shard->now_us;
    if (now_us >= a->window_end_us) {
        a->window_end_us = now_us + LANE_ADVICE_WINDOW_US;
        a->requests = 0;
    }
    if (++a->requests != LANE_ADVICE_REQUESTS || k == NULL || k->home != SLOT_NO_HOME)
        return;
    __atomic_store_n(&node->spread_keyspace, k->id, __ATOMIC_RELAXED);
    __atomic_store_n(&node->spread_until_us, now_us + LANE_ADVICE_SHOWN_US, __ATOMIC_RELAXED);
    if (now_us < a->log_after_us)
        return;
    char text[CLUSTER_REASON_BYTES];
    a->log_after_us = now_us + LANE_ADVICE_LOG_US;
    cluster_advise_spread(k, text);
    log_event(LOG_WARNING, "keys_spread", "keyspace=%s text=%s", k->name, text);
}
