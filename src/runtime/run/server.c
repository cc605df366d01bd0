#include "run/server.h"

#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/build.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "base/wall_judge.h"
#include "call/handlers.h"
#include "command/abandoned.h"
#include "command/client_id.h"
#include "command/front_state.h"
#include "command/upkeep/sweep.h"
#include "host/clock_kept.h"
#include "host/disk_posix.h"
#include "host/log_file.h"
#include "host/machine.h"
#include "host/notify.h"
#include "host/password.h"
#include "net/listener.h"
#include "net/os.h"
#include "net/peer_mac.h"
#include "net/peers.h"
#include "net/socket_file.h"
#include "node/node.h"
#include "node/shares.h"
#include "relay/shards.h"
#include "rocks/tier_rocks.h"
#include "route/field_expiry.h"
#include "run/audit_log.h"
#include "run/cluster/server_advertise.h"
#include "run/http/figures_board.h"
#include "run/http/server_http.h"
#include "run/http/server_ready.h"
#include "run/http/top_page.h"
#include "run/server_memory.h"
#include "run/server_private.h"
#include "run/server_tls.h"

#define PURGE_LAG_MS 600000
/* The tier is told of cold-rewrite-after so often in that time, and at least so often. */
#define COLD_REWRITE_LOOKS       8
#define COLD_REWRITE_LOOK_MS_MAX 3600000
#define FLUSH_THREADS            2
#define TICK_MS                  100
#define DELETION_LOOK_MS         1000
#define DRAIN_POLL_US            1000
#define ORDERED_IDLE_MS          600000
#define SECOND_PORT_STEP         10 /* from the default port to the one advised for a second server */

/* --- the cold tier may forget --- */

static bool policy_keyspace_dropped(void *ctx, uint32_t keyspace)
{
    return server_cluster_keyspace_gone(ctx, keyspace);
}

static uint64_t policy_purge_before_ms(void *ctx)
{
    return retention_purge_before_ms(&((struct server *)ctx)->retention, os_wall_ms());
}

static int policy_sync_log(void *ctx)
{
    struct committer **committer = &((struct server *)ctx)->shared.committer;
    struct committer *c = __atomic_load_n(committer, __ATOMIC_ACQUIRE);
    return c != NULL ? committer_sync(c) : 0; /* what recovery replays is synced already */
}

static void policy_failed(void *ctx, int st, const char *why)
{
    char text[DATADIR_ERROR_BYTES];
    snprintf(text, sizeof(text), "%s", why);
    disk_posix_unpin(text, sizeof(text));
    tier_alarm_failed(&((struct server *)ctx)->alarm, st, text);
}

/* --- start: parts --- */

static int files_prepare(struct server *server, char error[CONFIG_ERROR_BYTES])
{
    unsigned wanted = (unsigned)server->settings->max_clients;
    struct open_files files =
        open_files_raise(wanted, server->durable, server->settings->http_address[0] != '\0');
    if (files.limit < OPEN_FILES_MIN) {
        snprintf(error, CONFIG_ERROR_BYTES,
                 "only %u files may be open (ulimit -n): at least %u are needed", files.limit,
                 OPEN_FILES_MIN);
        return ST_LIMIT;
    }
    atomic_store(&server->shared.clients_max, files.clients);
    atomic_store(&server->cold_files, files.cold);
    server->settings->max_clients = files.clients; /* what CONFIG GET shows */
    if (open_files_short(&files, wanted))
        log_event(LOG_WARNING, "open_files_short",
                  "limit=%u wanted=%u max_clients=%u cold_tier=%u text=the hard limit of open "
                  "files is low (ulimit -Hn, LimitNOFILE): with much data reads from disk are "
                  "slower, and fewer clients may be let in",
                  files.limit, files.wanted, files.clients, files.cold);
    return 0;
}

static void tell_emergency(const struct settings *settings)
{
    if (settings->emergency_login)
        log_event(LOG_WARNING, "emergency_login",
                  "text=any local client that knows the setting password has all rights: remove "
                  "emergency-login once users can log in");
}

/* The wall clock less the monotonic one. */
static int64_t clock_own_ms(void)
{
    return (int64_t)os_wall_ms() - (int64_t)(os_mono_us() / 1000);
}

