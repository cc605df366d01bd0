#include "cluster/status/cluster_report.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cluster/state/cluster_homes.h"
#include "cluster/status/cluster_builds.h"
#include "cluster/status/cluster_isolated.h"
#include "cluster/status/cluster_recovery_text.h"
#include "cluster/status/cluster_reshard_report.h"
#include "cluster/status/cluster_tls.h"
#include "cluster/status/cluster_tolerance.h"
#include "cluster/status/cluster_usage.h"
#include "cluster/status/cluster_waiting.h"
#include "cluster/view/cluster_backups.h"
#include "cluster/view/cluster_look.h"
#include "cluster/view/cluster_redis_mode.h"
#include "group/groups.h"
#include "node/size_limit_text.h"
#include "ring/placement.h"
#include "ring/slot.h"

#define MOVES_SHOWN_MAX  256 /* far more than a cluster runs at a time */
#define SENDING_KNOWN_US 5000000

/* --- values --- */

static void put_text(const struct cluster_report *r, const char *text)
{
    reply_write_bulk(r->out, slice_str(text));
}

static void put_int(const struct cluster_report *r, int64_t value)
{
    reply_write_int(r->out, value);
}

static void put_null(const struct cluster_report *r)
{
    reply_write_null(r->out);
}

static void put_array(const struct cluster_report *r, size_t count)
{
    reply_write_array(r->out, count);
}

static void put_map(const struct cluster_report *r, size_t pairs)
{
    reply_write_map(r->out, pairs);
}

static void put_field(const struct cluster_report *r, const char *name, const char *text)
{
    put_text(r, name);
    put_text(r, text);
}

static void put_field_int(const struct cluster_report *r, const char *name, int64_t value)
{
    put_text(r, name);
    put_int(r, value);
}

static void put_field_bool(const struct cluster_report *r, const char *name, bool value)
{
    put_field_int(r, name, value);
}

static uint64_t leader_of(const struct cluster_report *r, unsigned place)
{
    return cluster_leader(&r->facts, place, r->held);
}

static uint64_t bytes_of(const struct cluster_report *r, unsigned place)
{
    return __atomic_load_n(&r->facts.node->parts[place].bytes, __ATOMIC_RELAXED);
}

static struct cluster_facts risky(const struct cluster_report *r)
{
    struct cluster_facts f = r->facts;
    f.links = r->links;
    return f;
}

/* --- STATUS --- */

struct share {
    unsigned owns, leads;
    uint64_t bytes; /* approximate */
};

static struct share *shares(const struct cluster_report *r, const struct cluster_view *view,
                            const struct ring_member *const *members, unsigned count)
{
    struct share *all = mem_zalloc((count + 1) * sizeof(*all));
    for (unsigned p = 0; p < cluster_view_places(view); p++) {
        const struct ring_row *row = cluster_view_row(view, p);
        uint64_t leader = row != NULL ? leader_of(r, p) : 0;
        for (unsigned m = 0; row != NULL && m < count; m++) {
            bool owns = ring_set_has_node(&row->owners, members[m]->id);
            all[m].owns += owns;
            all[m].bytes += owns ? bytes_of(r, p) : 0;
            all[m].leads += members[m]->id == leader;
        }
    }
    return all;
}

static void put_address(const struct cluster_report *r, const char *name, const char *host,
                        unsigned port)
{
    char text[RING_HOST_BYTES_MAX + 16];
    snprintf(text, sizeof(text), strchr(host, ':') == NULL ? "%s:%u" : "[%s]:%u", host, port);
    put_field(r, name, text);
}

/* Writes the numbers of the enabled features. */
static void put_features(const struct cluster_report *r, uint64_t features)
{
    put_text(r, "features");
    put_array(r, (size_t)__builtin_popcountll(features));
    for (; features != 0; features &= features - 1)
        put_int(r, __builtin_ctzll(features));
}

static void put_versions(const struct cluster_report *r, const struct cluster_member *m)
{
    char text[24];
    snprintf(text, sizeof(text), "%u-%u", m->version_min, m->version_max);
    put_field(r, "protocol", text);
}

