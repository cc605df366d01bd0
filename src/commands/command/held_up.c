#include "command/held_up.h"

#include "command/session_state.h"

bool held_up_is_refused(const struct session *s)
{
    if (!session_needs_shards(s))
        return false;
    const struct command *cmd = s->batch_at < s->batch_len ? s->batch[s->batch_at].command : NULL;
    return node_disk_hung(s->front->node) ||
           (cmd != NULL && (cmd->does == DO_status || cmd->does == DO_cluster_status));
}