/* The write that needs it cannot be refused any more, so a failure is that of the log. */
static void directory_upgrade(void *ctx, enum identity_mark mark)
{
    struct server *server = ctx;
    int st = datadir_upgrade(&server->dir, mark);
    if (st == 0)
        return;
    log_event(LOG_ERROR, "log_broken", "while=saving %s error=%s", IDENTITY_FILE, status_text(st));
    log_file_wait();
    _exit(EXIT_LOG_BROKEN);
}

static int node_make(struct server *server, char error[CONFIG_ERROR_BYTES])
{
    const struct settings *s = server->settings;
    uint64_t floor = server->dir.identity.clock_max;
    struct node_options options = {
        .settings = settings_ref(server->settings), /* its own: CONFIG SET puts others there */
        .shards = server->sizes.shards,
        .partitions = server->durable ? server->dir.partitions : (unsigned)s->partitions,
        .durable = server->durable,
        .upgraded = server->dir.identity.upgraded,
        .unfinished = server->dir.identity.unfinished,
        .field_ttls = server->dir.identity.field_ttls,
        .commit_on_sync = server->durable && s->fsync == FSYNC_ALWAYS,
        .hlc_floor = !server->durable ? 0
                     : floor == 0     ? 1
                                      : floor, /* 0: no reservations */
        .hash_seed = os_random(),
        .now_ms = server->durable ? identity_clock_resume_ms(&server->dir.identity, os_wall_ms())
                                  : os_wall_ms(),
        .actor = server->durable ? 0 : os_random(),
    };
    char boot[IDENTITY_BOOT_BYTES];
    machine_boot_id(boot, sizeof(boot));
    if (server->durable)
        options.clock_kept = server->clock_kept =
            clock_kept_read(server->dir.disk, boot, clock_own_ms());
    struct node *node;
    int st = node_create(&options, &node);
    if (st < 0) {
        snprintf(error, CONFIG_ERROR_BYTES, "can't make %u shards over %u partitions",
                 options.shards, options.partitions);
        return st;
    }
    node->damage = server->durable ? server->dir.tier->damage : NULL;
    if (server->durable) /* the log's id is random, and no client sees it */
        node->tree_seed = peer_mac_seed(slice_make(&server->dir.identity.log_id, sizeof(uint64_t)));
    node->loading = true; /* before any other thread knows the node */
    if (!server->durable && settings_one_redis(s))
        node_begin_with_homes(node);
    server_process_begin(server);
    uint64_t id = server->durable ? server->dir.identity.node_id : os_random();
    snprintf(node->id, sizeof(node->id), "%040" PRIx64, id);
    snprintf(node->run_id, sizeof(node->run_id), "%016" PRIx64 "%016" PRIx64 "%08x", os_random(),
             os_random(), (unsigned)os_random());
    node->hooks = (struct node_hooks){
        .ctx = server,
        .process = server_process,
        .password_matches = password_matches,
        .snapshot = server_snapshot,
        .config_rewrite = server_config_rewrite,
        .config_check = server_config_check,
        .config_changed = server_config_changed,
        .cluster_info = server_cluster_info,
        .users_store = server->durable ? server_users_store : NULL,
        .meta_store = server->durable ? server_meta_store : NULL,
        .users_changed = server_users_changed,
        .users_read = server_users_named(server) ? server_users_read : NULL,
        .users_write = server_users_write,
    };
    __atomic_store_n(&server->shared.node, node, __ATOMIC_RELEASE);
    return 0;
}

static int shard_make(struct server *server, unsigned id)
{
    struct node *node = server->shared.node;
    struct shard_thread *t;
    struct engine *engine;
    struct shard *shard;
    int st = shard_thread_create(&server->shared, id, &t);
    if (st < 0)
        return st;
    struct engine_options options = {
        .tier = server->durable ? server->dir.tier : NULL,
        .work = &t->work_queue,
        .shard = (uint16_t)id,
        .shards = (uint16_t)node->shards,
        .partitions = (uint16_t)(server->durable ? node->places : node->partitions),
        .table_bytes = server->sizes.table_bytes / node->shards,
        .cache_bytes = server->sizes.cache_bytes / node->shards,
        .log_bytes = atomic_load(&server->shared.log_bytes),
        .ordered_idle_ms = ORDERED_IDLE_MS,
        .hash_seed = node->hash_seed,
    };
    st = engine_create(&options, &engine);
    if (st < 0)
        return st;
    st = shard_create(node, &t->env, id, engine, &shard);
    if (st < 0) {
        engine_free(engine);
        return st;
    }
    shard_thread_attach(t, shard, front_create(server->fronts, shard));
    server->retention.shards[server->retention.count++] = &t->groups.retention;
    return 0;
}

