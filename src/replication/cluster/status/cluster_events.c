#include "cluster/status/cluster_events.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/map.h"
#include "base/mem.h"
#include "base/number.h"
#include "base/plural.h"
#include "cluster/state/cluster_reshard.h"
#include "cluster/status/cluster_health.h"
#include "cluster/view/cluster_backups.h"
#include "cluster/view/cluster_look.h"

#define ABSENCE_US 10000000 /* shorter absences count only if declared down */
#define SPAN_BYTES 32

static bool is_slow(const struct cluster_facts *f, uint64_t node)
{
    return cluster_view_slow(f->view, node);
}

static const struct {
    bool (*holds)(const struct cluster_facts *f, uint64_t node);
    const char *begins, *ends; /* event texts, appended to "Node n1" */
} faults[] = {
    {cluster_disk_full, "has a full disk", "has disk space again"},
    {cluster_disk_hung, "has a disk that does not answer", "has a disk that answers again"},
    {cluster_unwritable, "has a damaged store", "can write to its store again"},
    {is_slow, "is slow, and gives up its leaderships", "no longer counts as slow"},
};

/* A member's state at the last cluster_events_look(). */
struct seen {
    struct cluster_absence absence;
    uint64_t absent_us; /* monotonic: when the absence began */
    uint64_t boot;      /* 0: not known */
    bool down;          /* an event has reported the member as down */
    bool faults[ARRAY_SIZE(faults)];
    bool damaged;       /* an event has reported damaged rows, and none their end */
    uint64_t healed_ms; /* of the last healing that an event has reported */
};

struct cluster_events {
    struct cluster_event list[CLUSTER_EVENTS_MAX]; /* the newest first */
    unsigned count;
    uint64_t now_us, wall_ms; /* time of the current cluster_events_look() */
    bool started, member;
    struct cluster_view *view; /* the last view that had members; NULL: none yet */
    struct map64 *seen;        /* struct seen, by node */
    struct node_backups backups;
    struct {
        bool running;
        uint64_t begin_us, last_us; /* when moves were first and last seen */
        unsigned moved;
    } moves;
};

__attribute__((format(printf, 4, 5))) static void add(struct cluster_events *e, uint64_t at_ms,
                                                      const char *kind, const char *format, ...)
{
    va_list args;
    unsigned i = e->count < CLUSTER_EVENTS_MAX ? e->count++ : e->count - 1;
    for (; i > 0 && e->list[i - 1].at_ms <= at_ms; i--)
        e->list[i] = e->list[i - 1];
    e->list[i] = (struct cluster_event){.at_ms = at_ms, .kind = kind};
    va_start(args, format);
    vsnprintf(e->list[i].text, sizeof(e->list[i].text), format, args);
    va_end(args);
}

static const char *span(uint64_t us, char to[SPAN_BYTES])
{
    uint64_t s = (us + 500000) / 1000000;
    if (s < 120)
        snprintf(to, SPAN_BYTES, "%" PRIu64 " s", s > 0 ? s : 1);
    else if (s < 7200)
        snprintf(to, SPAN_BYTES, "%" PRIu64 " min", s / 60);
    else
        snprintf(to, SPAN_BYTES, "%" PRIu64 " h", s / 3600);
    return to;
}

/* --- members --- */

static void add_of_node(struct cluster_events *e, const char *kind, const struct cluster_view *view,
                        uint64_t node, const char *what)
{
    add(e, e->wall_ms, kind, "Node %s %s", cluster_look_name(view, node), what);
}

static void look_at_state(struct cluster_events *e, const struct cluster_view *view,
                          const struct ring_member *m)
{
    const struct ring_member *was = ring_map_member(cluster_state_map(e->view->state), m->id);
    if (was == NULL)
        add_of_node(e, "member", view, m->id, "joined the cluster");
    else if (m->state == RING_LEAVING && was->state != RING_LEAVING)
        add_of_node(e, "member", view, m->id, "began to leave the cluster");
    else if (m->state == RING_REMOVING && was->state != RING_REMOVING)
        add_of_node(e, "member", view, m->id, "is being removed from the cluster");
    else if (m->state < RING_LEAVING && was->state >= RING_LEAVING)
        add_of_node(e, "member", view, m->id, "stays in the cluster");
}

static void look_at_absent(struct cluster_events *e, const struct cluster_view *view, uint64_t node,
                           struct seen *seen)
{
    enum cluster_reach reach = cluster_look_how(view, node);
    if (seen->absence.since_ms == 0) {
        seen->absence = (struct cluster_absence){e->wall_ms, .or_earlier = e->view == NULL};
        seen->absent_us = e->now_us;
    }
    if (seen->down || (reach != CLUSTER_DEAD && reach != CLUSTER_LEFT))
        return;
    seen->down = true;
    if (reach == CLUSTER_DEAD)
        add_of_node(e, "failure", view, node, "was declared dead");
    else
        add_of_node(e, "member", view, node, "shut down");
}

