/* JOIN, CLUSTER MEET and CLUSTER FOUND: commands that form or extend a cluster. Their replies wait
 * for the outcome, so that a wrong address gets an error. An error also cancels the attempt. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/number.h"
#include "call/handlers.h"
#include "cluster/driver/cluster.h"
#include "cluster/status/cluster_tolerance.h"
#include "command/cluster_call.h"
#include "command/pending.h"
#include "command/session_state.h"

#define PEER_PORT         7401
#define JOIN_BYTES_MAX    300 /* of host and port */
#define JOIN_EVERY_US     50000
#define JOIN_SURE_US      2500000 /* what keeps nodes apart by then is no passing matter */
#define JOIN_US_MAX       4000000 /* nobody answers */
#define JOIN_FOUND_US_MAX 8000000 /* somebody does, and is no member yet */
#define FOUND_US_MAX      10000000
#define JOIN_LATER_US_MAX 60000000 /* a node that was found has so long to come in */
#define JOIN_TEXT_BYTES   400

/* "host", "host:port" or "[address]:port", with the port into `to`. */
static bool parse_address(struct call *c, struct slice text, char to[JOIN_BYTES_MAX])
{
    struct slice port = {0};
    int64_t number = PEER_PORT;
    const uint8_t *colon = NULL;
    bool good = text.len > 0 && text.len < JOIN_BYTES_MAX - 8;
    bool bracket = good && text.data[0] == '[';
    for (size_t i = 0; good && i < text.len; i++) {
        good = text.data[i] > 0x20 && text.data[i] < 0x7f && text.data[i] != ',';
        if (text.data[i] == ':' && (!bracket || (i > 0 && text.data[i - 1] == ']')))
            colon = text.data + i;
    }
    size_t host = colon == NULL ? text.len : (size_t)(colon - text.data);
    if (good && colon != NULL) {
        port = slice_make(colon + 1, text.len - host - 1);
        good = number_parse_i64(port, &number) == 0 && number > 0 && number <= UINT16_MAX;
    }
    good = good && host > 0 && (bracket || memchr(text.data, ':', host) == NULL) &&
           (!bracket || text.data[host - 1] == ']');
    if (!good) {
        reply_error(c,
                    "ERR an address is host:port, with the port of the node's peers "
                    "(peer-port, %u if not said)",
                    PEER_PORT);
        return false;
    }
    snprintf(to, JOIN_BYTES_MAX, "%.*s:%u", (int)host, (const char *)text.data, (unsigned)number);
    return true;
}

static bool has_only_socket(const struct call *c)
{
    struct node_process process = {0};
    if (call_settings(c)->unixsocket[0] == '\0' || c->node->hooks.process == NULL)
        return false;
    c->node->hooks.process(c->node->hooks.ctx, &process);
    return process.tcp_port == 0;
}

static bool can_be_of_cluster(struct call *c)
{
    if (has_only_socket(c)) {
        reply_error(c, "ERR this node has only a Unix socket (port 0), and a cluster needs TCP. "
                       "Restart it with a port");
        return false;
    }
    if (c->node->cluster != NULL)
        return true;
    if (!c->node->durable)
        reply_error(
            c, "ERR a node that keeps nothing on disk (--no-persistence) can't join a cluster");
    else
        reply_error(c, "ERR this node has no peer port (peer-port): it can't join a cluster. "
                       "Restart it with a free one, such as --peer-port 7411");
    return false;
}

struct join {
    struct env_timer timer;
    struct call *c; /* NULL: the client is gone, or was answered */
    struct shard *home;
    unsigned members; /* before */
    uint64_t member;  /* the unreachable member that has the address; 0: none */
    bool waited;      /* for other nodes, so it may join one of them instead */
    uint64_t begun_us;
    char address[JOIN_BYTES_MAX]; /* empty: CLUSTER FOUND */
};

/* 0: this node is of no cluster, as far as is known. */
static unsigned count_members(const struct cluster_view *view)
{
    unsigned count = 0;
    if (view != NULL && view->state != NULL && cluster_state_member(view->state, view->self))
        cluster_state_members(view->state, &count);
    return count;
}