/* Metrics that were not reported or not measured are null. */
static void put_load(const struct cluster_report *r, uint64_t node)
{
    static const char *const names[] = {
#define X(name) #name,
        NODE_LOAD_FIELDS(X)
#undef X
    };
    for (unsigned i = 0; i < NODE_LOAD_COUNT; i++) {
        int64_t value = cluster_load(&r->facts, node, (enum node_load_field)i);
        put_text(r, names[i]);
        if (value < 0)
            put_null(r);
        else
            put_int(r, value);
    }
}

static void put_member(const struct cluster_report *r, const struct cluster_view *view,
                       const struct ring_member *m, const struct share *share,
                       uint64_t ideal_permille)
{
    const struct cluster_facts *facts = &r->facts;
    const struct cluster_peer *peer = cluster_view_peer(view, m->id);
    const struct cluster_member *known = cluster_state_member(view->state, m->id);
    uint64_t epoch, ago_ms = 0;
    char id[CLUSTER_ID_BYTES];
    bool myself = m->id == view->self, heard = myself || (peer != NULL && peer->heard_us > 0);
    if (heard && !myself && r->facts.now_us > peer->heard_us)
        ago_ms = (r->facts.now_us - peer->heard_us) / 1000;
    put_map(r, 25 + NODE_LOAD_COUNT);
    put_field(r, "name", known->name);
    put_field(r, "id", cluster_look_id(m->id, id));
    put_field_bool(r, "myself", myself);
    put_address(r, "address", cluster_look_host(view, m), m->client_port);
    put_address(r, "peer_address", m->host, m->peer_port);
    put_field(r, "zone", m->zone);
    put_field_int(r, "weight", m->weight);
    put_field(r, "state", cluster_look_state(m->state));
    put_field(r, "reach", cluster_look_reach(view, m->id));
    put_field_bool(r, "draining", peer != NULL && peer->draining);
    put_field_bool(r, "disk_short", cluster_disk_full(facts, m->id));
    put_field_int(r, "heard_ms_ago", heard ? (int64_t)ago_ms : -1);
    put_versions(r, known);
    put_field_bool(r, "votes", ring_set_has_node(cluster_state_voters(view->state, &epoch), m->id));
    put_field_bool(r, "log_leader", m->id == view->log_leader);
    put_field_int(r, "replicas", share->owns);
    put_field_int(r, "leads", share->leads);
    put_field_int(r, "bytes", (int64_t)share->bytes);
    put_field_int(r, "ideal_permille", (int64_t)ideal_permille);
    put_text(r, "clock_ahead_ms");
    if (myself)
        put_int(r, 0);
    else if (peer != NULL && peer->clock_known)
        put_int(r, peer->clock_ahead_ms);
    else
        put_null(r);
    put_field_bool(r, "disk_hung", cluster_disk_hung(facts, m->id));
    put_field_bool(r, "unwritable", cluster_unwritable(facts, m->id));
    put_field_bool(r, "parted", cluster_parted(facts, r->links, m->id));
    put_field_int(r, "lacks_writes", (int64_t)cluster_lacks(facts, m->id).writes);
    put_load(r, m->id);
    put_field_bool(r, "slow", cluster_view_slow(view, m->id));
}

/* Returns each member's target of replicas over all layers, in the map's order, as placement aims
 * at it: a zone's members divide what the zone must have. The caller frees the list. */
static uint64_t *targets(const struct cluster_state *state)
{
    const struct ring_map *map = cluster_state_map(state);
    struct placement_input in = {.partitions = ring_map_partitions(map)};
    in.members = ring_map_members(map, &in.member_count);
    uint64_t *all = mem_zalloc((in.member_count + 1) * sizeof(*all));
    for (unsigned used = cluster_state_layers(state); used != 0; used &= used - 1) {
        in.replicas = ring_map_layer(map, (unsigned)__builtin_ctz(used))->replicas;
        placement_add_shares(&in, all);
    }
    return all;
}

static void put_members(const struct cluster_report *r, const struct cluster_view *view)
{
    unsigned count;
    uint64_t sum = 0;
    const struct ring_member *in_map = ring_map_members(cluster_state_map(view->state), &count);
    MEM_AUTO const struct ring_member **members = cluster_look_sorted(view->state, &count);
    MEM_AUTO struct share *all = shares(r, view, members, count);
    MEM_AUTO uint64_t *target = targets(view->state);
    for (unsigned i = 0; i < count; i++)
        sum += target[i];
    put_array(r, count);
    for (unsigned i = 0; i < count; i++)
        put_member(r, view, members[i], &all[i],
                   sum == 0 ? 0 : (target[members[i] - in_map] * 1000 + sum / 2) / sum);
}

