/* CLUSTER PLAN: what a change would move, before anybody makes it.
 *
 * The change is made on a copy of the cluster's state by the command that would be proposed, so
 * what would be refused is refused here, in the same words; then the moves are planned on it. Bytes
 * are what those who lead the partitions said of their size (cluster/driver/cluster_sizes.c).
 *
 * A plan needs no majority of the cluster log: it is made from what this node knows. `obstacle`
 * says why the change could not be made at present. Without one, `waiting` counts the moves that
 * would wait for a dead member. */
#include <inttypes.h>
#include <stdio.h>

#include "admin/cluster_change.h"
#include "base/mem.h"
#include "call/handlers.h"
#include "cluster/state/cluster_dead.h"
#include "cluster/state/cluster_next.h"
#include "cluster/state/cluster_setting.h"
#include "cluster/status/cluster_waiting.h"
#include "node/node.h"
#include "ring/plan.h"

#define NEW_NODES_MAX 64 /* of one PLAN JOIN */

/* A member that may come: with an id that nobody has. */
static uint64_t fresh_id(const struct cluster_state *s, uint64_t from)
{
    const struct ring_map *map = cluster_state_map(s);
    while (from == 0 || ring_map_member(map, from) != NULL || ring_map_removed(map, from))
        from++;
    return from;
}

static bool apply(struct call *c, struct cluster_state *s, const struct cluster_command *command)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_result result;
    cluster_command_encode(&bytes, command);
    cluster_state_apply(s, buffer_slice(&bytes), &result);
    if (result.st < 0)
        cluster_reply_refusal(c, 0, &result);
    return result.st == 0;
}

/* --- the changes --- */

static void reply_usage(struct call *c)
{
    reply_error(c, "ERR what is to be planned: JOIN [ZONE zone] [WEIGHT hundredths] [COUNT nodes], "
                   "LEAVE node, REMOVE node, WEIGHT node hundredths or ZONE node zone");
}

struct joiner {
    int64_t count, weight;
    struct slice zone;
};

static bool parse_join(struct call *c, struct joiner *j)
{
    *j = (struct joiner){.count = 1, .weight = RING_WEIGHT_ONE, .zone = slice_str("")};
    for (int i = 3; i < c->argc; i += 2) {
        bool good = i + 1 < c->argc;
        if (good && call_arg_is(c, i, "zone")) {
            if (!cluster_zone_arg(c, i + 1))
                return false;
            j->zone = call_arg(c, i + 1);
        } else if (good && call_arg_is(c, i, "weight")) {
            if (!call_arg_range(c, i + 1, 0, RING_WEIGHT_MAX, NULL, &j->weight))
                return false;
        } else if (good && call_arg_is(c, i, "count")) {
            if (!call_arg_range(c, i + 1, 1, NEW_NODES_MAX, NULL, &j->count))
                return false;
        } else {
            reply_usage(c);
            return false;
        }
    }
    return true;
}

/* As many new members as asked for, of the versions that all members speak. */
static bool change_join(struct call *c, struct cluster_state *s)
{
    struct joiner j;
    uint64_t id = 0;
    if (!parse_join(c, &j))
        return false;
    for (int64_t i = 0; i < j.count; i++) {
        char name[24];
        snprintf(name, sizeof(name), "new-%" PRId64, i + 1);
        id = fresh_id(s, id + 1);
        uint16_t version = cluster_state_version(s);
        struct cluster_command add = {
            .code = CLUSTER_ADD,
            .add = {.node = id,
                    .name = slice_str(name),
                    .host = slice_str("new"),
                    .zone = j.zone,
                    .weight = (uint16_t)j.weight,
                    .version_min = version,
                    .version_max = version,
                    .features = cluster_state_features(s)},
        };
        if (!apply(c, s, &add))
            return false;
    }
    return true;
}

static bool change_mark(struct call *c, struct cluster_state *s, const struct ring_member *m,
                        enum ring_state state)
{
    if (c->argc != 4) {
        reply_usage(c);
        return false;
    }
    if (m->state == state) /* it happens already: the plan is what is left of it */
        return true;
    struct cluster_command command = {.code = CLUSTER_MARK,
                                      .mark = {.node = m->id, .state = (uint8_t)state}};
    return apply(c, s, &command);
}

static bool change_weight(struct call *c, struct cluster_state *s, const struct ring_member *m)
{
    int64_t weight;
    if (c->argc != 5) {
        reply_usage(c);
        return false;
    }
    if (!call_arg_range(c, 4, 0, RING_WEIGHT_MAX, NULL, &weight))
        return false;
    struct cluster_command command = {.code = CLUSTER_WEIGHT,
                                      .weight = {.node = m->id, .weight = (uint16_t)weight}};
    return apply(c, s, &command);
}

