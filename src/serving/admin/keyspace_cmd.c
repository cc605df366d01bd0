/* KEYSPACE USE and SELECT: keyspaces with names, beside databases 0 to 15, which are always there.
 * keyspace_change.c and keyspace_info.c have the other subcommands.
 *
 * A connection uses one by its place (session->db) and knows it by the id that it was born with
 * (session->space): so who is in one that was dropped is told, also when another is in its place.
 * Nodes of a cluster hear of a change one after the other: what one that has not heard yet takes
 * for a keyspace that was dropped is gone with it. */
#include "admin/cluster_change.h"
#include "admin/keyspace_args.h"
#include "call/db_number.h"
#include "call/handlers.h"
#include "command/access/permit.h"
#include "command/admit.h"

static void use(struct call *c, unsigned db, uint32_t born)
{
    c->session->db = db;
    c->session->provisional_number = 0;
    c->session->space = db < NODE_DBS ? 0 : born;
    reply_ok(c);
}

void cmd_keyspace_use(struct call *c)
{
    if (!cluster_look_clustered(c)) {
        int db = keyspace_find_alone(c);
        if (db >= 0)
            use(c, (unsigned)db, c->node->keyspaces.born[db]);
        return;
    }
    const struct cluster_view *view = cluster_look(c);
    const struct cluster_keyspace *k = view == NULL ? NULL : keyspace_find(c, view);
    if (k != NULL)
        use(c, k->place, k->id);
}

/* Some libraries go on in database 0 after a failed SELECT. So when this node can't know yet which
 * keyspaces exist, it also closes the connection, and they try again. */
static bool knows_keyspaces(struct call *c)
{
    if (node_loading(c->node))
        reply_error(c, LOADING_TEXT);
    else if (!cluster_look_clustered(c) || cluster_look(c) != NULL)
        return true;
    c->session->closing = true;
    return false;
}

/* A user that may not run KEYSPACE USE reaches only keyspaces with a number. */
static bool may_use_names(struct call *c)
{
    const struct slice argv[] = {slice_str("keyspace"), slice_str("use"), call_arg(c, 1)};
    char error[PERMIT_TEXT_BYTES];
    if (permit_command(c->session, command_resolve(argv, ARRAY_SIZE(argv)), argv, ARRAY_SIZE(argv),
                       error))
        return true;
    reply_error(c, "%s", error);
    return false;
}

static uint32_t born_of(const struct call *c, unsigned db)
{
    if (db < NODE_DBS)
        return 0;
    return cluster_look_clustered(c) ? cluster_view_db(c->shard->view, db)->id
                                     : c->node->keyspaces.born[db];
}

/* EXEC has planned its keys by numbers alone: multi_spaces_follow(). */
void cmd_select(struct call *c)
{
    int64_t number;
    bool named = db_selects_named(c);
    if (named && !knows_keyspaces(c))
        return;
    int db = db_by_argument(c->shard, call_arg(c, 1));
    bool numbered = named && db >= 0;
    if (db < 0 && named && !c->in_exec) {
        db = db_by_name(c->shard, call_arg(c, 1));
        if (db >= 0 && !may_use_names(c))
            return;
    }
    if (db >= 0)
        use(c, (unsigned)db, born_of(c, (unsigned)db));
    else if (call_arg_range(c, 1, INT32_MIN, INT32_MAX, NULL, &number))
        reply_error(c, DB_RANGE_TEXT);
    if (numbered && c->front->trust != CLUSTER_CONFIRMED)
        c->session->provisional_number = cluster_view_db(c->shard->view, (unsigned)db)->number;
}

void cmd_keyspace_help(struct call *c)
{
    reply_help(c);
}
