/* Recognizes environment variables that begin with TORC_ but are not server settings.
 *
 * Kubernetes makes variables for each service that a pod can see, named after the service. For the
 * services `torc` and `torc-peers` it makes, among others (kubernetes.io: "Accessing the Service"):
 *
 *   TORC_SERVICE_HOST=10.0.0.1             TORC_PEERS_SERVICE_PORT_GOSSIP=7401
 *   TORC_PORT=tcp://10.0.0.1:7400          TORC_PEERS_PORT_7401_UDP_ADDR=10.0.0.2
 *
 * The port numbers may vary. Any other variable is a setting, or is reported as a mistake. */
#pragma once

#include <stdbool.h>

#include "base/slice.h"

/* `name` is without the prefix TORC_. */
bool config_foreign(struct slice name, const char *value);