/* Whether the port of the address is some member's peer port. */
static bool has_peer_port(const struct cluster_view *view, const char *address)
{
    unsigned count;
    const struct ring_member *members = ring_map_members(cluster_state_map(view->state), &count);
    for (unsigned i = 0; i < count; i++)
        if (members[i].peer_port == strtoul(strrchr(address, ':') + 1, NULL, 10))
            return true;
    return false;
}

/* Whether the name that this JOIN looks for has resolved to another member. */
static bool leads_to_member(const struct cluster_view *view, uint64_t id)
{
    for (unsigned i = 0; count_members(view) > 0 && i < view->peer_count; i++) {
        const struct cluster_peer *peer = &view->peers[i];
        if (peer->sought == id && peer->node != view->self && peer->reach == CLUSTER_ALIVE &&
            cluster_state_member(view->state, peer->node) != NULL)
            return true;
    }
    return false;
}

/* Who was met at an address that only another JOIN named is that one's affair. */
static bool concerns(uint64_t at, uint64_t id)
{
    return at == 0 || at == id;
}

/* Somebody is there who is no member, or we are none: it only takes longer. */
static bool is_on_its_way(const struct cluster_view *view, uint64_t id)
{
    for (unsigned i = 0; view != NULL && i < view->peer_count; i++) {
        const struct cluster_peer *peer = &view->peers[i];
        if (concerns(peer->sought, id) && peer->node != view->self &&
            peer->reach == CLUSTER_ALIVE &&
            (view->state == NULL || count_members(view) == 0 ||
             cluster_state_member(view->state, peer->node) == NULL))
            return true;
    }
    return false;
}

static const char *const bars[] = {
    [CLUSTER_BAR_DATA] = "the node there has data of its own: empty its data directory, and JOIN "
                         "again. Export its keys first: no other node has them",
    [CLUSTER_BAR_PARTITIONS] = "the node there has another number of partitions: start it with the "
                               "cluster's --partitions and an empty data directory",
    [CLUSTER_BAR_NAME] = "the node there has the name of a member: start it with another --node-id "
                         "and an empty data directory",
    [CLUSTER_BAR_REMOVED] = "the node there was removed from this cluster: empty its data "
                            "directory, and JOIN again",
    [CLUSTER_BAR_REDIS_MODE] = "the node there has a different redis-mode: restart it with the "
                               "cluster's --redis-mode, and JOIN again",
};

/* Who was met and is no member can't become one; nobody else is on his way. NULL: that isn't so. */
static const char *barred(const struct cluster_view *view, uint64_t id)
{
    const char *why = NULL;
    for (unsigned i = 0; count_members(view) > 0 && i < view->peer_count; i++) {
        const struct cluster_peer *peer = &view->peers[i];
        if (peer->reach != CLUSTER_ALIVE || !concerns(peer->sought, id) ||
            cluster_state_member(view->state, peer->node) != NULL)
            continue;
        if (peer->bar == CLUSTER_BAR_NONE)
            return NULL;
        if (why == NULL || peer->sought == id) /* a node of an earlier JOIN may still be there */
            why = bars[peer->bar];
    }
    return why;
}

/* What keeps out whom this JOIN looks for, or this node itself; NULL: nothing that is known. */
static const char *obstacle(const struct cluster_view *view, uint64_t id)
{
    if (view == NULL)
        return NULL;
    if (barred(view, id) != NULL)
        return barred(view, id);
    for (unsigned i = 0; i < CLUSTER_SOUGHT_MAX; i++)
        if (view->refused[i].id == id && view->refused[i].why != NULL)
            return view->refused[i].why;
    if (view->met != NULL)
        return view->met;
    return concerns(view->trouble_at, id) ? view->trouble : NULL;
}

enum outcome { NOT_YET, JOINED, KEPT_OUT, NOBODY, LATER };