static int shards_make(struct server *server, char error[CONFIG_ERROR_BYTES])
{
    int st = executor_create(server->sizes.io_threads, FLUSH_THREADS, &server->shared.executor);
    handlers_register();
    server->fronts = front_group_create(server->shared.node);
    server->fronts->member_client_id = client_id_of_member(os_random());
    if (settings_one_redis(server->shared.node->settings))
        server->fronts->next_client_id = client_id_first(server->dir.identity.node_id, os_random());
    shards_install(server->fronts);
    sweep_install(server->fronts);
    field_expiry_install(server->fronts);
    if (st == 0 && ((st = server_users_load(server, error)) < 0 ||
                    (server->durable && (st = server_backups_load(server, error)) < 0)))
        return st;
    server->shared.count = server->sizes.shards;
    server->shared.log_bytes = server->sizes.log_bytes_max / 2;
    for (unsigned i = 0; i < server->sizes.shards && st == 0; i++)
        st = shard_make(server, i);
    if (st < 0)
        snprintf(error, CONFIG_ERROR_BYTES, "can't make the shards: %s", status_text(st));
    else
        server_memory_start(server);
    return st;
}

static int threads_start(struct server *server, char error[CONFIG_ERROR_BYTES])
{
    for (unsigned i = 0; i < server->shared.count; i++) {
        int st = shard_thread_start(server->shared.threads[i]);
        if (st < 0) {
            snprintf(error, CONFIG_ERROR_BYTES, "can't start threads: %s", status_text(st));
            return st;
        }
    }
    return 0;
}

bool server_begins_alone(const struct server *server)
{
    return !server->durable || (datadir_cluster(&server->dir) == 0 &&
                                server->settings->join[0] == '\0' && server->settings->expect < 2);
}

static void warn_of_no_persistence(const char *data_dir)
{
    log_event(LOG_WARNING, "nothing_is_kept",
              "text=persistence is off: all data is lost when the server stops. Set persistence "
              "yes to keep it");
    if (datadir_exists(data_dir))
        log_event(LOG_WARNING, "data_left_unread",
                  "data_dir=%s text=this directory holds data, which is neither served nor changed "
                  "without persistence. Set persistence yes to serve it",
                  data_dir);
}

/* A second server in the first one's folder that could not choose a directory (host/defaults.h). */
static void advise_second(const struct settings *s, char error[CONFIG_ERROR_BYTES])
{
    size_t len = strlen(error);
    if (s->source[CONFIG_INDEX_data_dir] != FROM_DEFAULT)
        return;
    bool has_port = s->source[CONFIG_INDEX_port] != FROM_DEFAULT;
    int port = (int)s->port + (has_port ? 0 : SECOND_PORT_STEP);
    BUFFER_AUTO struct buffer flags = {0};
    buffer_printf(&flags, "--data-dir %s-%d", s->data_dir, port);
    if (!has_port)
        buffer_printf(&flags, " --port %d", port);
    if (s->source[CONFIG_INDEX_peer_port] == FROM_DEFAULT)
        buffer_printf(&flags, " --peer-port %u", defaults_peer_port((unsigned)port));
    snprintf(error + len, CONFIG_ERROR_BYTES - len, ". For a second server add: %.*s%s",
             (int)flags.len, (const char *)flags.data,
             s->join[0] == '\0' ? " (and --join 127.0.0.1:7401 to form a cluster with the first)"
                                : "");
}

