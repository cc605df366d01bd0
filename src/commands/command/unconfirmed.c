#include "command/unconfirmed.h"

#include <string.h>

#include "base/logger.h"
#include "call/db_number.h"
#include "cluster/view/cluster_gate.h"
#include "command/cluster_call.h"
#include "command/gather.h"
#include "node/timing.h"

#define POLL_US    5000
#define RESUMED_US 250000 /* a command sent this soon after the wait is the one that waited */

enum cluster_trust unconfirmed_trust(const struct front *f)
{
    if (node_loading(f->node))
        return f->group->begins_clustered ? CLUSTER_STARTING : CLUSTER_CONFIRMED;
    if (f->reach == NULL && cluster_view_clustered(f->shard->view))
        return CLUSTER_STARTING; /* the shard has not applied its first view yet */
    return (enum cluster_trust)f->trust;
}

/* --- commands --- */

bool unconfirmed_logs_in(const struct call *c)
{
    return c->command->does == DO_auth || (c->command->does == DO_hello && c->argc > 4);
}

/* Probes, and the commands that inspect or configure this node, are answered at once. */
static bool depends_on_state(const struct call *c)
{
    const struct command *cmd = c->command;
    switch (cmd->does) {
    case DO_ping:
    case DO_cluster_info:
    case DO_cluster_status:
        return false;
    case DO_exec:
    case DO_watch:
    case DO_cluster_shards:
        return true;
    default:
        return !(cmd->flags & CMD_LOADING) || (cmd->flags & CMD_PUBSUB) || unconfirmed_logs_in(c) ||
               db_selects_named(c) || strncmp(cmd->name, "acl|", strlen("acl|")) == 0;
    }
}

bool unconfirmed_waits(struct session *s, const struct call *c)
{
    if (!depends_on_state(c))
        return false;
    if (gather_first(s))
        return true;
    if (s->unconfirmed_us == 0)
        s->unconfirmed_us = front_now_us(s->front);
    session_delay(s, POLL_US);
    return true;
}

bool unconfirmed_is_gated(const struct call *c)
{
    const struct command *cmd = c->command;
    return depends_on_state(c) && !unconfirmed_logs_in(c) &&
           (cmd->group != GROUP_CLUSTER || cmd->does == DO_cluster_set ||
            cmd->does == DO_cluster_acceptloss || cmd->does == DO_cluster_rebuild ||
            strncmp(cmd->name, "keyspace|", strlen("keyspace|")) == 0);
}

bool unconfirmed_waited_out(const struct session *s)
{
    return s->unconfirmed_us != 0 &&
           front_now_us(s->front) - s->unconfirmed_us >= timing_command_us(s->front->node);
}

uint64_t unconfirmed_take_due_us(struct session *s)
{
    uint64_t timeout_us = timing_command_us(s->front->node), now_us = front_now_us(s->front);
    uint64_t due_us = s->unconfirmed_us + timeout_us;
    s->unconfirmed_us = 0;
    return now_us < s->due_us + RESUMED_US && due_us > now_us + timeout_us / 4 ? due_us : 0;
}

/* Whether a newer state might have this keyspace: the name is unknown here, but valid. Every number
 * is a valid name. */
static bool may_have_missed(const struct call *c, struct slice name)
{
    return node_space_name_ok(name) && db_by_name(c->shard, name) < 0;
}

static bool selects_unknown(const struct call *c)
{
    if (c->command->does == DO_keyspace_use)
        return may_have_missed(c, c->argv[2]);
    return db_selects_named(c) && db_by_argument(c->shard, c->argv[1]) < 0 &&
           may_have_missed(c, c->argv[1]);
}

bool unconfirmed_refuses(struct session *s, struct call *c)
{
    if (c->shard->view->cluster == 0 || c->shard->view->removed || !selects_unknown(c))
        return false;
    if (cluster_look(c) != NULL) /* NULL: the stored state is not loaded yet; error replied */
        reply_error(c,
                    "CLUSTERDOWN this node knows no such keyspace, but may have missed changes of "
                    "the cluster: try again, or use another node");
    s->closing |= !s->internal;
    return true;
}

/* --- newer states --- */

static bool has_password(const struct user *u, const char *hash)
{
    for (unsigned i = 0; i < u->passwords.count; i++)
        if (strcmp(u->passwords.at[i].text, hash) == 0)
            return true;
    return false;
}

bool unconfirmed_login_stands(const struct user *before, const struct user *now)
{
    if (now == NULL || !now->on || (before->no_password && !now->no_password))
        return false;
    for (unsigned i = 0; i < before->passwords.count; i++)
        if (!has_password(now, before->passwords.at[i].text))
            return false;
    return true;
}

bool unconfirmed_users_gained(const struct users *before, const struct users *now)
{
    for (unsigned i = 0; i < now->count; i++) {
        const struct user *was = users_find(before, slice_str(now->of[i]->name));
        if (now->of[i]->on && (was == NULL || !was->on))
            return true;
    }
    return false;
}

void unconfirmed_close(struct session *s, const char *what)
{
    if (!s->killed)
        log_event(LOG_NOTICE, "client_closed", "reason=outdated-%s address=%s", what, s->peer);
    session_kill(s);
}

void unconfirmed_follow_users(struct front *f, const struct users *users)
{
    if (f->trust == CLUSTER_CONFIRMED)
        return;
    bool gained = unconfirmed_users_gained(f->users, users);
    list_foreach (node, &f->sessions) {
        struct session *s = list_entry(node, struct session, link);
        if (!s->provisional_login || s->internal || s->user == f->rescuer)
            continue;
        const struct user *now = users_find(users, slice_str(s->user->name));
        if ((s->authenticated && !unconfirmed_login_stands(s->user, now)) ||
            (s->certificate_refused && gained))
            unconfirmed_close(s, "login");
    }
}

void unconfirmed_follow_view(struct front *f, const struct cluster_view *view)
{
    bool provisional = f->trust != CLUSTER_CONFIRMED;
    f->trust = view->trust;
    f->gated = cluster_gate_closed(view);
    if (!provisional)
        return;
    list_foreach (node, &f->sessions) {
        struct session *s = list_entry(node, struct session, link);
        if (s->provisional_number != 0 &&
            (db_by_number(f->shard, s->provisional_number) != (int)s->db ||
             cluster_view_db(view, s->db)->id != s->space))
            unconfirmed_close(s, "select");
        if (view->trust == CLUSTER_CONFIRMED) {
            s->provisional_login = false;
            s->provisional_number = 0;
        }
    }
}
