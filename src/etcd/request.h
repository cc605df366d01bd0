/* Runs what the ETCD commands (commands.h) ask of an open store. Afterwards the caller saves the
 * collection, unless there was an error. */
#pragma once

#include "etcd/range.h"

/* `request` and `cursor` may be any bytes. *reply is empty before. */
enum etcd_error etcd_request_run(struct etcd *e, enum etcd_call call, struct slice request,
                                 struct slice cursor, struct etcd_reply *reply);
/* One step of upkeep. true: more is left. */
bool etcd_request_upkeep(struct etcd *e, int64_t keep_ms);
