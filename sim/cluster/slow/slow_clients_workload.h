/* Each node has clients that send or read long values slowly, and want more than its budget. In the
 * other run (twins.h) they are gone. The other clients' values are short, but the budget counts
 * them. Four seeds in turn have senders, readers, or both.
 *
 *   held_up  see twins.h
 *   memory   a node has more in flight than its ceiling and one overdraft allow
 *   starved  a fast client's long request is not answered, or a lone slow client is not served */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_slow_clients;
