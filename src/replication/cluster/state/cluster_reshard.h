/* The cluster log's part in spreading a home (route/reshard/reshard.h).
 *
 * BEGIN gives the keyspace a next incarnation, which names the attempt. CLAIM succeeds once for it.
 * SWITCH and CANCEL apply only while it is the next one, so exactly one of them wins. A cluster has
 * one attempt at a time. */
#pragma once

#include "cluster/state/cluster_state.h"

/* Why an attempt was cancelled. These values are stored. */
enum reshard_reason {
    RESHARD_NOT_CANCELLED,
    RESHARD_BY_OPERATOR,
    RESHARD_BY_FLUSH,
    RESHARD_BY_HISTORY,
    RESHARD_BY_LOSS,
    RESHARD_BY_ANEW,
    RESHARD_LEADER_CHANGED,
    RESHARD_NODE_DOWN,
    RESHARD_DISK_FULL,
    RESHARD_PAGE_FAILED,
    RESHARD_PAUSE_TOO_LONG,
    RESHARD_LOG_SILENT,
    RESHARD_UNREADABLE,
    RESHARD_HAS_ETCD,
};

/* A clause such as "a node is down". Takes any number, as later builds may know more reasons. */
const char *cluster_reshard_reason(unsigned reason);
/* The keyspace that is spreading, or NULL. */
const struct cluster_keyspace *cluster_resharding(const struct cluster_state *s);

/* --- for the state machine --- */

#define CLUSTER_INHERITED_TEXT \
    "keyspace %s may have spread before found-anew: that is being checked"

/* These cancel as part of another command, after its cluster_begin(). Without an attempt they do
 * nothing. */
void cluster_reshard_end(struct cluster_keyspace *k, enum reshard_reason reason);
void cluster_reshard_lost(struct cluster_state *s);
/* Whether commands can lead to the keyspace's `next` and the fields after it. */
bool cluster_reshard_fits(const struct cluster_state *s, const struct cluster_keyspace *k);