static bool change_zone(struct call *c, struct cluster_state *s, const struct ring_member *m)
{
    if (c->argc != 5) {
        reply_usage(c);
        return false;
    }
    if (!cluster_zone_arg(c, 4))
        return false;
    struct cluster_command command = {.code = CLUSTER_ZONE,
                                      .zone = {.node = m->id, .zone = call_arg(c, 4)}};
    return apply(c, s, &command);
}

static bool change(struct call *c, const struct cluster_view *view, struct cluster_state *s)
{
    if (call_arg_is(c, 2, "join"))
        return change_join(c, s);
    bool leave = call_arg_is(c, 2, "leave"), remove = call_arg_is(c, 2, "remove");
    bool weight = call_arg_is(c, 2, "weight"), zone = call_arg_is(c, 2, "zone");
    if ((!leave && !remove && !weight && !zone) || c->argc < 4) {
        reply_usage(c);
        return false;
    }
    const struct ring_member *m = cluster_look_named(c, view, 3);
    if (m == NULL)
        return false;
    if (weight)
        return change_weight(c, s, m);
    if (zone)
        return change_zone(c, s, m);
    return change_mark(c, s, m, leave ? RING_LEAVING : RING_REMOVING);
}

/* --- the reply --- */

static const char *name_in(const struct cluster_state *s, uint64_t node)
{
    const struct cluster_member *m = cluster_state_member(s, node);
    return m == NULL ? "" : m->name;
}

static void reply_flows(struct call *c, const struct cluster_state *s, const struct ring_plan *plan)
{
    reply_text(c, "flows");
    reply_array(c, plan->flow_count);
    for (unsigned i = 0; i < plan->flow_count; i++) {
        reply_map(c, 4);
        reply_field(c, "from", name_in(s, plan->flows[i].from));
        reply_field(c, "to", name_in(s, plan->flows[i].to));
        reply_field_int(c, "partitions", plan->flows[i].partitions);
        reply_field_int(c, "bytes", (int64_t)plan->flows[i].bytes);
    }
}

/* `risks`: as the map of `now` has its members. */
static void reply_fates(struct call *c, const struct cluster_state *now,
                        const struct cluster_state *s, const struct ring_plan *plan,
                        const struct cluster_risk *risks)
{
    unsigned count;
    const struct ring_member *members = ring_map_members(cluster_state_map(now), &count);
    const struct ring_member *all = ring_map_members(cluster_state_map(s), &count);
    MEM_AUTO const struct ring_member **sorted = cluster_look_sorted(s, &count);
    reply_text(c, "members");
    reply_array(c, count);
    for (unsigned i = 0; i < count; i++) {
        const struct ring_member *m = sorted[i];
        const struct ring_fate *f = &plan->fates[m - all];
        const struct ring_member *was = ring_map_member(cluster_state_map(now), f->id);
        bool fatal = was != NULL && !cluster_risk_none(&risks[was - members]);
        reply_map(c, 10);
        reply_field(c, "name", name_in(s, f->id));
        reply_field(c, "zone", m->zone);
        reply_field_int(c, "replicas_before", f->replicas_before);
        reply_field_int(c, "replicas_after", f->replicas_after);
        reply_field_int(c, "bytes_in", (int64_t)f->bytes_in);
        reply_field_int(c, "bytes_out", (int64_t)f->bytes_out);
        reply_field_bool(c, "fatal_before", fatal);
        /* Where something has no majority then, no failure is harmless. */
        reply_field_bool(c, "fatal_after", f->fatal_after || plan->lost_after > 0);
        reply_field_bool(c, "zone_fatal_before", f->zone_fatal_before);
        reply_field_bool(c, "zone_fatal_after", f->zone_fatal_after);
    }
}

static unsigned count_fewer(const struct cluster_state *s, unsigned layer,
                            const struct placement_row *rows)
{
    const struct ring_map *map = cluster_state_map(s);
    unsigned fewer = 0;
    for (unsigned i = 0; i < ring_map_partitions(map); i++)
        fewer += rows[i].count < ring_map_layer(map, layer)->replicas;
    return fewer;
}

/* Those that take no writes now. Returns how many. */
static unsigned find_failed(const struct cluster_facts *f, uint64_t *nodes)
{
    unsigned count, failed = 0;
    const struct ring_member *members = ring_map_members(cluster_state_map(f->view->state), &count);
    for (unsigned i = 0; i < count; i++) {
        if (!cluster_acks(f, members[i].id) || cluster_disk_full(f, members[i].id))
            nodes[failed++] = members[i].id;
    }
    return failed;
}

