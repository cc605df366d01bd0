/* STATUS: how the node is, for a person. */
#include <stdlib.h>

#include "admin/figures.h"
#include "base/build.h"
#include "base/mem.h"
#include "base/plural.h"
#include "call/handlers.h"
#include "call/history.h"
#include "cluster/status/cluster_builds.h"
#include "cluster/status/cluster_report.h"
#include "cluster/status/cluster_reshard_report.h"
#include "cluster/status/cluster_tls.h"
#include "cluster/status/cluster_tolerance.h"
#include "cluster/view/cluster_backups.h"
#include "cluster/view/cluster_redis_mode.h"
#include "command/access/permit.h"
#include "command/admin.h"
#include "command/cluster_call.h"
#include "command/front_state.h"
#include "command/stats/limit_errors.h"
#include "command/upkeep/history_upkeep.h"
#include "node/size_limit_text.h"

typedef unsigned long long ull;

static void append_uptime(struct buffer *out, uint64_t s)
{
    if (s >= 86400)
        buffer_printf(out, "%llu d ", (ull)(s / 86400));
    if (s >= 3600)
        buffer_printf(out, "%llu h ", (ull)(s / 3600 % 24));
    if (s >= 60)
        buffer_printf(out, "%llu min ", (ull)(s / 60 % 60));
    buffer_printf(out, "%llu s", (ull)(s % 60));
}

static const char *durability(struct call *c)
{
    if (!c->node->durable)
        return "in memory only: nothing is kept over a restart";
    switch (call_settings(c)->fsync) {
    case FSYNC_ALWAYS:
        return "on disk before each reply (fsync always)";
    case FSYNC_EVERYSEC:
        return "in the log before each reply, on disk each second (fsync everysec)";
    default:
        return "in the log before each reply, on disk when the operating system flushes it (fsync "
               "never)";
    }
}

static void append_keys(struct buffer *out, const struct node *node, const struct figures *f)
{
    bool any = false;
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        char number[4];
        if (f->db[db].keys == 0 && f->db[db].exact)
            continue;
        buffer_printf(out, "%s%s%llu in %s %s", any ? ", " : "", f->db[db].exact ? "" : "about ",
                      (ull)f->db[db].keys, db < NODE_DBS ? "database" : "keyspace",
                      node_space_name(node, db, number));
        if (f->db[db].expiring > 0)
            buffer_printf(out, " (%llu expire)", (ull)f->db[db].expiring);
        any = true;
    }
    buffer_append_str(out, any ? "\n" : "none\n");
}

static void append_histories(struct call *c, struct buffer *out)
{
    const char *label = "history";
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        const struct history h = history_of(c->shard, db);
        char number[4], size[FIGURES_SIZE_BYTES];
        uint64_t bytes = 0;
        if (h.id == 0)
            continue;
        for (unsigned i = 0; i < c->node->shards; i++)
            bytes += call_front(c, i) != NULL ? history_upkeep_bytes(call_front(c, i), db) : 0;
        buffer_printf(out, "%-12s%s %s keeps %u s, about %s on this node\n", label,
                      db < NODE_DBS ? "database" : "keyspace", node_space_name(c->node, db, number),
                      h.seconds, figures_size(bytes, size));
        label = "";
    }
}

static void append_limits(const struct node *node, struct buffer *out)
{
    BUFFER_AUTO struct buffer limits = {0}, ignored = {0};
    size_limits_say(node, &limits);
    size_limits_say_ignored(node, &ignored);
    if (limits.len > 0)
        buffer_printf(out, "limits      %.*s\n", (int)limits.len, (char *)limits.data);
    if (ignored.len > 0)
        buffer_printf(out, "eviction    %.*s\n", (int)ignored.len, (char *)ignored.data);
}

static void append_warnings(struct call *c, const struct cluster_health *h, struct buffer *out)
{
    struct cluster_facts f = cluster_look_risky(c);
    struct cluster_warnings warnings;
    cluster_warnings(&f, h, &warnings);
    for (unsigned i = 0; i < warnings.count; i++) {
        const struct cluster_warning *w = &warnings.list[i];
        buffer_printf(out, "at risk     %s\n            %s%s%s\n", w->text, w->remedy.text,
                      w->remedy.command[0] != '\0' ? ": " : "", w->remedy.command);
    }
}

/* The word that CLUSTER STATUS has for it, and why. */
static void append_health(struct call *c, struct buffer *out, const struct figures *f)
{
    struct cluster_health h;
    cluster_look_health(c, &h);
    buffer_append_str(out, h.word);
    for (unsigned i = 0; i < h.reason_count; i++)
        buffer_printf(out, "%s%s", i == 0 ? ": " : "; ", h.reasons[i]);
    if (f->pressure > 0 && c->node->durable && !node_loading(c->node))
        buffer_printf(out, "; writers are slowed while tables are flushed (%u of 1000)",
                      f->pressure);
    buffer_append_str(out, "\n");
    for (unsigned i = 0; i < h.step_count; i++)
        buffer_printf(out, "%s%s%s%s\n", i == 0 ? "next        " : "            ", h.steps[i].text,
                      h.steps[i].command[0] != '\0' ? ": " : "", h.steps[i].command);
    append_warnings(c, &h, out);
    cluster_health_done(&h);
}

