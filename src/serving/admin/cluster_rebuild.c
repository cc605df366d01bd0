/* CLUSTER REBUILD [node | ZONE zone ...] [FORCE]: partitions that have no majority without these
 * nodes continue with their surviving replicas, and the nodes are removed
 * (cluster/state/cluster_rebuild.h).
 *
 * Without FORCE it only lists what would be rebuilt and what may be lost; the nodes default to the
 * unreachable ones. FORCE needs the names, and is refused while any of these nodes may be alive.
 *
 * FORCE checks all nodes together, and then declares them dead in batches that fit a command of the
 * cluster log. If that is interrupted, a second command declares the others. A name of no
 * member is always refused: a node that is gone since can't be told from a typo. */
#include "admin/cluster_rebuild.h"

#include <stdio.h>

#include "admin/cluster_change.h"
#include "base/mem.h"
#include "base/plural.h"
#include "call/handlers.h"
#include "cluster/state/cluster_seed.h"
#include "cluster/status/cluster_outlook.h"
#include "ring/slot.h"

bool cluster_rebuild_is_forced(struct call *c)
{
    return c->argc > 2 && call_arg_is(c, c->argc - 1, "force");
}

struct rebuild {
    struct cluster_lost lost;
    bool resumes;        /* an earlier command has declared only some of the nodes dead */
    unsigned partitions; /* that have no majority without all the nodes */
    unsigned batches;    /* that the cluster log has taken */
    unsigned next;       /* the first node of `lost` that no batch has covered */
};

/* Whether the node is being removed, or is gone. */
static bool is_declared(const struct cluster_view *view, uint64_t node)
{
    const struct ring_member *m = ring_map_member(cluster_state_map(view->state), node);
    return m == NULL || m->state == RING_REMOVING;
}

/* "zone" is no keyword where both it and the next word name members. */
static bool is_zone(struct call *c, const struct cluster_view *view, int i, int end)
{
    return i + 1 < end && call_arg_is(c, i, "zone") &&
           (cluster_look_find(view, call_arg(c, i)) == NULL ||
            cluster_look_find(view, call_arg(c, i + 1)) == NULL);
}

/* Returns false after an error reply. */
static bool add_zone(struct call *c, const struct cluster_view *view, int i,
                     struct cluster_lost *lost)
{
    unsigned count, found = 0;
    struct slice zone = call_arg(c, i);
    if (!cluster_zone_arg(c, i))
        return false;
    MEM_AUTO const struct ring_member **members = cluster_look_sorted(view->state, &count);
    for (unsigned m = 0; m < count && zone.len > 0; m++) {
        if (slice_equal(slice_str(members[m]->zone), zone)) {
            cluster_lost_add(lost, members[m]->id);
            found++;
        }
    }
    if (found == 0)
        reply_error(c, "ERR no member of the cluster is in zone '%.*s': CLUSTER STATUS lists them",
                    (int)zone.len, (const char *)zone.data);
    return found > 0;
}

/* Fills a zeroed `r`. Returns false after an error reply. */
static bool parse(struct call *c, const struct cluster_view *view, struct rebuild *r)
{
    int end = c->argc - cluster_rebuild_is_forced(c);
    bool many = end - 2 > (int)RING_REPLICAS_MAX;
    if (end == 2 && cluster_rebuild_is_forced(c)) {
        reply_error(c, "ERR name the nodes that are gone for good: CLUSTER REBUILD lists them");
        return false;
    }
    if (end == 2) {
        struct cluster_facts facts = cluster_look_facts(c);
        r->lost = cluster_outlook_unreachable(&facts);
    }
    for (int i = 2; i < end; i++) {
        if (is_zone(c, view, i, end)) {
            many = true;
            if (!add_zone(c, view, ++i, &r->lost))
                return false;
            continue;
        }
        const struct ring_member *m =
            cluster_look_hinted(c, view, call_arg(c, i),
                                ". CLUSTER REBUILD without names lists the nodes that are left");
        if (m == NULL)
            return false;
        cluster_lost_add(&r->lost, m->id);
    }
    unsigned dead = 0;
    for (unsigned i = 0; i < r->lost.count; i++)
        dead += is_declared(view, r->lost.list[i]);
    r->resumes = many && dead > 0 && dead < r->lost.count;
    return true;
}

bool cluster_rebuild_named(struct call *c, const struct cluster_view *view,
                           struct cluster_lost *lost)
{
    struct rebuild r = {0};
    bool parsed = parse(c, view, &r);
    *lost = r.lost;
    return parsed;
}

