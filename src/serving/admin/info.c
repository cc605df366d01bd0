/* INFO: Redis 7.0's sections, with the fields that its tools, exporters and libraries read, and a
 * section of Torc's own. What Torc has no equivalent of is shown as a Redis at rest shows it. */
#include <stdlib.h>

#include "admin/figures.h"
#include "admin/keyspace_limit.h"
#include "base/build.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/number.h"
#include "base/redis_version.h"
#include "call/handlers.h"
#include "cluster/status/cluster_tls.h"
#include "cluster/view/cluster_backups.h"
#include "command/admin.h"
#include "command/atomic/eval.h"
#include "command/atomic/functions.h"
#include "command/cluster_call.h"
#include "command/front_state.h"
#include "command/pubsub/pubsub.h"
#include "command/tracking/tracking.h"
#include "route/reach.h"
#include "route/recent.h"

/* X(name, in the default set, in "all"); "everything" has them all. */
#define SECTIONS(X)              \
    X(server, true, true)        \
    X(clients, true, true)       \
    X(memory, true, true)        \
    X(persistence, true, true)   \
    X(stats, true, true)         \
    X(replication, true, true)   \
    X(cpu, true, true)           \
    X(modules, true, false)      \
    X(commandstats, false, true) \
    X(errorstats, true, true)    \
    X(latencystats, false, true) \
    X(cluster, true, true)       \
    X(keyspace, true, true)      \
    X(torc, true, true)

typedef unsigned long long ull;

/* A reply has hundreds of lines, so printf() would take a third of its time. */
static void line_slice(struct buffer *out, const char *name, struct slice value)
{
    buffer_append_str(out, name);
    buffer_append_u8(out, ':');
    buffer_append_slice(out, value);
    buffer_append(out, "\r\n", 2);
}

static void line(struct buffer *out, const char *name, uint64_t value)
{
    char text[NUMBER_TEXT_MAX];
    line_slice(out, name, slice_make(text, number_format_u64(text, value)));
}

static void line_text(struct buffer *out, const char *name, const char *value)
{
    line_slice(out, name, slice_str(value));
}

/* name and name_human */
static void line_size(struct buffer *out, const char *name, uint64_t bytes)
{
    char human[FIGURES_SIZE_BYTES];
    line(out, name, bytes);
    buffer_printf(out, "%s_human:%s\r\n", name, figures_size(bytes, human));
}

/* Of two sizes, the second within the first: prefix_ratio, prefix_bytes. */
static void line_overhead(struct buffer *out, const char *prefix, uint64_t outer, uint64_t inner)
{
    buffer_printf(out, "%s_ratio:%.2f\r\n%s_bytes:%lld\r\n", prefix,
                  inner == 0 ? 1.0 : (double)outer / (double)inner, prefix,
                  (long long)(outer - inner));
}

/* Names that stand for 0, separated by spaces. */
static void lines_zero(struct buffer *out, const char *names)
{
    while (*names != '\0') {
        size_t len = strcspn(names, " ");
        buffer_append(out, names, len);
        buffer_append_str(out, ":0\r\n");
        names += len + (names[len] == ' ');
    }
}

static void info_server(struct call *c, struct buffer *out, const struct figures *f)
{
    const struct settings *s = call_settings(c);
    line_text(out, "redis_version", redis_version(call_redis_74(c)).text);
    line_text(out, "torc_version", TORC_VERSION);
    line_text(out, "torc_build", build_name());
    lines_zero(out, "redis_git_sha1 redis_git_dirty redis_build_id");
    line_text(out, "redis_mode", cluster_look_shown(c) ? "cluster" : "standalone");
    line_text(out, "os", f->process.os);
    line(out, "arch_bits", 8 * sizeof(void *));
    line_text(out, "monotonic_clock", "POSIX clock_gettime");
    line_text(out, "multiplexing_api", "epoll");
    line_text(out, "gcc_version", __VERSION__);
    line(out, "process_id", f->process.pid);
    line_text(out, "run_id", c->node->run_id);
    line(out, "tcp_port", f->process.tcp_port != 0 ? f->process.tcp_port : (uint64_t)s->port);
    line(out, "server_time_usec", front_wall_ms(c->front) * 1000);
    line(out, "uptime_in_seconds", f->uptime_s);
    line(out, "uptime_in_days", f->uptime_s / 86400);
    buffer_append_str(out, "hz:10\r\nconfigured_hz:10\r\n");
    line(out, "lru_clock", front_wall_ms(c->front) / 1000 & 0xffffff);
    line_text(out, "executable", f->process.executable);
    line_text(out, "config_file", s->file == NULL ? "" : s->file);
    lines_zero(out, "io_threads_active");
    line_text(out, "process_supervised", "no");
    line_text(out, "atomicvar_api", "c11-builtin");
}

