#include "run/http/metrics_page.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/build.h"
#include "base/check.h"
#include "cluster/state/cluster_reshard.h"
#include "cluster/status/cluster_reshard_report.h"
#include "cluster/view/cluster_backups.h"
#include "cluster/view/cluster_look.h"
#include "node/refused.h"
#include "node/sizes.h"
#include "run/audit_log.h"
#include "run/http/figures_board.h"
#include "run/http/server_look.h"
#include "run/http/server_ready.h"
#include "run/server_private.h"
#include "run/server_tls.h"

struct page {
    struct server *server;
    struct buffer *out;
    const char *name; /* the metric being written */
    const struct server_figures *figures;
    struct server_look look;
    struct node_backups backups;
};

/* --- samples --- */

/* Writes an integer sample. `labels` is a printf format for text like `a="b"`, or NULL. */
static void sample(struct page *p, uint64_t value, const char *labels, ...)
    __attribute__((format(printf, 3, 4)));
static void sample(struct page *p, uint64_t value, const char *labels, ...)
{
    char text[256] = "";
    va_list arguments;
    va_start(arguments, labels);
    if (labels != NULL)
        vsnprintf(text, sizeof(text), labels, arguments);
    va_end(arguments);
    if (labels != NULL)
        buffer_printf(p->out, "%s{%s} %" PRIu64 "\n", p->name, text, value);
    else
        buffer_printf(p->out, "%s %" PRIu64 "\n", p->name, value);
}

static void sample_float(struct page *p, double value)
{
    buffer_printf(p->out, "%s %.6f\n", p->name, value);
}

/* --- nodes --- */

static void write_build_info(struct page *p)
{
    sample(p, 1, "version=\"" TORC_VERSION "\",build=\"%s\"", build_name());
}

static void write_ready(struct page *p)
{
    char why[SERVER_WHY_BYTES];
    sample(p, server_is_ready(p->server, why), NULL);
}

static void write_serving(struct page *p)
{
    char why[SERVER_WHY_BYTES];
    sample(p, server_is_serving(p->server, why), NULL);
}

static void write_health(struct page *p)
{
    static const char *const words[] = {"ok", "degraded", "down"};
    for (unsigned i = 0; i < ARRAY_SIZE(words); i++)
        sample(p, strcmp(p->look.health.word, words[i]) == 0, "state=\"%s\"", words[i]);
}

static void write_members(struct page *p)
{
    static const char *const names[] = {[CLUSTER_UNKNOWN] = "unknown",
                                        [CLUSTER_ALIVE] = "alive",
                                        [CLUSTER_SUSPECT] = "suspect",
                                        [CLUSTER_DEAD] = "dead",
                                        [CLUSTER_LEFT] = "left"};
    unsigned count = 0, by[ARRAY_SIZE(names)] = {0};
    const struct cluster_member *members =
        p->look.known ? cluster_state_members(p->look.view->state, &count) : NULL;
    for (unsigned i = 0; i < count; i++)
        by[cluster_look_how(p->look.view, members[i].id)]++;
    for (unsigned i = 0; p->look.known && i < ARRAY_SIZE(names); i++)
        sample(p, by[i], "state=\"%s\"", names[i]);
}

static void write_member_slow(struct page *p)
{
    unsigned count = 0;
    const struct cluster_member *members =
        p->look.known ? cluster_state_members(p->look.view->state, &count) : NULL;
    for (unsigned i = 0; i < count; i++)
        sample(p, cluster_view_slow(p->look.view, members[i].id), "node=\"%s\"", members[i].name);
}

static void write_may_fail(struct page *p)
{
    unsigned count = 0, may = 0;
    if (!p->look.known)
        return;
    ring_map_members(cluster_state_map(p->look.view->state), &count);
    for (unsigned i = 0; i < count; i++)
        may += cluster_may_fail(&p->look.risky, &p->look.health, i);
    sample(p, may, NULL);
}

static void write_partitions_unserved(struct page *p)
{
    const struct cluster_tally *t = &p->look.health.tally;
    if (p->look.known)
        sample(p, cluster_unserved(t), NULL);
}

/* --- requests --- */

static void write_commands(struct page *p)
{
    for (unsigned id = 0; id < command_table_len; id++)
        if (p->figures->calls[id] > 0)
            sample(p, p->figures->calls[id], "command=\"%s\"", command_table[id].name);
}

