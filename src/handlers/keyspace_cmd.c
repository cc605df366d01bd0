/* KEYSPACE and SELECT: keyspaces with names, beside databases 0 to 15, which are always there.
 *
 * A node alone has them in its map (node/node.h), which changes while all shards are held; in a
 * cluster its log says what there is: a change is a command to it, whose answer ends the call. The
 * first one with a number of replicas of its own switches on the
 * feature that this is, so that no older node is asked for it.
 *
 * A connection uses one by its place (session->db) and knows it by the id that it was born with
 * (session->space): so who is in one that was dropped is told, also when another is in its place.
 * Nodes of a cluster hear of a change one after the other: what one that has not heard yet takes
 * for a keyspace that was dropped is gone with it. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/number.h"
#include "base/plural.h"
#include "cluster/cluster_homes.h"
#include "cluster/cluster_next.h"
#include "cluster/cluster_numbers.h"
#include "command/admin.h"
#include "command/admit.h"
#include "command/db_number.h"
#include "command/handlers.h"
#include "command/machine_history.h"
#include "command/permit.h"
#include "command/relay_ops.h"
#include "command/watch.h"
#include "handlers/cluster_change.h"
#include "route/reach.h"
#include "wire/version.h"

#define SHOWN_BYTES         64 /* of a name that is none */
#define FOLLOWS_MAX         3  /* replicas that may be wanted before there are members for them */

#define QUORUM_HISTORY_TEXT "NEEDSTRONG HISTORY is for strong keyspaces, not for MODE quorum"
#define REHOME_HISTORY_TEXT \
    "ERR PARTITIONS can't be changed while the keyspace has a history: set HISTORY 0 first"

static void use(struct call *c, unsigned db, uint32_t born)
{
    c->session->db = db;
    c->session->space = db < NODE_DBS ? 0 : born;
    reply_ok(c);
}

static bool is_number(unsigned db)
{
    return db < NODE_DBS;
}

static void reply_none(struct call *c, struct slice name)
{
    reply_error(c, "ERR there is no keyspace '%.*s': KEYSPACE LIST shows them",
                (int)(name.len < SHOWN_BYTES ? name.len : SHOWN_BYTES), (const char *)name.data);
}

/* The keyspace at argv[2]; replied when there is none. */
static const struct cluster_keyspace *find(struct call *c, const struct cluster_view *view)
{
    const struct cluster_keyspace *k = cluster_state_keyspace(view->state, call_arg(c, 2));
    if (k == NULL)
        reply_none(c, call_arg(c, 2));
    return k;
}

static int find_alone(struct call *c)
{
    int db = node_space_find(c->node, call_arg(c, 2));
    if (db < 0)
        reply_none(c, call_arg(c, 2));
    return db;
}

/* --- CREATE, ALTER, DROP --- */

struct options {
    int64_t replicas, read, write; /* 0: not said */
    int64_t ttl_s, history_s;      /* -1: not said */
    bool together, moded, quorum;  /* moded: MODE was said */
    bool partitioned, one, flush;  /* partitioned: PARTITIONS was said; one: with 1 */
    bool numbered;                 /* DB was said */
    uint16_t number;               /* 0: none */
    bool siblings;
};

/* Of two values none is surely the one that was meant. */
static bool is_repeated(struct call *c, int i, unsigned *inout_given)
{
    static const char *const names[] = {"REPLICAS",   "MODE",  "TTL", "TOGETHER", "READ",   "WRITE",
                                        "PARTITIONS", "FLUSH", "DB",  "SIBLINGS", "HISTORY"};
    for (unsigned n = 0; n < ARRAY_SIZE(names); n++) {
        if (!call_arg_is(c, i, names[n]))
            continue;
        if (*inout_given >> n & 1) {
            reply_error(c, "ERR %s is given twice", names[n]);
            return true;
        }
        *inout_given |= 1u << n;
    }
    return false;
}

static bool number_of_replicas(struct call *c, int i, const char *name, int64_t *ret_value)
{
    char text[80];
    snprintf(text, sizeof(text), "ERR %s is a number of replicas, from 1 to REPLICAS", name);
    return call_arg_range(c, i, 1, RING_REPLICAS_MAX, text, ret_value);
}

static bool parse_partitions(struct call *c, int i, struct options *o)
{
    o->partitioned = true;
    o->one = call_arg_is(c, i, "1");
    if (o->one || call_arg_is(c, i, "all"))
        return true;
    reply_error(c, "ERR PARTITIONS is 1 or ALL");
    return false;
}

static bool parse_number(struct call *c, int i, struct options *o)
{
    int64_t number = 0;
    if (!call_arg_is(c, i, "none") && (number_parse_i64(call_arg(c, i), &number) < 0 ||
                                       number < NODE_DBS || number > NODE_NUMBER_MAX)) {
        reply_error(c, "ERR DB is a number from %u to %u, or NONE", NODE_DBS, NODE_NUMBER_MAX);
        return false;
    }
    o->numbered = true;
    o->number = (uint16_t)number;
    return true;
}

