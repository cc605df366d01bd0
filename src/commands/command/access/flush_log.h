/* Records who flushed or dropped a keyspace, or changed its size limit, in the server's log and in
 * node/flush_events.h.
 *
 * The recorded time is from before the change, so `torc backup restore --at` can take it. A refused
 * command is not recorded. Nor is one whose node dies before the cluster log answers. */
#pragma once

#include "acl/user.h"
#include "cluster/state/cluster_state.h"
#include "command/session_state.h"

/* A copy of the request, since the client may leave before the outcome is known. */
struct flush_request {
    const struct command *command; /* NULL: there is nothing to record */
    uint64_t at_ms;
    bool spares_etcd, sets_limit;
    struct size_limit limit;
    char keyspace[NODE_SPACE_NAME_BYTES_MAX + 1]; /* "*": all */
    char user[USER_NAME_BYTES_MAX + 1], client[SESSION_ADDRESS_BYTES];
    char node[CLUSTER_NAME_BYTES_MAX + 1]; /* "": standalone */
};

/* `c` is FLUSHDB, FLUSHALL, KEYSPACE DROP or KEYSPACE ALTER ... FLUSH. */
struct flush_request flush_log_request(const struct call *c, struct slice keyspace);
/* `c` is KEYSPACE ALTER with MAXSIZE or POLICY. A limit that stays the same is not recorded. */
struct flush_request flush_log_limit_request(const struct call *c, struct size_limit old,
                                             struct size_limit limit);
/* `st` and `result` are the cluster log's answer, as in struct cluster_proposal. */
void flush_log_decided(struct node *node, const struct flush_request *r, int st,
                       const struct cluster_result *result);
/* Both steps for a standalone node, just before it makes the change. */
void flush_log_standalone(const struct call *c, unsigned db);
void flush_log_limit_standalone(const struct call *c, unsigned db, struct size_limit limit);
