/* Reads a node's gossip metadata: its TLS support, and its name for log lines. The name is "?" if
 * the metadata is malformed. */
#pragma once

#include "cluster/state/cluster_state.h"

bool cluster_meta_takes_tls(struct slice meta); /* links to the node may begin with TLS */
const char *cluster_meta_name(struct slice meta, char to[CLUSTER_NAME_BYTES_MAX + 1]);
