/* How commands propose a change to the cluster log, and wait for it.
 *
 * They name the epoch of what they change as this shard's view has it, so that of two operators who
 * act on the same picture one is told. An answer waits until the view has what was decided, and the
 * owners of a new keyspace, and until the other members have them: who asks then, at whichever
 * node, sees it, and can use it. */
#include "admin/cluster_change.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cluster/driver/cluster.h"
#include "cluster/driver/cluster_spread.h"
#include "cluster/state/cluster_leader_zone.h"
#include "cluster/state/cluster_next.h"
#include "cluster/state/cluster_setting.h"
#include "cluster/status/cluster_outlook.h"
#include "command/access/flush_log.h"
#include "command/pending.h"
#include "command/session_state.h"

#define SEEN_EVERY_US 2000 /* whether the view has what was decided */
#define SEEN_US_MAX   2000000

struct change {
    struct cluster_proposal proposal;
    struct env_timer timer;
    struct cluster_spread spread;
    struct call *c; /* NULL: the client is gone */
    struct shard *home;
    cluster_then_fn *then;
    const char *status;    /* the reply if there is no `then`; static */
    bool judged;           /* refusals are for `then` */
    bool spreads;          /* `then` waits for the other members, too */
    cluster_step_fn *step; /* of cluster_change_step(), in place of `then` */
    struct slice state;    /* for `step`; points behind this struct */
    struct cluster_result result;
    uint64_t until_us;
    struct flush_request record; /* of cluster_change_recorded() */
};

/* --- answers --- */

/* "n1 alive, n2 dead": who should lead the cluster log. */
static void append_voters(const struct call *c, char *to, size_t bytes)
{
    uint64_t epoch;
    unsigned count;
    const struct cluster_view *view = c->shard->view;
    struct cluster_facts facts = cluster_look_risky(c);
    const struct ring_set *voters = cluster_state_voters(view->state, &epoch);
    MEM_AUTO const struct ring_member **members = cluster_look_sorted(view->state, &count);
    size_t len = 0;
    to[0] = '\0';
    for (unsigned i = 0; i < count && len < bytes; i++) {
        uint64_t node = members[i]->id;
        if (!ring_set_has_node(voters, node))
            continue;
        len += (size_t)snprintf(to + len, bytes - len, "%s%s %s", len > 0 ? ", " : "",
                                cluster_look_name(view, node),
                                cluster_unlinked(&facts, node)     ? "without a link"
                                : cluster_unwritable(&facts, node) ? "with a damaged store"
                                : cluster_disk_hung(&facts, node)  ? "with a disk that hangs"
                                                                  : cluster_look_reach(view, node));
    }
}

bool cluster_obstacle(const struct call *c, char text[CLUSTER_OBSTACLE_BYTES])
{
    char voters[256];
    struct cluster_facts facts = cluster_look_risky(c);
    text[0] = '\0';
    if (!cluster_look_known(c))
        return false;
    if (c->shard->view->removed) {
        snprintf(text, CLUSTER_OBSTACLE_BYTES, "%s", REMOVED_TEXT);
        return true;
    }
    if (!cluster_log_lost(&facts))
        return false;
    append_voters(c, voters, sizeof(voters));
    snprintf(
        text, CLUSTER_OBSTACLE_BYTES,
        "the cluster log has no majority (its voters: %s). Restart the voters that are not alive; "
        "if they are gone for good, found-anew bootstraps a new cluster from one node's data%s",
        voters, cluster_outlook_keeps_more(c->shard->view) ? CLUSTER_KEEPS_ALL_TEXT : "");
    return true;
}

bool cluster_changeable(struct call *c)
{
    char obstacle[CLUSTER_OBSTACLE_BYTES];
    if (!cluster_obstacle(c, obstacle))
        return true;
    reply_error(c, "CLUSTERDOWN %s%s",
                c->shard->view->removed ? "" : "nothing was changed: ", obstacle);
    return false;
}

void cluster_reply_refusal(struct call *c, int st, const struct cluster_result *result)
{
    char voters[256] = "";
    if (cluster_look_known(c))
        append_voters(c, voters, sizeof(voters));
    if (st == ST_UNCERTAIN)
        reply_error(c, "UNCERTAIN the change may or may not have been made: check CLUSTER STATUS");
    else if (st < 0 && cluster_look_clustered(c) && !cluster_look_known(c))
        reply_error(c, "CLUSTERDOWN this node does not know its cluster yet: nothing was changed");
    else if (st < 0)
        reply_error(
            c,
            "CLUSTERDOWN the cluster log has no leader (its voters: %s): nothing was changed%s%s",
            voters, st == ST_CLOSED ? "" : ": ", st == ST_CLOSED ? "" : status_text(st));
    else if (result->st == ST_AGAIN)
        reply_error(c, "TRYAGAIN %s: check, and try again", result->why);
    else
        reply_error(c, "ERR %s", result->why[0] != '\0' ? result->why : status_text(result->st));
}

/* --- life of a change --- */

static void change_end(struct change *change)
{
    struct call *c = change->c;
    if (c != NULL) {
        if (change->step != NULL)
            change->step(c, 0, &change->result, change + 1);
        else if (change->result.st < 0 && !change->judged)
            cluster_reply_refusal(c, 0, &change->result);
        else if (change->then != NULL)
            change->then(c, &change->result);
        else
            reply_status(c, change->status);
    }
    call_await_end(&change->c);
    free(change);
}

static bool is_seen(const struct change *change)
{
    const struct cluster_view *view = change->home->view;
    return view != NULL && view->state != NULL &&
           cluster_state_epoch(view->state) >= change->result.epoch && cluster_view_owned(view);
}

