/* The thread of one shard: its loop, its connections, its mailboxes, and the real env of its shard.
 *
 * A turn: sleep until something happens; take what other threads sent; receive; run each session's
 * share; timers; shard_turn_end() writes the log; send the replies that need no sync; sync, if the
 * turn asks for it; send the others. All work in a turn is bounded.
 *
 * While the node loads, turns leave the shard alone (the main thread replays into it), and sessions
 * answer LOADING; shard_thread_go_live() ends that. While another shard holds this one, the thread
 * stops in shard_thread_yield(). While it sends, syncs or sleeps it lends its keys
 * (node/shard_loan.h). */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "host/executor.h"
#include "net/latch.h"
#include "net/loop.h"
#include "net/mailbox.h"
#include "node/busy.h"
#include "node/env.h"
#include "node/node.h"
#include "run/shard/conn.h"
#include "run/shard/conn_tls.h"
#include "run/shard/grpc_conns.h"
#include "run/shard/sever.h"
#include "run/shard/shard_groups.h"
#include "run/shard/shard_memory.h"
#include "run/shard/sync_gather.h"

#define LISTENERS_MAX 16

struct peers_frame;

/* What the threads of a server share; outlives them. */
struct shard_thread_shared {
    struct node *node;
    struct committer *committer;     /* NULL: memory only, or not yet recovered */
    _Atomic uint64_t large_until_us; /* of busy_sample.logs_large */
    struct shard_memory_large large;
    struct executor *executor;
    struct server_tls *tls; /* certificates; NULL: in tests */
    struct peers *peers;    /* NULL: no other nodes; what is sent to one is lost */
    /* A frame from a peer with messages for groups of this shard; inside a turn. NULL: dropped. */
    void (*frame)(struct shard_thread *t, struct slice frame);
    struct shard_thread *threads[NODE_SHARDS_MAX];
    unsigned count;
    atomic_bool segment_lent;              /* to deletes on a full disk: server_room.h */
    _Atomic uint64_t log_bytes;            /* engine_log_bytes() of all */
    _Atomic uint64_t log_room_bytes;       /* what the disk lets the whole log take; 0: no limit */
    _Atomic uint64_t grown_bytes;          /* by all tables, since a shard checked the heap */
    atomic_uint clients;                   /* connected, all threads */
    atomic_uint unix_accepts;              /* picks the thread for a client of the Unix socket */
    atomic_uint clients_max;               /* what descriptors allow, beside max-clients */
    _Atomic uint64_t client_output_bytes;  /* what client-output-memory 0 means; 0: no limit */
    _Atomic uint64_t cache_loan_bytes;     /* as in struct config_sizes */
    bool core_each;                        /* there are more cores than shards */
    bool io_uring;                         /* for clients' connections, if a thread can have it */
    void (*shutdown)(void *ctx, bool now); /* from any thread */
    void (*upgrade)(void *ctx,
                    enum identity_mark mark); /* as that of struct env_ops; from any thread */
    /* A shard's thread waits for the disk, and most commands with it: new clients are given to
     * take_over(), on the thread that accepted them. */
    atomic_bool stands_in;
    void (*take_over)(void *ctx, int fd);
    void *ctx;
};