static bool parse_options(struct call *c, struct options *o)
{
    unsigned given = 0;
    *o = (struct options){.ttl_s = -1, .history_s = -1};
    for (int i = 3; i < c->argc; i++) {
        bool more = i + 1 < c->argc;
        if (is_repeated(c, i, &given))
            return false;
        if (more && call_arg_is(c, i, "replicas")) {
            if (!call_arg_range(c, ++i, 1, RING_REPLICAS_MAX, NULL, &o->replicas))
                return false;
        } else if (more && call_arg_is(c, i, "read")) {
            if (!number_of_replicas(c, ++i, "READ", &o->read))
                return false;
        } else if (more && call_arg_is(c, i, "write")) {
            if (!number_of_replicas(c, ++i, "WRITE", &o->write))
                return false;
        } else if (more && call_arg_is(c, i, "mode") &&
                   (call_arg_is(c, i + 1, "strong") || call_arg_is(c, i + 1, "quorum"))) {
            o->quorum = call_arg_is(c, ++i, "quorum");
            o->moded = true;
        } else if (more && call_arg_is(c, i, "mode")) {
            reply_error(c, "ERR MODE is strong or quorum");
            return false;
        } else if (more && call_arg_is(c, i, "ttl")) {
            if (!call_arg_range(c, ++i, 0, NODE_SPACE_TTL_MS_MAX / 1000,
                                "ERR TTL is a number of seconds, 0 for none, 1000000000 at most",
                                &o->ttl_s))
                return false;
        } else if (more && call_arg_is(c, i, "history")) {
            if (!call_arg_range(c, ++i, 0, NODE_HISTORY_SECONDS_MAX,
                                "ERR HISTORY is a number of seconds, 0 for none, 366 days at most",
                                &o->history_s))
                return false;
        } else if (more && call_arg_is(c, i, "partitions")) {
            if (!parse_partitions(c, ++i, o))
                return false;
        } else if (more && call_arg_is(c, i, "db")) {
            if (!parse_number(c, ++i, o))
                return false;
        } else if (call_arg_is(c, i, "flush")) {
            o->flush = true;
        } else if (call_arg_is(c, i, "together")) {
            o->together = true;
        } else if (call_arg_is(c, i, "siblings")) {
            o->siblings = true;
        } else {
            reply_syntax_error(c);
            return false;
        }
    }
    return true;
}

static bool name_allowed(struct call *c)
{
    if (node_space_name_ok(call_arg(c, 2)))
        return true;
    reply_error(c, "ERR the name of a keyspace has 1 to %u letters, digits, . _ : and -",
                NODE_SPACE_NAME_BYTES_MAX);
    return false;
}

static uint64_t ttl_ms_of(const struct options *o, uint64_t otherwise)
{
    return o->ttl_s < 0 ? otherwise : (uint64_t)o->ttl_s * 1000;
}

static unsigned members_for_data(const struct cluster_view *view)
{
    unsigned count, eligible = 0;
    const struct ring_member *members = ring_map_members(cluster_state_map(view->state), &count);
    for (unsigned i = 0; i < count; i++)
        eligible += ring_member_eligible(&members[i]);
    return eligible;
}

/* Of a keyspace of MODE quorum that asks for no number: as many as keyspace 0 has, but not more
 * than there are members, and as many as READ and WRITE want. 0: the cluster's log says it. */
static uint8_t quorum_replicas(const struct call *c, const struct options *o)
{
    const struct cluster_view *view = c->shard->view;
    unsigned members = members_for_data(view);
    unsigned usual = ring_map_layer(cluster_state_map(view->state), 0)->replicas;
    bool fits = o->read <= (int64_t)members && o->write <= (int64_t)members;
    return (uint8_t)(o->replicas == 0 && members > 0 && members < usual && fits ? members
                                                                                : o->replicas);
}

static void history_in_cluster(struct call *c, const struct cluster_keyspace *k,
                               const struct options *o)
{
    const struct cluster_state *s = c->shard->view->state;
    if (o->history_s == 0 && !(cluster_state_features(s) >> WIRE_FEATURE_HISTORY & 1))
        reply_ok(c); /* there never was one, and older members do not know the command */
    else if (cluster_changeable(c))
        c->front->group->relay->history(c, k, (uint32_t)o->history_s);
}

static void history_behind_create(struct call *c, const struct cluster_result *result)
{
    const struct cluster_keyspace *k =
        cluster_state_keyspace(c->shard->view->state, call_arg(c, 2));
    struct options o;
    CHECK(parse_options(c, &o)); /* as before */
    if (k == NULL) {
        reply_error(c, "UNCERTAIN the keyspace was created, but has no history yet: run KEYSPACE "
                       "ALTER with HISTORY");
        return;
    }
    cluster_change_hand_on(c);
    c->front->group->relay->history(c, k, (uint32_t)o.history_s);
}

static cluster_then_fn *behind_create(const struct options *o)
{
    return o->history_s > 0 ? history_behind_create : NULL;
}

static struct cluster_command create_with_home(const struct call *c, const struct options *o)
{
    const struct cluster_state *s = c->shard->view->state;
    return (struct cluster_command){
        .code = CLUSTER_HOME_CREATE,
        .home_create = {.name = call_arg(c, 2),
                        .replicas = (uint8_t)o->replicas,
                        .ttl_ms = ttl_ms_of(o, 0),
                        .home = cluster_home_choose(
                            s, cluster_state_layer_for(s, (unsigned)o->replicas))},
    };
}