static void info_clients(struct call *c, struct buffer *out, const struct figures *f)
{
    line(out, "connected_clients", f->metrics.connected_clients);
    lines_zero(out, "cluster_connections");
    line(out, "maxclients", (uint64_t)call_settings(c)->max_clients);
    struct client_memory memory = client_memory(c);
    line(out, "client_recent_max_input_buffer", memory.input_max);
    line(out, "client_recent_max_output_buffer", memory.output_max);
    line(out, "blocked_clients", f->metrics.blocked_clients);
    line(out, "tracking_clients", tracking_counts(c->front).clients);
    lines_zero(out, "clients_in_timeout_table");
}

static void info_memory(struct call *c, struct buffer *out, const struct figures *f)
{
    uint64_t used = f->used_bytes, rss = f->process.rss_bytes;
    uint64_t records = f->records_bytes;
    uint64_t active = used + f->process.fragmented_bytes, resident = rss > active ? rss : active;
    line_size(out, "used_memory", used);
    line_size(out, "used_memory_rss", rss);
    line_size(out, "used_memory_peak",
              f->process.rss_bytes_max > used ? f->process.rss_bytes_max : used);
    line(out, "used_memory_overhead", used - records);
    line(out, "used_memory_startup", f->process.startup_bytes);
    line(out, "used_memory_dataset", records);
    buffer_printf(out, "used_memory_dataset_perc:%.2f%%\r\n",
                  used == 0 ? 0.0 : 100.0 * (double)records / (double)used);
    line(out, "allocator_allocated", used);
    line(out, "allocator_active", active);
    line(out, "allocator_resident", resident);
    line_size(out, "total_system_memory", f->process.memory_bytes);
    struct eval_figures scripts;
    eval_figures(c, &scripts);
    line_size(out, "used_memory_lua", scripts.memory_bytes);
    line_size(out, "used_memory_scripts", scripts.text_bytes);
    char policy[CONFIG_VALUE_BYTES_MAX];
    config_format(call_settings(c), CONFIG_INDEX_maxmemory_policy, policy);
    line_size(out, "maxmemory", (uint64_t)call_settings(c)->maxmemory);
    const char *selected = keyspace_limit_policy(c);
    line_text(out, "maxmemory_policy", selected != NULL ? selected : policy);
    line(out, "request_memory_used", budget_used(&c->node->large.budget));
    line(out, "request_memory_limit", budget_limit(&c->node->large.budget));
    buffer_printf(out, "mem_fragmentation_ratio:%.2f\r\n",
                  used == 0 ? 0.0 : (double)rss / (double)used);
    line(out, "mem_fragmentation_bytes", rss > used ? rss - used : 0);
    uint64_t counted = c->node->durable ? used : f->engine.limited_bytes;
    line(out, "mem_not_counted_for_evict", used > counted ? used - counted : 0);
    lines_zero(out, "mem_replication_backlog mem_clients_slaves");
    line(out, "mem_clients_normal", client_memory(c).bytes);
    lines_zero(out, "mem_aof_buffer");
    line_text(out, "mem_allocator",
              f->process.allocator[0] == '\0' ? "libc" : f->process.allocator);
    lines_zero(out, "active_defrag_running lazyfree_pending_objects lazyfreed_objects");
    line_overhead(out, "allocator_frag", active, used);
    line_overhead(out, "allocator_rss", resident, active);
    line_overhead(out, "rss_overhead", rss, resident);
    line(out, "number_of_cached_scripts", scripts.scripts);
    line(out, "used_memory_vm_eval", scripts.memory_bytes - scripts.functions_bytes);
    line(out, "used_memory_scripts_eval", scripts.text_bytes);
    line(out, "used_memory_vm_total", scripts.memory_bytes);
    lines_zero(out, "mem_cluster_links mem_total_replication_buffers");
    struct slice set = functions_libraries(c->front);
    uint64_t functions, libraries = libraries_count(set, &functions);
    line(out, "number_of_functions", functions);
    line(out, "number_of_libraries", libraries);
    line(out, "used_memory_vm_functions", scripts.functions_bytes);
    line(out, "used_memory_functions", set.len);
}

