/* Executes the ETCD commands (commands.h) on an open store. Afterwards the caller saves the
 * collection, unless there was an error. */
#pragma once

#include "etcd/range.h"

/* `request` and `cursor` are untrusted. *reply must be empty on entry. */
enum etcd_error etcd_request_run(struct etcd *e, enum etcd_call call, struct slice request,
                                 struct slice cursor, struct etcd_reply *reply);
/* Does one step of upkeep. Returns true if work remains. */
bool etcd_request_upkeep(struct etcd *e, int64_t keep_ms);
