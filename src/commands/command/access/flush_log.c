#include "command/access/flush_log.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/logger.h"
#include "cluster/view/cluster_look.h"
#include "command/access/permit.h"
#include "node/flush_events.h"

struct flush_request flush_log_request(const struct call *c, struct slice keyspace)
{
    const struct cluster_view *view = c->shard->view;
    struct flush_request r = {.command = c->command, .at_ms = front_wall_ms(c->front)};
    r.spares_etcd = c->command->does == DO_flushall && permit_flushall_spares(c->front, c->db) != 0;
    snprintf(r.keyspace, sizeof(r.keyspace), "%.*s", (int)keyspace.len,
             (const char *)keyspace.data);
    snprintf(r.user, sizeof(r.user), "%s", c->session->user->name);
    snprintf(r.client, sizeof(r.client), "%s", c->session->peer);
    if (c->front->clustered)
        snprintf(r.node, sizeof(r.node), "%s", cluster_look_name(view, view->self));
    return r;
}

struct flush_request flush_log_limit_request(const struct call *c, struct size_limit old,
                                             struct size_limit limit)
{
    if (size_limit_equal(limit, old))
        return (struct flush_request){0};
    struct flush_request r = flush_log_request(c, call_arg(c, 2));
    r.sets_limit = true;
    r.limit = limit;
    return r;
}

static void log_limit(const struct flush_request *r, bool certain, struct buffer *text)
{
    const char *policy = size_policy_name(r->limit.policy);
    log_event(LOG_NOTICE, "keyspace_limit_changed",
              "keyspace=%s user=%s client=%s at=%" PRIu64 " outcome=%s maxsize=%" PRIu64
              " policy=%s",
              r->keyspace, r->user, r->client, r->at_ms, certain ? "done" : "uncertain",
              r->limit.bytes, policy);
    buffer_printf(text, "set keyspace %s to MAXSIZE %" PRIu64 " POLICY %s", r->keyspace,
                  r->limit.bytes, policy);
}

static void log_flush(const struct flush_request *r, bool certain, struct buffer *text)
{
    bool drops = r->command->does == DO_keyspace_drop, all = r->command->does == DO_flushall;
    log_event(LOG_NOTICE, drops ? "keyspace_dropped" : "keyspace_flushed",
              "keyspace=%s user=%s client=%s at=%" PRIu64 " outcome=%s", r->keyspace, r->user,
              r->client, r->at_ms, certain ? "done" : "uncertain");
    buffer_printf(text, "%s %s%s", drops ? "dropped" : "flushed",
                  all ? "all keyspaces" : "keyspace ", all ? "" : r->keyspace);
    if (r->spares_etcd)
        buffer_append_str(text, " but etcd's");
}

static void record(struct node *node, const struct flush_request *r, bool certain)
{
    BUFFER_AUTO struct buffer text = {0};
    if (r->command == NULL)
        return;
    buffer_printf(&text, "User %s %s", r->user, certain ? "" : "may have ");
    (r->sets_limit ? log_limit : log_flush)(r, certain, &text);
    if (r->node[0] != '\0')
        buffer_printf(&text, " through node %s", r->node);
    flush_events_add(node->flush_events, r->at_ms, buffer_slice(&text));
}

void flush_log_decided(struct node *node, const struct flush_request *r, int st,
                       const struct cluster_result *result)
{
    if (st == 0 ? result->st == 0 : st == ST_UNCERTAIN)
        record(node, r, st == 0);
}

void flush_log_standalone(const struct call *c, unsigned db)
{
    char number[4];
    const char *name = c->command->does == DO_flushall ? "*" : node_space_name(c->node, db, number);
    const struct flush_request r = flush_log_request(c, slice_str(name));
    record(c->node, &r, true);
}

void flush_log_limit_standalone(const struct call *c, unsigned db, struct size_limit limit)
{
    const struct flush_request r = flush_log_limit_request(c, c->node->keyspaces.limit[db], limit);
    record(c->node, &r, true);
}
