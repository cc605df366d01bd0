#include "admin/keyspace_cluster.h"

#include "admin/cluster_change.h"
#include "admin/keyspace_args.h"
#include "admin/keyspace_limit.h"
#include "admin/keyspace_online.h"
#include "base/plural.h"
#include "call/handlers.h"
#include "cluster/state/cluster_homes.h"
#include "cluster/state/cluster_next.h"
#include "command/access/flush_log.h"
#include "command/pending.h"
#include "command/relay_ops.h"
#include "route/reach.h"

#define FOLLOWS_MAX 3 /* REPLICAS up to this value may exceed the member count */

static unsigned members_for_data(const struct cluster_view *view)
{
    unsigned count, eligible = 0;
    const struct ring_member *members = ring_map_members(cluster_state_map(view->state), &count);
    for (unsigned i = 0; i < count; i++)
        eligible += ring_member_eligible(&members[i]);
    return eligible;
}

/* REPLICAS for a new quorum keyspace. The default is that of keyspace 0, lowered to the member
 * count if READ and WRITE allow. Returns 0 to let the cluster log choose. */
static uint8_t quorum_replicas(const struct call *c, const struct keyspace_options *o)
{
    const struct cluster_view *view = c->shard->view;
    unsigned members = members_for_data(view);
    unsigned usual = ring_map_layer(cluster_state_map(view->state), 0)->replicas;
    bool fits = o->read <= (int64_t)members && o->write <= (int64_t)members;
    return (uint8_t)(o->replicas == 0 && members > 0 && members < usual && fits ? members
                                                                                : o->replicas);
}

/* For the steps after the first, which has validated the options. */
static struct keyspace_options options_of(struct call *c)
{
    struct keyspace_options o;
    CHECK(keyspace_options_parse(c, &o));
    return o;
}

static void history_in_cluster(struct call *c, const struct cluster_keyspace *k,
                               const struct keyspace_options *o)
{
    if (cluster_state_is_quorum(c->shard->view->state, k->layer))
        reply_error(c, QUORUM_HISTORY_TEXT);
    else if (keyspace_limit_fits(c, k->limit, o->history_s > 0) && cluster_changeable(c))
        c->front->group->relay->history(c, k, (uint32_t)o->history_s);
}

static void history_behind_create(struct call *c, const struct cluster_result *result)
{
    const struct cluster_keyspace *k =
        cluster_state_keyspace(c->shard->view->state, call_arg(c, 2));
    const struct keyspace_options o = options_of(c);
    if (k == NULL) {
        reply_error(c, "UNCERTAIN the keyspace was created, but has no history yet: run KEYSPACE "
                       "ALTER with HISTORY");
        return;
    }
    c->front->group->relay->history(c, k, (uint32_t)o.history_s);
}

/* The keyspace whose `option` is to be set. Returns NULL after replying with an error. */
static const struct cluster_keyspace *keyspace_to_set(struct call *c, const char *option)
{
    const struct cluster_keyspace *k =
        cluster_state_keyspace(c->shard->view->state, call_arg(c, 2));
    if (k == NULL)
        reply_error(c,
                    "UNCERTAIN %s was not set, as this node does not find the keyspace: "
                    "check KEYSPACE INFO, and run KEYSPACE ALTER",
                    option);
    return k;
}

/* The last step of ALTER. In CREATE only the history follows it. */
static void set_atomic(struct call *c)
{
    const struct cluster_keyspace *k = keyspace_to_set(c, "ATOMIC");
    if (k == NULL)
        return;
    const struct keyspace_options o = options_of(c);
    const struct cluster_command command = {
        .code = CLUSTER_ATOMIC,
        .atomic = {.keyspace = k->id, .epoch = k->epoch, .on = o.atomic},
    };
    cluster_change(c, &command, o.history_s > 0 ? history_behind_create : NULL);
}

static void atomic_behind_create(struct call *c, const struct cluster_result *result)
{
    set_atomic(c);
}

static void atomic_in_cluster(struct call *c, const struct cluster_keyspace *k)
{
    if (cluster_state_is_quorum(c->shard->view->state, k->layer))
        reply_error(c, QUORUM_ATOMIC_TEXT);
    else
        set_atomic(c);
}

static cluster_then_fn *behind_limit(const struct keyspace_options *o)
{
    if (o->atomic)
        return atomic_behind_create;
    return o->history_s > 0 ? history_behind_create : NULL;
}

