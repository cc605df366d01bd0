/* The inside of struct process, for sim/process*.c only. */
#pragma once

#include "base/list.h"
#include "log/synced_file.h"
#include "sim/world/disk.h"
#include "sim/world/process.h"
#include "sim/world/tier.h"

#define PROCESS_INBOX_MAX   4096   /* messages; beyond they are dropped, as a full socket does */
#define PROCESS_TICK_US     100000 /* an idle process has a turn so often */
#define PROCESS_TURN_EVENTS 128    /* messages and works taken in one turn */

struct process {
    struct env env;
    struct work_queue queue;
    struct process_options options;
    enum process_state state;
    bool dying;     /* its last steps, which nobody sees */
    bool doomed;    /* dies as soon as this event is over */
    bool recovered; /* turns may run */
    enum process_death doom;
    int doom_status;
    unsigned life, protocol, boot;
    enum identity_log log_past;
    void *user;
    void (*died)(void *ctx, int st);
    void *died_ctx;
    struct prng random, timing, stalls, costs;
    struct sim_clock clock;
    uint64_t app_clock_ms, wanted; /* process_clock_at() of this life */
    struct process_stats stats;
    char refusal[256];

    struct sim_disk *disk, *home; /* of the log; of the identity */
    struct tier_model *tier;
    struct tier_policy policy;        /* the application's */
    uint64_t compactions, compact_us; /* so far; the next one's time */
    struct identity identity;

    struct world_event turn_event, timer_event, tick_event, doom_event, stop_event, resume_event;
    uint64_t resume_us;              /* paused until then */
    uint64_t slow_us, slow_until_us; /* turns come so late until then */
    uint64_t hung_until_us;          /* the disk answers nothing until then */
    bool writes_hang, waits;         /* turns that write do not end before that; one did */
    bool disk_full;                  /* process_disk_full() */
    bool disk_hung;                  /* process_disk_hung() */
    uint64_t disk_waits_us;          /* so long it has answered nothing, while the process ran */
    unsigned stall_ppm;              /* of turns */
    uint64_t stall_mean_us, stall_once_us;
    bool in_turn; /* one has begun and stands still */
    struct heap timers;
    struct list_head inbox, jobs, finished;
    unsigned inbox_count, jobs_count;

    struct env_ops timed_ops;      /* with reading_mean_us */
    uint64_t ran_us;               /* the cost of all readings */
    uint64_t busy_mono_us;         /* the monotonic clock after the last of them */
    struct world_event busy_event; /* armed until the world has caught up with that */
    struct list_head outbox;       /* sent meanwhile */
    uint64_t run_cost_us;          /* process_run_cost() */
    unsigned run_readings;         /* left until that cost is due; 0: it is not */
    uint64_t turn_mono_us;         /* when the last turn began */
    struct world_event look_event; /* armed while that turn may last */

    struct log *log;
    struct synced_file *synced_file;
    struct log_sync sync;
    struct world_event sync_event, keeper_event;
    bool sync_active, sync_ran, sync_asked;
    int sync_status;
    uint64_t told_lsn; /* the application was told that it is synced up to here */
    uint64_t truncate_lsn;
    uint64_t syncs_lsn[3]; /* where the last syncs got, over lives; see process_marked_lsn() */
    uint64_t next_sync_us; /* monotonic: everysec */
};

struct process_job { /* a work on its way */
    struct world_event event;
    struct list_node link;
    struct process *process;
    struct work *work;
    bool ran;
};

/* process_turn.c */
void process_turn_init(struct process *p);
void process_turn_begin(struct process *p);                     /* recovered: turns may come */
void process_turn_end(struct process *p);                       /* forgets what waits to be taken */
uint64_t process_delay_us(struct process *p, uint64_t mean_us); /* drawn; longer while slow */
uint64_t process_now_us(const struct process *p); /* the world's time; later while it is busy */
/* Paused: the event comes again when that is over. */
bool process_asleep(struct process *p, struct world_event *event);
/* The same, or its disk hangs: for what waits for the disk. */
bool process_disk_asleep(struct process *p, struct world_event *event);
/* It dies right after this event. */
void process_doom(struct process *p, enum process_death how, int st);

/* process_disk.c */
void process_disk_look(struct process *p); /* each PROCESS_TICK_US, but for a paused process */

/* process_log.c */
void process_log_init(struct process *p);
int process_log_open(struct process *p, struct log_recovery *report);
void process_log_close(struct process *p, bool in_order);
int process_log_persist(struct process *p, struct log_batch *batch, uint64_t *ret_lsn);
bool process_log_room(struct process *p, uint64_t bytes);
void process_log_sync_soon(struct process *p);
int process_log_sync_now(struct process *p); /* blocking, from background work */
void process_log_tick(struct process *p);
