#include "command/sentinel.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/logger.h"
#include "cluster/status/cluster_serving.h"
#include "cluster/view/cluster_look.h"
#include "command/pubsub/pubsub.h"
#include "command/session_state.h"
#include "node/timing.h"
#include "ring/slot.h"

#define NAME_SEPARATORS " ,"

static const struct settings *settings_of(const struct front *f)
{
    return __atomic_load_n(&f->node->settings, __ATOMIC_ACQUIRE);
}

bool sentinel_name_next(const char **inout_rest, struct slice *ret_name)
{
    const char *name = *inout_rest + strspn(*inout_rest, NAME_SEPARATORS);
    size_t len = strcspn(name, NAME_SEPARATORS);
    if (len == 0)
        return false;
    *inout_rest = name + len;
    *ret_name = slice_make(name, len);
    return true;
}

/* --- the master --- */

static struct cluster_facts facts_of(const struct front *f)
{
    return (struct cluster_facts){
        .view = f->shard->view, .node = f->node, .now_us = f->shard->now_us};
}

struct sentinel_address sentinel_address_of(const struct front *f, const struct ring_member *m)
{
    bool named = settings_of(f)->advertise_endpoint == ENDPOINT_HOSTNAME;
    struct sentinel_address at = {.port = m->client_port};
    snprintf(at.host, sizeof(at.host), "%s",
             cluster_look_endpoint(f->shard->view, m, named ? ENDPOINT_HOSTNAME : ENDPOINT_IP));
    return at;
}

bool sentinel_is_up(const struct front *f, const struct ring_member *m)
{
    struct cluster_facts facts = facts_of(f);
    return m->state != RING_REMOVING && cluster_reaches(&facts, f->shard->env, m->id);
}

/* Whether the member is about to stop or leave, has just started, or may refuse some commands. */
static bool is_last_resort(const struct front *f, const struct ring_member *m,
                           const struct cluster_peer *peer)
{
    return m->state != RING_ACTIVE || peer == NULL || peer->draining || peer->cut ||
           (peer->clock_known && llabs(peer->clock_ahead_ms) > settings_of(f)->max_clock_skew);
}

/* A boot number is the wall time of the member's start. Ties go to the lowest id. */
static const struct ring_member *longest_running(const struct front *f)
{
    const struct cluster_view *view = f->shard->view;
    const struct ring_member *best = NULL;
    uint64_t best_rank = 0;
    unsigned count;
    const struct ring_member *members = ring_map_members(cluster_state_map(view->state), &count);
    for (const struct ring_member *m = members; m < members + count; m++) {
        const struct cluster_peer *peer = cluster_view_peer(view, m->id);
        uint64_t rank = (uint64_t)is_last_resort(f, m, peer) << 63 | (peer ? peer->boot : 0);
        if (sentinel_is_up(f, m) && (best == NULL || rank < best_rank)) {
            best = m;
            best_rank = rank;
        }
    }
    return best;
}

/* Returns the member if it is up and has no known fault, else NULL. */
static const struct ring_member *if_sound(const struct front *f, uint64_t node)
{
    const struct cluster_view *view = f->shard->view;
    const struct ring_member *m = ring_map_member(cluster_state_map(view->state), node);
    bool sound =
        m != NULL && sentinel_is_up(f, m) && !is_last_resort(f, m, cluster_view_peer(view, node));
    return sound ? m : NULL;
}

/* Returns false if the master follows no leader. *ret_leader is 0 during an election. */
static bool leader_to_follow(const struct front *f, uint64_t *ret_leader)
{
    struct cluster_facts facts = facts_of(f);
    const struct cluster_keyspace *k = cluster_view_db(facts.view, 0);
    if (!settings_one_redis(settings_of(f)) || k == NULL)
        return false;
    /* Spreading must not look like a failover, at which clients drop their connections. */
    uint16_t home = k->home != SLOT_NO_HOME ? k->home : k->former_home;
    if (home == SLOT_NO_HOME)
        return false;
    unsigned place = slot_place(k->layer, slot_home_partition(home), f->node->partitions);
    *ret_leader = cluster_leader(&facts, place, false);
    return true;
}

static const struct ring_member *choose_master(const struct front *f)
{
    uint64_t leader;
    if (!leader_to_follow(f, &leader))
        return longest_running(f);
    const struct ring_member *m =
        if_sound(f, __atomic_load_n(&f->group->sentinel_kept, __ATOMIC_RELAXED));
    if (m == NULL)
        m = if_sound(f, leader);
    return m != NULL ? m : longest_running(f);
}

/* Whether any client may have learned the master from this node. */
static bool has_clients(struct front *f)
{
    return __atomic_load_n(&f->group->sentinel_asked, __ATOMIC_RELAXED) ||
           pubsub_subscribers(f, TOPIC_CHANNEL, slice_str(SENTINEL_CHANNEL)) > 0;
}

/* Updates the kept master. All nodes want the same member, so they agree once it is steady.
 * Returns false while an election is yet to decide the master's successor. */