/* Where the commit log ends; 0 while it is being read, when there is none to ask. */
static uint64_t log_end(struct call *c)
{
    return node_loading(c->node) ? 0 : c->shard->env->ops->log_end_lsn(c->shard->env);
}

static void info_persistence(struct call *c, struct buffer *out, const struct figures *f)
{
    const struct front_saves *saves = &c->front->group->saves;
    uint64_t started_ms = __atomic_load_n(&saves->started_ms, __ATOMIC_ACQUIRE);
    bool good = __atomic_load_n(&c->node->save_status, __ATOMIC_RELAXED) == 0;
    line(out, "loading", node_loading(c->node));
    lines_zero(out, "async_loading current_cow_peak current_cow_size current_cow_size_age "
                    "current_save_keys_processed current_save_keys_total");
    line(out, "rdb_changes_since_last_save",
         node_writes(c->node) - __atomic_load_n(&c->node->saved_writes, __ATOMIC_RELAXED));
    line(out, "rdb_bgsave_in_progress", started_ms != 0);
    line(out, "rdb_last_save_time",
         __atomic_load_n(&c->node->last_save_ms, __ATOMIC_RELAXED) / 1000);
    line_text(out, "rdb_last_bgsave_status", good ? "ok" : "err");
    buffer_printf(out, "rdb_last_bgsave_time_sec:%lld\r\n",
                  saves->done == 0 ? -1LL : (long long)(saves->took_ms / 1000));
    buffer_printf(out, "rdb_current_bgsave_time_sec:%lld\r\n",
                  started_ms == 0 ? -1LL
                                  : (long long)((front_wall_ms(c->front) - started_ms) / 1000));
    line(out, "rdb_saves", __atomic_load_n(&saves->done, __ATOMIC_RELAXED));
    lines_zero(out, "rdb_last_cow_size rdb_last_load_keys_expired rdb_last_load_keys_loaded");
    line(out, "aof_enabled", c->node->durable);
    lines_zero(out, "aof_rewrite_in_progress aof_rewrite_scheduled");
    buffer_append_str(out, "aof_last_rewrite_time_sec:-1\r\naof_current_rewrite_time_sec:-1\r\n"
                           "aof_last_bgrewrite_status:ok\r\n");
    line_text(out, "aof_last_write_status", f->flush_error == ST_NOSPACE ? "err" : "ok");
    lines_zero(out, "aof_last_cow_size module_fork_in_progress module_fork_last_cow_size");
    if (!c->node->durable)
        return;
    /* The commit log, which begins anew behind what was flushed: there is no size to compare with.
     */
    uint64_t end = log_end(c), start = f->process.log_start_lsn;
    line(out, "aof_current_size", end > start ? end - start : 0);
    lines_zero(out, "aof_base_size aof_pending_rewrite aof_buffer_length");
    line(out, "aof_pending_bio_fsync", f->process.log_sync_us_now != 0);
    lines_zero(out, "aof_delayed_fsync");
}