/* Bucket bounds are in nanoseconds. histogram_count_to() is accurate to 1.6 % at them. */
static void write_command_duration(struct page *p)
{
    static const struct {
        uint64_t ns;
        const char *s;
    } bounds[] = {
        {10000, "0.00001"},  {25000, "0.000025"}, {50000, "0.00005"},  {100000, "0.0001"},
        {250000, "0.00025"}, {500000, "0.0005"},  {1000000, "0.001"},  {2500000, "0.0025"},
        {5000000, "0.005"},  {10000000, "0.01"},  {25000000, "0.025"}, {50000000, "0.05"},
        {100000000, "0.1"},  {250000000, "0.25"}, {500000000, "0.5"},  {1000000000, "1"},
        {2500000000, "2.5"}, {5000000000, "5"},   {10000000000, "10"},
    };
    static const char *const classes[FIGURES_CLASSES] = {"read", "write", "other"};
    for (unsigned c = 0; c < FIGURES_CLASSES; c++) {
        const struct histogram *h = &p->figures->took_ns[c];
        for (unsigned i = 0; i < ARRAY_SIZE(bounds); i++)
            buffer_printf(p->out, "%s_bucket{class=\"%s\",le=\"%s\"} %" PRIu64 "\n", p->name,
                          classes[c], bounds[i].s, histogram_count_to(h, bounds[i].ns));
        buffer_printf(p->out,
                      "%s_bucket{class=\"%s\",le=\"+Inf\"} %" PRIu64
                      "\n%s_sum{class=\"%s\"} %.9f\n%s_count{class=\"%s\"} %" PRIu64 "\n",
                      p->name, classes[c], h->count, p->name, classes[c], (double)h->sum / 1e9,
                      p->name, classes[c], h->count);
    }
}

static void write_errors(struct page *p)
{
    const struct error_counts *e = &p->figures->errors;
    for (unsigned i = 0; i < e->words; i++)
        if (e->of[i].count > 0)
            sample(p, e->of[i].count, "code=\"%s\"", e->of[i].word);
}

static void write_requests_refused(struct page *p)
{
    for (unsigned limit = 0; limit < REFUSED_LIMIT_COUNT; limit++)
        sample(p, refused_count(p->server->shared.node->refused, limit), "limit=\"%s\"",
               refused_name(limit));
}

static void write_connected_clients(struct page *p)
{
    const struct shard_metrics *m = &p->figures->node.metrics;
    uint64_t all = m->connected_clients, tls = m->tls_clients;
    sample(p, all > tls ? all - tls : 0, "transport=\"plain\"");
    sample(p, tls, "transport=\"tls\"");
}

static void write_blocked_clients(struct page *p)
{
    sample(p, p->figures->node.metrics.blocked_clients, NULL);
}

static void write_etcd_calls(struct page *p)
{
    sample(p, p->figures->node.metrics.etcd_calls, NULL);
}

static void write_etcd_calls_failed(struct page *p)
{
    sample(p, p->figures->node.metrics.etcd_calls_failed, NULL);
}

static void write_etcd_watchers(struct page *p)
{
    sample(p, p->figures->node.metrics.etcd_watchers, NULL);
}

static void write_etcd_watch_reads(struct page *p)
{
    sample(p, p->figures->node.metrics.etcd_watch_reads, NULL);
}

static void write_connections(struct page *p)
{
    const struct shard_metrics *m = &p->figures->node.metrics;
    sample(p, m->plain_connections, "transport=\"plain\"");
    sample(p, m->tls_handshakes, "transport=\"tls\"");
}

static void write_connections_refused(struct page *p)
{
    const struct shard_metrics *m = &p->figures->node.metrics;
    sample(p, m->connections_denied, "reason=\"protected_mode\"");
    sample(p, m->connections_rejected - m->connections_denied, "reason=\"max_clients\"");
}

static void write_acl_denied(struct page *p)
{
    const struct shard_metrics *m = &p->figures->node.metrics;
    sample(p, m->acl_denied_auth, "reason=\"auth\"");
    sample(p, m->acl_denied_command, "reason=\"command\"");
    sample(p, m->acl_denied_key, "reason=\"key\"");
    sample(p, m->acl_denied_channel, "reason=\"channel\"");
}

static void write_audit_dropped(struct page *p)
{
    sample(p, audit_log_dropped(), NULL);
}

static void write_received_bytes(struct page *p)
{
    sample(p, p->figures->node.metrics.net_input_bytes, NULL);
}

static void write_sent_bytes(struct page *p)
{
    sample(p, p->figures->node.metrics.net_output_bytes, NULL);
}

static void write_tls_expiry(struct page *p)
{
    int64_t expires_s = server_tls_figures(p->server->shared.tls).expires_s;
    if (expires_s != 0)
        sample(p, (uint64_t)expires_s, NULL);
}