/* --- listing --- */

/* Counts the partitions for each enum cluster_loss. */
static void count_losses(const struct cluster_facts *f, const struct cluster_lost *lost,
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

/* How many more partitions have no majority if the unreachable nodes count as lost, too. */
static unsigned count_overlooked(struct call *c, const struct cluster_lost *lost,
                                 const unsigned *counts)
{
    unsigned with_all[CLUSTER_LOSS_ALL + 1] = {0};
    struct cluster_facts facts = cluster_look_facts(c);
    struct cluster_lost all = cluster_outlook_unreachable(&facts);
    for (unsigned i = 0; i < lost->count; i++)
        cluster_lost_add(&all, lost->list[i]);
    count_losses(&facts, &all, with_all);
    unsigned before = counts[CLUSTER_LOSS_UNTOUCHED], after = with_all[CLUSTER_LOSS_UNTOUCHED];
    return before > after ? before - after : 0;
}

static void append_next(struct call *c, const struct cluster_view *view,
                        const struct cluster_lost *lost, const unsigned *counts, struct buffer *out)
{
    char obstacle[CLUSTER_OBSTACLE_BYTES];
    bool shut_out = lost->count > 0;
    for (unsigned i = 0; i < lost->count; i++)
        shut_out &= cluster_seed_lost(view->state, lost->list[i]);
    const char *start = shut_out ? "the cluster log was rebuilt without these nodes"
                                 : "start these nodes again if you can";
    if (cluster_obstacle(c, obstacle)) {
        buffer_printf(out, "no rebuild is possible: %s", obstacle);
    } else if (counts[CLUSTER_LOSS_ALL] > 0) {
        buffer_printf(out,
                      "%s. No replica survives of %u %s: CLUSTER ACCEPTLOSS "
                      "ALL lists the loss, and a rebuild is refused until it is accepted",
                      start, COUNTED(counts[CLUSTER_LOSS_ALL], "partition", "partitions"));
    } else if (counts[CLUSTER_LOSS_UNTOUCHED] == cluster_view_places(view)) {
        buffer_append_str(out,
                          "no partition needs a rebuild: each keeps a majority. CLUSTER REMOVE "
                          "removes a node that is gone for good");
    } else {
        buffer_printf(out,
                      "%s. %s sure that they are stopped, not just cut off. Then CLUSTER REBUILD",
                      start, shut_out ? "Make" : "If they are gone for good, make");
        for (unsigned i = 0; i < lost->count; i++)
            buffer_printf(out, " %s", cluster_look_name(view, lost->list[i]));
        buffer_append_str(out, " FORCE rebuilds the partitions and removes the nodes");
    }
    unsigned overlooked = count_overlooked(c, lost, counts);
    if (overlooked > 0)
        buffer_printf(out,
                      ". But nodes that are not named are down too, so %u other %s no majority: "
                      "CLUSTER REBUILD without names lists them all",
                      COUNTED(overlooked, "partition has", "partitions have"));
    buffer_append_u8(out, 0);
}

void cluster_rebuild_list(struct call *c, const struct cluster_view *view,
                          const struct cluster_lost *lost, const char *next)
{
    unsigned counts[CLUSTER_LOSS_ALL + 1] = {0};
    struct cluster_facts facts = cluster_look_facts(c);
    count_losses(&facts, lost, counts);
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
    reply_field(c, "next", next);
}

static void list(struct call *c, const struct cluster_view *view, const struct cluster_lost *lost)
{
    BUFFER_AUTO struct buffer next = {0};
    unsigned counts[CLUSTER_LOSS_ALL + 1] = {0};
    struct cluster_facts facts = cluster_look_facts(c);
    count_losses(&facts, lost, counts);
    append_next(c, view, lost, counts, &next);
    cluster_rebuild_list(c, view, lost, (const char *)next.data);
}

/* --- FORCE --- */

/* Returns the name of a lost node that may be alive, or NULL. */
static const char *find_alive(const struct cluster_view *view, const struct cluster_lost *lost,
                              unsigned from)
{
    for (unsigned i = from; i < lost->count; i++) {
        enum cluster_reach how = cluster_look_how(view, lost->list[i]);
        if (how == CLUSTER_ALIVE || how == CLUSTER_SUSPECT)
            return cluster_look_name(view, lost->list[i]);
    }
    return NULL;
}

/* Counts r->partitions. Returns false after an error reply. */
static bool may_force(struct call *c, const struct cluster_view *view, struct rebuild *r)
{
    BUFFER_AUTO struct buffer next = {0};
    unsigned counts[CLUSTER_LOSS_ALL + 1] = {0};
    const char *alive = find_alive(view, &r->lost, 0);
    if (alive != NULL) {
        reply_error(c,
                    "ERR node %s is alive, or died only seconds ago: stop it, and try again when "
                    "CLUSTER STATUS shows it as dead",
                    alive);
        return false;
    }
    if (!cluster_changeable(c))
        return false;
    struct cluster_facts facts = cluster_look_facts(c);
    count_losses(&facts, &r->lost, counts);
    r->partitions = cluster_view_places(view) - counts[CLUSTER_LOSS_UNTOUCHED];
    if (counts[CLUSTER_LOSS_ALL] == 0 && (r->partitions > 0 || r->resumes))
        return true;
    append_next(c, view, &r->lost, counts, &next);
    reply_error(c, "ERR nothing was changed: %s", (const char *)next.data);
    return false;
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

/* Once a voter is declared dead, its vote goes to another member, which must not be a lost one. So
 * the voters belong to the last batches. */
static void put_voters_last(const struct cluster_view *view, struct cluster_lost *lost)
{
    uint64_t epoch;
    const struct ring_set *voters = cluster_state_voters(view->state, &epoch);
    for (unsigned i = lost->count, end = lost->count; i-- > 0;) {
        uint64_t node = lost->list[i];
        if (ring_set_has_node(voters, node)) {
            lost->list[i] = lost->list[--end];
            lost->list[end] = node;
        }
    }
}

/* Advances r->next to a node that is not declared dead. Returns false if there is none. */
static bool has_more(const struct cluster_view *view, struct rebuild *r)
{
    while (r->next < r->lost.count && is_declared(view, r->lost.list[r->next]))
        r->next++;
    return r->next < r->lost.count;
}

static cluster_step_fn declared;

static void declare_batch(struct call *c, const struct cluster_view *view, struct rebuild *r)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_command command = {.code = CLUSTER_REBUILD};
    struct cluster_nodes *batch = &command.rebuild.lost;
    while (batch->count < RING_REPLICAS_MAX && has_more(view, r))
        batch->list[batch->count++] = r->lost.list[r->next++];
    if (batch->count == 0) /* a stalled partition waits for a node that is being removed */
        batch->list[batch->count++] = r->lost.list[0];
    command.rebuild.stalled = stalled_places(c, &bytes);
    cluster_change_step(c, &command, declared, r, sizeof(*r));
}

static void reply_begun(struct call *c, unsigned partitions)
{
    char text[192];
    snprintf(
        text, sizeof(text),
        "OK: %u %s being rebuilt, and the lost nodes removed: CLUSTER MOVES shows the progress",
        COUNTED(partitions, "partition is", "partitions are"));
    reply_status(c, text);
}

static void reply_unfinished(struct call *c, const char *why, const char *name)
{
    reply_error(c,
                "ERR the rebuild has begun, but not for all nodes: %s%s. CLUSTER REBUILD lists the "
                "others: name them to finish it",
                why, name);
}

static void declared(struct call *c, int st, const struct cluster_result *result, void *state)
{
    char obstacle[CLUSTER_OBSTACLE_BYTES];
    struct rebuild *r = state;
    if (st < 0 || result->st < 0) {
        if (r->batches == 0)
            cluster_reply_refusal(c, st, result);
        else
            reply_unfinished(c, st < 0 ? "the cluster log has not answered" : result->why, "");
        return;
    }
    r->batches++;
    const struct cluster_view *view = cluster_look(c);
    if (view == NULL)
        return;
    const char *alive = find_alive(view, &r->lost, r->next);
    if (!has_more(view, r))
        reply_begun(c, r->batches == 1 ? (unsigned)result->value : r->partitions);
    else if (alive != NULL)
        reply_unfinished(c, "a node is alive again: ", alive);
    else if (cluster_obstacle(c, obstacle))
        reply_unfinished(c, obstacle, "");
    else
        declare_batch(c, view, r);
}

void cmd_cluster_rebuild(struct call *c)
{
    struct rebuild r = {0};
    const struct cluster_view *view = cluster_look(c);
    if (view == NULL || !parse(c, view, &r))
        return;
    if (!cluster_rebuild_is_forced(c)) {
        list(c, view, &r.lost);
    } else if (may_force(c, view, &r)) {
        put_voters_last(view, &r.lost);
        declare_batch(c, view, &r);
    }
}