static void append_long_wait(struct call *c, struct buffer *out)
{
    const uint64_t shown_s = 600;
    uint64_t seen_us = metrics_read(&c->node->large.budget.long_wait_us),
             now_us = front_now_us(c->front);
    uint64_t ago_s = now_us > seen_us ? (now_us - seen_us) / 1000000 : 0;
    if (seen_us != 0 && ago_s < shown_s)
        buffer_printf(
            out,
            "delayed     a request had waited %d s or more for this node's memory, %llu s ago\n"
            "            look for slow clients with long requests or replies, or give the node "
            "more memory\n",
            BUDGET_LONG_WAIT_S, (ull)ago_s);
}

static void append_refused(struct call *c, struct buffer *out)
{
    struct cluster_facts f = cluster_look_facts(c);
    bool shows_clients = limit_errors_shows_clients(c->session);
    for (unsigned limit = 0; limit < REFUSED_LIMIT_COUNT; limit++) {
        BUFFER_AUTO struct buffer text = {0};
        cluster_refused_say(&f, limit, shows_clients, &text);
        if (text.len > 0)
            buffer_printf(out, "refused     %.*s\n            %s\n", (int)text.len,
                          (char *)text.data, refused_remedy(limit));
    }
}

/* What 99 of 100 commands took at most, since the start. */
static void append_latency(struct call *c, struct buffer *out)
{
    static const char *const names[] = {"reads", "writes"};
    struct histogram *took = mem_zalloc(FIGURES_CLASSES * sizeof(*took));
    bool any = false;
    for (unsigned i = 0; i < c->node->shards; i++)
        if (call_front(c, i) != NULL)
            figures_add_took(call_front(c, i), took);
    for (unsigned i = 0; i < 2; i++) {
        if (took[i].count == 0)
            continue;
        buffer_printf(out, "%s%s %.2f ms", any ? ", " : "latency     99 % of commands: ", names[i],
                      (double)histogram_percentile(&took[i], 99) / 1e6);
        any = true;
    }
    buffer_append_str(out, any ? " or less\n" : "");
    free(took);
}

/* Who is there, and what is led here of what. */
static void append_cluster(struct call *c, struct buffer *out)
{
    unsigned members, live = 0, leads = 0, partitions = 0;
    if (!cluster_look_clustered(c)) {
        buffer_append_str(out, "cluster     none: this node is standalone\n");
        return;
    }
    if (!cluster_look_known(c)) {
        buffer_append_str(out, "cluster     waiting for other nodes, to bootstrap or join one\n");
        return;
    }
    const struct cluster_view *view = c->shard->view;
    const struct cluster_member *all = cluster_state_members(view->state, &members);
    for (unsigned i = 0; i < members; i++)
        live += cluster_look_live(view, all[i].id);
    for (unsigned p = 0; p < cluster_view_places(view); p++) {
        bool there = cluster_view_row(view, p) != NULL && !cluster_view_quorum(view, p);
        partitions += there;
        leads += there && cluster_look_leader(c, p) == view->self;
    }
    buffer_printf(out, "cluster     %u member%s, %u alive; leads %u of %u partitions%s\n", members,
                  members == 1 ? "" : "s", live, leads, partitions,
                  view->removed     ? "; this node was REMOVED from it"
                  : !view->clock_ok ? "; this node's CLOCK is off"
                                    : "");
    BUFFER_AUTO struct buffer spreading = {0};
    const struct cluster_facts facts = cluster_look_facts(c);
    cluster_reshard_say(&facts, &spreading);
    if (spreading.len > 0)
        buffer_printf(out, "spreading   %.*s\n", (int)spreading.len, (const char *)spreading.data);
    if (c->front->rights_since_us != 0 && c->front->users_epoch != 0)
        buffer_printf(out, "users       their rights are as this node knew them %llu s ago\n",
                      (ull)permit_rights_age_s(c->front));
}

/* As the main thread last saw it (node/load.h); nothing before it has looked. */
static void append_disk(const struct node *node, struct buffer *out)
{
    char used[FIGURES_SIZE_BYTES], left[FIGURES_SIZE_BYTES];
    const int64_t *values = node->loads[0].values;
    int64_t used_bytes = __atomic_load_n(&values[NODE_LOAD_disk_used_bytes], __ATOMIC_RELAXED);
    int64_t free_bytes = __atomic_load_n(&values[NODE_LOAD_disk_free_bytes], __ATOMIC_RELAXED);
    if (node->durable && used_bytes > 0)
        buffer_printf(out, "disk        %s used, %s free\n",
                      figures_size((uint64_t)used_bytes, used),
                      figures_size((uint64_t)free_bytes, left));
}