static enum outcome look(const struct join *j, uint64_t waited_us, char text[JOIN_TEXT_BYTES])
{
    const struct cluster_view *view = j->home->view;
    unsigned members = count_members(view);
    uint64_t id = cluster_sought_id(slice_str(j->address));
    const char *trouble = obstacle(view, id);
    snprintf(text, JOIN_TEXT_BYTES, "%s", trouble != NULL ? trouble : "");
    if (j->address[0] == '\0')
        return members > 0 ? JOINED : waited_us < FOUND_US_MAX ? NOT_YET : NOBODY;
    if (members > 1 && members > j->members)
        return JOINED;
    if (j->member != 0 && cluster_look_how(view, j->member) == CLUSTER_ALIVE)
        return JOINED;
    if (waited_us >= JOIN_SURE_US && trouble != NULL)
        return KEPT_OUT;
    bool found = is_on_its_way(view, id);
    if (waited_us < (found ? JOIN_FOUND_US_MAX : JOIN_US_MAX))
        return NOT_YET;
    return found ? LATER : leads_to_member(view, id) ? JOINED : NOBODY;
}

static const char *two_nodes_advice(const struct cluster_view *view)
{
    const struct ring_map *map = cluster_state_map(view->state);
    const struct cluster_keyspace *first = cluster_view_db(view, 0);
    if (first != NULL && ring_map_layer(map, first->layer)->replicas < 2)
        return "";
    if (first != NULL && cluster_look_owners(view, first->layer) >= 2)
        return ". " CLUSTER_TWO_NODES_TEXT;
    return ". The partitions are still being copied, so the new node is no backup yet: "
           "`torc cluster moves --watch` waits for the end. Automatic failover needs a third node";
}

static void reply_joined(struct call *c, const struct cluster_view *view)
{
    char text[JOIN_TEXT_BYTES];
    unsigned members = count_members(view);
    snprintf(text, sizeof(text), "OK: the cluster has %u members%s", members,
             members == 2 ? two_nodes_advice(view) : "");
    reply_status(c, c->command->flags & CMD_OWN ? text : "OK");
}

static void join_reply(const struct join *j, enum outcome outcome, const char *why)
{
    bool founds = j->address[0] == '\0';
    if (outcome == JOINED && founds && j->waited && count_members(j->home->view) > 1)
        reply_status(j->c, "OK: this node is in a cluster with others now");
    else if (outcome == JOINED && founds)
        reply_status(j->c, "OK: a cluster of this node alone begins");
    else if (outcome == JOINED)
        reply_joined(j->c, j->home->view);
    else if (outcome == KEPT_OUT)
        reply_error(j->c, "ERR %s", why);
    else if (outcome == LATER)
        reply_status(j->c,
                     "OK: a node was found that is no member yet: CLUSTER STATUS shows when it is, "
                     "its own says what keeps it out");
    else if (founds && node_disk_short(j->home->node))
        reply_error(j->c, "UNCERTAIN the disk is full: the cluster may begin once there is free "
                          "space. Check CLUSTER STATUS");
    else if (founds)
        reply_error(j->c, "ERR no cluster was bootstrapped in time: nothing was changed");
    else
        reply_error(
            j->c,
            "ERR no node answers at %s (it takes the port of a node's peers, %u if not "
            "said); a build that is too old for this cluster says so in its own log. "
            "A Torc node's client port works, too: check that this is not Redis or a web server",
            j->address, PEER_PORT);
}

/* What was answered with an error does not happen later, unless that was UNCERTAIN. */
static void join_end(struct join *j)
{
    if (j->address[0] != '\0')
        cluster_seek_end(j->home, slice_str(j->address));
    else
        cluster_found_alone(j->home, true);
    free(j);
}

static void on_join_timer(struct env_timer *timer)
{
    struct join *j = container_of(timer, struct join, timer);
    struct env *env = j->home->env;
    uint64_t now_us = env->ops->now_mono_us(env), waited_us = now_us - j->begun_us;
    char why[JOIN_TEXT_BYTES];
    enum outcome outcome = look(j, waited_us, why);
    struct call *c = j->c;
    if (outcome != NOT_YET && c != NULL)
        join_reply(j, outcome, why);
    if (outcome != NOT_YET)
        j->c = NULL;
    if (outcome == NOT_YET || (outcome == LATER && waited_us < JOIN_LATER_US_MAX))
        env->ops->timer(env, timer, now_us + JOIN_EVERY_US);
    else
        join_end(j);
    if (outcome != NOT_YET && c != NULL)
        call_resume(c);
}

