/* /metrics: this node's metrics in Prometheus text format 0.0.4. metrics.def lists them. */
#pragma once

#include "base/buffer.h"

struct server;

void metrics_page(struct server *server, struct buffer *out); /* on the HTTP thread */