static void info_stats(struct call *c, struct buffer *out, const struct figures *f)
{
    struct rates_counts per_s = {0};
    if (!node_loading(c->node))
        per_s = rates_per_s(&c->front->group->rates, c->node, front_now_us(c->front));
    line(out, "total_connections_received", f->metrics.connections_received);
    line(out, "total_commands_processed", f->metrics.commands_processed);
    line(out, "instantaneous_ops_per_sec", per_s.commands);
    line(out, "total_net_input_bytes", f->metrics.net_input_bytes);
    line(out, "total_net_output_bytes", f->metrics.net_output_bytes);
    lines_zero(out, "total_net_repl_input_bytes total_net_repl_output_bytes");
    buffer_printf(out, "instantaneous_input_kbps:%.2f\r\n", (double)per_s.input_bytes / 1024);
    buffer_printf(out, "instantaneous_output_kbps:%.2f\r\n", (double)per_s.output_bytes / 1024);
    line(out, "rejected_connections", f->metrics.connections_rejected);
    lines_zero(out, "sync_full sync_partial_ok sync_partial_err");
    line(out, "expired_keys", f->engine.expired);
    line(out, "expired_subkeys", f->metrics.expired_subkeys);
    line(out, "expired_fields", f->metrics.expired_subkeys); /* Valkey's name */
    buffer_append_str(out, "expired_stale_perc:0.00\r\n");
    lines_zero(out, "expired_time_cap_reached_count expire_cycle_cpu_milliseconds");
    line(out, "evicted_keys", f->metrics.evicted_keys);
    line(out, "evicted_clients", f->metrics.output_memory_disconnections);
    lines_zero(out, "total_eviction_exceeded_time current_eviction_exceeded_time");
    line(out, "keyspace_hits", f->metrics.keyspace_hits);
    line(out, "keyspace_misses", f->metrics.keyspace_misses);
    line(out, "pubsub_channels", pubsub_topics(c->front, TOPIC_CHANNEL));
    line(out, "pubsub_patterns", pubsub_topics(c->front, TOPIC_PATTERN));
    line(out, "pubsubshard_channels", pubsub_topics(c->front, TOPIC_SHARD));
    if (call_redis_74(c)) {
        line(out, "acl_access_denied_auth", f->metrics.acl_denied_auth);
        line(out, "acl_access_denied_cmd", f->metrics.acl_denied_command);
        line(out, "acl_access_denied_key", f->metrics.acl_denied_key);
        line(out, "acl_access_denied_channel", f->metrics.acl_denied_channel);
    }
    lines_zero(out, "latest_fork_usec "
                    "total_forks migrate_cached_sockets slave_expires_tracked_keys "
                    "active_defrag_hits active_defrag_misses active_defrag_key_hits "
                    "active_defrag_key_misses");
    struct tracking_counts tracking = tracking_counts(c->front);
    line(out, "tracking_total_keys", tracking.keys);
    line(out, "tracking_total_items", tracking.items);
    line(out, "tracking_total_prefixes", tracking.prefixes);
    lines_zero(out, "unexpected_error_replies");
    line(out, "total_error_replies", f->metrics.error_replies);
    lines_zero(out, "dump_payload_sanitizations");
    line(out, "total_reads_processed", f->metrics.socket_reads);
    line(out, "total_writes_processed", f->metrics.socket_writes);
    lines_zero(out, "io_threaded_reads_processed io_threaded_writes_processed "
                    "total_active_defrag_time current_active_defrag_time reply_buffer_shrinks "
                    "reply_buffer_expands");
}

static void info_replication(struct call *c, struct buffer *out, const struct figures *f)
{
    line_text(out, "role", "master");
    lines_zero(out, "connected_slaves");
    line_text(out, "master_failover_state", "no-failover");
    line_text(out, "master_replid", c->node->run_id);
    line_text(out, "master_replid2", "0000000000000000000000000000000000000000");
    lines_zero(out, "master_repl_offset");
    buffer_append_str(out, "second_repl_offset:-1\r\n");
    lines_zero(out, "repl_backlog_active repl_backlog_size repl_backlog_first_byte_offset "
                    "repl_backlog_histlen");
}

static void info_cpu(struct call *c, struct buffer *out, const struct figures *f)
{
    buffer_printf(out, "used_cpu_sys:%.6f\r\nused_cpu_user:%.6f\r\n",
                  (double)f->process.cpu_system_us / 1e6, (double)f->process.cpu_user_us / 1e6);
    buffer_append_str(out, "used_cpu_sys_children:0.000000\r\n"
                           "used_cpu_user_children:0.000000\r\n");
    /* Redis' main thread is the one that executes commands. */
    buffer_printf(out, "used_cpu_sys_main_thread:%.6f\r\nused_cpu_user_main_thread:%.6f\r\n",
                  (double)f->process.shards_system_us / 1e6,
                  (double)f->process.shards_user_us / 1e6);
}

