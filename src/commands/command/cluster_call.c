#include "command/cluster_call.h"

#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#include "base/number.h"
#include "command/admin.h"
#include "command/session_state.h"

#define NO_CLUSTER_TEXT "ERR This instance has cluster support disabled"
/* A shorter beginning of an id might be the name of a former member, such as "db1". */
#define ID_DIGITS_MIN 8

bool cluster_look_clustered(const struct call *c)
{
    return cluster_view_clustered(c->shard->view);
}

bool cluster_look_known(const struct call *c)
{
    const struct cluster_view *view = c->shard->view;
    return cluster_look_clustered(c) && view->state != NULL &&
           cluster_state_map(view->state) != NULL;
}

bool cluster_look_shown(const struct call *c)
{
    return cluster_look_clustered(c) && !settings_one_redis(call_settings(c));
}

bool cluster_look_refused(struct call *c)
{
    bool refused = settings_one_redis(call_settings(c)) && c->command->group == GROUP_CLUSTER &&
                   !(c->command->flags & CMD_OWN);
    if (refused)
        reply_error(c, NO_CLUSTER_TEXT);
    return refused;
}

const struct cluster_view *cluster_look(struct call *c)
{
    if (cluster_look_refused(c))
        return NULL;
    if (cluster_look_known(c))
        return c->shard->view;
    const struct cluster_view *view = c->shard->view;
    const char *trouble = view != NULL ? view->trouble : NULL;
    if (view != NULL && view->removed) {
        reply_error(c, "CLUSTERDOWN " REMOVED_TEXT);
        return NULL;
    }
    if (cluster_look_clustered(c)) {
        const char *why = cluster_look_awaited(view);
        reply_error(c, "CLUSTERDOWN this node is not a member of the cluster yet: %s",
                    why != NULL ? why : "it waits for the others");
        return NULL;
    }
    if (!(c->command->flags & CMD_OWN)) { /* clients of Redis compare the whole text */
        reply_error(c, NO_CLUSTER_TEXT);
        return NULL;
    }
    reply_error(c,
                NO_CLUSTER_TEXT ": it is standalone. JOIN host:port (the port of a node's peers) "
                                "makes it part of a cluster%s%s",
                trouble != NULL ? "; " : "", trouble != NULL ? trouble : "");
    return NULL;
}

static bool begins(const char *text, struct slice with)
{
    return strlen(text) >= with.len && strncasecmp(text, (const char *)with.data, with.len) == 0;
}

/* A node without the setting node-id is named after the id that it had at its first start. */
static bool is_generated(const char *name)
{
    return strlen(name) == 16 && name[strspn(name, "0123456789abcdef")] == '\0';
}

static bool has_id(const struct cluster_member *m, struct slice called)
{
    char id[CLUSTER_ID_BYTES], number[17];
    cluster_look_id(m->id, id);
    snprintf(number, sizeof(number), "%016" PRIx64, m->id);
    if (called.len == CLUSTER_ID_BYTES - 1)
        return begins(id, called);
    return called.len >= ID_DIGITS_MIN &&
           (begins(number, called) || (is_generated(m->name) && begins(m->name, called)));
}

/* "localhost" is this machine, whatever address its nodes tell others. */
static bool is_host(const struct cluster_view *view, const struct ring_member *m, struct slice host)
{
    const struct ring_member *self = cluster_look_self(view);
    const char *name = cluster_hostname(&view->hostnames, m->id);
    bool here = slice_is_word(host, "localhost") || slice_is_word(host, "127.0.0.1");
    if (host.len > 2 && host.data[0] == '[' && host.data[host.len - 1] == ']')
        host = slice_make(host.data + 1, host.len - 2);
    return slice_is_word(host, m->host) || (name != NULL && slice_is_word(host, name)) ||
           (here && self != NULL && strcmp(m->host, self->host) == 0);
}

const struct ring_member *cluster_look_at(const struct cluster_view *view, struct slice address)
{
    size_t at = address.len;
    int64_t port;
    while (at > 0 && address.data[at - 1] != ':')
        at--;
    if (at < 2 || number_parse_i64(slice_make(address.data + at, address.len - at), &port) < 0)
        return NULL;
    unsigned count, matches = 0;
    const struct ring_member *members = ring_map_members(cluster_state_map(view->state), &count);
    const struct ring_member *found = NULL;
    for (const struct ring_member *m = members; m < members + count; m++) {
        if ((port == m->peer_port || port == m->client_port) &&
            is_host(view, m, slice_make(address.data, at - 1))) {
            found = m;
            matches++;
        }
    }
    return matches == 1 ? found : NULL;
}

