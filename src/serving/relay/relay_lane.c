/* Decides, at the client's node, which collection commands go to their partition's lane
 * (route/lane/lane.h). Reads do not: the leader runs them on its rows. For scripts see
 * relay_script.c. */
#include "base/planted.h"
#include "command/atomic/multi.h"
#include "relay/relay_private.h"
#include "route/lane/lane_request.h"

bool relay_needs_lane(const struct session *s, const struct call *c)
{
    return !(s->front->reach->quorum >> c->db & 1) &&
           ((c->command->flags & CMD_WRITE) || command_asks_for_keys(c->command, c->argv, c->argc));
}

struct exec_way {
    bool redis_74, lane;
};

static void note_queued(void *ctx, const struct command *cmd, const struct slice *argv, int argc,
                        unsigned db)
{
    struct exec_way *way = ctx;
    way->lane |= (cmd->flags & CMD_SCRIPT) || lane_request_floats(cmd) ||
                 machine_way_with(cmd, argv, argc) != MACHINE_BY_ENTRY ||
                 (cmd->does == DO_object_encoding && way->redis_74); /* see call_redis_74() */
}

bool relay_exec_needs_lane(const struct session *s)
{
    struct exec_way way = {.redis_74 = settings_redis_74(s->front->settings)};
    multi_each(s, note_queued, &way);
    /* An entry can't undo its first commands when a later one is refused. */
    return way.lane || (multi_refusable(s, large_value_bytes_max(s->front->node)) &&
                        !PLANTED(limits_strings_skip_lane));
}
