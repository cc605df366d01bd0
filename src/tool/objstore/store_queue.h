/* Writes objects to a store in parallel, to hide network and disk latency. It uses
 * STORE_QUEUE_WORKERS threads, and the caller blocks while all are busy. */
#pragma once

#include "base/buffer.h"
#include "client/failure.h"

#define STORE_QUEUE_WORKERS 4

struct store_queue;

/* Called by several threads, but never for the same name at once. */
typedef int store_queue_put_fn(void *ctx, const char *name, struct slice bytes,
                               struct failure *failure);

struct store_queue *store_queue_create(store_queue_put_fn *put, void *ctx);
void store_queue_free(struct store_queue *q); /* waits for pending writes; NULL is allowed */

/* Takes the bytes: *bytes is empty afterwards. May return the failure of an earlier object. */
int store_queue_put(struct store_queue *q, const char *name, struct buffer *bytes,
                    struct failure *failure);
/* Waits for all pending writes. Returns the first failure that was not returned yet. */
int store_queue_wait(struct store_queue *q, struct failure *failure);
