/* Requests for partitions of quorum keyspaces: this shard's replica coordinates them.
 *
 * A command with several keys is carried out key by key: each is a write or a read of its own. The
 * commands that need more than that have been refused before (call/strong.h). */
#pragma once

#include "route/serve_private.h"

struct quorum;
struct replica_reach;

static inline bool serve_is_quorum(const struct serve_item *i)
{
    const struct cluster_view *view = i->batch->front->reach->view;
    return cluster_view_is_quorum(view, i->request.partition, i->batch->front->node->partitions);
}

/* Whether the replica takes the request; else another owner is to be asked. q: NULL: none is here.
 */
bool serve_quorum_takes(const struct serve_item *i, struct quorum *q);
void serve_quorum(struct serve_item *i); /* begins it */
void serve_quorum_free(struct serve_item *i);

/* How many replicas the request wants, of those that there are; 0: its keyspace is not known here,
 * or has begun anew since. */
unsigned serve_need(const struct serve_item *i, uint32_t keyspace, uint32_t incarnation,
                    bool write);

/* The same as the core takes it: a majority stays one, and all stay all, while partitions move to
 * another number of replicas. */
unsigned serve_asks(const struct serve_item *i, unsigned need);

/* Whether it is about all rows (serve_whole.c); then it is begun. */
bool serve_whole(struct serve_item *i);
void serve_heard_free(struct serve_item *i);
/* Ends the item with a result that has nothing else. */
void serve_outcome(struct serve_item *i, enum machine_outcome outcome);

/* --- serve_refuse.c: it ends with an error, surely without effect --- */

void serve_refuse(struct serve_item *i, const char *text);
/* Fewer can be reached than are needed. */
void serve_too_few(struct serve_item *i, struct quorum *q, unsigned need,
                   const struct replica_reach *reach);
/* Enough can be, but since a power cut too few surely have all that they acknowledged. */
void serve_in_doubt(struct serve_item *i, struct quorum *q, const struct replica_reach *reach);
/* A scan or count, and nobody that can be reached has all. */
void serve_lacking(struct serve_item *i, struct quorum *q);