static void write_tls_handshakes(struct page *p)
{
    const struct shard_metrics *m = &p->figures->node.metrics;
    sample(p, m->tls_handshakes, "result=\"ok\"");
    sample(p, m->tls_failed, "result=\"failed\"");
    sample(p, m->tls_expired, "result=\"expired\"");
    sample(p, m->tls_late, "result=\"late\"");
    sample(p, m->tls_plain, "result=\"plain\"");
}

static void write_tls_reload_failures(struct page *p)
{
    sample(p, server_tls_figures(p->server->shared.tls).reload_failures, NULL);
}

/* --- memory, disk --- */

static void write_keys(struct page *p)
{
    const struct server_figures *f = p->figures;
    for (unsigned db = 0; db < NODE_SPACES; db++)
        if (f->space[db][0] != '\0' && (f->node.db[db].keys > 0 || db == 0))
            sample(p, f->node.db[db].keys, "keyspace=\"%s\"", f->space[db]);
}

static void write_reads(struct page *p, bool found)
{
    const struct server_figures *f = p->figures;
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        const struct hits reads = f->keyspaces[db].reads;
        if (f->space[db][0] != '\0' && (reads.hits + reads.misses > 0 || db == 0))
            sample(p, found ? reads.hits : reads.misses, "keyspace=\"%s\"", f->space[db]);
    }
}

static void write_keyspace_hits(struct page *p)
{
    write_reads(p, true);
}

static void write_keyspace_misses(struct page *p)
{
    write_reads(p, false);
}

static void write_cache_hits(struct page *p)
{
    sample(p, p->figures->node.engine.hits, NULL);
}

static void write_cache_misses(struct page *p)
{
    sample(p, p->figures->node.engine.misses, NULL);
}

static void write_evicted_keys(struct page *p)
{
    sample(p, p->figures->node.metrics.evicted_keys, NULL);
}

static void write_memory(struct page *p)
{
    const struct engine_stats *e = &p->figures->node.engine;
    sample(p, e->table_bytes, "part=\"table\"");
    sample(p, e->frozen_bytes, "part=\"flushing\"");
    sample(p, e->cache_bytes, "part=\"cache\"");
    sample(p, e->index_bytes, "part=\"index\"");
    sample(p, e->ordered_bytes, "part=\"ordered\"");
}

static bool has_disk(const struct page *p)
{
    return p->server->durable && p->figures->at_us != 0;
}

static void write_disk_used(struct page *p)
{
    if (!has_disk(p))
        return;
    sample(p, p->figures->files.log_bytes, "part=\"log\"");
    sample(p, p->figures->files.cold_bytes, "part=\"cold\"");
    sample(p, p->figures->files.snapshot_bytes, "part=\"snapshots\"");
}

static void write_disk_free(struct page *p)
{
    if (has_disk(p))
        sample(p, p->figures->free_bytes, NULL);
}

static void write_history_bytes(struct page *p)
{
    const struct server_figures *f = p->figures;
    for (unsigned db = 0; db < NODE_SPACES; db++)
        if (f->space[db][0] != '\0' && (f->keyspaces[db].history_s != 0 || db == 0))
            sample(p, f->keyspaces[db].history_bytes, "keyspace=\"%s\"", f->space[db]);
}

static void write_keyspace_size(struct page *p)
{
    const struct server_figures *f = p->figures;
    for (unsigned db = 0; db < NODE_SPACES; db++)
        if (f->keyspaces[db].limit.bytes != 0)
            sample(p, sizes_of(p->server->shared.node, db).bytes, "keyspace=\"%s\"", f->space[db]);
}

static void write_keyspace_limit(struct page *p)
{
    const struct server_figures *f = p->figures;
    for (unsigned db = 0; db < NODE_SPACES; db++)
        if (f->keyspaces[db].limit.bytes != 0)
            sample(p, f->keyspaces[db].limit.bytes, "keyspace=\"%s\",policy=\"%s\"", f->space[db],
                   size_policy_name(f->keyspaces[db].limit.policy));
}

static void write_keyspace_evicted(struct page *p)
{
    const struct server_figures *f = p->figures;
    for (unsigned db = 0; db < NODE_SPACES; db++)
        if (f->keyspaces[db].limit.bytes != 0)
            sample(p, sizes_of(p->server->shared.node, db).evictions_here, "keyspace=\"%s\"",
                   f->space[db]);
}

static void write_keyspace_refused(struct page *p)
{
    const struct server_figures *f = p->figures;
    for (unsigned db = 0; db < NODE_SPACES; db++)
        if (f->keyspaces[db].limit.bytes != 0)
            sample(p, metrics_read(&p->server->shared.node->size_refusals[db]), "keyspace=\"%s\"",
                   f->space[db]);
}