static void look_at_alive(struct cluster_events *e, const struct cluster_facts *f, uint64_t node,
                          struct seen *seen)
{
    char text[SPAN_BYTES];
    const struct cluster_peer *peer = cluster_view_peer(f->view, node);
    uint64_t boot = peer != NULL && node != f->view->self ? peer->boot : 0;
    uint64_t absent_us = seen->absence.since_ms != 0 ? e->now_us - seen->absent_us : 0;
    if (seen->down || absent_us >= ABSENCE_US)
        add(e, e->wall_ms, "recovery", "Node %s is back after %s%s",
            cluster_look_name(f->view, node), seen->absence.or_earlier ? "at least " : "",
            span(absent_us, text));
    else if (seen->boot != 0 && boot != seen->boot)
        add_of_node(e, "member", f->view, node, "restarted");
    seen->absence = (struct cluster_absence){0};
    seen->down = false;
    seen->boot = boot;
    for (unsigned i = 0; i < ARRAY_SIZE(faults); i++) {
        bool holds = faults[i].holds(f, node);
        if (holds != seen->faults[i])
            add_of_node(e, holds ? "failure" : "recovery", f->view, node,
                        holds ? faults[i].begins : faults[i].ends);
        seen->faults[i] = holds;
    }
}

/* A node that restarts forgets its damage, so only a note of healing ends it. */
static void look_at_damage(struct cluster_events *e, const struct cluster_view *view,
                           const struct recovery_list *list, uint64_t node, struct seen *seen)
{
    bool damaged = false;
    uint64_t healed_ms = 0;
    for (unsigned i = 0; i < list->count; i++) {
        const struct recovery_note *n = &list->notes[i];
        damaged |= n->node == node && recovery_is_damage(n);
        healed_ms = n->node == node && n->kind == RECOVERY_HEALED ? n->healed_ms : healed_ms;
    }
    if (damaged && !seen->damaged)
        add_of_node(e, "failure", view, node, "has found damaged rows");
    seen->damaged |= damaged;
    if (damaged || healed_ms <= seen->healed_ms)
        return;
    add_of_node(e, "recovery", view, node, "has healed its damaged rows");
    seen->damaged = false;
    seen->healed_ms = healed_ms;
}

static void look_at_members(struct cluster_events *e, const struct cluster_facts *f)
{
    unsigned count;
    MEM_AUTO const struct ring_member **members = cluster_look_sorted(f->view->state, &count);
    RECOVERY_LIST_AUTO struct recovery_list recovery =
        recovery_notes_list(f->node->recovery_notes, f->now_us);
    if (!e->member)
        add(e, e->wall_ms, "member", "This node entered a cluster of %u %s",
            COUNTED(count, "member", "members"));
    e->member = true;
    for (unsigned i = 0; i < count; i++) {
        uint64_t node = members[i]->id;
        struct seen *seen = map64_get(e->seen, node);
        if (seen == NULL) {
            seen = mem_zalloc(sizeof(*seen));
            map64_put(e->seen, node, seen);
        }
        if (e->view != NULL)
            look_at_state(e, f->view, members[i]);
        if (cluster_look_how(f->view, node) == CLUSTER_ALIVE)
            look_at_alive(e, f, node, seen);
        else
            look_at_absent(e, f->view, node, seen);
        look_at_damage(e, f->view, &recovery, node, seen);
    }
}

static void look_for_gone(struct cluster_events *e, const struct cluster_view *view)
{
    unsigned count;
    const struct ring_member *was = ring_map_members(cluster_state_map(e->view->state), &count);
    for (unsigned i = 0; i < count; i++) {
        if (ring_map_member(cluster_state_map(view->state), was[i].id) != NULL)
            continue;
        add_of_node(e, "member", e->view, was[i].id, "is no longer a member");
        free(map64_get(e->seen, was[i].id));
        map64_remove(e->seen, was[i].id);
    }
}

/* --- moves --- */

static bool same_nodes(const struct ring_set *a, const struct ring_set *b)
{
    for (unsigned i = 0; i < a->count; i++)
        if (!ring_set_has_node(b, a->list[i].node))
            return false;
    return a->count == b->count;
}

static void look_at_moves(struct cluster_events *e, const struct cluster_view *view)
{
    char text[SPAN_BYTES];
    bool moving = false;
    for (unsigned place = 0; place < cluster_view_places(view); place++) {
        const struct ring_row *row = cluster_view_row(view, place);
        const struct ring_row *was = cluster_view_row(e->view, place);
        bool moved = row != NULL && was != NULL && !same_nodes(&row->owners, &was->owners);
        moving |= moved || (row != NULL && row->stage != RING_SETTLED);
        e->moves.moved += moved;
    }
    if (moving && !e->moves.running) {
        add(e, e->wall_ms, "move", "Partitions began to move");
        e->moves.running = true;
        e->moves.begin_us = e->now_us;
    }
    if (moving)
        e->moves.last_us = e->now_us;
    if (!e->moves.running || e->now_us < e->moves.last_us + CLUSTER_EVENTS_MOVES_REST_US)
        return;
    add(e, e->wall_ms - (e->now_us - e->moves.last_us) / 1000, "move", "%u %s moved in %s",
        COUNTED(e->moves.moved, "partition", "partitions"),
        span(e->moves.last_us - e->moves.begin_us, text));
    e->moves.running = false;
    e->moves.moved = 0;
}

