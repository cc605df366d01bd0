/* CONSISTENCY: how many replicas must answer this connection's requests in keyspaces of MODE
 * QUORUM. In other keyspaces and on a standalone node it is accepted without effect, so programs
 * can always send it. AT sets the level for one command (command/dispatch.c). */
#include "call/handlers.h"
#include "cluster/state/cluster_numbers.h"
#include "command/session_state.h"

void cmd_consistency(struct call *c)
{
    if (c->argc == 1) {
        reply_text(c, cluster_level_name((enum cluster_level)c->session->level));
        return;
    }
    int level = c->argc == 2 ? cluster_level_find(call_arg(c, 1)) : -1;
    if (level < 0) {
        reply_error(c, "ERR a level is one, two, quorum, all or default");
        return;
    }
    c->session->level = (uint8_t)level;
    reply_ok(c);
}