static void write_history_gaps(struct page *p)
{
    sample(p, p->figures->node.metrics.history_gaps, NULL);
}

static void write_damaged_files(struct page *p)
{
    sample(p, __atomic_load_n(&p->server->shared.node->damaged_files, __ATOMIC_RELAXED), NULL);
}

static void write_request_memory(struct page *p)
{
    sample(p, budget_used(&p->server->shared.node->large.budget), NULL);
}

static void write_request_memory_limit(struct page *p)
{
    sample(p, budget_limit(&p->server->shared.node->large.budget), NULL);
}

static void write_request_memory_waits(struct page *p)
{
    sample(p, p->figures->node.metrics.request_memory_waits, NULL);
}

static void write_writes_refused(struct page *p)
{
    sample(p, p->figures->node.metrics.writes_refused_diskfull, "reason=\"disk_full\"");
}

static void write_writes_slowed(struct page *p)
{
    sample(p, p->figures->node.metrics.writes_slowed, NULL);
}

static void write_log_sync(struct page *p)
{
    const struct node_process *process = &p->figures->node.process;
    buffer_printf(p->out, "%s_sum %.6f\n%s_count %" PRIu64 "\n", p->name,
                  (double)process->log_sync_us_total / 1e6, p->name, process->log_syncs);
}

static void write_flush_failures(struct page *p)
{
    sample(p, p->figures->flush_failures, NULL);
}

/* --- replicas --- */

static void write_partitions_led(struct page *p)
{
    sample(p, p->figures->groups.counters.leading, NULL);
}

static void write_partitions_leaderless(struct page *p)
{
    sample(p, p->figures->groups.leaderless, NULL);
}

static void write_partitions_uncommitted(struct page *p)
{
    sample(p, p->figures->groups.uncommitted, NULL);
}

static void write_partitions_moving(struct page *p)
{
    if (p->look.known)
        sample(p, p->look.health.tally.moving, NULL);
}

static void write_partitions_stalled(struct page *p)
{
    if (p->look.known)
        sample(p, p->look.health.tally.stalled, NULL);
}

static struct recovery_note all_copies(const struct page *p)
{
    struct recovery_note all = {0};
    for (unsigned i = 0; i < p->look.health.recovery.count; i++) {
        const struct recovery_note *n = &p->look.health.recovery.notes[i];
        all.partitions += recovery_is_copy(n) ? n->partitions : 0;
        all.attempt = n->attempt > all.attempt ? n->attempt : all.attempt;
    }
    return all;
}

static void write_copies(struct page *p)
{
    if (p->look.known)
        sample(p, all_copies(p).partitions, NULL);
}

static void write_copy_attempt(struct page *p)
{
    if (p->look.known)
        sample(p, all_copies(p).attempt, NULL);
}

static void write_spreading_progress(struct page *p)
{
    const struct cluster_keyspace *k =
        p->look.known ? cluster_resharding(p->look.view->state) : NULL;
    if (k != NULL)
        sample_float(p, cluster_reshard_percent(&p->look.facts, k) / 100.0);
}

static void write_spreading_bytes(struct page *p)
{
    sample(p, p->figures->node.metrics.reshard_bytes, NULL);
}

static void write_spreading_attempts(struct page *p)
{
    sample(p, p->figures->node.metrics.reshard_switches, "result=\"done\"");
    sample(p, p->figures->node.metrics.reshard_cancels, "result=\"cancelled\"");
}

static void write_elections(struct page *p)
{
    sample(p, p->figures->groups.counters.elections, NULL);
}

static void write_peer_link(struct page *p)
{
    unsigned count = 0;
    struct env *env = &p->server->shared.threads[0]->env;
    const struct cluster_member *members =
        p->look.known ? cluster_state_members(p->look.view->state, &count) : NULL;
    for (unsigned i = 0; i < count; i++)
        if (members[i].id != p->look.view->self)
            sample(p, env->ops->link(env, members[i].id) != 0, "node=\"%s\"", members[i].name);
}

static void write_frames_dropped(struct page *p)
{
    const struct groups_counters *c = &p->figures->groups.counters;
    sample(p, p->figures->node.metrics.frames_dropped, "reason=\"not_sent\"");
    sample(p, c->dropped_cluster, "reason=\"other_cluster\"");
    sample(p, c->dropped_group, "reason=\"no_replica\"");
    sample(p, c->dropped_malformed, "reason=\"malformed\"");
    sample(p, c->dropped_room, "reason=\"no_room\"");
}

static void write_clock_offset(struct page *p)
{
    if (p->look.known)
        sample_float(p, -(double)server_cluster_clock_ahead_ms(p->server) / 1000);
}

