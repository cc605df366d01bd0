/* Clients of the workload `replica`. Each write or read goes to one replica, at ONE, QUORUM or ALL,
 * and each reply is checked. SET values increase over time, so they show the order of writes. */
#pragma once

#include "sim/replica/replica_rig.h"

enum client_write { CLIENT_SET, CLIENT_DEL, CLIENT_INCR, CLIENT_EXPIRE };

struct client_counts {
    uint64_t answered, refused, uncertain;
};

struct replica_clients;

struct replica_clients *clients_new(struct replica_rig *rig);
void clients_free(struct replica_clients *c);

/* more: when this is answered, another write to the key may follow at once. */
void clients_write(struct replica_clients *c, unsigned host, unsigned key, enum client_write what,
                   unsigned need, bool more);
void clients_read(struct replica_clients *c, unsigned host, unsigned key, unsigned need);
void clients_peek(struct replica_clients *c, unsigned host,
                  unsigned key); /* immediate local read */
/* Cancels the oldest pending request at the host, as if its client had disconnected. */
void clients_hang_up(struct replica_clients *c, unsigned host);
/* Drops the host's pending requests. Call when its replica dies or is removed. */
void clients_forget(struct replica_clients *c, unsigned host);

void clients_end(struct replica_clients *c); /* runs the final checks */

const struct client_counts *clients_counts(const struct replica_clients *c);
int64_t clients_added(const struct replica_clients *c, unsigned key); /* sum of all increments */