static void join_wait(struct call *c, const char *address, uint64_t member)
{
    struct env *env = c->shard->env;
    struct join *j = mem_zalloc(sizeof(*j));
    uint64_t now_us = env->ops->now_mono_us(env);
    *j = (struct join){.timer.fire = on_join_timer,
                       .c = c,
                       .home = c->shard,
                       .members = count_members(c->shard->view),
                       .member = member,
                       .waited = cluster_look_clustered(c),
                       .begun_us = now_us};
    snprintf(j->address, sizeof(j->address), "%s", address);
    call_await(&j->c);
    env->ops->timer(env, &j->timer, now_us + JOIN_EVERY_US);
}

/* false: no reply yet, as the member is unreachable. It may be starting, or in another cluster by
 * now. */
static bool answer_for_member(struct call *c, const struct ring_member *m, const char *address)
{
    const struct cluster_view *view = c->shard->view;
    const char *name = cluster_look_name(view, m->id);
    if (m->state == RING_LEAVING || m->state == RING_REMOVING)
        reply_error(c, "ERR the node at %s is leaving the cluster: CLUSTER KEEP %s cancels that",
                    address, name);
    else if (cluster_look_how(view, m->id) == CLUSTER_ALIVE)
        reply_joined(c, view);
    else
        return false;
    return true;
}

static bool is_own_localhost(struct call *c, const char *address)
{
    char numeric[JOIN_BYTES_MAX];
    const char *port = strrchr(address, ':');
    snprintf(numeric, sizeof(numeric), "127.0.0.1%.6s", port);
    return slice_is_word(slice_make(address, (size_t)(port - address)), "localhost") &&
           cluster_own_address(c->shard, slice_str(numeric)) == CLUSTER_OWN_CLIENTS;
}

static void join(struct call *c, struct slice text)
{
    char address[JOIN_BYTES_MAX];
    if (!parse_address(c, text, address) || !can_be_of_cluster(c))
        return;
    const struct cluster_view *view = c->shard->view;
    const struct ring_member *m =
        count_members(view) > 0 ? cluster_look_at(view, slice_str(address)) : NULL;
    bool clients = m != NULL && !has_peer_port(view, address);
    enum cluster_own own = cluster_own_address(c->shard, slice_str(address));
    if (m != NULL && m->id == c->shard->view->self)
        own = clients ? CLUSTER_OWN_CLIENTS : CLUSTER_OWN_PEERS;
    else if (is_own_localhost(c, address))
        own = CLUSTER_OWN_CLIENTS;
    if (own != CLUSTER_OWN_NOT) {
        reply_error(c,
                    "ERR %s is this node's own address%s: JOIN takes that of another node's peers",
                    address, own == CLUSTER_OWN_CLIENTS ? ", that of clients" : "");
        return;
    }
    if (c->shard->view != NULL && c->shard->view->removed) {
        reply_error(c, "ERR " REMOVED_TEXT);
        return;
    }
    if (m != NULL && answer_for_member(c, m, address))
        return;
    cluster_seek(c->shard, slice_str(address));
    join_wait(c, address, m != NULL ? m->id : 0);
}

/* JOIN host:port | host port */
void cmd_join(struct call *c)
{
    BUFFER_AUTO struct buffer address = {0};
    if (c->argc == 2)
        join(c, call_arg(c, 1));
    else if (c->argc == 3 && cluster_arg_address(c, 1, 2, &address))
        join(c, buffer_slice(&address));
    else
        reply_arity_error(c);
}

/* CLUSTER MEET host port [bus-port] */
void cmd_cluster_meet(struct call *c)
{
    BUFFER_AUTO struct buffer address = {0};
    if (cluster_look_refused(c))
        return;
    if (c->argc > 5)
        reply_arity_error(c);
    else if (cluster_arg_address(c, 2, c->argc - 1, &address))
        join(c, buffer_slice(&address));
    else
        reply_error(c, "ERR the port must be a number: CLUSTER MEET host port");
}

void cmd_cluster_found(struct call *c)
{
    if (cluster_look_clustered(c) && c->shard->view->cluster != 0) {
        reply_error(c, "ERR this node is in a cluster already");
        return;
    }
    if (!can_be_of_cluster(c))
        return;
    const char *refused = cluster_found_alone(c->shard, false);
    if (refused != NULL)
        reply_error(c, "ERR %s", refused);
    else
        join_wait(c, "", 0);
}