struct shard_thread {
    struct env env;
    struct work_queue work_queue; /* for the engine */
    struct shard_thread_shared *shared;
    struct shard *shard;
    struct front *front; /* of its sessions */
    struct shard_metrics *metrics;
    struct loop *loop;
    struct executor_owner owner;
    struct mailbox tasks;
    struct env_task *pending; /* taken out, not yet run */
    struct mailbox frames;    /* from peers */
    uint64_t arrived_us;      /* of the frame that shared->frame is given */
    struct shard_groups groups;
    struct shard_memory memory;
    struct conn_set conns;
    struct conn_tls tls;
    struct sever_set sockets;
    struct grpc_conns *grpc;                           /* NULL: it does not serve the etcd port */
    struct loop_listener listeners[LISTENERS_MAX + 1]; /* those of TCP, then the Unix socket */
    unsigned listener_count, tcp_listener_count, id;
    atomic_uint clients_passed; /* by other threads, and still in `tasks` */
    bool live;                  /* the shard may be touched */
    bool engine_busy;           /* wants another turn soon */
    bool started, closed;
    bool sent; /* to peers, who may not be awake yet */
    atomic_bool stop;
    _Atomic uint64_t flushed_lsn;     /* of the engine, published at each turn's end */
    _Atomic uint64_t unflushed_bytes; /* likewise */
    struct sync_gather sync;
    uint64_t synced_lsn;             /* told to the shard */
    _Atomic int flush_error;         /* likewise, and as logged */
    _Atomic uint64_t flush_failures; /* likewise */
    struct env_timer tick;
    /* Each hold by another shard ends with one unhold; it may have ended before this thread came to
     * look, so they are counted. */
    pthread_mutex_t hold_lock;
    pthread_cond_t hold_ended;
    _Atomic uint64_t unholds; /* changed with the lock */
    uint64_t unholds_seen;    /* told to the shard */
    struct latch latch;       /* of the shard's keys */
    bool lends;               /* this thread does not have it */
    atomic_bool committed;    /* nothing here waits for a sync of the log */
    uint64_t wanted_us;     /* since when it knows of a waiter for one of its latches; 0: of none */
    atomic_bool turn_asked; /* by a borrower */
    uint64_t to_wake;       /* other shards, a bit each */
    pthread_t thread;
    atomic_int tid;             /* as the system numbers it; 0: it has not begun */
    _Atomic uint64_t ticked_us; /* its loop turned then, monotonic; each CONN_TICK_US */
    _Atomic uint64_t turn_us;   /* when its turn began; 0: it is between turns */
    atomic_bool late;    /* a sample has found the turn long: its clocks are to be read again */
    atomic_bool held;    /* it waits for the end of a hold */
    clockid_t cpu_clock; /* set before the first turn */
};

/* With its loop and env, so that a shard can be made for it; no thread yet. */
int shard_thread_create(struct shard_thread_shared *shared, unsigned id,
                        struct shard_thread **ret_thread);
void shard_thread_attach(struct shard_thread *t, struct shard *shard, struct front *front);
/* Takes a listening socket over. The Unix socket comes last. */
int shard_thread_listen(struct shard_thread *t, int fd, bool is_unix);
int shard_thread_start(struct shard_thread *t);
/* Before the thread is live, or when it has ended, on the main thread: completes background work.
 * Waits a little when there is none. */
void shard_thread_finish_work(struct shard_thread *t);

/* On the thread itself, between two things that touch the shard: waits while another shard holds
 * it, and updates the clocks in a long turn. */
void shard_thread_yield(struct shard_thread *t);

/* Runs fn on the thread, between commands; from any thread. Waits until it has run. */
void shard_thread_call(struct shard_thread *t, void (*fn)(struct shard_thread *t, void *ctx),
                       void *ctx);
/* Runs the task on the thread, between commands; from any thread. It may not be live yet. */
void shard_thread_post(struct shard_thread *t, struct env_task *task);
/* From any thread: `frame` will be given to shared->frame and freed. false: too much waits there,
 * the frame is the caller's still. */
bool shard_thread_frame(struct shard_thread *t, struct peers_frame *frame);
/* From another thread, which must stop calling it before shard_thread_stop(). */
struct busy_sample shard_thread_sample(struct shard_thread *t, uint64_t now_us);
void shard_thread_go_live(struct shard_thread *t);
/* From another thread, when all sessions of all shards are closed: waits until this shard's claims
 * are over. A thread that ended before could be held, or be asked, by one that then waits for ever.
 */
void shard_thread_settle(struct shard_thread *t);
/* Ends the loop and joins the thread; the peers are stopped before, and freed behind it. */
void shard_thread_stop(struct shard_thread *t);
/* Closes all, the front and the groups too; what is left is an env in which nothing happens. */
void shard_thread_close(struct shard_thread *t);
void shard_thread_free(struct shard_thread *t); /* not the shard; closes it first if need be */