static void info_modules(struct call *c, struct buffer *out, const struct figures *f)
{
}

static void info_commandstats(struct call *c, struct buffer *out, const struct figures *f)
{
    for (unsigned id = 0; id < command_table_len; id++) {
        struct command_stats sum = {0};
        for (unsigned i = 0; i < c->node->shards; i++) {
            if (call_front(c, i) == NULL)
                continue;
            const struct command_stats *s = &call_front(c, i)->stats[id];
            sum.calls += s->calls;
            sum.took_ns += s->took_ns;
            sum.rejected += s->rejected;
            sum.failed += s->failed;
        }
        if (sum.calls == 0 && sum.rejected == 0)
            continue;
        buffer_printf(out,
                      "cmdstat_%s:calls=%llu,usec=%llu,usec_per_call=%.2f,rejected_calls=%llu,"
                      "failed_calls=%llu\r\n",
                      command_table[id].name, (ull)sum.calls, (ull)sum.took_ns / 1000,
                      sum.calls == 0 ? 0.0 : (double)sum.took_ns / 1000 / (double)sum.calls,
                      (ull)sum.rejected, (ull)sum.failed);
    }
}

static void info_errorstats(struct call *c, struct buffer *out, const struct figures *f)
{
    errors_write(c, out);
}

/* Redis' latency-tracking, with its default percentiles. */
static void info_latencystats(struct call *c, struct buffer *out, const struct figures *f)
{
    struct histogram *sum = mem_alloc(sizeof(*sum));
    for (unsigned id = 0; id < command_table_len; id++) {
        if (!timing_spread(c, id, sum))
            continue;
        buffer_printf(out, "latency_percentiles_usec_%s:p50=%.3f,p99=%.3f,p99.9=%.3f\r\n",
                      command_table[id].name, (double)histogram_percentile(sum, 50) / 1000,
                      (double)histogram_percentile(sum, 99) / 1000,
                      (double)histogram_percentile(sum, 99.9) / 1000);
    }
    free(sum);
}

/* Of the last minute, from when a command was sent to its partitions until all had answered. */
static void append_recent(struct call *c, struct buffer *out)
{
    struct histogram *sums = mem_zalloc(RECENT_KINDS * sizeof(*sums));
    for (unsigned i = 0; i < c->node->shards; i++) {
        const struct front *f = call_front(c, i);
        for (unsigned kind = 0; f != NULL && f->reach != NULL && kind < RECENT_KINDS; kind++)
            recent_sum(&f->reach->recent[kind], front_now_us(c->front), &sums[kind]);
    }
    uint64_t read_us = histogram_percentile(&sums[RECENT_READS], 99);
    uint64_t write_us = histogram_percentile(&sums[RECENT_WRITES], 99);
    line(out, "latency_reads", sums[RECENT_READS].count);
    line(out, "latency_read_p99_us", read_us);
    line(out, "latency_writes", sums[RECENT_WRITES].count);
    line(out, "latency_write_p99_us", write_us);
    histogram_merge(&sums[RECENT_READS], &sums[RECENT_WRITES]);
    line(out, "latency_commands", sums[RECENT_READS].count);
    line(out, "latency_p50_us", histogram_percentile(&sums[RECENT_READS], 50));
    line(out, "latency_p99_us", histogram_percentile(&sums[RECENT_READS], 99));
    free(sums);
}

static void info_cluster(struct call *c, struct buffer *out, const struct figures *f)
{
    const struct node_hooks *hooks = &c->node->hooks;
    line(out, "cluster_enabled", cluster_look_shown(c));
    if (hooks->cluster_info != NULL && !node_loading(c->node))
        hooks->cluster_info(hooks->ctx, out);
    if (cluster_look_clustered(c))
        append_recent(c, out);
}