static void look_at_spreading(struct cluster_events *e, const struct cluster_state *state)
{
    unsigned count;
    const struct cluster_keyspace *all = cluster_state_keyspaces(state, &count);
    for (const struct cluster_keyspace *k = all; k < all + count; k++) {
        const struct cluster_keyspace *was = cluster_state_place(e->view->state, k->place);
        if (was == NULL || was->id != k->id)
            continue;
        if (k->sealed_ms != was->sealed_ms)
            add(e, e->wall_ms, "move", "Keyspace %s has spread over all partitions", k->name);
        else if (k->next != 0 && k->next != was->next)
            add(e, e->wall_ms, "move", "Keyspace %s began to spread", k->name);
        else if (k->cancelled != RESHARD_NOT_CANCELLED && k->cancelled != was->cancelled)
            add(e, e->wall_ms, "failure", "Keyspace %s did not spread, because %s", k->name,
                cluster_reshard_reason(k->cancelled));
    }
}

/* --- backups --- */

static void look_at_backups(struct cluster_events *e, const struct node_backups *b)
{
    static const struct {
        enum node_backups_value at_ms;
        const char *kind, *text;
    } reports[] = {
        {NODE_BACKUPS_CHECKED_MS, "backup", "A backup was verified"},
        {NODE_BACKUPS_FAILED_MS, "failure", "A backup failed"},
        {NODE_BACKUPS_UNSOUND_MS, "failure", "The verification of a backup failed"},
        {NODE_BACKUPS_BROKEN_MS, "failure", "Archiving of points in time stopped with an error"},
    };
    const uint64_t *now = b->values, *was = e->backups.values;
    char size[NUMBER_SIZE_TEXT_BYTES];
    if (now[NODE_BACKUPS_TOLD_MS] != 0 && now[NODE_BACKUPS_TOLD_MS] != was[NODE_BACKUPS_TOLD_MS])
        add(e, now[NODE_BACKUPS_TOLD_MS], "backup", "A backup stored %" PRIu64 " %s in %s",
            COUNTED(now[NODE_BACKUPS_KEYS], "key", "keys"),
            number_format_size(size, now[NODE_BACKUPS_BYTES]));
    for (unsigned i = 0; i < ARRAY_SIZE(reports); i++)
        if (now[reports[i].at_ms] != 0 && now[reports[i].at_ms] != was[reports[i].at_ms])
            add(e, now[reports[i].at_ms], reports[i].kind, "%s", reports[i].text);
    if (cluster_backups_restoring(b) != cluster_backups_restoring(&e->backups))
        add(e, e->wall_ms, "backup", "A restore %s",
            cluster_backups_restoring(b) ? "is unfinished" : "ended");
    e->backups = *b;
}

/* --- the list --- */

void cluster_events_look(struct cluster_events *e, const struct node *node,
                         struct cluster_view *view, uint64_t now_us, uint64_t wall_ms)
{
    const struct cluster_facts f = {
        .view = view, .node = node, .now_us = now_us, .wall_ms = wall_ms};
    const struct node_backups backups = cluster_backups(node, view);
    e->now_us = now_us;
    e->wall_ms = wall_ms;
    if (!e->started)
        add(e, wall_ms, "member", "This node started");
    e->started = true;
    look_at_backups(e, &backups);
    if (!cluster_view_clustered(view) || view->state == NULL ||
        cluster_state_map(view->state) == NULL)
        return;
    /* A joining node replays the cluster's history, which must not produce events. */
    if (e->view == NULL && cluster_look_self(view) == NULL)
        return;
    look_at_members(e, &f);
    if (e->view != NULL) {
        look_at_moves(e, view);
        look_at_spreading(e, view->state);
        look_for_gone(e, view);
    }
    cluster_view_unref(e->view);
    e->view = cluster_view_ref(view);
}

const struct cluster_event *cluster_events_at(const struct cluster_events *e, unsigned i)
{
    return i < e->count ? &e->list[i] : NULL;
}

struct cluster_absence cluster_events_absence(const struct cluster_events *e, uint64_t node)
{
    const struct seen *seen = map64_get(e->seen, node);
    return seen != NULL ? seen->absence : (struct cluster_absence){0};
}

struct cluster_events *cluster_events_create(bool member)
{
    struct cluster_events *e = mem_zalloc(sizeof(*e));
    e->member = member;
    e->seen = map64_create(0);
    return e;
}

void cluster_events_free(struct cluster_events *e)
{
    size_t at = 0;
    uint64_t node;
    void *seen;
    if (e == NULL)
        return;
    while (map64_next(e->seen, &at, &node, &seen))
        free(seen);
    map64_free(e->seen);
    cluster_view_unref(e->view);
    free(e);
}