static void write_scrub_differences(struct page *p)
{
    sample(p, p->figures->groups.counters.scrub_differences, NULL);
}

static void write_conflicts(struct page *p)
{
    const struct shard_metrics *m = &p->figures->node.metrics;
    sample(p, m->quorum_conflicts_listed, "listed=\"yes\"");
    sample(p, m->quorum_conflicts_dropped, "listed=\"no\"");
}

static void write_siblings(struct page *p)
{
    const struct shard_metrics *m = &p->figures->node.metrics;
    sample(p, m->siblings_stored, "event=\"stored\"");
    sample(p, m->siblings_read, "event=\"read\"");
    sample(p, m->siblings_refused, "event=\"refused\"");
}

/* --- backups --- */

/* Omits the sample if the time is 0, so that sites without backups get no alerts. */
static void sample_moment(struct page *p, uint64_t moment_ms)
{
    if (moment_ms > 0)
        sample_float(p, (double)moment_ms / 1000);
}

static void write_backup_success(struct page *p)
{
    sample_moment(p, p->backups.values[NODE_BACKUPS_MOMENT_MS]);
}

static void write_backup_verified(struct page *p)
{
    sample_moment(p, p->backups.values[NODE_BACKUPS_VERIFIED_MS]);
}

static void write_backup_failed(struct page *p)
{
    const uint64_t *v = p->backups.values;
    if (v[NODE_BACKUPS_MOMENT_MS] > 0 || v[NODE_BACKUPS_FAILED_MS] > 0)
        sample(p, cluster_backups_failed(&p->backups), NULL);
}

static void write_backup_unsound(struct page *p)
{
    const uint64_t *v = p->backups.values;
    if (v[NODE_BACKUPS_UNSOUND_MS] > 0 || v[NODE_BACKUPS_CHECKED_MS] > 0)
        sample(p, cluster_backups_unsound(&p->backups), NULL);
}

static void write_restore_unfinished(struct page *p)
{
    sample(p, cluster_backups_restoring(&p->backups), NULL);
}

static void write_backup_bytes(struct page *p)
{
    if (p->backups.values[NODE_BACKUPS_MOMENT_MS] > 0)
        sample(p, p->backups.values[NODE_BACKUPS_BYTES], NULL);
}

static void write_backup_still(struct page *p)
{
    if (p->backups.values[NODE_BACKUPS_MOMENT_MS] > 0)
        sample_float(p, (double)p->backups.values[NODE_BACKUPS_STILL_US] / 1e6);
}

static void write_archive_point(struct page *p)
{
    sample_moment(p, cluster_backups_point_ms(&p->backups));
}

static void write_archive_due(struct page *p)
{
    sample_moment(p, cluster_backups_due_ms(&p->backups));
}

/* --- the process --- */

static void write_figures_age(struct page *p)
{
    uint64_t now_us = p->look.facts.now_us, at_us = p->figures->at_us;
    sample_float(p, at_us != 0 && now_us > at_us ? (double)(now_us - at_us) / 1e6 : 0);
}

static void write_start_time(struct page *p)
{
    sample_float(p, (double)p->server->shared.node->start_wall_ms / 1000);
}

static void write_cpu(struct page *p)
{
    const struct node_process *process = &p->figures->node.process;
    sample_float(p, (double)(process->cpu_user_us + process->cpu_system_us) / 1e6);
}

static void write_resident(struct page *p)
{
    sample(p, p->figures->node.process.rss_bytes, NULL);
}

static void write_open_fds(struct page *p)
{
    sample(p, p->figures->files.open, NULL);
}

static void write_max_fds(struct page *p)
{
    sample(p, p->figures->files.open_max, NULL);
}

/* --- the page --- */

static const struct {
    const char *name, *type, *help;
    void (*write)(struct page *p);
} metrics[] = {
#define METRIC(id, type, name, labels, help) {name, #type, help, write_##id},
#include "run/http/metrics.def"
};

void metrics_page(struct server *server, struct buffer *out)
{
    struct page p = {.server = server, .out = out};
    server_look_begin(server, &p.look);
    p.backups = cluster_backups(server->shared.node, p.look.view);
    p.figures = figures_board_look(server->figures);
    for (unsigned i = 0; i < ARRAY_SIZE(metrics); i++) {
        p.name = metrics[i].name;
        buffer_printf(out, "# HELP %s %s\n# TYPE %s %s\n", p.name, metrics[i].help, p.name,
                      metrics[i].type);
        metrics[i].write(&p);
    }
    figures_board_done(server->figures);
    server_look_end(&p.look);
}
