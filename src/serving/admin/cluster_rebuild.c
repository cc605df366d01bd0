/* CLUSTER REBUILD [node ...] [FORCE]: partitions that have no majority without these nodes continue
 * with their surviving replicas, and the nodes are removed (cluster/state/cluster_rebuild.h).
 *
 * Without FORCE it only lists what would be rebuilt and what may be lost; the nodes default to the
 * unreachable ones. FORCE needs the names, and is refused while any of these nodes may be alive. */
#include <stdio.h>

#include "admin/cluster_change.h"
#include "base/plural.h"
#include "call/handlers.h"
#include "cluster/status/cluster_outlook.h"
#include "ring/slot.h"
#include "wire/version.h"

#define FEATURE (UINT64_C(1) << WIRE_FEATURE_REBUILD)

static bool is_forced(struct call *c)
{
    return c->argc > 2 && call_arg_is(c, c->argc - 1, "force");
}

/* Returns false after an error reply. */
static bool parse(struct call *c, const struct cluster_view *view, struct cluster_nodes *ret_lost)
{
    struct cluster_nodes lost = {0};
    int end = c->argc - is_forced(c);
    if (end == 2 && is_forced(c)) {
        reply_error(c, "ERR name the nodes that are gone for good: CLUSTER REBUILD lists them");
        return false;
    }
    if (end - 2 > (int)RING_REPLICAS_MAX) {
        reply_error(c, "ERR name up to %u nodes at a time", RING_REPLICAS_MAX);
        return false;
    }
    for (int i = 2; i < end; i++) {
        const struct ring_member *m = cluster_look_called(c, view, call_arg(c, i));
        if (m == NULL)
            return false;
        if (!cluster_nodes_has(&lost, m->id))
            lost.list[lost.count++] = m->id;
    }
    struct cluster_facts facts = cluster_look_facts(c);
    *ret_lost = end == 2 ? cluster_outlook_unreachable(&facts) : lost;
    return true;
}

/* --- listing --- */

/* Counts the partitions for each enum cluster_loss. */
static void count_losses(const struct cluster_facts *f, const struct cluster_nodes *lost,
                         unsigned counts[CLUSTER_LOSS_ALL + 1])
{
    struct ring_set survivors;
    for (unsigned place = 0; place < cluster_view_places(f->view); place++)
        counts[cluster_outlook_loss(f, lost, place, &survivors)]++;
}

static void reply_keyspaces(struct call *c, const struct cluster_view *view, unsigned layer)
{
    unsigned count, in_layer = 0;
    const struct cluster_keyspace *all = cluster_state_keyspaces(view->state, &count);
    for (unsigned i = 0; i < count; i++)
        in_layer += all[i].layer == layer;
    reply_array(c, in_layer);
    for (unsigned i = 0; i < count; i++) {
        if (all[i].layer == layer)
            reply_text(c, all[i].name);
    }
}

static void reply_partition(struct call *c, const struct cluster_view *view, unsigned place,
                            enum cluster_loss loss, const struct ring_set *survivors)
{
    static const char *const losses[] = {[CLUSTER_LOSS_NOTHING] = "nothing",
                                         [CLUSTER_LOSS_WEAK] = "writes below the default level",
                                         [CLUSTER_LOSS_LATEST] = "latest writes",
                                         [CLUSTER_LOSS_UNCOPIED] = "what a move has not copied",
                                         [CLUSTER_LOSS_WIPED] = "everything",
                                         [CLUSTER_LOSS_ALL] = "everything"};
    char slots[24];
    unsigned partitions = c->node->partitions, each = SLOT_COUNT / partitions;
    unsigned first = slot_place_partition(place, partitions) * each;
    snprintf(slots, sizeof(slots), "%u-%u", first, first + each - 1);
    reply_map(c, 5);
    reply_field_int(c, "partition", place);
    reply_text(c, "keyspaces");
    reply_keyspaces(c, view, slot_place_layer(place, partitions));
    reply_field(c, "slots", slots);
    reply_text(c, "survivors");
    reply_array(c, survivors->count);
    for (unsigned i = 0; i < survivors->count; i++)
        reply_text(c, cluster_look_name(view, survivors->list[i].node));
    reply_field(c, "may_lose", losses[loss]);
}