static struct cluster_command create_with_number(const struct call *c, const struct options *o)
{
    const struct cluster_state *s = c->shard->view->state;
    unsigned layer = cluster_state_layer_for(s, (unsigned)o->replicas);
    return (struct cluster_command){
        .code = CLUSTER_NUMBER_CREATE,
        .number_create = {.name = call_arg(c, 2),
                          .replicas = o->quorum ? quorum_replicas(c, o) : (uint8_t)o->replicas,
                          .read = (uint8_t)o->read,
                          .write = (uint8_t)o->write,
                          .ttl_ms = ttl_ms_of(o, 0),
                          .mode = o->quorum ? RING_QUORUM : RING_STRONG,
                          .home = o->one ? cluster_home_choose(s, layer) : SLOT_NO_HOME,
                          .number = o->number},
    };
}

static struct cluster_command create_with_siblings(const struct call *c, const struct options *o)
{
    return (struct cluster_command){
        .code = CLUSTER_SIBLINGS_CREATE,
        .siblings_create = {.name = call_arg(c, 2),
                            .replicas = quorum_replicas(c, o),
                            .read = (uint8_t)o->read,
                            .write = (uint8_t)o->write,
                            .ttl_ms = ttl_ms_of(o, 0),
                            .number = o->number},
    };
}

static struct cluster_command create_command(const struct call *c, const struct options *o)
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
                          .ttl_ms = ttl_ms_of(o, 0)},
    };
    struct cluster_command command = {
        .code = CLUSTER_KEYSPACE_CREATE,
        .keyspace_create = {.name = call_arg(c, 2),
                            .mode = RING_STRONG,
                            .replicas = (uint8_t)o->replicas,
                            .ttl_ms = ttl_ms_of(o, 0)},
    };
    return o->quorum ? quorum : command;
}

static void create(struct call *c, const struct options *o)
{
    const struct cluster_command command = create_command(c, o);
    cluster_change(c, &command, behind_create(o));
}

static void create_behind_feature(struct call *c, const struct cluster_result *result)
{
    struct options o;
    if (result->st < 0 && result->st != ST_EXISTS) { /* it is on by now */
        cluster_reply_refusal(c, 0, result);
        return;
    }
    CHECK(parse_options(c, &o)); /* as before */
    create(c, &o);
}

static void switch_on(struct call *c, uint8_t feature, cluster_then_fn *then)
{
    struct cluster_command command = {.code = CLUSTER_FEATURE, .feature = {.feature = feature}};
    cluster_change_judged(c, &command, then);
}

/* A keyspace of MODE QUORUM, or with a home, may need a layer of its own, too. A build that knows
 * the former's feature knows that of layers: so nothing is switched on in vain, for good. */
static void layers_behind_feature(struct call *c, const struct cluster_result *result)
{
    if (result->st < 0 && result->st != ST_EXISTS)
        cluster_reply_refusal(c, 0, result);
    else
        switch_on(c, WIRE_FEATURE_LAYERS, create_behind_feature);
}

static bool needs_layer(const struct cluster_view *view, const struct options *o)
{
    const struct ring_layer *first = ring_map_layer(cluster_state_map(view->state), 0);
    return o->quorum || (o->replicas != 0 && o->replicas != first->replicas);
}

static void create_in_cluster(struct call *c, const struct cluster_view *view,
                              const struct options *o)
{
    uint64_t features = cluster_state_features(view->state);
    bool layers = needs_layer(view, o) && !(features >> WIRE_FEATURE_LAYERS & 1);
    if (o->quorum && !(features >> WIRE_FEATURE_QUORUM & 1))
        switch_on(c, WIRE_FEATURE_QUORUM, layers_behind_feature);
    else if (o->one && !(features >> WIRE_FEATURE_HOMES & 1))
        switch_on(c, WIRE_FEATURE_HOMES, layers ? layers_behind_feature : create_behind_feature);
    else if (layers)
        switch_on(c, WIRE_FEATURE_LAYERS, create_behind_feature);
    else
        create(c, o);
}

/* ALTER ... PARTITIONS without FLUSH. st < 0: the keys could not be counted. */
static void reply_needs_flush(struct call *c, int st, uint64_t keys, uint64_t expiring)
{
    char number[48] = "";
    struct slice name = call_arg(c, 2);
    if (st == 0)
        snprintf(number, sizeof(number), " (%" PRIu64 " now)", keys);
    reply_error(c,
                "ERR changing PARTITIONS deletes all keys of keyspace %.*s%s: add FLUSH to do it",
                (int)name.len, (const char *)name.data, number);
}

/* The home after ALTER ... PARTITIONS. A keyspace that has one keeps it. */
static uint16_t home_after(const struct options *o, uint16_t home, uint16_t chosen)
{
    return !o->one ? SLOT_NO_HOME : home != SLOT_NO_HOME ? home : chosen;
}