static void set_limit(struct call *c)
{
    const struct cluster_keyspace *k = keyspace_to_set(c, "MAXSIZE");
    if (k == NULL)
        return;
    const struct keyspace_options o = options_of(c);
    const struct size_limit limit = keyspace_limit_after(&o, k->limit);
    const struct cluster_command command = {
        .code = CLUSTER_MAXSIZE,
        .maxsize = {.keyspace = k->id,
                    .epoch = k->epoch,
                    .bytes = limit.bytes,
                    .policy = limit.policy},
    };
    if (c->command->does == DO_keyspace_create) {
        cluster_change(c, &command, behind_limit(&o));
        return;
    }
    const struct flush_request record = flush_log_limit_request(c, k->limit, limit);
    cluster_change_recorded(c, &command, &record);
}

static void limit_behind_create(struct call *c, const struct cluster_result *result)
{
    set_limit(c);
}

static void limit_in_cluster(struct call *c, const struct cluster_keyspace *k,
                             const struct keyspace_options *o)
{
    const struct cluster_state *s = c->shard->view->state;
    const struct size_limit limit = keyspace_limit_after(o, k->limit);
    if (cluster_state_is_quorum(s, k->layer))
        reply_error(c, QUORUM_MAXSIZE_TEXT);
    else if (keyspace_limit_fits(c, limit, k->history != 0) && cluster_changeable(c) &&
             keyspace_limit_confirmed(c, k->place, o, k->limit))
        set_limit(c);
}

static struct cluster_command create_with_home(const struct call *c,
                                               const struct keyspace_options *o)
{
    const struct cluster_state *s = c->shard->view->state;
    return (struct cluster_command){
        .code = CLUSTER_HOME_CREATE,
        .home_create = {.name = call_arg(c, 2),
                        .replicas = (uint8_t)o->replicas,
                        .ttl_ms = keyspace_ttl_ms(o, 0),
                        .home = cluster_home_choose(
                            s, cluster_state_layer_for(s, (unsigned)o->replicas))},
    };
}

static struct cluster_command create_with_number(const struct call *c,
                                                 const struct keyspace_options *o)
{
    const struct cluster_state *s = c->shard->view->state;
    unsigned layer = cluster_state_layer_for(s, (unsigned)o->replicas);
    return (struct cluster_command){
        .code = CLUSTER_NUMBER_CREATE,
        .number_create = {.name = call_arg(c, 2),
                          .replicas = o->quorum ? quorum_replicas(c, o) : (uint8_t)o->replicas,
                          .read = (uint8_t)o->read,
                          .write = (uint8_t)o->write,
                          .ttl_ms = keyspace_ttl_ms(o, 0),
                          .mode = o->quorum ? RING_QUORUM : RING_STRONG,
                          .home = o->one ? cluster_home_choose(s, layer) : SLOT_NO_HOME,
                          .number = o->number},
    };
}

static struct cluster_command create_with_siblings(const struct call *c,
                                                   const struct keyspace_options *o)
{
    return (struct cluster_command){
        .code = CLUSTER_SIBLINGS_CREATE,
        .siblings_create = {.name = call_arg(c, 2),
                            .replicas = quorum_replicas(c, o),
                            .read = (uint8_t)o->read,
                            .write = (uint8_t)o->write,
                            .ttl_ms = keyspace_ttl_ms(o, 0),
                            .number = o->number},
    };
}

static struct cluster_command create_command(const struct call *c, const struct keyspace_options *o)
{
    if (o->siblings)
        return create_with_siblings(c, o);
    if (o->number != 0)
        return create_with_number(c, o);
    if (o->one)
        return create_with_home(c, o);
    struct cluster_command quorum = {
        .code = CLUSTER_QUORUM_CREATE,
        .quorum_create = {.name = call_arg(c, 2),
                          .replicas = quorum_replicas(c, o),
                          .read = (uint8_t)o->read,
                          .write = (uint8_t)o->write,
                          .ttl_ms = keyspace_ttl_ms(o, 0)},
    };
    struct cluster_command command = {
        .code = CLUSTER_KEYSPACE_CREATE,
        .keyspace_create = {.name = call_arg(c, 2),
                            .mode = RING_STRONG,
                            .replicas = (uint8_t)o->replicas,
                            .ttl_ms = keyspace_ttl_ms(o, 0)},
    };
    return o->quorum ? quorum : command;
}

static void create_in_cluster(struct call *c, const struct keyspace_options *o)
{
    if (!keyspace_name_allowed(c) || !keyspace_limit_fits(c, o->limit, o->history_s > 0) ||
        (o->quorum && !cluster_quorum_allowed(c)))
        return;
    const struct cluster_command command = create_command(c, o);
    cluster_change(c, &command, o->limit.bytes != 0 ? limit_behind_create : behind_limit(o));
}

