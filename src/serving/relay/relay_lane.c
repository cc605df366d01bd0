/* Decides, at the client's node, which collection commands go to their partition's lane
 * (route/lane/lane.h). Reads do not: the leader runs them on its rows. For scripts see
 * relay_script.c. */
#include "base/planted.h"
#include "command/atomic/multi.h"
#include "relay/relay_private.h"
#include "route/lane/lane_request.h"
#include "route/types_switch.h"
#include "types/dump.h"
#include "wire/version.h"

bool relay_leader_computes(const struct reach *r, const struct command *cmd)
{
    return lane_request_floats(cmd) && (r->features >> WIRE_FEATURE_LANE & 1);
}

/* Whether the command can't be a plain log entry. A command that older builds know stays one while
 * no collection can exist. If this node's view is out of date, the entry gets MACHINE_TYPED. */
static bool is_no_entry(const struct reach *r, const struct command *cmd, const struct slice *argv)
{
    enum machine_way way = machine_way_of(cmd);
    if (cmd->does == DO_object_encoding) /* see call_redis_74() */
        return settings_redis_74(r->front->settings) && types_on(r);
    if (way != MACHINE_BY_ENTRY_ON_STRINGS)
        return way == MACHINE_BY_LANE || relay_leader_computes(r, cmd);
    return types_on(r) || (cmd->does == DO_restore && dump_needs_types(argv[3]) && types_known(r));
}

bool relay_needs_lane(const struct session *s, const struct call *c)
{
    const struct reach *r = s->front->reach;
    return (is_no_entry(r, c->command, c->argv) ||
            machine_way_with(c->command, c->argv, c->argc) == MACHINE_BY_LANE) &&
           !(r->quorum >> c->db & 1) &&
           ((c->command->flags & CMD_WRITE) || command_asks_for_keys(c->command, c->argv, c->argc));
}

bool relay_exec_needs_lane(const struct session *s)
{
    const struct slice *argv;
    const struct command *cmd;
    for (int i = 0; (cmd = multi_queued(s, i, &argv)) != NULL; i++)
        if ((cmd->flags & CMD_SCRIPT) || is_no_entry(s->front->reach, cmd, argv))
            return true;
    if (multi_features(s) != 0)
        return true;
    /* An entry can't undo its first commands when a later one is refused. */
    return (s->front->reach->features >> WIRE_FEATURE_LANE & 1) &&
           multi_refusable(s, large_value_bytes_max(s->front->node)) &&
           !PLANTED(limits_strings_skip_lane);
}

static bool has_new_command(const struct session *s, const struct call *c)
{
    const struct slice *argv;
    const struct command *cmd = c->command;
    for (int i = 0; cmd != NULL; cmd = multi_queued(s, i++, &argv))
        if (machine_way_of(cmd) == MACHINE_BY_LANE)
            return true;
    return false;
}

/* Checks the features from REDIS_74 on. types_refused() has the errors of earlier ones. */
static bool recent_refused(const struct reach *r, uint64_t features, struct call *c)
{
    struct cluster_result result;
    for (features &= UINT64_MAX << WIRE_FEATURE_REDIS_74; features != 0; features &= features - 1) {
        unsigned feature = (unsigned)__builtin_ctzll(features);
        if (cluster_feature_check(r->view->state, feature, &result) == 0)
            continue;
        const char *what = feature == WIRE_FEATURE_REDIS_74 ? "SET IFEQ, DELIFEQ or MSETEX"
                                                            : "a command or option of this request";
        reply_error(c, "ERR this cluster can't run %s: %s", what, result.why);
        return true;
    }
    return false;
}

bool relay_members_know(struct session *s, struct call *c)
{
    char error[TYPES_ERROR_BYTES];
    const struct reach *r = s->front->reach;
    uint64_t needed = command_features(c->command, c->argv, c->argc) | multi_features(s);
    uint64_t unknown = needed & ~r->features;
    if (unlikely(unknown != 0) && recent_refused(r, unknown, c))
        return false;
    uint64_t features = (needed & UINT64_C(1) << WIRE_FEATURE_ETCD) |
                        (unknown & UINT64_C(1) << WIRE_FEATURE_FIELD_TTL);
    if (likely(types_known(r) && features == 0) || !has_new_command(s, c) ||
        !types_refused(r, features, error))
        return true;
    reply_error(c, "%s", error);
    return false;
}