static void info_keyspace(struct call *c, struct buffer *out, const struct figures *f)
{
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        char number[NODE_NUMBER_BYTES];
        if (f->db[db].keys == 0 && f->db[db].exact)
            continue;
        bool numbered = db < NODE_DBS || c->node->keyspaces.number[db] != 0;
        buffer_printf(out, "%s%s:keys=%llu,expires=%llu,avg_ttl=%llu%s\r\n",
                      numbered ? "db" : "keyspace_", node_space_label(c->node, db, number),
                      (ull)f->db[db].keys, (ull)f->db[db].expiring,
                      (ull)figures_ttl_ms(f, db, front_wall_ms(c->front)),
                      f->db[db].exact ? "" : ",exact=no");
    }
}

/* Of keyspaces of MODE quorum: what this node's replicas lack, and how old the oldest delete is
 * that waits for a node to leave the disk. */
static void lines_quorum(struct call *c, struct buffer *out)
{
    uint64_t lacks = 0, kept_s = 0, now_ms = front_wall_ms(c->front);
    if (cluster_look_known(c)) {
        struct cluster_facts facts = cluster_look_facts(c);
        struct cluster_kept kept = cluster_kept(&facts);
        lacks = cluster_lacks(&facts, facts.view->self).writes;
        kept_s =
            kept.partitions > 0 && now_ms > kept.since_ms ? (now_ms - kept.since_ms) / 1000 : 0;
    }
    line(out, "quorum_writes_missing", lacks);
    line(out, "quorum_deletes_kept_s", kept_s);
}

/* 0: there never was one. */
static void lines_backup(struct call *c, struct buffer *out)
{
    struct node_backups b = cluster_backups(c->node, c->shard->view);
    line(out, "backup_moment_ms", b.values[NODE_BACKUPS_MOMENT_MS]);
    line(out, "backup_verified_ms", b.values[NODE_BACKUPS_VERIFIED_MS]);
    line(out, "backup_failed", cluster_backups_failed(&b));
    line(out, "backup_verify_failed", cluster_backups_unsound(&b));
    line(out, "backup_point_ms", cluster_backups_point_ms(&b));
    line(out, "backup_point_due_ms", cluster_backups_due_ms(&b));
    line(out, "restore_unfinished", cluster_backups_restoring(&b));
    line(out, "restore_moment_ms", b.values[NODE_BACKUPS_RESTORE_MS]);
    line(out, "restore_id", b.values[NODE_BACKUPS_RESTORE_ID]);
}

