/* Clients whose transactions append to real lists and read them. The checker `serial` fails when
 * these have no single order that agrees with real time (sim/check/serial.h). */
#pragma once

#include "sim/cluster/queue/queue_client.h"

struct queue_serial;

struct queue_serial *queue_serial_new(struct queue_scene *scene);
void queue_serial_free(struct queue_serial *s);
bool queue_serial_judged(const struct queue_serial *s); /* true after the check in QUEUE_DRAIN */
