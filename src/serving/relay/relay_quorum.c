/* Checks at the client's node for keyspaces of MODE QUORUM. A command is refused before it is sent
 * if it needs a strong keyspace, or a level with more replicas than the keyspace has. Sibling
 * commands are refused in all other keyspaces, so they never reach a Raft log. After a start or a
 * pause, commands wait until the view is confirmed (route/reach_confirm.h). */
#include "call/strong.h"
#include "relay/relay_private.h"

#define CONFIRM_POLL_US 5000

bool relay_quorum_admits(struct session *s, struct call *c, uint64_t dbs)
{
    const struct reach *r = s->front->reach;
    dbs &= r->quorum;
    if (dbs == 0 && !(c->command->flags & CMD_SIBLINGS))
        return true;
    unsigned db = dbs != 0 ? (unsigned)__builtin_ctzll(dbs) : c->db;
    unsigned replicas = r->numbers[db].replicas;
    const char *text = command_siblings_refusal(c->command, r->numbers[db].siblings);
    if (text == NULL)
        text = command_needs_strong(c->command, c->argv, c->argc);
    if (text != NULL) {
        reply_error(c, "%s", text);
        return false;
    }
    if (cluster_level_replicas((enum cluster_level)c->level, replicas) <= replicas)
        return true;
    reply_error(c, "ERR level %s needs more replicas than keyspace %s has, which is %u",
                cluster_level_name((enum cluster_level)c->level),
                cluster_view_db(r->view, db)->name, replicas);
    return false;
}

bool relay_quorum_waits(struct session *s)
{
    struct reach *r = s->front->reach;
    uint64_t now_us = r->looked_us; /* taken after the command was received */
    if (likely(!reach_confirm_waits(r, now_us)))
        return false;
    if (s->unknown_since_us == 0)
        s->unknown_since_us = now_us;
    if (now_us >= s->unknown_since_us + reach_confirm_wait_us_max(r))
        return false; /* the node has paused again since this command came */
    if (!gather_first(s))
        session_delay(s, CONFIRM_POLL_US);
    return true;
}