static void rehome_in_cluster(struct call *c, const struct cluster_view *view,
                              const struct cluster_keyspace *k, const struct options *o)
{
    if (cluster_state_is_quorum(view->state, k->layer)) {
        reply_error(c, "ERR PARTITIONS is for strong keyspaces: %s is of MODE quorum", k->name);
    } else if (k->history != 0) {
        reply_error(c, REHOME_HISTORY_TEXT);
    } else if (!o->flush) {
        c->db = k->place;
        call_count(c, k->incarnation, reply_needs_flush);
    } else if (cluster_changeable(c)) {
        c->front->group->relay->rehome(
            c, k, home_after(o, k->home, cluster_home_choose(view->state, k->layer)));
    }
}

static bool may_number(struct call *c, unsigned db)
{
    if (is_number(db))
        reply_error(c, "ERR DB is for keyspaces with a name: databases 0 to %u keep their numbers",
                    NODE_DBS - 1);
    return !is_number(db);
}

static struct cluster_command renumber_command(const struct cluster_keyspace *k,
                                               const struct options *o)
{
    return (struct cluster_command){
        .code = CLUSTER_NUMBER_ALTER,
        .number_alter = {.keyspace = k->id, .epoch = k->epoch, .number = o->number},
    };
}

static void renumber_in_cluster(struct call *c, const struct cluster_keyspace *k,
                                const struct options *o)
{
    const struct cluster_command command = renumber_command(k, o);
    if (o->number == 0 && k->number == 0) /* older members may not know the command */
        reply_ok(c);
    else
        cluster_change(c, &command, NULL);
}

static void alter_in_cluster(struct call *c, const struct cluster_view *view,
                             const struct options *o)
{
    const struct cluster_keyspace *k = find(c, view);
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
                         .ttl_ms = ttl_ms_of(o, k->ttl_ms)},
    };
    struct cluster_command command = {
        .code = CLUSTER_KEYSPACE_ALTER,
        .keyspace_alter = {.keyspace = k->id,
                           .epoch = k->epoch,
                           .replicas = (uint8_t)o->replicas,
                           .together = o->together,
                           .ttl_ms = ttl_ms_of(o, k->ttl_ms)},
    };
    cluster_change(c, quorum ? &numbers : &command, NULL);
}

static bool may_drop(struct call *c, unsigned db)
{
    if (is_number(db))
        reply_error(c,
                    "ERR keyspaces 0 to %u can't be dropped, as SELECT uses them: flush it instead",
                    NODE_DBS - 1);
    return !is_number(db);
}

static void drop_in_cluster(struct call *c, const struct cluster_view *view)
{
    const struct cluster_keyspace *k = find(c, view);
    if (k == NULL || !may_drop(c, k->place))
        return;
    struct cluster_command command = {
        .code = CLUSTER_KEYSPACE_DROP,
        .keyspace_drop = {.keyspace = k->id, .epoch = k->epoch},
    };
    cluster_change(c, &command, NULL);
}

static bool options_of(struct call *c, struct options *o)
{
    bool alter = c->command->does == DO_keyspace_alter;
    if (!parse_options(c, o))
        return false;
    if (o->siblings && alter) {
        reply_error(c, "ERR SIBLINGS is fixed when a keyspace is created: create another one, and "
                       "copy with torc export and torc import");
        return false;
    }
    if (o->siblings && !o->quorum) {
        reply_error(c, "ERR SIBLINGS is for keyspaces of MODE quorum");
        return false;
    }
    bool numbers = o->read != 0 || o->write != 0;
    bool others = o->replicas != 0 || o->ttl_s >= 0 || numbers || o->moded;
    if ((alter ? !others && !o->partitioned && !o->numbered && o->history_s < 0 : o->together) ||
        (o->flush && !(alter && o->partitioned))) {
        reply_syntax_error(c);
        return false;
    }
    if (alter && o->history_s >= 0 && (others || o->partitioned || o->numbered || o->together)) {
        reply_error(c,
                    "ERR HISTORY can't be changed together with other options: use two commands");
        return false;
    }
    if (o->history_s > 0 && o->quorum) {
        reply_error(c, QUORUM_HISTORY_TEXT);
        return false;
    }
    if (alter && o->partitioned && (others || o->together)) {
        reply_error(
            c, "ERR PARTITIONS can't be changed together with other options: use two commands");
        return false;
    }
    if (alter && o->numbered && (others || o->partitioned || o->together)) {
        reply_error(c, "ERR DB can't be changed together with other options: use two commands");
        return false;
    }
    if (o->one && o->quorum) {
        reply_error(c, "ERR PARTITIONS 1 is for strong keyspaces, not for MODE quorum");
        return false;
    }
    if (!alter && numbers && !o->quorum) {
        reply_error(c, "ERR READ and WRITE are for keyspaces of MODE quorum");
        return false;
    }
    return true;
}

static void create_or_alter(struct call *c, const struct cluster_view *view,
                            const struct options *o)
{
    if (c->command->does == DO_keyspace_alter)
        alter_in_cluster(c, view, o);
    else
        create_in_cluster(c, view, o);
}

static void change_behind_numbers(struct call *c, const struct cluster_result *result)
{
    struct options o;
    if (result->st < 0 && result->st != ST_EXISTS) {
        cluster_reply_refusal(c, 0, result);
        return;
    }
    CHECK(parse_options(c, &o)); /* as before */
    create_or_alter(c, c->shard->view, &o);
}

