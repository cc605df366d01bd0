/* The clients of the workload `limits`, whose nodes have tiny limits of size, time and memory, and
 * whose disks are short of space now and then.
 *
 * A request is an EXEC, a script, or an EXEC with a script, in one partition or in two. It writes a
 * mark, takes a risk, and writes a second mark. A mark is a key of its own, a bit of a shared
 * string or a member of a shared set. The request may also delete an earlier mark, and publish its
 * number. When the faults are over, all marks are read, and in half of the runs the change feed. A
 * run fails as
 *
 *   whole      a refused request has left a write, an event or a message; an accepted one lacks a
 *              write or an event, or went on after a refusal; an uncertain one has left only a
 * part; or a request is refused for a limit that only other requests reach unreached  one of the
 * limits has refused no request, or no request was accepted */
#pragma once

#include "sim/cluster/queue_client.h"

struct limits_clients;

/* Draws the limits of scene->sim, so it is called before the nodes start. */
struct limits_clients *limits_clients_new(struct queue_scene *scene);
void limits_clients_free(struct limits_clients *l); /* after the processes */
/* Whether the phase may end. Writers go on in QUEUE_DRAIN until each limit was reached. */
bool limits_clients_ready(const struct limits_clients *l);