static void rehome_in_cluster(struct call *c, const struct cluster_view *view,
                              const struct cluster_keyspace *k, const struct keyspace_options *o)
{
    if (cluster_state_is_quorum(view->state, k->layer)) {
        reply_error(c, "ERR PARTITIONS is for strong keyspaces: %s is of MODE quorum", k->name);
    } else if (k->history != 0) {
        reply_error(c, REHOME_HISTORY_TEXT);
    } else if (o->online && o->one) {
        keyspace_online_cancel(c, k);
    } else if (o->online) {
        keyspace_online_begin(c, k);
    } else if (!o->flush) {
        c->db = k->place;
        call_count(c, k->incarnation, keyspace_reply_needs_flush);
    } else if (cluster_changeable(c)) {
        c->front->group->relay->rehome(
            c, k, keyspace_home_after(o, k->home, cluster_home_choose(view->state, k->layer)));
    }
}

static void renumber_in_cluster(struct call *c, const struct cluster_keyspace *k,
                                const struct keyspace_options *o)
{
    const struct cluster_command command = {
        .code = CLUSTER_NUMBER_ALTER,
        .number_alter = {.keyspace = k->id, .epoch = k->epoch, .number = o->number},
    };
    if (keyspace_may_number(c, k->place))
        cluster_change(c, &command, NULL);
}

static void alter_in_cluster(struct call *c, const struct cluster_view *view,
                             const struct keyspace_options *o)
{
    const struct cluster_keyspace *k = keyspace_find(c, view);
    if (k == NULL)
        return;
    if (o->partitioned) {
        rehome_in_cluster(c, view, k, o);
        return;
    }
    if (o->numbered) {
        renumber_in_cluster(c, k, o);
        return;
    }
    if (o->has_maxsize || o->has_policy) {
        limit_in_cluster(c, k, o);
        return;
    }
    if (o->has_atomic) {
        atomic_in_cluster(c, k);
        return;
    }
    if (o->history_s >= 0) {
        history_in_cluster(c, k, o);
        return;
    }
    unsigned members = members_for_data(view);
    if (o->replicas > members && o->replicas > FOLLOWS_MAX) {
        reply_error(c, "ERR %d replicas are more than the %u %s", (int)o->replicas,
                    COUNTED(members, "member", "members"));
        return;
    }
    bool quorum = cluster_state_is_quorum(view->state, k->layer);
    if (o->moded && o->quorum != quorum) {
        reply_error(c,
                    "ERR the MODE of a keyspace stays as it is: create another one, and copy with "
                    "torc export and torc import");
        return;
    }
    if (!quorum && (o->read != 0 || o->write != 0)) {
        reply_error(c, "ERR READ and WRITE are for keyspaces of MODE quorum: %s is strong",
                    k->name);
        return;
    }
    struct cluster_command numbers = {
        .code = CLUSTER_QUORUM_ALTER,
        .quorum_alter = {.keyspace = k->id,
                         .epoch = k->epoch,
                         .replicas = (uint8_t)o->replicas,
                         .together = o->together,
                         .read = (uint8_t)o->read,
                         .write = (uint8_t)o->write,
                         .ttl_ms = keyspace_ttl_ms(o, k->ttl_ms)},
    };
    struct cluster_command command = {
        .code = CLUSTER_KEYSPACE_ALTER,
        .keyspace_alter = {.keyspace = k->id,
                           .epoch = k->epoch,
                           .replicas = (uint8_t)o->replicas,
                           .together = o->together,
                           .ttl_ms = keyspace_ttl_ms(o, k->ttl_ms)},
    };
    cluster_change(c, quorum ? &numbers : &command, NULL);
}

static void drop_in_cluster(struct call *c, const struct cluster_view *view)
{
    const struct cluster_keyspace *k = keyspace_find(c, view);
    if (k == NULL || !keyspace_may_drop(c, k->place))
        return;
    struct cluster_command command = {
        .code = CLUSTER_KEYSPACE_DROP,
        .keyspace_drop = {.keyspace = k->id, .epoch = k->epoch},
    };
    const struct flush_request record = flush_log_request(c, call_arg(c, 2));
    cluster_change_recorded(c, &command, &record);
}

void keyspace_cluster_change(struct call *c)
{
    struct keyspace_options o;
    const struct cluster_view *view = cluster_look(c);
    if (view == NULL)
        return;
    if (c->command->does == DO_keyspace_drop)
        drop_in_cluster(c, view);
    else if (!keyspace_options_take(c, &o))
        return;
    else if (c->command->does == DO_keyspace_alter)
        alter_in_cluster(c, view, &o);
    else
        create_in_cluster(c, &o);
}