static void info_torc(struct call *c, struct buffer *out, const struct figures *f)
{
    static const char *const policies[] = {
        [FSYNC_ALWAYS] = "always", [FSYNC_EVERYSEC] = "everysec", [FSYNC_NEVER] = "never"};
    unsigned io_uring = __atomic_load_n(&c->node->io_uring_shards, __ATOMIC_RELAXED);
    line_text(out, "node_id", c->node->id);
    line(out, "shards", c->node->shards);
    line(out, "partitions", c->node->partitions);
    line_text(out, "io_backend", io_uring > 0 ? "io_uring" : "epoll");
    line(out, "io_uring_shards", io_uring);
    line_text(out, "fsync", c->node->durable ? policies[call_settings(c)->fsync] : "none");
    int64_t expires_s = cluster_certificate_own(c->node);
    line(out, "tls_certificate_expires_s", expires_s < 0 ? 0 : (uint64_t)expires_s); /* 0: none */
    line(out, "replayed_records", __atomic_load_n(&c->node->replayed, __ATOMIC_RELAXED));
    line(out, "warming", f->engine.warming);
    line(out, "warmed_records", f->engine.warmed_records);
    line(out, "records", f->engine.records);
    line(out, "table_bytes", f->engine.table_bytes);
    line(out, "frozen_bytes", f->engine.frozen_bytes);
    line(out, "cache_bytes", f->engine.cache_bytes);
    line(out, "index_bytes", f->engine.index_bytes);
    line(out, "ordered_bytes", f->engine.ordered_bytes);
    line(out, "cache_hits", f->engine.hits);
    line(out, "cache_misses", f->engine.misses);
    buffer_printf(out, "cache_hit_rate:%.4f\r\n", figures_hit_rate(f));
    line(out, "cache_evictions", f->engine.evictions);
    line(out, "cache_fills_cancelled", f->engine.fills_cancelled);
    line(out, "tier_reads_inline", f->engine.tier_reads_inline);
    line(out, "tier_reads_background", f->engine.tier_reads_background);
    line(out, "tier_level0_files", __atomic_load_n(&c->node->level0_files, __ATOMIC_RELAXED));
    line(out, "flushes", f->engine.flushes);
    line(out, "flushed_records", f->engine.flushed_records);
    line(out, "flushed_bytes", f->engine.flushed_bytes);
    buffer_printf(out, "flush_seconds:%.3f\r\n", (double)f->engine.flush_us_total / 1e6);
    line_text(out, "flush_status", f->flush_error == 0 ? "ok" : status_text(f->flush_error));
    line(out, "write_pressure_per_mille", f->pressure);
    if (c->node->durable) {
        line(out, "log_start_lsn", f->process.log_start_lsn);
        line(out, "log_flushed_lsn", f->flushed_lsn);
        line(out, "log_synced_lsn", f->process.log_synced_lsn);
        line(out, "log_syncs", f->process.log_syncs);
        line(out, "log_sync_us_mean", f->process.log_sync_us_mean);
        line(out, "log_sync_us_max", f->process.log_sync_us_max);
        line(out, "log_sync_us_now", f->process.log_sync_us_now);
        line(out, "log_end_lsn", log_end(c));
    }
#define X(name, text) line(out, #name, f->metrics.name);
    METRICS_TABLE(X)
#undef X
    lines_quorum(c, out);
    lines_backup(c, out);
    line(out, "log_lines_dropped", f->process.log_lines_dropped);
    /* Exports rely on a 0, and a member does not know the rows of the others. */
    line(out, "field_ttls_used",
         node_has_field_ttls(c->node) || cluster_view_clustered(c->shard->view));
    line(out, "disk_hung", node_disk_hung(c->node));
}

/* --- the command --- */

enum section {
#define X(name, by_default, in_all) SECTION_##name,
    SECTIONS(X)
#undef X
        SECTION_COUNT
};

static const struct {
    const char *name, *title;
    bool by_default, in_all;
    void (*write)(struct call *c, struct buffer *out, const struct figures *f);
} sections[SECTION_COUNT] = {
#define X(name, by_default, in_all) {#name, #name, by_default, in_all, info_##name},
    SECTIONS(X)
#undef X
};

static uint32_t choose(struct call *c, int arg)
{
    bool by_default = call_arg_is(c, arg, "default"), all = call_arg_is(c, arg, "all");
    bool everything = call_arg_is(c, arg, "everything");
    uint32_t chosen = 0;
    for (unsigned i = 0; i < SECTION_COUNT; i++)
        if (everything || (by_default && sections[i].by_default) || (all && sections[i].in_all) ||
            call_arg_is(c, arg, sections[i].name))
            chosen |= 1u << i;
    return chosen;
}

static void append_title(struct buffer *out, const char *name)
{
    if (out->len > 0)
        buffer_append_str(out, "\r\n");
    if (strcmp(name, "cpu") == 0)
        buffer_append_str(out, "# CPU\r\n");
    else
        buffer_printf(out, "# %c%s\r\n", name[0] - 0x20, name + 1);
}

void cmd_info(struct call *c)
{
    uint32_t chosen = 0;
    for (int i = 1; i < c->argc; i++)
        chosen |= choose(c, i);
    for (unsigned i = 0; c->argc == 1 && i < SECTION_COUNT; i++)
        chosen |= sections[i].by_default ? 1u << i : 0;
    struct figures f;
    figures_gather(c, &f);
    struct buffer *out = call_scratch(c);
    for (unsigned i = 0; i < SECTION_COUNT; i++) {
        if (!(chosen & 1u << i))
            continue;
        append_title(out, sections[i].name);
        sections[i].write(c, out, &f);
    }
    reply_verbatim(c, buffer_slice(out));
}