static void banner(const struct server *server)
{
    const char *host = server->listeners.host;
    const char *bare = host + (host[0] == '['); /* redis-cli takes no [ ] */
    unsigned port = server->listeners.port;
    log_event(LOG_NOTICE, "ready",
              "port=%u shards=%u persistence=%s fsync=%s pid=%d version=%s build=%s", port,
              server->shared.count, server->durable ? "yes" : "no",
              server->settings->fsync == FSYNC_ALWAYS     ? "always"
              : server->settings->fsync == FSYNC_EVERYSEC ? "everysec"
                                                          : "never",
              (int)getpid(), TORC_VERSION, build_name());
    const char *tls = server->settings->tls != TLS_REQUIRED ? ""
                      : server->settings->tls_auth_clients == TLS_AUTH_YES
                          ? " --tls --cacert CA_FILE --cert FILE --key FILE"
                          : " --tls --cacert CA_FILE";
    const char *path = server->settings->unixsocket;
    if (server->settings->notes.no_tcp)
        log_file_tell("torcd %s serves on socket %s. Try: torc -s %s put name value", TORC_VERSION,
                      path, path);
    else if (server_begins_alone(server))
        log_file_tell("torcd %s serves on port %u. Try: torc -h %s:%u%s put name value   or   "
                      "redis-cli -h %.*s -p %u%s",
                      TORC_VERSION, port, host, port, tls, (int)strcspn(bare, "]"), bare, port,
                      tls);
    else /* it may have to wait for others */
        log_file_tell("torcd %s listens on port %u, and serves as soon as its cluster does. To "
                      "check: torc -h %s:%u%s status",
                      TORC_VERSION, port, host, port, tls);
    if (server->socket != NULL && !server->settings->notes.no_tcp)
        log_file_tell("It also listens on socket %s.", path);
    if (!server->durable)
        log_file_tell("Nothing is kept: persistence is off, so all data is lost when torcd stops.");
}

/* --- requests to stop, from any thread; the main thread looks each TICK_MS --- */

static void request_stop(void *ctx, bool now)
{
    struct server *server = ctx;
    if (now)
        atomic_store(&server->stop_now, true);
    atomic_store(&server->stop, true);
}

void server_give_up(struct server *server, int exit_status)
{
    atomic_store(&server->gave_up, exit_status);
    request_stop(server, true);
}

int server_start(struct settings *settings, bool is_backup, const char *no_io_uring,
                 struct server **ret_server, char error[CONFIG_ERROR_BYTES])
{
    struct server *server = mem_zalloc(sizeof(*server));
    struct config_machine machine = machine_probe();
    server->settings = settings_ref(settings);
    shares_fit_settings(settings, machine.memory_bytes);
    server->sizes = config_sizes(settings, &machine);
    server->memory.machine_bytes = machine.memory_bytes;
    server->durable = settings->persistence;
    server->is_backup = is_backup;
    server->given_umask = umask(S_IRWXG | S_IRWXO);
    umask(server->given_umask | S_IWGRP | S_IRWXO); /* RocksDB's files would be readable by all */
    server->dir.lock_fd = -1;
    pthread_mutex_init(&server->snapshot_lock, NULL);
    tier_alarm_init(&server->alarm);
    server->shared.shutdown = request_stop;
    server->shared.upgrade = directory_upgrade;
    server->shared.ctx = server;
    server->shared.core_each = machine.cores > server->sizes.shards;
    if (server->sizes.table_raised)
        log_event(LOG_NOTICE, "table_memory_raised", "from=%" PRId64 " to=%" PRIu64 " shards=%u",
                  settings->table_memory, server->sizes.table_bytes, server->sizes.shards);
    server->retention.purge_lag_ms = PURGE_LAG_MS;
    struct tier_policy policy = {
        .ctx = server,
        .keyspace_dropped = policy_keyspace_dropped,
        .purge_before_ms = policy_purge_before_ms,
        .purge_tombstones = retention_purge_tombstones,
        .sync_log = policy_sync_log,
        .failed = policy_failed,
    };
    tell_emergency(settings);
    if (!server->durable)
        warn_of_no_persistence(settings->data_dir);
    server->defaults = defaults_begin(settings);
    int st = server_io_choose(server, no_io_uring, error);
    if (st == 0)
        st = files_prepare(server, error);
    if (st == 0 && server->durable)
        st = datadir_open(settings, &server->sizes, policy, atomic_load(&server->cold_files),
                          &server->dir, error);
    if (st == ST_LOCKED && !server->defaults.is_second)
        advise_second(settings, error);
    if (st == 0)
        st = node_make(server, error);
    if (st == 0)
        st = shards_make(server, error);
    if (st == 0)
        st = server_tls_open(server, error);
    if (st == 0)
        st = server_listen(server, error);
    if (st == 0 && server->durable && settings->source[CONFIG_INDEX_data_dir] == FROM_DEFAULT)
        st = defaults_save(&server->dir, DEFAULTS_CLIENT_PORT, (unsigned)settings->port, error);
    defaults_end(&server->defaults);
    if (st == 0 && server->durable)
        st = server_cluster_open(server, error);
    if (st == 0)
        st = server_advertise_open(server, error);
    if (st == 0)
        st = threads_start(server, error);
    if (st == 0)
        st = server_io_check(server, error);
    if (st == 0) /* it tells of a long replay, too */
        st = server_http_start(server, error);
    if (st == 0 && server_advertise_wait(server) < 0) { /* the log has not been opened yet */
        server_free(server);
        log_event(LOG_NOTICE, "stopped", "clean=yes");
        *ret_server = NULL;
        return 0;
    }
    if (st == 0 && server->durable)
        st = server_recover(server, error);
    if (st == 0) {
        node_recovered(server->shared.node);
        st = server_cluster_recover(server, error);
    }
    if (st == 0 && server->durable && (st = server_watch_start(server)) < 0)
        snprintf(error, CONFIG_ERROR_BYTES, "can't start threads: %s", status_text(st));
    if (st < 0) {
        tier_alarm_explain(&server->alarm, datadir_cluster(&server->dir) != 0, error,
                           CONFIG_ERROR_BYTES);
        server_free(server);
        return st;
    }
    if (server->durable)
        server_snapshot_clean(server);
    abandoned_heartbeat(server->fronts, os_mono_us()); /* a pause may begin before the first tick */
    for (unsigned i = 0; i < server->shared.count; i++)
        shard_thread_go_live(server->shared.threads[i]);
    server_cluster_tick(server);
    __atomic_store_n(&server->shared.node->saved_writes, node_writes(server->shared.node),
                     __ATOMIC_RELAXED); /* none but replayed ones */
    __atomic_store_n(&server->shared.node->loading, false, __ATOMIC_RELEASE);
    if (server->shared.peers != NULL) /* only now, as a loading node drops forwarded requests */
        peers_accept(server->shared.peers);
    banner(server);
    notify_manager("READY=1");
    *ret_server = server;
    return 0;
}

