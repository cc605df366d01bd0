#include "command/stranded.h"

#include <string.h>

#include "base/logger.h"
#include "cluster/status/cluster_serving.h"
#include "cluster/view/cluster_look.h"
#include "command/pending.h"
#include "command/tracking/tracker.h"
#include "node/timing.h"

static const struct settings *settings_of(const struct node *node)
{
    return __atomic_load_n(&node->settings, __ATOMIC_ACQUIRE);
}

/* --- the node --- */

static bool has_alternatives(const struct cluster_view *view)
{
    unsigned count;
    if (!cluster_view_clustered(view) || view->removed || view->state == NULL ||
        cluster_state_map(view->state) == NULL || cluster_look_self(view) == NULL)
        return false;
    ring_map_members(cluster_state_map(view->state), &count);
    return count >= STRANDED_MEMBERS_MIN;
}

bool stranded_may_close(const struct node *node, const struct cluster_view *view)
{
    return settings_of(node)->close_stranded_clients && has_alternatives(view);
}

void stranded_look(struct front *f)
{
    if (node_loading(f->node))
        return;
    struct stranded *st = &f->stranded;
    uint64_t now_us = front_now_us(f);
    struct cluster_facts facts = {.view = f->shard->view, .node = f->node, .now_us = now_us};
    if (!has_alternatives(facts.view) || !cluster_lacks_members(&facts, f->shard->env))
        st->lacking_us = 0;
    else if (st->lacking_us == 0)
        st->lacking_us = now_us;
    st->cut_off = st->lacking_us != 0 &&
                  now_us - st->lacking_us >= timing_wait_us(f->node, STRANDED_CUT_OFF_US);
    if (!(st->cut_off || node_disk_hung(f->node)) || !stranded_may_close(f->node, facts.view)) {
        st->since_us = 0;
    } else if (st->since_us == 0) {
        st->since_us = now_us;
        if (f->shard->id == 0)
            log_event(LOG_NOTICE, "closing_clients", "reason=%s",
                      st->cut_off ? "cut-off" : "disk-hung");
    }
}

/* --- a connection --- */

uint64_t stranded_due_us(uint64_t since_us, uint64_t connected_us)
{
    if (connected_us < since_us)
        return since_us;
    uint64_t grace_us = STRANDED_GRACE_US + (connected_us - since_us);
    return connected_us + (grace_us < STRANDED_GRACE_US_MAX ? grace_us : STRANDED_GRACE_US_MAX);
}

/* The code may also stand behind EXECABORT, or in a script's error. */
static bool has_code(struct slice error, const char *code)
{
    return error.len > 0 && memmem(error.data, error.len, code, strlen(code)) != NULL;
}

static bool administers(const struct command *cmd)
{
    return (cmd->flags & (CMD_ADMIN | CMD_KEYSPACES)) || cmd->group == GROUP_CLUSTER ||
           strncmp(cmd->name, "function|", strlen("function|")) == 0;
}

void stranded_note_error(struct session *s, const struct command *cmd, struct slice error)
{
    if (s->front->clustered && cmd != NULL && !administers(cmd) &&
        (has_code(error, "CLUSTERDOWN ") || has_code(error, "UNCERTAIN ")))
        s->refused_us = front_now_us(s->front);
}

/* Commands fail up to peer-timeout before the node misses its links. An older refusal had another
 * cause. */
static bool was_refused(const struct session *s)
{
    const struct stranded *st = &s->front->stranded;
    uint64_t notice_us = (uint64_t)settings_of(s->front->node)->peer_timeout * 1000;
    return s->refused_us != 0 &&
           s->refused_us + notice_us >= (st->cut_off ? st->lacking_us : st->since_us);
}

static bool awaits_other_nodes(const struct session *s)
{
    return s->subscribed || s->block != NULL || (s->pending != NULL && s->pending->blocks) ||
           (s->tracker != NULL && (s->tracker->options.on || s->tracker->receives));
}

static bool awaits_hung_disk(const struct session *s)
{
    return node_disk_hung(s->front->node) && s->gate_count > 0 &&
           s->gates[s->gate_first].turn > s->shard->committed_turn;
}

/* Waits for other nodes time out, but those for a stalled shard of this node do not. */
static bool is_overdue(const struct session *s, uint64_t due_us)
{
    const struct node *node = s->front->node;
    uint64_t from_us = s->active_us > due_us ? s->active_us : due_us;
    return node_disk_hung(node) && s->wait != WAIT_NONE && s->wait != WAIT_PAUSE &&
           front_now_us(s->front) >= from_us + 2 * timing_command_us(node);
}

/* session_run() begins nothing in a closing session. A wait for answers runs to its end. */
static void close_after_replies(struct session *s)
{
    metrics_add(&s->front->node->metrics[s->shard->id].stranded_disconnections, 1);
    s->closing = true;
    if (blocking_unblock(s, BLOCKING_CLOSE))
        return;
    if (s->wait == WAIT_PAUSE)
        session_wake(s);
    else if (s->wait == WAIT_NONE)
        s->ops->wake(s->host);
}

bool stranded_tick(struct session *s)
{
    uint64_t since_us = s->front->stranded.since_us;
    if (likely(since_us == 0) || s->of_etcd_port)
        return true;
    uint64_t due_us = stranded_due_us(since_us, s->created_us);
    if (front_now_us(s->front) < due_us)
        return true;
    bool stuck = awaits_hung_disk(s) || is_overdue(s, due_us);
    if (!s->closing && (stuck || was_refused(s) || awaits_other_nodes(s)))
        close_after_replies(s);
    return !stuck;
}
