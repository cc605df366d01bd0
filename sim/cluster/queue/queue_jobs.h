/* Producers and consumers of four queues: a list, a list whose jobs are moved to another, a sorted
 * set and a stream. A job is a number in a queue, plus a hash. The second list and the stream keep
 * delivered jobs, so their losses are found exactly.
 *
 *   checker    fails when
 *   `twice`    a job is delivered or kept twice, or appears although its push was refused
 *   `lost`     a queue has more acknowledged but undelivered jobs than uncertain pops; or a
 *              queue that keeps its jobs lacks one
 *   `bare`     a job is delivered before its hash exists
 *   `fifo`     a job is delivered or kept before one that was pushed earlier
 *   `sleeps`   after healing, a job waits for a second although a consumer blocks on its queue */
#pragma once

#include "sim/cluster/queue/queue_client.h"

struct queue_jobs;

struct queue_jobs *queue_jobs_new(struct queue_scene *scene);
void queue_jobs_free(struct queue_jobs *j);
/* Returns true once the clients have finished the current phase. The audit includes the checks. */
bool queue_jobs_ready(const struct queue_jobs *j);