static void change_with_numbers(struct call *c, const struct cluster_view *view,
                                const struct options *o)
{
    if (o->number != 0 && !(cluster_state_features(view->state) >> WIRE_FEATURE_NUMBERS & 1))
        switch_on(c, WIRE_FEATURE_NUMBERS, change_behind_numbers);
    else
        create_or_alter(c, view, o);
}

static void change_behind_siblings(struct call *c, const struct cluster_result *result)
{
    struct options o;
    if (result->st < 0 && result->st != ST_EXISTS) {
        cluster_reply_refusal(c, 0, result);
        return;
    }
    CHECK(parse_options(c, &o)); /* as before */
    change_with_numbers(c, c->shard->view, &o);
}

static bool try_on_copy(struct cluster_state *copy, const struct cluster_command *command,
                        struct cluster_result *ret_result)
{
    BUFFER_AUTO struct buffer bytes = {0};
    cluster_command_encode(&bytes, command);
    cluster_state_apply(copy, buffer_slice(&bytes), ret_result);
    return ret_result->st >= 0;
}

/* A feature stays on for good. So if the command needs one that is off, all steps are first tried
 * on a copy of the state, and a refusal there is the reply. `features` has a bit for each. */
static bool is_worth_features(struct call *c, const struct cluster_view *view, uint64_t features,
                              const struct cluster_command *command)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_state *copy;
    struct cluster_result result;
    uint64_t off = features & ~cluster_state_features(view->state);
    if (off == 0)
        return true;
    cluster_state_encode(&bytes, view->state);
    CHECK(cluster_state_decode(buffer_slice(&bytes), &copy) == 0);
    bool ok = true;
    for (int n = CLUSTER_FEATURES_MAX - 1; ok && n >= 0; n--) {
        const struct cluster_command on = {.code = CLUSTER_FEATURE,
                                           .feature = {.feature = (uint8_t)n}};
        ok = !(off >> n & 1) || try_on_copy(copy, &on, &result);
    }
    ok = ok && try_on_copy(copy, command, &result);
    cluster_state_free(copy);
    if (!ok)
        cluster_reply_refusal(c, 0, &result);
    return ok;
}

static bool may_create(struct call *c, const struct cluster_view *view, const struct options *o)
{
    if (!name_allowed(c) || (o->quorum && !cluster_quorum_allowed(c)))
        return false;
    const struct cluster_command command = create_command(c, o);
    uint64_t features = (uint64_t)o->siblings << WIRE_FEATURE_SIBLINGS |
                        (uint64_t)(o->number != 0) << WIRE_FEATURE_NUMBERS |
                        (uint64_t)o->one << WIRE_FEATURE_HOMES |
                        (uint64_t)o->quorum << WIRE_FEATURE_QUORUM |
                        (uint64_t)needs_layer(view, o) << WIRE_FEATURE_LAYERS;
    return is_worth_features(c, view, features, &command);
}

/* What is refused here switches no feature on. */
static bool may_begin(struct call *c, const struct cluster_view *view, const struct options *o)
{
    struct cluster_result result = {0};
    if (o->history_s > 0)
        result.st = cluster_feature_check(view->state, WIRE_FEATURE_HISTORY, &result);
    if (result.st != 0) {
        cluster_reply_refusal(c, 0, &result);
        return false;
    }
    if (c->command->does == DO_keyspace_create)
        return may_create(c, view, o);
    const struct cluster_keyspace *k = find(c, view);
    if (k != NULL && o->history_s >= 0 && cluster_state_is_quorum(view->state, k->layer)) {
        reply_error(c, QUORUM_HISTORY_TEXT);
        return false;
    }
    if (k == NULL || (o->numbered && !may_number(c, k->place)))
        return false;
    const struct cluster_command command = renumber_command(k, o);
    return o->number == 0 ||
           is_worth_features(c, view, UINT64_C(1) << WIRE_FEATURE_NUMBERS, &command);
}

static void change_in_cluster(struct call *c)
{
    struct options o;
    const struct cluster_view *view = cluster_look(c);
    if (view == NULL)
        return;
    if (c->command->does == DO_keyspace_drop)
        drop_in_cluster(c, view);
    else if (!options_of(c, &o) || !may_begin(c, view, &o))
        return;
    else if (o.siblings && !(cluster_state_features(view->state) >> WIRE_FEATURE_SIBLINGS & 1))
        switch_on(c, WIRE_FEATURE_SIBLINGS, change_behind_siblings); /* the newest feature first */
    else
        change_with_numbers(c, view, &o);
}

static bool options_alone(struct call *c, struct options *o)
{
    if (!options_of(c, o))
        return false;
    if (o->quorum || o->read != 0 || o->write != 0) {
        reply_error(c,
                    "ERR keyspaces of MODE quorum are for clusters, and this node is standalone. "
                    "JOIN host:port (the port of a node's peers) makes it part of one");
        return false;
    }
    if (o->replicas <= 1)
        return true;
    reply_error(c,
                "ERR %d replicas are more than a standalone node can hold. JOIN host:port (the "
                "port of a node's peers) makes it part of a cluster",
                (int)o->replicas);
    return false;
}