/* --- running --- */

static void clock_reserve(struct server *server)
{
    bool moved;
    uint64_t now_ms = os_wall_ms(), clock_ms = node_clock_ms(server->shared.node);
    int st = datadir_reserve(&server->dir, now_ms > clock_ms ? now_ms : clock_ms,
                             node_stamp_wanted(server->shared.node), &moved);
    int before = __atomic_exchange_n(&server->shared.node->clock_error, st, __ATOMIC_RELAXED);
    if (st < 0 && before == 0)
        log_event(LOG_ERROR, "clock_not_reserved", "error=%s", status_text(st));
    if (moved)
        node_hlc_reserved(server->shared.node, server->dir.identity.clock_max);
}

/* What other nodes' clocks say of this one's outlives the process. What fails is tried again. */
static void clock_keep(struct server *server)
{
    uint64_t kept = __atomic_load_n(&server->shared.node->clock_kept, __ATOMIC_RELAXED);
    if (wall_judge_kept_differs(kept, server->clock_kept) &&
        clock_kept_write(server->dir.disk, kept, server->dir.identity.boot_id, clock_own_ms()) == 0)
        server->clock_kept = kept;
}

/* Each time the tier is told anew it looks at its files: so often that none gets much older. */
static void cold_rewrite(struct server *server)
{
    const struct settings *s = __atomic_load_n(&server->shared.node->settings, __ATOMIC_ACQUIRE);
    uint64_t after_s = (uint64_t)s->cold_rewrite_after, now_ms = os_wall_ms();
    uint64_t every_ms = after_s * 1000 / COLD_REWRITE_LOOKS;
    if (every_ms == 0 || every_ms > COLD_REWRITE_LOOK_MS_MAX)
        every_ms = COLD_REWRITE_LOOK_MS_MAX;
    if (server->cold_rewrite_after_s == after_s && now_ms >= server->cold_rewrite_ms &&
        now_ms - server->cold_rewrite_ms < every_ms)
        return;
    server->cold_rewrite_after_s = after_s;
    server->cold_rewrite_ms = now_ms;
    tier_rocks_rewrite(server->dir.tier, after_s); /* what fails is tried again, and told */
}