static void put_partitions(const struct cluster_report *r, const struct cluster_view *view,
                           const struct cluster_tally *t)
{
    unsigned leader_known = 0;
    for (unsigned p = 0; p < cluster_view_places(view); p++)
        leader_known += cluster_view_row(view, p) != NULL &&
                        (cluster_view_quorum(view, p) || leader_of(r, p) != 0);
    put_map(r, 15);
    put_field_int(r, "count", t->count);
    put_field_int(r, "placed", t->placed);
    put_field_int(r, "moving", t->moving);
    put_field_int(r, "under_replicated", t->fewer);
    put_field_int(r, "without_majority", t->without_majority);
    put_field_int(r, "without_leader", t->without_leader);
    put_field_int(r, "leader_known", leader_known);
    put_field_int(r, "differing", t->differing);
    put_field_int(r, "unreached", t->unreached);
    put_field_int(r, "lacking", t->lacking);
    put_field_int(r, "replicas_wanted", cluster_look_wanted(view, 0));
    put_field_int(r, "replicas_least", t->least);
    put_field_int(r, "replicas_most", t->most);
    /* These fields describe databases 0 to 15, which CLUSTER SLOTS covers. */
    put_field_int(r, "in_slots", ring_map_partitions(cluster_state_map(view->state)));
    put_field_bool(r, "slots_led", !view->quorum_first);
}

/* The steps that `torc status` prints below the reasons. */
static void put_next(const struct cluster_report *r, const struct cluster_health *h)
{
    put_text(r, "next");
    put_array(r, h->step_count);
    for (unsigned i = 0; i < h->step_count; i++) {
        const struct cluster_advice *step = &h->steps[i];
        put_map(r, 3);
        put_field(r, "text", step->text);
        put_field(r, "command", step->command);
        put_field(r, "node", step->node == 0 ? "" : cluster_look_name(r->facts.view, step->node));
    }
}

/* Lists the members that could fail or be stopped now without an outage, one at a time. */
static void put_may_fail(const struct cluster_report *r, const struct cluster_view *view,
                         const struct cluster_health *h)
{
    unsigned count, may = 0;
    struct cluster_facts f = risky(r);
    const struct ring_member *members = ring_map_members(cluster_state_map(view->state), &count);
    MEM_AUTO const struct ring_member **sorted = cluster_look_sorted(view->state, &count);
    for (unsigned i = 0; i < count; i++) {
        if (cluster_may_fail(&f, h, (unsigned)(sorted[i] - members)))
            sorted[may++] = sorted[i];
    }
    put_text(r, "may_fail");
    put_array(r, may);
    for (unsigned i = 0; i < may; i++)
        put_text(r, cluster_look_name(view, sorted[i]->id));
}

static void put_warnings(const struct cluster_report *r, const struct cluster_health *h)
{
    struct cluster_facts f = risky(r);
    struct cluster_warnings warnings;
    cluster_warnings(&f, h, &warnings);
    put_text(r, "warnings");
    put_array(r, warnings.count);
    for (unsigned i = 0; i < warnings.count; i++) {
        put_map(r, 3);
        put_field(r, "text", warnings.list[i].text);
        put_field(r, "remedy", warnings.list[i].remedy.text);
        put_field(r, "command", warnings.list[i].remedy.command);
    }
}

static void put_recovery(const struct cluster_report *r, const struct recovery_list *list)
{
    put_text(r, "recovery");
    put_array(r, list->count);
    for (const struct recovery_note *n = list->notes; n < list->notes + list->count; n++) {
        BUFFER_AUTO struct buffer text = {0};
        cluster_recovery_say(r->facts.view, n, &text);
        bool has_rates = n->kind == RECOVERY_OUTPACED;
        put_map(r, has_rates ? 10 : 8);
        put_field(r, "kind", cluster_recovery_kind(n));
        put_field(r, "node", cluster_look_name(r->facts.view, n->node));
        put_field_int(r, "partitions", (int64_t)n->partitions);
        put_field_int(r, "bytes_sent", has_rates ? 0 : (int64_t)n->sent);
        put_field_int(r, "bytes_total", has_rates ? 0 : (int64_t)n->total);
        put_field_int(r, "entries_behind", (int64_t)n->behind);
        put_field_int(r, "attempt", (int64_t)n->attempt);
        if (has_rates) {
            put_field_int(r, "bytes_copied_per_s", (int64_t)n->sent);
            put_field_int(r, "bytes_written_per_s", (int64_t)n->total);
        }
        put_text(r, "text");
        reply_write_bulk(r->out, buffer_slice(&text));
    }
}