static bool ids_left(struct call *c)
{
    bool left = node_ids_left(c->node, 1);
    if (!left)
        reply_error(c, "ERR the ids of keyspaces are used up: restore a backup into a new node");
    return left;
}

/* SELECT takes names and numbers, so a name of digits and a number must not be two keyspaces.
 * db: the keyspace that is to get the number; -1: a new one. */
static bool number_is_free(struct call *c, int db, unsigned number)
{
    char digits[NUMBER_TEXT_MAX];
    if (number == 0)
        return true;
    int other = node_space_numbered(c->node, number);
    if (other < 0)
        other = node_space_find(c->node, slice_make(digits, number_format_u64(digits, number)));
    if (other < 0 || other == db)
        return true;
    reply_error(c, "ERR DB %u is keyspace %s: choose another number", number,
                c->node->keyspaces.name[other]);
    return false;
}

static bool name_is_free(struct call *c)
{
    int other = db_by_argument(c->shard, call_arg(c, 2));
    if (node_space_find(c->node, call_arg(c, 2)) >= 0)
        reply_error(c, "ERR the keyspace exists already");
    else if (other >= 0)
        reply_error(c, "ERR DB %u is keyspace %s: choose another name",
                    c->node->keyspaces.number[other], c->node->keyspaces.name[other]);
    else
        return true;
    return false;
}

/* The rows of a history need an id below ROW_KEYSPACE_IDS. */
static bool history_fits_alone(struct call *c, const struct options *o)
{
    uint64_t histories = (uint64_t)__builtin_popcountll(c->node->keyspaces.histories) + 1;
    if (o->history_s > 0 && !c->node->durable)
        reply_error(c, "ERR HISTORY needs persistence, and this node keeps nothing on disk");
    else if (o->history_s > 0 && c->node->keyspaces.next_id + UINT64_C(2) > ROW_KEYSPACE_IDS)
        reply_error(c, "ERR the ids of keyspaces are used up: restore a backup into a new node");
    else if (o->history_s >= 0 && /* for the gates and heads */
             !shard_has_room(c->shard, (histories + 1) * SHARD_WRITE_BYTES * c->node->partitions))
        reply_error(c, "%s", DISKFULL_TEXT);
    else
        return true;
    return false;
}

static void history_alone(struct call *c, unsigned db, const struct options *o)
{
    if (o->history_s >= 0 && o->history_s != c->node->keyspaces.history_seconds[db])
        machine_history_switch_alone(c->shard, db, (uint32_t)o->history_s);
    c->gate = c->shard->turn;
    reply_ok(c);
}

void cmd_keyspace_create(struct call *c)
{
    if (c->front->clustered) {
        change_in_cluster(c);
        return;
    }
    struct options o;
    if (!options_alone(c, &o) || !name_allowed(c) || !name_is_free(c) ||
        !number_is_free(c, -1, o.number) || !ids_left(c) || !history_fits_alone(c, &o))
        return;
    uint16_t home = o.one ? node_home_choose(c->node) : SLOT_NO_HOME;
    if (node_space_create(c->node, c->shard, call_arg(c, 2), ttl_ms_of(&o, 0), home, o.number) <
        0) {
        reply_error(c, "ERR there are %u keyspaces already", NODE_SPACES);
        return;
    }
    history_alone(c, (unsigned)node_space_find(c->node, call_arg(c, 2)), &o);
}

/* If a shard does not know its number of keys, they are counted once and the command runs again. */
static void needs_flush_alone(struct call *c, unsigned db)
{
    uint64_t sum = 0;
    int st = 0;
    c->count_keyspace = node_keyspace(c->node, db);
    for (unsigned i = 0; i < c->node->shards && st == 0; i++) {
        uint64_t keys = 0, expiring;
        st =
            engine_count_known(node_shard(c->node, i)->engine, c->count_keyspace, &keys, &expiring);
        sum += keys;
    }
    c->session->keys_counted = st < 0 && !c->session->keys_counted;
    if (c->session->keys_counted)
        c->status = ST_AGAIN;
    else
        reply_needs_flush(c, st, sum, 0);
}

static void rehome_alone(struct call *c, unsigned db, const struct options *o)
{
    if (c->node->keyspaces.history[db] != 0) {
        reply_error(c, REHOME_HISTORY_TEXT);
        return;
    }
    if (!o->flush) {
        needs_flush_alone(c, db);
        return;
    }
    if (!ids_left(c))
        return;
    watch_before_rehome(c, db);
    node_space_rehome(c->node, c->shard, db,
                      home_after(o, node_home(c->node, db), node_home_choose(c->node)));
    c->gate = c->shard->turn;
    reply_ok(c);
}

static void renumber_alone(struct call *c, unsigned db, const struct options *o)
{
    if (!may_number(c, db) || !number_is_free(c, (int)db, o->number))
        return;
    node_space_renumber(c->node, c->shard, db, o->number);
    c->gate = c->shard->turn;
    reply_ok(c);
}