static void on_spread(struct cluster_spread *spread)
{
    change_end(container_of(spread, struct change, spread)); /* others follow when they are heard */
}

/* This node has it, or will not in time. */
static void change_spread(struct change *change)
{
    if (change->c == NULL || (change->then != NULL && !change->spreads) || change->step != NULL ||
        change->result.st < 0 || !is_seen(change)) {
        change_end(change);
        return;
    }
    change->spread.done = on_spread;
    cluster_spread(change->home, &change->spread, cluster_state_epoch(change->home->view->state));
}

static void on_timer(struct env_timer *timer)
{
    struct change *change = container_of(timer, struct change, timer);
    struct env *env = change->home->env;
    uint64_t now_us = env->ops->now_mono_us(env);
    if (change->c == NULL || is_seen(change) || now_us >= change->until_us)
        change_spread(change);
    else
        env->ops->timer(env, timer, now_us + SEEN_EVERY_US);
}

static void on_answer(struct cluster_proposal *p, int st, const struct cluster_result *result)
{
    struct change *change = container_of(p, struct change, proposal);
    struct env *env = change->home->env;
    flush_log_decided(change->home->node, &change->record, st, result);
    if (st < 0) {
        if (change->c != NULL && change->step != NULL)
            change->step(change->c, st, NULL, change + 1);
        else if (change->c != NULL)
            cluster_reply_refusal(change->c, st, NULL);
        call_await_end(&change->c);
        free(change);
        return;
    }
    change->result = *result;
    if (change->c == NULL || result->st < 0 || is_seen(change)) {
        change_spread(change);
        return;
    }
    uint64_t now_us = env->ops->now_mono_us(env);
    change->until_us = now_us + timing_wait_us(change->home->node, SEEN_US_MAX);
    env->ops->timer(env, &change->timer, now_us + SEEN_EVERY_US);
}

/* `ending` has the fields that say how the change ends. */
static void begin(struct call *c, const struct cluster_command *command,
                  const struct change *ending)
{
    if (!cluster_changeable(c))
        return;
    struct change *change = mem_alloc(sizeof(*change) + ending->state.len);
    BUFFER_AUTO struct buffer bytes = {0};
    *change = *ending;
    if (ending->state.len > 0)
        change->state.data = memcpy(change + 1, ending->state.data, ending->state.len);
    change->proposal.done = on_answer;
    change->proposal.orphan = change;
    change->timer.fire = on_timer;
    change->c = c;
    change->home = c->shard;
    cluster_command_encode(&bytes, command);
    call_await(&change->c);
    cluster_propose(c->shard, &change->proposal, buffer_slice(&bytes));
}

void cluster_change(struct call *c, const struct cluster_command *command, cluster_then_fn *then)
{
    begin(c, command, &(struct change){.then = then, .status = "OK"});
}

void cluster_change_everywhere(struct call *c, const struct cluster_command *command,
                               cluster_then_fn *then)
{
    begin(c, command, &(struct change){.then = then, .spreads = true});
}

void cluster_change_judged(struct call *c, const struct cluster_command *command,
                           cluster_then_fn *then)
{
    begin(c, command, &(struct change){.then = then, .status = "OK", .judged = true});
}

void cluster_change_step(struct call *c, const struct cluster_command *command,
                         cluster_step_fn *step, const void *state, size_t bytes)
{
    begin(c, command, &(struct change){.step = step, .state = slice_make(state, bytes)});
}

void cluster_change_replying(struct call *c, const struct cluster_command *command,
                             const char *status)
{
    begin(c, command, &(struct change){.status = status});
}

void cluster_change_recorded(struct call *c, const struct cluster_command *command,
                             const struct flush_request *record)
{
    begin(c, command, &(struct change){.status = "OK", .record = *record});
}

/* --- checks and changes that several commands share --- */

bool cluster_zone_arg(struct call *c, int i)
{
    struct slice zone = call_arg(c, i);
    bool good = zone.len <= RING_ZONE_BYTES_MAX;
    for (size_t at = 0; good && at < zone.len; at++)
        good = isalnum(zone.data[at]) || (zone.data[at] != 0 && strchr("._-", zone.data[at]));
    if (!good)
        reply_error(c, "ERR the name of a zone has up to %u letters, digits, . _ and -",
                    RING_ZONE_BYTES_MAX);
    return good;
}

bool cluster_quorum_allowed(struct call *c)
{
    if (cluster_setting(c->shard->view->state, CLUSTER_SETTING_QUORUM_KEYSPACES) != 0)
        return true;
    reply_error(c, "ERR keyspaces of MODE quorum are forbidden in this cluster: CLUSTER SET "
                   "quorum-keyspaces yes allows them");
    return false;
}

static void set(struct call *c, enum cluster_setting_id id, bool present, struct slice value)
{
    struct cluster_command command = {
        .code = CLUSTER_SET,
        .set = {.name = slice_str(cluster_setting_name(id)), .present = present, .value = value},
    };
    cluster_change(c, &command, NULL);
}

void cluster_change_setting(struct call *c, enum cluster_setting_id id, struct slice value)
{
    if (id == CLUSTER_SETTING_LEADER_ZONE && value.len > 0 &&
        !cluster_zone_can_lead(c->shard->view->state, value))
        reply_error(
            c, "ERR zone '%.*s' has no node that can lead: CLUSTER ZONE puts a node into a zone",
            (int)value.len, (const char *)value.data);
    else
        set(c, id, true, value);
}

void cluster_change_unset(struct call *c, enum cluster_setting_id id)
{
    set(c, id, false, slice_str(""));
}