void cluster_refused_say(const struct cluster_facts *f, enum refused_limit limit,
                         bool shows_clients, struct buffer *out)
{
    struct refused_request last;
    if (!refused_latest(f->node->refused, limit, f->now_us, &last))
        return;
    buffer_printf(out, "%s exceeded %s %" PRIu64 " s ago (%" PRIu64 " so far", last.command,
                  refused_name(limit), refused_age_us(&last, f->now_us) / 1000000, last.count);
    if (cluster_view_clustered(f->view) && f->view->state != NULL)
        buffer_printf(out, " at node %s",
                      cluster_look_name(f->view, last.node != 0 ? last.node : f->view->self));
    buffer_append_str(out, ")");
    if (shows_clients)
        buffer_printf(out, ": %s", last.details);
}

/* Fills in a text for each limit. Returns how many are not empty. */
static unsigned refused_texts(const struct cluster_report *r, struct buffer *texts)
{
    unsigned count = 0;
    for (unsigned limit = 0; limit < REFUSED_LIMIT_COUNT; limit++) {
        cluster_refused_say(&r->facts, limit, r->shows_clients, &texts[limit]);
        count += texts[limit].len > 0;
    }
    return count;
}

/* Frees the texts. */
static void put_refused(const struct cluster_report *r, struct buffer *texts, unsigned count)
{
    put_text(r, "refused");
    put_array(r, count);
    for (unsigned limit = 0; limit < REFUSED_LIMIT_COUNT; limit++) {
        if (texts[limit].len == 0)
            continue;
        put_map(r, 3);
        put_field(r, "limit", refused_name(limit));
        put_text(r, "text");
        reply_write_bulk(r->out, buffer_slice(&texts[limit]));
        put_field(r, "remedy", refused_remedy(limit));
        buffer_free(&texts[limit]);
    }
}

void cluster_report_backup(const struct cluster_report *r)
{
    static const struct {
        const char *name;
        enum node_backups_value value;
    } numbers[] = {
        {"moment_ms", NODE_BACKUPS_MOMENT_MS},     {"keys", NODE_BACKUPS_KEYS},
        {"stored_bytes", NODE_BACKUPS_BYTES},      {"still_us", NODE_BACKUPS_STILL_US},
        {"verified_ms", NODE_BACKUPS_VERIFIED_MS},
    };
    struct node_backups b = cluster_backups(r->facts.node, r->facts.view);
    uint64_t due_ms = cluster_backups_due_ms(&b);
    BUFFER_AUTO struct buffer says = {0}, points = {0};
    cluster_backups_say(&b, r->facts.wall_ms, &says);
    cluster_backups_say_points(&b, r->facts.wall_ms, &points);
    put_map(r, 7 + ARRAY_SIZE(numbers));
    put_text(r, "says");
    reply_write_bulk(r->out, buffer_slice(&says));
    put_field_bool(r, "failed", cluster_backups_failed(&b));
    put_field_bool(r, "verify_failed", cluster_backups_unsound(&b));
    put_text(r, "points_say"); /* "" if there never was a recovery point */
    reply_write_bulk(r->out, buffer_slice(&points));
    put_field_int(r, "point_ms", (int64_t)cluster_backups_point_ms(&b));
    put_field_bool(r, "archive_stopped", due_ms != 0 && due_ms < r->facts.wall_ms);
    for (unsigned i = 0; i < ARRAY_SIZE(numbers); i++)
        put_field_int(r, numbers[i].name, (int64_t)b.values[numbers[i].value]);
    put_field_bool(r, "restore_unfinished", cluster_backups_restoring(&b));
}

