#include "cluster/status/cluster_health.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/plural.h"
#include "base/status.h"
#include "base/utc.h"
#include "cluster/state/cluster_numbers.h"
#include "cluster/status/cluster_isolated.h"
#include "cluster/status/cluster_outage.h"
#include "cluster/status/cluster_outlook.h"
#include "cluster/status/cluster_tls.h"
#include "cluster/status/cluster_tolerance.h"
#include "cluster/view/cluster_backups.h"
#include "cluster/view/cluster_gate.h"
#include "cluster/view/cluster_look.h"
#include "node/cold_file.h"
#include "ring/slot.h"
#include "store/tier_damage.h"

#define NAMES_BYTES_MAX 100 /* limit for the keyspace names in one reason */

static void add_reason(struct cluster_health *h, const char *word, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
static void add_reason(struct cluster_health *h, const char *word, const char *format, ...)
{
    va_list args;
    if (strcmp(h->word, "down") != 0) {
        h->word = word;
        h->outage = h->reason_count % CLUSTER_REASONS_MAX;
    }
    if (h->reason_count == CLUSTER_REASONS_MAX) {
        h->reasons_omitted++;
        return;
    }
    va_start(args, format);
    vsnprintf(h->reasons[h->reason_count++], CLUSTER_REASON_BYTES, format, args);
    va_end(args);
}

/* Counts the partition if a live replica is doubtful (see cluster_doubtful()). */
static void count_doubts(const struct cluster_facts *f, unsigned place, const struct ring_row *row,
                         struct cluster_tally *t)
{
    uint64_t lags = __atomic_load_n(&f->node->parts[place].lags, __ATOMIC_RELAXED);
    bool doubtful = false;
    if (lags == 0 || !cluster_view_quorum(f->view, place))
        return;
    for (unsigned i = 0; i < row->owners.count; i++) {
        uint64_t node = row->owners.list[i].node;
        if (!cluster_look_live(f->view, node))
            continue;
        bool doubts = lags >> (NODE_DOUBT_SHIFT + i) & 1;
        doubtful |= doubts;
        t->lags_at = doubts ? node : t->lags_at;
    }
    t->doubtful += doubtful;
    for (unsigned i = 0; doubtful && i < row->owners.count; i++)
        if (!cluster_look_live(f->view, row->owners.list[i].node))
            t->waits_for = row->owners.list[i].node;
}

static void count_row(const struct cluster_facts *f, unsigned layer, unsigned place,
                      unsigned wanted, struct cluster_tally *t)
{
    const struct ring_row *row = cluster_view_row(f->view, place);
    if (row == NULL)
        return;
    bool lives = cluster_row_acks(f, place, row, 0), led = !lives || cluster_row_led(f, place, row);
    uint64_t lacking = cluster_late_owners(f, place) | cluster_lost_owners(f, place, row);
    unsigned able = 0, late = 0;
    for (unsigned i = 0; i < row->owners.count; i++) {
        bool acks = cluster_acks(f, row->owners.list[i].node);
        able += acks;
        late += acks && (lacking >> i & 1) != 0;
    }
    t->placed++;
    t->moving += row->stage != RING_SETTLED;
    t->fewer += able < wanted;
    t->without_majority += !lives;
    t->without_leader += !led && !cluster_view_quorum(f->view, place);
    t->without_rows += !led && cluster_view_quorum(f->view, place);
    t->late += late > 0;
    bool reached = !t->isolated || !cluster_isolated_from(f, place, row);
    t->unreached += lives && led && !reached;
    t->lacking +=
        late > 0 && lives && led && reached && able >= wanted && row->stage == RING_SETTLED;
    count_doubts(f, place, row, t);
    t->unsure += lives && led && reached && cluster_row_unsure(f, place, row);
    t->gone += cluster_row_gone(f, place, row);
    t->full += lives && !cluster_row_grows(f, place, row, 0);
    t->differing += __atomic_load_n(&f->node->parts[place].scrub_wrong, __ATOMIC_RELAXED) != 0;
    t->lost |= (unsigned)!lives << layer;
    t->unled |= (unsigned)(!led && !cluster_view_quorum(f->view, place)) << layer;
}

static void count_rows(const struct cluster_facts *f, struct cluster_tally *t)
{
    unsigned partitions = ring_map_partitions(cluster_state_map(f->view->state));
    unsigned used = cluster_state_layers(f->view->state);
    t->count = partitions * (unsigned)__builtin_popcount(used);
    for (; used != 0; used &= used - 1) {
        unsigned layer = (unsigned)__builtin_ctz(used),
                 wanted = cluster_look_wanted(f->view, layer);
        t->least = t->least == 0 || wanted < t->least ? wanted : t->least;
        t->most = wanted > t->most ? wanted : t->most;
        for (unsigned i = 0; i < partitions; i++)
            count_row(f, layer, slot_place(layer, i, partitions), wanted, t);
    }
}

/* Isolation is reported first, because it explains the faults that this node sees in the others. */
static void judge_isolated(const struct cluster_facts *f, struct env *links,
                           struct cluster_health *h)
{
    char why[CLUSTER_REASON_BYTES];
    unsigned unserved = cluster_unserved(&h->tally);
    cluster_isolated_why(f, links, why);
    h->stands = h->reason_count == 0;
    if (unserved >= h->tally.placed)
        add_reason(h, "down", "this node can't serve its clients: %s", why);
    else
        add_reason(h, "down", "clients of this node can't use %u %s: %s",
                   COUNTED(unserved, "partition", "partitions"), why);
}

/* Names the keyspaces of `layers`: "in keyspace a", "in keyspaces a, b". Keyspace 0 represents all
 * numbered keyspaces in its layer. Names that don't fit are left out. */
static const char *name_keyspaces(const struct cluster_view *view, unsigned layers,
                                  struct buffer *out)
{
    BUFFER_AUTO struct buffer names = {0};
    unsigned count, found = 0, named = 0;
    const struct cluster_keyspace *all = cluster_state_keyspaces(view->state, &count);
    for (const struct cluster_keyspace *k = all; k < all + count; k++) {
        bool number = k != all && k->place < CLUSTER_FOUND_KEYSPACES_MAX && k->layer == all->layer;
        if (number || (layers >> k->layer & 1) == 0)
            continue;
        found++;
        if (names.len + strlen(k->name) <= NAMES_BYTES_MAX)
            buffer_printf(&names, "%s%s", named++ > 0 ? ", " : "", k->name);
    }
    buffer_clear(out);
    buffer_append_str(out, PLURAL(found, "in keyspace ", "in keyspaces "));
    buffer_append_slice(out, buffer_slice(&names));
    buffer_append_str(out, found > 1 && named < found ? " and others" : "");
    buffer_append_u8(out, 0);
    return (const char *)out->data;
}

static void judge_partitions(const struct cluster_facts *f, struct cluster_health *h)
{
    BUFFER_AUTO struct buffer names = {0};
    const struct cluster_tally *t = &h->tally;
    struct cluster_stalls stalls = cluster_outlook_stalls(f, 0);
    if (t->without_majority > 0)
        add_reason(h, "down", "%u %s no majority of replicas, %s",
                   COUNTED(t->without_majority, "partition has", "partitions have"),
                   name_keyspaces(f->view, t->lost, &names));
    if (t->without_leader > 0)
        add_reason(h, "down", "%u %s no leader, %s",
                   COUNTED(t->without_leader, "partition has", "partitions have"),
                   name_keyspaces(f->view, t->unled, &names));
    if (stalls.count > 0)
        add_reason(h, "down",
                   "elections are slow, or a replica on a live node may be stopped or lost in %u "
                   "%s (first: partition %u)",
                   COUNTED(stalls.count, "partition", "partitions"), stalls.first);
    if (t->without_rows > 0)
        add_reason(h, "down", "the data of %u %s of MODE quorum is lost: no replica has it",
                   COUNTED(t->without_rows, "partition", "partitions"));
    if (t->full > 0)
        add_reason(h, "down", "%u %s only deletes: too few replicas have free disk space",
                   COUNTED(t->full, "partition accepts", "partitions accept"));
    if (t->placed < t->count)
        add_reason(h, "down", "%u %s no owners yet",
                   COUNTED(t->count - t->placed, "partition has", "partitions have"));
}

static void judge_zones(const struct cluster_view *view, const struct ring_member *const *members,
                        unsigned count, struct cluster_health *h)
{
    for (unsigned i = 0; i < count; i++) {
        const char *zone = members[i]->zone;
        unsigned down = cluster_outage_zone(view, zone), first = 0;
        while (down > 0 && strcmp(members[first]->zone, zone) != 0)
            first++;
        if (down > 0 && first == i)
            add_reason(h, "degraded", "zone %s is down: none of its %u nodes is alive", zone, down);
    }
}

static void judge_members(const struct cluster_facts *f, struct cluster_health *h)
{
    unsigned away = 0, dead = 0, count;
    uint64_t last = 0;
    MEM_AUTO const struct ring_member **members = cluster_look_sorted(f->view->state, &count);
    for (unsigned i = 0; i < count; i++) {
        if (cluster_look_how(f->view, members[i]->id) == CLUSTER_ALIVE)
            continue;
        away++;
        last = members[i]->id;
        dead += cluster_look_how(f->view, last) == CLUSTER_DEAD;
    }
    if (away == 1)
        add_reason(h, "degraded", "node %s %s", cluster_look_name(f->view, last),
                   cluster_look_reach_phrase(f->view, last));
    else if (away > 1)
        add_reason(h, "degraded", "%u of %u nodes are %s", away, count,
                   dead == away ? "dead" : "not alive");
    judge_zones(f->view, members, count, h);
    for (unsigned i = 0; i < count; i++) {
        uint64_t id = members[i]->id;
        if (!cluster_look_live(f->view, id))
            continue;
        const char *name = cluster_look_name(f->view, id);
        if (cluster_deleted(f, id))
            add_reason(
                h, "degraded",
                "the data directory of node %s was deleted: that node acknowledges no writes",
                name);
        else if (cluster_unwritable(f, id))
            add_reason(h, "degraded",
                       "the store of node %s is damaged beyond self-repair: its replicas are not "
                       "rebuilt there",
                       name);
        else if (cluster_disk_hung(f, id))
            add_reason(h, "degraded",
                       "the disk of node %s does not answer: the node acknowledges no writes",
                       name);
        else if (cluster_disk_full(f, id))
            add_reason(h, "degraded", "the disk of node %s is full: the node accepts only deletes",
                       name);
        if (cluster_cut(f, id) && !h->tally.isolated)
            add_reason(h, "degraded", "node %s can't reach all other nodes: a link is broken",
                       name);
        int64_t ahead_ms = cluster_clock_far_ms(f, id);
        if (ahead_ms != 0)
            add_reason(h, "degraded",
                       "the clock of node %s is %lld s %s: the node accepts no writes", name,
                       llabs(ahead_ms) / 1000, ahead_ms < 0 ? "behind" : "ahead");
    }
}

static void judge_tls(const struct cluster_facts *f, struct env *links, struct cluster_health *h)
{
    unsigned count;
    const char *self = cluster_look_name(f->view, f->view->self);
    MEM_AUTO const struct ring_member **members = cluster_look_sorted(f->view->state, &count);
    for (unsigned i = 0; i < count; i++) {
        enum env_tls tls = cluster_tls(f, links, members[i]->id);
        const char *name = cluster_look_name(f->view, members[i]->id);
        if (tls == ENV_TLS_CUT)
            add_reason(h, "degraded",
                       "node %s has no TLS, which node %s requires: they exchange no data", name,
                       self);
        else if (tls == ENV_TLS_FAILS || tls == ENV_TLS_REFUSED)
            add_reason(h, "degraded", "TLS fails: node %s refuses the certificate of node %s",
                       tls == ENV_TLS_FAILS ? self : name, tls == ENV_TLS_FAILS ? name : self);
    }
}

/* A node keeps using an expired certificate, since some clients don't verify it. */
static void judge_certificates(const struct cluster_facts *f, struct cluster_health *h)
{
    char others[40] = "";
    struct cluster_certificate first = cluster_certificate(f);
    if (first.expired == 0)
        return;
    if (first.expired > 1)
        snprintf(others, sizeof(others), ", as on %u more %s",
                 COUNTED(first.expired - 1, "node", "nodes"));
    h->stands |= h->reason_count == 0;
    add_reason(
        h, "degraded",
        "clients that verify certificates are refused: the certificate of %s%s has expired%s",
        first.node != 0 ? "node " : "this node",
        first.node != 0 ? cluster_look_name(f->view, first.node) : "", others);
}

static void judge_certificate_files(const struct cluster_facts *f, struct cluster_health *h)
{
    char others[40] = "";
    struct cluster_certificate c = cluster_certificate(f);
    if (c.unusable > 1)
        snprintf(others, sizeof(others), ", as on %u more %s",
                 COUNTED(c.unusable - 1, "node", "nodes"));
    if (c.unusable > 0)
        add_reason(h, "degraded",
                   "the certificate files of %s%s are unusable%s: it keeps its old certificate, "
                   "but can't restart",
                   c.unusable_at != 0 ? "node " : "this node",
                   c.unusable_at != 0 ? cluster_look_name(f->view, c.unusable_at) : "", others);
}

/* A lagging quorum replica still accepts new writes, so its lag blocks no request. */
static void judge_lacks(const struct cluster_facts *f, struct cluster_health *h)
{
    unsigned count;
    char text[CLUSTER_REASON_BYTES];
    MEM_AUTO const struct ring_member **members = cluster_look_sorted(f->view->state, &count);
    for (unsigned i = 0; i < count; i++)
        if (cluster_lack_text(f, members[i]->id, text))
            add_reason(h, "degraded", "%s", text);
    if (cluster_kept_text(f, text))
        add_reason(h, "degraded", "%s", text);
}

static bool is_log_voter(const struct cluster_view *view)
{
    uint64_t epoch;
    return ring_set_has_node(cluster_state_voters(view->state, &epoch), view->self);
}

static void judge_gate(const struct cluster_view *view, struct cluster_health *h)
{
    char why[CLUSTER_REASON_BYTES];
    uint64_t old = cluster_member_too_old(view);
    if (cluster_gate_closed(view)) {
        cluster_gate_why(view, why);
        add_reason(h, "down", "%s", why);
    } else if (old != 0) {
        add_reason(h, "degraded", "node %s runs 0.6.0 or older, and takes no part: upgrade it",
                   cluster_look_name(view, old));
    }
}

/* Returns how many replicas have diverged. Their leaders take them for replicas that catch up, so
 * those notes are dropped. */
static unsigned judge_divergence(const struct cluster_view *view, struct cluster_health *h)
{
    struct recovery_list *all = &h->recovery;
    unsigned count = 0;
    for (unsigned i = all->count; i-- > 0 && all->notes[i].kind == RECOVERY_DIVERGED;) {
        const struct recovery_note n = all->notes[i];
        unsigned kept = 0;
        add_reason(
            h, "degraded",
            "node %s has diverged in %u %s: it has acknowledged writes that the leader lacks",
            cluster_look_name(view, n.node),
            COUNTED((unsigned)n.partitions, "partition", "partitions"));
        count += (unsigned)n.partitions;
        for (unsigned j = 0; j < all->count; j++)
            if (!recovery_is_copy(&all->notes[j]) || all->notes[j].node != n.node)
                all->notes[kept++] = all->notes[j];
        i -= all->count - kept;
        all->count = kept;
    }
    return count;
}

static void judge_cluster(const struct cluster_facts *f, struct env *links,
                          struct cluster_health *h)
{
    struct cluster_facts risky = *f;
    risky.links = links;
    const struct cluster_view *view = f->view;
    const struct cluster_tally *t = &h->tally;
    unsigned count;
    ring_map_members(cluster_state_map(view->state), &count);
    h->risks = mem_alloc((count + 1) * sizeof(*h->risks));
    cluster_risks(&risky, h->risks);
    h->recovery = recovery_notes_list(f->node->recovery_notes, f->now_us);
    if (view->trouble != NULL)
        add_reason(h, "degraded", "%s", view->trouble);
    judge_gate(view, h);
    bool hit = t->isolated && cluster_unserved(t) > 0;
    if (hit)
        judge_isolated(f, links, h);
    judge_partitions(f, h);
    judge_certificates(f, h);
    if (!hit)
        judge_tls(f, links, h);
    judge_members(f, h);
    if (t->fewer > t->without_majority)
        add_reason(h, "degraded", "%u %s fewer live replicas than configured",
                   COUNTED(t->fewer, "partition has", "partitions have"));
    unsigned diverged = judge_divergence(view, h);
    if (t->late > diverged)
        add_reason(h, "degraded", "%u %s a replica that lacks writes: it is catching up",
                   COUNTED(t->late - diverged, "partition has", "partitions have"));
    if (t->doubtful > 0)
        add_reason(h, "degraded",
                   "%u %s of MODE quorum may lack writes since a power cut, as on node %s: reads "
                   "of several replicas wait for %s",
                   COUNTED(t->doubtful, "partition", "partitions"),
                   cluster_look_name(view, t->lags_at),
                   t->waits_for != 0 ? cluster_look_name(view, t->waits_for) : "the others");
    if (t->unsure > 0)
        add_reason(h, "degraded", "this node has yet to find a leader for %u %s",
                   COUNTED(t->unsure, "partition", "partitions"));
    if (t->differing > 0)
        add_reason(h, "degraded", "%u %s replicas that differ: see CLUSTER SCRUB",
                   COUNTED(t->differing, "partition has", "partitions have"));
    if (!cluster_log_acks(f, 0))
        add_reason(h, "degraded",
                   "the cluster log has no majority: nothing about the cluster can be changed");
    else if (view->log_leader == 0 && is_log_voter(view)) /* non-voters learn it only on demand */
        add_reason(h, "degraded", "this node knows no leader of the cluster log");
    if (!view->clock_ok)
        add_reason(h, "degraded", "this node's clock is too far from that of the majority");
    judge_lacks(f, h);
}

/* Checks this node's local faults. A standalone node has no others. */
static void judge_node(const struct cluster_facts *f, bool alone, struct cluster_health *h)
{
    const char *awaited = __atomic_load_n(&f->node->awaited_name, __ATOMIC_ACQUIRE);
    unsigned long long replayed = __atomic_load_n(&f->node->replayed, __ATOMIC_RELAXED);
    if (awaited != NULL)
        add_reason(h, "down", "this node waits for an address of advertise-host %s", awaited);
    else if (node_loading(f->node))
        add_reason(h, "down", "loading: %llu %s replayed so far",
                   COUNTED(replayed, "record", "records"));
    if (alone && node_deleted(f->node))
        add_reason(h, "down", "the data directory was deleted: writes are refused");
    else if (alone && node_disk_hung(f->node))
        add_reason(h, "down", "the disk does not answer: nothing is acknowledged");
    else if (alone && f->node->durable && node_disk_short(f->node))
        add_reason(h, "down", "the disk is full: only deletes are accepted");
    enum node_audit audit = __atomic_load_n(&f->node->audit, __ATOMIC_RELAXED);
    if (audit == NODE_AUDIT_REFUSES)
        add_reason(
            h, "down",
            "this node refuses audited commands: its audit log is required, and can't be written");
    else if (audit == NODE_AUDIT_FAILS)
        add_reason(h, "degraded", "the audit log of this node can't be written");
    if (alone)
        judge_certificates(f, h);
    if (f->flush_error == ST_NOMEM)
        add_reason(h, "degraded", "memory is full here: writes that add data are refused");
    else if (f->flush_error < 0)
        add_reason(h, "degraded", "flushing fails here: %s", status_text(f->flush_error));
}

static void judge_damage(const struct cluster_facts *f, struct cluster_health *h)
{
    char name[COLD_FILE_PATH_BYTES] = "in rocks/", others[40] = "";
    unsigned long long count = __atomic_load_n(&f->node->damaged_files, __ATOMIC_ACQUIRE);
    unsigned long long number = __atomic_load_n(&f->node->damaged_file, __ATOMIC_RELAXED);
    if (f->node->damage != NULL && DAMAGE_GET(f->node->damage->failing)) {
        h->stands |= h->reason_count == 0;
        add_reason(h, "degraded", "the disk of this node is failing: damage keeps coming");
    }
    if (count == 0)
        return;
    if (number != 0)
        cold_file_path(number, name);
    if (count > 1)
        snprintf(others, sizeof(others), " (and %llu more)", count - 1);
    h->stands |= h->reason_count == 0;
    add_reason(h, "degraded", "this node has a damaged file %s%s: reads of it fail", name, others);
}

/* Returns the highest WRITE among the keyspaces of a layer; 0 if they are strong. */
static unsigned write_max(const struct cluster_state *state, unsigned layer)
{
    unsigned count, most = 0;
    const struct cluster_keyspace *keyspaces = cluster_state_keyspaces(state, &count);
    for (unsigned i = 0; i < count; i++) {
        if (keyspaces[i].layer != layer)
            continue;
        struct cluster_numbers n = cluster_numbers(state, &keyspaces[i]);
        most = n.replicas > 0 && n.write > most ? n.write : most;
    }
    return most;
}

static bool refuses_writes(const struct cluster_health *h, uint64_t node)
{
    for (unsigned i = 0; i < h->recovery.count; i++)
        if (h->recovery.notes[i].kind == RECOVERY_NO_FLUSH && h->recovery.notes[i].node == node)
            return true;
    return false;
}

/* Whether failing flushes leave a quorum partition fewer replicas than a write needs. The shards of
 * a node share its cold tier, so a note counts for all replicas of its node. */
static bool is_refused(const struct cluster_facts *f, const struct cluster_health *h,
                       unsigned place)
{
    const struct ring_row *row = cluster_view_row(f->view, place);
    unsigned store = 0, refuse = 0;
    if (row == NULL || !cluster_view_quorum(f->view, place) || !cluster_row_grows(f, place, row, 0))
        return false; /* there are other reasons for a lack of live nodes or of disk space */
    for (unsigned i = 0; i < row->owners.count; i++) {
        uint64_t node = row->owners.list[i].node;
        if (cluster_acks(f, node) && !cluster_disk_full(f, node))
            *(refuses_writes(h, node) ? &refuse : &store) += 1;
    }
    return refuse > 0 &&
           store < write_max(f->view->state, slot_place_layer(place, f->node->partitions));
}

/* A damaged file alone degrades only its own node. Writes that fail concern all nodes, and come
 * before all reasons that are no outage. */
static void judge_stalls(const struct cluster_facts *f, struct cluster_health *h)
{
    bool log = false;
    uint64_t first = UINT64_MAX;
    for (unsigned i = 0; i < h->recovery.count; i++) {
        const struct recovery_note *n = &h->recovery.notes[i];
        log |= n->kind == RECOVERY_LOG_STALLED;
        if (n->kind != RECOVERY_BLOCKED && n->kind != RECOVERY_STALLED)
            continue;
        h->tally.stalled += (unsigned)n->partitions;
        first = n->first < first ? n->first : first;
    }
    for (unsigned place = 0; h->recovery.count > 0 && place < cluster_view_places(f->view);
         place++) {
        if (!is_refused(f, h, place))
            continue;
        h->tally.stalled++;
        first = place < first ? place : first;
    }
    bool is_first = h->tally.stalled > 0 && strcmp(h->word, "down") != 0;
    unsigned others = h->reason_count - (h->reason_count == CLUSTER_REASONS_MAX);
    if (is_first) {
        memmove(h->reasons[1], h->reasons[0], others * sizeof(h->reasons[0]));
        h->reasons_omitted += h->reason_count - others;
        h->reason_count = 0;
        h->stands = false;
    }
    if (h->tally.stalled > 0)
        add_reason(h, "down", "writes fail in %u %s (first: partition %llu)",
                   COUNTED(h->tally.stalled, "partition", "partitions"), (unsigned long long)first);
    h->reason_count += is_first ? others : 0;
    if (log)
        add_reason(h, "degraded", "the cluster log is stalled: changes of the cluster fail");
}

static void judge_restore(const struct cluster_facts *f, struct cluster_health *h)
{
    char moment[UTC_BYTES];
    struct node_backups b = cluster_backups(f->node, f->view);
    if (!cluster_backups_restoring(&b))
        return;
    utc_text(b.values[NODE_BACKUPS_RESTORE_MS], moment);
    h->stands |= h->reason_count == 0;
    bool some = b.values[NODE_BACKUPS_RESTORE_SOME] != 0;
    add_reason(h, "degraded", "a restore of %s keys of %s has not finished: keys may be missing%s",
               some ? "selected" : "all", moment, some ? "" : ", and no backups are made");
}

static void judge_etcd(const struct cluster_facts *f, struct cluster_health *h)
{
    if (!__atomic_load_n(&f->node->etcd_deleted, __ATOMIC_RELAXED))
        return;
    h->stands |= h->reason_count == 0;
    add_reason(h, "degraded",
               "the etcd store was deleted: restore a backup, or run torc etcd init");
}

/* Most faults also keep replicas from being verified, so this is only said when nothing else is. */
static void judge_unverified(const struct cluster_view *view, struct env *links,
                             struct cluster_health *h)
{
    for (unsigned i = 0; i < view->peer_count && h->reason_count == 0; i++) {
        const struct cluster_peer *peer = &view->peers[i];
        if (cluster_state_member(view->state, peer->node) == NULL)
            continue;
        if (cluster_unverified(links, peer))
            add_reason(h, "degraded", "node %s has just started, and its replicas do not count yet",
                       cluster_look_name(view, peer->node));
        else if (peer->vote_stuck)
            add_reason(h, "degraded", "the vote of node %s in the cluster log does not work yet",
                       cluster_look_name(view, peer->node));
    }
}

/* Returns false if this node is not a member or is being removed. Its view of the other nodes is
 * then meaningless. */
static bool judge_membership(const struct cluster_view *view, struct cluster_health *h)
{
    const struct ring_map *map = cluster_state_map(view->state);
    const struct ring_member *self = map == NULL ? NULL : ring_map_member(map, view->self);
    const char *why = cluster_look_awaited(view);
    if (view->removed)
        add_reason(h, "down",
                   "this node left the cluster or was removed, and serves nothing: stop it, and "
                   "empty its data directory before it joins again");
    else if (self == NULL)
        add_reason(h, "down", "this node is not a member of the cluster yet%s%s",
                   why != NULL ? ": " : "", why != NULL ? why : "");
    else if (cluster_state_id(view->state) != view->cluster)
        add_reason(h, "down", "this node is bootstrapping a new cluster from its own data");
    else if (self->state == RING_REMOVING)
        add_reason(h, "down", "this node is being removed from the cluster");
    return h->reason_count == 0;
}

void cluster_health(const struct cluster_facts *f, struct env *links,
                    struct cluster_health *ret_health)
{
    memset(ret_health, 0, sizeof(*ret_health));
    ret_health->word = "ok";
    bool alone = !cluster_view_clustered(f->view);
    if (!alone && cluster_state_map(f->view->state) != NULL) {
        ret_health->tally.isolated = cluster_isolated(f, links);
        count_rows(f, &ret_health->tally);
    }
    if (!alone && judge_membership(f->view, ret_health))
        judge_cluster(f, links, ret_health);
    judge_node(f, alone, ret_health);
    judge_damage(f, ret_health);
    judge_restore(f, ret_health);
    judge_etcd(f, ret_health);
    judge_certificate_files(f, ret_health);
    judge_stalls(f, ret_health);
    if (!alone)
        judge_unverified(f->view, links, ret_health);
    if (ret_health->reasons_omitted > 0)
        snprintf(ret_health->reasons[ret_health->reason_count++], CLUSTER_REASON_BYTES,
                 "and %u more %s", COUNTED(ret_health->reasons_omitted, "reason", "reasons"));
    cluster_advise(f, links, ret_health);
}

void cluster_health_done(struct cluster_health *h)
{
    free(h->risks);
    h->risks = NULL;
    recovery_list_free(&h->recovery);
}

static void say_what_may_fail(const struct cluster_facts *f, const struct cluster_health *h,
                              struct buffer *out)
{
    unsigned count, may = 0;
    ring_map_members(cluster_state_map(f->view->state), &count);
    for (unsigned i = 0; i < count; i++)
        may += cluster_may_fail(f, h, i);
    if (may == 0)
        buffer_append_str(out, " The cluster tolerates no node failure now.");
    else if (may < count)
        buffer_printf(out,
                      " The cluster tolerates the failure of one node, but only if it is one of %u "
                      "of its %u nodes.",
                      may, count);
    else
        buffer_printf(out, " The cluster tolerates the failure of any one of its %u nodes.", count);
}

void cluster_health_say(const struct cluster_facts *f, const struct cluster_health *h,
                        struct buffer *out)
{
    bool down = strcmp(h->word, "down") == 0;
    const char *first = h->reasons[down ? h->outage : 0];
    struct cluster_warnings warnings;
    cluster_warnings(f, h, &warnings);
    if (h->reason_count == 0 && warnings.count > 0) {
        const struct cluster_warning *w = &warnings.list[0];
        buffer_printf(out, "All keys are served. %c%s. Next: %s.",
                      toupper((unsigned char)w->text[0]), w->text + 1, w->remedy.text);
        return;
    }
    if (h->reason_count == 0)
        buffer_append_str(out, "All keys are served.");
    else if (h->stands && first == h->reasons[0])
        buffer_printf(out, "%c%s.", toupper((unsigned char)first[0]), first + 1);
    else
        buffer_printf(out, "%s%s.",
                      down ? "Not all keys are served: " : "All keys are served, but ", first);
    if (h->step_count > 0)
        buffer_printf(out, " Next: %s.", h->steps[0].text);
    else if (!down && h->risks != NULL)
        say_what_may_fail(f, h, out);
}