static void append_next(struct call *c, const struct cluster_view *view,
                        const struct cluster_nodes *lost, const unsigned *counts,
                        struct buffer *out)
{
    char obstacle[CLUSTER_OBSTACLE_BYTES];
    if (cluster_obstacle(c, obstacle)) {
        buffer_printf(out, "no rebuild is possible: %s", obstacle);
    } else if (counts[CLUSTER_LOSS_ALL] > 0) {
        buffer_printf(
            out,
            "start these nodes again if you can. No replica survives of %u %s: CLUSTER ACCEPTLOSS "
            "ALL lists the loss, and a rebuild is refused until it is accepted",
            COUNTED(counts[CLUSTER_LOSS_ALL], "partition", "partitions"));
    } else if (counts[CLUSTER_LOSS_UNTOUCHED] == cluster_view_places(view)) {
        buffer_append_str(out,
                          "no partition needs a rebuild: each keeps a majority. CLUSTER REMOVE "
                          "removes a node that is gone for good");
    } else {
        buffer_append_str(out,
                          "start these nodes again if you can. If they are gone for good, make "
                          "sure that they are stopped, not just cut off. Then CLUSTER REBUILD");
        for (unsigned i = 0; i < lost->count; i++)
            buffer_printf(out, " %s", cluster_look_name(view, lost->list[i]));
        buffer_append_str(out, " FORCE rebuilds the partitions and removes the nodes");
    }
    buffer_append_u8(out, 0);
}

static void list(struct call *c, const struct cluster_view *view, const struct cluster_nodes *lost)
{
    BUFFER_AUTO struct buffer next = {0};
    unsigned counts[CLUSTER_LOSS_ALL + 1] = {0};
    struct cluster_facts facts = cluster_look_facts(c);
    count_losses(&facts, lost, counts);
    append_next(c, view, lost, counts, &next);
    reply_map(c, 3);
    reply_text(c, "nodes");
    reply_array(c, lost->count);
    for (unsigned i = 0; i < lost->count; i++)
        reply_text(c, cluster_look_name(view, lost->list[i]));
    reply_text(c, "partitions");
    reply_array(c, cluster_view_places(view) - counts[CLUSTER_LOSS_UNTOUCHED]);
    for (unsigned place = 0; place < cluster_view_places(view); place++) {
        struct ring_set survivors;
        enum cluster_loss loss = cluster_outlook_loss(&facts, lost, place, &survivors);
        if (loss != CLUSTER_LOSS_UNTOUCHED)
            reply_partition(c, view, place, loss, &survivors);
    }
    reply_field(c, "next", (const char *)next.data);
}

/* --- FORCE --- */

static void force(struct call *c);

/* Returns false after an error reply. */
static bool may_force(struct call *c, const struct cluster_view *view,
                      const struct cluster_nodes *lost)
{
    BUFFER_AUTO struct buffer next = {0};
    unsigned counts[CLUSTER_LOSS_ALL + 1] = {0};
    for (unsigned i = 0; i < lost->count; i++) {
        enum cluster_reach how = cluster_look_how(view, lost->list[i]);
        if (how != CLUSTER_ALIVE && how != CLUSTER_SUSPECT)
            continue;
        reply_error(c,
                    "ERR node %s is alive, or died only seconds ago: stop it, and try again when "
                    "CLUSTER STATUS shows it as dead",
                    cluster_look_name(view, lost->list[i]));
        return false;
    }
    if (!cluster_changeable(c))
        return false;
    struct cluster_facts facts = cluster_look_facts(c);
    count_losses(&facts, lost, counts);
    if (counts[CLUSTER_LOSS_ALL] == 0 && counts[CLUSTER_LOSS_UNTOUCHED] < cluster_view_places(view))
        return true;
    append_next(c, view, lost, counts, &next);
    reply_error(c, "ERR nothing was changed: %s", (const char *)next.data);
    return false;
}