void cluster_report_tls(const struct cluster_report *r)
{
    BUFFER_AUTO struct buffer certificate = {0}, plain = {0};
    struct cluster_certificate first = cluster_certificate(&r->facts);
    cluster_certificate_say(&r->facts, &certificate);
    cluster_plain_say(&r->facts, r->links, &plain);
    put_map(r, 4);
    put_text(r, "certificate_says"); /* "" if no node has a certificate */
    reply_write_bulk(r->out, buffer_slice(&certificate));
    put_text(r, "certificate_expires_s"); /* the earliest expiry */
    if (first.expires_s < 0)
        put_null(r);
    else
        put_int(r, first.expires_s);
    put_field_bool(r, "certificate_soon", first.soon > 0);
    put_text(r, "plain_says"); /* "" if there are no unencrypted links to report */
    reply_write_bulk(r->out, buffer_slice(&plain));
}

static void put_if_said(const struct cluster_report *r, const char *name, const struct buffer *text)
{
    if (text->len == 0)
        return;
    put_text(r, name);
    reply_write_bulk(r->out, buffer_slice(text));
}

/* "keyspace 0 on n1, jobs on n3": those with a home, except for empty databases behind the first.
 */
static void say_leaders(const struct cluster_report *r, struct buffer *out)
{
    unsigned count;
    const struct cluster_facts *f = &r->facts;
    const struct cluster_keyspace *all = cluster_state_keyspaces(f->view->state, &count);
    for (const struct cluster_keyspace *k = all; k < all + count; k++) {
        if (k->home == SLOT_NO_HOME)
            continue;
        struct cluster_usage usage = cluster_usage(f, k);
        if (out->len > 0 && k->place < NODE_DBS && usage.keys == 0)
            continue;
        uint64_t leader =
            leader_of(r, slot_place(k->layer, slot_home_partition(k->home), f->node->partitions));
        buffer_printf(out, "%s%s on %s", out->len == 0 ? "keyspace " : ", ", k->name,
                      leader != 0 ? cluster_look_name(f->view, leader) : "no known node");
    }
}

void cluster_report_status(const struct cluster_report *r, const struct cluster_health *h)
{
    const struct cluster_view *view = r->facts.view;
    char id[CLUSTER_ID_BYTES];
    struct buffer refusals[REFUSED_LIMIT_COUNT] = {0};
    unsigned refused = refused_texts(r, refusals);
    BUFFER_AUTO struct buffer homes = {0}, mode = {0}, spreading = {0}, limits = {0},
                              eviction = {0}, leaders = {0};
    if (r->held) {
        size_limits_say(r->facts.node, &limits);
        size_limits_say_ignored(r->facts.node, &eviction);
    }
    cluster_reshard_say(&r->facts, &spreading);
    cluster_redis_mode_say(r->facts.node, &mode);
    cluster_homes_say(view->state, mode.len > 0, &homes);
    say_leaders(r, &leaders);
    put_map(r, (r->apart ? 15 : 17) + (homes.len > 0) + (mode.len > 0) + (refused > 0) +
                   (limits.len > 0) + (eviction.len > 0) + (spreading.len > 0) +
                   (h->recovery.count > 0) + (leaders.len > 0));
    put_field(r, "cluster", cluster_look_id(cluster_state_id(view->state), id));
    put_field_int(r, "epoch", (int64_t)cluster_state_epoch(view->state));
    put_field(r, "self", cluster_look_name(view, view->self));
    put_field(r, "health", h->word);
    put_text(r, "reasons");
    put_array(r, h->reason_count);
    for (unsigned i = 0; i < h->reason_count; i++)
        put_text(r, h->reasons[i]);
    /* Without a majority, the last known leader is stale. */
    const struct cluster_facts *facts = &r->facts;
    bool led = view->log_leader != 0 && cluster_log_acks(facts, 0) &&
               cluster_look_how(view, view->log_leader) < CLUSTER_DEAD;
    put_field(r, "log_leader", led ? cluster_look_name(view, view->log_leader) : "");
    put_field_int(r, "protocol", cluster_state_version(view->state));
    put_features(r, cluster_state_features(view->state));
    put_text(r, "partitions");
    put_partitions(r, view, &h->tally);
    put_text(r, "members");
    put_members(r, view);
    put_next(r, h);
    put_may_fail(r, view, h);
    BUFFER_AUTO struct buffer builds = {0}, conflicts = {0};
    cluster_builds_say(facts, &builds);
    put_text(r, "builds_say"); /* "" if all nodes run the same build */
    reply_write_bulk(r->out, buffer_slice(&builds));
    if (!r->apart) {
        put_text(r, "backup");
        cluster_report_backup(r);
        put_text(r, "tls");
        cluster_report_tls(r);
    }
    put_warnings(r, h);
    cluster_conflicts_say(facts, &conflicts);
    put_text(r, "conflicts_say"); /* "" if there were no conflicts */
    reply_write_bulk(r->out, buffer_slice(&conflicts));
    put_if_said(r, "homes_say", &homes);
    if (refused > 0)
        put_refused(r, refusals, refused);
    put_if_said(r, "redis_mode_says", &mode);
    put_if_said(r, "spreading_says", &spreading);
    if (h->recovery.count > 0)
        put_recovery(r, &h->recovery);
    put_if_said(r, "limits_say", &limits);
    put_if_said(r, "eviction_says", &eviction);
    put_if_said(r, "leaders_say", &leaders);
}

