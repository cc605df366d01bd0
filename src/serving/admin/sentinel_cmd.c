/* SENTINEL: the subcommands with which client libraries find a node (command/sentinel.h).
 *
 * The other members are shown as this node's fellow Sentinels. Unless redis-mode is standalone,
 * they are also shown as the master's replicas.
 * Replies have the fields that libraries read; all values are strings. A node that can't name a
 * master replies so without an error, as libraries then go on to the next Sentinel. */
#include <stdio.h>
#include <stdlib.h>

#include "call/handlers.h"
#include "command/cluster_call.h"
#include "command/sentinel.h"
#include "command/session_state.h"

#define DOWN_FLAGS ",s_down,o_down,disconnected"

struct master {
    struct sentinel_address at; /* this node's own address if the master is down */
    bool up;
    uint64_t node;                     /* 0 if this node is standalone, or knows no master */
    const struct ring_member *members; /* the cluster's members; NULL if `node` is 0 */
    unsigned count;
};

/* The address at which the client has reached this node: "127.0.0.1:7400" or "[::1]:7400". */
static struct sentinel_address own_address(const struct call *c)
{
    const struct settings *settings = call_settings(c);
    const char *local = c->session->local, *colon = strrchr(local, ':');
    struct sentinel_address at = {0};
    if (colon == NULL || c->session->peer_unix)
        return at;
    int bracket = local[0] == '[';
    at.port = (unsigned)strtoul(colon + 1, NULL, 10);
    if (settings->advertise_endpoint == ENDPOINT_HOSTNAME && settings->advertise_host[0] != '\0')
        snprintf(at.host, sizeof(at.host), "%s", settings->advertise_host);
    else
        snprintf(at.host, sizeof(at.host), "%.*s", (int)(colon - local) - 2 * bracket,
                 local + bracket);
    return at;
}

static struct master master_find(struct call *c)
{
    struct master found = {.at = own_address(c)};
    __atomic_store_n(&c->front->group->sentinel_asked, true, __ATOMIC_RELAXED);
    if (node_loading(c->node))
        return found;
    found.up = !cluster_look_clustered(c);
    const struct ring_member *m = cluster_look_known(c) ? sentinel_master(c->front) : NULL;
    if (m == NULL)
        return found;
    found = (struct master){.at = sentinel_address_of(c->front, m), .up = true, .node = m->id};
    found.members = ring_map_members(cluster_state_map(c->shard->view->state), &found.count);
    return found;
}

static bool is_named(const struct call *c)
{
    struct slice name;
    for (const char *rest = call_settings(c)->sentinel_names; sentinel_name_next(&rest, &name);)
        if (slice_equal(name, call_arg(c, 2)))
            return true;
    return false;
}

/* A standalone node names itself by own_address(). */
static bool check_has_address(struct call *c)
{
    bool has = !c->session->peer_unix || cluster_look_clustered(c);
    if (!has)
        reply_error(
            c,
            "ERR a standalone node answers SENTINEL only on its TCP port, not on the Unix socket");
    return has;
}

static bool check_named(struct call *c)
{
    if (!check_has_address(c))
        return false;
    bool named = is_named(c);
    if (!named)
        reply_error(c, "ERR No such master with that name"); /* libraries compare this text */
    return named;
}

static void reply_digits(struct call *c, unsigned number)
{
    char text[16];
    snprintf(text, sizeof(text), "%u", number);
    reply_text(c, text);
}

static void reply_field_digits(struct call *c, const char *name, unsigned number)
{
    reply_text(c, name);
    reply_digits(c, number);
}

/* Begins the map of a master, replica or Sentinel. The caller adds `more` fields. */
static void reply_instance(struct call *c, struct slice name, const struct sentinel_address *at,
                           uint64_t node, const char *flags, unsigned more)
{
    char id[CLUSTER_ID_BYTES];
    reply_map(c, 5 + more);
    reply_text(c, "name");
    reply_bulk(c, name);
    reply_field(c, "ip", at->host);
    reply_field_digits(c, "port", at->port);
    reply_field(c, "runid", node != 0 ? cluster_look_id(node, id) : c->node->id);
    reply_field(c, "flags", flags);
}

static unsigned others_of(const struct master *master)
{
    return master->count > 0 ? master->count - 1 : 0;
}

/* Some libraries read from replicas by default, and fail unless their ROLE is slave. Any node sends
 * reads to the leader, so replicas would gain them nothing. */
static unsigned replicas_of(const struct call *c, const struct master *master)
{
    return settings_one_redis(call_settings(c)) ? 0 : others_of(master);
}

static void reply_master(struct call *c, struct slice name, const struct master *master)
{
    reply_instance(c, name, &master->at, master->node, master->up ? "master" : "master" DOWN_FLAGS,
                   4);
    reply_field(c, "role-reported", "master");
    reply_field_digits(c, "num-slaves", replicas_of(c, master));
    reply_field_digits(c, "num-other-sentinels", others_of(master));
    reply_field_digits(c, "quorum", master->count / 2 + 1);
}

void cmd_sentinel_address(struct call *c)
{
    struct master master = master_find(c);
    if (!check_has_address(c))
        return;
    if (!master.up || !is_named(c)) {
        reply_null_array(c);
        return;
    }
    reply_array(c, 2);
    reply_text(c, master.at.host);
    reply_digits(c, master.at.port);
}

void cmd_sentinel_master(struct call *c)
{
    struct master master = master_find(c);
    if (check_named(c))
        reply_master(c, call_arg(c, 2), &master);
}

void cmd_sentinel_masters(struct call *c)
{
    struct master master = master_find(c);
    if (!check_has_address(c))
        return;
    const char *names = call_settings(c)->sentinel_names;
    struct slice name;
    unsigned count = 0;
    for (const char *rest = names; sentinel_name_next(&rest, &name);)
        count++;
    reply_array(c, count);
    for (const char *rest = names; sentinel_name_next(&rest, &name);)
        reply_master(c, name, &master);
}

void cmd_sentinel_replicas(struct call *c)
{
    struct master master = master_find(c);
    if (!check_named(c))
        return;
    unsigned replicas = replicas_of(c, &master);
    reply_array(c, replicas);
    for (unsigned i = 0; replicas > 0 && i < master.count; i++) {
        const struct ring_member *m = &master.members[i];
        if (m->id == master.node)
            continue;
        struct sentinel_address at = sentinel_address_of(c->front, m);
        bool up = sentinel_is_up(c->front, m);
        reply_instance(c, slice_str(cluster_look_name(c->shard->view, m->id)), &at, m->id,
                       up ? "slave" : "slave" DOWN_FLAGS, 5);
        reply_field(c, "role-reported", "slave");
        reply_field(c, "master-link-status", up ? "ok" : "err");
        reply_field(c, "master-host", master.at.host);
        reply_field_digits(c, "master-port", master.at.port);
        reply_field(c, "slave-priority", "100");
    }
}

void cmd_sentinel_sentinels(struct call *c)
{
    struct master master = master_find(c);
    if (!check_named(c))
        return;
    reply_array(c, others_of(&master));
    for (unsigned i = 0; i < master.count; i++) {
        const struct ring_member *m = &master.members[i];
        if (m->id == c->shard->view->self)
            continue;
        struct sentinel_address at = sentinel_address_of(c->front, m);
        reply_instance(c, slice_str(cluster_look_name(c->shard->view, m->id)), &at, m->id,
                       sentinel_is_up(c->front, m) ? "sentinel" : "sentinel" DOWN_FLAGS, 0);
    }
}

void cmd_sentinel_help(struct call *c)
{
    reply_help(c);
}
