/* Clients of the workload `replica`: they write and read at one replica each, at ONE, QUORUM and
 * ALL, and have each answer judged. Values that are set grow with time, so the order of two is
 * plain. */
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
                  unsigned key); /* what is here, at once */
/* One that waits is gone. */
void clients_hang_up(struct replica_clients *c, unsigned host);
/* The replica has lost all that was under way there. */
void clients_forget(struct replica_clients *c, unsigned host);

void clients_end(struct replica_clients *c); /* the last checks */

const struct client_counts *clients_counts(const struct replica_clients *c);
int64_t clients_added(const struct replica_clients *c, unsigned key); /* by all increments */
