/* For commands on clients and subscribers that cover all nodes with `redis-mode standalone`, and
 * for TOP, which always does.
 *
 * The handler runs on each node, on the others without a session (route/nodes/census.h). Each run
 * ends with an error or a "part": bytes that stay readable when parts are concatenated. The
 * client's node makes the reply from all parts. EXEC and scripts can't wait, so
 * these functions give them only their own node. */
#pragma once

#include "command/front_state.h"
#include "command/relay_ops.h"

/* Whether the command of this node's client covers the other nodes. */
static inline bool all_nodes_asks(const struct call *c)
{
    return c->session != NULL && c->front->clustered && !c->in_exec && !c->in_script &&
           (settings_one_redis(call_settings(c)) || c->command->does == DO_top);
}

/* Whether the handler runs for another node's client. */
static inline bool all_nodes_serves(const struct call *c)
{
    return c->session == NULL && !c->in_exec && !c->in_script;
}

/* Ends the handler. `part` is copied. If `client` is not 0, only that id's node is asked. */
static inline void all_nodes_reply(struct call *c, struct slice part, uint64_t client,
                                   census_then *then)
{
    if (all_nodes_asks(c)) {
        c->front->group->relay->census(c, part, client, then);
    } else if (all_nodes_serves(c)) {
        reply_raw(c->reply, "+", 1);
        if (part.len > 0)
            reply_raw(c->reply, part.data, part.len);
    } else {
        then(c, part, NULL);
    }
}
