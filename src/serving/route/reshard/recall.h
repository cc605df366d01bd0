/* Numbered requests (machine/requests.h) in a keyspace that has spread.
 *
 * The replies of its earlier requests stay at the former home, so a key's new partition would run a
 * resent request again. Therefore the coordinator first asks the former home, by the read
 * MACHINE_RECALL. A view that has the switch proves that the seal is committed, so the answer
 * "not applied" is final.
 *
 * Only sessions that the home could have admitted before the seal pay for this round trip. */
#pragma once

#include "machine/machine_bytes.h"
#include "route/route.h"

/* The place of the database's former home if that may remember the request, else -1. */
int recall_place(const struct reach *r, unsigned db, const struct machine_request *q);
/* Adds the question to a route. Its result is empty if the request may run. Otherwise
 * it is the request's own, with its outcome. */
void recall_add(struct route *questions, uint16_t place, const struct machine_opened *o);

/* The questions for the numbered writes of an unsent route. NULL if there are none. */
struct route *recall_questions(struct route *r);
/* Ends the items that must not run: those that are remembered, or whose question has failed. */
void recall_take(struct route *r, const struct route *questions);
