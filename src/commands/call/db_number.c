#include "call/db_number.h"

#include "base/number.h"
#include "cluster/view/cluster_view.h"
#include "node/node.h"

static int place_of(const struct cluster_keyspace *k)
{
    return k != NULL ? k->place : -1;
}

int db_by_number(const struct shard *shard, int64_t number)
{
    const struct cluster_view *view = shard->view;
    if (number < 0 || number > NODE_NUMBER_MAX)
        return -1;
    if (number < NODE_DBS)
        return (int)number;
    if (!cluster_view_clustered(view))
        return node_space_numbered(shard->node, (unsigned)number);
    return view->state != NULL ? place_of(cluster_state_numbered(view->state, (unsigned)number))
                               : -1;
}

int db_by_argument(const struct shard *shard, struct slice word)
{
    int64_t number;
    return number_parse_i64(word, &number) == 0 ? db_by_number(shard, number) : -1;
}

int db_of_call(const struct call *c, int64_t number)
{
    return number >= NODE_DBS && call_in_entry(c) ? -1 : db_by_number(c->shard, number);
}

int db_by_name(const struct shard *shard, struct slice name)
{
    const struct cluster_view *view = shard->view;
    if (!cluster_view_clustered(view))
        return node_space_find(shard->node, name);
    return view->state != NULL ? place_of(cluster_state_keyspace(view->state, name)) : -1;
}

unsigned db_number_shown(const struct node *node, unsigned db)
{
    if (db < NODE_DBS)
        return db;
    if (node->keyspaces.number[db] != 0)
        return node->keyspaces.number[db];
    return node_space_numbered(node, db) < 0 ? db : NODE_NUMBER_MAX + db;
}

uint64_t db_targets_slow(const struct shard *shard, const struct command *command,
                         const struct slice *argv, int argc)
{
    uint64_t dbs = 0;
    for (int i = command->does == DO_copy ? 3 : 2; i < argc; i++) {
        int db = db_by_argument(shard, argv[i]);
        if (db >= 0)
            dbs |= UINT64_C(1) << db;
    }
    return dbs;
}

bool db_selects_named(const struct call *c)
{
    int64_t number;
    return c->command->does == DO_select &&
           (number_parse_i64(c->argv[1], &number) < 0 || number >= NODE_DBS);
}