/* --- MOVES --- */

/* Nodes of `set` that are not in `less`. */
static void put_difference(const struct cluster_report *r, const struct cluster_view *view,
                           const char *name, const struct ring_set *set,
                           const struct ring_set *less)
{
    unsigned count = 0;
    for (unsigned i = 0; i < set->count; i++)
        count += !ring_set_has_node(less, set->list[i].node);
    put_text(r, name);
    put_array(r, count);
    for (unsigned i = 0; i < set->count; i++) {
        if (!ring_set_has_node(less, set->list[i].node))
            put_text(r, cluster_look_name(view, set->list[i].node));
    }
}

/* Returns the largest lag of the incoming replicas, in entries. Only the leader knows it: returns
 * -1 if this node does not lead, or the shards are not held. */
static int64_t entries_behind(const struct cluster_report *r, unsigned partition,
                              const struct ring_row *row)
{
    struct groups *gs = r->facts.node->groups[node_shard_index(r->facts.node, (uint16_t)partition)];
    struct group *g = gs == NULL || !r->held ? NULL : groups_find(gs, partition);
    int64_t most = -1;
    if (g == NULL || !group_leads(g) || group_raft(g) == NULL)
        return -1;
    struct raft_status status;
    raft_status(group_raft(g), &status);
    for (unsigned i = 0; i < row->other.count; i++) {
        uint64_t match, heard_us;
        if (ring_set_has_node(&row->owners, row->other.list[i].node) ||
            raft_progress(group_raft(g), row->other.list[i].id, &match, &heard_us) < 0)
            continue;
        int64_t behind = match < status.last_index ? (int64_t)(status.last_index - match) : 0;
        most = behind > most ? behind : most;
    }
    return most;
}

/* Gets a move's transfer progress from the leader's recent report. Returns false if no transfer is
 * running, or there is no such report. */
static bool sending(const struct cluster_report *r, unsigned partition, struct node_part *ret_part)
{
    const struct node_part *part = &r->facts.node->parts[partition];
    uint64_t moved_us = __atomic_load_n(&part->moved_us, __ATOMIC_RELAXED);
    ret_part->sent = __atomic_load_n(&part->sent, __ATOMIC_RELAXED);
    ret_part->total = __atomic_load_n(&part->total, __ATOMIC_RELAXED);
    ret_part->bytes_per_s = __atomic_load_n(&part->bytes_per_s, __ATOMIC_RELAXED);
    return ret_part->total > 0 && ret_part->sent <= ret_part->total &&
           r->facts.now_us < moved_us + SENDING_KNOWN_US;
}

static void put_known(const struct cluster_report *r, const char *name, bool known, uint64_t value)
{
    put_text(r, name);
    if (known)
        put_int(r, (int64_t)value);
    else
        put_null(r);
}

