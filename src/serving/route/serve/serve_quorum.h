/* Requests for partitions of quorum keyspaces: this shard's replica coordinates them.
 *
 * A command with several keys runs as a separate write or read for each key. Commands that need
 * stronger guarantees are refused earlier (call/strong.h). */
#pragma once

#include "route/serve/serve_private.h"

struct quorum;
struct replica_reach;

static inline bool serve_is_quorum(const struct serve_item *i)
{
    const struct cluster_view *view = i->batch->front->reach->view;
    return cluster_view_is_quorum(view, i->request.partition, i->batch->front->node->partitions);
}

/* Whether the replica accepts the request; otherwise another owner must be asked. `q` is NULL if
 * this shard has no replica. */
bool serve_quorum_takes(const struct serve_item *i, struct quorum *q);
void serve_quorum(struct serve_item *i); /* starts the request */
void serve_quorum_free(struct serve_item *i);

/* How many replicas must answer the request. Returns 0 if this node does not know the keyspace, or
 * has another incarnation of it. */
unsigned serve_need(const struct serve_item *i, uint32_t keyspace, uint32_t incarnation,
                    bool write);

/* Converts `need` for src/protocols/replica. It becomes REPLICA_MAJORITY or REPLICA_ALL where those
 * apply, so that it keeps its meaning while the number of replicas changes. */
unsigned serve_asks(const struct serve_item *i, unsigned need);

/* Starts the item and returns true if it concerns the whole partition (serve_whole.c). */
bool serve_whole(struct serve_item *i);
void serve_heard_free(struct serve_item *i);
/* Ends the item with a result that is only the outcome byte. */
void serve_outcome(struct serve_item *i, enum machine_outcome outcome);

/* --- serve_refuse.c: ending an item with an error --- */

void serve_refuse(struct serve_item *i, const char *text);
/* Too few replicas are reachable. */
void serve_too_few(struct serve_item *i, struct quorum *q, unsigned need,
                   const struct replica_reach *reach);
/* Enough replicas are reachable, but after a power cut too few are known to have all their
 * acknowledged writes. */
void serve_in_doubt(struct serve_item *i, struct quorum *q, const struct replica_reach *reach);
/* For a scan or count: no reachable replica has all writes. */
void serve_lacking(struct serve_item *i, struct quorum *q);
