/* Admits FCALL and FUNCTION at the client's node of a cluster. They wait until the shard knows that
 * its libraries are current (route/nodes/libraries_lease.h). After that FCALL is routed as any
 * script. */
#include "command/atomic/functions.h"
#include "command/atomic/multi.h"
#include "node/timing.h"
#include "relay/relay_private.h"

#define POLL_US_MIN 200
#define POLL_US_MAX 20000

static bool uses_libraries(const struct command *cmd)
{
    return functions_calls(cmd) || functions_changes(cmd) || cmd->does == DO_function_list ||
           cmd->does == DO_function_dump;
}

/* Whether the command, or one that it runs as an EXEC, is of this kind. */
static bool runs(const struct session *s, const struct command *cmd,
                 bool (*kind)(const struct command *cmd))
{
    const struct slice *argv;
    if (cmd->does != DO_exec)
        return kind(cmd);
    for (int i = 0; !multi_spoiled(s) && (cmd = multi_queued(s, i, &argv)) != NULL; i++)
        if (kind(cmd))
            return true;
    return false;
}

static enum verdict refuse(struct session *s, struct call *c, const char *text)
{
    if (gather_first(s))
        return VERDICT_PARKED;
    c->reply = &s->reply;
    s->libraries_since_us = 0;
    if (c->command->does == DO_exec)
        multi_discard(s);
    reply_error(c, "%s", text);
    return VERDICT_DONE;
}

enum verdict relay_functions_admit(struct session *s, struct call *c)
{
    struct reach *r = s->front->reach;
    if (likely(!runs(s, c->command, uses_libraries)) || r->view->removed)
        return VERDICT_RUN;
    uint64_t now_us = r->looked_us; /* taken after the command was received */
    if (s->libraries_since_us == 0)
        s->libraries_since_us = now_us;
    if (libraries_lease_covers(r, s->libraries_since_us, now_us)) {
        s->libraries_since_us = 0;
        return VERDICT_RUN;
    }
    uint64_t waited_us = now_us - s->libraries_since_us, poll_us = POLL_US_MIN + waited_us / 4;
    if (waited_us >= timing_command_us(s->front->node))
        return refuse(
            s, c,
            "CLUSTERDOWN this node reaches no majority of the cluster log's voters, so its "
            "libraries may be outdated: try another node");
    if (!gather_first(s))
        session_delay(s, poll_us < POLL_US_MAX ? poll_us : POLL_US_MAX);
    return VERDICT_PARKED;
}
