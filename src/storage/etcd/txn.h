/* Put, DeleteRange and Txn. Each checks its request as etcd does, writes into the open revision,
 * and appends its reply without the header. */
#pragma once

#include "etcd/proto.h"
#include "etcd/state.h"

enum etcd_error etcd_put(struct etcd *e, const Etcd__Put *put, struct buffer *out);
enum etcd_error etcd_delete(struct etcd *e, const Etcd__Delete *del, struct buffer *out);
/* All conditions, including those of nested Txns, see the store as it was before the Txn. Nested
 * Txns are decoded into the arena. */
enum etcd_error etcd_txn(struct etcd *e, struct proto_arena *arena, const Etcd__Txn *txn,
                         struct buffer *out);
