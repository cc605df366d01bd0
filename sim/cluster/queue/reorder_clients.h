/* The clients of the workload `reorder`: pipelines on spread keys, with pipeline-reorder.
 *
 * `order`: each writer has pairs of a string and a hash, and each pair has its own hash tag. It
 * numbers its writes, and pipelines them with reads: plainly, in scripts and in MULTI. Some write
 * two pairs at once. Its own reads show exactly its earlier writes. Another client that sees one of
 * its writes sees all earlier ones of that pair. Only an uncertain write may be missing, or late.
 *
 * `bare`: between these, a writer stores a job in one of those ways, and pushes its number to a
 * queue in another partition, plainly or in MULTI. The client that pops it finds the job. */
#pragma once

#include "sim/cluster/queue/queue_client.h"

struct reorder_clients *reorder_clients_new(struct queue_scene *scene);
void reorder_clients_free(struct reorder_clients *all);
/* Whether the phase is over. In QUEUE_CALM that includes judging the run. */
bool reorder_clients_ready(struct reorder_clients *all);