static void append_backup(struct call *c, struct buffer *out)
{
    struct node_backups b = cluster_backups(c->node, c->shard->view);
    buffer_append_str(out, "backup      ");
    cluster_backups_say(&b, front_wall_ms(c->front), out);
    buffer_append_str(out, "\n");
    if (cluster_backups_point_ms(&b) == 0)
        return;
    buffer_append_str(out, "points      ");
    cluster_backups_say_points(&b, front_wall_ms(c->front), out);
    buffer_append_str(out, "\n");
}

static void append_tls(struct call *c, struct buffer *out)
{
    struct cluster_facts f = cluster_look_facts(c);
    BUFFER_AUTO struct buffer certificate = {0}, plain = {0};
    cluster_certificate_say(&f, &certificate);
    cluster_plain_say(&f, c->shard->env, &plain);
    if (certificate.len > 0)
        buffer_printf(out, "certificate %.*s\n", (int)certificate.len, (char *)certificate.data);
    if (plain.len > 0)
        buffer_printf(out, "plain links %.*s\n", (int)plain.len, (char *)plain.data);
}

static void append_builds(struct call *c, struct buffer *out)
{
    struct cluster_facts facts = cluster_look_facts(c);
    BUFFER_AUTO struct buffer others = {0};
    cluster_builds_say(&facts, &others);
    buffer_printf(out, "build       %s\n", build_name());
    if (others.len > 0)
        buffer_printf(out, "builds      %.*s\n", (int)others.len, (char *)others.data);
}

void cmd_status(struct call *c)
{
    if (c->argc > 1) {
        reply_arity_error(c);
        return;
    }
    struct figures f;
    char a[FIGURES_SIZE_BYTES], b[FIGURES_SIZE_BYTES], d[FIGURES_SIZE_BYTES];
    struct buffer *out = call_scratch(c);
    figures_gather(c, &f);
    const char *name = call_settings(c)->node_id;
    buffer_printf(out, "Torc " TORC_VERSION ", node %s, up ", name[0] != '\0' ? name : c->node->id);
    append_uptime(out, f.uptime_s);
    buffer_append_str(out, "\n\nhealth      ");
    append_health(c, out, &f);
    append_refused(c, out);
    append_long_wait(c, out);
    append_builds(c, out);
    buffer_append_str(out, "keys        ");
    if (node_loading(c->node))
        buffer_append_str(out, "not known yet\n");
    else
        append_keys(out, c->node, &f);
    if (!node_loading(c->node)) {
        append_histories(c, out);
        append_limits(c->node, out);
    }
    buffer_printf(out, "clients     %llu connected, %llu waiting, %llu refused\n",
                  (ull)f.metrics.connected_clients, (ull)f.metrics.blocked_clients,
                  (ull)f.metrics.connections_rejected);
    buffer_printf(out, "commands    %llu, %llu of them with errors\n",
                  (ull)f.metrics.commands_processed, (ull)f.metrics.error_replies);
    append_latency(c, out);
    buffer_printf(out, "writes      %s\n", durability(c));
    buffer_printf(out, "table       %s unflushed, %s being flushed, %s of cache\n",
                  figures_size(f.engine.table_bytes, a), figures_size(f.engine.frozen_bytes, b),
                  figures_size(f.engine.cache_bytes, d));
    buffer_printf(out, "reads       %.1f %% from memory, %llu from disk\n",
                  100 * figures_hit_rate(&f), (ull)f.engine.misses);
    if (f.metrics.quorum_conflicts_listed + f.metrics.quorum_conflicts_dropped > 0)
        buffer_printf(out,
                      "conflicts   %llu %s to concurrent writes: see CONFLICTS; %llu more did not "
                      "fit there\n",
                      COUNTED((ull)f.metrics.quorum_conflicts_listed, "write lost", "writes lost"),
                      (ull)f.metrics.quorum_conflicts_dropped);
    buffer_printf(out, "flushes     %llu, %s in all\n", (ull)f.engine.flushes,
                  figures_size(f.engine.flushed_bytes, a));
    append_disk(c->node, out);
    if (f.process.rss_bytes > 0)
        buffer_printf(out, "memory      %s of %s\n", figures_size(f.process.rss_bytes, a),
                      figures_size(f.process.memory_bytes, b));
    buffer_printf(out, "shards      %u, %u partitions\n", c->node->shards, c->node->partitions);
    if (!node_loading(c->node))
        append_cluster(c, out);
    if (!node_loading(c->node) && settings_one_redis(call_settings(c))) {
        buffer_append_str(out, "redis-mode  ");
        cluster_redis_mode_say(c->node, out);
        buffer_append_str(out, "\n");
    }
    append_backup(c, out);
    append_tls(c, out);
    reply_verbatim(c, buffer_slice(out));
}
