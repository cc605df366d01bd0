/* A client of the workload `queue`. It sends a pipeline, waits for all replies, and pauses. Its
 * role decides what it sends: queue_jobs.h, queue_bulk.h or queue_serial.h. An unexpected error
 * fails the run as `reply`. */
#pragma once

#include "sim/node/cluster_conn.h"

#define QUEUE_PIPELINE_MAX 16

enum queue_phase {
    QUEUE_BUSY,  /* faults happen */
    QUEUE_DRAIN, /* faults are healed; only consumers continue */
    QUEUE_CALM,  /* a producer pushes when its last jobs were delivered */
    QUEUE_AUDIT, /* the final state is read */
};

/* What all clients of a run share. */
struct queue_scene {
    struct cluster_sim *sim;
    struct prng random;
    bool standalone;
    bool homed, has_keyspace; /* all keys are in keyspace "q" (PARTITIONS 1); "q" exists */
    bool serial_only;         /* during faults only queue_serial.h writes, at a higher rate */
    enum queue_phase phase;
    unsigned clients, waiting; /* number of clients, and of those that await a reply */
    uint64_t done;             /* count of successful commands */
};

enum queue_outcome { QUEUE_DONE, QUEUE_REFUSED, QUEUE_UNCERTAIN };

struct queue_client;
/* `r` is NULL unless the outcome is QUEUE_DONE, or the client `hears_all` and got a reply. */
typedef void queue_hear(struct queue_client *a, uint32_t arg, enum queue_outcome outcome,
                        const struct resp_reply *r);

struct queue_client { /* embedded in its role's struct */
    struct queue_scene *scene;
    void (*ask)(struct queue_client *a); /* sends the next pipeline, or nothing */
    unsigned id, think_us;
    struct world_event event;
    struct cluster_conn conn;
    bool selected;     /* the connection is in the run's keyspace */
    bool hears_errors; /* errors other than refusals and UNCERTAIN count as QUEUE_DONE */
    bool hears_all;    /* the role gets the text of refusals, and checks errors in arrays */
    struct queue_request {
        queue_hear *hear;
        uint32_t arg;
    } requests[QUEUE_PIPELINE_MAX];
    unsigned sent, answered;
    uint64_t called_us;
};

void queue_client_begin(struct queue_client *a, struct queue_scene *scene,
                        void (*ask)(struct queue_client *a), unsigned think_us);
void queue_client_end(struct queue_client *a); /* free the processes first */

/* Adds an inline command to the pipeline. `hear` is called exactly once, unless it is NULL. */
void queue_send(struct queue_client *a, queue_hear *hear, uint32_t arg, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

uint32_t queue_number(const struct resp_reply *r); /* parses a string reply; 0 if not a number */

static inline unsigned queue_draw(struct queue_scene *scene, unsigned below)
{
    return (unsigned)prng_below(&scene->random, below);
}

static inline uint64_t queue_now_us(const struct queue_scene *scene)
{
    return world_now_us(scene->sim->world);
}
