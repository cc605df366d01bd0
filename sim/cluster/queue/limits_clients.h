/* The clients of the workload `limits`, whose nodes have tiny limits of size, time and memory, and
 * whose disks are sometimes short of space.
 *
 * A request is an EXEC, a script, or an EXEC with a script, in one partition or in two. It writes a
 * mark, runs commands that may reach a limit, and writes a second mark. A mark is a separate key, a
 * bit of a shared string or a member of a shared set. The request may also delete an earlier mark,
 * and publish its number. After the faults all marks are read, and in half of the runs the change
 * feed. Failures:
 *
 *   whole      a refused request has left a write, an event or a message; an accepted one lacks a
 *              write or an event, or continued after a refusal; an uncertain one took effect in
 *              part; or a request is refused for a limit that only other requests reach
 *   unreached  one of the limits has refused no request, or no request was accepted */
#pragma once

#include "sim/cluster/queue/queue_client.h"

struct limits_clients;

/* Sets random limits in scene->sim, so call it before the nodes start. */
struct limits_clients *limits_clients_new(struct queue_scene *scene);
void limits_clients_free(struct limits_clients *l); /* free the processes first */
/* Returns true if the phase may end. In QUEUE_DRAIN writers continue until each limit was
 * reached. */
bool limits_clients_ready(const struct limits_clients *l);