static bool follow_leader(struct front *f, struct sentinel_watch *w)
{
    uint64_t leader, now_us = f->shard->now_us;
    if (!leader_to_follow(f, &leader))
        return true;
    const struct ring_member *wanted = if_sound(f, leader);
    bool faulty = if_sound(f, f->group->sentinel_kept) == NULL;
    if (!faulty)
        w->election_due_us = now_us + timing_wait_us(f->node, SENTINEL_ELECTION_US);
    else if (wanted == NULL && now_us < w->election_due_us)
        return false;
    if (wanted == NULL)
        wanted = longest_running(f);
    if (wanted == NULL)
        return true;
    if (wanted->id != w->wanted) {
        w->wanted = wanted->id;
        w->wanted_since_us = now_us;
    }
    if (faulty || now_us - w->wanted_since_us >= SENTINEL_STEADY_US || !has_clients(f))
        __atomic_store_n(&f->group->sentinel_kept, wanted->id, __ATOMIC_RELAXED);
    return true;
}

static bool serves(const struct front *f)
{
    struct cluster_facts facts = facts_of(f);
    char why[CLUSTER_REASON_BYTES];
    return !facts.view->removed && cluster_look_self(facts.view) != NULL &&
           cluster_serving(&facts, f->shard->env, why, sizeof(why));
}

const struct ring_member *sentinel_master(const struct front *f)
{
    return serves(f) ? choose_master(f) : NULL;
}

/* Returns false if the pub/sub queue is full. */
static bool publish(struct front *f, const struct sentinel_address *from,
                    const struct sentinel_address *to)
{
    struct slice name, channel = slice_str(SENTINEL_CHANNEL);
    if (!has_clients(f))
        return true;
    for (const char *rest = settings_of(f)->sentinel_names; sentinel_name_next(&rest, &name);) {
        BUFFER_AUTO struct buffer message = {0};
        buffer_append_slice(&message, name);
        buffer_printf(&message, " %s %u %s %u", from->host, from->port, to->host, to->port);
        if (!pubsub_take(f, TOPIC_CHANNEL, channel, buffer_slice(&message)))
            return false;
    }
    return true;
}

void sentinel_announce(struct front *f, struct sentinel_watch *w)
{
    const struct cluster_state *state = f->shard->view->state;
    if (node_loading(f->node) || state == NULL || cluster_state_map(state) == NULL)
        return;
    bool decided = follow_leader(f, w);
    const struct ring_member *master = choose_master(f);
    if (master == NULL)
        return;
    struct sentinel_address at = sentinel_address_of(f, master);
    bool same = at.port == w->announced.port && strcmp(at.host, w->announced.host) == 0;
    w->owed |= !same && !decided;
    if ((!same || w->owed) && decided && serves(f) &&
        (w->announced.port == 0 || publish(f, &w->announced, &at))) {
        w->announced = at;
        w->owed = false;
    }
}

/* --- clients without a login --- */

static bool is_sentinel(const struct command *cmd)
{
    return strncmp(cmd->name, "sentinel|", strlen("sentinel|")) == 0;
}

static bool is_guest(const struct session *s)
{
    return !settings_of(s->front)->sentinel_login && session_needs_auth(s);
}

/* Admits SENTINEL, and the other commands that client libraries send to a Sentinel. */
bool sentinel_admits_guest(const struct session *s, const struct call *c)
{
    if (!is_guest(s))
        return false;
    switch (c->command->does) {
    case DO_hello:
    case DO_ping:
    case DO_client_setname:
    case DO_client_setinfo:
    case DO_unsubscribe:
    case DO_punsubscribe:
        return true;
    case DO_subscribe:
    case DO_psubscribe:
        for (int i = 1; i < c->argc; i++)
            if (!sentinel_guest_subscribes(s, c->argv[i], c->command->does == DO_psubscribe))
                return false;
        /* Lettuce listens to all its Sentinels, but asks only one. */
        __atomic_store_n(&s->front->group->sentinel_asked, true, __ATOMIC_RELAXED);
        return true;
    default:
        return is_sentinel(c->command);
    }
}

/* The names are fixed, so that guests can't use up the node's subscriptions. */
bool sentinel_guest_subscribes(const struct session *s, struct slice name, bool pattern)
{
    static const char *const events[] = {SENTINEL_CHANNEL,
                                         "+replica-reconf-done",
                                         "+slave-reconf-done",
                                         "+sentinel",
                                         "+slave",
                                         "+sdown",
                                         "-sdown",
                                         "+reboot"};
    bool known = pattern && slice_equal(name, slice_str("*"));
    for (size_t i = 0; i < ARRAY_SIZE(events); i++)
        known |= slice_equal(name, slice_str(events[i]));
    return known && is_guest(s);
}

void sentinel_note_refused(struct session *s, const struct command *cmd)
{
    if (is_sentinel(cmd) &&
        !__atomic_exchange_n(&s->front->group->sentinel_refused, true, __ATOMIC_RELAXED))
        log_event(LOG_WARNING, "sentinel_without_login",
                  "client=%s text=SENTINEL was refused: give the client the password for its "
                  "Sentinels too, or set sentinel-login to no",
                  s->peer);
}