void cmd_keyspace_alter(struct call *c)
{
    if (c->front->clustered) {
        change_in_cluster(c);
        return;
    }
    struct options o;
    int db = -1;
    if (!options_alone(c, &o) || (db = find_alone(c)) < 0)
        return;
    if (o.partitioned) {
        rehome_alone(c, (unsigned)db, &o);
        return;
    }
    if (o.numbered) {
        renumber_alone(c, (unsigned)db, &o);
        return;
    }
    if (o.history_s >= 0) {
        if (history_fits_alone(c, &o))
            history_alone(c, (unsigned)db, &o);
        return;
    }
    uint64_t now_ms = c->node->keyspaces.ttl_ms[db];
    if (ttl_ms_of(&o, now_ms) != now_ms) {
        node_space_ttl(c->node, c->shard, (unsigned)db, ttl_ms_of(&o, now_ms));
        c->gate = c->shard->turn;
    }
    reply_ok(c);
}

void cmd_keyspace_drop(struct call *c)
{
    if (c->front->clustered) {
        change_in_cluster(c);
        return;
    }
    int db = find_alone(c);
    if (db < 0 || !may_drop(c, (unsigned)db))
        return;
    watch_before_change(c, (unsigned)db, (unsigned)db);
    node_space_drop(c->node, c->shard, (unsigned)db);
    c->gate = c->shard->turn;
    reply_ok(c);
}

/* --- LIST, INFO, USE, SELECT --- */

struct info {
    const char *name;
    uint64_t id, incarnation, ttl_ms;
    unsigned wanted, possible;
    uint32_t history_s;
    uint16_t home, number;
    struct cluster_numbers numbers; /* replicas 0: it is strong */
};

static const char *mode_of(const struct info *info)
{
    return info->numbers.replicas != 0 ? "quorum" : "strong";
}

static struct info of_node(const struct node *node, unsigned db, char number[4])
{
    const struct node_keyspaces *k = &node->keyspaces;
    return (struct info){.name = node_space_name(node, db, number),
                         .id = is_number(db) ? CLUSTER_KEYSPACE_ZERO + db : k->born[db],
                         .incarnation = k->id[db],
                         .ttl_ms = k->ttl_ms[db],
                         .home = k->home[db],
                         .number = k->number[db],
                         .history_s = k->history_seconds[db],
                         .wanted = 1,
                         .possible = 1};
}

static struct info of_cluster(const struct cluster_view *view, const struct cluster_keyspace *k)
{
    const struct ring_layer *layer = ring_map_layer(cluster_state_map(view->state), k->layer);
    return (struct info){.name = k->name,
                         .id = k->id,
                         .incarnation = k->incarnation,
                         .ttl_ms = k->ttl_ms,
                         .home = k->home,
                         .number = k->number,
                         .history_s = k->history_seconds,
                         .wanted = layer == NULL ? 0 : layer->replicas,
                         .possible = cluster_look_wanted(view, k->layer),
                         .numbers = cluster_numbers(view->state, k)};
}

/* Of a strong keyspace there are none. */
static void reply_number(struct call *c, const char *name, unsigned number)
{
    reply_text(c, name);
    if (number != 0)
        reply_int(c, number);
    else
        reply_null(c);
}

/* Only a keyspace with a given number, siblings, a history or a home has these fields. */
static unsigned optional_fields(const struct info *info)
{
    return (info->number != 0) + info->numbers.siblings + (info->history_s != 0) +
           (info->home != SLOT_NO_HOME ? 2 : 0);
}

static void reply_optional(struct call *c, const struct info *info)
{
    if (info->number != 0)
        reply_field_int(c, "db", info->number);
    if (info->numbers.siblings)
        reply_field_int(c, "siblings", 1);
    if (info->history_s != 0)
        reply_field_int(c, "history", info->history_s);
    if (info->home == SLOT_NO_HOME)
        return;
    reply_field_int(c, "partitions", 1);
    reply_field_int(c, "home", slot_home_partition(info->home));
}

/* DETAILS, or the name alone. */
static void reply_listed(struct call *c, const struct info *info)
{
    if (c->argc == 2) {
        reply_text(c, info->name);
        return;
    }
    reply_map(c, 6 + optional_fields(info));
    reply_field(c, "name", info->name);
    reply_field(c, "mode", mode_of(info));
    reply_field_int(c, "replicas", info->wanted);
    reply_number(c, "read", info->numbers.read);
    reply_number(c, "write", info->numbers.write);
    reply_field_int(c, "ttl", (int64_t)info->ttl_ms / 1000);
    reply_optional(c, info);
}

static void list_alone(struct call *c)
{
    unsigned count = 0;
    for (unsigned db = 0; db < NODE_SPACES; db++)
        count += node_space_there(c->node, db);
    reply_array(c, count);
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        char number[4];
        if (!node_space_there(c->node, db))
            continue;
        struct info info = of_node(c->node, db, number);
        reply_listed(c, &info);
    }
}

void cmd_keyspace_list(struct call *c)
{
    if (c->argc > 3 || (c->argc == 3 && !call_arg_is(c, 2, "details"))) {
        reply_syntax_error(c);
        return;
    }
    if (!cluster_look_clustered(c)) {
        list_alone(c);
        return;
    }
    const struct cluster_view *view = cluster_look(c);
    if (view == NULL)
        return;
    unsigned count;
    const struct cluster_keyspace *list = cluster_state_keyspaces(view->state, &count);
    reply_array(c, count);
    for (unsigned i = 0; i < count; i++) {
        struct info info = of_cluster(view, &list[i]);
        reply_listed(c, &info);
    }
}

