/* FUNCTION LOAD, RESTORE, DELETE and FLUSH.
 *
 * A standalone node applies and logs the change with all shards held. In a cluster:
 *
 *   1. The change is tried on a copy. A refused one ends here. So does one that alters nothing,
 *      unless steps 3 and 4 of the last change may be under way.
 *   2. The cluster log applies the change.
 *   3. The new state is sent to all members.
 *   4. If one does not confirm it, the reply waits for its lease (route/nodes/libraries_lease.h).
 */
#include <stdlib.h>

#include "admin/cluster_change.h"
#include "base/mem.h"
#include "call/handlers.h"
#include "cluster/driver/cluster_spread.h"
#include "cluster/state/cluster_libraries.h"
#include "command/admin.h"
#include "command/atomic/functions.h"
#include "command/pending.h"
#include "node/node_libraries.h"
#include "node/timing.h"
#include "route/nodes/libraries_lease.h"

/* With a margin for clocks of different speed, and for views on their way to shards. */
#define LEASE_WAIT_US (LIBRARIES_LEASE_US + 100000)

static void reply_result(struct call *c, int st, const char *error)
{
    bool loads = c->command->does == DO_function_load;
    struct slice name = loads ? functions_loaded_name(c) : slice_str("");
    if (st == ST_EXISTS && loads && strncmp(error, "Library ", strlen("Library ")) == 0)
        reply_error(c, "ERR Library '%.*s' already exists", (int)name.len, (const char *)name.data);
    else if (st < 0)
        reply_error(c, "ERR %s", error);
    else if (loads)
        reply_bulk(c, name);
    else
        reply_ok(c);
}

/* --- in a cluster --- */

struct spreading {
    struct call *call; /* NULL: the client is gone */
    struct cluster_spread spread;
    struct env_timer timer;
    uint64_t epoch;
    bool uncertain; /* a majority of the voters may still grant leases on the old libraries */
};

static void spreading_end(struct env_timer *timer)
{
    struct spreading *w = container_of(timer, struct spreading, timer);
    struct call *c = w->call;
    if (c == NULL) {
        free(w);
        return;
    }
    if (w->uncertain)
        reply_error(c, "UNCERTAIN the libraries are changed, but some nodes may still use the old "
                       "ones: check CLUSTER STATUS");
    else
        reply_result(c, 0, "");
    call_resume(c);
    free(w);
}

static void on_spread(struct cluster_spread *spread)
{
    struct spreading *w = container_of(spread, struct spreading, spread);
    struct call *c = w->call;
    if (c == NULL) {
        free(w);
        return;
    }
    uint64_t epoch, wait_us = spread->left_count > 0 ? LEASE_WAIT_US : 0;
    const struct cluster_state *state = c->shard->view->state;
    const struct ring_set *voters = cluster_state_voters(state, &epoch);
    unsigned missing = 0;
    for (unsigned i = 0; i < spread->left_count; i++)
        missing += ring_set_has_node(voters, spread->left[i]);
    w->uncertain = 2 * missing > voters->count || cluster_state_epoch(state) < w->epoch;
    c->shard->env->ops->timer(c->shard->env, &w->timer, front_now_us(c->front) + wait_us);
}

static void on_applied(struct call *c, const struct cluster_result *result)
{
    if (result->st < 0) {
        reply_result(c, result->st, result->why);
        return;
    }
    struct spreading *w = mem_alloc(sizeof(*w));
    *w = (struct spreading){
        .call = c, .spread.done = on_spread, .timer.fire = spreading_end, .epoch = result->epoch};
    call_await(&w->call);
    cluster_spread(c->shard, &w->spread, w->epoch);
}

static struct cluster_libraries request_of(const struct call *c, struct slice change)
{
    return (struct cluster_libraries){cluster_look_shown(c) ? c->shard->view->self : 0, change};
}

static void change_in_cluster(struct call *c, struct slice change)
{
    const struct cluster_state *state = c->shard->view->state;
    const struct cluster_libraries request = request_of(c, change);
    const struct cluster_command command = {.code = CLUSTER_LIBRARIES, .libraries = request};
    bool settled =
        functions_age_us(c->front) > timing_wait_us(c->node, CLUSTER_SPREAD_US) + LEASE_WAIT_US;
    BUFFER_AUTO struct buffer copy = {0};
    char error[LIBRARIES_ERROR_BYTES];
    buffer_append_slice(&copy, functions_libraries(c->front));
    int st = libraries_apply(&copy, change, error);
    bool same = slice_equal(buffer_slice(&copy), functions_libraries(c->front));
    if (st < 0 ? !cluster_libraries_may_repeat(state, &request) : same && (settled || c->in_exec))
        reply_result(c, st, error);
    else if (c->in_exec)
        reply_error(c, "ERR libraries can't be changed by a transaction in a cluster");
    else
        cluster_change_judged(c, &command, on_applied);
}

/* --- the commands --- */

static void change_libraries(struct call *c)
{
    BUFFER_AUTO struct buffer change = {0};
    char error[LIBRARIES_ERROR_BYTES];
    if (!functions_read_change(c, &change))
        return;
    if (call_clustered(c)) {
        change_in_cluster(c, buffer_slice(&change));
        return;
    }
    int st = node_libraries_change(c->node, c->shard, buffer_slice(&change), error);
    for (unsigned i = 0; st == 0 && i < c->node->shards; i++)
        functions_forget(call_front(c, i));
    c->gate = c->shard->turn;
    reply_result(c, st, error);
}

void cmd_function_load(struct call *c)
{
    change_libraries(c);
}

void cmd_function_restore(struct call *c)
{
    change_libraries(c);
}

void cmd_function_delete(struct call *c)
{
    change_libraries(c);
}

void cmd_function_flush(struct call *c)
{
    change_libraries(c);
}
