/* /status.json: the state of the cluster and this node, for the status page
 * (src/runtime/run/http/pages) and for programs. Health is assessed as in `torc status`. `cluster`
 * and `moves` are the replies of CLUSTER STATUS and CLUSTER MOVES. */
#pragma once

#include <stdbool.h>

#include "base/buffer.h"

struct server;

/* Runs on the HTTP thread. If `keyspaces` is false, that field is null and no flush is listed. */
void status_page(struct server *server, bool keyspaces, struct buffer *out);