bool cluster_arg_address(struct call *c, int host, int port, struct buffer *out)
{
    int64_t number;
    if (port >= c->argc || number_parse_i64(call_arg(c, port), &number) < 0)
        return false;
    struct slice text = call_arg(c, host);
    bool bare6 = text.len > 0 && text.data[0] != '[' && memchr(text.data, ':', text.len) != NULL;
    buffer_append_str(out, bare6 ? "[" : "");
    buffer_append_slice(out, text);
    buffer_printf(out, "%s:%" PRId64, bare6 ? "]" : "", number);
    return true;
}

/* *ret_like is the number of members whose ids `called` begins. */
static const struct ring_member *find(const struct cluster_view *view, struct slice called,
                                      unsigned *ret_like)
{
    unsigned count;
    const struct cluster_member *members = cluster_state_members(view->state, &count), *like = NULL;
    const struct ring_map *map = cluster_state_map(view->state);
    *ret_like = 0;
    if (slice_is_word(called, "myself") && cluster_look_self(view) != NULL)
        return cluster_look_self(view);
    for (const struct cluster_member *m = members; m < members + count && called.len > 0; m++) {
        if (slice_equal(slice_str(m->name), called))
            return ring_map_member(map, m->id);
        if (has_id(m, called)) {
            like = m;
            ++*ret_like;
        }
    }
    return *ret_like == 1 ? ring_map_member(map, like->id) : cluster_look_at(view, called);
}

const struct ring_member *cluster_look_hinted(struct call *c, const struct cluster_view *view,
                                              struct slice called, const char *hint)
{
    unsigned like;
    const struct ring_member *m = find(view, called, &like);
    int shown = (int)(called.len < 64 ? called.len : 64);
    if (m == NULL)
        reply_error(c, "ERR %s member of the cluster is called '%.*s': CLUSTER STATUS lists them%s",
                    like > 1 ? "more than one" : "no", shown, (const char *)called.data, hint);
    return m;
}

const struct ring_member *cluster_look_named(struct call *c, const struct cluster_view *view, int i)
{
    return cluster_look_hinted(c, view, call_arg(c, i), "");
}

const struct ring_member *cluster_look_find(const struct cluster_view *view, struct slice called)
{
    unsigned like;
    return find(view, called, &like);
}

uint64_t cluster_look_leader(const struct call *c, unsigned partition)
{
    struct cluster_facts f = {.view = c->shard->view, .node = c->node};
    return cluster_leader(&f, partition,
                          c->command->flags & CMD_ALL ||
                              node_shard_index(c->node, (uint16_t)partition) == c->shard->id);
}

uint64_t cluster_look_bytes(const struct call *c, unsigned partition)
{
    return __atomic_load_n(&c->node->parts[partition].bytes, __ATOMIC_RELAXED);
}

uint64_t cluster_look_server(const struct call *c, const struct cluster_view *view,
                             unsigned partition)
{
    const struct ring_row *row = cluster_view_row(view, partition);
    uint64_t leader = cluster_look_leader(c, partition);
    if (row == NULL || row->owners.count == 0)
        return 0;
    struct cluster_facts f = cluster_look_facts(c);
    if (ring_set_has_node(&row->owners, leader) && cluster_look_live(view, leader))
        return leader;
    for (unsigned i = 0; i < row->owners.count; i++) {
        if (cluster_acks(&f, row->owners.list[i].node))
            return row->owners.list[i].node;
    }
    return row->owners.list[0].node;
}

/* --- what can be served --- */

struct cluster_facts cluster_look_facts(const struct call *c)
{
    return (struct cluster_facts){.view = c->shard->view,
                                  .node = c->node,
                                  .now_us = c->shard->now_us,
                                  .wall_ms = c->shard->wall_ms};
}

struct cluster_facts cluster_look_risky(const struct call *c)
{
    struct cluster_facts f = cluster_look_facts(c);
    f.links = c->shard->env;
    return f;
}

void cluster_look_health(struct call *c, struct cluster_health *ret_health)
{
    struct cluster_facts f = cluster_look_facts(c);
    for (unsigned i = 0; i < c->node->shards; i++) {
        if (call_front(c, i) != NULL && engine_flush_error(node_shard(c->node, i)->engine) < 0)
            f.flush_error = engine_flush_error(node_shard(c->node, i)->engine);
    }
    cluster_health(&f, c->shard->env, ret_health);
}

bool cluster_look_served(const struct call *c, unsigned place, const struct ring_row *row)
{
    struct cluster_facts f = cluster_look_facts(c);
    return cluster_row_acks(&f, place, row, 0) && cluster_row_led(&f, place, row);
}