static void damage_look(struct server *server)
{
    bool flush_damaged = false;
    for (unsigned i = 0; i < server->shared.count; i++)
        flush_damaged |= atomic_load(&server->shared.threads[i]->flush_error) == ST_CORRUPT;
    bool unwritable = tier_alarm_look(&server->alarm, server->dir.tier, flush_damaged);
    __atomic_store_n(&server->shared.node->unwritable, unwritable, __ATOMIC_RELAXED);
    tier_alarm_publish(&server->alarm, server->dir.pinned, server->shared.node);
}

static void rename_look(struct server *server)
{
    char path[PATH_MAX];
    bool renamed = disk_posix_has_left(server->dir.disk, server->dir.path);
    if (__atomic_exchange_n(&server->shared.node->renamed, renamed, __ATOMIC_RELAXED) || !renamed)
        return;
    snprintf(path, sizeof(path), "%s", server->dir.pinned);
    disk_posix_unpin(path, sizeof(path));
    log_event(LOG_WARNING, "data_dir_renamed",
              "path=%s text=the server goes on in that directory, but a restart would use %s", path,
              server->dir.path);
}

static void deletion_look(struct server *server)
{
    uint64_t now_ms = os_mono_ms();
    if (now_ms < server->deletion_look_ms || node_deleted(server->shared.node))
        return;
    server->deletion_look_ms = now_ms + DELETION_LOOK_MS;
    if (!datadir_deleted(&server->dir, committer_log_deleted(server->shared.committer))) {
        rename_look(server);
        server_snapshot_look(server);
        return;
    }
    __atomic_store_n(&server->shared.node->deleted, true, __ATOMIC_RELAXED);
    log_event(
        LOG_ERROR, "data_dir_deleted",
        "path=%s text=the commit log or the cold tier was deleted: writes are refused. This "
        "process may hold the only copy of the data, so follow torc status before you stop it",
        server->dir.path);
}

static void tick(struct server *server)
{
    abandoned_heartbeat(server->fronts, os_mono_us());
    server_tls_tick(server->shared.tls, os_mono_us() / 1000);
    if (server->http != NULL)
        server_ready_look(server);
    figures_board_tick(server->figures);
    server_memory_tick(server);
    server_memory_follow(server, os_mono_ms());
    __atomic_store_n(&server->shared.node->audit, (uint8_t)audit_log_look(os_mono_us()),
                     __ATOMIC_RELAXED);
    if (server->durable) {
        deletion_look(server);
        server_advertise_tick(server);
        server_cluster_tick(server);
        clock_reserve(server);
        clock_keep(server);
        server_truncate(server);
        server_snapshot_tick(server);
        ballast_keep(&server->dir.ballast);
        retention_tick(&server->retention);
        server_room_tick(server);
        tier_rocks_files_max(server->dir.tier, atomic_load(&server->cold_files));
        tier_rocks_compact(server->dir.tier); /* what fails is tried again, and told */
        damage_look(server);
        cold_rewrite(server);
    }
}

bool server_stop_awaited(struct server *server)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGHUP);
    struct timespec timeout = {.tv_nsec = TICK_MS * 1000000L};
    siginfo_t info;
    int signal = sigtimedwait(&set, &info, &timeout);
    if (signal == SIGHUP) {
        log_file_reopen();
        server_tls_renew(server->shared.tls);
        audit_log_reopen();
    }
    if (signal == SIGTERM || signal == SIGINT)
        server_stop_told(&info);
    return signal == SIGTERM || signal == SIGINT || atomic_load(&server->stop);
}

static void thread_drain(struct shard_thread *t, void *ctx)
{
    for (unsigned i = 0; i < t->listener_count; i++) {
        int fd = t->listeners[i].fd;
        loop_unlisten(t->loop, &t->listeners[i]);
        close(fd);
    }
    grpc_conns_drain(t->grpc);
    conn_drain_all(t);
}

static void thread_close(struct shard_thread *t, void *ctx)
{
    conn_close_all(t);
    grpc_conns_close(t->grpc);
}