static void reply_info(struct call *c, const struct info *info, uint64_t keys)
{
    bool quorum = info->numbers.replicas != 0;
    reply_map(c, (quorum ? 11 : 8) + optional_fields(info));
    reply_field(c, "name", info->name);
    reply_field_int(c, "id", (int64_t)info->id);
    reply_field_int(c, "incarnation", (int64_t)info->incarnation);
    reply_field(c, "mode", mode_of(info));
    reply_field_int(c, "replicas_wanted", info->wanted);
    reply_field_int(c, "replicas_possible", info->possible);
    reply_field_int(c, "ttl", (int64_t)info->ttl_ms / 1000);
    reply_field_int(c, "keys", (int64_t)keys);
    reply_optional(c, info);
    if (!quorum)
        return;
    char promise[CLUSTER_PROMISE_BYTES];
    cluster_numbers_promise(&info->numbers, promise);
    reply_field_int(c, "read", info->numbers.read);
    reply_field_int(c, "write", info->numbers.write);
    reply_field(c, "promise", promise);
}

static void info_alone(struct call *c, uint64_t keys)
{
    int db = find_alone(c); /* it may have been dropped while it was counted */
    char number[4];
    if (db < 0)
        return;
    struct info info = of_node(c->node, (unsigned)db, number);
    reply_info(c, &info, keys);
}

static void info_in_cluster(struct call *c, uint64_t keys)
{
    const struct cluster_view *view = cluster_look(c);
    const struct cluster_keyspace *k = view == NULL ? NULL : find(c, view);
    if (k == NULL)
        return;
    struct info info = of_cluster(view, k);
    reply_info(c, &info, keys);
}

static void on_counted(struct call *c, int st, uint64_t keys, uint64_t expiring)
{
    if (st < 0)
        reply_scan_error(c, st);
    else if (cluster_look_clustered(c))
        info_in_cluster(c, keys);
    else
        info_alone(c, keys);
}

void cmd_keyspace_info(struct call *c)
{
    int db;
    if (cluster_look_clustered(c)) {
        const struct cluster_view *view = cluster_look(c);
        const struct cluster_keyspace *k = view == NULL ? NULL : find(c, view);
        db = k == NULL ? -1 : k->place;
    } else {
        db = find_alone(c);
    }
    if (db < 0)
        return;
    c->db = (unsigned)db; /* whose keys are counted, as far as one replica knows */
    c->level = CLUSTER_LEVEL_ONE;
    call_count(c, node_keyspace(c->node, c->db), on_counted);
}

void cmd_keyspace_use(struct call *c)
{
    if (!cluster_look_clustered(c)) {
        int db = find_alone(c);
        if (db >= 0)
            use(c, (unsigned)db, c->node->keyspaces.born[db]);
        return;
    }
    const struct cluster_view *view = cluster_look(c);
    const struct cluster_keyspace *k = view == NULL ? NULL : find(c, view);
    if (k != NULL)
        use(c, k->place, k->id);
}

/* Some libraries go on in database 0 after a failed SELECT. So when this node can't know yet which
 * keyspaces exist, it also closes the connection, and they try again. */
static bool knows_keyspaces(struct call *c)
{
    if (node_loading(c->node))
        reply_error(c, LOADING_TEXT);
    else if (!cluster_look_clustered(c) || cluster_look(c) != NULL)
        return true;
    c->session->closing = true;
    return false;
}

/* A user that may not run KEYSPACE USE reaches only keyspaces with a number. */
static bool may_use_names(struct call *c)
{
    const struct slice argv[] = {slice_str("keyspace"), slice_str("use"), call_arg(c, 1)};
    char error[PERMIT_TEXT_BYTES];
    if (permit_command(c->session, command_resolve(argv, ARRAY_SIZE(argv)), argv, ARRAY_SIZE(argv),
                       error))
        return true;
    reply_error(c, "%s", error);
    return false;
}

static uint32_t born_of(const struct call *c, unsigned db)
{
    if (is_number(db))
        return 0;
    return cluster_look_clustered(c) ? cluster_view_db(c->shard->view, db)->id
                                     : c->node->keyspaces.born[db];
}

/* EXEC has planned its keys by numbers alone: multi_spaces_follow(). */
void cmd_select(struct call *c)
{
    int64_t number;
    bool named = db_selects_named(c);
    if (named && !knows_keyspaces(c))
        return;
    int db = db_by_argument(c->shard, call_arg(c, 1));
    if (db < 0 && named && !c->in_exec) {
        db = db_by_name(c->shard, call_arg(c, 1));
        if (db >= 0 && !may_use_names(c))
            return;
    }
    if (db >= 0)
        use(c, (unsigned)db, born_of(c, (unsigned)db));
    else if (call_arg_range(c, 1, INT32_MIN, INT32_MAX, NULL, &number))
        reply_error(c, DB_RANGE_TEXT);
}

void cmd_keyspace_help(struct call *c)
{
    reply_help(c);
}
