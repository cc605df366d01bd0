/* The server's parts, for server*.c only. */
#pragma once

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>

#include "cluster/state/cluster_founding.h"
#include "host/committer.h"
#include "host/datadir.h"
#include "host/defaults.h"
#include "host/open_files.h"
#include "host/tier_alarm.h"
#include "net/listener.h"
#include "node/config.h"
#include "node/node.h"
#include "run/cluster/peer_list.h"
#include "run/cluster/server_cluster.h"
#include "run/server_memory.h"
#include "run/server_room.h"
#include "run/shard/shard_thread.h"

/* EX_CONFIG of sysexits.h: started again as it is, it would end again. */
#define EXIT_UNFIT 78

struct figures_board;
struct http;
struct http_login;
struct server_advertise;
struct socket_file;
struct top_page;

struct server {
    struct settings *settings; /* as at the start: for what can't change */
    struct config_sizes sizes; /* as at the start */
    _Atomic int64_t maxmemory; /* in force, as is: */
    int maxmemory_policy;
    struct server_memory memory;
    struct shard_thread_shared shared;
    struct front_group *fronts;
    struct listener_set listeners;
    struct socket_file *socket; /* NULL: none */
    struct defaults defaults;
    struct datadir dir;
    struct tier_alarm alarm;
    struct server_room room;
    struct server_watch *watch; /* NULL: memory only, or not yet serving */
    struct peer_list peer_list;
    struct server_cluster *cluster; /* NULL: memory only; atomic for the cold tier's threads */
    struct http *http;              /* run/http/server_http.h; NULL: http-address is empty */
    struct http_login *logins;      /* with it, as is: */
    struct figures_board *figures;
    struct top_page *top;
    struct server_advertise *advertise; /* NULL: advertise-host is not set, or not needed */
    atomic_bool ready;                  /* run/http/server_ready.h */
    struct retention retention;
    mode_t given_umask; /* for the Unix socket; the process has a stricter one */
    bool durable, is_backup;
    bool keyspaces_unstored, untruncated; /* server_truncate() failed there last, and has told it */
    uint64_t clock_kept;                  /* as the file has it: host/clock_kept.h */
    atomic_bool stop, stop_now;
    atomic_int gave_up;     /* what server_give_up() was told; 0: it was not called */
    atomic_uint cold_files; /* files that the cold tier may keep open (host/open_files.h) */
    uint64_t cold_rewrite_after_s, cold_rewrite_ms; /* as the tier was told, and when */
    uint64_t deletion_look_ms;                      /* the next check for a deleted directory */
    uint64_t startup_bytes;                         /* of memory in use before there were data */

    pthread_mutex_t snapshot_lock;
    struct snapshot *snapshot; /* under way */
    uint64_t snapshot_last_ms;
    uint64_t users_stored; /* the version: server_users.c, as is: */
    struct users *users;   /* in force, with its lock */
};

/* server.c */
/* Ends this server, which can't be part of its cluster. Any thread. */
void server_give_up(struct server *server, int exit_status);

/* Main thread: handles signals for one tick. true: the server is to stop. */
bool server_stop_awaited(struct server *server);

/* It is of no cluster, and was not told to become a member of one. */
bool server_begins_alone(const struct server *server);

/* server_listen.c: call before the shards' threads start. */
int server_listen(struct server *server, char error[CONFIG_ERROR_BYTES]);

/* server_recover.c: opens the log, replays it into the shards, starts the committer. */
int server_recover(struct server *server, char error[CONFIG_ERROR_BYTES]);
int server_store_keyspaces(struct server *server); /* the keyspace map, if it has changed */
/* Moves the log's start to what all shards have flushed. */
void server_truncate(struct server *server);
/* With the threads stopped: ends all background work. */
void server_work_finish(struct server *server);

/* server_founding.c: what the node is told to found; promised: with whom it founds is settled. */
int server_founding(const struct server *server, bool promised, struct cluster_founding *ret,
                    char error[CONFIG_ERROR_BYTES]);
/* Whether it can, where it has data and is of no cluster. */
int server_founding_data(const struct server *server, bool has_data,
                         char error[CONFIG_ERROR_BYTES]);

/* server_io.c: which system calls serve clients. no_io_uring is as in server_start(). */
int server_io_choose(struct server *server, const char *no_io_uring,
                     char error[CONFIG_ERROR_BYTES]);
/* With the shards' threads started: where io_uring is asked for, each of them has it. */
int server_io_check(struct server *server, char error[CONFIG_ERROR_BYTES]);

/* server_stop.c */
void server_stop_told(const siginfo_t *signal); /* SIGTERM or SIGINT came */
/* From now on the server ends. Repeated requests change nothing, so that whoever asks twice, or
 * asks after somebody else did, gets a clean end all the same. The third signal, and SIGQUIT, end
 * the process at once with EXIT_FAILURE; its next start replays the log. */
void server_stop_watch(void);

/* server_watch.c: a thread that notices when the disk hangs, and says so (node_disk_hung()). Begins
 * when the node serves. */
int server_watch_start(struct server *server);
void server_watch_stop(struct server *server); /* waits for the disk */

/* server_snapshot.c */
#define SNAPSHOT_PATH_MAX 1400
/* Notices that the operator has deleted the snapshots of partitions that were given up. */
void server_snapshot_look(struct server *server);
void server_snapshot_parent(const struct server *server, char out[SNAPSHOT_PATH_MAX]);
int server_snapshot(void *ctx, struct node_snapshot *request);
void server_snapshot_clean(struct server *server); /* before the first one: what a kill has left */
void server_snapshot_tick(struct server *server);  /* snapshot-every; ends finished ones */
void server_snapshot_wait(struct server *server);

/* server_config.c */
int server_config_rewrite(void *ctx, char *error, size_t error_bytes);
int server_config_check(void *ctx, struct settings *fresh, unsigned setting, char *error,
                        size_t error_bytes);
void server_config_changed(void *ctx);
/* For the operator's files: it keeps their mode and their links (file/replace.h). */
int server_replace_file(const char *path, struct slice content);

/* server_users.c */
int server_users_load(struct server *server, char error[CONFIG_ERROR_BYTES]);
bool server_users_named(
    const struct server *server); /* the settings name users, or a file of them */
int server_users_read(void *ctx, struct users **ret_users, char *error, size_t error_bytes);
int server_users_write(void *ctx, const struct users *users, char *error, size_t error_bytes);
int server_users_store(void *ctx, uint64_t version, struct slice users);
void server_users_changed(void *ctx, struct users *users);
struct users *server_users_now(struct server *server); /* any thread; a reference */

/* server_backups.c */
int server_backups_load(struct server *server, char error[CONFIG_ERROR_BYTES]);
int server_meta_store(void *ctx, const char *name, struct slice text);

/* server_process.c */
void server_process_begin(struct server *server); /* before there are data */
/* A free stretch of the heap of this size goes back to the system at once. Call it periodically, as
 * it misses threads that have not allocated yet. */
void server_process_release_above(size_t bytes);
void server_process_trim(uint64_t unused_bytes_max); /* the allocator's, if it keeps more */
void server_process(void *ctx, struct node_process *process);