static void stepped(struct call *c, const struct cluster_result *result)
{
    if (result->st < 0 && result->st != ST_EXISTS) /* ST_EXISTS: the feature is already on */
        cluster_reply_refusal(c, 0, result);
    else if (cluster_state_epoch(c->shard->view->state) < result->epoch)
        reply_error(c, "TRYAGAIN this node lags behind the cluster log: nothing was rebuilt");
    else
        force(c);
}

/* Builds the next command needed to switch the feature on. A dead node can't be upgraded, so the
 * log records that it supports the feature; if its older build returns, it finds the feature on and
 * exits. Returns false after an error reply if a live member needs an upgrade. */
static bool feature_step(struct call *c, const struct cluster_view *view,
                         const struct cluster_nodes *lost, struct cluster_command *ret_command)
{
    unsigned count;
    const struct cluster_member *members = cluster_state_members(view->state, &count);
    struct cluster_command command = {.code = CLUSTER_FEATURE,
                                      .feature = {.feature = WIRE_FEATURE_REBUILD}};
    for (unsigned i = 0; i < count; i++) {
        const struct cluster_member *m = &members[i];
        const struct ring_member *at = ring_map_member(cluster_state_map(view->state), m->id);
        if (m->features & FEATURE)
            continue;
        if (!cluster_nodes_has(lost, m->id) &&
            (at->state != RING_REMOVING || cluster_look_how(view, m->id) == CLUSTER_ALIVE)) {
            reply_error(c, "ERR node %s does not know feature %u: upgrade it first", m->name,
                        WIRE_FEATURE_REBUILD);
            return false;
        }
        command = (struct cluster_command){.code = CLUSTER_UPDATE,
                                           .update = {.node = m->id,
                                                      .host = slice_str(at->host),
                                                      .client_port = at->client_port,
                                                      .peer_port = at->peer_port,
                                                      .version_min = m->version_min,
                                                      .version_max = m->version_max,
                                                      .features = m->features | FEATURE,
                                                      .birth = m->birth}};
    }
    *ret_command = command;
    return true;
}

static void begun(struct call *c, const struct cluster_result *result)
{
    char text[128];
    snprintf(
        text, sizeof(text),
        "OK: %u %s being rebuilt, and the lost nodes removed: CLUSTER MOVES shows the progress",
        COUNTED((unsigned)result->value, "partition is", "partitions are"));
    reply_status(c, text);
}

/* The result's storage is `bytes`. Places beyond CLUSTER_PLACES_MAX stay stalled, and the status
 * asks for another rebuild. */
static struct cluster_places stalled_places(struct call *c, struct buffer *bytes)
{
    struct cluster_facts facts = cluster_look_facts(c);
    struct cluster_places places = {0};
    for (unsigned place = 0; place < cluster_view_places(facts.view); place++) {
        if (places.count < CLUSTER_PLACES_MAX && cluster_outlook_stalled(&facts, place))
            cluster_places_add(bytes, &places, (uint16_t)place, &(struct cluster_nodes){0});
    }
    return places;
}

static void force(struct call *c)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_command command = {.code = CLUSTER_REBUILD};
    struct cluster_nodes lost;
    const struct cluster_view *view = cluster_look(c);
    if (view == NULL || !parse(c, view, &lost) || !may_force(c, view, &lost))
        return;
    command.rebuild.lost = lost;
    command.rebuild.stalled = stalled_places(c, &bytes);
    if (cluster_state_features(view->state) & FEATURE)
        cluster_change(c, &command, begun);
    else if (feature_step(c, view, &lost, &command))
        cluster_change_judged(c, &command, stepped);
}

void cmd_cluster_rebuild(struct call *c)
{
    struct cluster_nodes lost;
    if (is_forced(c)) {
        force(c);
        return;
    }
    const struct cluster_view *view = cluster_look(c);
    if (view != NULL && parse(c, view, &lost))
        list(c, view, &lost);
}