/* Waits for clients to take their replies, no longer than shutdown-timeout as it is now. */
static void drain(struct server *server)
{
    const struct settings *s = __atomic_load_n(&server->shared.node->settings, __ATOMIC_ACQUIRE);
    uint64_t end_us = os_mono_us() + (uint64_t)s->shutdown_timeout * 1000000;
    server_cluster_leave(server, end_us);
    socket_file_close(server->socket);
    server->socket = NULL;
    for (unsigned i = 0; i < server->shared.count; i++)
        shard_thread_call(server->shared.threads[i], thread_drain, NULL);
    while (atomic_load(&server->shared.clients) > 0 && os_mono_us() < end_us &&
           !atomic_load(&server->stop_now)) {
        if (server->durable)
            server_room_tick(server); /* clients' last writes may wait for it */
        usleep(DRAIN_POLL_US);
    }
    top_page_close(server->top);
    for (unsigned i = 0; i < server->shared.count; i++)
        shard_thread_call(server->shared.threads[i], thread_close, NULL);
    for (unsigned i = 0; i < server->shared.count; i++)
        shard_thread_settle(server->shared.threads[i]);
    server_cluster_close(server);
    for (unsigned i = 0; i < server->shared.count; i++)
        shard_thread_stop(server->shared.threads[i]);
}

static uint64_t last_stamp(const struct server *server)
{
    uint64_t last = 0;
    for (unsigned i = 0; i < server->shared.count; i++) {
        const struct shard *s = server->shared.node->shard[i];
        last = s->hlc.last > last ? s->hlc.last : last;
        last = s->quorum_clock.last > last ? s->quorum_clock.last : last;
    }
    return last;
}

int server_run(struct server *server)
{
    while (!server_stop_awaited(server))
        tick(server);
    notify_manager("STOPPING=1");
    server_stop_watch();
    log_event(LOG_NOTICE, "stopping", "clients=%u", atomic_load(&server->shared.clients));
    atomic_store(&server->stop, true);
    server_snapshot_wait(server);
    drain(server);
    server_http_stop(server); /* it shows what ends now */
    server_work_finish(server);
    server_watch_stop(server);
    int st = 0;
    if (server->durable) {
        st = committer_close(server->shared.committer);
        server->shared.committer = NULL;
        if (st == 0)
            st = datadir_end(&server->dir, last_stamp(server));
    }
    log_event(st == 0 ? LOG_NOTICE : LOG_ERROR, "stopped", "clean=%s", st == 0 ? "yes" : "no");
    return st == 0 ? atomic_load(&server->gave_up) : EXIT_FAILURE;
}

void server_free(struct server *server)
{
    if (server == NULL)
        return;
    struct node *node = server->shared.node;
    struct shard *shards[NODE_SHARDS_MAX] = {NULL};
    server_advertise_free(server);
    server_http_stop(server);
    server_watch_stop(server);
    server_cluster_close(server);
    for (unsigned i = 0; i < server->shared.count; i++)
        shard_thread_stop(server->shared.threads[i]);
    server_work_finish(server);
    executor_free(server->shared.executor);
    for (unsigned i = 0; i < server->shared.count; i++) {
        struct shard_thread *t = server->shared.threads[i];
        shards[i] = t != NULL ? t->shard : NULL;
        shard_thread_close(t);
    }
    server_cluster_end(server);
    for (unsigned i = 0; i < server->shared.count; i++) {
        shard_thread_free(server->shared.threads[i]);
        if (shards[i] == NULL)
            continue;
        engine_free(shards[i]->engine);
        shard_free(shards[i]);
    }
    server_tls_free(server->shared.tls);
    figures_board_free(server->figures);
    front_group_free(server->fronts);
    server_users_changed(server, NULL);
    listener_close(&server->listeners);
    socket_file_close(server->socket);
    if (server->shared.committer != NULL)
        committer_close(server->shared.committer);
    __atomic_store_n(&server->shared.node, NULL, __ATOMIC_RELEASE);
    datadir_close(&server->dir);
    server_cluster_free(server); /* the cold tier has asked for the last time */
    if (node != NULL)
        settings_unref(node->settings);
    node_free(node);
    settings_unref(server->settings);
    pthread_mutex_destroy(&server->snapshot_lock);
    tier_alarm_free(&server->alarm);
    free(server);
}