/* Of all layers that keyspaces use, one behind the other. false: nobody would hold the data. */
static bool plan_all(const struct call *c, const struct cluster_state *now,
                     const struct cluster_state *s, struct ring_plan *ret_plan, unsigned *ret_fewer,
                     struct cluster_waiting *waiting)
{
    unsigned partitions = ring_map_partitions(cluster_state_map(s)), used = cluster_state_layers(s);
    MEM_AUTO struct placement_row *rows = mem_alloc(partitions * sizeof(*rows));
    MEM_AUTO uint64_t *bytes = mem_alloc(partitions * sizeof(*bytes));
    MEM_AUTO uint64_t *failed = mem_alloc(RING_MEMBERS_MAX * sizeof(*failed));
    struct cluster_facts facts = cluster_look_risky(c);
    struct ring_dead dead = cluster_look_dead(facts.view);
    struct ring_plan_input input = {
        .map = cluster_state_map(s),
        .now = cluster_state_map(now),
        .rows = rows,
        .partition_bytes = bytes,
        .node_bytes_per_s = cluster_setting(now, CLUSTER_SETTING_MOVE_RATE_BYTES),
        .failed = failed,
        .failed_count = find_failed(&facts, failed),
    };
    *ret_fewer = 0;
    for (unsigned layer = 0; layer < ring_map_layers(cluster_state_map(s)); layer++) {
        struct ring_plan plan;
        if (!(used >> layer & 1))
            continue;
        if (!cluster_next_rows(s, dead, layer, rows))
            return false; /* the same of the first one */
        for (unsigned p = 0; p < partitions; p++)
            bytes[p] = cluster_look_bytes(c, slot_place(layer, p, partitions));
        input.layer = layer;
        ring_plan(&input, &plan);
        for (unsigned i = 0; i < plan.move_count; i++)
            cluster_waiting_add(waiting, cluster_dead_wait(s, dead, layer, &plan.moves[i]).node);
        *ret_fewer += count_fewer(s, layer, rows);
        if (layer == 0)
            *ret_plan = plan; /* keyspace 0 is always there */
        else
            ring_plan_add(ret_plan, &plan);
    }
    return true;
}

static void reply_plan(struct call *c, const struct cluster_state *now,
                       const struct cluster_state *s)
{
    struct ring_plan plan;
    struct cluster_waiting waiting = {0};
    unsigned fewer;
    if (!plan_all(c, now, s, &plan, &fewer, &waiting)) {
        reply_error(c, "ERR no member would be left to hold the data");
        return;
    }
    struct cluster_facts facts = cluster_look_risky(c);
    MEM_AUTO struct cluster_risk *risks = mem_alloc(RING_MEMBERS_MAX * sizeof(*risks));
    cluster_risks(&facts, risks);
    char obstacle[CLUSTER_OBSTACLE_BYTES];
    if (cluster_obstacle(c, obstacle))
        waiting.moves = 0;
    reply_map(c, 14 + cluster_waiting_fields(&waiting));
    reply_field_int(c, "moves", plan.move_count);
    reply_field_int(c, "replicas_copied", plan.replicas);
    reply_field_int(c, "bytes", (int64_t)plan.bytes);
    reply_field_int(c, "bytes_per_s",
                    (int64_t)cluster_setting(now, CLUSTER_SETTING_MOVE_RATE_BYTES));
    reply_field_int(c, "seconds", (int64_t)plan.seconds);
    reply_field_int(c, "survives_before", plan.survives_before);
    reply_field_int(c, "survives_meanwhile", plan.survives_meanwhile);
    reply_field_int(c, "survives_after", plan.survives_after);
    reply_field_int(c, "lost_before", plan.lost_before);
    reply_field_int(c, "lost_after", plan.lost_after);
    reply_field_int(c, "under_replicated_after", fewer);
    reply_flows(c, s, &plan);
    reply_fates(c, now, s, &plan, risks);
    reply_field(c, "obstacle", obstacle);
    cluster_waiting_reply(&waiting, facts.view, c->reply);
    ring_plan_done(&plan);
}

void cmd_cluster_plan(struct call *c)
{
    const struct cluster_view *view = cluster_look(c);
    if (view == NULL)
        return;
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_state *copy;
    cluster_state_encode(&bytes, view->state);
    CHECK(cluster_state_decode(buffer_slice(&bytes), &copy) == 0);
    if (change(c, view, copy))
        reply_plan(c, view->state, copy);
    cluster_state_free(copy);
}