/* Writes why the move is stalled, or "" if no reason is known. */
static void put_waits_for(const struct cluster_report *r, const struct cluster_view *view,
                          unsigned place, const struct ring_row *row)
{
    char text[CLUSTER_REASON_BYTES] = "";
    const struct cluster_facts *f = &r->facts;
    bool quorum =
        cluster_view_quorum(view, place); /* quorum moves also wait for the leaving nodes */
    const struct ring_set *to = row->stage == RING_CLEANUP && !quorum ? &row->owners : &row->other;
    unsigned count = to->count + (quorum && row->stage != RING_CLEANUP ? row->owners.count : 0);
    for (unsigned i = 0; i < count && text[0] == '\0'; i++) {
        uint64_t node = i < to->count ? to->list[i].node : row->owners.list[i - to->count].node;
        const struct ring_member *m = ring_map_member(cluster_state_map(view->state), node);
        if (quorum && m != NULL && m->state == RING_REMOVING)
            continue;
        const char *name = cluster_look_name(view, node);
        if (cluster_look_how(view, node) != CLUSTER_ALIVE)
            snprintf(text, sizeof(text), "node %s %s", name, cluster_look_reach_phrase(view, node));
        else if (cluster_unwritable(f, node))
            snprintf(text, sizeof(text), "the store of node %s is damaged", name);
        else if (cluster_disk_hung(f, node))
            snprintf(text, sizeof(text), "the disk of node %s does not answer", name);
    }
    if (text[0] == '\0' && !cluster_row_acks(f, place, row, 0))
        snprintf(text, sizeof(text), "the partition has no majority of its replicas");
    put_field(r, "waits_for", text);
}

static void put_move(const struct cluster_report *r, const struct cluster_view *view,
                     unsigned partition, const struct ring_row *row)
{
    bool done = row->stage == RING_CLEANUP;
    const struct ring_set *from = done ? &row->other : &row->owners;
    const struct ring_set *to = done ? &row->owners : &row->other;
    uint64_t leader = leader_of(r, partition);
    int64_t behind = done ? 0 : entries_behind(r, partition, row);
    struct node_part rows = {0};
    bool sends = !done && sending(r, partition, &rows);
    put_map(r, 10);
    put_field_int(r, "partition", partition);
    put_field(r, "stage", cluster_look_stage(row->stage));
    put_difference(r, view, "from", from, to);
    put_difference(r, view, "to", to, from);
    put_field(r, "leader", leader == 0 ? "" : cluster_look_name(view, leader));
    put_known(r, "entries_behind", behind >= 0, (uint64_t)behind);
    put_known(r, "bytes_sent", sends, rows.sent);
    put_known(r, "bytes_total", sends, rows.total);
    put_known(r, "bytes_per_s", sends, rows.bytes_per_s);
    put_waits_for(r, view, partition, row);
}

/* Counts the nodes in gossip that are not members yet, and that nothing is known to keep out. */
static unsigned count_arriving(const struct cluster_view *view)
{
    unsigned count = 0;
    for (const struct cluster_peer *p = view->peers; p < view->peers + view->peer_count; p++)
        count += p->reach == CLUSTER_ALIVE && p->bar == CLUSTER_BAR_NONE &&
                 cluster_state_member(view->state, p->node) == NULL;
    return view->removed ? 0 : count;
}

void cluster_report_moves(const struct cluster_report *r)
{
    const struct cluster_view *view = r->facts.view;
    unsigned moving = 0, shown, places = cluster_view_places(view);
    for (unsigned i = 0; i < places; i++) {
        const struct ring_row *row = cluster_view_row(view, i);
        moving += row != NULL && row->stage != RING_SETTLED;
    }
    shown = moving < MOVES_SHOWN_MAX ? moving : MOVES_SHOWN_MAX;
    struct cluster_waiting waiting = {0};
    unsigned to_come = cluster_waiting_moves(view, &waiting), arriving = count_arriving(view);
    put_map(r, 3 + (arriving > 0) + cluster_waiting_fields(&waiting));
    put_field_int(r, "under_way", moving);
    put_field_int(r, "to_come", to_come);
    put_text(r, "moves");
    put_array(r, shown);
    for (unsigned i = 0; i < places && shown > 0; i++) {
        const struct ring_row *row = cluster_view_row(view, i);
        if (row == NULL || row->stage == RING_SETTLED)
            continue;
        put_move(r, view, i, row);
        shown--;
    }
    if (arriving > 0)
        put_field_int(r, "arriving", arriving);
    cluster_waiting_reply(&waiting, view, r->out);
}
