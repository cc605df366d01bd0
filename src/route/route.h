/* Requests on their way to the leaders of their groups; see route.c. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "route/request.h"

struct front;
struct reach;
struct reply;
struct shown;

#define ROUTE_QUEUE_US 60000000

enum route_outcome {
    ROUTE_DONE,      /* the result is the machine's, without its head */
    ROUTE_BROKEN,    /* a condition does not hold: not applied */
    ROUTE_REFUSED,   /* not applied; the result is an error reply */
    ROUTE_UNREACHED, /* not applied, or a read that was not served: nobody leads, or is reached */
    ROUTE_UNCERTAIN, /* a write whose outcome is unknown */
    ROUTE_PASSED,    /* not applied, but one after it was */
    ROUTE_GONE,      /* not applied: the keyspace was dropped */
    ROUTE_REHOMED,   /* not applied: the keyspace has another home */
};

struct route;
struct route *route_create(struct front *f);
/* An item whose bytes the caller then appends to *ret_bytes; ends with route_added(). */
unsigned route_add(struct route *r, uint16_t partition, bool write, struct buffer **ret_bytes);
void route_added(struct route *r);
/* The last one, for what is special of it: kind (LOCAL goes nowhere else), index, numbered. Such a
 * write is sent again when its outcome is not known. Valid until another one is added. */
struct route_request *route_last(struct route *r);
/* The last one, a read of a quorum keyspace, has to show at least that: it is copied. */
void route_after(struct route *r, const struct shown *shown);
unsigned route_count(const struct route *r);
uint64_t route_bytes(const struct route *r);
bool route_touches(const struct route *r, uint16_t partition);
/* Whether all items are for the leader of that partition. */
bool route_only(const struct route *r, uint16_t partition);
void route_apart(struct route *r); /* no two items are of one partition */
/* The bytes are sent as they are; any result of the machine, with its head, is ROUTE_DONE. */
void route_raw(struct route *r);
/* Items whose request.index is not 0 go to that node, and to no other one. */
void route_named(struct route *r);
/* Its writes may be applied twice: one whose outcome is unknown is sent again. */
void route_repeats(struct route *r);
/* Its owner recovers from ROUTE_UNCERTAIN, so a write ends that way once its node is silent. */
void route_impatient(struct route *r);
/* Its items wait in a lane at the leader (lane.h): as long as that moves they are waited for, up to
 * ROUTE_QUEUE_US. */
void route_queues(struct route *r);
/* Its only item is a wait (serve_wait.h): while that is under way, only the slow tick visits it. */
void route_sleeps(struct route *r);
/* It came from a node that does not reach the leaders: who is not reached from here either is not
 * asked through a third one. It gives up at that time. */
void route_passes(struct route *r, uint64_t due_us);
/* It gives up at that time, if that is sooner than it would. */
void route_hurries(struct route *r, uint64_t due_us);
/* true: all items are done at once; else done comes later. */
bool route_go(struct route *r, void (*done)(void *owner), void *owner);
enum route_outcome route_outcome(const struct route *r, unsigned item);
struct slice route_result(const struct route *r, unsigned item);
struct slice route_command(const struct route *r, unsigned item);
uint16_t route_partition(const struct route *r, unsigned item);
void route_free(struct route *r); /* also under way: what was sent may still be done */
void route_tick(struct reach *r, uint64_t now_us);
void route_free_all(struct reach *r); /* spare ones too */

/* Appends the error reply for an outcome other than ROUTE_DONE and ROUTE_BROKEN. */
void route_item_error(const struct route *r, unsigned item, struct reply *reply);
